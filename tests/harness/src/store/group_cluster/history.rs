//! The history of the clients' commands, and its check.
//!
//! Groups promise linearizability for each slot. So clients use pairs of keys with a hash tag, and each pair has a history
//! of its own. That also keeps the check short: its time grows exponentially with the number of writes without an answer.

use super::model::{Op, Pair, Ret};
use crate::{Outcome, ensure, fail};
use kvraft_store::{Command, Expires, Response};
use labgob::Bytes;
use labrpc::SimTime;
use linearizability::{Operation, Undecided, Verdict, check};
use std::time::Duration;

/// The operations on a pair. Those that may still take effect have no end.
pub(crate) type History = Vec<Operation<Op, Ret>>;

/// Returns the keys of a pair.
pub(crate) fn keys_of(pair: usize) -> [Bytes; 2] {
    ['a', 'b'].map(|name| format!("{{t{pair}}}{name}").into_bytes().into())
}

/// Returns how many writes have no answer, or none that says whether they took effect.
pub(crate) fn uncertain_writes(history: &History) -> usize {
    history.iter().filter(|it| it.ret().is_none_or(Result::is_err) && !it.op.is_read()).count()
}

/// Checks that a history is linearizable, and that no key expired too early. `moments` has the time of each call and return.
/// Gives up after `limit` positions.
pub(crate) fn check_pair(
    pair: usize,
    mut history: History,
    moments: &[SimTime],
    max_drift_ppm: u32,
    limit: u64,
) -> Outcome<Option<Undecided>> {
    history.retain(|it| match (&it.op, it.ret()) {
        (Op::When(..), Some(Ok(responses))) => responses[0] != Response::Value(None),
        (op, None | Some(Err(_))) => !op.is_read() && !matches!(op, Op::Watch(_)),
        _ => true,
    });
    let mut expirations = Vec::new();
    for Operation { client, op, call, .. } in &history {
        let Op::Commands(number, commands) = op else { continue };
        // Without a moment, the step that sent the command has ended in a crash.
        let Some(&sent) = moments.get(*call as usize - 1) else { continue };
        for (key, after) in times_to_live(commands) {
            let deadline = sent + after * 1_000_000 / (1_000_000 + max_drift_ppm);
            let before = moments.partition_point(|moment| *moment < deadline);
            expirations.push(Operation::open(*client, Op::Expire(key, *number), before as u64 + 1));
        }
    }
    history.append(&mut expirations);
    let is_certain = history.iter().all(|it| it.ret().is_none_or(Result::is_ok));
    match check(&Pair { keys: keys_of(pair), is_certain }, &history, limit).verdict {
        Verdict::Linearizable => Ok(None),
        Verdict::Undecided(undecided) => Ok(Some(undecided)),
        Verdict::NotLinearizable(why) => fail!("linearizability", "keys {{t{pair}}}: {why}"),
    }
}

/// Returns the keys that some commands let expire, and after what time.
fn times_to_live(commands: &[Command]) -> Vec<(Bytes, Duration)> {
    let of_one = |command: &Command| match command {
        Command::SetFor { key, expires: Expires::In(after), .. }
        | Command::Expire { key, expires: Expires::In(after), .. } => vec![(key.clone(), *after)],
        Command::All(all) | Command::When { then: all, .. } => times_to_live(all),
        _ => Vec::new(),
    };
    commands.iter().flat_map(of_one).collect()
}

/// Returns what a scan of a cluster without groups says about a pair: whether each key exists, as commands with their
/// responses. Nothing is known of a key outside the page.
pub(crate) fn scan_of_pair(
    pair: usize,
    scan: &Command,
    response: &Response,
) -> Outcome<(Vec<Command>, Vec<Response>)> {
    let (Command::Scan { after, limit }, Response::Keys { keys, is_last }) = (scan, response)
    else {
        fail!("scan", "{scan:?} returned {response:?}");
    };
    let is_after_start = |key: &Bytes| after.as_ref().is_none_or(|after| after < key);
    let is_page = keys.is_sorted_by(|a, b| a < b)
        && keys.first().is_none_or(is_after_start)
        && (keys.len() == *limit as usize || *is_last && keys.len() < *limit as usize);
    ensure!(is_page, "scan", "{scan:?} returned {response:?}");
    let is_before_end = |key: &Bytes| *is_last || keys.last().is_some_and(|last| key <= last);
    let seen = keys_of(pair).into_iter().filter(|key| is_after_start(key) && is_before_end(key));
    let exists = |key: Bytes| {
        let response = Response::Integer(keys.contains(&key).into());
        (Command::Exists { key }, response)
    };
    Ok(seen.map(exists).unzip())
}
