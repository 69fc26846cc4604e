//! Keeps the polls of idle workers out of the log.
//!
//! A *poll* is a write that often finds nothing to do, such as `RPOP` or `XAUTOCLAIM`. The leader
//! must log even an empty result of a write. Otherwise:
//!
//! 1. A pop is sent twice. The first copy finds nothing, and the client gets null.
//! 2. An element arrives. The second copy takes it, and no client gets it.
//!
//! A read has no such problem. So when a client's polls have been empty, its server sends the next
//! one as a *probe*: the leader runs it as a read, and replies with an error if it would change
//! anything. After any error, the server sends the poll again, as a write. That also covers a
//! leader whose version has no probes.
//!
//! So an idle queue hardly writes to disk, but the first job after a pause takes one more round
//! trip. A poll inside `ONCE`, or in a transaction with watched keys, is always a write.

use crate::internal_names::PROBE;
use kvraft::rsm::Outcome;
use kvraft_engine::{Finished, NoAnswer};
use kvraft_store::calls::{Call, Mode};
use kvraft_store::group::UNANSWERED;
use kvraft_store::{Command, Response, Store};
use std::collections::VecDeque;
use std::{iter, mem};

/// The writes that can be polls.
#[rustfmt::skip]
const POLLS: [&str; 21] = [
    "lpop", "rpop", "lmpop", "lmove", "rpoplpush", "lrem", "spop", "smove", "zpopmin", "zpopmax",
    "zmpop", "zremrangebyscore", "zremrangebyrank", "zremrangebylex", "xreadgroup", "xautoclaim",
    "xclaim", "xtrim", "getdel", "eval", "evalsha",
];

/// How the replies of polls that have found nothing end. A wrong guess costs only a probe.
const EMPTY_ENDINGS: [&str; 6] = ["$-1\r\n", "*-1\r\n", "_\r\n", "*0\r\n", "~0\r\n", ":0\r\n"];

/// How many empty polls in a row come before the first probe.
const EMPTY_BEFORE_PROBE: u32 = 2;

/// After each probe that fails in a row, twice as many empty polls come before the next one, up to
/// this number. A script may write, and still return nothing.
const MAX_PAUSE: u32 = 64;

#[derive(Default)]
enum Request {
    /// Nothing is under way, or something other than a poll.
    #[default]
    Other,
    Write,
    /// A probe for this poll.
    Probe(Box<Command>),
    /// A probe whose client may have given up, so that no write follows.
    WithdrawnProbe,
}

/// What is known of the polls of one session of the gateway.
struct Poller {
    request: Request,
    /// How many more empty polls must come before a probe.
    missing: u32,
    /// What `missing` becomes if a probe fails.
    pause: u32,
}

impl Default for Poller {
    fn default() -> Self {
        Self { request: Request::Other, missing: EMPTY_BEFORE_PROBE, pause: 1 }
    }
}

/// The polls of a server's clients.
#[derive(Default)]
pub(crate) struct Polls {
    /// By the session of the gateway.
    pollers: Vec<Poller>,
    /// The polls whose probes have failed, with their sessions.
    repeats: VecDeque<(usize, Command)>,
}

impl Polls {
    /// Returns whether a client has ever polled. From then on, all results must pass here.
    #[inline]
    pub(crate) fn is_used(&self) -> bool {
        !self.pollers.is_empty()
    }

    /// Returns what to send for a client's command: the command, or a probe for it.
    #[inline]
    pub(crate) fn on_start(&mut self, session: usize, command: Command) -> Command {
        if !is_poll(&command) || command.is_read() {
            return command;
        }
        if session >= self.pollers.len() {
            self.pollers.resize_with(session + 1, Poller::default);
        }
        let poller = &mut self.pollers[session];
        if poller.missing > 0 {
            poller.request = Request::Write;
            return command;
        }
        let mut probe = command.clone();
        make_probe(&mut probe);
        poller.request = Request::Probe(Box::new(command));
        probe
    }

