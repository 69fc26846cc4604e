//! Repeats an operation until its group answers. All copies have the same session and number, so it
//! is done once.
//!
//! Copies make an overload worse. So over links that lose nothing unnoticed, no server gets a
//! second copy while it owes an answer, and no other server gets one while the link makes progress.
//!
//! A leader in a long step can't say so. If it is late, a survey therefore asks another server of
//! its group first. While the group does long work, the operation waits without a limit.

use super::contacts::Trouble;
use super::encodings::{Outcome, SECOND_OPINION, withdrawal};
use super::view::View;
use super::visits::{Visitor, Visits, as_visit};
use super::{Answer, Ask, Cx, Request};
use crate::MAX_VISIT;
use crate::group::{GroupId, GroupOp, Refusal, Route};
use crate::{Command, Store};
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{Gateway, NoAnswer, OnceOp};
use labrpc::Instant;
use raft::beyond::Extensions;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How long a client waits for a group, as with a [`Gateway`].
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// How long to wait for a reply before the next server is asked. Each MiB of the operation adds
/// this time once more, here and to [`ANSWER_LIMIT`].
const REQUEST_TIMEOUT: Duration = Duration::from_millis(600);

/// How long to wait for the survey that tells a busy server from a dead one.
const SURVEY_TIME: Duration = Duration::from_millis(250);

/// How much longer an operation waits while its link makes progress, at most.
const MAX_EXTENSION: Duration = Duration::from_secs(30);

/// The first and the longest pause before an operation is repeated. A slot usually arrives within
/// milliseconds, so the pause grows slowly.
const MIN_PAUSE: Duration = Duration::from_millis(1);
const MAX_PAUSE: Duration = Duration::from_millis(50);

/// Returns when to give up an operation of this size.
pub(super) fn deadline(now: Instant, bytes: usize) -> Instant {
    now + ANSWER_LIMIT + REQUEST_TIMEOUT * (bytes >> 20) as u32
}

/// Returns a deadline that is later by `time`, but not beyond that of an operation that begins now.
pub(super) fn put_off(old: Instant, time: Duration, now: Instant) -> Instant {
    (old + time).min(deadline(now, 0)).max(old)
}

/// What waits for an operation.
#[derive(Clone, Copy, Debug)]
pub(super) enum Caller {
    /// A piece of the command in a session, or its pinned write.
    Client(usize),
    /// The moves to a group.
    Mover(GroupId),
    /// A [probe](Ask::Probe): its sender, and the id of its request.
    Probe(usize, u64),
    /// The question whether a group is [silent](super::failure_detector).
    Check,
}

/// An RPC that has ended.
pub(super) struct Ended {
    pub id: u64,
    pub caller: Caller,
    pub group: GroupId,
    pub outcome: Outcome,
    /// When it would have been given up.
    pub deadline: Instant,
    /// Whether a copy may have left this server.
    pub was_sent: bool,
    /// Its session and its number, unless it is a read.
    pub write: Option<(ClientId, Seq)>,
}

/// The operations that this server has under way at groups, its own included.
#[derive(Default)]
pub(super) struct Rpcs {
    last_id: u64,
    /// Boxed, because the map moves its values at each removal.
    by_id: BTreeMap<u64, Box<Rpc>>,
    timers: BTreeSet<(Instant, u64)>,
    unsent: Vec<u64>,
    /// The RPC in each session of this server's own gateway.
    pub local: BTreeMap<usize, u64>,
    /// The gateway's sessions whose RPCs were cancelled, and which must still be closed.
    abandoned: Vec<usize>,
    pub requests: VecDeque<(String, Request)>,
    finished: VecDeque<Ended>,
    pub forwarded: u64,
    /// Whether a link delivers each request and reply, or reports that it broke.
    pub are_links_reliable: bool,
}

