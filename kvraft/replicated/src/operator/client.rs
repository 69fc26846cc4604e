//! A blocking client for the few Redis commands with which operators manage servers.

#![expect(clippy::disallowed_types, reason = "this client speaks with real servers")]

use crate::resp::Writer;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

/// How long a server may take for an answer.
const TIMEOUT: Duration = Duration::from_secs(1);

pub const CLOSED: &str = "the server has closed the connection";

pub trait Socket: Read + Write {}
impl<T: Read + Write> Socket for T {}

/// A connection to one server.
pub struct Client {
    pub socket: BufReader<Box<dyn Socket>>,
}

impl Client {
    /// Connects to a server, with TLS if there is a folder with certificates. Logs in if there is a password.
    pub fn connect(
        server: &str,
        certificates: Option<&Path>,
        password: Option<&str>,
    ) -> io::Result<Self> {
        Self::with_timeout(server, certificates, password, TIMEOUT)
    }

    /// Like [`connect`](Self::connect), with another limit for each read and write.
    pub fn with_timeout(
        server: &str,
        certificates: Option<&Path>,
        password: Option<&str>,
        timeout: Duration,
    ) -> io::Result<Self> {
        let socket = open(server, timeout)?;
        let socket: Box<dyn Socket> = match certificates {
            Some(folder) => {
                Box::new(runtime::connect_client(folder, socket).map_err(io::Error::other)?)
            }
            None => Box::new(socket),
        };
        let mut client = Self { socket: BufReader::new(socket) };
        if let Some(password) = password {
            client.command(&["AUTH", password])?;
        }
        Ok(client)
    }

    /// Sends a command. Returns the text, number or bytes in the answer, or `None` if the answer is null.
    pub fn command(&mut self, words: &[&str]) -> io::Result<Option<Vec<u8>>> {
        self.send(words).and_then(|()| self.answer())
    }

    pub fn send(&mut self, words: &[&str]) -> io::Result<()> {
        let mut command = Writer::default();
        command.bulks(words);
        self.socket.get_mut().write_all(&command.output)
    }

    pub fn answer(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut line = String::new();
        if self.socket.read_line(&mut line)? == 0 {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, CLOSED));
        }
        let line = line.trim_end();
        let Some(length) = line.strip_prefix('$') else {
            return match line.strip_prefix(['+', ':']) {
                Some(status) => Ok(Some(status.into())),
                None => Err(io::Error::other(match line {
                    // This byte begins a TLS alert.
                    line if line.starts_with('\x15') => "it uses TLS: add --certificates FOLDER",
                    line if line.starts_with("-NOAUTH") => {
                        "it needs a password: add --password-file FILE"
                    }
                    "-ERR max number of clients reached" => {
                        "it has as many clients as --max-clients allows: close one, or raise the limit"
                    }
                    line => line,
                })),
            };
        };
        if length == "-1" {
            return Ok(None);
        }
        let length: u64 = length.parse().map_err(io::Error::other)?;
        let mut bytes = Vec::new();
        self.socket.by_ref().take(length + 2).read_to_end(&mut bytes)?;
        if bytes.len() as u64 != length + 2 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        bytes.truncate(length as usize);
        Ok(Some(bytes))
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
