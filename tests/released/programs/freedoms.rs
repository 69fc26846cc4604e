//! A Raft that always asks for pre-votes, and declares its freedoms as in 0.7.0.

use lab::harness::raft_cluster::{RaftImpl, RaftLab, Retry, Setup};
use lab::labrpc::{Context, Instant, NodeId, Persister};
use lab::raft::{Applied, Config, Consensus, Freedom, Index, LogId, Message, NotLeader};
use lab::raft::{Raft, Status};

type Cx<'a> = Context<'a, Message>;

#[derive(Clone)]
struct Polite(Raft);

impl Consensus for Polite {
    type Message = Message;

    fn freedoms() -> &'static [Freedom] {
        &[Freedom::PreVote, Freedom::DropsStaleRequests, Freedom::RequestsVotesOnce]
    }

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], mut config: Config) -> Self {
        config.pre_vote = true;
        Self(Consensus::boot(cx, peers, config))
    }

    fn status(&self) -> Status {
        self.0.status()
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.0.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.0.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        self.0.propose(cx, command)
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        self.0.next_applied(disk)
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8]) {
        self.0.snapshot(cx, up_to, state);
    }
}

pub fn a_script_sees_the_freedoms() {
    let mut setup = Setup::new(3);
    setup.config.pre_vote = false;
    RaftLab::test(RaftImpl::of::<Polite>(), &setup, 0..1, |lab| async move {
        lab.one("x = 1", 3, Retry::Yes).await?;
        assert!(lab.adapts_to(Freedom::PreVote) && lab.allows(Freedom::RequestsVotesOnce));
        assert!(!lab.allows(Freedom::NoOp) && !lab.has_used(Freedom::NoOp));
        Ok(())
    });
}
