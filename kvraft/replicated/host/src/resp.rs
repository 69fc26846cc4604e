//! The Redis protocol, RESP, for servers and their clients.
//!
//! Users get the promised items through `replicated` and `kvraft-server`. The other items serve
//! the packages of this workspace, and may change.
//!
//! Each module uses only the modules below it:
//!
//! | module | contents |
//! |---|---|
//! | `error_reply` | an [`ErrorReply`] is an error that clients act on |
//! | `decoder` | the [`Decoder`] and [`read_reply`] split a server's bytes into replies |
//! | `value` | a [`Value`] is one reply |
//! | `parser` | the [`Parser`] splits a client's bytes into commands |
//! | `inline` | splits a command that was typed as a line |
//! | `writer` | the [`Writer`] encodes replies and commands |

mod decoder;
mod error_reply;
mod inline;
mod parser;
mod value;
mod writer;

pub use decoder::{Decoder, Invalid, ReadError, ReadLimits, read_reply};
pub use error_reply::ErrorReply;
pub use parser::{
    Arguments, Copied, OVERHEAD, Parsed, Parser, ProtocolError, awaited_argument,
    is_between_commands, parse_integer,
};
pub use value::Value;
pub use writer::Writer;

/// The error for an unknown or misplaced option.
pub const SYNTAX_ERROR: &str = "ERR syntax error";

/// The error for a word that [`parse_integer`] refuses.
pub const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";

/// Returns whether a line with this first word belongs to an HTTP request. A web page can make a
/// browser send such a request to a server on the same machine, with commands in its body.
pub fn is_web_request(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}
