//! The scenarios of the real store: those of lab 3 on its engine, and the part `server`. Each lab's
//! crate has the scenarios of its own solution.
//! Each test runs one seed. After a change, run more: `LAB_SEEDS=100 cargo test`.

use lab::Catalogue;
use lab::cli::testing::run_seeds;
use lab::harness::store::Engine;
use lab::kvraft::rsm::Reads;
use std::time::Duration;

mod store {
    use super::Engine;

    lab::kv_tests!(Engine; seeds = 1);
    lab::kv_tests_3x!(Engine; seeds = 1);
}

lab::part_tests! { [names_server names_groups] (Catalogue::reference().with_test_seeds(1)) }

/// Runs the scenarios of lab 3 with servers that answer reads by `ReadIndex`. One seed is enough, because only the
/// reads differ from the runs of `kv_tests!`.
#[test]
#[ignore = "long"]
fn lab_3_with_reads_by_index() {
    let catalogue = Catalogue::of_kv::<Engine>().with_reads(Reads::Index);
    let cases = catalogue.cases().iter().filter(|case| case.scenario.part.starts_with('3'));
    let failures: Vec<String> = cases
        .filter_map(|case| run_seeds(&catalogue, case.name(), [0], Duration::from_secs(20)).err())
        .collect();
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}
