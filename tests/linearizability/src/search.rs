//! Searches for a valid order of the operations of one part.
//!
//! The search is exact, and exponential in the number of operations that overlap. It follows Wing
//! and Gong: apply an operation that can come next, continue from there, and backtrack if there is
//! none. As Lowe suggests, it never continues twice from the same set of applied operations and the
//! same state. It goes from one return to the next: before an operation returns, it must be applied,
//! perhaps after others.
//!
//! These rules leave out orders without which there is a valid one too:
//!
//! - **A read** that fits the state is applied at once. This holds only for operations that *never*
//!   change the state. A write of the current value may be needed later.
//! - **Before an overwrite**, every write that was called by then can take effect unseen. Such a write
//!   is *optional* from then on: it may still be applied, but need not be. An operation that never
//!   returned is always optional.
//! - **Other operations come before the one that returns next** only if that can matter for it or for a
//!   read. So none of them is overwritten unseen.
//! - **Of equal operations**, the one that returns first is applied first.
//! - **A position is skipped** if the search has been at a better one: with the same state, and with
//!   at least as many ways to continue. See [`Part::is_at_least`].
//!
//! There is no recursion, because the search can be as deep as the history is long.

mod part;
mod unwritten;

use super::Reason;
use part::{Part, Rest};
use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::ops::ControlFlow;
use std::rc::Rc;

/// What the search needs to know about the operations of a part. They are given by their indices in
/// the history.
pub(crate) trait Rules {
    type State: Clone + Eq + Hash;

    fn initial(&self) -> Self::State;

    /// Returns the state after an operation, or `None` if its answer is impossible in this state.
    fn step(&self, state: &Self::State, place: u32) -> Option<Self::State>;

    fn kind(&self, place: u32) -> Kind;

    /// Returns a number that is the same for writes that do the same, and for operations without a
    /// return that do the same.
    fn class(&self, place: u32) -> u32;

    /// Returns whether it can matter for an operation that the state was reached before it. `true` is
    /// always correct.
    fn matters(&self, state: &Self::State, place: u32) -> bool {
        let _ = (state, place);
        true
    }
}

/// What is known of an operation in all states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Never changes the state.
    Read,
    /// Is possible in every state.
    Write,
    /// A write after which the state doesn't depend on the one before.
    Overwrite,
    /// Nothing.
    Other,
}

/// The times of an operation: its index in the history, its call, and its return if there was one.
pub(crate) type Times = (u32, u64, Option<u64>);

/// When to give up.
#[derive(Clone, Copy)]
pub(crate) struct Limit<'a> {
    /// The largest number of positions to visit.
    pub positions: u64,
    /// Returns whether to give up now.
    pub is_over: &'a dyn Fn() -> bool,
}

/// The result of a search.
pub(crate) enum Found {
    /// A valid order of all completed operations exists.
    Order,
    /// No valid order exists. With [`Reason::NeverWritten`], [`Deepest::blocked`] is the wrong read, and
    /// the order may lack operations that returned before.
    NoOrder(Reason, Deepest),
    /// The search reached its limit.
    Limit(Deepest),
}

/// The longest valid order that a search has found.
pub(crate) struct Deepest {
    /// A valid order, as indices in the history. It has all operations that returned before `blocked`,
    /// and perhaps others.
    pub order: Vec<usize>,
    /// The operation that returned next.
    pub blocked: usize,
}

/// [`Limit::is_over`] is called once for this many positions.
const STEPS: u64 = 1 << 10;

/// The largest number of positions to remember. The search is right without them, but slower.
const REMEMBERED: usize = 1 << 21;

/// The hash function of the Rust compiler (`FxHasher`). It takes much less time than the default one.
#[derive(Default)]
struct FastHasher(u64);

impl Hasher for FastHasher {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95);
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        // The high bits are the most random, but the map also uses the low ones.
        self.0.rotate_left(26)
    }
}

/// Visited positions, by the operation that returns next, the writes and others that are left and not
/// optional, and the state.
#[expect(clippy::disallowed_types, reason = "never iterated, and the hasher has no random seed")]
type Memo<S> =
    std::collections::HashMap<(u32, Box<[u32]>, S), Vec<Rest>, BuildHasherDefault<FastHasher>>;

