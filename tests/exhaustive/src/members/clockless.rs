//! A Raft that can change its servers, and whose steps don't depend on the time.
//!
//! Three rules read the clock. The search leaves them out:
//!
//! - Every pre-vote is granted. So a server can stand at any time, as it does in a hand-over.
//! - A leader never steps down for lack of replies. With `--crashes`, a restart has that effect.
//! - All followers count as keeping up.

use labrpc::{Context, Instant, NodeId, Persister};
use raft::beyond::Extensions;
use raft::{
    Applied, Change, ChangeError, Config, Consensus, Index, LogId, Members, Message, NotLeader,
    PreVoteReply, Raft, Status, View,
};
use std::hash::{Hash, Hasher};
use std::time::Duration;

type Cx<'a> = Context<'a, Message>;

/// Longer than all timers of a leader.
const TICK: Duration = Duration::from_secs(60);

/// Longer than all ticks of a search together.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(100_000);

#[derive(Clone, Debug)]
pub(crate) struct Clockless {
    raft: Raft,
    /// Only timeouts advance it. Comparisons ignore it.
    now: Instant,
}

impl PartialEq for Clockless {
    fn eq(&self, other: &Self) -> bool {
        self.raft == other.raft
    }
}

impl Eq for Clockless {}

impl Hash for Clockless {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.raft.hash(state);
    }
}

impl Clockless {
    /// Makes a step, and the one that is due at once when a commit lets entries go to learners.
    fn step<T>(&mut self, cx: &mut Cx<'_>, step: impl FnOnce(&mut Raft, &mut Cx<'_>) -> T) -> T {
        cx.now = self.now;
        let result = step(&mut self.raft, cx);
        if self.raft.next_wakeup() == Some(Instant::ZERO) {
            self.raft.on_wakeup(cx);
        }
        result
    }
}

impl Consensus for Clockless {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, founders: &[NodeId], config: Config) -> Self {
        let election_timeout = ELECTION_TIMEOUT / 2..ELECTION_TIMEOUT;
        let config = Config { pre_vote: true, check_quorum: true, election_timeout, ..config };
        let peers = if founders.contains(&cx.me) { founders } else { &[] };
        let mut raft = Raft::boot(cx, peers, config);
        // As in a real server, removed servers aren't told, and go on voting.
        raft.turn_off_removal_notices();
        Self { raft, now: cx.now }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.step(cx, |raft, cx| raft.on_message(cx, from, message));
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.now = self.now + if self.status().is_leader { TICK } else { ELECTION_TIMEOUT };
        let (mut sent, term) = (Vec::new(), self.status().term);
        self.step(&mut cx.nested(&mut sent), Raft::on_wakeup);
        for (to, message) in sent {
            if !matches!(message, Message::PreVote(_)) {
                cx.send(to, message);
            } else if self.status().term == term {
                self.on_message(
                    cx,
                    to,
                    Message::PreVoteReply(PreVoteReply { term, granted: true }),
                );
            }
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        self.step(cx, |raft, cx| raft.propose(cx, command))
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8]) {
        self.step(cx, |raft, cx| raft.snapshot(cx, up_to, state));
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        self.raft.next_applied(disk)
    }

    fn status(&self) -> Status {
        self.raft.status()
    }

    fn view(&self) -> Option<&dyn View> {
        self.raft.view()
    }
}

impl Extensions for Clockless {
    fn change(
        &mut self,
        cx: &mut Cx<'_>,
        version: u64,
        change: &Change,
        command: &[u8],
    ) -> Result<LogId, ChangeError> {
        self.raft.assume_all_keep_up(self.now);
        self.step(cx, |raft, cx| raft.change(cx, version, change, command))
    }

    fn members(&self, at: Index) -> Option<&Members> {
        self.raft.members(at)
    }
}