/// One operation, with all its copies.
struct Rpc {
    caller: Caller,
    group: GroupId,
    op: OnceOp<Command>,
    deadline: Instant,
    /// The latest time to which progress can move the deadline.
    limit: Instant,
    timer: Instant,
    sent: Option<Sent>,
    /// How many copies have left this server, or may have.
    copies: u32,
    /// The servers that owe an answer, if links are reliable.
    asked: Vec<String>,
    pause: Duration,
    /// Whether a copy may be in a log, without an answer.
    is_in_doubt: bool,
    /// What it ends with at its deadline, or if a copy is refused while another is in doubt.
    why_unanswered: NoAnswer,
    /// Whether it has waited for a survey, and has heard of no long work since.
    has_surveyed: bool,
    /// Whether it only waits for the answers to its copies.
    is_withdrawn: bool,
}

enum Sent {
    Local(usize),
    To(String),
}

impl Rpc {
    /// Returns whether the operation can go to another group, and has to.
    fn is_misrouted(&self, view: &View) -> bool {
        let Some((route, command)) = self.of_client() else { return false };
        (self.copies == 0 || command.is_read()) && view.has_moved(route)
    }

    fn withdraw(&mut self, id: u64, requests: &mut VecDeque<(String, Request)>) {
        if !self.is_withdrawn {
            self.is_withdrawn = true;
            requests.extend(self.asked.iter().map(|address| (address.clone(), withdrawal(id))));
        }
    }

    fn of_client(&self) -> Option<(&Route, &Command)> {
        let Command::Group { op, .. } = &self.op.op else { return None };
        if let GroupOp::Client { route, command } = &**op { Some((route, command)) } else { None }
    }

    /// Moves the deadline if long work delays the operation. Returns whether its own group does it.
    fn wait_for_long_work(&mut self, now: Instant, view: &View) -> bool {
        let is_busy = view.contacts.busy_groups(now).any(|it| it == self.group);
        let mut slots = self.of_client().into_iter().flat_map(|(route, _)| &route.slots);
        let awaits_slot = self.sent.is_none() && slots.any(|(it, _)| view.is_delayed(now, *it));
        if is_busy || awaits_slot {
            self.deadline = self.deadline.max(now + ANSWER_LIMIT);
            self.limit = self.limit.max(now + MAX_EXTENSION);
        }
        is_busy
    }

    /// Returns how much longer to wait for a late server, before another one gets a copy.
    fn patience(&mut self, now: Instant, view: &mut View, is_group_busy: bool) -> Option<Duration> {
        if self.asked.iter().all(|it| view.contacts.is_bypassed(now, it)) {
            return None;
        }
        // A check must reach a server that answers, or no silent one would count as bypassed.
        let is_check = matches!(self.caller, Caller::Check);
        if is_check || now >= self.deadline || self.has_surveyed && !is_group_busy {
            return None;
        }
        self.has_surveyed = !is_group_busy;
        view.is_urgent = true;
        view.contacts.suspects.push(self.group);
        Some(if is_group_busy { REQUEST_TIMEOUT } else { SURVEY_TIME })
    }
}

impl Rpcs {
    /// Creates an empty set. Ids begin at a random number, so that a late reply from before a
    /// restart matches no RPC.
    pub(crate) fn new(random: u64) -> Self {
        Self { last_id: (random >> 2).max(SECOND_OPINION), ..Self::default() }
    }

    /// Starts an operation at a group, and returns the id of the RPC.
    pub(crate) fn start(
        &mut self,
        caller: Caller,
        group: GroupId,
        op: OnceOp<Command>,
        deadline: Instant,
    ) -> u64 {
        self.last_id += 1;
        let rpc = Rpc {
            caller,
            group,
            op,
            deadline,
            limit: deadline + MAX_EXTENSION,
            timer: deadline,
            sent: None,
            copies: 0,
            asked: Vec::new(),
            pause: MIN_PAUSE,
            is_in_doubt: false,
            why_unanswered: NoAnswer::NoMajority,
            has_surveyed: false,
            is_withdrawn: false,
        };
        self.by_id.insert(self.last_id, Box::new(rpc));
        self.unsent.push(self.last_id);
        self.last_id
    }

