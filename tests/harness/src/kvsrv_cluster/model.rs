//! The model against which the histories of clients are checked.

use kvraft::kv;
use kvsrv::{Op, Reply};
use linearizability::Model;
use std::borrow::Cow;
use std::fmt;

/// The largest number of characters to show of a value.
const MAX_SHOWN: usize = 60;

/// An operation of a store with versions, or of one without.
#[derive(Clone)]
pub(crate) enum Call {
    Versioned(Op),
    Plain(kv::Op),
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Versioned(op) => op.fmt(f),
            Self::Plain(op) => op.fmt(f),
        }
    }
}

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Returned {
    Versioned(Reply),
    Plain(String),
}

/// A value and a version for each key. Unlike the model of the Go tests, it checks the versions that gets return, and tells
/// a missing key from a wrong version.
pub(crate) struct Register;

impl Model for Register {
    type Op = Call;
    type Ret = Returned;
    type State = (String, u64);

    fn initial(&self) -> (String, u64) {
        (String::new(), 0)
    }

    fn step(
        &self,
        state: &(String, u64),
        call: &Call,
        ret: Option<&Returned>,
    ) -> Option<(String, u64)> {
        let (now, at) = (&state.0, state.1);
        let reply = match ret {
            Some(Returned::Versioned(reply)) => Some(reply),
            _ => None,
        };
        let is_old_value = || !matches!(ret, Some(Returned::Plain(text)) if text != now);
        match call {
            Call::Versioned(Op::Get { .. }) => {
                let is_right = reply.is_none_or(|reply| match reply {
                    Reply::Value { value, version } => at > 0 && (value, *version) == (now, at),
                    other => at == 0 && *other == Reply::NoKey,
                });
                is_right.then(|| state.clone())
            }
            // A put with `Maybe` that changed nothing has met another version, so it has a place in the order too.
            Call::Versioned(Op::Put { value, version, .. }) => match reply {
                None | Some(Reply::Ok | Reply::Maybe) if *version == at => {
                    Some((value.clone(), at + 1))
                }
                Some(Reply::WrongVersion | Reply::Maybe) if *version != at && at > 0 => {
                    Some(state.clone())
                }
                Some(Reply::NoKey) if *version != at && at == 0 => Some(state.clone()),
                // A put without a reply needs no place in the order unless it takes effect.
                _ => None,
            },
            Call::Plain(kv::Op::Get { .. }) => is_old_value().then(|| state.clone()),
            Call::Plain(kv::Op::Put { value, .. }) => Some((value.clone(), 0)),
            Call::Plain(kv::Op::Append { value, .. }) => {
                is_old_value().then(|| (now.clone() + value, 0))
            }
        }
    }

    fn part<'a>(&self, call: &'a Call) -> Cow<'a, str> {
        Cow::Borrowed(match call {
            Call::Versioned(op) => op.key(),
            Call::Plain(op) => op.key(),
        })
    }

    fn is_read(&self, call: &Call, ret: Option<&Returned>) -> bool {
        matches!(call, Call::Versioned(Op::Get { .. }) | Call::Plain(kv::Op::Get { .. }))
            || matches!(ret, Some(Returned::Versioned(Reply::WrongVersion | Reply::NoKey)))
    }

    fn describe(&self, call: &Call, ret: Option<&Returned>) -> String {
        let asked = match call {
            Call::Versioned(Op::Get { .. }) | Call::Plain(kv::Op::Get { .. }) => "get".to_string(),
            Call::Versioned(Op::Put { value, version, .. }) => {
                format!("put({}, version {version})", short(value))
            }
            Call::Plain(kv::Op::Put { value, .. }) => return format!("put({})", short(value)),
            Call::Plain(kv::Op::Append { value, .. }) => format!("append({})", short(value)),
        };
        match ret {
            None => asked,
            Some(Returned::Plain(value)) => format!("{asked} -> {}", short(value)),
            Some(Returned::Versioned(Reply::Value { value, version })) => {
                format!("{asked} -> {}, version {version}", short(value))
            }
            Some(Returned::Versioned(reply)) => format!("{asked} -> {reply:?}"),
        }
    }

    fn describe_state(&self, (value, version): &(String, u64)) -> String {
        match version {
            0 => short(value),
            _ => format!("{}, version {version}", short(value)),
        }
    }
}

/// Quotes a value. Of a long one, shows the end, where appends differ.
fn short(value: &str) -> String {
    match value.char_indices().rev().nth(MAX_SHOWN) {
        Some((at, _)) => format!("…{:?}", &value[at..]),
        None => format!("{value:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use linearizability::{Operation, Verdict, check};

    /// Returns whether these operations of one client are linearizable.
    fn is_legal(calls: &[(Op, Reply)]) -> bool {
        let operation = |(at, (op, reply)): (u64, &(Op, Reply))| {
            let (call, ret) = (Call::Versioned(op.clone()), Returned::Versioned(reply.clone()));
            Operation::completed(1, call, 2 * at, 2 * at + 1, ret)
        };
        let history: Vec<_> = (0..).zip(calls).map(operation).collect();
        check(&Register, &history, 1_000).verdict == Verdict::Linearizable
    }

    #[test]
    fn versions_and_errors_count() {
        let put = |value, version, reply| (Op::put("k", value, version), reply);
        let get =
            |value: &str, version| (Op::get("k"), Reply::Value { value: value.into(), version });
        let first = || put("a", 0, Reply::Ok);
        assert!(is_legal(&[put("a", 1, Reply::NoKey), first(), put("b", 0, Reply::WrongVersion)]));
        assert!(is_legal(&[first(), put("b", 1, Reply::Maybe), get("b", 2)]));
        assert!(is_legal(&[first(), put("b", 0, Reply::Maybe), get("a", 1)]));
        for wrong in [
            get("a", 2),
            get("b", 1),
            (Op::get("k"), Reply::NoKey),
            put("b", 0, Reply::Ok),
            put("b", 0, Reply::NoKey),
            put("b", 1, Reply::WrongVersion),
        ] {
            assert!(!is_legal(&[first(), wrong.clone()]), "{wrong:?}");
        }
        assert!(!is_legal(&[put("a", 1, Reply::WrongVersion)]));
        assert!(!is_legal(&[put("a", 1, Reply::Maybe)]));
        assert!(!is_legal(&[get("", 0)]));
    }
}
