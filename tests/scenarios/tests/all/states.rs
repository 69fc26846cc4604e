//! Tests of the server states that are recorded for the trace viewer. Recording must not change a
//! run, and the records must match the servers.

use crate::wrapped_raft::{SHOWS, Shows, WrappedRaft};
use harness::node::Node;
use harness::raft_cluster::{Applier, RaftImpl, RaftLab, Setup};
use harness::run::Options;
use harness::simulation::state_history::{Role, State, StateHistory};
use labrpc::{NodeId, Trace};
use raft::{Consensus, Index, Raft, Term};
use scenarios::catalogue::Catalogue;
use scenarios::fuzz::{FuzzCase, FuzzTarget, System};
use std::collections::BTreeMap;

fn recorded() -> Options {
    Options { record_states: true, ..Options::default() }
}

#[test]
fn recording_changes_no_run() {
    let catalogue = Catalogue::reference();
    for scenario in [
        "figure_8_2x",
        "snapshot_install_crash_2d",
        "one_partition_3a",
        "snapshot_unreliable_recover_3b",
        "multi_4a",
        "join_leave_4b",
    ] {
        let case = catalogue.find(scenario).expect("a scenario");
        let plain = case.run(5, &Options::default());
        let recorded = case.run(5, &recorded());
        let traced = case.run(5, &Options { trace: Trace::all(), ..self::recorded() });
        for other in [&recorded, &traced] {
            assert_eq!(other.fingerprint, plain.fingerprint, "{scenario}");
            assert_eq!(other.outcome, plain.outcome, "{scenario}");
        }
        assert!(plain.states.is_none());
        let [recorded, traced] = [recorded, traced].map(|it| it.states.expect("recorded states"));
        assert_eq!(recorded.clusters, traced.clusters, "{scenario}");
        // The traced run records more changes, because only the trace shows which leader a server
        // follows.
        assert!(recorded.changes.len() < traced.changes.len(), "{scenario}");
    }
}

#[test]
fn history_has_all_clusters_and_client_calls() {
    let options = Options { trace: Trace::all(), ..recorded() };
    let report = Catalogue::reference().find("join_leave_4b").unwrap().run(1, &options);
    let history = report.states.expect("recorded states");
    let clusters: Vec<_> =
        history.clusters.iter().map(|it| (it.name.as_str(), it.servers.len())).collect();
    assert_eq!(clusters, [("master", 3), ("group 100", 3), ("group 101", 3), ("group 102", 3)]);
    assert_eq!(history.calls.len() as u64, report.operations);
    assert!(history.calls.len() > report.history.len(), "calls to the master are missing");
    let calls: Vec<&str> = history.calls.iter().map(|call| call.what.as_str()).collect();
    assert!(calls.contains(&"Join { groups: {g101: [n6, n7, n8]} } -> Made(#2)"), "{calls:?}");
    assert!(calls.contains(&"0: put \"1...|\""), "{calls:?}");
    let is_server = |id: &NodeId| history.clusters.iter().any(|it| it.servers.contains(id));
    assert!(history.calls.iter().all(|call| !is_server(&call.node)));
    assert!(history.calls.iter().all(|call| call.ended.is_some_and(|ended| ended >= call.began)));
}

#[test]
fn services_describe_their_commands() {
    for (scenario, expected) in [
        ("basic_3a", "Put { key:"),
        ("basic_4a", "Join { groups:"),
        ("join_leave_4b", "Configure(#2 ["),
        ("join_leave_4b", "Client(Append {"),
    ] {
        let report = Catalogue::reference().find(scenario).expect("a scenario").run(1, &recorded());
        let commands = report.states.expect("recorded states").commands;
        assert!(commands.iter().any(|it| it.contains(expected)), "{scenario}: {commands:?}");
        assert!(commands.iter().any(|it| it == "no-op"), "{scenario}: {commands:?}");
        assert!(commands.iter().all(|it| !it.starts_with("\\x")), "{scenario}: {commands:?}");
    }
}

/// The log of a server: each entry's index, term and command.
type Log = Vec<(u64, Term, String)>;

/// Applies all recorded changes. Returns the final state of each server, and its log after the last
/// snapshot.
fn final_states(history: &StateHistory) -> BTreeMap<NodeId, (State, Log)> {
    let mut servers: BTreeMap<NodeId, (State, Log)> = BTreeMap::new();
    for change in &history.changes {
        let server = servers.entry(change.node).or_insert((change.state, Vec::new()));
        server.0 = change.state;
        if let Some(log) = &change.log {
            server.1.retain(|(index, ..)| *index < log.from.get());
            let command = |number: usize| history.commands[number].clone();
            let entries = log.entries.iter().map(|(term, number)| (*term, command(*number)));
            let numbered = (log.from.get()..).zip(entries);
            server.1.extend(numbered.map(|(index, (term, command))| (index, term, command)));
        }
    }
    for (state, log) in servers.values_mut() {
        log.retain(|(index, ..)| *index > state.covered.index.get());
    }
    servers
}