    /// Does what [`start`](Self::start) does, for an operation of which copies may have left.
    pub(crate) fn restart(
        &mut self,
        caller: Caller,
        group: GroupId,
        op: OnceOp<Command>,
        deadline: Instant,
    ) -> u64 {
        let id = self.start(caller, group, op, deadline);
        self.by_id.get_mut(&id).expect("it is new").copies = 1;
        id
    }

    /// Sends an operation to another group once, and ignores the answer.
    pub(crate) fn tell(&mut self, view: &View, group: GroupId, op: OnceOp<Command>) {
        if let Some((address, name)) = view.server(group) {
            self.last_id += 1;
            let request = Request { id: self.last_id, to: Some(name), ask: Ask::Do(op) };
            self.requests.push_back((address.clone(), request));
        }
    }

    /// Sends an operation no more, and asks the servers that have it not to start it.
    pub(crate) fn withdraw<R: Extensions>(&mut self, gateway: &mut Gateway<Store, R>, id: u64) {
        let Some(rpc) = self.by_id.get_mut(&id) else { return };
        rpc.withdraw(id, &mut self.requests);
        if let Some(Sent::Local(session)) = rpc.sent {
            gateway.withdraw(session);
        }
    }

    /// Stops waiting for an RPC. Its operation may still be done.
    pub(crate) fn cancel(&mut self, id: u64) {
        let Some(mut rpc) = self.by_id.remove(&id) else { return };
        let is_of_client = matches!(rpc.caller, Caller::Client(_));
        if !rpc.asked.is_empty() && is_of_client && as_visit(&rpc.op.op).is_none() {
            rpc.withdraw(id, &mut self.requests);
        }
        self.timers.remove(&(rpc.timer, id));
        if let Some(Sent::Local(session)) = rpc.sent
            && self.local.remove(&session).is_some()
        {
            self.abandoned.push(session);
        }
    }

    fn finish(&mut self, id: u64, outcome: Outcome) {
        let Some(rpc) = self.by_id.get(&id) else { return };
        let Rpc { caller, group, deadline, ref op, .. } = **rpc;
        let write = (!op.op.is_read()).then_some((op.session.client, op.seq));
        let was_sent = rpc.copies > 0;
        self.cancel(id);
        self.finished.push_back(Ended { id, caller, group, outcome, deadline, was_sent, write });
    }

    /// Ends the RPCs of clients to a group.
    pub(crate) fn give_up(&mut self, group: GroupId) {
        for id in self.ids(|rpc| rpc.group == group && matches!(rpc.caller, Caller::Client(_))) {
            self.finish(id, Outcome::Unknown(NoAnswer::NoMajority));
        }
    }

    fn ids(&self, is_meant: impl Fn(&Rpc) -> bool) -> Vec<u64> {
        self.by_id.iter().filter(|(_, rpc)| is_meant(rpc)).map(|(id, _)| *id).collect()
    }

    pub(crate) fn next_finished(&mut self) -> Option<Ended> {
        self.finished.pop_front()
    }

    fn set_timer(&mut self, id: u64, at: Instant) {
        let Some(rpc) = self.by_id.get_mut(&id) else { return };
        self.timers.remove(&(rpc.timer, id));
        rpc.timer = at.min(rpc.deadline);
        self.timers.insert((rpc.timer, id));
    }

    fn repeat_later(&mut self, now: Instant, id: u64, is_in_doubt: bool) {
        let Some(rpc) = self.by_id.get_mut(&id) else { return };
        let pause = rpc.pause;
        rpc.sent = None;
        rpc.pause = MAX_PAUSE.min(pause + pause / 8);
        rpc.is_in_doubt |= is_in_doubt;
        self.set_timer(id, now + pause);
    }

