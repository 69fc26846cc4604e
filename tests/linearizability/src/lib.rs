//! Checks whether a recorded history is linearizable.
//!
//! Let clients use your system, record what they called and what was returned, and check this
//! history with this crate. A history is *linearizable* if every operation can have taken effect at
//! one instant between its call and its return, as if there were a single copy of the service.
//!
//! # Check your own system
//!
//! Write down what a single copy of your service does, as a [`Model`]:
//!
//! ```
//! use linearizability::{DEFAULT_LIMIT, History, Model, Verdict, check};
//!
//! /// A counter that starts at 0.
//! struct Counter;
//!
//! #[derive(Debug)]
//! enum Op { Read, Increment }
//!
//! impl Model for Counter {
//!     type Op = Op;
//!     type Ret = u32;
//!     type State = u32;
//!
//!     fn initial(&self) -> u32 { 0 }
//!
//!     // Returns the next state, or `None` if `op` can't return `ret` in this state.
//!     fn step(&self, state: &u32, op: &Op, ret: Option<&u32>) -> Option<u32> {
//!         let next = match op { Op::Read => *state, Op::Increment => state + 1 };
//!         ret.is_none_or(|ret| *ret == next).then_some(next)
//!     }
//! }
//!
//! let mut history = History::default();
//! let increment = history.call(1, Op::Increment); // client 1 sends its request
//! let read = history.call(2, Op::Read);
//! history.finish(read, 1); // client 2 has its answer
//! history.finish(increment, 1);
//! let report = check(&Counter, history.operations(), DEFAULT_LIMIT);
//! assert_eq!(report.verdict, Verdict::Linearizable);
//!
//! let read = history.call(2, Op::Read);
//! history.finish(read, 0); // the increment is lost
//! let report = check(&Counter, history.operations(), DEFAULT_LIMIT);
//! let Verdict::NotLinearizable(violation) = report.verdict else { panic!("{report:?}") };
//! println!("{violation}");
//! assert_eq!(violation.operation, 2);
//! ```
//!
//! Clients on several threads can share the [`History`] in a `Mutex`. If you have timestamps
//! already, build each [`Operation`] from them.
//!
//! # Check a key/value store
//!
//! The model for get, put and append is included, with a faster check:
//!
//! ```
//! use linearizability::{DEFAULT_LIMIT, KvOp, Operation, Verdict, check_kv};
//!
//! let history = [
//!     // client, operation, time of the call, time of the return, answer
//!     Operation::completed(1, KvOp::put("k", "a"), 1, 4, String::new()),
//!     Operation::completed(2, KvOp::get("k"), 2, 3, "a".to_string()),
//!     Operation::open(1, KvOp::append("k", "b"), 5), // never returned
//!     Operation::completed(2, KvOp::get("k"), 6, 7, "ab".to_string()),
//! ];
//! assert_eq!(check_kv(&history, DEFAULT_LIMIT).verdict, Verdict::Linearizable);
//! ```
//!
//! # Check a file
//!
//! Systems in other languages can write their history as lines of JSON:
//!
//! ```
//! use linearizability::{DEFAULT_LIMIT, Kv, Verdict, check_kv, from_json_lines, html};
//!
//! let file = br#"
//! {"client": 1, "op": "append", "key": "k", "value": "x", "call": 1, "return": 3}
//! {"client": 2, "op": "get", "key": "k", "output": "x", "call": 2, "return": 4}
//! {"client": 2, "op": "get", "key": "k", "output": "", "call": 5, "return": 6}
//! {"client": 1, "op": "put", "key": "k", "value": "y", "call": 7, "return": null}
//! "#;
//! let history = from_json_lines(file)?;
//! if let Verdict::NotLinearizable(violation) = check_kv(&history, DEFAULT_LIMIT).verdict {
//!     eprintln!("{violation}");
//!     let page = html(&Kv, &history, &violation); // a timeline for the browser
//! #   assert!(page.contains("<html") && violation.operation == 2);
//! }
//! # Ok::<(), linearizability::BadLine>(())
//! ```
//!
//! The command `lab check-history` checks such a file.
//!
//! # Methods
//!
//! The crate has two methods. Both are exact: a verdict is never wrong. A [`Report`] says how many
//! parts of the history, such as keys, each method has checked.
//!
//! - **Search** (`search.rs`) tries orders of the operations, for any [`Model`]. In general the
//!   problem is NP-complete. The search is fast if few operations overlap or if answers leave few
//!   possible orders. Otherwise it may reach its limit, and the verdict is [`Verdict::Undecided`].
//!   Equal writes that never returned cost little, if the model tells which are equal; see
//!   [`Model::effect`]. A read of a value that was never written needs no search.
//! - **Decoding** (`decode.rs`) needs no search and takes little more time than reading the
//!   history. It handles gets, puts and appends on a key if no written value is empty or a prefix
//!   of another. Then each get's answer shows which writes produced it, in order. So let your
//!   clients write unique values that end with a separator, such as `1.17|`.
//!
//! [`check_kv`] uses decoding for each key where it is possible, and search for the others.
//! [`check`] always uses search. Searches start with a low limit and raise it in steps, so that a
//! violation in one part is found before the search of another part takes long.

