//! Why a server can't start or go on, and what its log warns of.
//!
//! The texts here name no option and no command, because the library and the command line have
//! different ones. Each of the two adds its own advice, in a [`Wording`].

use crate::health::REMOVED;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

/// How a program puts errors and warnings into words for its users.
#[derive(Clone, Copy)]
pub struct Wording {
    /// Returns the text for an error.
    pub error: fn(&HostError) -> String,
    /// Returns the text for a warning.
    pub warning: fn(&Warning) -> String,
}

/// Why an address can't be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AddressError {
    /// This text lacks the form `host:port`.
    NotHostAndPort(String),
    /// The port of this address is zero, or leaves no room for the port for other servers.
    PortOutOfRange {
        /// The address as the user wrote it.
        address: String,
        /// The highest possible port.
        highest: u16,
    },
    /// The host name can't be resolved.
    NotFound {
        /// The address as the user wrote it.
        address: String,
        /// The resolver's error.
        why: String,
    },
    /// Two servers need this address. Each also uses the port that is higher by `offset`.
    NeededTwice {
        /// The host and the contested port.
        address: String,
        /// The distance between a server's two ports.
        offset: u16,
    },
    /// The socket can't be bound.
    CannotListen {
        /// The local address.
        address: SocketAddr,
        /// The system's error.
        why: String,
    },
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotHostAndPort(text) => {
                write!(f, "'{text}' is not a host and port, such as db1:7001")
            }
            Self::PortOutOfRange { address, highest } => {
                write!(f, "{address} needs a port from 1 to {highest}")
            }
            Self::NotFound { address, why } => write!(f, "can't find '{address}': {why}"),
            Self::NeededTwice { address, offset } => write!(
                f,
                "{address} is needed twice. Each server uses the port that is given, and the one \
                 that is higher by {offset}"
            ),
            Self::CannotListen { address, why } => write!(f, "can't listen on {address}: {why}"),
        }
    }
}

impl std::error::Error for AddressError {}

/// Why a server can't start, or has ended by itself. If a variant is about one option, its text
/// is meant to follow the name of that option.
#[derive(Debug)]
pub enum HostError {
    /// The addresses of the servers are wrong.
    Peers(AddressError),
    /// The address of this server is unknown, and the user has named none to listen on.
    OwnAddress(AddressError),
    /// The address to listen on is wrong.
    Listen(AddressError),
    /// The address for metrics is wrong.
    Metrics(AddressError),
    /// Other machines could read the metrics without a password or without TLS.
    OpenMetrics {
        /// The address for metrics.
        address: SocketAddr,
        /// Whether the protocol supports a password.
        checks_password: bool,
    },
    /// Other machines could reach a server without TLS.
    NeedsCertificates(SocketAddr),
    /// The election timeout is out of range.
    ElectionTimeout {
        /// The requested timeout.
        time: Duration,
        /// The valid timeouts.
        allowed: RangeInclusive<Duration>,
    },
    /// There must be one proxy for each server.
    Proxies {
        /// The number of proxies.
        proxies: usize,
        /// The number of servers.
        servers: usize,
    },
    /// The data directory belongs to another server than the options name. `id` counts from 1.
    OtherServer {
        /// The data directory.
        folder: PathBuf,
        /// The number of its server.
        id: u16,
        /// The address of its server.
        address: String,
    },
    /// A `Service` was started with the data directory of a `Machine`.
    FolderOfMachine(PathBuf),
    /// A `Machine` was started with the data directory of a `Service`.
    FolderOfService(PathBuf),
    /// The data directory has no state of its own, but this data directory or backup within it.
    BesideData(PathBuf),
    /// The service can't load its initial state, for this reason.
    InvalidService(String),
    /// The log or the snapshot has something that this program can't decode.
    Unreadable(String),
    /// The cluster has removed this server.
    Removed,
    /// This server's state differs from the state on which a majority agrees. The text describes
    /// the difference.
    Differs(String),
    /// The server's thread has panicked with this message.
    Panicked(String),
    /// The disk or the network has failed.
    Runtime(runtime::Error),
}

