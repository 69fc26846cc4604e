//! How servers of different groups, and commands such as `kvraft join`, speak with a server.
//!
//! They connect to its port for clients, log in, and send the command [`COMMAND`]. After its
//! answer, both sides send only *frames*: a length (4 bytes, little-endian), and then a [request or
//! a reply](kvraft_store::sharding::Request). Replies can come in any order.

use kvraft_host::operator::client::ClientError;
use kvraft_host::resp::ErrorReply;
use kvraft_redis::Limits;
use kvraft_store::MAX_COMMAND;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The command that turns a client's connection into a link.
pub const COMMAND: &str = "GROUPLINK";

/// How much longer than its command a frame can be.
pub(crate) const MAX_OVERHEAD: usize = 1 << 20;

/// The largest length of a frame, unless it is for a whole database.
pub const MAX_FRAME: usize = MAX_COMMAND + MAX_OVERHEAD;

/// The largest length of any frame. In a whole database, commands, replies and values have the
/// limits of the options.
pub(crate) const MAX_LONG_FRAME: usize = *Limits::SIZE_RANGE.end() + MAX_FRAME;

/// How much memory for input is kept between frames.
const KEPT_BYTES: usize = 64 << 10;

/// How much memory a frame gets before its bytes are there. A parcel fits, so it is not copied
/// while it grows.
const RESERVED_BYTES: usize = 2 << 20;

/// Appends a frame.
pub fn write_frame(message: &impl Serialize, output: &mut Vec<u8>) {
    let start = output.len();
    output.reserve(4 + labgob::encoded_len(message));
    output.extend([0; 4]);
    labgob::encode_into(message, output);
    let length = (output.len() - start - 4) as u32;
    output[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

/// Splits bytes into frames.
///
/// ```
/// use kvraft_server::link::{Frames, MAX_FRAME, write_frame};
///
/// let (mut bytes, mut frames) = (Vec::new(), Frames::default());
/// write_frame(&"hello", &mut bytes);
/// frames.receive(&bytes[..7]);
/// assert_eq!(frames.next::<String>(MAX_FRAME), Ok(None));
/// frames.receive(&bytes[7..]);
/// assert_eq!(frames.next(MAX_FRAME), Ok(Some("hello".to_string())));
/// ```
#[derive(Debug, Default)]
pub struct Frames {
    input: Vec<u8>,
    /// Where the next frame begins.
    start: usize,
}

impl Frames {
    /// Adds bytes that have arrived.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
    }

    /// Returns how many bytes wait.
    pub(crate) fn unread(&self) -> usize {
        self.input.len() - self.start
    }

    /// Returns the next message, or `None` if it isn't complete yet.
    ///
    /// # Errors
    /// If the frame is longer than `limit`, or has no such message.
    pub fn next<T: DeserializeOwned>(&mut self, limit: usize) -> Result<Option<T>, String> {
        let mut missing = 0;
        if let Some((length, rest)) = self.input[self.start..].split_first_chunk() {
            let length = u32::from_le_bytes(*length) as usize;
            if length > limit {
                return Err(format!("a message has {length} bytes, but the limit is {limit}"));
            }
            if let Some(frame) = rest.get(..length) {
                self.start += 4 + length;
                let message = labgob::internal::decode_long(frame).map(Some);
                return message.map_err(|error| format!("a message can't be decoded: {error}"));
            }
            missing = length.min(RESERVED_BYTES).saturating_sub(rest.len());
        }
        self.input.drain(..std::mem::take(&mut self.start));
        self.input.reserve(missing);
        if self.input.is_empty() {
            self.input.shrink_to(KEPT_BYTES);
        }
        Ok(None)
    }
}

/// Explains why a server has refused a link. `answer` is the line with its error.
pub fn explain(answer: &str) -> String {
    match ErrorReply::parse_line(answer) {
        // This byte begins a TLS alert.
        _ if answer.starts_with('\x15') => {
            "it uses TLS: all groups need certificates, or none".into()
        }
        Some(ErrorReply::NoLogin | ErrorReply::WrongPassword | ErrorReply::NeedlessPassword) => {
            "its password differs: all groups need the same one".into()
        }
        Some(error) if error.is_denied() => ClientError::NeedsAdmin.to_string(),
        Some(error) if error.is_unknown_command() => "its program knows no groups".into(),
        _ => format!("{:.200}", answer.trim_start_matches('-').escape_debug().to_string()),
    }
}
