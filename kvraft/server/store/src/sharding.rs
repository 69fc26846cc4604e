//! The sharded store that real servers run: any server takes every command, while slots move
//! between groups.
//!
//! A group is an ordinary cluster of [gateways](Gateway). To other groups, it is a client.
//! [`crate::group`] has what is in its log. This module has what each server does beside
//! that, as one state machine: the [`Member`].
//!
//! | module | job |
//! |---|---|
//! | `message` | what servers of different groups say to each other |
//! | `encodings` | what some values in these messages stand for |
//! | `view` | asks the other groups where the slots are |
//! | `contacts` | chooses the server to which the requests for a group go |
//! | `voters` | the servers of this group, in the order in which other groups know them |
//! | `rpcs` | repeats an operation until its group answers |
//! | `failure_detector` | finds the groups that don't answer, so their commands fail at once |
//! | `condition` | what clients can expect, for monitoring |
//! | `router` | splits a client's command, and finds the groups for its parts |
//! | `delivered` | the results that the groups can forget |
//! | `pins` | takes a write to the one group that its client has named |
//! | `visits` | requests that wait at a server of a database's group, for waiters and subscribers |
//! | `mover` | lets a leader move slots and their databases to where the plan wants them |
//! | `driver` | what the server around a member can ask and tell it |
//! | [`admin`] | what operators ask for: join, leave, move, balance |
//!
//! Unlike in lab 4B, groups don't go through the same configurations. Each slot moves on its own,
//! so a dead group stops only its own slots.
//!
//! # Exactly once
//!
//! Sessions don't travel with their slots. Instead:
//!
//! - A request names the number of each slot, and is done only under these numbers: for all its
//!   slots, or for none.
//! - The router repeats a request at the same group until that answers. It turns to another group
//!   only after a *final* refusal, from a group that knows a higher number and hasn't done the
//!   request. It may also turn while no copy of the request has been sent.
//! - Groups forget sessions by their counts of writes ([`Once`]). So a request has the highest
//!   count that its server has heard of, and a group raises its own to that.
//! - A clerk follows the same rules: it *pins* each write to a group and a number.
//! - Any other client with a session of its own may repeat a write anywhere. A slot refuses such a
//!   session if it is older than the slot's arrival.
//!
//! `exhaustive groups` tries every order of events under these rules, and shows what happens
//! without each.

pub mod admin;
mod condition;
mod contacts;
mod delivered;
mod driver;
mod encodings;
mod failure_detector;
mod message;
mod mover;
mod pins;
mod router;
mod rpcs;
mod view;
mod visits;
mod voters;

pub use condition::{Condition, Invalid, TAKEN_FOR_GROUP_FILE};
pub use encodings::as_withdrawal;
pub use message::{Answer, Ask, Name, Reply, Request, Sizes, Survey};
pub use view::is_fulfilled;
pub use visits::{Visit, as_visit};

use crate::group::{GroupId, Membership};
use crate::{Command, Response, Store};
use crate::{Pin, PinRefusal};
use condition::{Health, lacks_group};
use contacts::Trouble;
use encodings::{GROUP_IS_BUSY, Outcome, SECOND_OPINION, SURVEY, TRY_AGAIN, ping};
use failure_detector::FailureDetector;
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{Finished, Gateway, MessageOf, NoAnswer, Once, OnceOp, SessionId};
use labrpc::{Context, Instant, NodeId, Rng};
use mover::Mover;
use pins::{Destination, Pins, Way};
use raft::beyond::Extensions;
use router::{Router, Sender, size};
use rpcs::{Caller, Ended, Rpcs, deadline};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;
use view::{MAX_LEAD, View};
use visits::{Visitor, Visits};
use voters::Voters;

type Cx<'a, R> = Context<'a, MessageOf<Once<Store>, R>>;

/// How many operations of other servers can be under way together.
const MAX_REQUESTS: usize = 100_000;

/// How often a server tells other groups that its leader is busy.
const BUSY_INTERVAL: Duration = Duration::from_millis(300);

/// A server has had a long step if its wake-up is this late. Only this much of each such step
/// counts towards timeouts, because the server reads replies only between them.
const STALL: Duration = Duration::from_millis(150);

