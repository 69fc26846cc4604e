//! Ports and data directories for real servers in a test.

#![expect(clippy::disallowed_types, reason = "real servers need real ports")]

use crate::{Builder, Machine, Replica};
use kvraft_host::SERVER_PORT_OFFSET;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::path::PathBuf;

/// Also with the offset, these are below the ports of outgoing connections. Such a connection could
/// take the port of a server that is down.
const PORTS: Range<u16> = 20_000..21_400;

/// Free loopback ports and temporary data directories, for a test with real servers. No other
/// `LocalCluster` gets these ports, in any process.
///
/// Dropping it deletes the directories, so keep it until the servers have stopped. The
/// [guide](crate::guide#test-on-real-servers) has an example.
#[derive(Debug)]
#[non_exhaustive]
pub struct LocalCluster {
    peers: Vec<String>,
    folder: PathBuf,
    /// A UDP port reserves the TCP port with its number, and is freed even if the test is killed.
    _reservations: Vec<UdpSocket>,
}

impl LocalCluster {
    /// Prepares for this many servers, and starts none.
    ///
    /// # Errors
    /// If too few ports are free, or if the temporary directory can't be created.
    pub fn new(servers: usize) -> io::Result<Self> {
        let random = getrandom::u64()
            .map_err(|why| io::Error::other(format!("no random numbers: {why}")))?;
        // Clients of an earlier test may still connect to its ports.
        let first = PORTS.start + random as u16 % (PORTS.end - PORTS.start);
        let ports = (first..PORTS.end).chain(PORTS.start..first);
        let reservations: Vec<_> = ports.filter_map(|it| reserve(it).ok()).take(servers).collect();
        if reservations.len() < servers {
            let why = format!(
                "can't open {servers} of the ports {PORTS:?}: run fewer servers at once, or raise \
                 the limit of open files"
            );
            return Err(io::Error::new(ErrorKind::AddrInUse, why));
        }
        let mut peers = Vec::new();
        for socket in &reservations {
            peers.push(socket.local_addr()?.to_string());
        }
        let folder = std::env::temp_dir().join(format!("replicated-{random:016x}"));
        let builder = &mut DirBuilder::new();
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(builder, 0o700);
        builder.create(&folder).map_err(|why| {
            io::Error::new(why.kind(), format!("can't create {}: {why}", folder.display()))
        })?;
        Ok(Self { peers, folder, _reservations: reservations })
    }

    /// Returns the options of a server, whose `id` counts from 1. Call it again for a restart.
    pub fn builder<M: Machine>(&self, id: usize) -> Builder<M> {
        Replica::builder(id, &self.peers).data(self.data(id))
    }

    /// Returns the addresses of the servers.
    pub fn peers(&self) -> &[String] {
        &self.peers
    }

    /// Returns the data directory of a server, for example for [`restore`](crate::restore).
    pub fn data(&self, id: usize) -> PathBuf {
        self.folder.join(id.to_string())
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn reserve(port: u16) -> io::Result<UdpSocket> {
    let reservation = UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port + SERVER_PORT_OFFSET))?;
    Ok(reservation)
}
