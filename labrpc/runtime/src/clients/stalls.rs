//! Finds the times in which a node hasn't seen its clients. Simulations use the same rules.
//!
//! A node *stalls* while it asks for no events, whatever the cause is. It is also *frozen* if it
//! makes no progress: its process is stopped, or its loop is blocked. Then it sends no keepalives,
//! so other servers don't wait for it. The [frontend](super::Stalls::on_stall) acts on both.

use super::Clients;
use labrpc::Instant;
use std::time::Duration;

/// The shortest stall. Few clients give up earlier. A node is watched far more often.
pub const MIN_STALL: Duration = Duration::from_secs(1);

/// This much unread input may fill a socket's buffer. The end of the input can't arrive then.
pub const FULL_BUFFER: usize = 32 << 10;

/// Finds freezes, as gaps between a node's signs of life.
#[derive(Debug, Default)]
pub struct FreezeRule {
    alive_at: Option<Instant>,
    frozen_for: Duration,
}

impl FreezeRule {
    /// Notes that the node waits for events, or makes progress.
    pub fn on_life(&mut self, now: Instant) {
        let gap = now.since(self.alive_at.unwrap_or(now));
        if gap >= MIN_STALL {
            self.frozen_for += gap;
        }
        self.alive_at = self.alive_at.max(Some(now));
    }

    /// Returns the stall that has just ended, if there was one. `worked_for` is the time for which
    /// the loop has worked without asking for events.
    pub fn take_stall(&mut self, now: Instant, worked_for: Duration) -> Option<Stall> {
        self.on_life(now);
        let frozen_for = std::mem::take(&mut self.frozen_for);
        (frozen_for.max(worked_for) >= MIN_STALL).then_some(Stall { frozen_for, full: Vec::new() })
    }
}

/// A stall that has just ended.
#[derive(Debug)]
pub struct Stall {
    /// For how much of it the node was frozen.
    pub frozen_for: Duration,
    /// The connections that may have a [full buffer](FULL_BUFFER).
    pub full: Vec<usize>,
}

/// How the other side has ended a connection. Its input may still be unread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hangup {
    /// It sends nothing more. It may have gone, or may read the answers, as `nc` does.
    InputEnds,
    /// It has gone.
    Reset,
}

impl Hangup {
    pub(crate) fn of(event: &mio::event::Event) -> Option<Self> {
        if event.is_error() || event.is_write_closed() {
            return Some(Self::Reset);
        }
        event.is_read_closed().then_some(Self::InputEnds)
    }
}

impl Clients {
    /// Returns the connections that may have a [full buffer](FULL_BUFFER).
    pub(crate) fn with_full_buffers(&mut self) -> Vec<usize> {
        let (mut buffer, mut full) = (vec![0; FULL_BUFFER], Vec::new());
        for (client, connection) in &mut self.connections {
            if connection.stream.socket().peek(&mut buffer).is_ok_and(|it| it == FULL_BUFFER) {
                full.push(client);
            }
        }
        full
    }
}
