//! The Redis protocol, RESP: reads the commands that clients send, and writes the answers.

pub mod glob;
mod inline;
mod parser;
mod writer;

pub use parser::{Arguments, Copied, OVERHEAD, Parsed, Parser, ProtocolError, parse_integer};
pub use writer::Writer;

pub const SYNTAX_ERROR: &str = "ERR syntax error";

pub const WRONG_TYPE: &str = "WRONGTYPE Operation against a key holding the wrong kind of value";

pub const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";

pub const NOT_A_FLOAT: &str = "ERR value is not a valid float";

pub const OVERFLOW: &str = "ERR increment or decrement would overflow";

pub const INFINITE: &str = "ERR increment would produce NaN or Infinity";

pub const NO_SCRIPT: &str = "NOSCRIPT No matching script. Please use EVAL.";

pub const MISSING_KEYS: &str = "ERR Number of keys can't be greater than number of args";

/// Parses the number of keys of a script, which `rest` more words follow.
pub fn script_key_count(word: &[u8], rest: usize) -> Result<usize, &'static str> {
    let count = parse_integer(word).ok_or(NOT_AN_INTEGER)?;
    let count = usize::try_from(count).map_err(|_| "ERR Number of keys can't be negative")?;
    if count > rest { Err(MISSING_KEYS) } else { Ok(count) }
}

/// Returns whether a line with this first word belongs to an HTTP request. A web page can make a
/// browser send such a request to a server on the same machine, with commands in its body.
pub fn is_web_request(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}
