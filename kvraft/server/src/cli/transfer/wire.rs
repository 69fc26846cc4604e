//! Pipelines of commands with any bytes, and their nested replies.

use crate::admin::client::{Info, parse_info};
use kvraft_host::operator::client::{CLOSED, Client};
use kvraft_host::resp::{ErrorReply, ReadError, ReadLimits, Value, Writer, read_reply};
use std::io::{self, BufRead, ErrorKind, Write};

/// No reply that is asked for has more levels of arrays.
const MAX_DEPTH: usize = 8;

const MAX_LINE: u64 = 1 << 20;

pub(crate) type Command = Vec<Vec<u8>>;

/// Makes a [`Command`] from texts and bytes.
macro_rules! command {
    ($($word:expr),* $(,)?) => { vec![$(AsRef::<[u8]>::as_ref(&$word).to_vec()),*] };
}
pub(super) use command;

#[derive(PartialEq)]
pub(crate) enum Reply {
    Null,
    /// A status, a number or a value. A value that is too long for the store is cut, and stays too
    /// long.
    Bytes(Vec<u8>),
    Error(String),
    Array(Vec<Reply>),
}

impl Reply {
    pub(crate) fn bytes(&self) -> &[u8] {
        if let Self::Bytes(bytes) = self { bytes } else { &[] }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(self.bytes()).into()
    }

    /// Returns about how many bytes the server has sent for it.
    pub(crate) fn size(&self) -> u64 {
        16 + self.bytes().len() as u64 + self.items().iter().map(Self::size).sum::<u64>()
    }

    /// Returns a number unless it is negative.
    pub(crate) fn number(&self) -> Option<u64> {
        str::from_utf8(self.bytes()).ok()?.parse().ok()
    }

    pub(crate) fn items(&self) -> &[Self] {
        if let Self::Array(items) = self { items } else { &[] }
    }

    pub(crate) fn at(&self, index: usize) -> &Self {
        self.items().get(index).unwrap_or(&Self::Null)
    }

    /// Returns the value after a name, in an array of names and values.
    pub(crate) fn field(&self, name: &str) -> &Self {
        let (pairs, _) = self.items().as_chunks();
        let pair = pairs.iter().find(|[found, _]| found.bytes() == name.as_bytes());
        pair.map_or(&Self::Null, |[_, value]| value)
    }

    pub(crate) fn error(&self) -> Option<&str> {
        if let Self::Error(error) = self { Some(error) } else { None }
    }

    /// Returns the error if it is one that clients act on.
    pub(crate) fn known_error(&self) -> Option<ErrorReply> {
        ErrorReply::parse(self.error()?)
    }

    pub(crate) fn needs_login(&self) -> bool {
        self.known_error().is_some_and(ErrorReply::needs_login)
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.known_error().is_some_and(ErrorReply::is_denied)
    }

    /// Returns the code of an error, which is its first word.
    pub(crate) fn code(&self) -> Option<&str> {
        self.error()?.split(' ').next()
    }

    pub(crate) fn info(&self) -> Info {
        parse_info(self.bytes())
    }
}

impl From<Value> for Reply {
    fn from(value: Value) -> Self {
        match value {
            Value::Integer(number) => Self::Bytes(number.to_string().into()),
            Value::Bytes(bytes) => Self::Bytes(bytes),
            Value::Status(text) => Self::Bytes(text.into()),
            Value::Error(text) => Self::Error(text),
            Value::Array(values) => Self::Array(values.into_iter().map(Self::from).collect()),
            _ => Self::Null,
        }
    }
}

impl AsRef<[u8]> for Reply {
    fn as_ref(&self) -> &[u8] {
        self.bytes()
    }
}

/// Returns how many bytes some words have.
pub(crate) fn size(words: &[impl AsRef<[u8]>]) -> usize {
    words.iter().map(|it| it.as_ref().len()).sum()
}

/// Sends commands together, and returns a reply for each. Cuts values after `max_value + 1` bytes.
pub(crate) fn exchange(
    client: &mut Client,
    commands: &[Command],
    max_value: usize,
) -> io::Result<Vec<Reply>> {
    let mut writer = Writer::default();
    for command in commands {
        writer.bulks(command);
    }
    let sent = client.socket.get_mut().write_all(&writer.output);
    sent.and_then(|()| commands.iter().map(|_| read(&mut client.socket, max_value)).collect())
        .map_err(|error| {
            if error.kind() == ErrorKind::WouldBlock { ErrorKind::TimedOut.into() } else { error }
        })
}

fn read(from: &mut impl BufRead, max_value: usize) -> io::Result<Reply> {
    let limits = ReadLimits {
        depth: MAX_DEPTH,
        line: MAX_LINE,
        length: u32::MAX as usize,
        truncate_at: max_value + 1,
    };
    match read_reply(from, limits) {
        Ok(value) => Ok(value.into()),
        Err(ReadError::IncompleteLine) => Err(io::Error::new(ErrorKind::UnexpectedEof, CLOSED)),
        Err(ReadError::Invalid) => {
            Err(io::Error::other("it uses TLS, or doesn't speak the Redis protocol"))
        }
        Err(ReadError::Io(error)) => Err(error),
    }
}
