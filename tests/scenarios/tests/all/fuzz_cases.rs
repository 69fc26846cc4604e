//! Tests of random fuzzing cases and of their file format.

use harness::run::Options;
use harness::simulation::EventCounts;
use labrpc::{Chance, Fault, NodeId};
use scenarios::catalogue::Catalogue;
use scenarios::fuzz::{FuzzCase, Subject, System, Topic, events};
use serde_json::json;
use std::collections::BTreeSet;

#[test]
fn runs_are_deterministic_and_pass() {
    let catalogue = Catalogue::reference();
    for system in System::ALL {
        for seed in 0..30 {
            let events = run_twice(&catalogue, system.into(), seed);
            assert!(!events.is_empty(), "{system} with seed {seed}: no events");
        }
    }
}

/// Runs a random case twice. It must pass, and both runs must be the same. Returns its events.
fn run_twice(catalogue: &Catalogue, subject: Subject, seed: u64) -> EventCounts {
    let run = FuzzCase::draw(subject, seed).runner(catalogue).expect("the reference");
    let one = run(&Options::default());
    let other = run(&Options { count_events: true, ..Options::default() });
    assert_eq!(one.outcome, Ok(()), "{subject} with seed {seed}");
    assert_eq!(one.fingerprint, other.fingerprint, "{subject} with seed {seed}");
    other.events
}

#[test]
fn cases_of_the_server_are_deterministic_and_pass() {
    let (catalogue, mut undecided) = (Catalogue::reference(), 0);
    for seed in 0..100 {
        let events = run_twice(&catalogue, Subject::Server, seed);
        assert!(!events.is_empty(), "seed {seed}: no events");
        undecided += events.get("history not decided").copied().unwrap_or_default();
    }
    assert!(undecided < 5, "{undecided} of 100 cases or more check too little");
}

#[test]
fn cases_with_groups_are_deterministic_and_pass() {
    let catalogue = Catalogue::reference();
    for seed in 0..20 {
        let events = run_twice(&catalogue, Subject::Groups, seed);
        assert!(!events.contains_key("history not decided"), "seed {seed}");
    }
}

#[test]
fn cases_that_change_the_servers_are_deterministic_and_pass() {
    let catalogue = Catalogue::reference();
    let promotions =
        |seed| run_twice(&catalogue, Subject::Members, seed).get("promoted a learner").copied();
    assert!((0..100).filter_map(promotions).sum::<u64>() > 100);
}

#[test]
fn cases_of_the_later_labs_are_deterministic_and_pass() {
    let catalogue = Catalogue::reference();
    for subject in Topic::all().map(Subject::Kvsrv) {
        for seed in 0..20 {
            run_twice(&catalogue, subject, seed);
        }
    }
}

#[test]
fn faults_that_no_solution_of_a_lab_survives_are_refused() {
    let error = |topic, change: &dyn Fn(&mut FuzzCase)| {
        let mut case = FuzzCase::draw(Subject::Kvsrv(topic), 1);
        change(&mut case);
        FuzzCase::from_json(&case.to_json()).unwrap_err().to_string()
    };
    let crash = error(Topic::Lock, &|case| case.faults = "1s crash n0".parse().unwrap());
    assert_eq!(crash, "`crash n0` is impossible for lock: its server has no disk");
    let servers = error(Topic::Once, &|case| case.servers = 3);
    assert_eq!(servers, "`servers` is 3, but must be 1 for once");
    let copies =
        error(Topic::Rsm, &|case| case.network = case.network.clone().with_late_messages());
    assert!(copies.ends_with("messages can't be duplicated"), "{copies}");
}

/// A server that has lost its disk crashes while it gets the log again. It says that it has no room, because it can't
/// vote yet, but must not try to save its state again and again.
#[test]
fn a_server_that_cannot_vote_yet_sleeps_between_messages() {
    let case = r#"{
        "system": "server", "seed": 0, "servers": 3, "clients": 1, "keys": 1, "operations": 18,
        "pause_ms": 20, "network": "unreliable", "max_entries": 64, "max_in_flight": 1,
        "snapshot_tail": 0, "snapshots": 2000, "part_bytes": 50, "reads": "index",
        "fault_phase_ms": 4037, "recovery_limit_ms": 60000, "lasting_faults": [],
        "faults": ["900ms lose-disk n0", "3400ms restart n0", "4000ms crash n0 after 3 writes"]
    }"#;
    let run = FuzzCase::from_json(case).unwrap().runner(&Catalogue::reference()).unwrap();
    let report = run(&Options { count_events: true, ..Options::default() });
    assert_eq!(report.outcome, Ok(()));
    assert!(report.events.contains_key("lost its disk"), "{:?}", report.events);
}

#[test]
fn other_implementations_have_no_server() {
    let catalogue = Catalogue::of_raft::<raft::Raft>();
    assert_eq!(Subject::of(&catalogue), [Subject::Lab(System::Raft)]);
    assert!(FuzzCase::draw(Subject::Server, 1).runner(&catalogue).is_none());
}

