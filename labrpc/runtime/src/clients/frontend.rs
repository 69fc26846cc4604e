//! What a node needs from the protocol of its clients.

use super::extension::Extension;
use crate::options::Status;
use labrpc::{Context, Instant, Process};
use std::net::SocketAddr;

/// Speaks with the clients of a node: turns what they send into calls of the process, and the
/// results into answers.
///
/// The runtime opens and closes connections, and moves bytes. It identifies a connection by a small
/// number, which is used again when the connection has ended. Answers leave only when all writes
/// that the process has made so far are durable, unless the frontend asks for
/// [steps during syncs](Frontend::steps_during_sync).
pub trait Frontend<P: Process> {
    /// A client has connected.
    fn open(&mut self, client: usize);

    /// A client has connected from this address. By default, calls [`open`](Frontend::open).
    fn open_from(&mut self, client: usize, address: SocketAddr) {
        let _ = address;
        self.open(client);
    }

    /// A client has sent something.
    fn receive(&mut self, client: usize, bytes: &[u8]);

    /// Returns whether to read more from the client now. If not, the runtime reads again when there
    /// is an answer for the client.
    fn wants_input(&self, client: usize) -> bool;

    /// Returns whether the client still has to log in. If there are too many clients, such
    /// connections are closed after a while.
    #[doc(alias = "unauthenticated")]
    fn is_stranger(&self, client: usize) -> bool;

    /// Returns whether every complete request of the client is answered. If the client sends
    /// nothing more, the runtime then closes the connection.
    fn is_answered(&self, client: usize) -> bool;

    /// A connection has ended. The process may still be working for it.
    fn close(&mut self, client: usize);

    /// Passes requests to the process and takes its results. The runtime calls this after the
    /// process has handled messages or its timer, and after clients have sent something.
    fn advance(&mut self, process: &mut P, cx: &mut Context<'_, P::Message>, status: &Status);

    /// A client will send nothing more, and may have gone. A frontend whose requests can wait for
    /// long should end those of this client. By default, does nothing.
    fn end_input(&mut self, _client: usize) {}

    /// Returns when to call [`advance`](Frontend::advance) even if nothing happens. By default,
    /// there is no such time.
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    /// Takes the place of [`advance`](Frontend::advance) while a new cluster waits for its servers.
    /// There is no process yet, but a frontend can let requests of its program time out. Returns
    /// when to call it again at the latest.
    fn before_boot(&mut self, _now: Instant) -> Option<Instant> {
        None
    }

    /// Appends to `calls` how the last [`advance`](Frontend::advance) has changed the process, so
    /// that a [replay](labrpc::recording) can do the same. Only recorded nodes need this.
    fn take_calls(&mut self, calls: &mut Vec<u8>) {
        let _ = calls;
    }

    /// Returns what the process has in memory, in addition to its disk, so that a recording can [go
    /// on](labrpc::recording::Input::Resume) in another file. Returns `None` if that isn't possible
    /// now. If this always returns `None`, the recording ends when it reaches its limit.
    fn memory(&self, process: &P) -> Option<Vec<u8>> {
        let _ = process;
        None
    }

    /// Returns the number of another server that has forgotten what it had acknowledged, because
    /// its folder was set back to an older copy. The runtime refuses this folder from then on.
    fn forgetful(&self, process: &P) -> Option<u16> {
        let _ = process;
        None
    }

    /// Returns the next connection that has answers to send, or must be closed. Returns it only
    /// once for each change.
    fn next_output(&mut self) -> Option<Output<'_>>;

    /// Returns the answer to a client that is refused because there are too many. With TLS, the
    /// client gets no answer.
    fn too_many_clients(&self) -> &'static [u8];

    /// Returns whether every request has been answered. A node that stops waits for this, but only
    /// a few seconds.
    fn is_idle(&self) -> bool;

    /// Answers the requests that are still in progress with an error. A node that stops calls this
    /// when it can't wait any longer, and then sends the answers.
    fn give_up(&mut self) {}

    /// Learns that the node has entered a phase of its life. By default, does nothing.
    fn on_phase(&mut self, _phase: Phase) {}

    /// Returns whether answers may leave although writes of the process aren't durable yet. If the
    /// [process](Process::steps_during_sync) agrees, the node then syncs in a second thread, and
    /// sends answers after each turn of its loop. By default, returns false.
    fn steps_during_sync(&self) -> bool {
        false
    }

    /// Returns the hooks that only the frontend of this workspace has.
    #[doc(hidden)]
    fn extension(&mut self) -> Option<&mut dyn Extension<P>> {
        None
    }
}

/// Something to send to a client.
#[derive(Debug)]
pub struct Output<'a> {
    /// The connection.
    pub client: usize,
    /// The bytes to send. The runtime empties the buffer.
    pub bytes: &'a mut Vec<u8>,
    /// Whether to close the connection when everything is sent.
    pub close: bool,
    /// Whether the client has sent requests that are not handled yet, because there was already
    /// much to send. The runtime calls [`Frontend::receive`] again, without bytes, after it has
    /// handled what others have sent.
    pub has_more: bool,
}

/// A step in the life of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Phase {
    /// Its process has started in the cluster with this id.
    Booted(u64),
    /// Its cluster has removed it.
    Removed,
    /// It has been told to stop.
    Stopping,
}
