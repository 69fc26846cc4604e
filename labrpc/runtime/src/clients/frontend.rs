//! What a node needs from the protocol of its clients.

use crate::options::Status;
use labrpc::{Context, Instant, NodeId, Persister, Process};
use std::net::SocketAddr;

/// Speaks with the clients of a node: turns what they send into calls of the process, and the
/// results into answers.
///
/// The runtime opens and closes connections, and moves bytes. It identifies a connection by a small
/// number, which is used again when the connection has ended. Answers leave only when all writes
/// that the process has made so far are durable.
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

    /// Returns whether the client still has to log in. If there are too many clients, such connections
    /// are closed after a while.
    fn is_stranger(&self, client: usize) -> bool;

    /// Returns whether every complete request of the client is answered. If the client sends nothing
    /// more, the runtime then closes the connection.
    fn is_answered(&self, client: usize) -> bool;

    /// A connection has ended. The process may still be working for it.
    fn close(&mut self, client: usize);

    /// Passes requests to the process and takes its results. The runtime calls this after the
    /// process has handled messages or its timer, and after clients have sent something.
    fn advance(&mut self, process: &mut P, cx: &mut Context<'_, P::Message>, status: &Status);

    /// Does work that only reads the process, and may take seconds. Returns whether there was any. If so,
    /// [`advance`](Frontend::advance) follows before the process takes another step.
    #[doc(hidden)]
    fn work(&mut self, _process: &P, _work: Work<'_, P::Message>) -> bool {
        false
    }

    /// A client will send nothing more. It may have gone.
    #[doc(hidden)]
    fn end_input(&mut self, _client: usize) {}

    /// Returns when to call [`advance`](Frontend::advance) even if nothing happens. By default, there is no such time.
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    /// Takes the place of [`advance`](Frontend::advance) while a new cluster waits for its servers. Returns when to call it again.
    #[doc(hidden)]
    fn before_boot(&mut self, _now: Instant) -> Option<Instant> {
        None
    }

    /// Appends to `calls` how the last [`advance`](Frontend::advance) has changed the process, so that
    /// a [replay](labrpc::recording) can do the same. Only recorded nodes need this.
    fn take_calls(&mut self, calls: &mut Vec<u8>) {
        let _ = calls;
    }

    /// Returns what the process has in memory, in addition to its disk, so that a recording can
    /// [go on](labrpc::recording::Input::Resume) in another file. Returns `None` if that isn't possible
    /// now. If this always returns `None`, the recording ends when it reaches its limit.
    fn memory(&self, process: &P) -> Option<Vec<u8>> {
        let _ = process;
        None
    }

    /// Returns the number of another server that has forgotten what it had acknowledged, because its folder was set back to an
    /// older copy. The runtime refuses this folder from then on.
    fn forgetful(&self, process: &P) -> Option<u16> {
        let _ = process;
        None
    }

    /// Returns the next connection that has answers to send, or must be closed. Returns it only
    /// once for each change.
    fn next_output(&mut self) -> Option<Output<'_>>;

    /// Returns the answer to a client that is refused because there are too many. With TLS, the client gets
    /// no answer.
    fn too_many_clients(&self) -> &'static [u8];

    /// Returns how many links don't count as clients.
    #[doc(hidden)]
    fn reserve(&self) -> Reserve {
        Reserve::default()
    }

    /// Returns whether a connection has become a link.
    #[doc(hidden)]
    fn is_link(&self, _client: usize) -> bool {
        false
    }

    /// A connection that has just been opened must do nothing but become a link. Otherwise the runtime closes it soon.
    #[doc(hidden)]
    fn set_surplus(&mut self, _client: usize) {}

    /// Returns whether every request has been answered. A node that stops waits for this, but only
    /// a few seconds.
    fn is_idle(&self) -> bool;

    /// Answers the requests that are still in progress with an error. A node that stops calls this when
    /// it can't wait any longer, and then sends the answers.
    fn give_up(&mut self) {}

    /// Returns the servers of the cluster, if they have changed since the last call.
    #[doc(hidden)]
    fn new_roster(&mut self, _process: &P) -> Option<crate::Roster> {
        None
    }

    /// Learns what has happened to the node.
    #[doc(hidden)]
    fn on_phase(&mut self, _phase: Phase) {}
}

/// What a frontend gets for its [work](Frontend::work).
#[doc(hidden)]
pub struct Work<'a, M> {
    pub now: Instant,
    pub disk: &'a dyn Persister,
    /// Sends a message at once, so it must depend on no write.
    pub send: &'a mut dyn FnMut(NodeId, M),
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
    /// much to send. The runtime calls [`Frontend::receive`] again, without bytes, after it has handled what
    /// others have sent.
    pub has_more: bool,
}

/// The places for *links*: connections from servers of other clusters. While one is free, a node with too many clients still accepts
/// some [surplus](Frontend::set_surplus) connections.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Reserve {
    /// The number of places.
    pub links: usize,
    /// The number of open links, which can be higher.
    pub used: usize,
}

/// A step in the life of a node.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Its process has started in the cluster with this id.
    Booted(u64),
    /// Its cluster has removed it.
    Removed,
    /// It has been told to stop.
    Stopping,
}
