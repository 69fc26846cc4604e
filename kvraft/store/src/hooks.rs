//! What the store tells its server about executions, long commands, turns and groups.

use super::group::GroupOp;
use super::offer::CallOffer;
use super::{Command, Failure, Response, Store, calls, large, turns};
use kvraft_rsm::internal::{Hooks, Situation};

pub const HOOKS: Hooks<Store> = Hooks {
    execution_level,
    piece_bytes: |store| Some(store.executor.sizes.piece),
    may_span_entries,
    abandoned,
    asks_for_turn: |command| turns::asked_turn(command.split_database().1),
    ends_turn: |command| turns::compares_versions(command.split_database().1),
    disturbs: turns::disturbs,
    fixed_addresses,
    ..Hooks::NONE
};

#[inline]
fn execution_level(store: &Store, request: &Command, situation: Situation) -> Option<u16> {
    if request.has_call() {
        return Some(request.level());
    }
    if !store.executor.is_present {
        return None;
    }
    let (database, command) = request.split_database();
    if situation.disk_level >= calls::LEVEL && CallOffer::is_in(command) {
        return Some(calls::LEVEL);
    }
    if situation.is_read || !store.is_whole(database) || matches!(command, Command::Group { .. }) {
        return None;
    }
    if !store.executor.policies.is_empty() && store.must_check_limit(database, command) {
        return Some(request.level().max(calls::LEVEL));
    }
    let unapplied = situation.unapplied_bytes.unwrap_or(large::MAX_LARGE_VALUE);
    let sizes = &store.executor.sizes;
    large::may_exceed_limits(store.database(database), command, unapplied, sizes)
        .then(|| request.level())
}

#[inline]
fn may_span_entries(command: &Command) -> bool {
    match command.split_database().1 {
        Command::Group { op, .. } => matches!(**op, GroupOp::Receive(_)),
        command => matches!(command, Command::Large(_)),
    }
}

fn abandoned(request: &Command, entry: &Command) -> Option<Response> {
    let Command::Large(done) = entry.split_database().1 else { return None };
    let Command::Done { reply, .. } = &**done else { return None };
    let request = match request.split_database().1 {
        Command::Large(request) => &**request,
        request => request,
    };
    let failed = Response::Failed(Failure::NoRoom);
    match (request, reply) {
        // A refusal would lose the element.
        (Command::Call(call), _) if call.mode == calls::Mode::PutBack => None,
        // The commands that haven't run are sent again.
        (Command::All(_), Response::All(run)) => Some(Response::All(vec![failed; run.len()])),
        _ => Some(failed),
    }
}

fn fixed_addresses(store: &Store) -> Option<&[String]> {
    let own = store.membership()?;
    Some(own.plan().group(own.me()).map_or(&[], |group| &group.servers))
}
