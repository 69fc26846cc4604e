//! `SCAN` and `RANDOMKEY` don't read at one moment, nor does `KEYS` in a split database. But a key
//! that they return has existed at some moment, and one that they leave out has been missing at
//! some moment. So each becomes an `EXISTS` for each key. For any other `KEYS`, these are one
//! operation.

use super::refusals::WRONG;
use super::{Facts, Op};
use crate::history::{Failure, Request};
use crate::model::{Action, Spec, Step, integer, matches};
use crate::reply::Reply;
use crate::words::is;
use labgob::Bytes;
use labrpc::SimTime;
use std::collections::{BTreeMap, BTreeSet};

const MAX_PATTERN: usize = 1 << 10;

/// The scans of a connection, by their next cursors.
#[derive(Default)]
pub(crate) struct Pages(BTreeMap<Bytes, Scan>);

#[derive(Clone)]
struct Scan {
    began: SimTime,
    /// The keys that match each pattern so far, and that no page has had.
    missing: BTreeSet<Bytes>,
    found: BTreeSet<Bytes>,
}

impl Pages {
    /// Adds the reads for an answered command. They get the times of `op`.
    pub(super) fn read(
        &mut self,
        facts: &Facts<'_>,
        request: &Request,
        op: &Op,
        ops: &mut Vec<Op>,
    ) -> Result<(), Failure> {
        let (words, reply) = (&request.words, request.reply().expect("it is answered"));
        let is_scan = is(&words[0], "SCAN");
        let option = |name| words.windows(2).skip(2).find(|it| is(&it[0], name)).map(|it| &it[1]);
        let pattern = if is_scan { option("MATCH") } else { words.get(1) };
        let pattern = pattern.map_or(&b"*"[..], |pattern| &pattern[..]);
        let wrong = |why| Err(request.failure(WRONG, why));
        let cursor = words.get(1).filter(|cursor| is_scan && cursor[..] != *b"0");
        let earlier = cursor.map(|cursor| self.0.get(cursor));
        let size = || facts.keys.iter().map(|key| key.len() + 64).sum::<usize>();
        let (keys, next) = match reply {
            _ if pattern.len() > MAX_PATTERN && reply.is_error("ERR the pattern") => return Ok(()),
            _ if option("COUNT").is_some_and(|count| integer(count).unwrap_or(0) < 1) => {
                return if reply.is_error("ERR") { Ok(()) } else { wrong("the count is invalid") };
            }
            _ if reply.is_error("ERR too many keys") && size() > 16 << 20 => return Ok(()),
            // The first join ends all scans.
            _ if reply.is_error("ERR cursor")
                && earlier
                    .is_some_and(|it| it.is_none() || facts.case.joined < facts.case.groups) =>
            {
                return Ok(());
            }
            Reply::Array(page) if is_scan => match &page[..] {
                [Reply::Bulk(next), Reply::Array(keys)] => (&keys[..], Some(&next[..])),
                _ => return wrong("expected a cursor and keys"),
            },
            Reply::Array(keys) if words.len() == 2 => (&keys[..], Some(&b"0"[..])),
            Reply::Bulk(_) if words.len() == 1 => (std::slice::from_ref(reply), None),
            Reply::Null if words.len() == 1 => (&[][..], Some(&b"0"[..])),
            _ => return wrong("expected keys"),
        };
        let mut scan = earlier.flatten().cloned().unwrap_or_else(|| Scan {
            began: op.sent,
            missing: if cursor.is_none() { facts.keys.clone() } else { BTreeSet::new() },
            found: BTreeSet::new(),
        });
        let first_op = ops.len();
        for key in keys {
            let Reply::Bulk(key) = key else { return wrong("expected keys") };
            if !matches(pattern, key) || !scan.found.insert(key.clone()) {
                return wrong("a key doesn't match, or comes twice");
            }
            ops.push(exists(op, key, true));
        }
        scan.missing.retain(|key| matches(pattern, key) && !scan.found.contains(key));
        match next {
            Some(b"0") => {
                let place = op.place.filter(|_| cursor.is_none());
                let whole = Op { place, began: scan.began, sent: scan.began, ..op.clone() };
                ops.extend(scan.missing.iter().map(|key| exists(&whole, key, false)));
            }
            Some(next) => drop(self.0.insert(next.into(), scan)),
            None => {}
        }
        if is(&words[0], "KEYS") && !facts.may_split {
            let steps = ops.drain(first_op..).flat_map(|it| match it.action {
                Action::Commands(_, steps) => steps,
                _ => unreachable!("each is an EXISTS"),
            });
            let action = Action::Commands(Vec::new(), steps.collect());
            ops.push(Op { action, ..*op });
        }
        Ok(())
    }
}

fn exists(op: &Op, key: &Bytes, exists: bool) -> Op {
    let words = vec!["EXISTS".into(), key.clone()];
    let spec = Spec::find(&words).expect("the model knows it");
    let step = Step { spec, words, reply: exists.into(), is_optional: false };
    Op { action: Action::Commands(Vec::new(), vec![step]), ..*op }
}
