//! What a node gives up after a freeze. Simulations use the same rules.
//!
//! A node is *frozen* while it neither waits for events nor makes progress: its process is stopped,
//! or its loop is blocked. A long command is no freeze. Without these rules:
//!
//! 1. A client sends `SET order open` to a frozen server, times out, and closes its connection.
//! 2. It repeats the command at another server, and later sets the order to `paid`.
//! 3. The first server thaws, and reads the command before the end of the input. The order is open.
//!
//! At other times, the end of the input must not count as leaving: `nc` still reads the answers.

use super::{Clients, Frontend};
use crate::options::Status;
use labrpc::{Context, Instant, Process};
use std::time::Duration;

/// The shortest freeze. Few clients give up earlier. A node is watched far more often.
const MIN_FREEZE: Duration = Duration::from_secs(1);

/// How long gateways and routers try a request.
const DEADLINE: Duration = Duration::from_secs(3);

/// This much unread input may fill a socket's buffer. The end of the input can't arrive then.
const FULL_BUFFER: usize = 32 << 10;

/// Finds freezes, as gaps between a node's signs of life.
#[derive(Debug, Default)]
pub struct FreezeRule {
    alive_at: Option<Instant>,
    frozen_for: Option<Duration>,
}

impl FreezeRule {
    /// Notes that the node waits for events, or makes progress.
    pub fn on_life(&mut self, now: Instant) {
        let gap = now.since(self.alive_at.unwrap_or(now));
        if gap >= MIN_FREEZE {
            *self.frozen_for.get_or_insert_default() += gap;
        }
        self.alive_at = self.alive_at.max(Some(now));
    }

    /// Returns the freeze since the last call, if there was one.
    pub fn take(&mut self, now: Instant) -> Option<Freeze> {
        self.on_life(now);
        self.frozen_for.take().map(Freeze)
    }
}

/// A freeze that has just ended, with its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Freeze(pub Duration);

/// The state of a connection at the end of a freeze.
#[derive(Clone, Copy, Debug)]
pub struct FrozenConnection {
    /// Whether the other side has closed its direction.
    pub has_ended: bool,
    /// Whether the other side is a server of another group.
    pub is_link: bool,
    /// The input that waits in the socket.
    pub bytes: usize,
}

impl Freeze {
    /// Returns whether the requests from before the freeze are past their deadline.
    fn outlasts_requests(self) -> bool {
        self.0 >= DEADLINE
    }

    /// Returns whether a connection must be closed, without a look at its input.
    pub fn closes(self, connection: FrozenConnection) -> bool {
        // A link stays open when its clients leave. Its server repeats what they still wait for.
        let may_have_left = connection.is_link || connection.bytes >= FULL_BUFFER;
        connection.has_ended || (may_have_left && self.outlasts_requests())
    }

    /// Takes the first step after the connections are closed, in which the frontend ends their
    /// requests. A message from a new leader would make the process repeat them.
    pub fn end<P: Process>(
        self,
        frontend: &mut (impl Frontend<P> + ?Sized),
        process: &mut P,
        cx: &mut Context<'_, P::Message>,
        status: &Status,
    ) {
        if self.outlasts_requests()
            && let Some(extension) = frontend.extension()
        {
            extension.expire_writes(process, cx.now);
        }
        frontend.advance(process, cx, status);
    }
}

impl Clients {
    /// Closes the connections whose clients may have left. Returns how many they are.
    pub fn on_thaw<P: Process>(
        &mut self,
        frontend: &mut impl Frontend<P>,
        freeze: Freeze,
    ) -> usize {
        let before = self.len();
        let mut buffer = vec![0; FULL_BUFFER];
        self.connections.retain(|client, connection| {
            let must_close = freeze.closes(FrozenConnection {
                has_ended: connection.stream.is_half_closed(),
                is_link: frontend.extension().is_some_and(|it| it.is_link(client)),
                bytes: connection.stream.socket().peek(&mut buffer).unwrap_or(0),
            });
            if must_close {
                frontend.close(client);
            }
            !must_close
        });
        before - self.len()
    }
}