    /// Takes the answer of another server, or of this one's gateway.
    pub(crate) fn on_answer(&mut self, now: Instant, id: u64, from: Option<&str>, answer: Answer) {
        let Some(rpc) = self.by_id.get_mut(&id) else { return };
        rpc.asked.retain(|server| Some(server.as_str()) != from);
        let outcome = match (Outcome::of(answer), rpc.caller) {
            (Some(Outcome::Refused(Refusal::NotYet)), Caller::Client(_) | Caller::Check)
            | (Some(Outcome::NoGroup), Caller::Client(_) | Caller::Mover(_) | Caller::Check)
            | (None, _) => return self.repeat_later(now, id, false),
            (Some(Outcome::Unknown(NoAnswer::NoMajority)), _) => {
                return self.repeat_later(now, id, true);
            }
            // An earlier copy may be in the log, and this leader hasn't applied it yet.
            (Some(Outcome::Full(_)), _) if rpc.is_in_doubt => Outcome::Unknown(rpc.why_unanswered),
            // These answers are about one copy. Another one may have been done, and its reply can
            // be slower because it is long.
            (Some(it @ (Outcome::Full(_) | Outcome::Unknown(NoAnswer::Forgotten))), _)
                if !rpc.asked.is_empty() =>
            {
                if let Outcome::Unknown(why) = it {
                    rpc.is_in_doubt = true;
                    rpc.why_unanswered = why;
                }
                rpc.sent = Some(Sent::To(rpc.asked[0].clone()));
                return;
            }
            (Some(Outcome::Unknown(NoAnswer::Superseded)), _) if rpc.is_withdrawn => {
                return self.repeat_later(now, id, false);
            }
            (Some(outcome), _) => outcome,
        };
        self.finish(id, outcome);
    }

    /// Repeats the RPCs that were sent to an address. `may_have_arrived` is false if the link never
    /// opened.
    pub(crate) fn on_lost(
        &mut self,
        now: Instant,
        address: &str,
        may_have_arrived: bool,
        view: &mut View,
    ) {
        for rpc in self.by_id.values_mut() {
            rpc.is_in_doubt |= may_have_arrived && rpc.asked.iter().any(|it| it == address);
            rpc.asked.retain(|server| server != address);
        }
        for id in self.ids(|rpc| matches!(&rpc.sent, Some(Sent::To(to)) if to == address)) {
            let rpc = self.by_id.get_mut(&id).expect("it was there");
            rpc.copies -= u32::from(!may_have_arrived);
            // The group may have left.
            view.is_urgent |= matches!(rpc.caller, Caller::Client(_));
            self.repeat_later(now, id, may_have_arrived);
        }
    }

    /// Leaves out the time of a long step of this server, in which it has read no replies.
    pub(crate) fn skip_time(&mut self, time: Duration, now: Instant) {
        for rpc in self.by_id.values_mut() {
            (rpc.deadline, rpc.limit) = (put_off(rpc.deadline, time, now), rpc.limit + time);
        }
        for ended in &mut self.finished {
            ended.deadline = put_off(ended.deadline, time, now);
        }
        for (at, id) in std::mem::take(&mut self.timers) {
            self.set_timer(id, if at < now { at + time } else { at });
        }
    }

