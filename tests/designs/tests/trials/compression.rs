//! A solution that keeps too much fails the checks of sizes, also if it compresses what it keeps.

#[path = "compression/codec.rs"]
mod codec;

use codec::{pack, unpack};
use lab::harness::kv_cluster::ReferenceKv;
use lab::harness::run::Options;
use lab::kvraft::{kv, rsm::Request};
use lab::kvsrv::reference::{self, once};
use lab::kvsrv::shards::{Gid, GroupOp, GroupReply};
use lab::kvsrv::{Kv, Op, Reply, Rpc, StateMachine, Submitted};
use lab::labgob::encode;
use lab::labrpc::{Context, Disk, Instant, NodeId, Persister};
use lab::raft::{
    Applied, Config, Consensus, Index, LogId, Message, NotLeader, Raft, Status, Term, View,
};
use lab::{Catalogue, MovesLab, OnceLab, ReferenceRsm, ReferenceShardKv, VersionsLab};
use std::ops::Range;

type Cx<'a> = Context<'a, Message>;

#[track_caller]
fn assert_fails(catalogue: &Catalogue, scenario: &str, property: &str) {
    let outcome = catalogue.find(scenario).unwrap().run(0, &Options::default()).outcome;
    let failure = outcome.expect_err(scenario);
    assert_eq!(failure.property, property, "{scenario}: {failure}");
}

/// A state machine whose compressed snapshot also has each large operation and reply.
#[derive(Default)]
struct Hoarder<M> {
    machine: M,
    hoard: Vec<u8>,
}

impl<M: StateMachine> StateMachine for Hoarder<M> {
    type Op = M::Op;
    type Reply = M::Reply;

    fn apply(&mut self, op: M::Op) -> M::Reply {
        let request = encode(&op);
        let reply = self.machine.apply(op);
        for bytes in [request, encode(&reply)] {
            if bytes.len() >= 100 {
                self.hoard.extend(bytes);
            }
        }
        reply
    }

    fn snapshot(&self) -> Vec<u8> {
        pack(&(self.machine.snapshot(), &self.hoard))
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let state: Vec<u8>;
        (state, self.hoard) = unpack(snapshot);
        self.machine.restore(&state);
    }
}

struct Lab;

impl OnceLab for Lab {
    type Server = Hoarder<once::Server>;
    type Clerk = once::Clerk;

    fn clerk(rpc: Rpc<Request<kv::Op>, String>, server: NodeId) -> once::Clerk {
        once::Clerk::new(rpc, server)
    }
}

impl VersionsLab for Lab {
    type Store = Hoarder<reference::Store>;
    type Clerk = reference::Clerk;
    type Lock = reference::Lock;

    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> Self::Clerk {
        reference::Clerk::new(rpc, server)
    }

    fn lock(store: Kv, name: &str) -> Self::Lock {
        reference::Lock::new(store, name)
    }
}

impl MovesLab for Lab {
    type Group = Hoarder<reference::Group>;
    type Rsm = ReferenceRsm<Self::Group, Raft>;
    type Clerk = reference::ShardClerk;
    type Controller = reference::Controller;

    fn group(gid: Gid) -> Self::Group {
        Hoarder { machine: reference::Group::new(gid), hoard: Vec::new() }
    }

    fn clerk(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Self::Clerk {
        reference::ShardClerk::new(rpc, configs)
    }

    fn controller(rpc: Rpc<GroupOp, Submitted<GroupReply>>, configs: Kv) -> Self::Controller {
        reference::Controller::new(rpc, configs)
    }
}

#[test]
fn a_server_that_keeps_old_values_fails() {
    let once = Catalogue::of_once::<Lab>();
    for case in once.cases().iter().filter(|it| it.name().starts_with("mem_")) {
        assert_fails(&once, case.name(), "memory");
    }
    assert_fails(&Catalogue::of_versions::<Lab>(), "mem_put_many_clients_versions", "memory");
}

#[test]
fn a_group_that_keeps_moved_shards_fails() {
    assert_fails(&Catalogue::of_moves::<Lab>(), "delete_basic_moves", "shard deleted");
}

/// What a [`Packer`] keeps for ever.
const COMMANDS: bool = false;
const LOG: bool = true;

/// The reference Raft with compressed snapshots, which have a copy of each command. Or it keeps its
/// whole log on a disk in its memory, and saves that disk, compressed, as its state.
#[derive(Clone)]
struct Packer<const KEEPS_LOG: bool> {
    raft: Raft,
    disk: Disk,
    /// The state, the first index and the records that the real disk has.
    saved: (Vec<u8>, u64, Vec<Vec<u8>>),
    commands: Vec<u8>,
    state: Vec<u8>,
}

impl<const KEEPS_LOG: bool> Packer<KEEPS_LOG> {
    fn step<T>(&mut self, cx: &mut Cx<'_>, call: impl FnOnce(&mut Raft, &mut Cx<'_>) -> T) -> T {
        if !KEEPS_LOG {
            return call(&mut self.raft, cx);
        }
        let mut outbox = Vec::new();
        let mut inner = cx.nested(&mut outbox);
        inner.disk = &mut self.disk;
        let result = call(&mut self.raft, &mut inner);
        let records = self.disk.log().map(|it| self.disk.record(it).to_vec()).collect();
        let now = (self.disk.state().to_vec(), self.disk.log().start, records);
        if now != self.saved {
            cx.disk.save_state(&pack(&now));
            self.saved = now;
        }
        for (to, message) in outbox {
            cx.send(to, message);
        }
        result
    }
}

