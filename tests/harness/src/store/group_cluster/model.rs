//! What the clients' commands do to a pair of keys, for the check of their history.
//!
//! Time is a client of its own. For each command that lets a key expire, the history has an operation [`Op::Expire`],
//! which can take effect at any moment from the earliest possible deadline on, or never. So a history isn't
//! linearizable if a key vanishes too early or comes back.

use kvraft_engine::NoAnswer;
use kvraft_store::{Command, Existing, Expires, Failure, OldDeadline, Response};
use labgob::Bytes;
use linearizability::Model;

/// An operation in the history of a pair. The numbers are those of operations.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    /// These commands are done at one moment.
    Commands(u64, Vec<Command>),
    /// A key expires, if the operation with this number has set its present deadline.
    Expire(Bytes, u64),
    /// Watches the first key.
    Watch(u64),
    /// Is done only if the first key hasn't changed since this `Watch`. It may also fail without a reason.
    When(u64, Command),
    Clear,
}

impl Op {
    pub(crate) fn is_read(&self) -> bool {
        matches!(self, Self::Commands(_, commands) if commands.iter().all(Command::is_read))
    }
}

/// The response to each command of an operation, or the answer that its session is forgotten.
pub(crate) type Ret = Result<Vec<Response>, NoAnswer>;

/// A key's value, and the number of the command that has set its deadline.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Entry {
    value: Bytes,
    deadline: Option<u64>,
}

/// The values of both keys.
type Values = [Option<Entry>; 2];

/// The model of two keys.
///
/// The state is uncertain after a command of a forgotten session: that command has taken effect before its answer, or
/// never will. So the model's state lists the possible states. The check takes much less time than if the command could
/// still take effect at any time.
pub(crate) struct Pair {
    pub keys: [Bytes; 2],
    /// Whether the history has no command of a forgotten session, so there is always a single state. Then reads change
    /// nothing, which makes the check of many overlapping reads faster.
    pub is_certain: bool,
}

impl Pair {
    fn place(&self, key: &Bytes) -> usize {
        let place = self.keys.iter().position(|it| it == key);
        place.expect("a command uses the keys of one pair")
    }

    fn apply(&self, values: &mut Values, number: u64, command: &Command) -> Response {
        let value = |key| values[self.place(key)].as_ref().map(|entry| &entry.value);
        match command {
            Command::When { expected, .. }
                if expected.iter().any(|(key, it)| value(key) != it.as_ref()) =>
            {
                Response::Value(None)
            }
            Command::All(all) | Command::When { then: all, .. } => {
                Response::All(all.iter().map(|it| self.apply(values, number, it)).collect())
            }
            Command::Get { key }
            | Command::Put { key, .. }
            | Command::Append { key, .. }
            | Command::Set { key, .. }
            | Command::Delete { key }
            | Command::Add { key, .. }
            | Command::Exists { key }
            | Command::Length { key }
            | Command::SetFor { key, .. }
            | Command::Expire { key, .. }
            | Command::TimeLeft { key, .. } => {
                apply_to(&mut values[self.place(key)], number, command)
            }
            _ => panic!("no client sends {command:?}"),
        }
    }
}

