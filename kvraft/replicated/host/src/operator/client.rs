//! A blocking client for the few Redis commands with which operators manage servers.

#![expect(clippy::disallowed_types, reason = "this client speaks with real servers")]

use crate::health::REMOVED;
use crate::resp::{ErrorReply, ReadError, ReadLimits, Value, Writer, read_reply};
use std::fmt;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

/// How long a server may take for an answer.
const TIMEOUT: Duration = Duration::from_secs(1);

/// No answer is an array, and a snapshot chunk can have any size.
const LIMITS: ReadLimits =
    ReadLimits { depth: 0, line: u64::MAX, length: usize::MAX, truncate_at: usize::MAX };

/// The text of the error for a connection that ends before its reply.
pub const CLOSED: &str = "the server has closed the connection";

/// Why a command has no result.
#[derive(Debug)]
pub enum ClientError {
    /// The server uses TLS, and this client doesn't.
    UsesTls,
    /// The server wants a login.
    NeedsPassword,
    /// The user of the password lacks the permission.
    NeedsAdmin,
    /// The server has reached its limit on clients.
    TooManyClients,
    /// The server has been removed from its cluster.
    Removed,
    /// The server's program doesn't know the command, and has answered with this line.
    UnknownCommand(String),
    /// The server has answered with this line, which is another error, or no RESP at all.
    Other(String),
    /// This client can't read its certificates, for this reason.
    Certificates(String),
    /// The connection has failed.
    Io(io::Error),
}

impl ClientError {
    /// Decodes a line that isn't a result.
    pub(crate) fn from_line(line: &str) -> Self {
        // This byte begins a TLS alert.
        if line.starts_with('\x15') {
            return Self::UsesTls;
        }
        match ErrorReply::parse_line(line) {
            Some(error) if error.needs_login() => Self::NeedsPassword,
            Some(error) if error.is_denied() => Self::NeedsAdmin,
            Some(error) if error.is_unknown_command() => Self::UnknownCommand(line.into()),
            Some(ErrorReply::TooManyClients) => Self::TooManyClients,
            Some(ErrorReply::Removed) => Self::Removed,
            _ => Self::Other(line.into()),
        }
    }

    /// Returns the line of an error reply that has no variant of its own, with its `-`.
    pub fn error_reply(&self) -> Option<&str> {
        match self {
            Self::UnknownCommand(line) | Self::Other(line) if line.starts_with('-') => Some(line),
            _ => None,
        }
    }

    /// Returns whether the server may run, but can't be used in this way. Waiting doesn't help.
    pub fn is_refusal(&self) -> bool {
        match self {
            // TLS reports its errors as invalid data. The network causes neither of these kinds.
            Self::Io(error) => matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::Other),
            _ => true,
        }
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::UsesTls => "it uses TLS",
            Self::NeedsPassword => "it needs a password",
            Self::NeedsAdmin => "it needs the password of a user with the role admin",
            Self::TooManyClients => "it has as many clients as it allows",
            Self::Removed => REMOVED,
            Self::UnknownCommand(text) | Self::Other(text) | Self::Certificates(text) => text,
            Self::Io(error) => match explain_tls(error) {
                Some(text) => text,
                None => return error.fmt(f),
            },
        })
    }
}

/// Puts the common errors of a TLS handshake into plain words. This package doesn't depend on
/// rustls, so it knows them only by their texts.
fn explain_tls(error: &io::Error) -> Option<&'static str> {
    match error.to_string().as_str() {
        "invalid peer certificate: BadSignature" | "invalid peer certificate: UnknownIssuer" => {
            Some(
                "its certificate is signed by another certificate authority (CA): use the \
             authority.crt of its cluster",
            )
        }
        "received corrupt message of type InvalidContentType" => {
            Some("it doesn't use TLS: connect without certificates")
        }
        _ => None,
    }
}

impl std::error::Error for ClientError {}

