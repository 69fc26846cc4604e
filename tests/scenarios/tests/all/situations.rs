//! Checks that the graded scenarios of lab 2 reach each situation of figures 2 and 13 with the
//! default seeds. The table in `tests/scenarios/SITUATIONS.md` says which situations can occur.

pub mod recorder;
mod rows;

use crate::paper_raft::{Design, Role, catalogue};
use harness::run::{Monitors, Options};
use recorder::Situation;
use rows::Relation;
use std::collections::BTreeSet;

const PAGE: &str = include_str!("../../SITUATIONS.md");

/// The number of seeds that `run`, `cargo test` and the grader use by default.
pub const DEFAULT_SEEDS: u64 = 10;

/// Returns the situations that the page lists. Each row has an event, a case, and the roles for
/// each relation of the terms.
fn listed() -> BTreeSet<Situation> {
    let (_, table) = PAGE.split_once("| earlier term | same term | later term |\n").unwrap();
    let mut situations = BTreeSet::new();
    for line in table.lines().skip(1).take_while(|line| !line.is_empty()) {
        let cells: Vec<&str> = line.split('|').skip(1).map(str::trim).collect();
        let terms = [Relation::Earlier, Relation::Same, Relation::Later];
        for (term, roles) in terms.into_iter().zip(&cells[2..]) {
            for (letter, role) in
                [('F', Role::Follower), ('C', Role::Candidate), ('L', Role::Leader)]
            {
                if roles.contains(letter) {
                    situations.insert(Situation { row: (cells[0], cells[1]), role, term });
                }
            }
        }
    }
    situations
}

#[test]
fn graded_scenarios_reach_each_situation_and_crash_after_each_write() {
    let options = Options { monitors: Monitors::Graded, ..Options::default() };
    let record = recorder::record(|| {
        for case in catalogue(Design::Figure2, None).cases() {
            if scenarios::points::of(case.name()).is_some() {
                for seed in 0..DEFAULT_SEEDS {
                    assert_eq!(case.run(seed, &options).outcome, Ok(()), "{} {seed}", case.name());
                }
            }
        }
    });
    let listed = listed();
    let missed: Vec<_> = listed.difference(&record.reached).collect();
    let unlisted: Vec<_> = record.reached.difference(&listed).collect();
    let untried: Vec<_> = record.crash_points.difference(&record.crashes).collect();
    assert!(missed.is_empty(), "no graded scenario reaches {missed:#?}");
    assert!(unlisted.is_empty(), "the page says that these can't occur: {unlisted:#?}");
    assert!(untried.is_empty(), "no server crashes after these writes: {untried:#?}");
    let counts = format!("{} situations and {} crash points", listed.len(), record.crashes.len());
    assert!(PAGE.contains(&counts), "the page must say: {counts}");
}
