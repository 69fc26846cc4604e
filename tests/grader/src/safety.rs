//! Finds the safety properties that a submission has violated. These violations can be missed:
//!
//! - Another failure comes first. A run ends at its first failure, a scenario when it has no points
//!   left, and an adversary after five failures of other kinds.
//! - The check of linearizability takes too long to reach a result.
//! - A shard of lab 4B is lost, but a disk still depends on its values, as in an old log entry or
//!   a checksum. The tests then report only a timeout.
//! - Two replicas have the same bytes in a different order. That is reported as not deterministic.

#[cfg(test)]
mod tests;

use crate::grade::{Grade, LabGrade, Reason, SeedName};
use harness::property::FailureKind;
use serde::Serialize;
use std::collections::BTreeSet;

/// A run that has violated a safety property. It reveals no hidden seed.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Violation {
    pub property: String,
    pub scenario: String,
    pub seed: SeedName,
}

/// Whether this is the name of a safety property.
pub(crate) fn is_property(name: &str) -> bool {
    FailureKind::of(name) == FailureKind::Unsafe
}

/// Returns the violations in a lab, those that a student can replay first. The grade must still
/// have the details of hidden seeds.
pub(crate) fn violations(lab: &LabGrade) -> Vec<Violation> {
    let mut found = Vec::new();
    for scenario in &lab.scenarios {
        for failure in &scenario.failures {
            let Reason::Property(property) = &failure.reason else { continue };
            if is_property(property) {
                let (property, scenario) = (property.clone(), scenario.name.clone());
                found.push(Violation { property, scenario, seed: failure.seed });
            }
        }
    }
    found.sort_by_key(|it| it.seed.visible().is_none());
    found
}

/// Returns the safety properties that any run has violated, on a public or a hidden seed.
pub(crate) fn violated(grade: &Grade) -> Vec<String> {
    let all = grade.labs.iter().flat_map(violations);
    all.map(|it| it.property).collect::<BTreeSet<_>>().into_iter().collect()
}
