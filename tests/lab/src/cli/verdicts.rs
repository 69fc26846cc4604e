//! The table at the end of `lab run` for a Raft from outside the lab.

use super::text::{WIDTH, wrap};
use harness::property::FailureKind;
use harness::run::Report;
use std::collections::BTreeMap;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Passed,
    NotApplicable,
    Failed,
}

/// The scenarios by their verdict and its reason.
#[derive(Default)]
pub(crate) struct VerdictTable(BTreeMap<(Verdict, String), Vec<&'static str>>);

impl VerdictTable {
    /// Adds a scenario. It doesn't apply if all its runs were skipped. A violation of safety comes
    /// before other failures.
    pub(crate) fn add(&mut self, scenario: &'static str, runs: &[Report]) {
        let failures = || runs.iter().filter_map(|run| run.outcome.as_ref().err());
        let skipped: Option<Vec<&str>> = runs.iter().map(Report::skipped).collect();
        let row = if let Some(it) = failures().find(|it| it.kind() == FailureKind::Unsafe) {
            (Verdict::Failed, format!("unsafe: {}", it.property))
        } else if let Some(it) = failures().find(|it| it.kind() == FailureKind::NoProgress) {
            (Verdict::Failed, format!("no progress: {}", it.property))
        } else if let Some(it) = failures().next() {
            (Verdict::Failed, it.property.clone())
        } else if let Some([reason, ..]) = skipped.as_deref() {
            (Verdict::NotApplicable, (*reason).to_string())
        } else {
            (Verdict::Passed, String::new())
        };
        self.0.entry(row).or_default().push(scenario);
    }
}

impl fmt::Display for VerdictTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const INDENT: usize = 27;
        writeln!(f, "{:14}  scenarios  reason", "result")?;
        for ((verdict, reason), scenarios) in &self.0 {
            let verdict = match verdict {
                Verdict::Passed => "passed",
                Verdict::NotApplicable => "not applicable",
                Verdict::Failed => "FAILED",
            };
            write!(f, "{verdict:14}  {:9}", scenarios.len())?;
            if !reason.is_empty() {
                let names = wrap(&scenarios.join(", "), WIDTH - INDENT - 2, 0);
                write!(f, "  {reason}")?;
                for line in names.lines() {
                    write!(f, "\n{:INDENT$}  {line}", "")?;
                }
            }
            writeln!(f)?;
        }
        Ok(())
    }
}
