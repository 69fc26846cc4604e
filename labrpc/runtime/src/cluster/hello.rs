//! How a server introduces itself to another.

use super::{Membership, News};
use crate::access::Login;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// The first frame of a connection. A server sends it again when something in it changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// The sender's number in the list of servers, from 0.
    pub from: u16,
    /// The receiver's number in the list of servers, from 0.
    pub to: u16,
    /// The addresses of all servers, in the order of their numbers.
    pub servers: Vec<String>,
    /// What the sender knows of the cluster.
    pub membership: Membership,
    /// The number of each server's latest folder, as far as the sender knows.
    pub folders: Vec<u32>,
    #[serde(skip)]
    pub news: Option<News>,
    /// The address of a sender that was added later.
    #[serde(skip)]
    pub address: Option<String>,
    #[serde(skip)]
    pub details: Details,
}

/// The part of a [`Hello`] that can grow. A receiver ignores bytes after the fields that it knows,
/// so a later version can append some.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Details {
    /// The random id of the connection.
    pub connection: u64,
    /// Where the sender accepts other servers. Only the log uses it.
    pub listen: Option<SocketAddr>,
    /// The checksum of the sender's password for clients, which version 0.8.0 compares.
    pub password: Option<u32>,
    /// The voters in the sender's latest membership. Empty if that has never changed.
    pub voters: Vec<u16>,
    /// The added servers whose folders the sender refuses.
    pub old_copies: Vec<u16>,
    /// Whether `password` is left out, because the receiver may be a stranger.
    pub hides_password: bool,
    /// `None` if the sender's program is of version 0.8.0 or earlier.
    #[serde(skip)]
    pub offer: Option<Offer>,
}

/// What a server says of its passwords.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offer {
    pub login: Login,
    /// Whether it can give a proof, and waits for the receiver's.
    pub has_keys: bool,
}

impl Hello {
    /// Returns how the sender's clients log in, if it says so.
    pub(crate) fn login(&self) -> Option<Login> {
        let details = &self.details;
        match details.offer {
            Some(offer) => Some(offer.login),
            None if details.hides_password => None,
            None => Some(Login::of_checksum(details.password)),
        }
    }
}

impl Details {
    pub(crate) fn hide_password(&mut self) {
        (self.password, self.hides_password) = (None, true);
    }
}
