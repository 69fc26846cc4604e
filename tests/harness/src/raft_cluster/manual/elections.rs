//! Lets the server of the script's choice campaign, and win.

use super::{Action, ManualCluster};
use crate::property::NoProgress;
use crate::script::ServerId;
use crate::{Outcome, fail};
use raft::{Config, Freedom, Term};

impl ManualCluster {
    fn has_pre_vote(&self) -> bool {
        self.lab.adapts_to(Freedom::PreVote)
    }

    /// Lets a server's clock run until it starts an election, or asks for pre-votes. Does nothing
    /// if the server leads.
    pub fn campaign(&mut self, server: usize) -> Outcome {
        self.begin(Action::Campaign(server));
        let (term, messages) = (self.status(server).term, self.messages);
        let clock = |cluster: &Self| cluster.lab.simulation().world().clock(server.node());
        // Earlier messages may only repeat the requests of the last election.
        let timeout = clock(self) + Config::default().election_timeout.end;
        let campaigns = |cluster: &Self| {
            if cluster.has_pre_vote() && cluster.messages > messages && clock(cluster) >= timeout {
                return true;
            }
            let status = cluster.status(server);
            status.term > term || status.is_leader
        };
        self.run_clock(server, "start an election", &campaigns)
    }

    /// Delivers a server's requests for pre-votes, and the answers, until its term changes. Each
    /// voter first gives up its leader. Does nothing unless the Raft has pre-vote.
    pub fn collect_pre_votes(&mut self, server: usize, voters: &[usize]) -> Outcome {
        let status = self.status(server);
        if !self.has_pre_vote() || status.is_leader {
            return Ok(());
        }
        for &voter in voters {
            if self.status(server).term == status.term
                && let Some(request) = self.new[server][voter].pop()
            {
                self.campaign(voter)?;
                self.deliver_with_answers(&request)?;
            }
        }
        Ok(())
    }

    /// Lets a server campaign until it leads, or its term is after `term`. Does nothing with
    /// pre-vote, where a server can't raise its term alone.
    pub fn campaign_past(&mut self, server: usize, term: Term) -> Outcome {
        if self.has_pre_vote() {
            return Ok(());
        }
        while !self.status(server).is_leader && self.status(server).term <= term {
            self.campaign(server)?;
        }
        Ok(())
    }

    /// Makes a leader step down, because `witness` answers its heartbeat with a later term. If a
    /// freedom of the Raft prevents that, restarts the leader.
    fn depose(&mut self, leader: usize, witness: usize) -> Outcome {
        self.skip_backlog(leader, witness);
        for _ in 0..10 {
            let status = self.status(leader);
            if !status.is_leader {
                return Ok(());
            }
            if self.has_pre_vote() && self.status(witness).term <= status.term {
                return self.restart(leader);
            }
            self.campaign_past(witness, status.term)?;
            self.round_trip(leader, witness)?;
            if !self.lab.is_of_lab() && self.status(leader).is_leader {
                return self.restart(leader);
            }
        }
        fail!(
            self.lab.or_unreached(NoProgress::OldLeaderStepsDown),
            "n{leader} still leads, although n{witness} has a later term. A server must answer a \
             request of an earlier term, and the leader must adopt the term of that reply"
        )
    }

    /// Lets a server campaign in a new term, and ask voters that are a majority with it. Returns
    /// whether it has won. Fails if it loses although its log is up-to-date.
    pub fn try_elect(&mut self, candidate: usize, voters: &[usize]) -> Outcome<bool> {
        let _open = self.begin(Action::Elect(candidate, voters.to_vec()));
        self.depose(candidate, voters[0])?;
        let last = self.status(candidate).last;
        let supporters = voters.iter().filter(|&&voter| self.status(voter).last <= last).count();
        let is_up_to_date = 2 * (supporters + 1) > self.lab.servers();
        for _ in 0..5 {
            self.campaign(candidate)?;
            self.collect_pre_votes(candidate, voters)?;
            for &voter in voters {
                self.campaign_past(candidate, self.status(voter).term)?;
            }
            for &voter in voters {
                // A winner's latest message has its no-op, which the script may want to hold back.
                if self.lab.has_used(Freedom::NoOp) && self.status(candidate).is_leader {
                    break;
                }
                self.skip_backlog(candidate, voter);
                self.deliver_new(candidate, voter)?;
                self.deliver_new(voter, candidate)?;
            }
            let status = self.status(candidate);
            if status.is_leader || !is_up_to_date {
                return Ok(status.is_leader);
            }
            // A server may ignore vote requests while it believes in a leader (section 6).
            for &voter in voters {
                if self.status(voter).term < status.term || self.has_pre_vote() {
                    self.depose(voter, candidate)?;
                    self.campaign(voter)?;
                }
            }
        }
        fail!(
            self.lab.or_unreached(NoProgress::Election),
            "{voters:?} don't elect n{candidate}, whose log the script takes to be up-to-date"
        )
    }
}
