//! The server: a Raft, a service on top of it, and the clients that wait for a reply.
//!
//! After every step of its Raft (for a message, a wakeup or a client's request), the server does
//! the same four things in the same order ([`Server::after_raft`]): it applies committed entries,
//! serves the reads that are ready, checks whether it has gained or lost leadership, and takes a
//! snapshot if the log is too large. A client must be registered as waiting before committed
//! entries are applied. Otherwise it could wait for ever:
//!
//! 1. A server that is alone in its cluster proposes an operation.
//! 2. The operation is committed and applied in the same step, when no client waits for it yet.
//! 3. The client is registered only now, and gets no reply.

mod apply;
mod busy;
mod capacity;
mod compaction;
mod driver;
mod executions;
mod levels;
mod members;
mod memory;
mod panics;
mod parts;
mod proposals;
mod reads;
mod requests;
mod roll_call;
mod room;
mod status;
mod ticks;
mod time_of_day;

pub(crate) use members::Control;
pub use parts::{CatchUp, CatchUpStage, Manifest, PartMessage, level_of_state};
pub(super) use parts::{CatchUpNotice, Joiner, Pieces};
pub(crate) use roll_call::Wanted;

use super::checks::TrialLoad;
use super::envelope::Envelope;
use super::executions::Executions;
use super::levels::{Levels, Notice};
use super::long_entries::EntryReader;
use super::members::Changes;
use super::message::CommandRef;
use super::requests::Requests;
use super::window::Unapplied;
use super::{ClientMessage, Config, Hosted, Message};
use busy::Busy;
use labrpc::{Context, Instant, Kind, NodeId, Persister, Process, Wire, times};
use memory::Skipped;
use parts::Parts;
use raft::beyond::{Extensions, Recordable};
use raft::{Consensus, Index, LogId, Term};
use roll_call::RollCall;
use room::Room;
use serde::{Deserialize, Serialize};
use ticks::Ticks;

/// The message type of a service's servers and clerks.
pub type MessageOf<S, R> =
    Message<<R as Consensus>::Message, <S as Hosted>::Op, <S as Hosted>::Reply>;

type Cx<'a, S, R> = Context<'a, MessageOf<S, R>>;

/// What a [`PartMessage`] [means](crate::encodings).
pub(crate) enum PeerMessage {
    /// It is about the parts of a snapshot.
    Snapshot(PartMessage),
    /// A server tells its level, or asks for this one's.
    Level(Notice),
    /// It is of a kind that was added after version 0.4.0.
    Envelope(Envelope),
}

/// What surrounds a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Host {
    /// Nothing: its clients are [clerks](kvraft::rsm::Clerk).
    #[default]
    Clerks,
    Gateway,
    /// A gateway whose driver [paces](super::Gateway::pace) it.
    Paced,
    /// A gateway that a program has [embedded](super::Gateway::embed). It is paced too.
    Program,
}

impl Host {
    /// Returns whether the server applies entries only when its driver says so.
    #[inline]
    pub(crate) fn is_paced(self) -> bool {
        matches!(self, Self::Paced | Self::Program)
    }
}