    /// Ends or repeats the RPCs whose timers are due. `is_gateway_busy` tells whether the own group
    /// makes progress.
    pub(crate) fn on_wakeup<M>(
        &mut self,
        cx: &mut labrpc::Context<'_, M>,
        view: &mut View,
        is_gateway_busy: bool,
    ) {
        while let Some(&(at, id)) = self.timers.first()
            && at <= cx.now
        {
            self.timers.pop_first();
            let rpc = self.by_id.get_mut(&id).expect("a timer has an RPC");
            let is_group_busy = rpc.wait_for_long_work(cx.now, view);
            let is_queued = match &rpc.sent {
                Some(Sent::To(_)) => rpc.asked.iter().any(|it| view.contacts.is_busy(cx.now, it)),
                Some(Sent::Local(_)) => is_gateway_busy,
                None => false,
            };
            if is_queued && cx.now < rpc.limit {
                rpc.deadline = rpc.deadline.max(cx.now + ANSWER_LIMIT);
                self.set_timer(id, cx.now + REQUEST_TIMEOUT);
                continue;
            }
            if matches!(rpc.sent, Some(Sent::Local(_))) && cx.now < rpc.deadline {
                view.contacts.suspects.push(rpc.group);
                self.set_timer(id, cx.now + REQUEST_TIMEOUT);
                continue;
            }
            if let Some(Sent::To(address)) = &rpc.sent {
                view.avoid(address, Trouble::Late);
                rpc.is_in_doubt |= !self.are_links_reliable;
                if let Some(time) = rpc.patience(cx.now, view, is_group_busy) {
                    self.set_timer(id, cx.now + time);
                    continue;
                }
            }
            if rpc.is_misrouted(view) {
                self.finish(id, Outcome::Misrouted);
            } else if cx.now >= rpc.deadline {
                if !matches!(rpc.caller, Caller::Check) {
                    cx.note("group doesn't answer", format_args!("{}", rpc.group));
                    // The slots may be elsewhere by now.
                    view.is_urgent = true;
                }
                let why = rpc.why_unanswered;
                self.finish(id, Outcome::Unknown(why));
            } else {
                self.unsent.push(id);
            }
        }
    }

    /// Frees the sessions of cancelled RPCs, before their outcomes can be taken for those of
    /// clients.
    pub(crate) fn close_abandoned<R: Extensions>(&mut self, gateway: &mut Gateway<Store, R>) {
        for session in self.abandoned.drain(..) {
            gateway.close(session);
        }
    }

    /// Sends the operations that are new, or due again. `me` is the group of this server.
    pub(crate) fn send<R: Extensions>(
        &mut self,
        gateway: &mut Gateway<Store, R>,
        cx: &mut Cx<'_, R>,
        view: &View,
        me: GroupId,
        visits: &mut Visits,
    ) {
        self.close_abandoned(gateway);
        for id in std::mem::take(&mut self.unsent) {
            let Some(rpc) = self.by_id.get_mut(&id) else { continue };
            let is_visit = as_visit(&rpc.op.op).is_some();
            let timeout = REQUEST_TIMEOUT + if is_visit { MAX_VISIT } else { Duration::ZERO };
            let timer = if rpc.is_withdrawn {
                let Some(address) = rpc.asked.first() else {
                    let why =
                        if rpc.is_in_doubt { NoAnswer::NoMajority } else { NoAnswer::Superseded };
                    self.finish(id, Outcome::Unknown(why));
                    continue;
                };
                rpc.sent = Some(Sent::To(address.clone()));
                cx.now + timeout
            } else if rpc.group == me && is_visit {
                visits.add(Visitor::Own(id), rpc.op.op.clone());
                cx.now + timeout
            } else if rpc.group == me {
                // The gateway repeats the operation itself.
                let session = gateway.open();
                gateway.start_once(cx, session, rpc.op.clone());
                self.local.insert(session, id);
                rpc.sent = Some(Sent::Local(session));
                rpc.copies += 1;
                cx.now + REQUEST_TIMEOUT
            } else if let Some((address, name)) = view.server(rpc.group) {
                if !rpc.asked.contains(address) {
                    let request = Request { id, to: Some(name), ask: Ask::Do(rpc.op.clone()) };
                    self.requests.push_back((address.clone(), request));
                    self.forwarded += u64::from(!matches!(rpc.caller, Caller::Check));
                    rpc.copies += 1;
                    if self.are_links_reliable {
                        rpc.asked.push(address.clone());
                    }
                }
                rpc.sent = Some(Sent::To(address.clone()));
                cx.now + timeout + REQUEST_TIMEOUT * (labgob::encoded_len(&rpc.op) >> 20) as u32
            } else {
                cx.now + MAX_PAUSE
            };
            self.set_timer(id, timer);
        }
    }

    /// Returns whether an RPC has begun or ended, and that isn't handled yet.
    pub(crate) fn has_work(&self) -> bool {
        !self.unsent.is_empty() || !self.finished.is_empty()
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }
}
