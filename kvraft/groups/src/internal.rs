//! What `kvraft-server` and `harness` need beyond the public interface. All of it may change in any
//! version. Only the encoding of [`Sizes`] is fixed, because servers send it.
//!
//! The same holds for the variants `Ask::Sizes` and `Answer::Sizes`.

pub use crate::condition::Condition;
pub use crate::message::Sizes;
pub use crate::visits::{Visit, as_visit};

use crate::admin::{Admin, Transport};
use crate::contacts::Trouble;
use crate::encodings::TRY_AGAIN;
use crate::router::Sender;
use crate::visits::Visitor;
use crate::{Answer, Member, Name, routed_form};
use kvraft::rsm::internal::Envelope;
use kvraft::rsm::{Gateway, Seq, SessionId};
use kvraft::store::{Command, Store};
use labrpc::Instant;
use raft::Consensus;
use std::time::Duration;

#[doc(hidden)]
impl Member {
    /// Returns what the clients of this server can expect.
    pub fn condition(&self, now: Instant) -> Condition {
        self.health.condition(now, &self.view, &self.detector)
    }

    /// Promises that a link delivers each request and reply, or [reports](Self::on_lost) that it
    /// broke. Fewer requests are repeated then.
    #[must_use]
    pub fn with_reliable_links(mut self) -> Self {
        self.rpcs.are_links_reliable = true;
        self
    }

    /// Handles the news that a part of a long request or reply has passed a
    /// [reliable link](Self::with_reliable_links).
    pub fn on_progress(&mut self, now: Instant, address: &str) {
        if self.rpcs.are_links_reliable {
            self.view.contacts.on_progress(now, address);
        }
    }

    /// Does what [`on_lost`](Self::on_lost) does, if no request has left since the last such news.
    pub fn on_refused(&mut self, now: Instant, address: &str) {
        self.view.avoid(address, Trouble::Lost);
        self.rpcs.on_lost(now, address, false, &mut self.view);
    }

    /// Starts a command of the server itself, in a whole database of a store with groups. If it
    /// gets no answer, it can be [repeated](Self::repeat) until its session is closed.
    pub fn start_own<R: Consensus>(
        &mut self,
        gateway: &Gateway<Store, R>,
        now: Instant,
        session: usize,
        command: Command,
        once: Option<(SessionId, Seq)>,
    ) {
        self.router.start(now, session, routed_form(gateway, command), once, Sender::Server);
    }

    /// Sends such a command again. It still takes effect at most once.
    pub fn repeat(&mut self, now: Instant, session: usize) {
        self.router.repeat(now, &mut self.rpcs, session);
    }

    /// Returns whether the calls since the last [`advance`](Self::advance) have left something to
    /// send or to take.
    pub fn has_work(&self, now: Instant) -> bool {
        self.router.next_wakeup().is_some_and(|at| at <= now)
            || self.rpcs.has_work()
            || !self.replies.is_empty()
            || !self.visits.new.is_empty()
    }

    /// Returns the next visit, which the driver must [end](Self::end_visit).
    #[inline]
    pub fn next_visit(&mut self) -> Option<Visit> {
        self.visits.new.pop_front()
    }

    /// Answers a visit. Without an answer, the visitor tries again where the database is by now.
    pub fn end_visit<R: Consensus>(
        &mut self,
        gateway: &Gateway<Store, R>,
        now: Instant,
        id: u64,
        answer: Option<Envelope>,
    ) {
        let Some((visitor, op)) = self.visits.end(id) else { return };
        let store = gateway.server().service().service();
        let answer = match answer {
            Some(answer) => Answer::Done(answer.into_response()),
            None => store.refuses_to_run(&op).map_or(TRY_AGAIN, Answer::Refused),
        };
        match visitor {
            Visitor::Other(sender, id) => self.reply(gateway, sender, id, answer),
            Visitor::Own(id) => self.rpcs.on_answer(now, id, None, answer),
        }
    }

    /// Returns how many databases this server copies to other groups, as their leader.
    pub fn copies(&self) -> usize {
        self.mover.copies()
    }

    /// Returns for how long the latest database that this server has moved wasn't served.
    pub fn last_pause(&self) -> Option<Duration> {
        self.mover.last_pause
    }

    /// Returns the databases that stay here because clients write faster than they are copied.
    pub fn outrun_databases(&self) -> Vec<u8> {
        self.mover.outrun.iter().copied().collect()
    }
}

#[doc(hidden)]
impl<T: Transport> Admin<T> {
    /// Returns the sizes of a group with those of its slots, or `None` if no server tells them.
    pub async fn sizes(&mut self, servers: &[String], to: Option<Name>) -> Option<Sizes> {
        self.sizes_with_slots(servers, to).await
    }
}
