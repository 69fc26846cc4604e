//! The random commands of the clients.

use kvraft::rsm::Stamp;
use kvraft::store::{Command, Existing, Expires, OldDeadline};
use labgob::Bytes;
use labrpc::Rng;
use std::time::Duration;

/// Returns a scan of all keys, or a write with a long value or a long result.
pub fn varied_command(rng: &mut Rng, number: usize, keys: [&str; 2]) -> Command {
    let key: Bytes = keys[rng.below(2) as usize].into();
    let long = format!("{number}{}", "-".repeat(rng.below(400) as usize));
    match rng.below(4) {
        0 => Command::Scan { after: None, limit: u32::MAX },
        1 => Command::Scan { after: Some(key), limit: 1 + rng.below(4) as u32 },
        2 => Command::Append { key, value: long.as_str().into() },
        _ => Command::Set { key, value: long.as_str().into(), only_if: None, returns_old: true },
    }
}

/// Returns a random command. `number` is the value that it writes.
pub fn random_command(rng: &mut Rng, number: usize, keys: [&str; 2]) -> Command {
    match rng.below(10) {
        // Reads of all keys leave few possible orders, so the history is checked quickly.
        0..3 => Command::All(keys.map(|key| Command::Get { key: key.into() }).into()),
        3..5 => {
            Command::All((0..rng.below(4)).map(|_| single_command(rng, number, keys)).collect())
        }
        _ => single_command(rng, number, keys),
    }
}

fn single_command(rng: &mut Rng, number: usize, keys: [&str; 2]) -> Command {
    let key: Bytes = keys[rng.below(2) as usize].into();
    let value = number.to_string().as_str().into();
    match rng.below(11) {
        0 => Command::Get { key },
        1 => Command::Put { key, value },
        2..5 => Command::Append { key, value },
        5 => {
            let conditions = [None, Some(Existing::Missing), Some(Existing::Present)];
            let only_if = rng.pick(&conditions).copied().flatten();
            Command::Set { key, value, only_if, returns_old: rng.chance(1, 2) }
        }
        6..8 => Command::Delete { key },
        8 => Command::Add { key, amount: 7 },
        9 => Command::Exists { key },
        _ => Command::Length { key },
    }
}

/// Returns a command of the level 1: about keys that expire, or with expected values.
pub fn expiring_command(rng: &mut Rng, number: usize, keys: [&str; 2]) -> Command {
    let [key, other] = if rng.chance(1, 2) { keys } else { [keys[1], keys[0]] };
    let (key, stamp) = (Bytes::from(key), Stamp::default());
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
            let then = vec![set(rng, soon), Command::Get { key: other.into() }];
            Command::When { expected: vec![(key, None)], versions: Vec::new(), then, stamp }
        }
    }
}

fn pick<T: Copy>(rng: &mut Rng, of: &[T]) -> T {
    *rng.pick(of).expect("the list isn't empty")
}
