//! What nodes send to each other: the requests and replies of calls.

use crate::gob;
use labgob::Bytes;
use labrpc::{Kind, Wire};
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Message {
    Request {
        call: u64,
        method: String,
        arguments: Bytes,
    },
    Reply {
        call: u64,
        method: String,
        reply: Bytes,
    },
    /// The network tells the caller that it will get no reply.
    Failed {
        call: u64,
    },
}

impl Message {
    pub(crate) fn call(&self) -> u64 {
        let (Self::Request { call, .. } | Self::Reply { call, .. } | Self::Failed { call }) = self;
        *call
    }
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        if matches!(self, Self::Request { .. }) { Kind::Request } else { Kind::Reply }
    }
}

/// Drops the prefix `Raft.` from a method's name.
fn short(method: &str) -> &str {
    method.strip_prefix("Raft.").unwrap_or(method)
}

fn show(bytes: &[u8]) -> String {
    gob::show(bytes).unwrap_or_else(|| match str::from_utf8(bytes) {
        Ok(text) if !text.contains(char::is_control) => format!("{text:.1000}"),
        _ => format!("<{} bytes>", bytes.len()),
    })
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request { method, arguments, .. } => {
                write!(f, "{} {}", short(method), show(arguments))
            }
            Self::Reply { method, reply, .. } => {
                write!(f, "{}Reply {}", short(method), show(reply))
            }
            Self::Failed { .. } => f.write_str("Call returns false"),
        }
    }
}
