//! Serves reads without a log entry (the dissertation, section 6.4). The course doesn't ask for
//! this, and only [`Reads::Index`] turns it on.
//!
//! Raft notes its commit index, and confirms with a round of heartbeats that it still leads. The
//! server answers once it has applied that index.

use super::{Cx, Server, Waiter};
use crate::rsm::{Answer, Message, Reads, Service};
use raft::{Consensus, Index, NotLeader, ReadId};

/// A read that has no answer yet.
#[derive(Clone, Debug)]
pub(super) struct Read<O> {
    id: ReadId,
    clerk: Waiter,
    op: O,
    /// The entry to wait for, once Raft has confirmed the read.
    index: Option<Index>,
}

impl<S: Service, R: Consensus> Server<S, R> {
    /// Asks Raft to confirm a read. Returns false if the operation needs a log entry instead.
    pub(super) fn start_read(&mut self, cx: &mut Cx<'_, S, R>, clerk: Waiter, op: &S::Op) -> bool {
        if self.config.reads == Reads::Log || !S::is_read(op) {
            return false;
        }
        if self.reads.iter().any(|it| it.clerk.client == clerk.client && it.clerk.seq == clerk.seq)
        {
            cx.note("already in progress", format_args!("{clerk}"));
            return true;
        }
        match cx.within(Message::Raft, |cx| self.raft.read(cx)) {
            Some(Ok(id)) => self.reads.push(Read { id, clerk, op: op.clone(), index: None }),
            Some(Err(NotLeader { leader })) => clerk.answer(cx, Answer::NotLeader { leader }),
            // This Raft doesn't confirm reads.
            None => return false,
        }
        true
    }

    /// Answers the reads that Raft has cancelled, and those whose index has been applied.
    pub(super) fn serve_reads(&mut self, cx: &mut Cx<'_, S, R>) {
        while let Some((id, decided)) = self.raft.next_read() {
            let Some(at) = self.reads.iter().position(|read| read.id == id) else { continue };
            match decided {
                Ok(index) => self.reads[at].index = Some(index),
                Err(NotLeader { leader }) => {
                    let clerk = self.reads.remove(at).clerk;
                    cx.note("read cancelled", format_args!("{clerk}"));
                    clerk.answer(cx, Answer::NotLeader { leader });
                }
            }
        }
        let is_ready =
            |read: &mut Read<S::Op>| read.index.is_some_and(|it| it <= self.last_applied);
        for read in self.reads.extract_if(.., is_ready) {
            cx.note("replied", format_args!("{}", read.clerk));
            read.clerk.answer(cx, self.service.apply(&read.op).into());
        }
    }
}