impl fmt::Display for HostError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Peers(error)
            | Self::OwnAddress(error)
            | Self::Listen(error)
            | Self::Metrics(error) => error.fmt(f),
            Self::OpenMetrics { address, checks_password } => {
                let needs = if *checks_password {
                    "certificates and a password"
                } else {
                    "a password, but this service has none"
                };
                write!(f, "other machines can reach {address}, so the metrics need {needs}")
            }
            Self::NeedsCertificates(address) => write!(
                f,
                "{address} can be reached from other machines, so the servers need certificates"
            ),
            Self::ElectionTimeout { time, allowed } => {
                let (least, most) = (allowed.start(), allowed.end());
                write!(f, "is {time:?}, but must be from {least:?} to {most:?}")
            }
            Self::Proxies { proxies, servers } => {
                write!(f, "has {proxies} addresses, but there are {servers} servers")
            }
            Self::OtherServer { folder, id, address } => {
                write!(f, "{} belongs to server {id} at {address}", folder.display())
            }
            Self::FolderOfMachine(folder) => write!(
                f,
                "{} has the data of a `replicated::Machine`, which this program can't read. Use \
                 another directory",
                folder.display()
            ),
            Self::FolderOfService(folder) => write!(
                f,
                "{} has the data of a `Service` or of the key/value store, which this program \
                 can't read. Use another directory",
                folder.display()
            ),
            Self::BesideData(found) => write!(
                f,
                "the server would begin empty, and ignore the data in {}. {}. For an empty state, \
                 choose another data directory",
                found.display(),
                if found.is_file() { "Restore that backup" } else { "Use that directory" }
            ),
            Self::InvalidService(why) => write!(
                f,
                "the service can't load the state that it saves: {why}. Correct `save` and \
                 `load`, or use `replicated::Machine`"
            ),
            Self::Unreadable(what) => write!(
                f,
                "this program can't read the data of its cluster ({what}). Start one that can: \
                 nothing is lost"
            ),
            Self::Removed => f.write_str(REMOVED),
            Self::Differs(how) => write!(
                f,
                "{how}. Correct the program, and then replace this server, because its snapshots \
                 differ too"
            ),
            Self::Panicked(text) => {
                write!(f, "the server has panicked: {text}. The log of this program says more")
            }
            Self::Runtime(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for HostError {}

impl From<runtime::Error> for HostError {
    fn from(error: runtime::Error) -> Self {
        Self::Runtime(error)
    }
}

/// Why the address behind a server's own host name may not be the one to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DoubtfulName {
    /// The address belongs to another machine.
    Elsewhere {
        /// The host name.
        name: String,
        /// The address that it resolves to.
        ip: IpAddr,
    },
    /// Other machines can't reach the address.
    Loopback {
        /// The host name.
        name: String,
        /// The address that it resolves to.
        ip: IpAddr,
    },
    /// The name can't be resolved.
    NotFound(AddressError),
}

impl fmt::Display for DoubtfulName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Elsewhere { name, ip } => {
                write!(f, "'{name}' is {ip}, which is not an address of this machine")
            }
            Self::Loopback { name, ip } => {
                write!(f, "other machines can't reach '{name}', because it is {ip} here")
            }
            Self::NotFound(error) => error.fmt(f),
        }
    }
}

/// A trouble that doesn't stop the server, and that an option can end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// The server listens on all addresses, because its name gives no usable one.
    ListensOnAll(DoubtfulName),
    /// The server listens on this port of a loopback address, although it has a host name.
    ListensOnLoopback {
        /// What is wrong with the name.
        why: DoubtfulName,
        /// The port for clients.
        port: u16,
    },
    /// Two host names have this address.
    SameAddress(SocketAddr),
    /// Clients can connect only at this loopback address, because they don't have to log in.
    OnlyLocalClients {
        /// The address for clients.
        address: SocketAddr,
        /// Whether the protocol supports a password.
        checks_password: bool,
    },
    /// Writes are refused, because the data has reached its limit. Both count bytes.
    DataFull {
        /// The size of the data.
        size: usize,
        /// The size at which writes are refused.
        limit: usize,
    },
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ListensOnAll(why) => write!(f, "{why}. So this server listens on all addresses"),
            Self::ListensOnLoopback { why, .. } => why.fmt(f),
            Self::SameAddress(address) => write!(
                f,
                "two servers have the address {address}. This server looks them up again while it \
                 runs. If that doesn't help, correct the list or the name server"
            ),
            Self::OnlyLocalClients { address, checks_password } => {
                let why = if *checks_password {
                    "there is no password"
                } else {
                    "this service has no passwords"
                };
                write!(f, "clients can connect only from this machine, at {address}, because {why}")
            }
            Self::DataFull { size, limit } => {
                write!(f, "writes are refused: the data has {size} bytes, and the limit is {limit}")
            }
        }
    }
}
