//! Looks for an order of operations that explains their answers.
//!
//! The package `linearizability` can't do that: the commands of a pipeline overlap in time but have
//! an order, and the model has choices.
//!
//! An *open* operation may or may not have taken effect. It is tried only just before another one
//! with one of its keys, because it makes no difference until then.

mod guided;

use super::{Facts, Op, limits};
use crate::history::{Failure, time_of_day};
use crate::model::{self, Action, Effect, Keys, Limit, Span, State};
use crate::reply::Reply;
use labgob::Bytes;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

/// How many operations a search tries before it ends without a result.
const MAX_TRIES: usize = 500_000;

/// The same for combined cases, of which a few would take most of a campaign's time.
const MAX_COMBINED_TRIES: usize = 50_000;

/// After this many, a [guided] search gets its turn.
const FIRST_TRIES: usize = 2_000;

/// Longer runs of open operations share the last queue.
const QUEUES: usize = 6;

impl Op {
    /// Returns the keys that it uses, or `None` for all.
    pub(super) fn keys(&self) -> Option<Vec<Bytes>> {
        let (marks, steps) = match &self.action {
            Action::Watch(mark) => (std::slice::from_ref(mark), &[][..]),
            Action::Prevented(marks) => (&marks[..], &[][..]),
            Action::Refused(steps) => (&[][..], &steps[..]),
            Action::Commands(marks, steps) => (&marks[..], &steps[..]),
        };
        let named = steps.iter().flat_map(|step| step.spec.keys(&step.words));
        let keys = named.chain(marks.iter().map(|(key, _)| key)).cloned();
        steps.iter().all(|step| step.spec.keys != Keys::All).then(|| keys.collect())
    }

    /// Returns whether it changes no state in which it has its answers.
    fn is_read(&self) -> bool {
        let Action::Commands(marks, steps) = &self.action else {
            return matches!(self.action, Action::Refused(_));
        };
        marks.is_empty() && steps.iter().all(changes_nothing)
    }

    fn follows_in_connection(&self, other: &Self) -> bool {
        self.place.zip(other.place).is_some_and(|(own, other)| own.0 == other.0 && own.1 > other.1)
    }
}

fn changes_nothing(model::Step { spec, reply, .. }: &model::Step) -> bool {
    const COUNTS_CHANGES: &[&str] =
        &["DEL", "HDEL", "MSETNX", "PERSIST", "PEXPIRE", "SADD", "SETNX", "SREM"];
    match reply {
        _ if spec.effect == Effect::Reads => true,
        // A script in Lua keeps what it has written before an error.
        Reply::Error(_) => !spec.name.starts_with('$'),
        Reply::Null => spec.effect == Effect::Frees || ["BLMOVE", "$fetch"].contains(&spec.name),
        Reply::Integer(0) => COUNTS_CHANGES.contains(&spec.name),
        _ => false,
    }
}

/// A set of operations, by their numbers.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Set(Vec<u64>);

impl Set {
    fn of(members: impl ExactSizeIterator<Item = bool>) -> Self {
        let mut set = Self(vec![0; members.len().div_ceil(64)]);
        for (number, is_member) in members.enumerate() {
            set.0[number / 64] |= u64::from(is_member) << (number % 64);
        }
        set
    }

    fn has(&self, number: usize) -> bool {
        self.0[number / 64] >> (number % 64) & 1 == 1
    }

    fn with(&self, number: usize) -> Self {
        let mut set = self.clone();
        set.0[number / 64] |= 1 << (number % 64);
        set
    }

    fn union(&self, other: &Self) -> Self {
        Self(self.0.iter().zip(&other.0).map(|(a, b)| a | b).collect())
    }

    fn is_within(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).all(|(a, b)| a & !b == 0)
    }
}

/// An operation, and its relations to the others.
struct Item<'a> {
    op: &'a Op,
    keys: Option<Vec<Bytes>>,
    span: Span,
    /// With a limit, it depends on all keys, and may evict any.
    limit: Option<Limit>,
    /// The answered operations that come before it.
    after: Set,
    /// The open operations that can't take effect once it has written: earlier ones of its session,
    /// on one of its keys.
    ends: Set,
}

fn share_a_key(one: Option<&Vec<Bytes>>, other: Option<&Vec<Bytes>>) -> bool {
    one.zip(other).is_none_or(|(one, other)| one.iter().any(|key| other.contains(key)))
}

/// The beginning of an order.
#[derive(Clone)]
struct Node {
    state: Rc<State>,
    /// The answered operations in it, and their number.
    done: Set,
    depth: usize,
    /// The open operations that it has used or ended.
    spent: Set,
    /// How many open operations it ends with.
    run: usize,
}

impl Node {
    /// Appends an answered operation.
    fn then(&self, number: usize, state: Rc<State>, spent: Set) -> Self {
        Self { state, done: self.done.with(number), depth: self.depth + 1, spent, run: 0 }
    }
}

