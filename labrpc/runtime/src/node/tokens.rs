//! Which socket an event is about.

use crate::{links, side_port};
use mio::Token;

pub(crate) const WAKER: Token = Token(0);
pub(crate) const SERVERS: Token = Token(1);
pub(crate) const CLIENTS: Token = Token(2);
/// From here on, tokens alternate between three kinds of connections: to servers, from servers, and
/// from clients.
const CONNECTIONS: usize = 3;

pub(crate) fn to_server(number: usize) -> Token {
    Token(CONNECTIONS + 3 * number)
}

pub(crate) fn from_server(number: usize) -> Token {
    Token(CONNECTIONS + 3 * number + 1)
}

pub(crate) fn client(number: usize) -> Token {
    Token(CONNECTIONS + 3 * number + 2)
}

/// What a token stands for. Connections have their numbers.
pub(crate) enum Source {
    Waker,
    PortForServers,
    PortForClients,
    SidePort,
    Link,
    ToServer(usize),
    FromServer(usize),
    Client(usize),
}

impl Source {
    #[inline]
    pub(crate) fn of(token: Token) -> Self {
        match token {
            WAKER => Self::Waker,
            SERVERS => Self::PortForServers,
            CLIENTS => Self::PortForClients,
            Token(side_port::FIRST_TOKEN..) => Self::SidePort,
            Token(links::FIRST_TOKEN..side_port::FIRST_TOKEN) => Self::Link,
            Token(token) => {
                let number = (token - CONNECTIONS) / 3;
                match (token - CONNECTIONS) % 3 {
                    0 => Self::ToServer(number),
                    1 => Self::FromServer(number),
                    _ => Self::Client(number),
                }
            }
        }
    }
}
