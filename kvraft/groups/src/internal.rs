//! What `kvraft-server` and `harness` need beyond the public interface. All of it may change in any
//! version. Only the encoding of [`Sizes`] is fixed, because servers send it.
//!
//! The same holds for the variants `Ask::Sizes` and `Answer::Sizes`.

pub use crate::condition::Condition;
pub use crate::message::Sizes;

use crate::admin::{Admin, Transport};
use crate::contacts::Trouble;
use crate::{Member, Name};
use labrpc::Instant;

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
}

#[doc(hidden)]
impl<T: Transport> Admin<T> {
    /// Returns the sizes of a group with those of its slots, or `None` if no server tells them.
    pub async fn sizes(&mut self, servers: &[String], to: Option<Name>) -> Option<Sizes> {
        self.sizes_with_slots(servers, to).await
    }
}
