//! Explains why a history is not linearizable.

use super::Model;
use super::model::OperationOf;
use super::search::Deepest;
use std::fmt;

/// The kind of a violation.
///
/// A search finds only [`Reason::NoOrder`] and [`Reason::NeverWritten`]. The others come from decoding
/// a key of the key/value store.
///
/// ```
/// use linearizability::Reason;
/// assert_eq!(Reason::StaleRead.to_string(), "stale read");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// A read shows a value that was never written, or a get contains text that was never written.
    NeverWritten,
    /// A get returned before the write that it shows was called.
    ReadBeforeWrite,
    /// An append took effect twice.
    AppliedTwice,
    /// A put added its value to the old one instead of replacing it.
    PutAppended,
    /// Two gets show different appends at the same place of a value.
    DivergingReads,
    /// A get misses a write that had returned, or that another get had shown, before this get was
    /// called.
    StaleRead,
    /// A get shows two operations in the wrong order.
    WrongOrder,
    /// Two values must each have come before the other.
    Cycle,
    /// No order of the operations is valid.
    NoOrder,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NeverWritten => "never written",
            Self::ReadBeforeWrite => "read before write",
            Self::AppliedTwice => "applied twice",
            Self::PutAppended => "put appended",
            Self::DivergingReads => "diverging reads",
            Self::StaleRead => "stale read",
            Self::WrongOrder => "wrong order",
            Self::Cycle => "cycle",
            Self::NoOrder => "no valid order",
        })
    }
}

/// Explains why a history is not linearizable. [`Display`](fmt::Display) prints a full report.
///
/// A valid order exists for the history until just before `operation` returned, but not after that.
/// Operations are given by their indices in the history.
///
/// ```
/// use linearizability::{KvOp, Operation, Reason, Verdict, check_kv};
/// let history = [
///     Operation::completed(1, KvOp::append("k", "a"), 1, 2, String::new()),
///     Operation::completed(2, KvOp::get("k"), 3, 4, String::new()),
/// ];
/// let Verdict::NotLinearizable(violation) = check_kv(&history, 1_000).verdict else { panic!() };
/// assert_eq!((violation.reason, violation.operation), (Reason::StaleRead, 1));
/// assert_eq!((violation.witnesses.as_slice(), violation.order.as_slice()), (&[0][..], &[0][..]));
/// assert!(violation.explanation.contains("misses client 1's append \"a\""));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The part of the model, such as a key; see [`Model::part`].
    pub part: String,
    /// The kind of the violation.
    pub reason: Reason,
    /// The operation that doesn't fit into any order.
    pub operation: usize,
    /// At most four operations that conflict with `operation`, the most important first.
    pub witnesses: Vec<usize>,
    /// A valid order of all operations of this part that returned before `operation`. It may also
    /// contain operations that hadn't returned by then. For a value that was never written, a search
    /// doesn't always look for the whole order.
    pub order: Vec<usize>,
    /// The conflict in one or two sentences.
    pub explanation: String,
    /// The descriptions of `operation`, the witnesses and the end of `order`.
    lines: Lines,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Lines {
    operation: String,
    witnesses: Vec<String>,
    order: Vec<String>,
}

/// The number of operations that a report shows from the end of the valid order.
const SHOWN: usize = 5;

/// The largest number of witnesses for [`Reason::NoOrder`].
const WITNESSES: usize = 3;

impl Violation {
    pub(super) fn new<M: Model>(
        model: &M,
        history: &[OperationOf<M>],
        (reason, explanation): (Reason, String),
        (operation, mut witnesses): (usize, Vec<usize>),
        order: Vec<usize>,
    ) -> Self {
        let mut named = vec![operation];
        witnesses.retain(|witness| {
            let is_new = !named.contains(witness);
            named.push(*witness);
            is_new
        });
        let line = |place: &usize| line(model, history, *place);
        let lines = Lines {
            operation: line(&operation),
            witnesses: witnesses.iter().map(line).collect(),
            order: order[order.len().saturating_sub(SHOWN)..].iter().map(line).collect(),
        };
        let part = model.part(&history[operation].op).into_owned();
        Self { part, reason, operation, witnesses, order, explanation, lines }
    }

    /// Explains a search that found no order.
    pub(super) fn found<M: Model>(
        model: &M,
        history: &[OperationOf<M>],
        members: &[u32],
        reason: Reason,
        Deepest { order, blocked }: Deepest,
    ) -> Self {
        if reason == Reason::NeverWritten {
            let read = sentence(model, history, blocked);
            let explanation = format!("{read} shows a value that was never written");
            return Self::new(model, history, (reason, explanation), (blocked, vec![]), order);
        }
        let mut state = model.initial();
        let (mut writer, mut is_ordered) = (None, vec![false; history.len()]);
        for place in &order {
            is_ordered[*place] = true;
            let operation = &history[*place];
            let next = model.step(&state, &operation.op, operation.ret());
            let next = next.expect("the search made the same steps");
            if next != state {
                (state, writer) = (next, Some(*place));
            }
        }
        let at = history[blocked].returned_or_never();
        let may_conflict = |place: &usize| {
            let it = &history[*place];
            let is_unseen_read = it.end.is_none() && model.is_read(&it.op, None);
            *place != blocked && !is_ordered[*place] && it.call <= at && !is_unseen_read
        };
        let rivals = members.iter().map(|place| *place as usize).filter(may_conflict);
        let explanation = format!(
            "{} returned at {at}, but no order of the operations until then allows that; the \
             longest valid order leads to the state {}{}",
            sentence(model, history, blocked),
            model.describe_state(&state),
            writer
                .map(|place| format!(", after {}", sentence(model, history, place)))
                .unwrap_or_default(),
        );
        let witnesses = writer.into_iter().chain(rivals).take(WITNESSES).collect();
        Self::new(model, history, (reason, explanation), (blocked, witnesses), order)
    }
}

/// Describes an operation within a sentence, for example as `client 3's get -> "a"`.
pub(super) fn sentence<M: Model>(model: &M, history: &[OperationOf<M>], place: usize) -> String {
    let it = &history[place];
    format!("client {}'s {}", it.client, model.describe(&it.op, it.ret()))
}

/// Describes an operation in a line of its own, with its number and its times.
fn line<M: Model>(model: &M, history: &[OperationOf<M>], place: usize) -> String {
    let it = &history[place];
    let end = it.returned().map_or_else(|| "never".to_string(), |at| at.to_string());
    let what = model.describe(&it.op, it.ret());
    format!("#{} client {} [{}..{end}] {what}", place + 1, it.client, it.call)
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not linearizable ({})", self.reason)?;
        if !self.part.is_empty() {
            write!(f, " in the operations on {}", super::kv::short(&self.part))?;
        }
        writeln!(f, "\n  {}", self.explanation)?;
        writeln!(f, "does not fit into any order:\n  {}", self.lines.operation)?;
        if !self.lines.witnesses.is_empty() {
            writeln!(f, "conflicts with:")?;
        }
        self.lines.witnesses.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
        match (self.order.len(), self.lines.order.len()) {
            (0, _) => writeln!(f, "no operation returned before it"),
            (all, shown) if all == shown => writeln!(f, "valid order before it:"),
            (all, shown) => writeln!(f, "valid order before it (last {shown} of {all}):"),
        }?;
        self.lines.order.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}
