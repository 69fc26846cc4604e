//! The reference Raft with a choice of views for the monitors, with an optional bug, and with checked reads.

use crate::reference::ms;
use labrpc::{Context, Instant, NodeId, Persister};
use raft::{
    Applied, Config, Consensus, Index, LogId, Message, NotLeader, Raft, ReadId, Status, Term, View,
};
use std::cell::Cell;
use std::collections::VecDeque;
use std::ops::Range;

type Cx<'a> = Context<'a, Message>;

/// What `Consensus::view` returns.
#[derive(Clone, Copy)]
pub enum Shows {
    /// `None`.
    Nothing,
    /// The view of the reference.
    All,
    /// A wrong view, in which a snapshot covers the whole log.
    Wrong,
    /// `None` in the first two terms, then the view of the reference.
    Late,
}

// With type parameters instead, each choice would compile the servers again.
thread_local! {
    /// What the monitors see of the Rafts on this thread.
    pub static SHOWS: Cell<Shows> = const { Cell::new(Shows::All) };
    /// Whether the Rafts on this thread lose their votes when they restart.
    pub static IS_FORGETFUL: Cell<bool> = const { Cell::new(false) };
    /// Whether the Rafts on this thread have very short election timeouts.
    pub static HAS_SHORT_TIMEOUTS: Cell<bool> = const { Cell::new(false) };
    /// Whether the Rafts on this thread offer reads without log entries.
    pub static HAS_READS: Cell<bool> = const { Cell::new(false) };
    /// The highest index that any server has applied. Tests with reads reset it for each case.
    pub static APPLIED: Cell<Index> = const { Cell::new(Index::BEFORE_FIRST) };
}

/// The reference Raft, changed by the settings above. It panics if a read misses an entry that any server had applied
/// before the read began. Clients rarely notice such a read.
#[derive(Clone)]
pub struct WrappedRaft {
    raft: Raft,
    /// The unfinished reads, each with the lowest index that it may return.
    unfinished: VecDeque<(ReadId, Index)>,
}

impl Consensus for WrappedRaft {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], mut config: Config) -> Self {
        let saved = labgob::decode::<(Term, Option<NodeId>)>(cx.disk.state());
        if let (true, Ok((term, Some(_)))) = (IS_FORGETFUL.get(), saved) {
            cx.disk.save_state(&labgob::encode(&(term, None::<NodeId>)));
        }
        if HAS_SHORT_TIMEOUTS.get() {
            config.election_timeout = ms(30)..ms(80);
            (config.heartbeat, config.retry) = (ms(15), ms(20));
        }
        Self { raft: Raft::boot(cx, peers, config), unfinished: VecDeque::new() }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.raft.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.raft.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        self.raft.propose(cx, command)
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        let applied = self.raft.next_applied(disk)?;
        let (Applied::Command { id, .. } | Applied::Snapshot { last: id, .. }) = applied;
        APPLIED.set(APPLIED.get().max(id.index));
        Some(applied)
    }

    fn read(&mut self, cx: &mut Cx<'_>) -> Option<Result<ReadId, NotLeader>> {
        let read = if HAS_READS.get() { self.raft.read(cx) } else { None };
        self.unfinished.extend(read.and_then(Result::ok).map(|read| (read, APPLIED.get())));
        read
    }

    fn next_read(&mut self) -> Option<(ReadId, Result<Index, NotLeader>)> {
        let (read, result) = self.raft.next_read()?;
        let (next, needed) = self.unfinished.pop_front().expect("the read has started");
        assert_eq!(read, next, "reads finish out of order");
        assert!(
            result.is_ok_and(|index| index >= needed) || result.is_err(),
            "{read}: {result:?} instead of {needed}"
        );
        Some((read, result))
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, upto: Index, state: &[u8]) {
        self.raft.snapshot(cx, upto, state);
    }

    fn status(&self) -> Status {
        self.raft.status()
    }

    fn view(&self) -> Option<&dyn View> {
        match SHOWS.get() {
            Shows::Nothing => None,
            Shows::Wrong => Some(self),
            Shows::Late if self.raft.status().term < Term::new(3) => None,
            _ => Some(&self.raft),
        }
    }
}

/// The wrong view that [`Shows::Wrong`] selects.
impl View for WrappedRaft {
    fn voted_for(&self) -> Option<NodeId> {
        None
    }

    fn log(&self) -> Range<Index> {
        Index::new(1)..Index::new(1)
    }

    fn last_included(&self) -> LogId {
        self.raft.status().last
    }

    fn entry<'a>(&'a self, _: &'a dyn Persister, _: Index) -> Option<(Term, &'a [u8])> {
        None
    }
}
