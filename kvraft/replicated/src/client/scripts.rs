//! The scripts that a clerk has loaded. Servers don't share them, and a clerk changes its server at
//! each move and each election. So it sends the text in place of the hash.

use super::commands::request_of;
use super::protocol::{Effect, Request};
use kvraft_host::resp::Value;
use std::collections::BTreeMap;

/// Further scripts aren't kept. A server has the same limit.
const MAX_BYTES: usize = 32 << 20;

#[derive(Default)]
pub(crate) struct Scripts {
    /// By their hashes.
    texts: BTreeMap<Vec<u8>, Vec<u8>>,
    bytes: usize,
}

impl Scripts {
    /// Follows `SCRIPT LOAD` and `SCRIPT FLUSH`.
    pub(crate) fn on_reply(&mut self, request: &Request, reply: &Value) {
        if request.effect != Effect::Idempotent {
            return;
        }
        match (&request.words()[..], reply) {
            ([_, verb, ..], _) if verb.eq_ignore_ascii_case(b"flush") => *self = Self::default(),
            ([_, verb, text], Value::Bytes(hash)) if verb.eq_ignore_ascii_case(b"load") => {
                let bytes = self.bytes + hash.len() + text.len();
                if bytes <= MAX_BYTES && self.texts.insert(hash.clone(), text.to_vec()).is_none() {
                    self.bytes = bytes;
                }
            }
            _ => {}
        }
    }

    /// Returns the `EVAL` for an `EVALSHA` whose script is known.
    pub(crate) fn expand(&self, request: &Request) -> Option<Request> {
        if !request.is_script || self.texts.is_empty() {
            return None;
        }
        let mut words = request.words();
        words[0] = match &words[0].to_ascii_lowercase()[..] {
            b"evalsha" => b"EVAL",
            b"evalsha_ro" => b"EVAL_RO",
            _ => return None,
        };
        words[1] = self.texts.get(&words.get(1)?.to_ascii_lowercase())?;
        request_of(&words).ok()
    }
}
