//! Repeats an operation until its group answers. All copies have the same session and number, so it is done once.

use super::encodings::Outcome;
use super::view::View;
use super::{Answer, Ask, Cx, Request};
use kvraft::rsm::{Gateway, NoAnswer, OnceOp};
use kvraft::store::group::{GroupId, Refusal};
use kvraft::store::{Command, Store};
use labrpc::Instant;
use raft::Consensus;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How long a client waits for a group, as with a [`Gateway`].
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// How long to wait for a reply before the next server is asked. Each MiB of the operation adds this time once more, here and to
/// [`ANSWER_LIMIT`].
const REQUEST_TIMEOUT: Duration = Duration::from_millis(600);

/// The first and the longest pause before an operation is repeated. A slot usually arrives within milliseconds, so the
/// pause grows slowly.
const MIN_PAUSE: Duration = Duration::from_millis(1);
const MAX_PAUSE: Duration = Duration::from_millis(50);

/// Returns when to give up an operation of this size.
pub(super) fn deadline(now: Instant, bytes: usize) -> Instant {
    now + ANSWER_LIMIT + REQUEST_TIMEOUT * (bytes >> 20) as u32
}

/// What waits for an operation.
#[derive(Clone, Copy, Debug)]
pub(super) enum Caller {
    /// A piece of the command in a session.
    Client(usize),
    /// The moves to a group.
    Mover(GroupId),
    /// A [probe](Ask::Probe): its sender, and the id of its request.
    Probe(usize, u64),
}

pub(super) struct Calls {
    last_id: u64,
    by_id: BTreeMap<u64, Call>,
    timers: BTreeSet<(Instant, u64)>,
    unsent: Vec<u64>,
    /// The call in each session of this server's own gateway.
    pub local: BTreeMap<usize, u64>,
    /// Such sessions whose calls have ended early.
    abandoned: Vec<usize>,
    pub requests: VecDeque<(String, Request)>,
    finished: VecDeque<(Caller, u64, Outcome)>,
    pub forwarded: u64,
}

struct Call {
    caller: Caller,
    group: GroupId,
    op: OnceOp<Command>,
    deadline: Instant,
    timer: Instant,
    sent: Option<Sent>,
    pause: Duration,
    /// Whether a copy may be in a log, without an answer.
    is_in_doubt: bool,
}

enum Sent {
    Local(usize),
    To(String),
}

impl Calls {
    /// A late reply to an earlier life of this server must not fit. So ids begin at a random number.
    pub fn new(random: u64) -> Self {
        let (by_id, timers, unsent, local, abandoned, requests, finished) = Default::default();
        let last_id = random >> 2;
        Self { last_id, by_id, timers, unsent, local, abandoned, requests, finished, forwarded: 0 }
    }

    /// Starts an operation at a group, and returns the id of the call.
    pub fn start(
        &mut self,
        caller: Caller,
        group: GroupId,
        op: OnceOp<Command>,
        deadline: Instant,
    ) -> u64 {
        self.last_id += 1;
        let (timer, sent, pause, is_in_doubt) = (deadline, None, MIN_PAUSE, false);
        let call = Call { caller, group, op, deadline, timer, sent, pause, is_in_doubt };
        self.by_id.insert(self.last_id, call);
        self.unsent.push(self.last_id);
        self.last_id
    }

    /// Stops waiting for a call. Its operation may still be done.
    pub fn cancel(&mut self, id: u64) -> Option<Caller> {
        let call = self.by_id.remove(&id)?;
        self.timers.remove(&(call.timer, id));
        if let Some(Sent::Local(session)) = call.sent
            && self.local.remove(&session).is_some()
        {
            self.abandoned.push(session);
        }
        Some(call.caller)
    }

    fn finish(&mut self, id: u64, outcome: Outcome) {
        let caller = self.cancel(id);
        self.finished.extend(caller.map(|caller| (caller, id, outcome)));
    }

    pub fn next_finished(&mut self) -> Option<(Caller, u64, Outcome)> {
        self.finished.pop_front()
    }

