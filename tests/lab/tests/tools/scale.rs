//! Tests how the sharded store scales with the number of groups. All figures are simulated, so they are the same on
//! every machine.

use crate::{expect, lab_with};
use harness::shard_cluster::ShardImpl;
use kvraft::rsm::Reads;
use lab::cli::{BAD_USE, FAILED, WELL};
use lab::{Catalogue, ReferenceShardKv};
use raft::Raft;
use scenarios::scale::{Figures, Measure, Scale};
use std::time::Duration;

fn reference() -> Measure {
    Measure::of(ShardImpl::reference())
}

/// The workload of `lab scale`, measured for a shorter time.
fn short(groups: usize) -> Scale {
    Scale { window: Duration::from_millis(500), ..Scale::new(groups) }
}

/// Measures a row of the table of `lab scale`. Checks that requests for a shard that stays in its group don't become
/// much slower while other shards move.
fn row(groups: usize, seed: u64) -> Figures {
    let figures = reference().row(short(groups), seed).expect("the measurement succeeds");
    let it = figures.latencies;
    assert!(it.unaffected <= 2 * it.quiet, "{groups} groups, seed {seed}: {it:?}");
    figures
}

#[test]
#[ignore = "long"]
fn eight_groups_have_seven_times_the_throughput_of_one() {
    let [one, eight] = [1, 8].map(|groups| row(groups, 0).ops_per_second);
    assert!(eight >= 7.0 * one, "{one} and {eight} operations per second");
}

#[test]
#[ignore = "long"]
fn the_default_number_of_clients_saturates_a_group() {
    for (seed, reads) in [(0, Reads::Log), (1, Reads::Index)] {
        let scale = Scale { reads, ..Scale::new(1) };
        let found = reference().saturate(scale, seed).expect("the measurement succeeds");
        let ops = |clients| found.tried.iter().find(|it| it.0 == clients).expect("measured").1;
        let best = found.tried.iter().map(|it| it.1).fold(0.0, f64::max);
        assert!(ops(scale.clients_per_group) > 0.9 * best, "{found:?}");
        assert!(ops(2 * found.clients) < 1.05 * ops(found.clients), "{found:?}");
    }
}

/// With four times as many clients as saturate a group, replies take longer than the clerks' first timeout. If clerks
/// didn't raise their timeout, the servers would be busy with retries alone.
#[test]
fn too_many_clients_do_not_reduce_the_throughput() {
    let [enough, many] = [64, 256].map(|clients_per_group| {
        let scale = Scale { clients_per_group, ..short(1) };
        reference().throughput(scale, 0).expect("the measurement succeeds")
    });
    assert!(many > 0.9 * enough, "{enough} and {many} operations per second");
}

#[test]
#[ignore = "long"]
fn the_same_seed_gives_the_same_figures() {
    assert_eq!(reference().row(short(2), 5), reference().row(short(2), 5));
}

#[test]
fn a_window_that_is_too_short_is_an_error() {
    let window = |millis| Scale { window: Duration::from_millis(millis), ..short(1) };
    reference().row(window(2), 0).expect_err("operations take longer than 2 ms");
    // In 50 ms a group can join, but the operations that wait for it don't finish.
    let failure =
        reference().latencies(window(50).for_latency(), 0).expect_err("50 ms are too short");
    let expected = ["the newcomer serves", "a window that is long enough"];
    assert!(expected.contains(&&*failure.property), "{failure}");
}

#[test]
fn a_program_without_a_sharded_store_has_nothing_to_measure() {
    let (status, out, err) = lab_with(&Catalogue::of_raft::<Raft>(), &["scale", "1"]);
    assert_eq!((status, out.as_str()), (BAD_USE, ""));
    assert!(err.contains("no sharded store"), "{err}");
}

#[test]
fn the_table_has_a_row_for_each_number_of_groups() {
    let catalogue = Catalogue::of_shards::<ReferenceShardKv<Raft>>();
    let table = |words: &[&str]| expect(WELL, lab_with(&catalogue, words));
    let log = table(&["scale", "1", "2", "--clients", "16"]);
    let rows: Vec<Vec<&str>> = log
        .lines()
        .map(|line| line.split_whitespace().collect())
        .filter(|row: &Vec<&str>| row.first().is_some_and(|it| ["1", "2"].contains(it)))
        .collect();
    assert_eq!(rows.iter().map(|row| &row[..2]).collect::<Vec<_>>(), [["1", "16"], ["2", "32"]]);
    assert!(log.contains("reads with a log entry"), "{log}");
    let index = table(&["scale", "1", "--clients", "16", "--reads", "index"]);
    assert!(index.contains("reads by ReadIndex"), "{index}");
    assert_ne!(log.lines().nth(2), index.lines().nth(2));
}

#[test]
fn a_failed_measurement_is_reported() {
    // The measurement needs a client whose shard stays and another client whose shard moves.
    let (status, out, _) = lab_with(&Catalogue::reference(), &["scale", "1", "--clients", "1"]);
    assert_eq!(status, FAILED, "{out}");
    assert!(out.lines().last().unwrap().starts_with("FAILED: a load: with 1 group: "), "{out}");
}
