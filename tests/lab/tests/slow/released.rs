//! Opens what released versions have stored. See `tests/released/README.md`.

/// Adds the programs that own stored data or saved cases.
macro_rules! programs {
    ($($file:literal $name:ident)*) => {
        $(
            #[path = $file]
            #[allow(warnings, clippy::all, clippy::pedantic)]
            mod $name;
        )*
    };
}
programs! {
    "../../../released/programs/heartbeats.rs" heartbeats
    "../../../released/programs/own_loop.rs" own_loop
    "../../../released/programs/token_ring.rs" token_ring
    "../../../released/programs/windows.rs" windows
}

use crate::programs_of_users_must_compile::queue::Queue;
use kvraft::rsm::Config;
use kvraft::server::{Server, Store};
use labrpc::{Context, Instant, NodeId, Notes, Process, Rng};
use raft::Raft;
use runtime::{Journal, JournalOptions};
use std::fs;
use std::process::Command;
use support::deadline;
use support::released::{DATA, unpack};

/// Runs `lab` in the folder of the samples. It must end with this status, and print this text.
fn expect(arguments: &str, status: i32, part: &str) {
    let mut lab = Command::new(env!("CARGO_BIN_EXE_lab"));
    let output = deadline::output(lab.args(arguments.split(' ')).current_dir(DATA));
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(status) && text.contains(part), "{arguments}: {text}");
}

/// Runs one of the tests of this file again, and returns its output.
fn output_of(test: &str, seeds: Option<&str>) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([test, "--nocapture"]).envs(seeds.map(|it| ("LAB_SEEDS", it)));
    String::from_utf8(deadline::output(&mut command).stdout).unwrap()
}

#[test]
fn histories_and_traces_are_read() {
    expect("check-history history.jsonl", 0, "linearizable");
    expect("check-history wrong-history.jsonl", 1, "not linearizable");
    expect("diff trace.txt trace.jsonl", 0, "");
}

#[test]
fn fuzz_cases_are_replayed() {
    expect("replay fuzz-raft.json", 0, "passed");
    expect("replay fuzz-raft-short.json", 0, "passed");
    for system in scenarios::fuzz::Subject::all() {
        expect(&format!("replay fuzz-0.8.0/{system}.json"), 0, "passed");
    }
}

#[test]
fn recordings_of_the_store_are_replayed() {
    for folder in ["recording", "recording-0.6.0", "recording-0.7.0"] {
        expect(&format!("replay {folder}"), 0, " steps");
    }
    expect("replay members-0.8.0", 0, "server 1, 226 steps: wrote the same to its disk");
    expect("replay recording-0.9.0", 0, "server 1, 168 steps: wrote the same to its disk");
}

#[test]
fn the_recording_of_a_service_is_replayed() {
    let file = format!("{DATA}/recording-0.8.0/1/recording-1");
    let recording = (file.clone(), fs::read(file).unwrap());
    let run = harness::recorded::replay(&[recording], |_| Queue::default(), None).unwrap();
    assert!(run.failure.is_none() && run.steps == 27, "{:?}: {:?}", run.lives, run.failure);
}

/// Each server goes on alone. The second one was behind the others.
#[test]
fn the_disks_of_lab_3_are_opened() {
    let folder = tempfile::tempdir().unwrap();
    unpack("labs-0.8.0.tar.xz", folder.path());
    let sample = fs::read(format!("{DATA}/labs-0.8.0.json")).unwrap();
    let sample: serde_json::Value = serde_json::from_slice(&sample).unwrap();
    for me in [0, 1, 2].map(NodeId::new) {
        let path = folder.path().join(format!("lab3/{me}"));
        let mut disk = Journal::open(&path, JournalOptions::default()).unwrap();
        let (mut rng, mut sent, mut notes) = (Rng::new(1), Vec::new(), Notes::default());
        let mut cx = Context::new(me, Instant::ZERO, &mut rng, &mut disk, &mut sent, &mut notes);
        let mut server = Server::<Raft>::boot(&mut cx, &[me], Store::default(), Config::default());
        while server.leading_term().is_none() {
            cx.now = server.next_wakeup().unwrap();
            server.on_wakeup(&mut cx);
        }
        assert_eq!(server.refused(), 0);
        let has_all = serde_json::json!(server.service().values()) == sample["values"]["lab3"];
        assert!(has_all || me.index() == 1 && !server.service().values().is_empty(), "{me}");
    }
}

#[test]
fn cases_of_a_token_ring() {
    token_ring::a_bug_is_found();
    token_ring::saved_cases_are_replayed();
}

/// A replay of 0.6.0 also passes if its faults don't happen. Only its output tells.
#[test]
fn the_faults_of_saved_cases_happen() {
    let text = output_of("::cases_of_a_token_ring", None);
    assert!(text.contains("had 1 of 1 deviation") && text.contains("had 8 of 8 "), "{text}");
}

#[test]
fn cases_of_heartbeats() {
    heartbeats::random_faults_are_survived();
    heartbeats::saved_cases_are_replayed_exactly();
    heartbeats::a_message_keeps_its_bytes();
}

#[test]
fn the_environment_raises_the_number_of_runs() {
    let text = output_of("::cases_of_heartbeats", Some("7"));
    assert!(text.contains("no failure in 7 runs"), "{text}");
}

#[test]
fn cases_with_chains_and_windows() {
    windows::saved_cases_are_replayed_exactly();
    windows::cases_with_restarts_are_replayed_exactly();
}

#[test]
fn the_disk_and_the_messages_of_a_raft() {
    own_loop::a_removed_server_stays_removed();
    own_loop::messages_keep_their_bytes();
}
