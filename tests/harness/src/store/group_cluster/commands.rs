//! The random commands of the clients. Each uses the keys of one pair, and writes the value `number`.

use kvraft::rsm::Stamp;
use kvraft_store::{Command, Existing, Expires, OldDeadline};
use labgob::Bytes;
use labrpc::Rng;
use std::time::Duration;

/// Returns a scan of all keys, or a write with a long value or a long result.
pub(crate) fn varied(rng: &mut Rng, number: usize, keys: &[Bytes; 2]) -> Command {
    let key = keys[rng.below(2) as usize].clone();
    let long = format!("{number}{}", "-".repeat(rng.below(400) as usize));
    match rng.below(4) {
        0 => Command::Scan { after: None, limit: u32::MAX },
        1 => Command::Scan { after: Some(key), limit: 1 + rng.below(4) as u32 },
        2 => Command::Append { key, value: long.as_str().into() },
        _ => Command::Set { key, value: long.as_str().into(), only_if: None, returns_old: true },
    }
}

/// Reads both keys. That leaves few possible orders, so the history is checked quickly.
pub(crate) fn read_both(keys: &[Bytes; 2]) -> Command {
    Command::All(keys.clone().map(|key| Command::Get { key }).into())
}

/// Returns a command of the level 0.
pub(crate) fn random(rng: &mut Rng, number: usize, keys: &[Bytes; 2]) -> Command {
    match rng.below(10) {
        0..3 => read_both(keys),
        3..5 => Command::All((0..rng.below(4)).map(|_| single(rng, number, keys)).collect()),
        _ => single(rng, number, keys),
    }
}

fn single(rng: &mut Rng, number: usize, keys: &[Bytes; 2]) -> Command {
    let key = keys[rng.below(2) as usize].clone();
    let value = number.to_string().as_str().into();
    match rng.below(11) {
        0 => Command::Get { key },
        1 => Command::Put { key, value },
        2..5 => Command::Append { key, value },
        5 => {
            let only_if = pick(rng, &[None, Some(Existing::Missing), Some(Existing::Present)]);
            Command::Set { key, value, only_if, returns_old: rng.chance(1, 2) }
        }
        6..8 => Command::Delete { key },
        8 => Command::Add { key, amount: 7 },
        9 => Command::Exists { key },
        _ => Command::Length { key },
    }
}

/// Returns a command of the level 1: about keys that expire, or with expected values.
pub(crate) fn expiring(rng: &mut Rng, number: usize, keys: &[Bytes; 2]) -> Command {
    let [key, other] = if rng.chance(1, 2) { [0, 1] } else { [1, 0] };
    let (key, other, stamp) = (keys[key].clone(), keys[other].clone(), Stamp::default());
    let soon = Expires::In(Duration::from_millis(1 << rng.below(12)));
    let set = |rng: &mut Rng, expires| Command::SetFor {
        key: key.clone(),
        value: number.to_string().as_str().into(),
        only_if: pick(rng, &[None, None, Some(Existing::Missing), Some(Existing::Present)]),
        returns_old: rng.chance(1, 2),
        expires,
        stamp,
    };
    match rng.below(12) {
        0..5 => set(rng, soon),
        5 => {
            let expires = pick(rng, &[Expires::Keep, Expires::Never]);
            set(rng, expires)
        }
        6 => {
            let only_if =
                pick(rng, &[None, Some(OldDeadline::Missing), Some(OldDeadline::Present)]);
            Command::Expire { key, expires: soon, only_if, stamp }
        }
        7 => Command::Expire { key, expires: Expires::Never, only_if: None, stamp },
        8..10 => Command::TimeLeft { key, stamp },
        _ => {
            // As a lock is taken.
            let then = vec![set(rng, soon), Command::Get { key: other }];
            Command::When { expected: vec![(key, None)], versions: Vec::new(), then, stamp }
        }
    }
}

/// Returns a command with one key, of which groups get batches. If `is_plain`, it is a put or a get.
pub(crate) fn for_groups(
    rng: &mut Rng,
    number: usize,
    keys: &[Bytes; 2],
    is_plain: bool,
) -> Command {
    let (key, stamp) = (keys[rng.below(2) as usize].clone(), Stamp::default());
    let value = number.to_string().as_str().into();
    match rng.below(if is_plain { 2 } else { 12 }) {
        0 => Command::Put { key, value },
        1..4 => Command::Get { key },
        4..7 => Command::Append { key, value },
        7 | 8 => Command::Add { key, amount: 1 },
        9 => Command::Delete { key },
        10 => Command::TimeLeft { key, stamp },
        _ => {
            let expires = Expires::In(Duration::from_millis(rng.between(20..1_000)));
            Command::SetFor { key, value, only_if: None, returns_old: false, expires, stamp }
        }
    }
}

fn pick<T: Copy>(rng: &mut Rng, of: &[T]) -> T {
    *rng.pick(of).expect("the list isn't empty")
}
