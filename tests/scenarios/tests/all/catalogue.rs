//! The catalogue of scenarios: names, patterns and points.

use scenarios::catalogue::{Case, Catalogue, Selection, about_part};
use scenarios::points::{self, Points};
use scenarios::suites::Scenario;
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn config_describes_the_cluster() {
    let catalogue = Catalogue::reference();
    let config = &catalogue.find("snapshot_install_unreliable_2d").unwrap().config();
    assert_eq!(config["network"], "unreliable");
    assert_eq!(config["snapshot_every"], 10);
    assert_eq!(config["election_timeout_ms"], serde_json::json!([400, 800]));
}

#[test]
fn names_are_unique_and_grouped_by_part() {
    let catalogue = Catalogue::reference();
    let names: BTreeSet<&str> = catalogue.cases().iter().map(Case::name).collect();
    assert_eq!(names.len(), catalogue.cases().len());
    for case in catalogue.cases() {
        let Scenario { name, part, about, .. } = case.scenario;
        assert!(name.ends_with(&format!("_{part}")), "{name} is of part {part}");
        assert!(about_part(part).is_some(), "part {part} has no title");
        assert!(!about.is_empty() && !about.ends_with('.'), "{name}: {about:?}");
    }
    let (mut parts, all) = (catalogue.parts(), catalogue.parts().len());
    parts.sort_unstable();
    parts.dedup();
    assert_eq!(parts.len(), all);
}

fn names<'a>(selection: &Selection<'a>) -> Vec<&'a str> {
    selection.cases.iter().map(|case| case.name()).collect()
}

/// Returns a catalogue with a part `2x`, and with a Go test that matches two scenarios.
fn small() -> Catalogue {
    let reference = Catalogue::reference();
    let case = |from: &str, name, part, go| {
        let mut case = reference.find(from).expect("a scenario").clone();
        case.scenario = Scenario { name, part, go, ..case.scenario };
        case
    };
    Catalogue::new(vec![
        case("initial_election_2a", "one_2a", "2a", &["TestOne2A", "TestBoth"]),
        case("basic_agree_2b", "two_2b", "2b", &["TestTwo2B", "TestBoth"]),
        case("re_election_2a", "three_2x", "2x", &[]),
        case("re_election_2a", "four_20a", "20a", &["TestFour"]),
    ])
}

#[test]
fn lab_matches_its_parts_except_ours() {
    let catalogue = small();
    let resolve = |patterns: &[&str]| names(&catalogue.resolve(patterns).unwrap());
    assert_eq!(resolve(&[]), ["one_2a", "two_2b", "three_2x", "four_20a"]);
    assert_eq!(resolve(&["2"]), ["one_2a", "two_2b"]);
    assert_eq!(resolve(&["2X"]), ["three_2x"]);
    assert_eq!(resolve(&["20"]), ["four_20a"]);
    assert_eq!(resolve(&["two_2b", "2a", "2"]), ["one_2a", "two_2b"], "in order, each once");
    assert_eq!(catalogue.parts(), ["2a", "2b", "2x", "20a"]);
}

#[test]
fn go_name_can_match_several_scenarios() {
    let catalogue = small();
    let both = catalogue.resolve(&["testboth"]).unwrap();
    assert_eq!(names(&both), ["one_2a", "two_2b"]);
    assert_eq!(both.notes, ["testboth matches 2 scenarios: one_2a, two_2b"]);
    assert!(catalogue.resolve(&["2", "TestOne2A"]).unwrap().notes.is_empty());
    let error = catalogue.resolve_one("TestBoth").err().unwrap().to_string();
    assert_eq!(error, "`TestBoth` matches 2 scenarios; choose one: one_2a, two_2b");
    assert_eq!(catalogue.resolve_one("TestFour").ok().unwrap().name(), "four_20a");
}

#[test]
fn go_name_of_two_years_replays_the_earlier_test() {
    let catalogue = Catalogue::reference();
    let both = catalogue.resolve(&["TestConcurrent4A"]).unwrap();
    assert_eq!(names(&both), ["concurrent_3a", "concurrent_rsm"]);
    assert_eq!(catalogue.resolve_one("TestConcurrent4A").unwrap().name(), "concurrent_3a");
    assert_eq!(catalogue.resolve_one("TestJoinBasic5A").unwrap().name(), "join_basic_moves");
}

#[test]
fn unknown_pattern_suggests_similar_names() {
    let catalogue = Catalogue::reference();
    let nearest = |pattern: &str| catalogue.resolve(&[pattern]).err().unwrap().nearest;
    assert_eq!(nearest("inital_election_2a")[0], "initial_election_2a");
    assert_eq!(nearest("figure_8")[..2], ["figure_8_2c", "figure_8_2x"]);
    assert_eq!(nearest("un_crash"), ["snapshot_install_un_crash_2d"]);
    assert!(nearest("TestFigur82C").contains(&"TestFigure82C".to_string()));
    assert_eq!(nearest("2e")[..2], ["2", "2a"]);
    assert!(nearest("quorum").is_empty());
    for nothing in ["", " ", "²", "--"] {
        assert!(catalogue.resolve(&[nothing]).is_err(), "{nothing:?}");
    }
}

#[test]
fn every_lab_has_a_hundred_points() {
    let catalogue = Catalogue::reference();
    let (mut by_lab, mut beyond) = (BTreeMap::new(), BTreeMap::new());
    for case in catalogue.cases() {
        let Some(worth) = points::of(case.name()) else { continue };
        assert!(worth.points > 0 && worth.cost > 0, "{}", case.name());
        let part = scenarios::catalogue::base_of(case.scenario.part);
        let lab = match part {
            "once" => "once",
            "versions" | "lock" => "versions",
            "rsm" | "replicas" | "snapshots" => "rsm",
            "moves" | "recovery" | "controllers" => "moves",
            part => &part[..1],
        };
        *by_lab.entry(lab).or_insert(0) += worth.points;
        if part.ends_with('x') {
            *beyond.entry(lab).or_insert(0) += worth.points;
        }
    }
    let labs = ["2", "3", "4", "once", "versions", "rsm", "moves"];
    assert_eq!(by_lab, BTreeMap::from(labs.map(|lab| (lab, 100))));
    assert_eq!(beyond, BTreeMap::from([("2", 25), ("3", 25), ("4", 25)]));
}

#[test]
fn a_failing_seed_costs_what_the_table_says() {
    let three = Points { points: 3, cost: 5 };
    assert_eq!(three.credit(100, 100), 300);
    assert_eq!(three.credit(99, 100), 285);
    assert_eq!(three.credit(81, 100), 15);
    assert_eq!(three.credit(80, 100), 0);
    assert_eq!(three.credit(0, 100), 0);
    assert_eq!(three.credit(0, 0), 0);
    let by_share = Points { points: 3, cost: 1 };
    assert_eq!(by_share.credit(1, 3), 100);
}

#[test]
fn the_graders_list_has_the_scenarios_of_all_labs() {
    let reference = Catalogue::reference();
    let of_labs = reference.cases().iter().filter(|it| it.scenario.part != "server");
    let expected: Vec<_> = of_labs.map(|it| it.scenario.name).collect();
    let listed = scenarios::internal::scenarios_of_labs();
    assert_eq!(listed.iter().map(|it| it.name).collect::<Vec<_>>(), expected);
}
