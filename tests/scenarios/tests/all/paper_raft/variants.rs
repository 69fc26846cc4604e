//! The ways in which a [`PaperRaft`] can differ from the paper.

use super::PaperRaft;
use raft::Freedom;
use scenarios::catalogue::Catalogue;
use std::cell::Cell;

/// A correct way to write Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Design {
    Figure2,
    /// A server ignores vote requests while it leads or hears a leader (section 6).
    IgnoresVoteRequests,
    /// An append has at most one entry.
    OneEntry,
    /// A server wakes up 10 ms after its latest call, and only then answers appends.
    Polling,
    /// A follower drops a log that a snapshot doesn't match, and then saves the snapshot.
    DropsLogFirst,
    /// A new leader adds a no-op only if it has entries that it doesn't know to be committed.
    NoOpIfNeeded,
    /// `next_applied` leaves out no-ops.
    HidesNoOps,
    /// A server that hears its term's leader stores it as its vote.
    VoteNamesLeader,
    /// A candidate that hears its term's leader forgets that it has voted for itself.
    YieldingCandidateForgetsVote,
    /// A term is saved only with a vote or an entry.
    SavesTermLate,
    /// A follower that refuses an append drops the conflicting entries from its memory at once, but
    /// from its disk only with the next entry.
    DropsConflictsInMemory,
    /// After a refusal, the leader goes back by one entry.
    BacksUpByOne,
    /// The commit index is 0 after a start from a snapshot.
    BootsWithoutCommit,
    /// A vote is saved and sent 10 ms after its term is saved.
    SavesVoteLate,
    /// After a restart, a server grants no vote in its term, as if it had voted for itself.
    AbstainsAfterRestart,
    /// Each term belongs to one server, which alone may campaign in it. So no vote is saved.
    OwnsTerms,
    /// A server starts without its term, its vote and its log.
    HasNoDisk,
    /// `view` returns `None`.
    HasNoView,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    CountsVotesOnlyInReplies,
    CountsVoteOfEarlierTerm,
    CountsVoteTwice,
    IgnoresTermOfVote,
    VotesInEarlierTerm,
    VotesForLongerLogOfEarlierTerm,
    VoteForgetsTermOfSnapshot,
    FollowerForgetsVoteWhenItHearsLeader,
    HeartbeatTruncates,
    CommitsUnverifiedEntries,
    AcknowledgesWholeLog,
    PutsEntryOneAfterSnapshot,
    PutsCoveredEntriesAfterSnapshot,
    KeepsMatchIndex,
    CountsAppendOfEarlierTerm,
    UsesHintOfEarlierTerm,
    RefusalRaisesMatchIndex,
    CommitsEntryOfEarlierTerm,
    CommitsOnlyInReplies,
    SnapshotKeepsConflictingEntries,
    SnapshotDropsMatchingEntries,
    InstallsSnapshotBeforeCommit,
    FollowsSnapshotOfEarlierTerm,
    SnapshotOfEarlierTermResetsTimer,
    TermOfSnapshotIsNotSaved,
    IgnoresTermOfSnapshotReply,
    SnapshotReplyAcknowledgesWholeLog,
    SnapshotGetsCurrentTerm,
    RewritesLogAfterSnapshot,
    BootKeepsConflictingEntries,
    BootRepairsOnlyMemory,
    RefusalDropsWholeTerm,
    RefusedAppendKeepsTimer,
    SnapshotKeepsTimer,
    CandidateIgnoresLeader,
}

thread_local! {
    /// The variant of the servers that boot on this thread.
    pub(super) static CHOSEN: Cell<(Design, Option<Mistake>)> =
        const { Cell::new((Design::Figure2, None)) };
    /// The freedoms that they use.
    pub static USED: Cell<&'static [Freedom]> = const { Cell::new(&[]) };
    /// The freedoms that they declare.
    pub static DECLARED: Cell<&'static [Freedom]> = const { Cell::new(&[]) };
}

/// Returns the scenarios of lab 2 for a variant. Until the next call, all runs on this thread have
/// that variant.
pub fn catalogue(design: Design, mistake: Option<Mistake>) -> Catalogue {
    CHOSEN.set((design, mistake));
    Catalogue::of_raft::<PaperRaft>()
}

/// Does the same for a Raft from outside the lab.
pub fn outside(design: Design, mistake: Option<Mistake>) -> Catalogue {
    CHOSEN.set((design, mistake));
    Catalogue::of_any_raft::<PaperRaft>()
}
