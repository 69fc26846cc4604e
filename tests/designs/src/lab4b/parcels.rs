//! A variant of lab 4B that sends *parcels*.
//!
//! When a group applies a configuration, it packs a parcel for each new owner: the shards, and a
//! copy of its one table of clerks. Its leader pushes the parcel every 200 ms. Any server of the
//! new owner confirms a parcel that it has applied, and the old owner then logs the deletion.

pub mod mistakes;
mod state;

pub(super) use state::{Label, Parcel};

use super::master::MasterClerk;
use super::{Cx, Lab, Message, Reply, Variant};
use crate::harmless::{FIXED_RATE, PRINTS_ENTRIES};
use crate::lab4a::RequestId;
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::Config;
use lab::labrpc::{Instant, NodeId, Process};
use lab::raft::{Applied, Consensus, Index, LogId, Raft, Term};
use lab::shardmaster::{self, ConfigNum};
use lab::{Catalogue, GroupInfo, GroupStatus, LabServer, RecordingRaft, labgob};
use mistakes::{CONFIGURES_ONCE, DELETES_AFTER_A_MINUTE, SENDS_ONCE};
use state::{Command, State};
use std::collections::BTreeMap;
use std::time::Duration;

const QUERY_INTERVAL: Duration = Duration::from_millis(100);
const PUSH_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the scenarios of lab 4B for this variant.
pub fn catalogue() -> Catalogue {
    Catalogue::of_shards::<Lab<Group>>()
}

/// A leader's memory for one term.
struct Leader {
    term: Term,
    next_query: Instant,
    /// When it has last pushed each parcel.
    pushed: Vec<(Label, Instant)>,
    /// When it has last seen that no move is under way.
    settled: Instant,
}

struct Group {
    raft: RecordingRaft<Raft>,
    master: MasterClerk,
    max_raft_state: Option<usize>,
    state: State,
    applied: Index,
    snapshot: Index,
    leader: Option<Leader>,
    /// The last configuration that this server has proposed.
    proposed: Option<ConfigNum>,
    waiting: BTreeMap<LogId, (NodeId, RequestId)>,
}

impl Variant for Group {
    type Group = Self;

    fn boot(cx: &mut Cx<'_>, info: &GroupInfo<'_>, config: &Config) -> Self {
        let raft = cx
            .within(Message::Raft, |cx| RecordingRaft::boot(cx, info.servers, config.raft.clone()));
        let mut server = Self {
            raft,
            master: MasterClerk::new(cx, info.masters),
            max_raft_state: config.max_raft_state,
            state: State::new(info.gid, info.shards),
            applied: Index::BEFORE_FIRST,
            snapshot: Index::BEFORE_FIRST,
            leader: None,
            proposed: None,
            waiting: BTreeMap::new(),
        };
        server.apply(cx);
        server
    }
}

impl Group {
    /// Proposes a command if this server leads and the command can take effect.
    fn propose(&mut self, cx: &mut Cx<'_>, command: &Command) -> Option<LogId> {
        if !self.state.accepts(command) {
            return None;
        }
        cx.within(Message::Raft, |cx| self.raft.propose(cx, &labgob::encode(command))).ok()
    }

    fn on_config(&mut self, cx: &mut Cx<'_>, config: shardmaster::Config) {
        let num = Some(config.num);
        if CONFIGURES_ONCE.is_active() && self.proposed == num {
            return;
        }
        if self.propose(cx, &Command::Configure(config)).is_some() {
            self.proposed = num;
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, clerk: NodeId, id: RequestId, op: Op) {
        if !self.is_leader() {
            cx.send(clerk, Message::Reply(id, Reply::NotLeader));
        } else if let Some(entry) = self.propose(cx, &Command::Client(id, op)) {
            self.waiting.insert(entry, (clerk, id));
        } else {
            cx.send(clerk, Message::Reply(id, Reply::WrongGroup));
        }
    }

    /// Applies the committed entries, and takes a snapshot if one is due.
    fn apply(&mut self, cx: &mut Cx<'_>) {
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            match applied {
                Applied::Command { id: entry, command } => {
                    let command: Command = labgob::decode(command).expect("it is a command");
                    if PRINTS_ENTRIES.is_active() {
                        println!("{} applies {entry}: {command:?}", cx.me);
                    }
                    let reply = self.state.apply(command);
                    self.applied = entry.index;
                    if let Some((clerk, id)) = self.waiting.remove(&entry) {
                        cx.send(clerk, Message::Reply(id, reply));
                    }
                }
                Applied::Snapshot { last, state } => {
                    self.state = labgob::decode(state).expect("a snapshot is a state");
                    (self.applied, self.snapshot) = (last.index, last.index);
                }
            }
        }
        let is_full = self.max_raft_state.is_some_and(|it| cx.disk.raft_state_bytes() >= it);
        if is_full && self.applied > self.snapshot {
            self.snapshot = self.applied;
            let state = labgob::encode(&self.state);
            cx.within(Message::Raft, |cx| self.raft.snapshot(cx, self.applied, &state));
        }
    }

