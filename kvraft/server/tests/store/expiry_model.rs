//! Random commands and times, compared with a simple model and between replicas.

use crate::short_forms::{at, load, tick};
use crate::store::{command, key};
use kvraft::rsm::{Outcome, Stamp};
use kvraft_engine::Hosted;
use kvraft_store::{Command, Existing, Expires, Failure, OldDeadline, Response, Store, Values};
use labgob::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::time::Duration;
use support::{one_of, properties};

/// Values without deadlines, and a separate table of deadlines. Deletes each key when it expires.
#[derive(Default)]
struct Model {
    now: u64,
    values: Values,
    deadlines: BTreeMap<Bytes, u64>,
}

impl Model {
    fn pass(&mut self, now: u64) {
        self.now = now;
        self.deadlines.retain(|key, deadline| {
            let remains = *deadline > now;
            if !remains {
                self.values.apply(&Command::Delete { key: key.clone() });
            }
            remains
        });
    }

    fn apply(&mut self, command: &Command) -> Response {
        match command {
            Command::All(commands) => {
                Response::All(commands.iter().map(|command| self.apply_one(command)).collect())
            }
            Command::When { expected, then, .. } => {
                if expected.iter().any(|(key, value)| self.values.get(key) != value.as_deref()) {
                    return Response::Value(None);
                }
                Response::All(then.iter().map(|command| self.apply_one(command)).collect())
            }
            command => self.apply_one(command),
        }
    }

    fn apply_one(&mut self, command: &Command) -> Response {
        match command {
            Command::All(_) | Command::When { .. } => Response::Failed(Failure::Nested),
            Command::SetFor { key, value, only_if, returns_old, expires, .. } => {
                let (key, value, only_if, returns_old) =
                    (key.clone(), value.clone(), *only_if, *returns_old);
                let is_met = only_if
                    .is_none_or(|it| (it == Existing::Present) == self.values.get(&key).is_some());
                let set = Command::Set { key: key.clone(), value, only_if, returns_old };
                let response = self.values.apply(&set);
                if is_met {
                    self.change(&key, *expires);
                }
                response
            }
            Command::Expire { key, expires, only_if, .. } => {
                if self.values.get(key).is_none() {
                    return Response::Integer(0);
                }
                let old = self.deadlines.get(key).copied();
                let new = self.deadline(key, *expires);
                let [old_time, new_time] = [old, new].map(|deadline| deadline.unwrap_or(u64::MAX));
                let is_met = only_if.is_none_or(|only_if| match only_if {
                    OldDeadline::Missing => old.is_none(),
                    OldDeadline::Present => old.is_some(),
                    OldDeadline::Sooner => old_time < new_time,
                    OldDeadline::Later => old.is_some() && old_time > new_time,
                    _ => old_time > new_time,
                });
                if is_met {
                    self.change(key, *expires);
                }
                let is_changed = is_met && (old != new || matches!(expires, Expires::In(_)));
                Response::Integer(is_changed.into())
            }
            Command::TimeLeft { key, .. } => Response::Integer(match self.deadlines.get(key) {
                Some(deadline) => i64::try_from(deadline - self.now).unwrap(),
                None if self.values.get(key).is_some() => -1,
                None => -2,
            }),
            command => {
                let is_present = |key| self.values.get(key).is_some();
                let (is_set, key) = match command {
                    Command::Put { key, .. } | Command::Delete { key } => (true, key),
                    Command::Set { key, only_if, .. } => {
                        let is_met = |it| (it == Existing::Present) == is_present(key);
                        (only_if.is_none_or(is_met), key)
                    }
                    Command::Clear => {
                        self.deadlines.clear();
                        return self.values.apply(command);
                    }
                    _ => return self.values.apply(command),
                };
                if is_set {
                    self.deadlines.remove(key);
                }
                self.values.apply(command)
            }
        }
    }

    fn deadline(&self, key: &Bytes, expires: Expires) -> Option<u64> {
        let old = self.deadlines.get(key).copied();
        match expires {
            Expires::In(after) => Some(self.now + u64::try_from(after.as_millis()).unwrap()),
            Expires::Later(after) => Some(old? + u64::try_from(after.as_millis()).unwrap()),
            Expires::Never => None,
            _ => old,
        }
    }

    fn change(&mut self, key: &Bytes, expires: Expires) {
        match self.deadline(key, expires) {
            Some(deadline) => self.deadlines.insert(key.clone(), deadline),
            None => self.deadlines.remove(key),
        };
        self.pass(self.now);
    }
}

// ---- random steps ------------------------------------------------------------------------------

