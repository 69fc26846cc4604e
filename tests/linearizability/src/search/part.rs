//! The operations of one part, as the search sees them.

use super::{Kind, Rules, Times};
use crate::order::sort_by_key;

/// The operations, numbered for the search: first the completed ones in the order of their returns,
/// then the others by class and call.
pub(crate) struct Part<'a, R: Rules> {
    pub rules: &'a R,
    /// The index of each operation in the history.
    pub places: Vec<u32>,
    kinds: Vec<Kind>,
    classes: Vec<u32>,
    calls: Vec<u64>,
    /// The time of each return.
    returns: Vec<u64>,
    /// The completed operations in the order of their calls.
    called: Vec<u32>,
    /// For each return, how many of `called` were called by then.
    until: Vec<u32>,
    /// The first operation of each class that never returned, and the end of the last class.
    open: Vec<u32>,
}

/// What is left to do at a position.
#[derive(Clone, Default)]
pub(crate) struct Rest {
    /// The completed operations that were called before the next return and are not applied, ascending.
    pub left: Vec<u32>,
    /// The last applied operation of each class that never returned, ascending.
    used: Vec<u32>,
    /// The time until which the last overwrite could take effect.
    overwritten: Option<u64>,
}

impl<'a, R: Rules> Part<'a, R> {
    pub(crate) fn new(rules: &'a R, mut operations: Vec<Times>) -> Self {
        // A read that never returned explains nothing.
        operations.retain(|it| it.2.is_some() || rules.kind(it.0) != Kind::Read);
        let mut order: Vec<u32> = (0..operations.len() as u32).collect();
        sort_by_key(&mut order, |it| match operations[it as usize] {
            (place, _, Some(returned)) => (0, returned, place),
            (place, call, None) => (1 + u64::from(rules.class(place)), call, place),
        });
        let operations: Vec<Times> = order.iter().map(|it| operations[*it as usize]).collect();
        let places: Vec<u32> = operations.iter().map(|it| it.0).collect();
        let calls: Vec<u64> = operations.iter().map(|it| it.1).collect();
        let returns: Vec<u64> = operations.iter().map_while(|it| it.2).collect();
        let classes: Vec<u32> = places.iter().map(|place| rules.class(*place)).collect();
        let kinds = places.iter().map(|place| rules.kind(*place)).collect();
        let mut called: Vec<u32> = (0..returns.len() as u32).collect();
        sort_by_key(&mut called, |it| calls[it as usize]);
        let count = |at: &u64| called.partition_point(|it| calls[*it as usize] <= *at) as u32;
        let until = returns.iter().map(count).collect();
        let (first, end) = (returns.len(), places.len());
        let begins = |it: &usize| *it == first || *it == end || classes[*it] != classes[*it - 1];
        let open = (first..=end).filter(begins).map(|it| it as u32).collect();
        Self { rules, places, kinds, classes, calls, returns, called, until, open }
    }

    /// Returns the number of completed operations.
    pub(crate) fn completed(&self) -> u32 {
        self.returns.len() as u32
    }

    /// Returns the completed reads.
    pub(crate) fn reads(&self) -> Vec<u32> {
        (0..self.completed()).filter(|it| self.kind(*it) == Kind::Read).collect()
    }

    /// Returns one operation of each class that can change the state.
    pub(crate) fn writes(&self) -> Vec<u32> {
        let mut writes: Vec<u32> = (0..self.places.len() as u32).collect();
        writes.retain(|it| self.kind(*it) != Kind::Read);
        sort_by_key(&mut writes, |it| self.classes[it as usize]);
        writes.dedup_by_key(|it| self.classes[*it as usize]);
        writes
    }

    pub(crate) fn kind(&self, number: u32) -> Kind {
        self.kinds[number as usize]
    }

    /// Returns the state after an operation; see [`Rules::step`].
    pub(crate) fn step(&self, state: &R::State, number: u32) -> Option<R::State> {
        self.rules.step(state, self.places[number as usize])
    }

