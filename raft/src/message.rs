//! The messages: the three RPCs of the paper, as requests and replies (figures 2 and 13), and the
//! pre-vote of the dissertation.
//!
//! Every message carries its sender's term. The sender's id isn't in the message, because the
//! network supplies it.

mod entries;

pub use entries::{Entries, MalformedEntries};

use crate::beyond::members::Members;
use crate::beyond::messages::{Rejoin, RejoinReply};
use crate::types::{Index, LogId, Term};
use labgob::Bytes;
use labrpc::{Kind, Wire};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A message between Raft servers.
///
/// ```
/// use raft::{LogId, Message, RequestVote, Term};
/// let request = RequestVote { term: Term::new(3), last: LogId::new(2, 9) };
/// let message = Message::RequestVote(request);
/// assert_eq!(format!("{message:?}"), "RequestVote { term: t3, last: 9@t2 }");
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A candidate asks for a vote.
    RequestVote(RequestVote),
    /// The reply to [`RequestVote`].
    RequestVoteReply(RequestVoteReply),
    /// A leader sends entries or a heartbeat, or *probes*: asks whether the logs agree at an index.
    AppendEntries(AppendEntries),
    /// The reply to [`AppendEntries`].
    AppendEntriesReply(AppendEntriesReply),
    /// A leader sends its snapshot, because it has discarded the entries that the follower needs.
    InstallSnapshot(InstallSnapshot),
    /// The reply to [`InstallSnapshot`].
    InstallSnapshotReply(InstallSnapshotReply),
    /// A server asks whether it would get a vote if it started an election.
    PreVote(PreVote),
    /// The reply to [`PreVote`].
    PreVoteReply(PreVoteReply),

    // The labs need none of the messages below: see `beyond`.
    /// A server that has lost its disk asks for the present term.
    Rejoin(Rejoin),
    /// The reply to [`Rejoin`].
    RejoinReply(RejoinReply),
    /// A leader [hands its leadership](crate::Raft::transfer_leadership) to the receiver, which
    /// starts an election at once.
    TimeoutNow {
        /// The leader's term.
        term: Term,
    },
    /// A committed change has [removed](crate::Raft::is_removed) the receiver from the cluster.
    Removed {
        /// The sender's term.
        term: Term,
        /// The sender's latest committed configuration.
        members: Members,
    },
    /// A leader asks whether the receiver could take over, before it stops taking commands.
    CanLead {
        /// The leader's term.
        term: Term,
        /// The receiver must have applied this entry.
        index: Index,
    },
    /// The reply to [`CanLead`](Self::CanLead). A server that can't lead sends none.
    ReadyToLead {
        /// The sender's term.
        term: Term,
    },
}

/// The arguments of the `RequestVote` RPC (figure 2).
///
/// ```
/// use raft::{LogId, RequestVote, Term};
/// // LogId is ordered as in section 5.4.1: by term, then by index.
/// let request = RequestVote { term: Term::new(4), last: LogId::new(3, 7) };
/// assert!(request.last >= LogId::new(2, 9));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[doc(alias = "RequestVoteArgs")]
pub struct RequestVote {
    /// The candidate's term.
    pub term: Term,
    /// The last entry of the candidate's log: `lastLogIndex` and `lastLogTerm`.
    pub last: LogId,
}

/// The results of the `RequestVote` RPC (figure 2).
///
/// ```
/// use labrpc::{Kind, Wire};
/// use raft::{Message, RequestVoteReply, Term};
/// let vote = Message::RequestVoteReply(RequestVoteReply { term: Term::new(4), granted: true });
/// assert_eq!((vote.kind(), vote.term()), (Kind::Reply, Term::new(4)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestVoteReply {
    /// The voter's term. A granted vote counts in this term only.
    pub term: Term,
    /// Whether the candidate gets the vote.
    pub granted: bool,
}

/// The arguments of the `AppendEntries` RPC (figure 2).
///
/// ```
/// use raft::{AppendEntries, Entries, Index, LogId, Message, Term};
/// let mut entries = Entries::default();
/// entries.push(Term::new(3), b"x = 1");
/// let (term, prev, commit) = (Term::new(3), LogId::new(2, 6), Index::new(5));
/// let append = Message::AppendEntries(AppendEntries { term, prev, entries, commit, round: 0 });
/// assert_eq!(
///     format!("{append:?}"),
///     r#"AppendEntries { term: t3, prev: 6@t2, entries: [t3 "x = 1"], commit: 5 }"#,
/// );
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[doc(alias = "AppendEntriesArgs")]
pub struct AppendEntries {
    /// The leader's term.
    pub term: Term,
    /// The entry directly before the new ones: `prevLogIndex` and `prevLogTerm`.
    pub prev: LogId,
    /// The new entries; empty in a heartbeat or a probe.
    pub entries: Entries,
    /// The leader's commit index.
    pub commit: Index,
    /// The number of heartbeat rounds that the leader has started in its term to confirm reads.
    /// `Debug` omits the field if it is 0. The field is not in figure 2, but needed for section 6.4
    /// of the dissertation.
    pub round: u64,
}

