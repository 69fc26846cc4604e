//! The replicated state machine.

use crate::{StateMachine, Submitted, Ticket, WrongLeader};
use kvraft::rsm::Config;
use labrpc::{Context, Instant, NodeId, Process};
use raft::{Applied, Consensus, Freedom, Index, LogId};
use std::collections::{BTreeMap, VecDeque};

/// One server of the state machine `M`, over the Raft `R`.
pub struct Rsm<M: StateMachine, R> {
    raft: R,
    machine: M,
    max_raft_state: Option<usize>,
    /// The operations that this server has proposed as the leader, by the index of their entries.
    waiting: BTreeMap<Index, (LogId, Ticket)>,
    finished: VecDeque<(Ticket, Submitted<M::Reply>)>,
}

impl<M: StateMachine, R: Consensus> Rsm<M, R> {
    /// Returns whether an empty command is the no-op of a new leader, and not an operation.
    fn has_no_ops() -> bool {
        R::freedoms().contains(&Freedom::NoOp) || labgob::decode::<M::Op>(&[]).is_err()
    }

    /// Applies what is committed, ends the operations of a deposed leader, and takes a snapshot if the log is too large.
    fn after_raft(&mut self, cx: &mut Context<'_, R::Message>) {
        let mut last_command = None;
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            match applied {
                Applied::Command { id, command: [] } if Self::has_no_ops() => {
                    last_command = Some(id.index);
                }
                Applied::Command { id, command } => {
                    let op = labgob::decode(command).expect("the log has only operations");
                    let reply = self.machine.apply(op);
                    self.finish(cx, id, reply);
                    last_command = Some(id.index);
                }
                Applied::Snapshot { state, .. } => self.machine.restore(state),
            }
        }
        // No entry may ever be applied at their indexes, so these operations can't wait for one.
        if !self.raft.status().is_leader {
            while let Some((_, (id, ticket))) = self.waiting.pop_first() {
                cx.note("gives up an entry", format_args!("{id}"));
                self.finished.push_back((ticket, Err(WrongLeader)));
            }
        }
        let is_large = self.max_raft_state.is_some_and(|limit| cx.disk.raft_state_bytes() > limit);
        if is_large && let Some(index) = last_command {
            self.raft.snapshot(cx, index, &self.machine.snapshot());
        }
    }

    /// Ends the operation that waits for this index. The index alone doesn't name the entry:
    ///
    /// 1. A leader proposes A at index 5, and is cut off.
    /// 2. Its successor commits B at index 5.
    /// 3. One message tells the old leader both that it is deposed and that B is committed. Some Rafts send such messages.
    fn finish(&mut self, cx: &mut Context<'_, R::Message>, applied: LogId, reply: M::Reply) {
        let Some((proposed, ticket)) = self.waiting.remove(&applied.index) else { return };
        if proposed == applied {
            self.finished.push_back((ticket, Ok(reply)));
        } else {
            cx.note("entry replaced", format_args!("{proposed}"));
            self.finished.push_back((ticket, Err(WrongLeader)));
        }
    }
}

impl<M: StateMachine, R: Consensus + 'static> crate::Rsm<M> for Rsm<M, R> {
    type Raft = R;

    fn boot(
        cx: &mut Context<'_, R::Message>,
        servers: &[NodeId],
        machine: M,
        config: &Config,
    ) -> Self {
        let mut rsm = Self {
            raft: R::boot(cx, servers, config.raft.clone()),
            machine,
            max_raft_state: config.max_raft_state,
            waiting: BTreeMap::new(),
            finished: VecDeque::new(),
        };
        rsm.after_raft(cx);
        rsm
    }

    fn submit(&mut self, cx: &mut Context<'_, R::Message>, ticket: Ticket, op: M::Op) {
        match self.raft.propose(cx, &labgob::encode(&op)) {
            Ok(id) => _ = self.waiting.insert(id.index, (id, ticket)),
            Err(_) => self.finished.push_back((ticket, Err(WrongLeader))),
        }
        // A server that is alone in its cluster has committed the entry already.
        self.after_raft(cx);
    }

    fn next_finished(&mut self) -> Option<(Ticket, Submitted<M::Reply>)> {
        self.finished.pop_front()
    }

    fn machine(&self) -> &M {
        &self.machine
    }

    fn raft(&self) -> &R {
        &self.raft
    }
}

impl<M: StateMachine, R: Consensus> Process for Rsm<M, R> {
    type Message = R::Message;

    fn on_message(&mut self, cx: &mut Context<'_, R::Message>, from: NodeId, message: R::Message) {
        self.raft.on_message(cx, from, message);
        self.after_raft(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, R::Message>) {
        self.raft.on_wakeup(cx);
        self.after_raft(cx);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, R::Message>, peer: NodeId) {
        self.raft.on_lost(cx, peer);
        self.after_raft(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }
}