#[derive(Clone, Copy)]
enum Task {
    /// Add an answered operation with this number, or a higher one.
    Answered(usize),
    Open,
}

type Queue = BTreeMap<(usize, Reverse<usize>), (Node, Task)>;

/// With which spent operations each state was reached. To reach it with more is of no use.
#[derive(Clone, Default)]
struct Seen(BTreeMap<(Set, Rc<State>), Vec<Set>>);

impl Seen {
    /// Returns whether the node is of use.
    fn insert(&mut self, node: &Node) -> bool {
        let seen = self.0.entry((node.done.clone(), node.state.clone())).or_default();
        let is_new = !seen.iter().any(|spent| spent.is_within(&node.spent));
        if is_new {
            seen.push(node.spent.clone());
        }
        is_new
    }
}

struct Search<'a> {
    answered: Vec<Item<'a>>,
    open: Vec<Item<'a>>,
    /// Tasks by the length of the run of open operations that they lead to. The deepest node comes
    /// last, and among these the oldest. The queues take turns, so that neither many open
    /// operations nor an early mistake take all the time.
    queues: [Queue; QUEUES],
    tasks: usize,
    seen: Seen,
    deepest: Node,
    tries: usize,
}

/// Returns whether the search has come to a result. Fails if no order explains the answers.
pub(super) fn explain(facts: &Facts<'_>, ops: &[Op]) -> Result<bool, Failure> {
    let mut search = Search::new(facts, ops);
    let start = search.deepest.clone();
    search.add(start.clone());
    if search.run(FIRST_TRIES)? {
        return Ok(true);
    }
    let sightings = facts.run.gauges.sightings.get(&facts.database);
    if sightings.is_some_and(|it| guided::finds_order(&search, start, it)) {
        return Ok(true);
    }
    let is_combined = facts.case.limits.piece_bytes.is_some();
    search.run(if is_combined { MAX_COMBINED_TRIES } else { MAX_TRIES })
}