/// An operation of another server, which the gateway does.
struct Forwarded {
    sender: usize,
    /// The id of its request.
    id: u64,
    /// Whether it is for a whole database. Its sender then knows [`Answer::Busy`].
    is_in_database: bool,
}

/// What a server does for its store beside its [`Gateway`]. While its cluster is on its own, it
/// only passes commands on.
///
/// The driver calls [`advance`](Member::advance) after each step of the gateway, after all other
/// calls, and at the [wake-up](Member::next_wakeup). Requests and replies may leave only when the
/// writes of the step are durable. They can be lost, copied and reordered.
pub struct Member {
    voters: Voters,
    view: View,
    rpcs: Rpcs,
    detector: FailureDetector,
    health: Health,
    router: Router,
    pins: Pins,
    mover: Mover,
    /// By the session of the gateway.
    requests: BTreeMap<usize, Forwarded>,
    /// When their senders may next be told that the leader is busy.
    tell_busy_at: Instant,
    /// When it last advanced, and when it wanted to go on.
    sleep: Option<Range<Instant>>,
    visits: Visits,
    replies: VecDeque<(usize, Reply)>,
    finished: VecDeque<Finished<Response>>,
}

/// Returns what a server's replica knows of the groups, or `None` if its cluster is on its own.
pub fn membership<R: Extensions>(gateway: &Gateway<Store, R>) -> Option<&Membership> {
    gateway.server().service().service().membership()
}

/// Returns a command as groups take it: in an [`In`](Command::In) exactly if its database is whole.
fn routed_form<R: Extensions>(gateway: &Gateway<Store, R>, command: Command) -> Command {
    let is_whole = gateway.server().service().service().is_whole(0);
    match command {
        Command::In { database: 0, command } if !is_whole => *command,
        Command::In { .. } => command,
        _ if is_whole => Command::In { database: 0, command: Box::new(command) },
        _ => command,
    }
}

impl Member {
    /// Creates the state for a server that has just started. `seed` must differ at each start, and
    /// on each server.
    pub fn new(servers: Vec<(NodeId, String)>, seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        Self {
            voters: Voters::new(servers),
            view: View::default(),
            rpcs: Rpcs::new(rng.next_u64()),
            detector: FailureDetector::default(),
            health: Health::default(),
            router: Router::new(rng.next_u64()),
            pins: Pins::default(),
            mover: Mover::new(rng.next_u64()),
            requests: BTreeMap::new(),
            tell_busy_at: Instant::ZERO,
            sleep: None,
            visits: Visits::default(),
            replies: VecDeque::new(),
            finished: VecDeque::new(),
        }
    }

    /// Sends slots in parcels of about this size, to test large slots.
    #[must_use]
    pub fn with_parcel_bytes(mut self, bytes: usize) -> Self {
        self.mover.parcel_bytes = bytes;
        self
    }

    /// Returns the count of writes with which a client's own session can begin.
    pub fn writes<R: Extensions>(&self, gateway: &Gateway<Store, R>) -> u64 {
        self.view.writes.max(gateway.server().service().writes())
    }

    /// Returns how many operations this server has sent to other groups.
    pub fn forwarded(&self) -> u64 {
        self.rpcs.forwarded
    }

    /// Starts a client's command in a [session](Gateway::open) of the gateway. `once` is the
    /// client's own session, if it has one.
    ///
    /// In a split database 0, the commands in an [`All`](Command::All) are done at one moment
    /// only if they have the same [slot](Command::slot). Each slot keeps their order. If only some
    /// groups answer, the other commands get the response
    /// [`UNANSWERED`](crate::group::UNANSWERED). So does a `When`, or a command with
    /// `once`, whose keys are in several slots.
    pub fn start<R: Extensions>(
        &mut self,
        gateway: &mut Gateway<Store, R>,
        cx: &mut Cx<'_, R>,
        session: usize,
        mut command: Command,
        once: Option<(SessionId, Seq)>,
    ) {
        if let Some((of, seq)) = once
            && let Some(pin) = Pin::detach(&mut command)
        {
            self.start_pinned(gateway, cx, session, pin, OnceOp { session: of, seq, op: command });
        } else if membership(gateway).is_some() {
            self.router.start(cx.now, session, routed_form(gateway, command), once, Sender::Client);
        } else {
            gateway.start_in(cx, session, command, once);
        }
    }

