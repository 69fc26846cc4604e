//! The properties that the labs check, sorted by what their violation proves.
//!
//! A check names its property with one of these types, and [`Failure::kind`] returns the kind.
//!
//! ```
//! use harness::property::{FailureKind, Unsafe};
//! use harness::{Outcome, ensure};
//!
//! fn check_once(value: &str) -> Outcome {
//!     ensure!(value == "x", Unsafe::ExactlyOnce, "one append of x has left {value:?}");
//!     Ok(())
//! }
//! let failure = check_once("xx").unwrap_err();
//! assert_eq!((&*failure.property, failure.kind()), ("exactly once", FailureKind::Unsafe));
//! ```

use crate::panics::PANIC;
use crate::{Failure, NOT_DETERMINISTIC, NOT_WRITTEN};

/// What a failure proves about the code under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// It can lose data or give a wrong answer. A course can cap the lab's points for this.
    Unsafe,
    /// It gets stuck.
    NoProgress,
    /// It needs too much time, or too many messages.
    TooSlow,
    /// Two runs with the same seed differ.
    NotDeterministic,
    /// It panics, or isn't written yet.
    Panic,
    /// It breaks a rule of the lab. Properties that this module doesn't list have this kind.
    Rule,
}

impl FailureKind {
    /// Returns the kind of the property with this name.
    pub fn of(property: &str) -> Self {
        match property {
            PANIC | NOT_WRITTEN => Self::Panic,
            NOT_DETERMINISTIC => Self::NotDeterministic,
            _ if Unsafe::NAMES.contains(&property) => Self::Unsafe,
            _ if NoProgress::NAMES.contains(&property) => Self::NoProgress,
            _ if TooSlow::NAMES.contains(&property) => Self::TooSlow,
            _ => Self::Rule,
        }
    }
}

impl Failure {
    /// Returns what this failure proves.
    pub fn kind(&self) -> FailureKind {
        FailureKind::of(&self.property)
    }
}

/// Defines an enum of properties with their names. A name belongs to only one such enum, because
/// a [`Failure`] and the grader's files keep only the name.
macro_rules! properties {
    ($(#[$doc:meta])* $kind:ident { $($(#[$about:meta])* $variant:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug)]
        pub enum $kind {
            $(#[doc = concat!("`", $name, "`")] #[doc = ""] $(#[$about])* $variant,)*
        }

        impl $kind {
            /// The names of all these properties.
            pub const NAMES: &[&str] = &[$($name),*];

            /// Returns the name that failures show.
            pub const fn name(self) -> &'static str {
                Self::NAMES[self as usize]
            }
        }

        impl From<$kind> for String {
            fn from(property: $kind) -> Self {
                property.name().into()
            }
        }
    };
}

mod safety;
mod skipped;

pub use safety::Unsafe;
pub use skipped::Skipped;

properties! {
    /// The properties that a stuck solution violates. Where such a check also finds two leaders or
    /// a wrong command, a monitor does too.
    NoProgress {
        AcceptsCommands = "accepts commands",
        AgreedTerm = "agreed term",
        Agreement = "agreement",
        Election = "election",
        ElectionTimer = "election timer",
        EndlessLoop = "endless loop",
        Figure8 = "figure 8",
        HalfOfTheShards = "half of the shards",
        LaterTerm = "later term",
        NoLeader = "no leader",
        OldLeaderStepsDown = "old leader steps down",
        OneLeader = "one leader",
        OwnerServes = "owner serves",
        Progress = "progress",
        QuietLeaderCommits = "quiet leader commits",
        RepeatedVote = "repeated vote",
        Replay = "replay",
        Replication = "replication",
        RetryServed = "retry served",
        Script = "script",
        SettledElection = "settled election",
        StableLeader = "stable leader",
        StepLimit = "step limit",
        SubmitReturns = "submit returns",
        TimeLimit = "time limit",
        TimerResetOnGrantingAVote = "timer reset on granting a vote",
        UnfinishedReads = "unfinished reads",
    }
}

properties! {
    /// The limits on time and messages.
    TooSlow {
        FastBackUp = "fast back-up",
        KeepsUp = "keeps up",
        MessageBound = "message bound",
        RpcBytes = "RPC bytes",
        RpcCount = "RPC count",
        Speed = "speed",
    }
}

properties! {
    /// The rules of a chapter that a solution can break without losing data.
    Rule {
        Balance = "balance",
        ChangeAccepted = "change accepted",
        CompleteChange = "complete change",
        ConfigurationsOneByOne = "configurations one by one",
        DeletesMovedShards = "deletes moved shards",
        ExpectedReply = "expected reply",
        FewestMoves = "fewest moves",
        FutureConfigurations = "future configurations",
        IgnoresEarlierTerms = "ignores earlier terms",
        Index = "index",
        InvalidRequest = "invalid request",
        Memory = "memory",
        MinimalTransfers = "minimal transfers",
        MonotoneCommitIndex = "monotone commit index",
        Move = "move",
        NewTerm = "new term",
        NoEntriesOfItsOwn = "no entries of its own",
        NoMessageRefused = "no message refused",
        NoSnapshots = "no snapshots",
        Query = "query",
        RulesOfTheMaster = "rules of the master",
        ShardDeleted = "shard deleted",
        ShardsAssigned = "shards assigned",
        SnapshotInstalled = "snapshot installed",
        SnapshotRestored = "snapshot restored",
        SnapshotSize = "snapshot size",
        SnapshotTaken = "snapshot taken",
        StateSize = "state size",
        Term = "term",
        View = "view",
        // New variants come last, so that the others keep their numbers.
        HalfIsNoMajority = "half is no majority",
    }
}
