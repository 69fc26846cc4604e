//! The Redis protocol, RESP: reads the commands that clients send, and writes the answers.

mod inline;
mod parser;
mod writer;

pub use parser::{Arguments, Copied, OVERHEAD, Parsed, Parser, ProtocolError, parse_integer};
pub use writer::Writer;

pub const SYNTAX_ERROR: &str = "ERR syntax error";

pub const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";

/// Returns whether a line with this first word belongs to an HTTP request. A web page can make a
/// browser send such a request to a server on the same machine, with commands in its body.
pub fn is_web_request(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}