    fn start_pinned<R: Extensions>(
        &mut self,
        gateway: &mut Gateway<Store, R>,
        cx: &mut Cx<'_, R>,
        session: usize,
        pin: Pin,
        mut write: OnceOp<Command>,
    ) {
        let destination = if membership(gateway).is_some() {
            write.op = routed_form(gateway, write.op);
            Destination::of(pin, write, gateway.server().service(), &self.view, &self.detector)
        } else if pin.group.is_none() {
            // After a join, a command without a route is done only under the number 0.
            return gateway.start_once(cx, session, write);
        } else {
            PinRefusal::NotSent.into()
        };
        match destination {
            Destination::Home(write) => {
                self.pins.add(session, Way::Gateway);
                gateway.start_once(cx, session, write);
            }
            Destination::Group(group, write) => {
                let deadline = deadline(cx.now, size(&write.op));
                let id = self.rpcs.start(Caller::Client(session), group, write, deadline);
                self.pins.add(session, Way::Rpc(id));
            }
            Destination::Client(ending) => self.finished.push_back((session, ending)),
        }
    }

    /// Frees a client's session, as [`Gateway::close`] does.
    pub fn close<R: Extensions>(
        &mut self,
        gateway: &mut Gateway<Store, R>,
        session: usize,
    ) -> bool {
        let finished = self.finished.len();
        self.finished.retain(|(of, _)| *of != session);
        let is_routed = self.router.cancel(&mut self.rpcs, session)
            || self.pins.cancel(&mut self.rpcs, session);
        self.rpcs.close_abandoned(gateway);
        gateway.close(session) || is_routed || self.finished.len() < finished
    }

    /// Returns the next command that has finished, or an operation that others have started in the
    /// gateway.
    pub fn next_finished(&mut self) -> Option<Finished<Response>> {
        self.finished.pop_front()
    }

    /// Returns the next request to a server of another group, with its address.
    pub fn next_request(&mut self) -> Option<(String, Request)> {
        self.rpcs.requests.pop_front()
    }

    /// Returns the next reply, with the sender of its request.
    pub fn next_reply(&mut self) -> Option<(usize, Reply)> {
        self.replies.pop_front()
    }

    /// Returns whether no operation of another server is under way.
    pub fn is_idle(&self) -> bool {
        self.requests.is_empty() && self.replies.is_empty()
    }

    /// Handles a request. `from` is any number by which the driver knows the sender.
    pub fn on_request<R: Extensions>(
        &mut self,
        gateway: &mut Gateway<Store, R>,
        cx: &mut Cx<'_, R>,
        from: usize,
        Request { id, to, ask }: Request,
    ) {
        let name = membership(gateway).map(|it| (it.plan().store, it.me()));
        let answer = match ask {
            _ if to.is_some() && name.is_none() => {
                if lacks_group(gateway) {
                    self.health.on_addressed(cx.now);
                }
                Answer::NoGroup
            }
            _ if to.is_some() && to != name => Answer::OtherGroup,
            Ask::Survey => Answer::Survey(Survey::of(gateway, &self.voters.servers).into()),
            Ask::Sizes { with_slots } => Answer::Sizes(
                Sizes::of(gateway.server().service().service(), &*cx.disk, with_slots).into(),
            ),
            Ask::Do(op) if Once::<Store>::is_forget(&op) => {
                gateway.forget_result(cx, op.session.client, op.seq);
                TRY_AGAIN
            }
            // An honest sender repeats its request, and surveys bring its count here meanwhile.
            Ask::Do(op) if op.session.since > self.writes(gateway).saturating_add(MAX_LEAD) => {
                self.view.is_urgent = true;
                TRY_AGAIN
            }
            Ask::Do(_) if self.requests.len() + self.visits.len() >= MAX_REQUESTS => TRY_AGAIN,
            Ask::Do(op) if as_visit(&op.op).is_some() => {
                return self.visits.add(Visitor::Other(from, id), op.op);
            }
            Ask::Do(op) if matches!(op.op, Command::Group { .. }) => {
                let session = gateway.open();
                let is_in_database = !matches!(op.op.split_database().1, Command::Group { .. });
                self.requests.insert(session, Forwarded { sender: from, id, is_in_database });
                return gateway.start_once(cx, session, op);
            }
            Ask::Probe(group) => {
                if let Some(plan) = self.view.plan.clone() {
                    let session = SessionId { client: ClientId::new(id), since: self.view.writes };
                    let op = OnceOp { session, seq: Seq::new(1), op: ping(plan).into() };
                    self.rpcs.start(Caller::Probe(from, id), group, op, deadline(cx.now, 0));
                    return;
                }
                Answer::NoGroup
            }
            // Only the driver knows whom it can reach.
            Ask::Do(_) | Ask::Reach(_) => TRY_AGAIN,
        };
        let is_routers_survey = id == SURVEY && to.is_some() && matches!(answer, Answer::Survey(_));
        self.reply(gateway, from, id, answer);
        if is_routers_survey && self.does_long_work(gateway, cx.now) {
            self.reply(gateway, from, id, GROUP_IS_BUSY);
        }
    }

