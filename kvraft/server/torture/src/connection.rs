//! A blocking connection to a server.

use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Error, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;
use support::resp;

/// How long it may take to connect. The system accepts connections even for a paused server.
const CONNECT_LIMIT: Duration = Duration::from_secs(1);

/// An answer of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Status(String),
    Error(String),
    Integer(i64),
    Value(Option<String>),
    Array(Vec<Reply>),
}

impl Reply {
    fn from_resp(reply: resp::Reply) -> io::Result<Self> {
        use resp::Reply::{List, Nil, Text};
        let invalid = |what| Error::new(ErrorKind::InvalidData, format!("invalid answer: {what}"));
        let text = |bytes| String::from_utf8(bytes).map_err(|error| invalid(error.to_string()));
        Ok(match reply {
            Text(b'+', line) => Self::Status(text(line)?),
            Text(b'-', line) => Self::Error(text(line)?),
            Text(b':', _) => {
                Self::Integer(reply.words().parse().map_err(|_| invalid(reply.to_string()))?)
            }
            Text(b'$', value) => Self::Value(Some(text(value)?)),
            Nil(b'$') => Self::Value(None),
            Nil(_) => Self::Array(Vec::new()),
            List(b'*', parts) => {
                Self::Array(parts.into_iter().map(Self::from_resp).collect::<Result<_, _>>()?)
            }
            _ => return Err(invalid(reply.to_string())),
        })
    }

    /// Returns all values that aren't null, also those in nested arrays.
    pub(crate) fn texts(&self) -> Vec<&str> {
        match self {
            Self::Value(Some(text)) => vec![text],
            Self::Array(parts) => parts.iter().flat_map(Self::texts).collect(),
            _ => Vec::new(),
        }
    }
}

/// How to reach a server.
#[derive(Clone, Debug)]
pub(crate) struct Address {
    pub socket: SocketAddr,
    /// The folder with the certificates, if the servers use TLS.
    pub certificates: Option<PathBuf>,
}

impl Address {
    /// Asks the server for a number in a section of `INFO`, and waits up to `limit`.
    pub(crate) fn figure(&self, section: &str, name: &str, limit: Duration) -> Option<u64> {
        let info = Connection::open(self, limit).and_then(|mut it| it.ask(&["INFO", section]));
        let Ok(Reply::Value(Some(text))) = info else { return None };
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
        line.parse().ok()
    }
}

trait Stream: Read + Write + Send {}

impl<T: Read + Write + Send> Stream for T {}

pub(crate) struct Connection(BufReader<Box<dyn Stream>>);

impl Connection {
    /// Connects to a server. Later, [`receive`](Connection::receive) fails if nothing arrives within
    /// `limit`.
    pub(crate) fn open(server: &Address, limit: Duration) -> io::Result<Self> {
        let socket = TcpStream::connect_timeout(&server.socket, CONNECT_LIMIT)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(limit))?;
        socket.set_write_timeout(Some(limit))?;
        let stream: Box<dyn Stream> = match &server.certificates {
            Some(folder) => {
                Box::new(runtime::connect_client(folder, socket).map_err(Error::other)?)
            }
            None => Box::new(socket),
        };
        Ok(Self(BufReader::new(stream)))
    }

    /// Sends commands together.
    pub(crate) fn send(&mut self, commands: &[Vec<&str>]) -> io::Result<()> {
        let mut text = String::new();
        for command in commands {
            let _ = write!(text, "*{}\r\n", command.len());
            for word in command {
                let _ = write!(text, "${}\r\n{word}\r\n", word.len());
            }
        }
        self.0.get_mut().write_all(text.as_bytes())?;
        self.0.get_mut().flush()
    }

    /// Returns whether the limit passes before anything arrives. The connection stays usable.
    pub(crate) fn stays_silent(&mut self) -> bool {
        self.0.fill_buf().is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    /// Waits for the next answer.
    pub(crate) fn receive(&mut self) -> io::Result<Reply> {
        Reply::from_resp(resp::Reply::read(&mut self.0)?)
    }

    /// Sends one command and waits for the answer.
    pub(crate) fn ask(&mut self, command: &[&str]) -> io::Result<Reply> {
        self.send(&[command.to_vec()])?;
        self.receive()
    }
}
