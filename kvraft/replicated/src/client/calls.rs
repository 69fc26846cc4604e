//! The calls of a client, from their start to their results.
//!
//! All copies of a write have the same session and number, so the servers do at most one. A session
//! serves one write at a time. For each new write, it takes a recent count of the cluster's writes,
//! as the sessions of a [gateway](kvraft_rsm::SessionId::since) do. So it never gets too old.
//!
//! An error speaks only for the copy that it answers:
//!
//! 1. A server passes an append on, and its connection to the client breaks.
//! 2. The client sends a copy to another server, which refuses it for lack of room.
//! 3. There is room again, and the first copy is done.
//!
//! So once a copy has had no answer, each error of that call says that it may be done.

use super::connection::Connection;
use super::error::{Error, ErrorKind};
use super::protocol::{Effect, Request, Verdict, WriteId};
use kvraft_resp::{ErrorReply, Value};
use kvraft_rsm::{ClientId, SessionId};
use labrpc::{Instant, Rng};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The pause before a call is repeated after an error.
const PAUSE: Duration = Duration::from_millis(50);

pub type OnResult = Box<dyn FnOnce(Result<Value, Error>) + Send>;

struct Call {
    request: Request,
    on_result: OnResult,
    deadline: Instant,
    /// `None` until the first copy of a write is sent.
    id: Option<WriteId>,
    /// How many copies may have taken effect, or still may.
    open_copies: u32,
}

impl Call {
    fn may_repeat(&self) -> bool {
        self.request.effect != Effect::Unrepeatable || self.open_copies == 0
    }
}

pub struct Calls {
    /// By their tags, which is also the order of their deadlines.
    all: BTreeMap<u64, Call>,
    /// The calls that wait for a connection.
    queue: BTreeSet<u64>,
    /// The calls that join the queue at these times. Some may have ended.
    paused: VecDeque<(Instant, u64)>,
    /// The last write of each session that is free.
    free_sessions: Vec<WriteId>,
    last_tag: u64,
    rng: Rng,
}

impl Calls {
    pub fn new(seed: u64) -> Self {
        Self {
            all: BTreeMap::new(),
            queue: BTreeSet::new(),
            paused: VecDeque::new(),
            free_sessions: Vec::new(),
            last_tag: 0,
            rng: Rng::new(seed),
        }
    }

    pub fn add(&mut self, request: Request, on_result: OnResult, deadline: Instant) {
        self.last_tag += 1;
        let call = Call { request, on_result, deadline, id: None, open_copies: 0 };
        self.all.insert(self.last_tag, call);
        self.queue.insert(self.last_tag);
    }

    pub fn contains(&self, tag: u64) -> bool {
        self.all.contains_key(&tag)
    }

    pub fn queued(&self) -> usize {
        self.queue.len()
    }

    /// Returns `None` if there is no call.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.all.first_key_value().map(|(_, call)| call.deadline)
    }

    /// Queues the calls whose pause is over.
    pub fn resume(&mut self, now: Instant) {
        while let Some(&(until, tag)) = self.paused.front()
            && until <= now
        {
            self.paused.pop_front();
            // Another copy may have gone out during the pause.
            if self.all.get(&tag).is_some_and(Call::may_repeat) {
                self.queue.insert(tag);
            }
        }
    }

    /// Sends the first call of the queue. `writes` is a count that the cluster has reached.
    pub fn send_next(&mut self, connection: &mut Connection, writes: u64, now: Instant) {
        let Some(tag) = self.queue.pop_first() else { return };
        let call = self.all.get_mut(&tag).expect("a call that ends leaves the queue");
        if call.id.is_none() && matches!(call.request.effect, Effect::Write | Effect::Script) {
            let (client, number) = match self.free_sessions.pop() {
                Some(last) => (last.session.client, last.number + 1),
                None => (ClientId::random(&mut self.rng), 1),
            };
            call.id = Some(WriteId { session: SessionId { client, since: writes }, number });
        }
        call.open_copies += 1;
        connection.send(tag, &call.request, call.id, now);
    }

    /// Takes an error as the reply to a call.
    pub fn on_error(&mut self, tag: u64, verdict: Verdict, text: &str, now: Instant) {
        let Some(call) = self.all.get_mut(&tag) else { return };
        let known = ErrorReply::parse(text);
        // A script can write, and then return any error. `FLUSHALL` can fail between two groups.
        let may_have_run = match call.request.effect {
            Effect::Script => known != Some(ErrorReply::NoScript),
            Effect::Unrepeatable => {
                verdict == Verdict::Refused && !known.is_some_and(ErrorReply::is_denied)
            }
            Effect::Read | Effect::Write => false,
        };
        let leaves_doubt =
            !matches!(verdict, Verdict::NotNow | Verdict::NoSession | Verdict::Refused);
        if !leaves_doubt && !may_have_run {
            call.open_copies -= 1;
        }
        let kind = match verdict {
            Verdict::NotNow | Verdict::NoAnswer => return self.repeat(tag, text, now + PAUSE),
            Verdict::NoSession if call.id.is_some() && call.open_copies == 0 => {
                call.request.effect = Effect::Unrepeatable;
                self.free_sessions.extend(call.id.take());
                return self.repeat(tag, text, now);
            }
            Verdict::NoSession | Verdict::PartlyDone | Verdict::Refused => ErrorKind::Refused,
            Verdict::Forgotten => ErrorKind::Forgotten,
            Verdict::BadReply => ErrorKind::BadReply,
        };
        self.finish(tag, Err(Error::new(kind, text)));
    }

    /// Sends a call again at a time, if that is safe. Otherwise it fails for the reason `why`.
    pub fn repeat(&mut self, tag: u64, why: &str, at: Instant) {
        let Some(call) = self.all.get(&tag) else { return };
        if call.may_repeat() {
            self.paused.push_back((at, tag));
        } else {
            let message = format!("{why}. This command can't be repeated safely");
            self.finish(tag, Err(Error::new(ErrorKind::Unavailable, message)));
        }
    }

    /// Sends a call again, if that is safe, while a copy still waits for its reply.
    pub fn add_copy(&mut self, tag: u64) {
        if self.all.get(&tag).is_some_and(|it| it.request.effect != Effect::Unrepeatable) {
            self.queue.insert(tag);
        }
    }

    pub fn finish(&mut self, tag: u64, result: Result<Value, Error>) {
        let Some(call) = self.all.remove(&tag) else { return };
        self.queue.remove(&tag);
        self.free_sessions.extend(call.id);
        let may_be_done = call.request.effect != Effect::Read && call.open_copies > 0;
        (call.on_result)(result.map_err(|error| error.with_doubt(may_be_done)));
    }

    /// Ends the calls whose deadlines aren't after `time`.
    pub fn fail_until(&mut self, time: Instant, error: &Error) {
        while let Some((&tag, call)) = self.all.first_key_value()
            && call.deadline <= time
        {
            self.finish(tag, Err(error.clone()));
        }
    }

    /// Ends the calls that wait for a connection.
    pub fn fail_queued(&mut self, error: &Error) {
        while let Some(tag) = self.queue.pop_first() {
            self.finish(tag, Err(error.clone()));
        }
    }
}
