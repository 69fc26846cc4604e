//! How a node accepts clients.

use super::{Node, Running, tokens};
use crate::clients::{Admission, Frontend, Hangup, Place};
use crate::logging::warn;
use crate::options::Options;
use crate::stream::Stream;
use crate::tls::Certificates;
use labrpc::{Context, Process, Wire};
use mio::Poll;
use mio::event::Event;
use mio::net::TcpStream;
use std::io::{self, Write};

/// How many connections are accepted at a time. A flood of them must not keep the node from its
/// other work.
const ACCEPTED_AT_ONCE: usize = 64;

impl<P, F, B> Running<P, F, B>
where
    P: Process<Message: Wire>,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    pub(super) fn on_client_event(&mut self, client: usize, event: &Event) {
        self.clients.on_event(client, event);
        if let Some(hangup) = Hangup::of(event)
            && let Some(extension) = self.frontend.extension()
        {
            extension.on_hangup(client, hangup);
        }
    }

    pub(super) fn accept_clients(&mut self) {
        self.accept_up_to(ACCEPTED_AT_ONCE);
    }

    /// Accepts this many connections at most, and leaves the others to the next turn.
    pub(super) fn accept_up_to(&mut self, count: usize) {
        let now = self.state.clock.now();
        self.client_listeners.open_delayed(self.poll.registry(), now);
        for _ in 0..count {
            let Some((mut socket, address)) = self.client_listeners.accept(now) else { return };
            let certificates = &self.options.certificates;
            let Some(place) = self.clients.admit(&mut self.frontend, now) else {
                if certificates.is_none() {
                    // The client may have gone already.
                    let _ = socket.write(self.frontend.too_many_clients());
                }
                continue;
            };
            let client = self.clients.next_number();
            let local = socket.local_addr();
            let mut stream = match register(socket, client, &self.options, &self.poll) {
                Ok(stream) => stream,
                Err(error) => {
                    warn!("can't serve a client: {error}");
                    continue;
                }
            };
            stream.is_tls_optional = self.clients.is_tls_optional;
            self.clients.add(stream, now, place);
            self.frontend.open_from(client, address);
            if let (Ok(local), Some(extension)) = (local, self.frontend.extension()) {
                extension.set_local_address(client, local);
            }
            if place == Place::Surplus
                && let Some(extension) = self.frontend.extension()
            {
                extension.set_admission(client, Admission::Surplus);
            }
        }
        self.client_listeners.retry_at = Some(now);
    }
}

/// Makes the connection of the client with this number.
pub(super) fn register(
    socket: TcpStream,
    client: usize,
    options: &Options,
    poll: &Poll,
) -> io::Result<Stream> {
    let tls = options.certificates.as_ref().map(Certificates::accept_client).transpose()?;
    Stream::register(socket, tls, poll.registry(), tokens::client(client))
}

/// Sets how the log names the limit of [`Node::limit_unsent`].
pub fn name_unsent_limit(node: &mut Node, name: &'static str) {
    node.clients.max_unsent_name = name;
}

/// Lets clients connect without TLS, at the same port as those with TLS.
pub fn allow_plain_clients(node: &mut Node) {
    node.clients.is_tls_optional = true;
}
