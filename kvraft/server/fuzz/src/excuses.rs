//! The conditions under which the oracle accepts what would otherwise be a failure.
//!
//! Each could hide a bug. So the summary counts them, and `tests/types/excuses.rs` plants a wrong
//! answer just outside each.

macro_rules! excuses {
    ($($name:ident: $text:literal,)*) => {
        /// What the oracle accepts, and under which condition.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Excuse {
            $(#[doc = $text] $name,)*
        }

        impl Excuse {
            /// All excuses.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the name of its [event](crate::Outcome::has_event).
            pub fn event(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

excuses! {
    Fault: "no result: the case has a fault",
    LoneServer: "no result: groups have one server each, and steps are long",
    ForgottenRound: "no result of a read or in a split database: sessions are limited",
    ForgottenSession: "forgotten: sessions are limited",
    ForgottenReply: "forgotten: the write may be a repeat, and replies may exceed their memory",
    OldSession: "forgotten: the session's server may not have heard of the last move",
    LongInput: "OOM: the command is long, and input is limited",
    FullDisk: "OOM: disks are small, or the case has a fault",
    SlowSnapshot: "OOM: the log is limited, or values are long",
    LongEntry: "OOM of the disks for a write that frees room: its entry may be long",
    FullStore: "OOM: the data and the writes under way reach --max-data",
    OverLimit: "OOM: in the model, the write can't fit into its database",
    MaybeOverLimit: "OOM: leaders may change, and the writes under way may not fit",
    RefusedTogether: "OOM: the client's server lacks the limit, and the pipeline may not fit",
    PartlyDeleted: "OOM after a part of a deletion: the database may be split",
    LongTransaction: "refused: the transaction may exceed 16 MiB",
    GreedyScript: "refused: the script exceeds a limit",
    JustJoined: "refused: the server may not have known of groups",
    CrossSlot: "refused: the keys are in several slots of a split database",
    SplitDatabase: "refused: a split database lacks the command",
    WatchMoved: "EXEC is prevented: slots may have moved",
    WatchConsumed: "EXEC is prevented: a group reads a watched stream",
    HalfClosed: "a waiter is closed: it has closed its direction",
    Lagging: "a waiter or subscriber is closed: its server may lag",
    SlowMessages: "a subscriber is closed: a move or a link is slow",
    LostConnection: "a pop may lose its element: its connection breaks",
    LostServer: "a pop may lose its element: its server crashes or hangs",
    LostReply: "a pop may lose its element: servers remember little",
    LostInSplit: "a pop may lose its element: the database may be split",
    LateExpiry: "keys may expire late: clocks answer slowly, or two of them disagree",
    AnyVictim: "victims may have any order: the leader may change",
    Neighbours: "a write may exceed the limit within a pipeline: its server lacks the limit",
    SplitLimit: "a write may exceed the limit: the first join may split its database",
    FewerEntries: "XREADGROUP may return fewer entries: its database may be at its limit",
    ClerkTimeout: "a clerk gives up: a timeout below 100 s has passed",
    ClerkCancelled: "a clerk gives up: the program has cancelled the call",
    ClerkFullStore: "a clerk gets OOM: the appends so far reach a limit",
    ClerkFullDisk: "a clerk gets OOM: a disk is small, filled or lost, or the log is limited",
    ClerkDuplicate: "a clerk's refused write may be done: messages are repeated",
    ClerkGroupGone: "a clerk can't tell: a reply is lost, and its group is off or out of reach",
    ClerkForgotten: "a clerk can't tell: servers remember little, and say so",
}
