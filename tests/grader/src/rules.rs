//! The rules that all submissions of a batch are graded by.

use crate::parts::Parts;
use crate::seeds::Seeds;
use crate::submission::Submission;
use clap::ValueEnum;
use labrpc::Fingerprint;
use process::child::Limits;
use std::collections::BTreeSet;
use std::time::Duration;

/// What `--allow` can permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Allow {
    /// `unsafe` code
    Unsafe,
    /// Threads
    Threads,
    /// Global variables, through which simulated servers can share state without messages
    Statics,
    /// --seeds-file on a system without a complete sandbox, where submissions could read the seeds
    Unconfined,
    /// Use of the reference solution of the graded lab
    Reference,
}

/// The rules that all submissions of a batch are graded by.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// The seeds that each scenario is run on.
    pub seeds: Seeds,
    /// The parts to grade.
    pub parts: Parts,
    /// What submissions may do although it is forbidden by default.
    pub allowed: BTreeSet<Allow>,
    /// The limits of each run on time and memory.
    pub limits: Limits,
    /// The wall-clock time for compiling and running a submission. After it, the remaining runs are skipped.
    pub budget: Duration,
}

impl Rules {
    /// Whether `--allow` permits something.
    pub(crate) fn allow(&self, it: Allow) -> bool {
        self.allowed.contains(&it)
    }

    /// Returns a hash of the rules and a submission. As long as the hash and the version of the grader don't change,
    /// the grade doesn't change either.
    pub(crate) fn digest(&self, submission: &Submission) -> u64 {
        let mut digest = Fingerprint::default();
        digest.bytes(format!("{self:?}").as_bytes());
        digest.word(submission.digest());
        digest.value()
    }
}
