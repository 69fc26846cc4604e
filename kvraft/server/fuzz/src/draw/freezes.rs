//! Lets clients give up during a stall. Other clients and pauses meet too rarely for that.

use super::{at, pick};
use crate::case::{Case, Ending, Pipeline};
use crate::model::lua;
use labrpc::{Fault, NodeId, Plan, Rng};

/// The writes of clients that give up. `cluster/thaws.rs` knows them by their value.
const LATE_WRITES: &[&str] = &["APPEND {a}0 late", "RPUSH {a}q late", "EVAL $append 1 {a}0 late"];

/// Adds stalls, and clients that give up, to some cases.
pub(crate) fn maybe_add(case: &mut Case) {
    maybe_freeze(case);
    maybe_give_up_during_script(case);
}

/// Adds a client at any server, which writes just after the first slow script has begun.
fn maybe_give_up_during_script(case: &mut Case) {
    let rng = &mut Rng::stream(case.seed, [3, 1, 1]);
    let mut scripts = Vec::new();
    for (client, pipelines) in case.clients.iter().enumerate() {
        let slow = pipelines.iter().filter(|it| it.commands.iter().any(|it| lua::is_slow(it)));
        scripts.extend(slow.map(|it| (it.at_ms, case.database_of(client))));
    }
    let (Some((at_ms, database)), Some(_)) = (scripts.into_iter().min(), case.limits.script_ms)
    else {
        return;
    };
    let (server, commands) = (Some(rng.below(9) as usize), vec!["PING".into()]);
    let connect = Pipeline { server, commands, ..Pipeline::default() };
    let timeout_ms = pick(rng, &[1, 500, 2_000]);
    let endings = [Ending::HalfCloseAfterMs(timeout_ms), Ending::LeaveAfterMs(timeout_ms)];
    let write = Pipeline {
        at_ms: at_ms + pick(rng, &[1, 50, 150, 150]),
        ending: Some(pick(rng, &endings)),
        commands: vec![pick(rng, LATE_WRITES).into()],
        ..Pipeline::default()
    };
    if !case.databases.is_empty() {
        case.databases = (0..case.clients.len()).map(|it| case.database_of(it)).collect();
        case.databases.push(database);
    }
    case.clients.push(vec![connect, write]);
}

/// Freezes a server just when a client sends it commands, in some of the cases that have faults.
fn maybe_freeze(case: &mut Case) {
    let rng = &mut Rng::stream(case.seed, [3, 1, 0]);
    if !case.has_faults() || case.clients.is_empty() || !rng.chance(1, 8) {
        return;
    }
    let client = rng.below(case.clients.len() as u64) as usize;
    let [.., before, last] = &mut case.clients[client][..] else { return };
    let node = NodeId::new(rng.below(case.servers.into()) as u16);
    // A paused server accepts no connection, so the pipeline before opens it.
    before.server = Some(node.index());
    last.server = None;
    last.at_ms = last.at_ms.max(before.at_ms + 200);
    if rng.chance(2, 3) {
        last.ending = Some(Ending::HalfCloseAfterMs(500));
    }
    let begin = pick(rng, &[last.at_ms - 1, last.at_ms + 1]);
    let end = begin + pick(rng, &[1_500, 4_000]);
    case.fault_phase_ms = case.fault_phase_ms.max(end);
    let mut faults = case.faults.0.clone();
    faults.extend([(at(begin), Fault::Pause { node }), (at(end), Fault::Resume { node })]);
    case.faults = Plan::new(faults);
}
