//! The reasons for which a script ends without a verdict.

properties! {
    /// Why a script can't test what it is meant to test. If it fails with such a property, the run
    /// passes unless the clients' history is wrong, and
    /// [`Report::skipped`](crate::run::Report::skipped) has the reason.
    Skipped {
        NotReached = "situation not reached",
        PreVote = "doesn't apply with Freedom::PreVote",
        NoPreVote = "needs a Raft with pre-vote",
        NoDisk = "needs a disk, because a server restarts",
        NoSnapshots = "needs snapshots",
        Traffic = "tests a limit of lab 2 on traffic",
        SlowRepair = "tests that logs are repaired as fast as lab 2 demands",
        Figure2 = "tests a rule of figure 2 that only makes elections faster",
        Repeats = "passes, but fails if requests also arrive twice, or after their Call returned",
        NewTerm = "passes, but the term changed although nothing failed; the course warns of that",
    }
}