mod decode;
mod history;
mod html;
mod json;
mod kv;
mod model;
mod order;
mod register;
mod search;
mod text;
mod violation;
mod visible;

pub use history::{History, Operation, OperationId};
pub use html::{escape, html};
pub use json::{BadLine, from_json_lines, to_json_lines};
pub use kv::{Kv, KvOp, KvOperation, KvState};
pub use model::Model;
pub use register::{CasRegister, RegisterOp, RegisterOperation, RegisterRet};
pub use violation::{Reason, Violation};

use model::{ModelRules, OperationOf};
use search::{Found, Limit};
use std::fmt;
use visible::VisibleKv;

/// The style sheet of the pages that [`html()`] writes, for other pages in the same style.
pub const PAGE_STYLE: &str = include_str!("style.css");

/// A good limit for a search, in positions. A position is a set of applied operations and the state
/// after them. Reaching the limit takes some seconds and a few gigabytes of memory, and more if
/// many operations overlap.
pub const DEFAULT_LIMIT: u64 = 2_000_000;

/// Whether a history is linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history is linearizable.
    Linearizable,
    /// The history is not linearizable.
    NotLinearizable(Violation),
    /// Unknown: the search reached its limit.
    Undecided(Undecided),
}

/// How far a search got before it reached its limit.
///
/// Try a higher limit, or a history in which fewer operations overlap or never return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecided {
    /// The part of the model that was searched, such as a key; see [`Model::part`].
    pub part: String,
    /// The limit, in positions.
    pub limit: u64,
    /// The number of completed operations in the longest valid order found.
    pub ordered: usize,
    /// The number of completed operations in this part.
    pub operations: usize,
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { part, limit, ordered, operations } = self;
        write!(f, "undecided: the search reached its limit of {limit} positions")?;
        if !part.is_empty() {
            write!(f, " in the operations on {}", kv::short(part))?;
        }
        write!(f, "; the longest valid order has {ordered} of {operations} operations")
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The verdict on the whole history. If several parts have a violation, this is the one that was
    /// found first. If no part has one, this is the first undecided part by name.
    pub verdict: Verdict,
    /// The number of parts, such as keys, that were checked by decoding.
    pub decoded: usize,
    /// The number of parts that were checked by search.
    pub searched: usize,
    /// The number of positions that the searches visited. Hard parts are searched several times,
    /// each time with a higher limit.
    pub positions: u64,
}

/// Checks a history by search, visiting at most `limit` positions for each part of the model.
///
/// [`DEFAULT_LIMIT`] is a good limit. The operations can be in any order.
///
/// # Panics
/// If an operation returns before it is called, or if there are more than four billion operations.
pub fn check<M: Model>(model: &M, history: &[OperationOf<M>], limit: u64) -> Report {
    check_until(model, history, limit, || false)
}

/// Checks a history of a key/value store: by decoding where possible, otherwise by search.
///
/// `limit` applies to the search of each key, as in [`check`].
///
/// # Panics
/// In the same cases as [`check`].
pub fn check_kv(history: &[KvOperation], limit: u64) -> Report {
    check_kv_until(history, limit, || false)
}

