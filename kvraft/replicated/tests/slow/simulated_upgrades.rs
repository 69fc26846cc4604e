//! The simulation passes a correct upgrade, and explains mistakes. Each version of the machine
//! compiles a simulated cluster of its own.

use crate::runs::{failure, seeds};
use crate::till::{self, Correct, FeeAtOnce, First, ForgottenLevel, Till};
use replicated::testing::Simulation;

#[test]
#[ignore = "long"]
fn upgrades_and_replacements_of_a_machine_with_hash_maps_raise_no_alarm() {
    let totals =
        till::first().upgrade_to(till::second::<Correct>()).replace_servers().run(0..seeds());
    println!("{totals:?}");
    assert_eq!(totals.replacements, seeds());
    assert!(
        [totals.upgrades, totals.comparisons, totals.snapshots].iter().all(|it| *it > 2 * seeds())
    );
}

#[test]
fn each_cause_of_a_difference_is_found_and_its_place_is_named() {
    let by_server = |id| Till::<First> { sum: id as u64, ..Till::default() };
    let by_server = Simulation::with_initial(by_server).clients(1, |_, _| till::Op::Pay(1));
    let any_seat = till::first().clients(1, |_, _| till::Op::AnySeat);
    for (why, parts) in [
        (
            failure(&by_server),
            ["two initial states differ", "in `sum`\n  server 1, version 1: 1\n"],
        ),
        (failure(&any_seat), ["two servers differ", "].key`\n  one: "]),
        (
            failure(&till::first().upgrade_to(till::second::<FeeAtOnce>())),
            ["two versions differ", "the first difference is in `sum`"],
        ),
        (
            failure(
                &till::second::<Correct>().check_upgrade("idle", |before, after| before == after),
            ),
            ["the check \"idle\" fails", "upgrade to level 1\nthe first difference is in `new."],
        ),
        (
            failure(&till::first().upgrade_to(till::second::<ForgottenLevel>())),
            ["unknown variant `Audit`", "faults:"],
        ),
    ] {
        assert!(parts.iter().all(|part| why.contains(part)), "{why}");
    }
}