#[test]
fn files_name_their_subject() {
    for subject in Subject::all() {
        for seed in 0..50 {
            let case = FuzzCase::draw(subject, seed);
            let text = case.to_json();
            assert!(text.contains(&format!("\"system\": \"{subject}\"")), "{text}");
            assert_eq!(FuzzCase::from_json(&text), Ok(case.clone()));
            let text = serde_json::to_string(&case).unwrap();
            assert_eq!(serde_json::from_str::<FuzzCase>(&text).unwrap(), case);
        }
    }
    let text = FuzzCase::draw(Subject::Server, 1).to_json().replace("\"servers\"", "\"savers\"");
    assert!(FuzzCase::from_json(&text).unwrap_err().to_string().contains("savers"));
    let case = FuzzCase::draw(Subject::Server, 1);
    let case = FuzzCase { servers: 0, ..case.clone() };
    let error = FuzzCase::from_json(&case.to_json()).unwrap_err().to_string();
    assert_eq!(error, "`servers` is 0, but must be 1 to 15 for server");
}

#[test]
fn cases_survive_a_round_trip_through_json() {
    for system in System::ALL {
        for seed in 0..200 {
            let case = FuzzCase::draw(system, seed);
            assert_eq!(FuzzCase::from_json(&case.to_json()), Ok(case));
        }
    }
}

#[test]
fn invalid_files_are_refused_with_a_reason() {
    let case = serde_json::to_value(FuzzCase::draw(System::Kv, 1)).unwrap();
    for (field, value, expected) in [
        ("servers", json!(0), "`servers` is 0, but must be 1 to 15 for kv"),
        ("savers", json!(3), "savers"),
        ("keys", json!(0), "`keys` is 0, but must be 1 to 1000 for kv"),
        ("groups", json!(1), "`groups` is 1, but must be 0 to 0 for kv"),
        ("clients", json!(1000), "`clients` is 1000, but must be 0 to 100 for kv"),
        ("reads", json!("maybe"), "`reads` is `maybe`, not `log` or `index`"),
        ("network", json!("wet"), "wet"),
        ("system", json!("kvs"), "kvs"),
        ("snapshots", json!(0), "remove the field"),
        ("faults", json!(["5ms heal", "heal"]), "line 2"),
        ("lasting_faults", json!(["crash n99"]), "`crash n99` can't affect n99"),
        ("faults", json!(["soon heal"]), "`soon` is not a time"),
        ("faults", json!(["1s partition n0 n1"]), "cuts nothing without a second group"),
        ("faults", json!(["1s drift n0 -1000000ppm"]), "a clock can't stop"),
        ("lasting_faults", json!(["partition n0"]), "cuts nothing without a second group"),
        ("lasting_faults", json!(["partition n0 | n0"]), "n0 is there twice"),
    ] {
        let mut case = case.clone();
        case[field] = value;
        let error = FuzzCase::from_json(&case.to_string()).unwrap_err().to_string();
        assert!(error.contains(expected), "{field}: {error}");
    }
}

#[test]
fn lost_disks_and_lasting_faults_leave_a_majority() {
    for system in System::ALL {
        for seed in 0..500 {
            let case = FuzzCase::draw(system, seed);
            let planned = case.faults.0.iter().map(|(_, fault)| fault);
            let lost_disks = planned.filter(|fault| matches!(fault, Fault::LoseDisk { .. }));
            let lasting: Vec<&Fault> = lost_disks.chain(&case.lasting_faults).collect();
            let is_harmed = |node: NodeId| {
                let is_cut =
                    |fault: &&&Fault| matches!(fault, Fault::Cut { to, .. } if *to == node);
                let is_down = |fault: &&Fault| fault.nodes() == [node];
                let unheard = lasting.iter().filter(is_cut).count();
                lasting.iter().any(is_down) || 2 * unheard >= case.servers
            };
            for cluster in 0..=case.groups {
                let servers =
                    (0..case.servers).map(|it| NodeId::new((cluster * case.servers + it) as u16));
                let harmed = servers.filter(|node| is_harmed(*node)).count();
                assert!(2 * harmed < case.servers, "{system} with seed {seed}");
            }
        }
    }
}

#[test]
fn names_are_unique_in_each_system() {
    for system in System::ALL {
        let names: BTreeSet<&str> = events::of(system).map(|event| event.name).collect();
        assert_eq!(names.len(), events::of(system).count(), "{system}");
    }
}

/// In these cases, servers stay down while most replies are seconds late.
#[test]
fn a_clerk_is_not_blamed_for_late_replies() {
    let catalogue = Catalogue::reference();
    for seed in [91_226_272, 91_226_288, 91_226_686, 91_228_405] {
        let subject = Subject::Kvsrv(Topic::Replicas);
        let case = FuzzCase::draw(subject, seed);
        let has_race = case.network.reorder != Chance::NEVER && !case.lasting_faults.is_empty();
        assert!(has_race, "seed {seed}: {case:?}");
        run_twice(&catalogue, subject, seed);
    }
}
