//! What the size of a command means to the server: who runs it, in how many entries, and whether it
//! fills the store.

use super::calls::Effect;
use super::group::GroupOp;
use super::offer::CallOffer;
use super::values::{Draft, Value};
use super::{Command, Failure, OVERHEAD, Response, Store, Values, calls, large};
use kvraft::rsm::Stamp;
use kvraft_engine::Situation;

#[inline]
pub(crate) fn execution_level(
    store: &Store,
    request: &Command,
    situation: Situation,
) -> Option<u16> {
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
pub(crate) fn may_span_entries(command: &Command) -> bool {
    match command.split_database().1 {
        Command::Group { op, .. } => matches!(**op, GroupOp::Receive(_)),
        command => matches!(command, Command::Large(_)),
    }
}

pub(crate) fn abandoned(request: &Command, entry: &Command) -> Option<Response> {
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

#[inline]
pub(crate) fn growth(store: &Store, command: &Command) -> usize {
    if store.max_data.is_none() { 0 } else { growth_in(store, store.values(), command) }
}

/// An estimate that is too high only makes writes wait. `values` is the command's database.
#[inline]
fn growth_in(store: &Store, values: &Values, command: &Command) -> usize {
    match command {
        // The most frequent write must cost no call.
        Command::Put { key, value } => key.len() + value.len() + OVERHEAD,
        _ => growth_of_rarer(store, values, command),
    }
}

fn growth_of_rarer(store: &Store, values: &Values, command: &Command) -> usize {
    let draft = || Draft::for_reads(values, Stamp::default());
    let size = |key: &[u8]| draft().inspect(key).map_or(0, Value::size);
    let of_effect = |effect: &Effect| match effect {
        Effect::Write { key, offset, .. } => effect.size() + offset.saturating_sub(size(key)),
        Effect::Copy { from, key, bytes } => key.len() + size(from).max(*bytes) + OVERHEAD,
        _ => effect.size(),
    };
    match command {
        Command::Done { effects, .. } => effects.iter().map(of_effect).sum(),
        Command::In { database, command } => growth_in(store, store.database(*database), command),
        _ => match command.scope().commands() {
            [] if command.stores() => command.size(),
            [] => 0,
            commands => commands.iter().map(|it| growth_in(store, values, it)).sum(),
        },
    }
}

#[inline]
pub(crate) fn would_fill(store: &Store, growth: usize) -> bool {
    let Some(limit) = store.max_data else { return false };
    // The size with expired keys is quicker to find.
    store.data_size().saturating_add(growth) >= limit
        && (1..=growth).contains(&limit.saturating_sub(store.live_size()))
}