/// Like [`check`], but also gives up when `is_over` returns true.
///
/// It is called about every thousand steps of a search, for example to look at a clock. Then [`Undecided::limit`] is
/// the number of positions visited until then.
///
/// # Panics
/// In the same cases as [`check`].
pub fn check_until<M: Model>(
    model: &M,
    history: &[OperationOf<M>],
    limit: u64,
    is_over: impl Fn() -> bool,
) -> Report {
    let search = |members: &[u32], limit: Limit<'_>| {
        search::search(&ModelRules::new(model, history, members), times(history, members), limit)
    };
    let limit = Limit { positions: limit, is_over: &is_over };
    check_parts(model, history, limit, |_| None, search)
}

/// Like [`check_kv`], but also gives up when `is_over` returns true, as in [`check_until`].
///
/// # Panics
/// In the same cases as [`check`].
pub fn check_kv_until(history: &[KvOperation], limit: u64, is_over: impl Fn() -> bool) -> Report {
    let decode = |members: &[u32]| decode::decode(history, members);
    let search = |members: &[u32], limit: Limit<'_>| {
        search::search(&VisibleKv::new(history, members), times(history, members), limit)
    };
    check_parts(&Kv, history, Limit { positions: limit, is_over: &is_over }, decode, search)
}

fn times<O, R>(history: &[Operation<O, R>], members: &[u32]) -> Vec<search::Times> {
    let times = |place: &u32| {
        let it = &history[*place as usize];
        (*place, it.call, it.returned())
    };
    members.iter().map(times).collect()
}

/// Checks each part with `decode`, or with `search` if that returns `None`.
fn check_parts<M: Model>(
    model: &M,
    history: &[OperationOf<M>],
    limit: Limit<'_>,
    decode: impl Fn(&[u32]) -> Option<Result<(), Violation>>,
    search: impl Fn(&[u32], Limit<'_>) -> (Found, u64),
) -> Report {
    assert!(u32::try_from(history.len()).is_ok(), "{} operations are too many", history.len());
    for (place, operation) in history.iter().enumerate() {
        let (call, returned) = (operation.call, operation.returned_or_never());
        assert!(call <= returned, "#{} is called at {call} and returns at {returned}", place + 1);
    }
    let mut report =
        Report { verdict: Verdict::Linearizable, decoded: 0, searched: 0, positions: 0 };
    let mut parts = Vec::new();
    for (name, members) in model::parts(model, history) {
        let Some(decoded) = decode(&members) else {
            parts.push((name, members));
            continue;
        };
        report.decoded += 1;
        if let Err(violation) = decoded {
            report.verdict = Verdict::NotLinearizable(violation);
            return report;
        }
    }
    // Search all parts with a low limit first. So a part that is hard to search doesn't delay the
    // violation in another one.
    let first = limit.positions.min(1_000.max(2 * history.len() as u64));
    let mut round = Limit { positions: first, ..limit };
    loop {
        report.verdict = Verdict::Linearizable;
        let mut hard = Vec::new();
        for (number, (name, members)) in (1..).zip(parts) {
            report.searched = report.searched.max(number);
            let (found, positions) = search(&members, round);
            report.positions += positions;
            match found {
                Found::Order => {}
                Found::NoOrder(reason, deepest) => {
                    let violation = Violation::found(model, history, &members, reason, deepest);
                    report.verdict = Verdict::NotLinearizable(violation);
                    return report;
                }
                Found::Limit(deepest) => {
                    if hard.is_empty() {
                        let has_returned = |place: &usize| history[*place].end.is_some();
                        let members = members.iter().map(|place| *place as usize);
                        report.verdict = Verdict::Undecided(Undecided {
                            part: name.to_string(),
                            limit: positions,
                            ordered: deepest.order.iter().filter(|it| has_returned(it)).count(),
                            operations: members.filter(has_returned).count(),
                        });
                    }
                    if (limit.is_over)() {
                        return report;
                    }
                    hard.push((name, members));
                }
            }
        }
        if hard.is_empty() || round.positions == limit.positions {
            return report;
        }
        parts = hard;
        round.positions = limit.positions.min(round.positions.saturating_mul(10));
    }
}
