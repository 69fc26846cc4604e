//! The clusters that a run can begin with, each with a story.

use kvraft::rsm::{self, Reads};
use std::ops::RangeInclusive;
use std::time::Duration;

/// How long each message takes, in milliseconds. It never varies, so a story is the same with every seed.
pub(crate) const DELAY_MS: u64 = 20;

/// The numbers of the sharded store's groups, and how many shards it has.
pub(crate) const GROUPS: RangeInclusive<u64> = 1..=2;
pub(crate) const SHARDS: u16 = 4;

/// A cluster with a story.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Situation {
    pub name: &'static str,
    pub title: &'static str,
    /// The number of servers. Only a situation without a story can have another one.
    pub servers: usize,
    pub kind: Kind,
    /// The actions of the story, as in a plan. The page shows a comment from the time of its line on.
    pub story: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Plain,
    /// Leaders send one entry at a time, and election timers leave time for the story.
    Slow,
    Snapshots,
    /// A shard master and two groups, of three servers each.
    Sharded,
}

impl Situation {
    pub(crate) fn config(&self) -> rsm::Config {
        let ms = Duration::from_millis;
        let mut raft = raft::Config { retry: ms(100), ..raft::Config::default() };
        if self.kind == Kind::Slow {
            (raft.max_entries, raft.election_timeout) = (1, ms(1_000)..ms(2_000));
        }
        let max_raft_state = (self.kind == Kind::Snapshots).then_some(80);
        rsm::Config { raft, max_raft_state, reads: Reads::Index }
    }
}

pub(crate) const SITUATIONS: [Situation; 9] = [
    Situation { name: "election", title: "A first election", servers: 5, kind: Kind::Plain, story: "" },
    Situation {
        name: "split-vote",
        title: "A split vote",
        servers: 4,
        kind: Kind::Plain,
        story: "
            0 cut n0 n2     # Two links are down for a moment.
            0 cut n1 n3
            50 timeout n0   # n0 and n1 time out together. Each gets two votes, and needs three.
            50 timeout n1
            120 heal        # All four have voted in term 1. Only the next timeout helps.",
    },
    Situation {
        name: "two-votes",
        title: "A voter restarts",
        servers: 3,
        kind: Kind::Plain,
        story: "
            0 cut n0 n1     # n0 and n1 can't reach each other.
            50 timeout n0   # n0 asks for votes in term 1, and n2 grants its vote.
            80 drop n0 n2
            150 crash n2    # n2 crashes, and restarts from its disk.
            200 restart n2
            260 timeout n1  # n1 has heard nothing, and also asks for votes in term 1.
            380 heal",
    },
    Situation {
        name: "minority",
        title: "A leader in the minority",
        servers: 5,
        kind: Kind::Plain,
        story: "
            20 timeout n0     # n0 becomes the leader.
            200 put A x 1 n0  # Client A writes x=1.
            400 cut n0 n2     # The network splits: n0 and n1 are alone.
            400 cut n0 n3
            400 cut n0 n4
            400 cut n1 n2
            400 cut n1 n3
            400 cut n1 n4
            450 put A x 2 n0  # A writes x=2 at n0, which can't commit it.
            600 timeout n2    # The majority elects n2.
            750 put B x 3 n2  # Client B writes x=3 at n2.
            900 get B x n0    # B reads x at n0, which still believes that it leads.
            1150 cancel A     # Both clients give up.
            1150 cancel B
            1200 heal         # The network heals. n0 learns of term 2, and loses x=2.
            1450 get B x      # B reads again, and looks for the leader.",
    },
    Situation {
        name: "stale-candidate",
        title: "A candidate that is behind",
        servers: 3,
        kind: Kind::Plain,
        story: "
            20 timeout n0     # n0 becomes the leader.
            220 crash n2      # n2 crashes.
            280 put A x 1 n0  # n0 and n1 are a majority, and commit x=1.
            480 crash n0      # The leader crashes, and n2 returns without x=1.
            480 restart n2
            550 timeout n2    # n2 asks for votes.
            680 timeout n1    # Now n1 asks.",
    },
    Situation {
        name: "diverged",
        title: "Logs that differ",
        servers: 3,
        kind: Kind::Plain,
        story: "
            20 timeout n0     # n0 becomes the leader.
            220 cut n0 n1     # n0 is cut off, and appends x=1 alone.
            220 cut n0 n2
            240 put A x 1 n0
            300 cancel A
            350 timeout n1    # n1 leads term 2, and commits x=2.
            500 put B x 2 n1
            700 timeout n2    # n2 leads term 3.
            880 heal          # n0 is back. n2 looks for the last entry on which they agree.",
    },
    Situation {
        name: "figure-8",
        title: "Figure 8 of the paper",
        servers: 5,
        kind: Kind::Slow,
        story: "
            20 timeout n0     # n0 leads term 1.
            280 cut n0 n2     # (a) n0 appends x=1 as entry 2. It reaches only n1.
            280 cut n0 n3
            280 cut n0 n4
            300 put A x 1 n0
            380 cancel A
            400 crash n0      # (b) n0 crashes. n4 wins term 2 with n2 and n3, and appends another entry 2.
            450 timeout n4
            520 crash n4      # (c) n4 crashes. n0 returns, and wins term 3 with n1 and n2.
            560 restart n0
            560 mend n0 n2
            580 timeout n0
            640 timeout n0
            690 drop n0 n1    # n0 copies entry 2 to n2. Its next messages are lost, with entry 3.
            770 drop n0 n2
            800 mend n0 n4    # Three of five servers have x=1. Is it committed?
            1000 crash n0     # (d, e) n0 crashes. n4 returns, and asks for votes.
            1040 restart n4
            1060 timeout n4
            1120 timeout n4
            1500 heal",
    },
    Situation {
        name: "snapshot",
        title: "A follower that is far behind",
        servers: 3,
        kind: Kind::Snapshots,
        story: "
            20 timeout n0     # n0 becomes the leader.
            220 crash n2      # n2 crashes, and misses some writes.
            250 put A x 1 n0
            350 put A y 1 n0
            450 put A x 2 n0
            550 put A y 2 n0
            650 put A x 3 n0  # The logs have become too long. A snapshot replaces their entries.
            750 put A y 3 n0
            850 put A x 4 n0
            1000 restart n2   # n2 returns. The entries that it needs are gone, so it gets the snapshot.",
    },
    Situation {
        name: "shard",
        title: "A shard that moves",
        servers: 9,
        kind: Kind::Sharded,
        story: "
            0 timeout n0    # The shard master and both groups elect their leaders.
            0 timeout n3
            0 timeout n6
            100 join        # The groups join the store, and get two shards each.
            500 put A x 1   # A asks the master for the owner of shard 0, and writes x=1 there.
            1000 move 0 2   # The master gives shard 0 to group 2. Group 1 hands it over.
            1700 get A x    # A asks the old owner, is refused, and finds the new one.",
    },
];