/// The results of the `AppendEntries` RPC (figure 2), extended so that the leader can skip a whole
/// term of conflicting entries (end of section 5.3).
///
/// ```
/// use raft::{AppendEntriesReply, AppendOutcome, Index, Term};
/// // The paper's `success`.
/// let success = |reply: &AppendEntriesReply| matches!(reply.outcome, AppendOutcome::Matched(_));
/// let (term, prev) = (Term::new(3), Index::new(6));
/// let outcome = AppendOutcome::Matched(Index::new(7));
/// assert!(success(&AppendEntriesReply { term, prev, outcome, round: 0 }));
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppendEntriesReply {
    /// The follower's term.
    pub term: Term,
    /// The index of the request's `prev`.
    pub prev: Index,
    /// What the follower did with the request.
    pub outcome: AppendOutcome,
    /// The request's `round`. It is a round of this reply's term, unless the outcome is
    /// [`AppendOutcome::Stale`]: then it is a round of an earlier term.
    pub round: u64,
}

/// What a follower did with an [`AppendEntries`] request.
///
/// ```
/// use raft::{AppendOutcome, Index, Term};
/// // Figure 7 (f): the leader's first probe is about index 10. The follower has an entry of term 3
/// // there, and its entries of term 3 begin at 7. So the next probe is about index 6.
/// let outcome = AppendOutcome::Conflict { term: Some(Term::new(3)), first: Index::new(7) };
/// let AppendOutcome::Conflict { first, .. } = outcome else { unreachable!() };
/// assert_eq!(first.prev(), Index::new(6));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// Success: the follower's log agrees with the leader's up to this index, and is durable.
    Matched(Index),
    /// The follower doesn't have the request's `prev` entry.
    Conflict {
        /// The term of the follower's entry at the index of `prev`; `None` if the follower's log
        /// ends before that index.
        term: Option<Term>,
        /// The index of the follower's first entry of that term; if `term` is `None`, the index
        /// after the follower's last entry.
        first: Index,
    },
    /// The request's term is earlier than the follower's.
    Stale,
}

/// The arguments of the `InstallSnapshot` RPC (figure 13). The snapshot is sent whole, not in
/// chunks.
///
/// ```
/// use raft::{InstallSnapshot, LogId, Message, Term};
/// let (term, last) = (Term::new(3), LogId::new(2, 600));
/// let install = InstallSnapshot { term, last, state: b"x = 1, y = 2".into(), members: None };
/// assert_eq!(
///     format!("{install:?}"),
///     r#"InstallSnapshot { term: t3, last: 600@t2, state: b"x = 1, y = 2" }"#,
/// );
/// ```
#[derive(Clone, PartialEq, Eq, Hash)]
#[doc(alias = "InstallSnapshotArgs")]
pub struct InstallSnapshot {
    /// The leader's term.
    pub term: Term,
    /// The last entry that the snapshot covers: `lastIncludedIndex` and `lastIncludedTerm`.
    pub last: LogId,
    /// The service's state.
    pub state: Bytes,
    /// The cluster's configuration as of `last`. `None` until the first membership change, and so
    /// always in the labs.
    pub members: Option<Members>,
}

/// The results of the `InstallSnapshot` RPC (figure 13).
///
/// ```
/// use raft::{Index, InstallSnapshotReply, Term};
/// // The snapshot covered entries up to 600, but the follower had already committed up to 640.
/// let reply = InstallSnapshotReply { term: Term::new(3), matched: Some(Index::new(640)) };
/// assert!(reply.matched >= Some(Index::new(600)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstallSnapshotReply {
    /// The follower's term.
    pub term: Term,
    /// The index up to which the follower's log agrees with the leader's and is durable. `None` if
    /// the request's term is earlier than the follower's.
    pub matched: Option<Index>,
}

/// Asks whether the receiver would vote for the sender in the term after `term` (section 9.6 of the
/// dissertation). The receiver's state doesn't change.
///
/// ```
/// use raft::{LogId, Message, PreVote, Term};
/// let request = PreVote { term: Term::new(3), last: LogId::new(3, 7) };
/// assert_eq!(Message::PreVote(request).term(), Term::new(3));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PreVote {
    /// The sender's term; 0 if the cluster has had no election yet.
    pub term: Term,
    /// The last entry of the sender's log.
    pub last: LogId,
}

/// The reply to [`PreVote`].
///
/// ```
/// use raft::{PreVoteReply, Term};
/// // The asking server was in term 3, the replying one in term 2, and stays there.
/// let reply = PreVoteReply { term: Term::new(3), granted: true };
/// assert_eq!(reply.term, Term::new(3).max(Term::new(2)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PreVoteReply {
    /// The later of the two servers' terms.
    pub term: Term,
    /// Whether the sender would vote for the receiver.
    pub granted: bool,
}

