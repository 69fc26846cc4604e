//! What commands mean for turns, which `turns.rs` of `kvraft-engine` explains.

use super::Command;
use super::properties::{Scope, Walk};
use kvraft_engine::{Ask, Claim, Envelope};
use labgob::Bytes;
use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The keys that a client watches.
#[derive(Debug)]
struct WatchedKeys(BTreeSet<Bytes>);

impl Claim for WatchedKeys {
    fn overlaps(&self, other: &dyn Claim) -> bool {
        !self.0.is_disjoint(keys_of(other))
    }
}

fn keys_of(claim: &dyn Claim) -> &BTreeSet<Bytes> {
    let claim: &dyn Any = claim;
    &claim.downcast_ref::<WatchedKeys>().expect("the store has made the claim").0
}

/// Returns the command that asks for a turn, to be sent with the commands that watch its keys.
pub fn ask_for_turn(keys: &BTreeSet<Bytes>, length: Duration) -> Command {
    Command::from(Envelope::new(Envelope::TURN, &(keys, length)))
}

/// Returns the first turn for which a request that watches keys asks.
#[inline]
pub(crate) fn asked_turn(request: &Command) -> Option<Ask> {
    let Command::All(commands) = request else { return None };
    commands.windows(2).find_map(|pair| {
        let [Command::Watch { .. }, next] = pair else { return None };
        let (keys, length) =
            Envelope::try_from(next).ok().filter(|it| it.kind == Envelope::TURN)?.open().ok()?;
        Some(Ask { claim: Arc::new(WatchedKeys(keys)), length })
    })
}

/// Returns whether a command has a transaction that depends on watched keys.
pub(crate) fn compares_versions(command: &Command) -> bool {
    match command {
        Command::When { versions, .. } => !versions.is_empty(),
        Command::All(commands) => commands.iter().any(compares_versions),
        _ => false,
    }
}

/// Returns whether a command may change a watched key. It misses the keys that a script doesn't
/// get as arguments.
pub(crate) fn disturbs(command: &Command, claim: &dyn Claim) -> bool {
    let keys = keys_of(claim);
    match (command, command.scope()) {
        (Command::Watch { .. }, _) => false,
        (Command::Call(call), _) => {
            !call.mode.is_read() && call.words.iter().skip(1).any(|word| keys.contains(word))
        }
        (_, Scope::Key(key)) => !command.is_read() && keys.contains(key),
        (_, Scope::AllKeys(Walk::Clear)) => true,
        (_, scope) => scope.commands().iter().any(|it| disturbs(it, claim)),
    }
}
