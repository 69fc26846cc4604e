//! The program `lab` for TiKV's Raft, with the scenarios of labs 2 and 3.
//!
//! Pre-vote is always on. With `PRE_VOTE=config`, it is on only if the scenario asks for it.
//! `outdated_candidate_2x` then fails: unlike figure 2, this Raft resets its election timer also
//! for a candidate of a later term that it refuses. So a server with an outdated log and a clock
//! three times as fast prevents every election. No data is lost.

mod log;

use harness::kv_cluster::ReferenceKv;
use lab::raft::{Applied, Config, Consensus, Index, LogId, NotLeader, Status, Term, View};
use lab::{Catalogue, NeverCloned};
use labrpc::{Context, Encoded, Encoding, Instant, Kind, NodeId, Persister, Wire};
use log::Log;
use protobuf::Message as _;
use raft::eraftpb::MessageType;
use raft::{RawNode, SnapshotStatus, StateRole};
use serde::{Deserialize, Serialize};
use std::{env, error::Error, ops::Range, process::ExitCode, time::Duration};

const TICK: Duration = Duration::from_millis(25);

type Cx<'a> = Context<'a, Message>;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Message(Encoded<Self>);

impl Encoding for Message {
    type Value = raft::eraftpb::Message;

    fn encode(message: &Self::Value) -> Vec<u8> {
        message.write_to_bytes().unwrap()
    }

    fn decode(bytes: &[u8]) -> Result<Self::Value, Box<dyn Error>> {
        Ok(Self::Value::parse_from_bytes(bytes)?)
    }
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self.0.0.msg_type {
            MessageType::MsgAppendResponse
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgRequestPreVoteResponse
            | MessageType::MsgRequestVoteResponse => Kind::Reply,
            _ => Kind::Request,
        }
    }
}

/// Returns TiKV's id of a node. The id 0 means none.
fn id_of(node: NodeId) -> u64 {
    node.index() as u64 + 1
}

fn node_of(id: u64) -> Option<NodeId> {
    Some(NodeId::new(id.checked_sub(1)? as u16))
}

fn ticks(time: Duration) -> usize {
    time.as_nanos().div_ceil(TICK.as_nanos()) as usize
}

#[derive(Clone)]
struct Tikv {
    raw: NeverCloned<RawNode<Log>>,
    tick_at: Instant,
    election_timeouts: Range<Duration>,
    election_ticks: usize,
    applied: Index,
}

impl Tikv {
    /// Saves and sends what the library has produced. The messages leave after the step's sync.
    fn handle_ready(&mut self, cx: &mut Cx) {
        while self.raw.has_ready() {
            let mut ready = self.raw.ready();
            // The term goes first: no entry on the disk may have a later one.
            if let Some(state) = ready.hs()
                && ready.must_sync()
            {
                cx.disk.save_state(&state.write_to_bytes().unwrap());
            }
            if !ready.snapshot().is_empty() {
                self.raw.mut_store().install(cx.disk, ready.snapshot().clone());
            }
            for entry in ready.take_entries() {
                self.raw.mut_store().append(cx.disk, entry);
            }
            let messages = ready.take_messages().into_iter().chain(ready.take_persisted_messages());
            let mut rest = self.raw.advance(ready);
            self.raw.advance_apply();
            for message in messages.chain(rest.take_messages()) {
                if message.msg_type == MessageType::MsgSnapshot {
                    // Without a report, the leader would wait for ever after a lost snapshot.
                    self.raw.report_snapshot(message.to, SnapshotStatus::Finish);
                }
                cx.send(node_of(message.to).unwrap(), Message(Encoded(message)));
            }
        }
    }
}

impl Consensus for Tikv {
    type Message = Message;

    fn boot(cx: &mut Cx, peers: &[NodeId], config: Config) -> Self {
        let log = Log::load(cx.disk, (peers.iter().copied().map(id_of), []).into());
        let settings = raft::Config {
            election_tick: ticks(config.election_timeout.start),
            max_election_tick: ticks(config.election_timeout.end) + 1,
            heartbeat_tick: ticks(config.heartbeat),
            max_size_per_msg: config.max_append_bytes as u64,
            max_inflight_msgs: config.max_in_flight,
            pre_vote: config.pre_vote || env::var("PRE_VOTE").as_deref() != Ok("config"),
            check_quorum: config.check_quorum,
            ..raft::Config::new(id_of(cx.me))
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        Self {
            raw: NeverCloned(RawNode::new(&settings, log, &logger).unwrap()),
            tick_at: cx.now + cx.rng.duration(&(Duration::ZERO..TICK)),
            election_timeouts: config.election_timeout,
            election_ticks: settings.election_tick,
            applied: Index::BEFORE_FIRST,
        }
    }

    fn status(&self) -> Status {
        let raft = &self.raw.raft;
        Status {
            term: Term::new(raft.term),
            is_leader: raft.state == StateRole::Leader,
            last: raft.store().last(),
            commit: Index::new(raft.raft_log.committed),
            refused: 0,
        }
    }

    fn on_message(&mut self, cx: &mut Cx, _: NodeId, Message(Encoded(message)): Message) {
        self.raw.step(message).unwrap();
        self.handle_ready(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx) {
        self.tick_at = cx.now + TICK;
        // The library draws its timeouts from the system's random numbers, so replace them.
        if self.raw.raft.election_elapsed == 0 {
            self.election_ticks = ticks(cx.rng.duration(&self.election_timeouts));
        }
        self.raw.raft.set_randomized_election_timeout(self.election_ticks);
        self.raw.tick();
        self.handle_ready(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Some(self.tick_at)
    }

    fn propose(&mut self, cx: &mut Cx, command: &[u8]) -> Result<LogId, NotLeader> {
        if !self.status().is_leader {
            return Err(NotLeader { leader: self.leader() });
        }
        self.raw.propose(Vec::new(), command.to_vec()).unwrap();
        self.handle_ready(cx);
        Ok(self.status().last)
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        let last = self.last_included();
        if self.applied < last.index {
            self.applied = last.index;
            return Some(Applied::Snapshot { last, state: &self.raw.store().snapshot.data });
        }
        if self.applied.get() == self.raw.raft.raft_log.committed {
            return None;
        }
        self.applied = self.applied.next();
        let (term, command) = self.entry(disk, self.applied)?;
        Some(Applied::Command { id: LogId { term, index: self.applied }, command })
    }

    fn snapshot(&mut self, cx: &mut Cx, up_to: Index, state: &[u8]) {
        self.raw.mut_store().compact(cx.disk, up_to, state);
    }

    fn view(&self) -> Option<&dyn View> {
        Some(self)
    }

    fn leader(&self) -> Option<NodeId> {
        node_of(self.raw.raft.leader_id)
    }
}

impl View for Tikv {
    fn voted_for(&self) -> Option<NodeId> {
        node_of(self.raw.raft.vote)
    }

    fn log(&self) -> Range<Index> {
        self.last_included().index.next()..self.raw.store().last().index.next()
    }

    fn last_included(&self) -> LogId {
        self.raw.store().base()
    }

    fn entry<'a>(&'a self, _: &'a dyn Persister, index: Index) -> Option<(Term, &'a [u8])> {
        self.raw.store().entry(index.get()).map(|entry| (Term::new(entry.term), &*entry.data))
    }
}

fn main() -> ExitCode {
    let catalogue = Catalogue::of_any_raft::<Tikv>().and(Catalogue::of_kv::<ReferenceKv<Tikv>>());
    lab::main(&catalogue.with_program("cargo run --example labs --"))
}
