//! The reference Raft in a new type that offers only what [`Consensus`] requires: no view of its state, and no
//! reads without log entries. Optionally it has a bug.

use crate::run_seeds;
use kvraft::rsm::Reads;
use lab::{Catalogue, ReferenceKv};
use labrpc::{Context, Instant, NodeId, Persister};
use raft::{Applied, Config, Consensus, Index, LogId, Message, NotLeader, Raft, Status};
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Clone)]
pub struct PlainRaft<const BUG: u8 = NONE>(Raft);

const NONE: u8 = 0;
const LOSES_STATE: u8 = 1;
const REFUSES_COMMANDS: u8 = 2;
const HANGS: u8 = 3;

/// A Raft that never saves its term and vote.
pub type ForgetfulRaft = PlainRaft<LOSES_STATE>;

/// A Raft that refuses about half of all commands. Earlier runs in the same process change which commands it refuses,
/// so its runs are not deterministic.
pub type RandomRaft = PlainRaft<REFUSES_COMMANDS>;

/// A Raft that never returns from the proposal of a second command.
pub type HangingRaft = PlainRaft<HANGS>;

type Cx<'a> = Context<'a, Message>;

impl<const BUG: u8> PlainRaft<BUG> {
    fn step<T>(cx: &mut Cx<'_>, step: impl FnOnce(&mut Cx<'_>) -> T) -> T {
        let before = cx.disk.state().to_vec();
        let out = step(cx);
        if BUG == LOSES_STATE && cx.disk.state() != before {
            cx.disk.save_state(&before);
        }
        out
    }
}

impl<const BUG: u8> Consensus for PlainRaft<BUG> {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        Self(Raft::boot(cx, peers, config))
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        Self::step(cx, |cx| self.0.on_message(cx, from, message));
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        Self::step(cx, |cx| self.0.on_wakeup(cx));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        static PROPOSED: AtomicU64 = AtomicU64::new(0);
        if BUG == REFUSES_COMMANDS {
            // The number is hashed, because with a periodic pattern two runs could be equal.
            let number = PROPOSED.fetch_add(1, Ordering::Relaxed);
            if number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 63 == 1 {
                return Err(NotLeader { leader: None });
            }
        }
        if BUG == HANGS && self.0.status().last.index > Index::BEFORE_FIRST {
            crate::broken_raft::hang();
        }
        self.0.propose(cx, command)
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        self.0.next_applied(disk)
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, upto: Index, state: &[u8]) {
        self.0.snapshot(cx, upto, state);
    }

    fn status(&self) -> Status {
        self.0.status()
    }
}

#[test]
#[ignore = "long"]
fn the_reference_servers_need_no_optional_part_of_a_raft() {
    for reads in [Reads::Log, Reads::Index] {
        let catalogue = Catalogue::of_kv::<ReferenceKv<PlainRaft>>().with_reads(reads);
        for case in catalogue.cases().iter().filter(|case| case.scenario.part.starts_with('3')) {
            run_seeds(&catalogue, case.name(), [0]).unwrap_or_else(|text| panic!("\n{text}"));
        }
    }
}