    /// Over links that may lose a request unnoticed, nothing may wait for long work.
    fn does_long_work<R: Extensions>(&self, gateway: &Gateway<Store, R>, now: Instant) -> bool {
        self.rpcs.are_links_reliable
            && gateway.leader().is_some()
            && gateway.server().is_cluster_busy(now)
    }

    /// Answers a request, for example one that the driver has handled.
    pub fn reply<R: Extensions>(
        &mut self,
        gateway: &Gateway<Store, R>,
        to: usize,
        id: u64,
        answer: Answer,
    ) {
        let leader = self.voters.servers.iter().position(|(id, _)| Some(*id) == gateway.leader());
        let (writes, leader) = (self.writes(gateway), leader.map(|it| it as u16));
        self.replies.push_back((to, Reply { id, writes, leader, answer }));
    }

    /// Handles a reply from the server at this address.
    pub fn on_reply(&mut self, now: Instant, from: &str, reply: Reply) {
        if self.view.on_reply(from, &reply) {
            match reply.answer {
                Answer::Survey(survey) => self.view.on_survey(*survey),
                Answer::Reached(Ok(())) if reply.id == SECOND_OPINION => {
                    self.health.on_reached(now);
                }
                Answer::Done(_) if reply.id == SURVEY => self.view.on_long_work(now, from),
                Answer::Busy => self.on_progress(now, from),
                answer => {
                    if matches!(answer, Answer::Done(_)) {
                        self.on_progress(now, from);
                    }
                    self.rpcs.on_answer(now, reply.id, Some(from), answer);
                }
            }
        }
    }

    /// Handles the news that the connection to a server of another group broke, or could not be
    /// made.
    pub fn on_lost(&mut self, now: Instant, address: &str) {
        self.view.avoid(address, Trouble::Lost);
        self.rpcs.on_lost(now, address, true, &mut self.view);
    }

