//! Checks how a server has handled a message, by the rules of figure 2 that need no knowledge of
//! the message's contents.

use super::Sent;
use crate::property::{NoProgress, Rule, Unsafe};
use crate::raft_cluster::RaftLab;
use crate::script::ServerId;
use crate::{Outcome, ensure, fail};
use labrpc::{Kind, NodeId, Process};
use raft::{Config, Freedom, Status, View};
use std::time::Duration;

/// The state of a server before or after it handles a message.
pub(super) struct Receiver {
    status: Status,
    voted_for: Option<NodeId>,
    /// The time until the next timer fires.
    wait: Option<Duration>,
}

impl Receiver {
    /// Returns `None` if the server is down.
    pub fn of(lab: &RaftLab, server: usize) -> Option<Self> {
        let simulation = lab.simulation();
        let node = simulation.world().node(server.node())?;
        let replica = node.replica()?;
        let voted_for = replica.view().and_then(View::voted_for);
        let wait = node.next_wakeup().map(|at| at.since(simulation.world().clock(server.node())));
        Some(Self { status: replica.status(), voted_for, wait })
    }
}

pub(super) fn check(lab: &RaftLab, sent: &Sent, before: &Receiver, after: &Receiver) -> Outcome {
    let is_request = sent.message.kind() == Kind::Request;
    // A server of any term can grant a pre-vote, so the rules about terms don't hold for these.
    let leads = before.status.is_leader || after.status.is_leader;
    if lab.adapts_to(Freedom::PreVote) && !is_request && !leads {
        return Ok(());
    }
    if sent.sender.term < before.status.term {
        return check_earlier_term(sent, before, after);
    }
    let (from, to) = (sent.message.sender(), sent.message.receiver());
    let (term, old, new) = (sent.sender.term, before.status, after.status);
    // A server may ignore vote requests while it believes in a leader (section 6), and replies to
    // its requests of earlier terms.
    let must_adopt =
        if is_request { sent.sender.is_leader } else { sent.answers == Some(old.term) };
    ensure!(
        new.term >= term || !must_adopt,
        NoProgress::LaterTerm,
        "{to} got a message that {from} sent in {term}, but stays in {}",
        new.term
    );
    // A log that ends with an entry of the current term is a prefix of the leader's log.
    let has_leaders_log = old.last.term == new.term;
    ensure!(
        !has_leaders_log || new.last >= old.last,
        Unsafe::FollowerKeepsEntries,
        "a message of {from} shortened the log of {to} from {} to {}, although no entry conflicts. \
         The leader may count on these entries",
        old.last,
        new.last
    );
    let had_voted = old.term == new.term && before.voted_for == Some(from);
    if is_request && !sent.sender.is_leader && !had_voted && after.voted_for == Some(from) {
        ensure!(
            sent.sender.last >= old.last,
            Unsafe::ElectionRestriction,
            "{to} voted for {from}, whose log ended at {}, although its own log ends at {}",
            sent.sender.last,
            old.last
        );
    }
    Ok(())
}

/// A message of an earlier term must change nothing.
fn check_earlier_term(sent: &Sent, before: &Receiver, after: &Receiver) -> Outcome {
    let (old, new) = (before.status, after.status);
    let is_request = sent.message.kind() == Kind::Request;
    // A Raft that polls its deadlines may put off its next wake-up, but not for long.
    let is_put_off = after.wait > before.wait && after.wait > Some(Config::default().heartbeat);
    // To step down or to waste a vote only delays an election. Monitors notice a wrong leader.
    let (property, changed) = if old.is_leader != new.is_leader {
        (Rule::IgnoresEarlierTerms.name(), "role")
    } else if old.last != new.last {
        (Unsafe::EarlierTerm.name(), "log")
    } else if before.voted_for != after.voted_for {
        (Rule::IgnoresEarlierTerms.name(), "vote")
    } else if is_request && !new.is_leader && is_put_off {
        (NoProgress::ElectionTimer.name(), "election timer")
    } else {
        return Ok(());
    };
    fail!(
        property,
        "{} is in {}, but a message that {} sent in {} changed its {changed}",
        sent.message.receiver(),
        old.term,
        sent.message.sender(),
        sent.sender.term
    )
}