    fn set_timer(&mut self, id: u64, at: Instant) {
        let Some(call) = self.by_id.get_mut(&id) else { return };
        self.timers.remove(&(call.timer, id));
        call.timer = at.min(call.deadline);
        self.timers.insert((call.timer, id));
    }

    fn repeat_later(&mut self, now: Instant, id: u64, is_in_doubt: bool) {
        let Some(call) = self.by_id.get_mut(&id) else { return };
        let pause = call.pause;
        (call.sent, call.pause) = (None, MAX_PAUSE.min(pause + pause / 8));
        call.is_in_doubt |= is_in_doubt;
        self.set_timer(id, now + pause);
    }

    pub fn on_answer(&mut self, now: Instant, id: u64, answer: Answer) {
        let Some(call) = self.by_id.get(&id) else { return };
        let outcome = match (Outcome::of(answer), call.caller) {
            (Some(Outcome::Refused(Refusal::NotYet)), Caller::Client(_))
            | (Some(Outcome::NoGroup), Caller::Client(_) | Caller::Mover(_))
            | (None, _) => return self.repeat_later(now, id, false),
            (Some(Outcome::Unknown(NoAnswer::NoMajority)), _) => {
                return self.repeat_later(now, id, true);
            }
            // An earlier copy may be in the log, and this leader hasn't applied it yet.
            (Some(Outcome::Full(_)), _) if call.is_in_doubt => {
                Outcome::Unknown(NoAnswer::NoMajority)
            }
            (Some(outcome), _) => outcome,
        };
        self.finish(id, outcome);
    }

    pub fn on_lost(&mut self, now: Instant, address: &str) {
        let is_lost = |call: &Call| matches!(&call.sent, Some(Sent::To(to)) if to == address);
        let lost = self.by_id.iter().filter(|(_, call)| is_lost(call)).map(|(id, _)| *id);
        for id in lost.collect::<Vec<_>>() {
            self.repeat_later(now, id, true);
        }
    }

    /// Ends or repeats the calls whose timers are due.
    pub fn on_wakeup<M>(&mut self, cx: &mut labrpc::Context<'_, M>, view: &mut View) {
        while let Some(&(at, id)) = self.timers.first()
            && at <= cx.now
        {
            self.timers.pop_first();
            let call = self.by_id.get_mut(&id).expect("a timer has a call");
            if let Some(Sent::To(address)) = &call.sent {
                view.avoid(address);
                call.is_in_doubt = true;
            }
            if cx.now >= call.deadline {
                cx.note("group doesn't answer", format_args!("{}", call.group));
                // The slots may be elsewhere by now.
                view.is_urgent = true;
                self.finish(id, Outcome::Unknown(NoAnswer::NoMajority));
            } else {
                self.unsent.push(id);
            }
        }
    }

    /// Frees the sessions of cancelled calls, before their outcomes can be taken for those of clients.
    pub fn close_abandoned<R: Consensus>(&mut self, gateway: &mut Gateway<Store, R>) {
        for session in self.abandoned.drain(..) {
            gateway.close(session);
        }
    }

    /// Sends the operations that are new, or due again. `me` is the group of this server.
    pub fn send<R: Consensus>(
        &mut self,
        gateway: &mut Gateway<Store, R>,
        cx: &mut Cx<'_, R>,
        view: &View,
        me: GroupId,
    ) {
        self.close_abandoned(gateway);
        for id in std::mem::take(&mut self.unsent) {
            let Some(call) = self.by_id.get_mut(&id) else { continue };
            let timer = if call.group == me {
                // The gateway repeats the operation itself.
                let session = gateway.open();
                gateway.start_once(cx, session, call.op.clone());
                self.local.insert(session, id);
                call.sent = Some(Sent::Local(session));
                call.deadline
            } else if let Some((address, name)) = view.server(call.group) {
                let request = Request { id, to: Some(name), ask: Ask::Do(call.op.clone()) };
                self.requests.push_back((address.clone(), request));
                self.forwarded += 1;
                call.sent = Some(Sent::To(address.clone()));
                cx.now + REQUEST_TIMEOUT * (1 + (labgob::encoded_len(&call.op) >> 20) as u32)
            } else {
                cx.now + MAX_PAUSE
            };
            self.set_timer(id, timer);
        }
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }
}
