//! A Raft from outside the lab, for the test kit of 0.8.0. The private functions are only
//! type-checked.

use lab::cli::testing::run_seeds;
use lab::harness::kv_cluster::KvImpl;
use lab::harness::raft_cluster::{RaftImpl, RaftLab, Retry, Setup};
use lab::labrpc::{Context, Disk, Instant, NodeId, Notes, Persister};
use lab::raft::{Applied, Config, Consensus, Freedom, Index, LogId, Message, NotLeader};
use lab::raft::{Raft, Status};
use lab::{Catalogue, NeverCloned};
use std::time::Duration;

type Cx<'a> = Context<'a, Message>;

/// Stands for a library's Raft, which keeps everything in memory and isn't `Clone`.
struct Core {
    raft: Raft,
    memory: Disk,
}

#[derive(Clone)]
struct Adapter(NeverCloned<Core>);

/// Gives a call the memory in place of the disk.
fn in_memory<T>(cx: &mut Cx<'_>, memory: &mut Disk, call: impl FnOnce(&mut Cx<'_>) -> T) -> T {
    let (mut outbox, notes) = (Vec::new(), &mut Notes::off());
    let result = call(&mut Context::new(cx.me, cx.now, cx.rng, memory, &mut outbox, notes));
    for (to, message) in outbox {
        cx.send(to, message);
    }
    result
}

impl Consensus for Adapter {
    type Message = Message;

    fn freedoms() -> &'static [Freedom] {
        &[Freedom::NoDisk, Freedom::NoSnapshots]
    }

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        let mut memory = Disk::default();
        let raft = in_memory(cx, &mut memory, |cx| Consensus::boot(cx, peers, config));
        Self(NeverCloned(Core { raft, memory }))
    }

    fn status(&self) -> Status {
        self.0.raft.status()
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let Core { raft, memory } = &mut *self.0;
        in_memory(cx, memory, |cx| raft.on_message(cx, from, message));
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        let Core { raft, memory } = &mut *self.0;
        in_memory(cx, memory, |cx| raft.on_wakeup(cx));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.raft.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        let Core { raft, memory } = &mut *self.0;
        in_memory(cx, memory, |cx| raft.propose(cx, command))
    }

    fn next_applied<'a>(&'a mut self, _: &'a dyn Persister) -> Option<Applied<'a>> {
        let NeverCloned(Core { raft, memory }) = &mut self.0;
        raft.next_applied(memory)
    }

    fn snapshot(&mut self, _: &mut Cx<'_>, _: Index, _: &[u8]) {
        panic!("this Raft takes no snapshots");
    }
}

/// The first scenario passes. The others need a disk or snapshots, and are skipped.
pub fn scenarios_pass_or_are_skipped() {
    let catalogue = Catalogue::of_any_raft::<Adapter>();
    for name in ["basic_agree_2b", "persist1_2c", "snapshot_install_2d"] {
        run_seeds(&catalogue, name, [1], Duration::from_secs(60)).unwrap();
    }
}

pub fn a_script_knows_whose_raft_it_tests() {
    assert!(RaftImpl::of::<Raft>().is_of_lab() && !RaftImpl::of::<Adapter>().is_of_lab());
    RaftLab::test(RaftImpl::of_any::<Raft>(), &Setup::new(3), 0..1, |lab| async move {
        lab.one("x = 1", 3, Retry::Yes).await?;
        assert!(!lab.is_of_lab());
        Ok(())
    });
}

fn the_short_solution_of_lab_3() -> KvImpl {
    KvImpl::of::<lab::kvraft::server::Server<Raft>>()
}

fn lines_in_tests() {
    lab::any_raft_tests!(Adapter);
}

fn lines_with_arguments() {
    lab::any_raft_tests!(Adapter, "cargo run --"; seeds = 1);
}
