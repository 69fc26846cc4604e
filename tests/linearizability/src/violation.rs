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
    templates: Templates,
    /// The name of the client of each operation in the history.
    pub(super) clients: Vec<String>,
}

/// In a template, the index of an operation between two of these stands for the name of its client.
/// Two in a row stand for the character itself.
const SLOT: &str = "\0";

/// The explanation, and the descriptions of the operation, the witnesses and the end of the order,
/// with [slots](SLOT) for the names of clients.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Templates {
    explanation: String,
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
        let templates = Templates {
            explanation,
            operation: line(&operation),
            witnesses: witnesses.iter().map(line).collect(),
            order: order[order.len().saturating_sub(SHOWN)..].iter().map(line).collect(),
        };
        let part = model.part(&history[operation].op).into_owned();
        let clients: Vec<String> = history.iter().map(|it| it.client.to_string()).collect();
        let explanation = fill(&templates.explanation, &clients);
        Self { part, reason, operation, witnesses, order, explanation, templates, clients }
    }

    /// Replaces the numbers of clients by names: in the explanation, the report and the
    /// [page](crate::html()). `name` gets the index of an operation.
    pub fn name_clients(&mut self, name: impl Fn(usize) -> String) {
        for (place, client) in self.clients.iter_mut().enumerate() {
            *client = name(place);
        }
        self.explanation = fill(&self.templates.explanation, &self.clients);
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
            literal(&model.describe_state(&state)),
            writer.map_or_default(|place| format!(", after {}", sentence(model, history, place))),
        );
        let witnesses = writer.into_iter().chain(rivals).take(WITNESSES).collect();
        Self::new(model, history, (reason, explanation), (blocked, witnesses), order)
    }
}

/// Returns a template without slots.
fn literal(text: &str) -> String {
    text.replace(SLOT, &SLOT.repeat(2))
}

/// Puts the names of clients into a template.
fn fill(template: &str, clients: &[String]) -> String {
    let mut text = String::new();
    for (position, piece) in template.split(SLOT).enumerate() {
        if position % 2 == 0 {
            text += piece;
        } else {
            text += piece.parse().map_or(SLOT, |place: usize| &clients[place]);
        }
    }
    text
}

/// Returns the template for an operation within a sentence, such as `client 3's get -> "a"`.
pub(super) fn sentence<M: Model>(model: &M, history: &[OperationOf<M>], place: usize) -> String {
    let it = &history[place];
    format!("client {SLOT}{place}{SLOT}'s {}", literal(&model.describe(&it.op, it.ret())))
}

/// Returns the template for an operation in a line of its own, with its number and its times.
fn line<M: Model>(model: &M, history: &[OperationOf<M>], place: usize) -> String {
    let it = &history[place];
    let end = it.returned().map_or_else(|| "never".to_string(), |at| at.to_string());
    let what = literal(&model.describe(&it.op, it.ret()));
    format!("#{} client {SLOT}{place}{SLOT} [{}..{end}] {what}", place + 1, it.call)
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "not linearizable ({})", self.reason)?;
        if !self.part.is_empty() {
            write!(f, " in the operations on {}", super::kv::short(&self.part))?;
        }
        writeln!(f, "\n  {}", self.explanation)?;
        writeln!(
            f,
            "does not fit into any order:\n  {}",
            fill(&self.templates.operation, &self.clients)
        )?;
        if !self.templates.witnesses.is_empty() {
            writeln!(f, "conflicts with:")?;
        }
        self.templates
            .witnesses
            .iter()
            .try_for_each(|line| writeln!(f, "  {}", fill(line, &self.clients)))?;
        match (self.order.len(), self.templates.order.len()) {
            (0, _) => writeln!(f, "no operation returned before it"),
            (all, shown) if all == shown => writeln!(f, "valid order before it:"),
            (all, shown) => writeln!(f, "valid order before it (last {shown} of {all}):"),
        }?;
        self.templates
            .order
            .iter()
            .try_for_each(|line| writeln!(f, "  {}", fill(line, &self.clients)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kv, KvOp, Operation, Verdict, check_kv, html};

    #[test]
    fn names_replace_the_numbers_of_clients_but_no_data() {
        let history = [
            Operation::completed(1, KvOp::append("k", "client 1"), 1, 2, String::new()),
            Operation::completed(1, KvOp::get("k"), 3, 4, String::new()),
        ];
        let Verdict::NotLinearizable(mut it) = check_kv(&history, 1_000).verdict else { panic!() };
        it.name_clients(|place| ["n5", "<n6>"][place].to_string());
        let text = it.to_string();
        assert!(
            text.contains(r#"<n6>'s get -> "" misses client n5's append "client 1""#),
            "{text}"
        );
        assert!(text.contains("#1 client n5 [1..2]"), "{text}");
        let page = html(&Kv, &history, &it);
        assert!(page.contains(">client &lt;n6&gt;</span>") && !page.contains("<n6>"));
    }

    #[test]
    fn the_text_of_a_model_has_no_slots() {
        let text = format!("{SLOT}0{SLOT}{SLOT}");
        assert_eq!(fill(&literal(&text), &[]), text);
    }
}
