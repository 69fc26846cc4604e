//! The reference Raft with a choice of views for the monitors, and with an optional bug.

use labrpc::{Context, Instant, NodeId, Persister};
use raft::{
    Applied, Config, Consensus, Index, LogId, Message, NotLeader, Raft, Status, Term, View,
};
use std::cell::Cell;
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
}

/// The reference Raft, changed by [`SHOWS`] and [`IS_FORGETFUL`].
#[derive(Clone)]
pub struct WrappedRaft(Raft);

impl Consensus for WrappedRaft {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        let saved = labgob::decode::<(Term, Option<NodeId>)>(cx.disk.state());
        if let (true, Ok((term, Some(_)))) = (IS_FORGETFUL.get(), saved) {
            cx.disk.save_state(&labgob::encode(&(term, None::<NodeId>)));
        }
        Self(Raft::boot(cx, peers, config))
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.0.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.0.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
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

    fn view(&self) -> Option<&dyn View> {
        match SHOWS.get() {
            Shows::Nothing => None,
            Shows::Wrong => Some(self),
            Shows::Late if self.0.status().term < Term::new(3) => None,
            _ => Some(&self.0),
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
        self.0.status().last
    }

    fn entry<'a>(&'a self, _: &'a dyn Persister, _: Index) -> Option<(Term, &'a [u8])> {
        None
    }
}
