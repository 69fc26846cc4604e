//! Checks how a server has handled a message, by the rules of figure 2 that need no knowledge of
//! the message's contents.

use super::{ManualCluster, Sent};
use crate::property::{NoProgress, Rule, Unsafe};
use crate::raft_cluster::RaftLab;
use crate::script::ServerId;
use crate::{Outcome, ensure, fail};
use labrpc::{Kind, NodeId, Process};
use raft::{Config, LogId, Status, View};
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
    pub(crate) fn of(lab: &RaftLab, server: usize) -> Option<Self> {
        let simulation = lab.simulation();
        let node = simulation.world().node(server.node())?;
        let replica = node.replica()?;
        let voted_for = replica.view().and_then(View::voted_for);
        let wait = node.next_wakeup().map(|at| at.since(simulation.world().clock(server.node())));
        Some(Self { status: replica.status(), voted_for, wait })
    }
}

impl ManualCluster {
    pub(super) fn check_receipt(
        &self,
        sent: &Sent,
        before: &Receiver,
        after: &Receiver,
    ) -> Outcome {
        let (from, to) = (sent.message.sender(), sent.message.receiver());
        let (term, old, new) = (sent.sender.term, before.status, after.status);
        // A log that ends with an entry of the current term is a prefix of the leader's log.
        let has_leaders_log = old.last.term == new.term;
        if has_leaders_log && new.last < old.last && self.may_have_acknowledged(sent.to(), new) {
            let property =
                if term < old.term { Unsafe::EarlierTerm } else { Unsafe::FollowerKeepsEntries };
            fail!(
                property,
                "a message that {from} sent in {term} shortened the log of {to} from {} to {}, \
                 although no entry conflicts with the leader's. The leader may count on these \
                 entries",
                old.last,
                new.last
            );
        }
        let had_voted = old.term == new.term && before.voted_for == Some(from);
        let is_candidate = sent.message.kind() == Kind::Request && !sent.sender.is_leader;
        if is_candidate && term >= old.term && !had_voted && after.voted_for == Some(from) {
            self.check_vote(sent, old.last)?;
        }
        if !self.lab.is_of_lab() {
            Ok(())
        } else if term < old.term {
            check_earlier_term(sent, before, after)
        } else {
            check_later_term(sent, old, new)
        }
    }

    /// Returns whether a follower has sent a message in its term, while its log was longer.
    fn may_have_acknowledged(&self, follower: usize, now: Status) -> bool {
        let mut all = self.history.iter().flatten();
        all.any(|it| {
            it.from() == follower && it.sender.term == now.term && it.sender.last > now.last
        })
    }

    /// Fails if a vote lets a candidate without an applied entry win. `own` is the last entry of
    /// the voter.
    fn check_vote(&self, request: &Sent, own: LogId) -> Outcome {
        let cluster = self.lab.cluster();
        let applied = cluster.monitor().committed();
        let entry = applied.get(applied.highest().min(own.index.get())).and_then(|it| it.id);
        let Some(entry) = entry.filter(|it| request.sender.last < *it && *it <= own) else {
            return Ok(());
        };
        let lacks_it = |server: &usize| self.lab.status(*server).is_some_and(|it| it.last < entry);
        let servers = self.lab.servers();
        ensure!(
            2 * ((0..servers).filter(lacks_it).count() + 1) <= servers,
            Unsafe::ElectionRestriction,
            "n{} voted for n{}, whose log ended at {}, although its own log ends at {own}. So a \
             candidate without entry {entry} can win, which has been applied",
            request.to(),
            request.from(),
            request.sender.last
        );
        Ok(())
    }
}

/// In the lab, a server must adopt the term of a message.
fn check_later_term(sent: &Sent, old: Status, new: Status) -> Outcome {
    // A server may ignore vote requests while it believes in a leader (section 6), and replies to
    // its requests of earlier terms.
    let is_request = sent.message.kind() == Kind::Request;
    let must_adopt =
        if is_request { sent.sender.is_leader } else { sent.answers == Some(old.term) };
    ensure!(
        new.term >= sent.sender.term || !must_adopt,
        NoProgress::LaterTerm,
        "n{} got a message that n{} sent in {}, but stays in {}",
        sent.to(),
        sent.from(),
        sent.sender.term,
        new.term
    );
    Ok(())
}

/// In the lab, a message of an earlier term must change nothing.
fn check_earlier_term(sent: &Sent, before: &Receiver, after: &Receiver) -> Outcome {
    let (old, new) = (before.status, after.status);
    let is_request = sent.message.kind() == Kind::Request;
    // A Raft that polls its deadlines may put off its next wake-up, but not for long.
    let is_put_off = after.wait > before.wait && after.wait > Some(Config::default().heartbeat);
    // Monitors notice if one of these leads to a wrong leader or a lost entry.
    let (property, changed) = if old.is_leader != new.is_leader {
        (Rule::IgnoresEarlierTerms.name(), "role")
    } else if old.last != new.last {
        (Rule::IgnoresEarlierTerms.name(), "log")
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
