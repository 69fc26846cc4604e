//! Serves the reads that Raft has confirmed.

use super::requests::send_reply;
use super::{Cx, Server};
use crate::requests::Kept;
use crate::waiting::{WaitingClient, WaitsFor};
use crate::{Answer, Hosted, Outcome};
use raft::beyond::Extensions;
use raft::{Index, NotLeader};

/// How many bytes of answers to reads one step makes. The next wake-up goes on. A leader that
/// answers a hundred reads of long values at once sends no heartbeats for so long that it is
/// deposed.
const MAX_READ: usize = 16 << 20;

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Serves each confirmed read as soon as its read index has been applied. Returns whether it
    /// has proposed a read, because that must not see what has expired.
    pub(super) fn serve_reads(&mut self, cx: &mut Cx<'_, S, R>) -> bool {
        let mut has_proposed = false;
        if self.parts.is_loading() {
            return has_proposed;
        }
        while let Some((id, decided)) = self.raft.next_read() {
            let Some(waiting) = self.requests.at_raft.take(WaitsFor::Read(id)) else { continue };
            match decided {
                Ok(index) => self.requests.add_confirmed(index, waiting),
                Err(NotLeader { leader }) => {
                    let WaitingClient { node, client, seq, .. } = waiting;
                    cx.note("read cancelled", format_args!("{client:?} {seq:?}"));
                    send_reply::<S, R>(cx, node, client, seq, Answer::NotLeader { leader });
                }
            }
        }
        let mut bytes = 0;
        let applied = self.applied.max(self.entries.last_piece);
        while self.requests.has_confirmed(applied) {
            if bytes > MAX_READ {
                self.apply_at = Some(cx.now);
                break;
            }
            let mut read = self.requests.take_confirmed(cx.now);
            let op = &mut read.request.op;
            if self.sees_expired(op, cx.now) {
                if self.requests.has_barrier() {
                    self.requests.hold(read);
                } else {
                    self.read_after_tick(cx, read);
                }
                has_proposed = true;
                continue;
            }
            if self.is_read_to_run(op) {
                self.keep_read(cx, Some(self.applied), read);
                continue;
            }
            if S::needs(op) > 0 {
                self.stamp(cx.now, op);
            }
            let answer = match self.read(cx, op) {
                Some(Outcome::Done(reply)) => Answer::Done(reply),
                Some(Outcome::Refused(reply)) => Answer::Refused(reply),
                None => continue,
            };
            if self.requests.has_confirmed(applied) {
                bytes += labgob::encoded_len(&answer);
            }
            Self::answer(cx, &read, answer);
        }
        has_proposed
    }

    /// Keeps a confirmed read until the entry `after` is applied. If there is no such entry, or
    /// this server doesn't lead, the client must retry.
    pub(super) fn keep_read(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        after: Option<Index>,
        read: Kept<S::Op>,
    ) {
        self.roll_call.on_request(read.node);
        match after {
            Some(after) if self.leading_term.is_some() => self.requests.add_read(after, read),
            _ => Self::answer(cx, &read, Answer::NotLeader { leader: None }),
        }
    }
}