/// Compares the recorded states with the servers that are up.
fn compare(lab: &RaftLab) {
    let simulation = lab.simulation();
    for (id, (state, log)) in final_states(&simulation.state_history().expect("recorded states")) {
        let world = simulation.world();
        let Some(server) = world.node(id).and_then(Node::replica) else { continue };
        let status = server.status();
        assert_eq!(
            (state.term, state.role == Role::Leader, state.commit, state.last),
            (status.term, status.is_leader, status.commit, status.last),
            "{id}"
        );
        assert_eq!(state.applied, simulation.cluster(0).applied(id.index()), "{id}");
        let Some(view) = server.view() else { continue };
        assert_eq!((state.vote, state.covered), (view.voted_for(), view.last_included()), "{id}");
        let entries = Index::span(view.last_included().index.next(), status.last.index);
        let entries: Vec<_> = entries
            .map(|index| {
                let (term, command) = view.entry(world.disk(id), index).expect("an entry");
                (index.get(), term, command.escape_ascii().to_string())
            })
            .collect();
        assert_eq!(log, entries, "{id}");
    }
}

/// Runs a cluster with crashes, cut links and snapshots. Compares the recorded states with the
/// servers every 9 ms.
fn run_with_faults<R: Consensus + 'static>(seed: u64) -> StateHistory {
    let setup = Setup { applier: Applier::Snapshots { every: 5 }, ..Setup::new(3) };
    let lab = RaftLab::new(RaftImpl::of::<R>(), setup, seed, Trace::all());
    harness::run::Testbed::simulation_mut(&mut *lab.cluster_mut()).record_states();
    let outcome = lab.run(|lab| async move {
        for step in 0..4_000_u64 {
            lab.sleep_ms(1).await;
            if step % 9 == 0 {
                compare(&lab);
            }
            let server = lab.below(3) as usize;
            match step % 60 {
                0..6 => drop(lab.start(server, &lab.random_command())),
                20 if lab.chance(1, 6) => lab.crash(server),
                30 if !lab.is_up(server) => {
                    lab.restart(server);
                    lab.connect(server);
                }
                40 if lab.chance(1, 4) => lab.disconnect(server),
                50 if lab.is_up(server) => lab.connect(server),
                _ => {}
            }
        }
        Ok(())
    });
    assert_eq!(outcome, Ok(()));
    lab.simulation().state_history().expect("recorded states")
}

#[test]
fn recorded_states_are_those_of_the_servers() {
    for seed in 0..3 {
        let history = run_with_faults::<Raft>(seed);
        let has =
            |is_it: &dyn Fn(&State) -> bool| history.changes.iter().any(|it| is_it(&it.state));
        assert!(has(&|state| state.role == Role::Leader));
        assert!(has(&|state| state.role == Role::Candidate));
        assert!(has(&|state| state.role == Role::Follower && state.leader.is_some()));
        assert!(has(&|state| state.covered.index > Index::new(10)));
        let mut leaders = BTreeMap::new();
        for change in &history.changes {
            let State { role, term, leader, .. } = change.state;
            if role == Role::Leader {
                leaders.insert(term, change.node);
            }
            assert!(leader.is_none() || leader.as_ref() == leaders.get(&term), "{change:?}");
        }
    }
}

#[test]
fn without_a_view_the_applied_entries_are_recorded() {
    SHOWS.set(Shows::Nothing);
    let states = final_states(&run_with_faults::<WrappedRaft>(1));
    assert_eq!(states.len(), 3);
    for (state, log) in states.values() {
        assert_eq!(state.vote, None);
        assert_eq!(log.last().map(|(index, ..)| *index), Some(state.applied.get()));
    }
    let options = Options { trace: Trace::all(), ..recorded() };
    let catalogue = Catalogue::of_raft::<WrappedRaft>();
    let report = catalogue.find("backup_2b").unwrap().run(1, &options);
    assert!(harness::viewer::html(&report, "replay backup_2b --seed 1").contains("backup_2b"));
}

#[test]
fn fuzzing_records_states_too() {
    for system in System::ALL {
        let (case, target) = (FuzzCase::draw(system, 2), FuzzTarget::reference(system));
        let plain = target.run(&case, &Options::default());
        let recorded = target.run(&case, &Options { trace: Trace::all(), ..recorded() });
        assert_eq!(plain.fingerprint, recorded.fingerprint);
        assert!(recorded.states.is_some_and(|states| !states.changes.is_empty()), "{system}");
    }
}