/// A replica of a service, driven as a [`Process`].
///
/// Its serialized form is its memory, which [`Gateway::resume`](super::Gateway::resume) needs to
/// recreate it. Recordings contain it without the names of the fields, so the fields keep their
/// types and their order. Only `Gateway::resume` makes a decoded server usable.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "R: Recordable")]
pub struct Server<S: Hosted, R: Extensions> {
    #[serde(serialize_with = "R::write_memory", deserialize_with = "R::read_memory")]
    raft: R,
    /// The state is on the disk, as a snapshot and later log entries.
    #[serde(skip)]
    service: Skipped<S>,
    #[serde(skip)]
    config: Config,
    /// The index of the last entry that was applied to the service.
    applied: Index,
    /// The last index that the most recently loaded snapshot covers.
    loaded_snapshot: Index,
    /// The total size of the commands applied since the latest snapshot.
    bytes_since_snapshot: usize,
    /// When to apply more commands, or to serve more reads, if the last step had too many.
    #[serde(with = "times")]
    apply_at: Option<Instant>,
    /// The term in which this server leads, or `None` if it doesn't lead.
    leading_term: Option<Term>,
    /// When `leading_term` last changed.
    #[serde(with = "times")]
    leading_since: Instant,
    requests: Requests<S>,
    parts: Parts,
    room: Room,
    refused: u64,
    // Recordings contain the next five fields only if they aren't empty: see `rest_of_memory`.
    #[serde(skip)]
    levels: Levels,
    #[serde(skip)]
    ticks: Ticks,
    #[serde(skip)]
    changes: Changes,
    #[serde(skip)]
    executions: Executions,
    #[serde(skip)]
    unapplied: Unapplied,
    // Recordings begin only while the next three fields are empty.
    #[serde(skip)]
    entries: EntryReader,
    #[serde(skip)]
    busy: Busy,
    #[serde(skip)]
    roll_call: RollCall,
    /// Why the server has [stopped](Server::stop), if it has.
    #[serde(skip)]
    stop_reason: Option<String>,
    #[serde(skip)]
    pub(super) host: Host,
    /// The messages for the driver that it hasn't taken yet, with their senders.
    #[serde(skip)]
    pub(super) reports: Vec<(NodeId, Envelope)>,
    #[serde(skip)]
    trial: TrialLoad<S>,
    #[serde(skip)]
    outbox: Vec<(NodeId, R::Message)>,
    #[serde(skip)]
    command_buffer: Vec<u8>,
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Starts a replica from its disk. `servers` lists all replicas, including this one, in the
    /// same order everywhere. `service` must be in its initial state.
    pub fn boot(cx: &mut Cx<'_, S, R>, servers: &[NodeId], service: S, config: Config) -> Self {
        let mut outbox = Vec::new();
        let mut raft = R::boot(&mut cx.nested(&mut outbox), servers, config.raft.clone());
        // The runtime tells removed servers, so Raft needn't.
        raft.turn_off_removal_notices();
        let mut server = Self {
            raft,
            trial: if config.part_bytes.is_some() {
                TrialLoad::new(&service)
            } else {
                TrialLoad::default()
            },
            service: service.into(),
            config,
            applied: Index::BEFORE_FIRST,
            loaded_snapshot: Index::BEFORE_FIRST,
            bytes_since_snapshot: 0,
            apply_at: None,
            leading_term: None,
            leading_since: cx.now,
            requests: Requests::default(),
            parts: Parts::new(cx.me),
            room: Room::new(cx.me, servers),
            refused: 0,
            levels: Levels::new(&*cx.disk),
            ticks: Ticks::default(),
            changes: Changes::new(cx.me, servers),
            executions: Executions::default(),
            entries: EntryReader::default(),
            busy: Busy::default(),
            roll_call: RollCall::default(),
            unapplied: Unapplied::default(),
            stop_reason: None,
            host: Host::Clerks,
            reports: Vec::new(),
            outbox,
            command_buffer: Vec::new(),
        };
        server.check_level(cx, server.levels.disk(), "the disk");
        server.after_raft(cx);
        server
    }

    /// See [`Extensions::announce_commit`].
    pub(super) fn announce_commit(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.leading_term.is_some() {
            self.raft.announce_commit(&mut cx.nested(&mut self.outbox));
            self.send_all(cx, true);
        }
    }

    /// See [`Extensions::step_down`].
    pub(super) fn step_down(&mut self, cx: &mut Cx<'_, S, R>) {
        if !self.has_stopped() {
            self.raft.step_down(&mut cx.nested(&mut self.outbox));
            self.after_raft(cx);
        }
    }

    // ---- after every step of Raft ------------------------------------------------------------

    fn after_raft(&mut self, cx: &mut Cx<'_, S, R>) {
        let was_leader = self.leading_term.is_some();
        self.follow_list(cx.me, cx.now);
        let mut cost = 0;
        loop {
            cost = self.apply_committed(cx).max(cost);
            if self.has_stopped() {
                return;
            }
            self.check_time_wait();
            let has_proposed =
                self.advance_writes(cx) | self.serve_reads(cx) | self.advance_turns(cx);
            if !self.update_leadership(cx) && !has_proposed {
                break;
            }
        }
        self.track_catch_up(cx);
        self.check_holds(cx);
        self.maybe_snapshot(cx);
        self.check_room(cx);
        let size = self.service.state_bytes().unwrap_or(0);
        self.parts.largest_state = self.parts.largest_state.max(size);
        self.plan_tick(cx.now);
        self.maybe_announce(cx, cost);
        self.send_all(cx, was_leader || self.leading_term.is_some());
    }

    /// Checks whether this server has gained or lost leadership. Returns whether it has proposed an
    /// entry.
    fn update_leadership(&mut self, cx: &mut Cx<'_, S, R>) -> bool {
        let status = self.raft.status();
        let leading_term = status.is_leader.then_some(status.term);
        if leading_term == self.leading_term {
            return false;
        }
        (self.leading_term, self.leading_since) = (leading_term, cx.now);
        self.unapplied = Unapplied::default();
        // Entries of an earlier term might never be committed, so their clients must retry at once.
        // No reads should be left here: Raft cancels those itself, with a hint to the new leader.
        self.cancel_requests(cx);
        self.doubt_time_of_day();
        // A leader commits entries of earlier terms only together with one of its own (the paper,
        // section 5.4.2). Without this no-op, those entries would have to wait for a client's
        // request.
        let first = leading_term.and_then(|_| self.propose(cx, &CommandRef::NoOp).ok());
        if let Some(LogId { index, .. }) = first {
            self.check_log_level(&*cx.disk, index);
            self.on_first_entry(index);
        }
        first.is_some()
    }
}