impl<const KEEPS_LOG: bool> Consensus for Packer<KEEPS_LOG> {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        let (mut disk, mut saved) = (Disk::default(), (Vec::new(), 0, Vec::<Vec<u8>>::new()));
        if KEEPS_LOG && !cx.disk.state().is_empty() {
            saved = unpack(cx.disk.state());
            disk.save_state(&saved.0);
            for (index, record) in (saved.1..).zip(&saved.2) {
                disk.append(index, record);
            }
        }
        let mut outbox = Vec::new();
        let mut inner = cx.nested(&mut outbox);
        if KEEPS_LOG {
            inner.disk = &mut disk;
        }
        let raft = Raft::boot(&mut inner, peers, config);
        Self { raft, disk, saved, commands: Vec::new(), state: Vec::new() }
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8]) {
        let packed = pack(&(state, &self.commands));
        if KEEPS_LOG {
            cx.disk.save_snapshot(&packed);
        } else {
            self.raft.snapshot(cx, up_to, &packed);
        }
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        match self.raft.next_applied(if KEEPS_LOG { &self.disk } else { disk })? {
            Applied::Command { id, command } => {
                // The end of a short command has its value, without the number of its request.
                let kept = if command.len() > 1_000 { command.len() } else { command.len().min(4) };
                if !KEEPS_LOG {
                    self.commands.extend(&command[command.len() - kept..]);
                }
                Some(Applied::Command { id, command })
            }
            Applied::Snapshot { last, state } => {
                (self.state, self.commands) = unpack(state);
                Some(Applied::Snapshot { last, state: &self.state })
            }
        }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.step(cx, |raft, cx| raft.on_message(cx, from, message));
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.step(cx, Raft::on_wakeup);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        self.step(cx, |raft, cx| raft.propose(cx, command))
    }

    fn status(&self) -> Status {
        self.raft.status()
    }

    fn view(&self) -> Option<&dyn View> {
        Some(self)
    }
}

impl<const KEEPS_LOG: bool> View for Packer<KEEPS_LOG> {
    fn voted_for(&self) -> Option<NodeId> {
        View::voted_for(&self.raft)
    }

    fn log(&self) -> Range<Index> {
        View::log(&self.raft)
    }

    fn last_included(&self) -> LogId {
        View::last_included(&self.raft)
    }

    fn entry<'a>(&'a self, disk: &'a dyn Persister, index: Index) -> Option<(Term, &'a [u8])> {
        View::entry(&self.raft, if KEEPS_LOG { &self.disk } else { disk }, index)
    }
}

#[test]
fn a_snapshot_with_old_values_fails() {
    let store = Catalogue::of_kv::<ReferenceKv<Packer<COMMANDS>>>();
    assert_fails(&store, "snapshot_size_3b", "snapshot size");
}

#[test]
fn a_store_that_keeps_moved_shards_fails() {
    let shards = Catalogue::of_shards::<ReferenceShardKv<Packer<COMMANDS>>>();
    assert_fails(&shards, "challenge1_delete_4b", "deletes moved shards");
}

#[test]
fn a_log_that_is_never_trimmed_fails() {
    let store = Catalogue::of_kv::<ReferenceKv<Packer<LOG>>>();
    assert_fails(&store, "snapshot_size_3b", "state size");
}
