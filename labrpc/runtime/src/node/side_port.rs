//! How a node shares its addresses, certificates and open files with a second port.

use super::Node;
use crate::error::Error;
use crate::listener::check_free;
use crate::side_port::SidePortSetup;
use std::net::SocketAddr;
use std::sync::mpsc::channel;

/// Prepares a second port for up to `limit` clients, at the hosts of the first and with its TLS.
///
/// # Errors
/// If the port is in use.
pub fn add_side_port(node: &mut Node, port: u16, limit: usize) -> Result<SidePortSetup, Error> {
    let first = node.options.clients;
    if port == first.port() {
        return Err(format!("{port} is the port for clients: choose another one").into());
    }
    let with_port = |mut address: SocketAddr| {
        address.set_port(port);
        address
    };
    check_free(with_port(first))?;
    let registry = node.poll.registry().try_clone();
    let registry = registry.map_err(|error| format!("can't wait for events: {error}"))?;
    let (sender, events) = channel();
    node.side_events = Some(sender);
    let limit = node.clients.places.share_files(limit);
    Ok(SidePortSetup {
        registry,
        events,
        addresses: node.more_clients.iter().copied().chain([first]).map(with_port).collect(),
        certificates: node.options.certificates.clone(),
        is_tls_optional: node.clients.is_tls_optional,
        limit,
    })
}

/// Returns the number of clients from which the first port may refuse further ones.
pub fn safe_client_count(node: &Node) -> usize {
    // Up to half of the open files are kept for links.
    node.options.max_clients.min(node.clients.places.files / 2)
}
