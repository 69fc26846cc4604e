//! Incoming connections from other clusters.

use labrpc::Instant;
use runtime::internal::Reserve;

/// Connections from other clusters, which a dispatch takes over from their protocol.
pub trait Links {
    /// Returns how many links are possible even while the server has too many clients.
    fn reserve(&self) -> Reserve;

    /// Takes over the connection of a client, and first sends it these bytes.
    fn add_link(&mut self, client: usize, output: Vec<u8>);

    /// Takes bytes from a link.
    fn receive(&mut self, client: usize, bytes: &[u8]);

    /// Returns whether to read more from a link now.
    fn wants_input(&self, client: usize) -> bool;

    /// Starts no request before this time, because its withdrawal may follow in the unread input.
    fn hold_until(&mut self, time: Instant);

    /// Forgets a connection that has ended, if it is a link.
    fn remove_link(&mut self, client: usize);
}