/// A position of the search. Operations are given by their numbers in [`Part`].
#[derive(Clone)]
struct Position<S> {
    state: S,
    /// The operation that returns next.
    next: u32,
    rest: Rest,
    path: Path,
}

/// The steps to a position. Paths share their beginnings.
#[derive(Clone, Default)]
struct Path(Option<Rc<Step>>);

struct Step {
    before: Path,
    number: u32,
    /// Whether the operation takes effect unseen, before the last overwrite.
    is_unseen: bool,
}

impl Drop for Step {
    /// Drops the path in a loop. Recursion would overflow the stack.
    fn drop(&mut self) {
        let mut next = self.before.0.take();
        while let Some(step) = next {
            next = Rc::into_inner(step).and_then(|mut step| step.before.0.take());
        }
    }
}

/// A position and the operations to apply next, the first one last. With `None`, the operation that
/// returns next takes effect unseen.
type Frame<S> = (Position<S>, Vec<Option<u32>>);

struct Search<'a, R: Rules> {
    part: &'a Part<'a, R>,
    limit: Limit<'a>,
    memo: Memo<R::State>,
    /// The number of positions in `memo`.
    remembered: usize,
    stack: Vec<Frame<R::State>>,
    /// The operation after the latest return that the search has reached, and the path to there.
    deepest: (u32, Path),
    /// The number of positions visited.
    positions: u64,
    /// The number of positions visited, with those that were known.
    steps: u64,
}

/// Searches for a valid order of some operations. Also returns the number of positions visited.
pub(crate) fn search<R: Rules>(
    rules: &R,
    operations: Vec<Times>,
    limit: Limit<'_>,
) -> (Found, u64) {
    let part = Part::new(rules, operations);
    let mut search = Search {
        part: &part,
        limit,
        memo: Memo::default(),
        remembered: 0,
        stack: Vec::new(),
        deepest: (0, Path::default()),
        positions: 0,
        steps: 0,
    };
    let found = match search.run() {
        ControlFlow::Break(found) => found,
        ControlFlow::Continue(()) => Found::NoOrder(Reason::NoOrder, search.deepest()),
    };
    let place = |number: u32| part.places[number as usize] as usize;
    let unwritten = || unwritten::find(&part, search.positions + 100).map(place);
    let found = match found {
        Found::NoOrder(_, it) if unwritten() == Some(it.blocked) => {
            Found::NoOrder(Reason::NeverWritten, it)
        }
        Found::Limit(it) if !(limit.is_over)() => match unwritten() {
            Some(blocked) => Found::NoOrder(Reason::NeverWritten, Deepest { blocked, ..it }),
            None => Found::Limit(it),
        },
        found => found,
    };
    (found, search.positions)
}

