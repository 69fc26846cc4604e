//! Sequential specifications of services.

use super::Operation;
use super::search::{Kind, Rules};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;

/// What a single copy of a service does, one operation at a time.
///
/// The [crate documentation](crate) has a complete example. Models of a key/value store ([`Kv`])
/// and of a register with compare-and-set ([`CasRegister`]) are included.
///
/// [`Kv`]: super::Kv
/// [`CasRegister`]: super::CasRegister
pub trait Model {
    /// A request of a client.
    type Op: Debug;
    /// The answer to a request.
    type Ret: Debug;
    /// The state of the service. Equal states must behave the same from then on.
    type State: Clone + Eq + Hash + Debug;

    /// Returns the state before the first operation.
    fn initial(&self) -> Self::State;

    /// Returns the state after `op`, or `None` if `op` can't return `ret` in this state.
    ///
    /// `ret` is `None` if the operation never returned. Then any answer is possible.
    fn step(
        &self,
        state: &Self::State,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<Self::State>;

    /// Returns the name of the part of the service that `op` uses, such as a key.
    ///
    /// Parts must be independent of each other. Each part is checked alone, with its own state,
    /// which is much faster. By default, there is a single part with an empty name.
    fn part<'a>(&self, op: &'a Self::Op) -> Cow<'a, str> {
        let _ = op;
        Cow::Borrowed("")
    }

    /// Returns whether an `op` that returns `ret` leaves every state unchanged, as a read or a failed
    /// compare-and-set does.
    ///
    /// This only makes the search faster. `false` is always correct.
    fn is_read(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> bool {
        let _ = (op, ret);
        false
    }

    /// Returns whether `op` is possible in every state and always leads to the same one, as a write to
    /// a register does, whatever its answer is.
    ///
    /// This only makes the search faster. `false` is always correct.
    fn is_overwrite(&self, op: &Self::Op) -> bool {
        let _ = op;
        false
    }

    /// Returns a name for what `op` does. Operations with the same name must do the same in every
    /// state.
    ///
    /// This only makes the search faster, mainly if many equal operations never returned. `None` is
    /// always correct.
    fn effect(&self, op: &Self::Op) -> Option<String> {
        let _ = op;
        None
    }

    /// Describes an operation and its answer in reports, for example as `get -> "a"`.
    ///
    /// Leave out the name that [`part`](Model::part) returns, such as the key: reports show it separately.
    fn describe(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> String {
        match ret {
            Some(ret) => format!("{op:?} -> {ret:?}"),
            None => format!("{op:?}"),
        }
    }

    /// Describes a state in reports.
    fn describe_state(&self, state: &Self::State) -> String {
        format!("{state:?}")
    }
}

/// An operation of a model's service.
pub(super) type OperationOf<M> = Operation<<M as Model>::Op, <M as Model>::Ret>;

/// Returns the parts of a history, sorted by name. Each part has a name and the indices of its
/// operations in the history.
pub(super) fn parts<'a, M: Model>(
    model: &M,
    history: &'a [OperationOf<M>],
) -> BTreeMap<Cow<'a, str>, Vec<u32>> {
    let mut parts: BTreeMap<Cow<'a, str>, Vec<u32>> = BTreeMap::new();
    for (place, operation) in (0..).zip(history) {
        parts.entry(model.part(&operation.op)).or_default().push(place);
    }
    parts
}

/// The rules of any model for the search.
pub(super) struct ModelRules<'a, M: Model> {
    model: &'a M,
    history: &'a [OperationOf<M>],
    /// The first write and the first operation without a return of each [`Model::effect`].
    classes: BTreeMap<(Kind, String), u32>,
}

impl<'a, M: Model> ModelRules<'a, M> {
    pub(crate) fn new(model: &'a M, history: &'a [OperationOf<M>], members: &[u32]) -> Self {
        let mut rules = Self { model, history, classes: BTreeMap::new() };
        for place in members {
            if let Some(effect) = rules.effect(*place) {
                rules.classes.entry(effect).or_insert(*place);
            }
        }
        rules
    }

    /// Returns what an operation does, unless that also depends on its answer.
    fn effect(&self, place: u32) -> Option<(Kind, String)> {
        let (operation, kind) = (&self.history[place as usize], self.kind(place));
        let is_known = operation.end.is_none() || kind == Kind::Overwrite;
        Some((kind, self.model.effect(&operation.op).filter(|_| is_known)?))
    }
}

impl<M: Model> Rules for ModelRules<'_, M> {
    type State = M::State;

    fn initial(&self) -> M::State {
        self.model.initial()
    }

    fn step(&self, state: &M::State, place: u32) -> Option<M::State> {
        let operation = &self.history[place as usize];
        self.model.step(state, &operation.op, operation.ret())
    }

    fn kind(&self, place: u32) -> Kind {
        let operation = &self.history[place as usize];
        match (
            self.model.is_read(&operation.op, operation.ret()),
            self.model.is_overwrite(&operation.op),
        ) {
            (true, _) => Kind::Read,
            // With an impossible answer, it must not be left out.
            (false, true) if self.step(&self.model.initial(), place).is_some() => Kind::Overwrite,
            (false, _) => Kind::Other,
        }
    }

    fn class(&self, place: u32) -> u32 {
        self.effect(place).and_then(|it| self.classes.get(&it).copied()).unwrap_or(place)
    }
}