impl From<io::Error> for ClientError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// A blocking stream, with or without TLS.
pub trait Socket: Read + Write {}
impl<T: Read + Write> Socket for T {}

/// A connection to one server.
pub struct Client {
    /// The stream, for pipelines and links.
    pub socket: BufReader<Box<dyn Socket>>,
}

impl Client {
    /// Connects to a server, with TLS if there is a folder with certificates. Logs in if there is a
    /// password.
    pub fn connect(
        server: &str,
        certificates: Option<&Path>,
        password: Option<&str>,
    ) -> Result<Self, ClientError> {
        Self::with_timeout(server, certificates, password, TIMEOUT)
    }

    /// Like [`connect`](Self::connect), with another limit for each read and write.
    pub fn with_timeout(
        server: &str,
        certificates: Option<&Path>,
        password: Option<&str>,
        timeout: Duration,
    ) -> Result<Self, ClientError> {
        let socket = open(server, timeout)?;
        let socket: Box<dyn Socket> = match certificates {
            Some(folder) => Box::new(
                runtime::connect_client(folder, socket).map_err(ClientError::Certificates)?,
            ),
            None => Box::new(socket),
        };
        let mut client = Self { socket: BufReader::new(socket) };
        if let Some(password) = password {
            client.command(&["AUTH", password])?;
        }
        Ok(client)
    }

    /// Sends a command. Returns the text, number or bytes in the answer, or `None` if the answer is
    /// null.
    pub fn command(&mut self, words: &[&str]) -> Result<Option<Vec<u8>>, ClientError> {
        self.send(words)?;
        self.answer()
    }

    /// Sends a command without waiting for its [answer](Self::answer).
    pub fn send(&mut self, words: &[&str]) -> io::Result<()> {
        let mut command = Writer::default();
        command.bulks(words);
        self.socket.get_mut().write_all(&command.output)
    }

    /// Waits for the next answer, and returns it as [`command`](Self::command) does.
    pub fn answer(&mut self) -> Result<Option<Vec<u8>>, ClientError> {
        // Errors quote the first line, even if it isn't RESP.
        let mut line = String::new();
        if self.socket.read_line(&mut line)? == 0 {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, CLOSED).into());
        }
        let line = line.trim_end();
        if !line.starts_with(['+', ':', '$']) {
            return Err(ClientError::from_line(line));
        }
        let first = format!("{line}\r\n");
        match read_reply(&mut first.as_bytes().chain(&mut self.socket), LIMITS) {
            Ok(Value::Null) => Ok(None),
            Ok(Value::Bytes(bytes)) => Ok(Some(bytes)),
            Ok(Value::Status(text)) => Ok(Some(text.into())),
            Ok(Value::Integer(number)) => Ok(Some(number.to_string().into())),
            // The text of `read_exact` speaks of a buffer. An error of TLS keeps its own text.
            Err(ReadError::Io(error))
                if error.kind() == ErrorKind::UnexpectedEof && error.get_ref().is_none() =>
            {
                Err(ClientError::Io(ErrorKind::UnexpectedEof.into()))
            }
            Err(ReadError::Io(error)) => Err(error.into()),
            _ => Err(ClientError::from_line(line)),
        }
    }
}

/// Opens a socket with this limit for each read and write.
pub fn open(server: &str, timeout: Duration) -> io::Result<TcpStream> {
    let socket = connect_to_any(server)?;
    socket.set_nodelay(true)?;
    socket.set_write_timeout(Some(timeout))?;
    socket.set_read_timeout(Some(timeout))?;
    Ok(socket)
}

/// Connects to the first address of a host that answers. `localhost` can be `::1` and `127.0.0.1`.
fn connect_to_any(server: &str) -> io::Result<TcpStream> {
    let mut result = Err(ErrorKind::NotFound.into());
    for address in server.to_socket_addrs()? {
        result = TcpStream::connect_timeout(&address, TIMEOUT);
        if result.is_ok() {
            break;
        }
    }
    result
}