impl<R: Rules> Search<'_, R> {
    /// Tries all orders until the result is known.
    fn run(&mut self) -> ControlFlow<Found> {
        let part = self.part;
        if part.completed() == 0 {
            return ControlFlow::Break(Found::Order);
        }
        let (state, rest) = (part.rules.initial(), Rest::default());
        let mut root = Position { state, next: 0, rest, path: Path::default() };
        self.visit()?;
        part.call(0, &mut root.rest);
        self.enter(root)?;
        while let Some((position, candidates)) = self.stack.last_mut() {
            let Some(candidate) = candidates.pop() else {
                self.stack.pop();
                continue;
            };
            let (mut after, positions) = (position.clone(), self.positions);
            if let Some(number) = candidate {
                let Some(state) = part.step(&position.state, number) else { continue };
                after.state = state;
                part.apply(number, after.next, &mut after.rest);
                if number != after.next && !part.is_useful(&after.state, after.next, &after.rest) {
                    continue;
                }
                self.push(&mut after.path, number, false)?;
            } else {
                after.rest.left.remove(0);
                self.push(&mut after.path, after.next, true)?;
            }
            let depth = self.stack.len();
            self.enter(after)?;
            if self.stack.len() == depth {
                // The search has been here before.
                self.positions = positions;
            }
        }
        ControlFlow::Continue(())
    }

    /// Goes on to the first return before which an operation has to be chosen.
    fn enter(&mut self, mut position: Position<R::State>) -> ControlFlow<Found> {
        let part = self.part;
        let mut has_returned = position.path.0.is_none();
        loop {
            self.read(&mut position)?;
            if position.rest.left.first() == Some(&position.next) {
                break;
            }
            position.next += 1;
            if position.next == part.completed() {
                return ControlFlow::Break(Found::Order);
            }
            has_returned = true;
            part.call(position.next, &mut position.rest);
        }
        if self.deepest.0 < position.next || self.deepest.1.0.is_none() {
            self.deepest = (position.next, position.path.clone());
        }
        if self.is_known(&position) {
            return ControlFlow::Continue(());
        }
        // After a write that no read has seen, an overwrite would make the write useless.
        let is_unseen = position.path.0.as_ref().is_some_and(|last| {
            position.next < last.number
                && matches!(part.kind(last.number), Kind::Write | Kind::Overwrite)
        });
        let mut candidates: Vec<Option<u32>> = part
            .candidates(position.next, &position.rest)
            .filter(|number| !is_unseen || part.kind(*number) != Kind::Overwrite)
            .map(Some)
            .collect();
        if has_returned && part.is_optional(position.next, &position.rest) {
            candidates.push(None);
        }
        self.stack.push((position, candidates));
        ControlFlow::Continue(())
    }

    /// Applies the reads that fit the state. A model may note what a read has shown.
    fn read(&mut self, position: &mut Position<R::State>) -> ControlFlow<Found> {
        for number in std::mem::take(&mut position.rest.left) {
            let is_read = self.part.kind(number) == Kind::Read;
            let after = is_read.then(|| self.part.step(&position.state, number)).flatten();
            if let Some(state) = after {
                position.state = state;
                self.push(&mut position.path, number, false)?;
            } else {
                position.rest.left.push(number);
            }
        }
        ControlFlow::Continue(())
    }

    /// Returns whether the search has been at this position or a better one. Remembers it otherwise.
    fn is_known(&mut self, Position { state, next, rest, .. }: &Position<R::State>) -> bool {
        let part = self.part;
        let is_needed =
            |number: &u32| part.kind(*number) != Kind::Read && !part.is_optional(*number, rest);
        let needed = rest.left.iter().copied().filter(is_needed).collect();
        let known = self.memo.entry((*next, needed, state.clone())).or_default();
        if known.iter().any(|it| part.is_at_least(it, rest)) {
            return true;
        }
        known.retain(|it| !part.is_at_least(rest, it));
        known.push(rest.clone());
        self.remembered += 1;
        if self.remembered == REMEMBERED {
            self.memo.clear();
            self.remembered = 0;
        }
        false
    }

    /// Adds a step to a path, which leads to another position.
    fn push(&mut self, path: &mut Path, number: u32, is_unseen: bool) -> ControlFlow<Found> {
        self.visit()?;
        *path = Path(Some(Rc::new(Step { before: std::mem::take(path), number, is_unseen })));
        ControlFlow::Continue(())
    }

    /// Counts a position.
    fn visit(&mut self) -> ControlFlow<Found> {
        self.steps += 1;
        let is_time = self.steps.is_multiple_of(STEPS);
        if self.positions >= self.limit.positions || is_time && (self.limit.is_over)() {
            return ControlFlow::Break(Found::Limit(self.deepest()));
        }
        self.positions += 1;
        ControlFlow::Continue(())
    }

    fn deepest(&self) -> Deepest {
        let place = |number: u32| self.part.places[number as usize] as usize;
        let (mut order, mut unseen) = (Vec::new(), Vec::new());
        let (blocked, path) = &self.deepest;
        let mut path = path;
        while let Some(step) = &path.0 {
            if step.is_unseen {
                unseen.push(place(step.number));
            } else {
                order.push(place(step.number));
                if self.part.kind(step.number) == Kind::Overwrite {
                    order.append(&mut unseen);
                }
            }
            path = &step.before;
        }
        order.reverse();
        Deepest { order, blocked: place(*blocked) }
    }
}