    /// Takes a result. Returns it unless a failed probe is repeated as a write.
    #[inline]
    pub(crate) fn on_finished(
        &mut self,
        store: &Store,
        finished: Finished<Response>,
    ) -> Option<Finished<Response>> {
        let (session, result) = &finished;
        let Some(poller) = self.pollers.get_mut(*session) else { return Some(finished) };
        match (mem::take(&mut poller.request), result) {
            // A write without an answer must not take effect after the client's next write. Only an
            // entry in the log ensures that.
            (_, Err(_)) => poller.missing = poller.missing.max(EMPTY_BEFORE_PROBE),
            (Request::Other, _) => {}
            (Request::Write, Ok(Outcome::Done(response))) if all_replies(response, is_empty) => {
                poller.missing = poller.missing.saturating_sub(1);
            }
            (Request::Write, _) => poller.missing = poller.missing.max(EMPTY_BEFORE_PROBE),
            (Request::Probe(_) | Request::WithdrawnProbe, Ok(Outcome::Done(response)))
                if all_replies(response, is_done) =>
            {
                poller.pause = 1;
            }
            (Request::WithdrawnProbe, _) => return Some((*session, Err(NoAnswer::Superseded))),
            // Groups have just split the database, so no leader would run the write.
            (Request::Probe(poll), _) if !store.is_whole(poll.split_database().0) => {
                return Some((*session, Ok(Outcome::Refused(UNANSWERED))));
            }
            (Request::Probe(poll), _) => {
                poller.missing = poller.pause;
                poller.pause = MAX_PAUSE.min(2 * poller.pause);
                poller.request = Request::Write;
                self.repeats.push_back((*session, *poll));
                return None;
            }
        }
        Some(finished)
    }

    /// Returns a poll that must be sent as a write, with its session.
    #[inline]
    pub(crate) fn next_repeat(&mut self) -> Option<(usize, Command)> {
        self.repeats.pop_front()
    }

    pub(crate) fn on_withdrawn(&mut self, session: usize) {
        if let Some(poller) = self.pollers.get_mut(session)
            && matches!(poller.request, Request::Probe(_))
        {
            poller.request = Request::WithdrawnProbe;
        }
    }

    /// Notes that a client has left. The session's next client may go on with its polls.
    pub(crate) fn on_close(&mut self, session: usize) {
        if let Some(poller) = self.pollers.get_mut(session) {
            poller.request = Request::Other;
        }
    }
}

/// Returns whether a request has nothing but calls, of which each is a poll or a read.
#[inline]
fn is_poll(command: &Command) -> bool {
    match command {
        Command::Call(Call { words, mode, .. }) => {
            let is_named = |name: &&str| words[0].eq_ignore_ascii_case(name.as_bytes());
            mode.is_read() || POLLS.iter().any(is_named)
        }
        Command::All(commands) => commands.iter().all(is_poll),
        Command::In { command, .. } => is_poll(command),
        Command::When { expected, versions, then, .. } => {
            expected.is_empty() && versions.is_empty() && then.iter().all(is_poll)
        }
        _ => false,
    }
}

/// Turns each write of a poll into a read.
fn make_probe(command: &mut Command) {
    match command {
        Command::Call(call) if !call.mode.is_read() => {
            let is_script = call.words[0][0].eq_ignore_ascii_case(&b'e');
            call.mode = if is_script { Mode::ReadAnyKey } else { Mode::Read };
            call.words = iter::once(PROBE.into()).chain(call.words.drain(..)).collect();
            // A leader that lacks the script replies with an error.
            call.has_script = false;
        }
        Command::All(commands) | Command::When { then: commands, .. } => {
            commands.iter_mut().for_each(make_probe);
        }
        Command::In { command, .. } => make_probe(command),
        _ => {}
    }
}

/// Returns whether a response has nothing but replies of calls, and each passes a test.
fn all_replies(response: &Response, test: fn(&[u8]) -> bool) -> bool {
    match response {
        Response::Value(Some(reply)) => test(reply),
        Response::All(responses) => responses.iter().all(|it| all_replies(it, test)),
        _ => false,
    }
}

fn is_empty(reply: &[u8]) -> bool {
    EMPTY_ENDINGS.iter().any(|ending| reply.ends_with(ending.as_bytes()))
}

fn is_done(reply: &[u8]) -> bool {
    reply.ends_with(b"\r\n") && !reply.starts_with(b"-")
}