    /// Adds the completed operations that were called after the return before `next`, until `next`
    /// returned.
    pub(crate) fn call(&self, next: u32, rest: &mut Rest) {
        let from = next.checked_sub(1).map_or(0, |before| self.until[before as usize]);
        rest.left.extend(&self.called[from as usize..self.until[next as usize] as usize]);
        rest.left.sort_unstable();
    }

    /// Returns whether it can matter that the state is reached before `next` is applied.
    pub(crate) fn is_useful(&self, state: &R::State, next: u32, rest: &Rest) -> bool {
        rest.left.iter().any(|number| {
            (*number == next || self.kind(*number) == Kind::Read)
                && self.rules.matters(state, self.places[*number as usize])
        })
    }

    /// Returns whether a completed operation can take effect unseen, because an overwrite was applied
    /// after its call.
    pub(crate) fn is_optional(&self, number: u32, rest: &Rest) -> bool {
        matches!(self.kind(number), Kind::Write | Kind::Overwrite)
            && Some(self.calls[number as usize]) <= rest.overwritten
    }

    /// Removes an operation that is applied before `next` returns.
    pub(crate) fn apply(&self, number: u32, next: u32, rest: &mut Rest) {
        if number < self.completed() {
            rest.left.retain(|it| *it != number);
        } else {
            let at = rest.used.partition_point(|it| *it < number);
            match at.checked_sub(1) {
                Some(last) if self.is_same(rest.used[last], number) => rest.used[last] = number,
                _ => rest.used.insert(at, number),
            }
        }
        if self.kind(number) == Kind::Overwrite {
            rest.overwritten = Some(self.returns[next as usize]);
        }
    }

    fn is_same(&self, a: u32, b: u32) -> bool {
        self.classes[a as usize] == self.classes[b as usize]
    }

    /// Returns the operations to try before `next` returns, the first one last.
    pub(crate) fn candidates(&self, next: u32, rest: &Rest) -> impl Iterator<Item = u32> {
        // Whether `other`, which returns earlier, should be applied first.
        let is_first = |other: u32, number: u32| {
            let is_needed = number < self.completed() && !self.is_optional(number, rest);
            self.is_same(number, other) && !(is_needed && self.is_optional(other, rest))
        };
        let has_equal =
            move |number: u32, others: &[u32]| others.iter().any(|it| is_first(*it, number));
        let open = self.open.windows(2).filter_map(move |class| {
            let at = rest.used.partition_point(|it| *it < class[1]);
            let last = at.checked_sub(1).map(|it| rest.used[it]).filter(|it| *it >= class[0]);
            let number = last.map_or(class[0], |last| last + 1);
            let can_follow =
                number < class[1] && self.calls[number as usize] <= self.returns[next as usize];
            (can_follow && !has_equal(number, &rest.left)).then_some(number)
        });
        let left = rest.left.iter().enumerate().rev().filter(move |(at, number)| {
            self.kind(**number) != Kind::Read && !has_equal(**number, &rest.left[..*at])
        });
        open.chain(left.map(|(_, number)| *number))
    }

    /// Returns whether everything that can follow `b` can also follow `a`, before the same return and
    /// in the same state.
    pub(crate) fn is_at_least(&self, a: &Rest, b: &Rest) -> bool {
        let has_used = |number: &u32| {
            let at = b.used.partition_point(|it| it < number);
            b.used.get(at).is_some_and(|it| self.is_same(*it, *number))
        };
        if !a.used.iter().all(has_used) {
            return false;
        }
        let mut others = b.left.iter().copied().peekable();
        for &number in &a.left {
            while let Some(other) = others.next_if(|it| *it < number) {
                if self.kind(other) != Kind::Read {
                    return false;
                }
            }
            let is_common = others.next_if_eq(&number).is_some();
            if !self.is_optional(number, a) && (!is_common || self.is_optional(number, b)) {
                return false;
            }
        }
        others.all(|other| self.kind(other) == Kind::Read)
    }
}