/// Does a command with one key.
fn apply_to(entry: &mut Option<Entry>, number: u64, command: &Command) -> Response {
    let value = entry.as_ref().map(|entry| entry.value.clone());
    let deadline = entry.as_ref().and_then(|entry| entry.deadline);
    let changed = |expires| match expires {
        Expires::Never => None,
        Expires::Keep => deadline,
        _ => Some(number),
    };
    let integer = |number: usize| Response::Integer(number.try_into().expect("values are short"));
    match command {
        Command::Get { .. } => Response::Value(value),
        Command::Exists { .. } => integer(value.is_some().into()),
        Command::Length { .. } => integer(value.map_or(0, |value| value.len())),
        Command::TimeLeft { .. } => match (value, deadline) {
            (None, _) => Response::Integer(-2),
            (Some(_), None) => Response::Integer(-1),
            (Some(_), Some(_)) => Response::Integer(0), // The clients record no more than that.
        },
        Command::Delete { .. } => integer(entry.take().is_some().into()),
        Command::Put { value, .. } => {
            *entry = Some(Entry { value: value.clone(), deadline: None });
            Response::Stored
        }
        Command::Append { value: end, .. } => {
            let value = Bytes::from([&*value.unwrap_or_default(), &**end].concat());
            let length = value.len();
            *entry = Some(Entry { value, deadline });
            integer(length)
        }
        Command::Add { amount, .. } => {
            let text = value.unwrap_or_else(|| "0".into());
            let old = str::from_utf8(&text).ok().and_then(|text| text.parse::<i64>().ok());
            let Some(old) = old.filter(|old| old.to_string().as_bytes() == &*text) else {
                return Response::Failed(Failure::NotAnInteger);
            };
            let Some(sum) = old.checked_add(*amount) else {
                return Response::Failed(Failure::Overflow);
            };
            *entry = Some(Entry { value: sum.to_string().as_str().into(), deadline });
            Response::Integer(sum)
        }
        Command::Set { value: new, only_if, returns_old, .. }
        | Command::SetFor { value: new, only_if, returns_old, .. } => {
            let is_met = only_if.is_none_or(|it| (it == Existing::Present) == value.is_some());
            if is_met {
                let deadline = match command {
                    Command::SetFor { expires, .. } => changed(*expires),
                    _ => None,
                };
                *entry = Some(Entry { value: new.clone(), deadline });
            }
            if is_met && !returns_old {
                Response::Stored
            } else {
                Response::Value(value.filter(|_| *returns_old))
            }
        }
        Command::Expire { expires, only_if, .. } => {
            let Some(entry) = entry else { return integer(0) };
            let is_met =
                only_if.is_none_or(|it| (it == OldDeadline::Present) == deadline.is_some());
            let changes = is_met && (deadline.is_some() || *expires != Expires::Never);
            if changes {
                entry.deadline = changed(*expires);
            }
            integer(changes.into())
        }
        _ => unreachable!("the caller knows the commands with one key"),
    }
}

impl Model for Pair {
    type Op = Op;
    type Ret = Ret;
    /// The possible values, and the watches that are still valid.
    type State = (Vec<Values>, Vec<u64>);

    fn initial(&self) -> Self::State {
        (vec![Values::default()], Vec::new())
    }

    fn step(&self, state: &Self::State, op: &Op, ret: Option<&Ret>) -> Option<Self::State> {
        let (mut next, mut watches) = state.clone();
        let mut apply = |number: u64, commands: &[Command]| {
            next.retain_mut(|values| {
                let responses: Vec<_> =
                    commands.iter().map(|it| self.apply(values, number, it)).collect();
                !matches!(ret, Some(Ok(found)) if *found != responses)
            });
        };
        match op {
            Op::Commands(number, commands) => apply(*number, commands),
            Op::When(watch, _) if !watches.contains(watch) => return None,
            Op::When(watch, command) => apply(*watch, std::slice::from_ref(command)),
            Op::Watch(number) => watches.insert(watches.partition_point(|it| it < number), *number),
            Op::Clear => next = vec![Values::default()],
            Op::Expire(key, number) => {
                for values in &mut next {
                    values[self.place(key)].take_if(|it| it.deadline == Some(*number));
                }
                if next == state.0 {
                    return None;
                }
            }
        }
        if let Some(Err(_)) = ret {
            next.extend_from_slice(&state.0);
        }
        next.sort_unstable();
        next.dedup();
        if next.first()?[0] != state.0[0][0] {
            watches.clear();
        }
        Some((next, watches))
    }

    fn is_read(&self, op: &Op, _: Option<&Ret>) -> bool {
        self.is_certain && op.is_read()
    }
}