    /// Ends each step: applies the committed entries, and does a leader's work.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        self.apply(cx);
        let status = self.raft.status();
        let previous = self.leader.take().filter(|leader| leader.term == status.term);
        if !status.is_leader {
            return;
        }
        let mut leader = previous.unwrap_or_else(|| {
            self.propose(cx, &Command::Noop);
            Leader { term: status.term, next_query: cx.now, pushed: Vec::new(), settled: cx.now }
        });
        if leader.next_query <= cx.now {
            let start = if FIXED_RATE.is_active() { leader.next_query } else { cx.now };
            leader.next_query = start + QUERY_INTERVAL;
            if self.state.is_settled() {
                leader.settled = cx.now;
                self.master.maybe_query(cx, Some(self.state.config.num.next()));
            } else if DELETES_AFTER_A_MINUTE.is_active()
                && leader.settled + Duration::from_secs(60) <= cx.now
                && let Some(&(label, _)) = leader.pushed.first()
            {
                self.propose(cx, &Command::Delete(label));
            }
        }
        leader.pushed.retain(|(_, at)| cx.now < *at + PUSH_INTERVAL || SENDS_ONCE.is_active());
        for parcel in self.state.due_parcels() {
            if leader.pushed.iter().all(|(label, _)| *label != parcel.label) {
                leader.pushed.push((parcel.label, cx.now));
                for &server in &self.state.config.groups[&parcel.to] {
                    cx.send(server, Message::Parcel(parcel.clone()));
                }
            }
        }
        self.leader = Some(leader);
        // A group of one server commits what it proposes at once.
        self.apply(cx);
    }
}

impl Process for Group {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Raft(message) => {
                cx.within(Message::Raft, |cx| self.raft.on_message(cx, from, message));
            }
            Message::Master(_) => {
                self.master.on_message(cx, from, message);
                if let Some(config) = self.master.take_config() {
                    self.on_config(cx, config);
                }
            }
            Message::Numbered(num, id, _) if num != self.state.config.num => {
                cx.send(from, Message::Reply(id, Reply::WrongGroup));
            }
            Message::Request(id, op) | Message::Numbered(_, id, op) => {
                self.on_request(cx, from, id, op);
            }
            Message::Parcel(parcel) if self.state.has_installed(parcel.label) => {
                cx.send(from, Message::Confirmed(parcel.label));
            }
            Message::Parcel(parcel) => _ = self.propose(cx, &Command::Install(parcel)),
            Message::Confirmed(label) => _ = self.propose(cx, &Command::Delete(label)),
            _ => {}
        }
        self.advance(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        if self.raft.next_wakeup().is_some_and(|at| at <= cx.now) {
            cx.within(Message::Raft, |cx| self.raft.on_wakeup(cx));
        }
        self.master.on_wakeup(cx);
        self.advance(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let own = self.leader.as_ref().map(|leader| leader.next_query);
        [own, self.raft.next_wakeup(), self.master.next_wakeup()].into_iter().flatten().min()
    }
}

impl LabServer for Group {
    fn is_leader(&self) -> bool {
        self.raft.status().is_leader
    }

    fn replica(&self) -> Option<&dyn lab::Replica> {
        Some(&self.raft)
    }

    fn group_status(&self) -> Option<GroupStatus<'_>> {
        Some(self.state.group_status(self.applied.get()))
    }
}