#[derive(Clone, Debug)]
enum Step {
    Apply(Command),
    Pass(u64),
    /// Begins to save the state, or makes a part of this size.
    Save(usize),
}

fn expires() -> impl Strategy<Value = Expires> {
    let time = || (0..20_u64).prop_map(Duration::from_millis);
    one_of![
        4 => time().prop_map(Expires::In),
        1 => time().prop_map(Expires::Later),
        1 => Just(Expires::Keep),
        1 => Just(Expires::Never),
    ]
}

/// One of the commands that the first release didn't have, without a stamp.
fn later_command() -> impl Strategy<Value = Command> {
    let stamp = Stamp::default();
    let existing = option::of(one_of![Just(Existing::Missing), Just(Existing::Present)]);
    let only_if = option::of(one_of![
        Just(OldDeadline::Missing),
        Just(OldDeadline::Present),
        Just(OldDeadline::Sooner),
        Just(OldDeadline::Later),
        Just(OldDeadline::MissingOrLater),
    ]);
    let set = (key(), key(), existing, any::<bool>(), expires());
    let value = |number: i8| number.to_string().as_str().into();
    one_of![
        6 => set.prop_map(move |(key, value, only_if, returns_old, expires)| {
            Command::SetFor { key, value, only_if, returns_old, expires, stamp }
        }),
        6 => (key(), expires(), only_if)
            .prop_map(move |(key, expires, only_if)| Command::Expire { key, expires, only_if, stamp }),
        2 => key().prop_map(move |key| Command::TimeLeft { key, stamp }),
        1 => (key(), any::<i8>())
            .prop_map(move |(key, amount)| Command::AddFloat { key, amount: value(amount) }),
        1 => (key(), 0..9_u32, key())
            .prop_map(|(key, offset, value)| Command::Write { key, offset, value }),
        1 => Just(Command::Tick(stamp)),
        1 => prop::bool::weighted(0.3)
            .prop_map(|clears| if clears { Command::Clear } else { Command::Count }),
    ]
}

fn any_command() -> impl Strategy<Value = Command> {
    let several = || vec(one_of![later_command(), command()], 0..4);
    let expected = vec((key(), Just(None)), 0..2);
    one_of![
        6 => later_command(),
        3 => command(),
        1 => several().prop_map(Command::All),
        1 => (expected, several()).prop_map(|(expected, then)| {
            Command::When { expected, versions: Vec::new(), then, stamp: Stamp::default() }
        }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    one_of![
        6 => any_command().prop_map(Step::Apply),
        2 => (0..15_u64).prop_map(Step::Pass),
        1 => (1..200_usize).prop_map(Step::Save),
    ]
}

/// A saved state, and the commands since then.
struct Copy {
    parts: Vec<Vec<u8>>,
    later: Vec<Command>,
}

impl Copy {
    fn load(&self) -> Store {
        let mut store = load(&self.parts);
        for command in &self.later {
            store.apply(command);
        }
        store
    }
}

properties! {
    #[test]
    fn replicas_agree_with_each_other_and_with_a_model(steps in vec(step(), 0..80)) {
        let (mut store, mut model, mut now) = (Store::default(), Model::default(), 0);
        let mut copy: Option<Copy> = None;
        for step in steps {
            match step {
                Step::Pass(time) => now += time,
                Step::Save(min_bytes) => match &mut copy {
                    None => {
                        copy = Some(Copy { parts: vec![store.first_part()], later: Vec::new() });
                    }
                    Some(saving) => {
                        if let Some(part) = store.next_part(min_bytes) {
                            saving.parts.push(part);
                        } else {
                            prop_assert_eq!(saving.load(), store.clone());
                            copy = None;
                        }
                    }
                },
                Step::Apply(mut command) => {
                    let stamp = at(now);
                    command.stamp(stamp);
                    let mut log = vec![command.clone()];
                    if store.sees_expired(&command, stamp) {
                        prop_assert_eq!(store.time_left(stamp), Some(Duration::ZERO));
                        store.apply(&tick(now));
                        log.insert(0, tick(now));
                    }
                    model.pass(now);
                    let response = store.apply(&command);
                    prop_assert_eq!(response, Outcome::Done(model.apply(&command)), "{:?}", command);
                    if let Some(copy) = &mut copy {
                        copy.later.append(&mut log);
                    }
                }
            }
        }
        let mut loaded = Store::default();
        prop_assert_eq!(loaded.load(&store.save()), Ok(()));
        prop_assert_eq!(&loaded, &store);
        store.apply(&tick(now));
        model.pass(now);
        prop_assert_eq!(store.values().size(), model.values.size());
    }
}