impl<S: Hosted, R: Extensions> Process for Server<S, R> {
    type Message = MessageOf<S, R>;

    fn on_message(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, message: Self::Message) {
        match message {
            _ if self.has_stopped() => {}
            Message::Raft(mut message) => {
                if message.kind() == Kind::Reply {
                    self.room.on_reply(from, cx.now);
                    self.levels.on_raft_reply(self.local(), from);
                }
                if !self.accepts(cx, from, &mut message) {
                    return;
                }
                self.raft.on_message(&mut cx.nested(&mut self.outbox), from, message);
                self.after_raft(cx);
            }
            Message::Client(ClientMessage::Request(request)) => self.on_request(cx, from, request),
            Message::HasRoom(has_room) => self.on_room_notice(cx, from, has_room),
            Message::Part(message) => match message.decode() {
                PeerMessage::Snapshot(message) => self.on_part_message(cx, from, message),
                PeerMessage::Level(notice) => self.on_notice(cx, from, notice),
                PeerMessage::Envelope(envelope) if envelope.kind == Envelope::CATCH_UP => {
                    self.on_catch_up(cx, from, &envelope);
                }
                PeerMessage::Envelope(envelope) if envelope.kind == Envelope::CAPACITY => {
                    self.on_capacity(from, &envelope, cx.now);
                }
                PeerMessage::Envelope(envelope) if envelope.kind == Envelope::WANTED => {
                    self.on_wanted(cx, from, &envelope);
                }
                PeerMessage::Envelope(Envelope { kind: Envelope::BUSY, .. }) => {
                    self.on_busy(cx.now);
                }
                PeerMessage::Envelope(envelope)
                    if envelope.kind == Envelope::REPORT && self.host == Host::Program
                        || envelope.kind == Envelope::CLOCK && self.ticks.has_driver =>
                {
                    self.reports.push((from, envelope));
                }
                // A correct server of a later version sends these, so they don't count as refused.
                PeerMessage::Envelope(Envelope { kind, .. }) => {
                    cx.note("unknown message", format_args!("of kind {kind}, from {from}"));
                }
            },
            Message::Client(ClientMessage::Reply(_)) => {
                self.refused += 1;
                cx.note("refused", format_args!("a reply from {from}: servers send no requests"));
            }
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_, S, R>) {
        if !self.has_stopped() {
            self.work_on_parts(cx);
            let may_act = self.raft_acts_from().is_some_and(|at| at <= cx.now);
            if may_act && self.may_wake_raft(cx) {
                self.raft.on_wakeup(&mut cx.nested(&mut self.outbox));
            }
            self.maybe_tick(cx);
            self.after_raft(cx);
        }
    }

    fn on_lost(&mut self, cx: &mut Cx<'_, S, R>, peer: NodeId) {
        if !self.has_stopped() {
            self.on_source_lost(cx, peer);
            self.levels.on_lost(peer);
            self.changes.on_lost(peer);
            self.requests.on_lost();
            self.raft.on_lost(&mut cx.nested(&mut self.outbox), peer);
            self.after_raft(cx);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let parts = self.parts.next_wakeup();
        let raft = self.next_raft_wakeup();
        let raft = raft.and_then(|at| Some(at.max(self.raft_acts_from()?)));
        let others = parts.into_iter().chain(self.next_save()).chain(self.apply_at);
        let others = others.chain(self.ticks.next_at);
        raft.into_iter().chain(others).min().filter(|_| !self.has_stopped())
    }

    fn steps_during_sync(&self) -> bool {
        self.raft.steps_during_sync()
    }

    /// A committed entry is on the disks of a majority, so no answer depends on this server's disk.
    fn may_leave(&self, message: &Self::Message, disk: &dyn Persister) -> bool {
        match message {
            Message::Raft(message) => self.raft.may_leave(message, disk),
            Message::Client(_) => true,
            Message::Part(message) => message.may_leave(),
            Message::HasRoom(_) => false,
        }
    }

    fn on_synced(&mut self, cx: &mut Cx<'_, S, R>) {
        // Only a leader's commits depend on it.
        if self.leading_term.is_some() && !self.has_stopped() {
            self.raft.on_synced(&mut cx.nested(&mut self.outbox));
            self.after_raft(cx);
        }
    }
}