    /// Does all that is possible now.
    pub fn advance<R: Extensions>(&mut self, gateway: &mut Gateway<Store, R>, cx: &mut Cx<'_, R>) {
        if let Some(members) = gateway.server().committed_members() {
            self.voters.follow(members, membership(gateway));
        }
        self.take_results(gateway, cx.now);
        let Some(membership) = membership(gateway) else { return };
        let me = membership.me();
        self.view.on_step(membership, gateway.server().service().writes());
        let is_leader_busy = gateway.server().is_cluster_busy(cx.now);
        if is_leader_busy {
            self.maybe_tell_busy(gateway, cx.now);
        }
        self.allow_for_long_work(gateway, me, cx.now);
        self.rpcs.on_wakeup(cx, &mut self.view, is_leader_busy || gateway.is_busy(cx.now));
        self.view.ask(cx.now, me, &mut self.rpcs.requests);
        self.view.contacts.suspects.extend(gateway.leader().is_none().then_some(me));
        self.detector.advance(cx.now, &mut self.view, &mut self.rpcs);
        while let Some(ended) = self.rpcs.next_finished() {
            self.router.note_result(cx.now, &ended);
            let Ended { id, caller, group, outcome, deadline, was_sent, .. } = ended;
            if matches!(outcome, Outcome::Done(_)) {
                self.detector.on_answer(group, &mut self.rpcs);
                if matches!(caller, Caller::Check) {
                    self.view.on_served(cx.now, group);
                }
            }
            match caller {
                Caller::Check => self.detector.on_outcome(cx, id, &outcome, &mut self.rpcs),
                Caller::Client(session) if self.pins.awaits(session, Way::Rpc(id)) => {
                    let ending = self.pins.finish(session, outcome, was_sent);
                    self.finished.push_back((session, ending));
                }
                Caller::Client(session) => {
                    self.router.extend(session, deadline);
                    self.router.on_outcome(cx, &mut self.view, (session, id), outcome);
                }
                Caller::Mover(lane) => self.mover.on_outcome(cx, lane, outcome),
                Caller::Probe(to, id) => {
                    let result = match outcome {
                        Outcome::Unknown(NoAnswer::NoMajority) => Err("no majority answers".into()),
                        _ => Ok(()),
                    };
                    self.reply(gateway, to, id, Answer::Reached(result));
                }
            }
        }
        self.router.advance(
            cx.now,
            &mut self.view,
            &mut self.rpcs,
            &self.detector,
            &mut self.finished,
        );
        self.mover.advance(cx, gateway, &mut self.view, &mut self.rpcs);
        self.rpcs.send(gateway, cx, &self.view, me, &mut self.visits);
        self.mover.on_waiting(gateway, self.requests.len() + self.rpcs.local.len());
        let others =
            self.voters.servers.iter().filter(|(id, _)| *id != cx.me).map(|(_, address)| address);
        self.rpcs.requests.extend(self.health.ask(cx.now, &self.view, &self.detector, others));
        self.sleep = self.next_wakeup().map(|at| cx.now..at.max(cx.now));
    }

    /// Keeps the long work of this group, and of this server, from counting towards timeouts.
    fn allow_for_long_work<R: Extensions>(
        &mut self,
        gateway: &Gateway<Store, R>,
        me: GroupId,
        now: Instant,
    ) {
        if self.does_long_work(gateway, now) {
            self.view.contacts.on_long_work(now, me);
        }
        if let Some(sleep) = &self.sleep
            && now >= sleep.end + STALL
            && self.rpcs.are_links_reliable
        {
            let time = now.since(sleep.start + STALL);
            self.rpcs.skip_time(time, now);
            self.router.skip_time(time, now);
        }
    }

    /// Tells other groups to keep waiting. A script may take longer than their clients would wait.
    fn maybe_tell_busy<R: Extensions>(&mut self, gateway: &Gateway<Store, R>, now: Instant) {
        if now < self.tell_busy_at {
            return;
        }
        self.tell_busy_at = now + BUSY_INTERVAL;
        let mut senders = BTreeMap::new();
        for request in self.requests.values().filter(|it| it.is_in_database) {
            senders.insert(request.sender, request.id);
        }
        for (sender, id) in senders {
            self.reply(gateway, sender, id, Answer::Busy);
        }
    }

    fn take_results<R: Extensions>(&mut self, gateway: &mut Gateway<Store, R>, now: Instant) {
        let mut ended = Vec::new();
        while let Some((session, outcome)) = gateway.next_finished() {
            if let Some(Forwarded { sender, id, .. }) = self.requests.remove(&session) {
                self.reply(gateway, sender, id, outcome.into());
            } else if let Some(id) = self.rpcs.local.remove(&session) {
                self.rpcs.on_answer(now, id, None, outcome.into());
            } else if self.pins.awaits(session, Way::Gateway) {
                let outcome = Outcome::of(outcome.into()).expect("it is about an operation");
                self.finished.push_back((session, self.pins.finish(session, outcome, true)));
                continue;
            } else {
                self.finished.push_back((session, outcome));
                continue;
            }
            ended.push(session);
        }
        // Only now, because each call looks through all outcomes that are left.
        for session in ended {
            gateway.close(session);
        }
    }

    /// Returns when to call [`advance`](Member::advance) at the latest.
    pub fn next_wakeup(&self) -> Option<Instant> {
        let times = [self.rpcs.next_wakeup(), self.router.next_wakeup(), self.mover.next_wakeup()];
        times.into_iter().flatten().chain(self.view.next_wakeup()).min()
    }
}
