//! The reasons for which a script ends without a verdict.

properties! {
    /// Why a script can't test what it is meant to test. If it fails with such a property, the run
    /// passes unless the clients' history is wrong, and
    /// [`Report::skipped`](crate::run::Report::skipped) has the reason.
    Skipped {
        NotReached = "situation not reached",
        PreVote = "doesn't apply with Freedom::PreVote",
    }
}