impl Message {
    /// Returns the sender's term. In a [`PreVoteReply`], that may be the receiver's term. A server
    /// that has lost its disk is in term 0.
    pub fn term(&self) -> Term {
        match self {
            Self::RequestVote(m) => m.term,
            Self::RequestVoteReply(m) => m.term,
            Self::AppendEntries(m) => m.term,
            Self::AppendEntriesReply(m) => m.term,
            Self::InstallSnapshot(m) => m.term,
            Self::InstallSnapshotReply(m) => m.term,
            Self::PreVote(m) => m.term,
            Self::PreVoteReply(m) => m.term,
            Self::Rejoin(_) => Term::default(),
            Self::RejoinReply(m) => m.term,
            Self::TimeoutNow { term }
            | Self::Removed { term, .. }
            | Self::CanLead { term, .. }
            | Self::ReadyToLead { term } => *term,
        }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RequestVote(m) => m.fmt(f),
            Self::RequestVoteReply(m) => m.fmt(f),
            Self::AppendEntries(m) => m.fmt(f),
            Self::AppendEntriesReply(m) => m.fmt(f),
            Self::InstallSnapshot(m) => m.fmt(f),
            Self::InstallSnapshotReply(m) => m.fmt(f),
            Self::PreVote(m) => m.fmt(f),
            Self::PreVoteReply(m) => m.fmt(f),
            Self::Rejoin(m) => m.fmt(f),
            Self::RejoinReply(m) => m.fmt(f),
            Self::TimeoutNow { term } => f.debug_struct("TimeoutNow").field("term", term).finish(),
            Self::CanLead { term, index } => {
                f.debug_struct("CanLead").field("term", term).field("index", index).finish()
            }
            Self::ReadyToLead { term } => {
                f.debug_struct("ReadyToLead").field("term", term).finish()
            }
            Self::Removed { term, members } => {
                f.debug_struct("Removed").field("term", term).field("members", members).finish()
            }
        }
    }
}

/// Adds the field `round` unless it is 0, which means that the leader has not started a round.
fn finish_with_round(mut fields: fmt::DebugStruct<'_, '_>, round: u64) -> fmt::Result {
    if round > 0 {
        fields.field("round", &round);
    }
    fields.finish()
}

impl fmt::Debug for AppendEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { term, prev, entries, commit, round } = self;
        let mut fields = f.debug_struct("AppendEntries");
        fields.field("term", term).field("prev", prev);
        fields.field("entries", entries).field("commit", commit);
        finish_with_round(fields, *round)
    }
}

impl fmt::Debug for AppendEntriesReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { term, prev, outcome, round } = self;
        let mut fields = f.debug_struct("AppendEntriesReply");
        fields.field("term", term).field("prev", prev).field("outcome", outcome);
        finish_with_round(fields, *round)
    }
}

impl fmt::Debug for InstallSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { term, last, state, members } = self;
        let mut fields = f.debug_struct("InstallSnapshot");
        fields.field("term", term).field("last", last).field("state", state);
        if let Some(members) = members {
            fields.field("members", members);
        }
        fields.finish()
    }
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self {
            Self::RequestVote(_)
            | Self::AppendEntries(_)
            | Self::InstallSnapshot(_)
            | Self::PreVote(_)
            | Self::Rejoin(_)
            | Self::TimeoutNow { .. }
            | Self::CanLead { .. } => Kind::Request,
            Self::RequestVoteReply(_)
            | Self::AppendEntriesReply(_)
            | Self::InstallSnapshotReply(_)
            | Self::PreVoteReply(_)
            | Self::RejoinReply(_)
            | Self::Removed { .. }
            | Self::ReadyToLead { .. } => Kind::Reply,
        }
    }

    /// Returns true for [`AppendEntries`] only. So a leader and its followers write an entry at the
    /// same time (section 10.2.1 of the dissertation).
    ///
    /// A leader may therefore crash and forget entries that its followers have. This is safe:
    ///
    /// 1. A leader counts itself only for entries on its own disk. If it takes steps during syncs,
    ///    it asks the disk which these are (`Node::last_durable`). Otherwise they are all entries
    ///    that a reply can acknowledge: the append left when a sync began or later, and the leader
    ///    handles the reply after that sync.
    /// 2. So the commit index in an append covers only entries that are on the disks of a majority.
    ///    The same holds for the index of a read, and a read needs nothing else from the disk.
    /// 3. After its restart, the leader is like any follower that lacks entries. Their terms and
    ///    indexes stay unique, because its term and its own vote are durable: it got votes, and its
    ///    requests for them left after the sync. So it can't lead that term again, or vote for
    ///    another server in it.
    ///
    /// Without steps during syncs, a single server commits an entry before it is durable. But it
    /// sends no appends, and the replies to its clients leave after the sync.
    ///
    /// Other messages wait for the sync. An acknowledgement or a vote is a promise that must
    /// survive a crash. A request for votes names the last entry of the candidate's log. If a crash
    /// removed that entry, and the candidate asked again in the same term, the earlier votes could
    /// elect it without the entry, which may be committed.
    fn may_precede_sync(&self) -> bool {
        matches!(self, Self::AppendEntries(_))
    }
}