impl<'a> Search<'a> {
    fn new(facts: &Facts<'_>, ops: &'a [Op]) -> Self {
        let (mut answered, mut open): (Vec<_>, Vec<_>) =
            ops.iter().partition(|op| op.answered.is_some());
        // The order of the answers is usually the right one.
        answered.sort_by_key(|op| (op.answered, op.place));
        open.retain(|op| !op.is_read());
        let open_keys: Vec<_> = open.iter().map(|op| op.keys()).collect();
        // A connection gets another session at the first join.
        let has_one_session = facts.case.joined > 1 || facts.case.groups == 1;
        let timing = super::deadlines::timing(facts.case);
        let item = |op: &&'a Op| {
            let is_before = |other: &&Op| {
                other.answered.is_some_and(|at| at <= op.sent) || op.follows_in_connection(other)
            };
            let keys = op.keys();
            let has_order = has_one_session && op.is_in_session;
            let is_ended = |(other, other_keys): (&&Op, &Option<_>)| {
                has_order
                    && other.is_in_session
                    && op.follows_in_connection(other)
                    && share_a_key(keys.as_ref(), other_keys.as_ref())
            };
            let ends = Set::of(open.iter().zip(&open_keys).map(is_ended));
            let (from, to) = (op.began, op.answered.unwrap_or(facts.run.end));
            let limit = limits::limit_for(facts, ops, op);
            let span = Span { from: time_of_day(from), to: time_of_day(to) + 1, timing };
            Item { op, keys, span, limit, after: Set::of(answered.iter().map(is_before)), ends }
        };
        let none = |ops: &[&Op]| Set::of(ops.iter().map(|_| false));
        let (done, spent) = (none(&answered), none(&open));
        Self {
            answered: answered.iter().map(item).collect(),
            open: open.iter().map(item).collect(),
            queues: Default::default(),
            tasks: 0,
            seen: Seen::default(),
            deepest: Node { state: Rc::default(), done, depth: 0, spent, run: 0 },
            tries: 0,
        }
    }

    /// Goes on until it has made this many tries in all. Returns what [`explain`] does.
    fn run(&mut self, max_tries: usize) -> Result<bool, Failure> {
        let mut turn = 0;
        while self.deepest.depth < self.answered.len() {
            if self.tries > max_tries {
                return Ok(false);
            }
            let mut queues = (turn..turn + QUEUES).map(|queue| queue % QUEUES);
            let Some(queue) = queues.find(|queue| !self.queues[*queue].is_empty()) else {
                return Err(self.failure());
            };
            let depth = self.deepest.depth;
            match self.queues[queue].pop_last().expect("it isn't empty").1 {
                (node, Task::Answered(first)) => self.try_answered(&node, first),
                (node, Task::Open) => self.try_open(&node),
            }
            turn = if self.deepest.depth > depth { 0 } else { queue + 1 };
        }
        Ok(true)
    }

    fn push(&mut self, node: Node, task: Task) {
        self.tasks += 1;
        let queue = (node.run + usize::from(matches!(task, Task::Open))).min(QUEUES - 1);
        self.queues[queue].insert((node.depth, Reverse(self.tasks)), (node, task));
    }

    fn add(&mut self, node: Node) {
        if !self.seen.insert(&node) {
            return;
        }
        if node.depth > self.deepest.depth {
            self.deepest = node.clone();
        }
        self.push(node, Task::Answered(0));
    }

    /// Returns the answered operations that can come next.
    fn next(&self, node: &Node) -> Vec<usize> {
        let is_next = |number: &usize| {
            !node.done.has(*number) && self.answered[*number].after.is_within(&node.done)
        };
        (0..self.answered.len()).filter(is_next).collect()
    }

    /// Returns the open operations that can come next.
    fn free(&self, node: &Node) -> Vec<usize> {
        let is_free = |number: &usize| {
            !node.spent.has(*number) && self.open[*number].after.is_within(&node.done)
        };
        (0..self.open.len()).filter(is_free).collect()
    }

    /// Returns whether an open operation can make a difference to the next answered ones.
    fn matters(&self, number: usize, free: &[usize], next: &[usize]) -> bool {
        // An open operation with several keys may carry its effect to the keys of an answered one.
        let bridges = free.iter().filter(|it| **it != number).map(|it| &self.open[*it]);
        let bridges = bridges.filter(|it| it.keys.as_ref().is_none_or(|keys| keys.len() > 1));
        let mut users = next.iter().map(|it| &self.answered[*it]).chain(bridges);
        let Item { keys, limit, .. } = &self.open[number];
        limit.is_some() || users.any(|it| share_a_key(it.keys.as_ref(), keys.as_ref()))
    }

    /// Appends one of the next operations that is a read, and fits. It loses nothing by being done
    /// now.
    fn with_read(&self, node: &Node, next: &[usize], tries: &mut usize) -> Option<Node> {
        if node.state.is_within_unit() {
            return None;
        }
        for &number in next.iter().filter(|it| self.answered[**it].op.is_read()) {
            *tries += 1;
            if self.answered[number].outcomes(node).contains(&node.state) {
                return Some(node.then(number, node.state.clone(), node.spent.clone()));
            }
        }
        None
    }

    fn with_answered(&self, node: &Node, number: usize) -> Vec<Node> {
        let item = &self.answered[number];
        let longer = |state| {
            let spent = item.spent(node, &state);
            node.then(number, Rc::new(state), spent)
        };
        item.outcomes(node).into_iter().map(longer).collect()
    }

    fn with_open(&self, node: &Node, number: usize) -> Vec<Node> {
        let item = &self.open[number];
        let longer = |state| {
            let spent = item.spent(node, &state).with(number);
            Node { state: Rc::new(state), spent, run: node.run + 1, ..node.clone() }
        };
        item.outcomes(node).into_iter().map(longer).collect()
    }

    fn try_answered(&mut self, node: &Node, first: usize) {
        let mut next = self.next(node);
        next.retain(|number| *number >= first);
        if first == 0 {
            let mut tries = 0;
            let longer = self.with_read(node, &next, &mut tries);
            self.tries += tries;
            if let Some(longer) = longer {
                return self.add(longer);
            }
            if !self.open.is_empty() {
                self.push(node.clone(), Task::Open);
            }
        }
        for number in next {
            self.tries += 1;
            let nodes = self.with_answered(node, number);
            if !nodes.is_empty() {
                for longer in nodes {
                    self.add(longer);
                }
                return self.push(node.clone(), Task::Answered(number + 1));
            }
        }
    }

    fn try_open(&mut self, node: &Node) {
        let (free, next) = (self.free(node), self.next(node));
        for &number in &free {
            if self.matters(number, &free, &next) {
                self.tries += 1;
                for longer in self.with_open(node, number) {
                    self.add(longer);
                }
            }
        }
    }

    fn failure(&self) -> Failure {
        let Node { state, depth, .. } = &self.deepest;
        let mut lines = vec![format!(
            "no order explains the answers. The longest has {depth} of {} operations, and leads to {state}. None of these can follow:",
            self.answered.len()
        )];
        for number in self.next(&self.deepest) {
            let Op { sent, action, .. } = self.answered[number].op;
            lines.push(format!("  {sent} {action}"));
        }
        Failure { property: "linearizability", facts: lines.join("\n") }
    }
}

impl Item<'_> {
    fn outcomes(&self, node: &Node) -> Vec<State> {
        model::outcomes(
            &node.state,
            &self.op.action,
            self.keys.as_deref(),
            self.span,
            self.limit.as_ref(),
        )
    }

    /// Returns the open operations that are spent after this one has led to a state.
    fn spent(&self, node: &Node, state: &State) -> Set {
        let key = self.keys.as_ref().and_then(|keys| keys.first());
        // A key that is gone may only have expired.
        if key
            .is_some_and(|key| state.value(key).is_some_and(|it| node.state.value(key) != Some(it)))
        {
            node.spent.union(&self.ends)
        } else {
            node.spent.clone()
        }
    }
}
