//! A `Running` server whose service is slow.

#![allow(clippy::disallowed_methods, reason = "the service takes real time")]

use clap::Parser;
use kvraft::rsm::{Outcome, Service, Sessions};
use kvraft_engine::Gateway;
use kvraft_engine::recorded::Setup;
use kvraft_server::serve::Serve;
use kvraft_server::{CallError, Running};
use labrpc::recording::Recording;
use std::panic::catch_unwind;
use std::path::Path;
use std::time::Duration;
use support::deadline;
use support::ports::free_port;

/// The operation at which the service panics.
const FATAL: u64 = 13;

/// Counts its operations. Each takes as many milliseconds as it says.
#[derive(Clone, Debug, Default)]
struct Slow {
    count: usize,
    sessions: Sessions<usize>,
    is_replayed: bool,
}

impl Service for Slow {
    type Op = u64;
    type Reply = usize;

    fn apply(&mut self, ms: &u64) -> Outcome<usize> {
        assert_ne!(*ms, FATAL, "the service panics on purpose");
        if !self.is_replayed {
            std::thread::sleep(Duration::from_millis(*ms));
        }
        self.count += usize::from(*ms > 0);
        Outcome::Done(self.count)
    }

    fn sessions(&mut self, _: &u64) -> Option<&mut Sessions<usize>> {
        Some(&mut self.sessions)
    }

    fn is_read(ms: &u64) -> bool {
        *ms == 0
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(&self.count)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        self.count = labgob::decode(state)?;
        Ok(())
    }
}

/// Replays a recording without sleeping, and returns the count at its end.
fn replay(path: &Path) -> usize {
    let bytes = std::fs::read(path).unwrap();
    let recording = Recording::read(&bytes).unwrap();
    let setup: Setup = labgob::decode(&recording.start.setup).unwrap();
    let service = Slow { is_replayed: true, ..Slow::default() };
    let mut replay =
        recording.replay(|cx, memory| setup.replay(cx, memory, service.clone()), Gateway::repeat);
    while let Some(step) = replay.next_step() {
        step.unwrap();
    }
    replay.process().unwrap().server().service().service().count
}

/// Starts a recorded server that is a cluster of its own.
fn start(folder: &Path) -> Running<Slow> {
    let (peers, data) = (format!("127.0.0.1:{}", free_port()), folder.to_str().unwrap());
    let options = ["slow", "--id=1", "--record", "--peers", &peers, "--data", data];
    let server = Running::start(&Serve::parse_from(options), Slow::default()).unwrap();
    deadline::until(|| server.call(0).is_ok());
    server
}

#[test]
fn a_replay_repeats_a_panic_of_the_service() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path());
    assert_eq!((server.call(1), server.call(FATAL)), (Ok(1), Err(CallError::Unknown)));
    assert!(server.stop().is_err());
    let panic = catch_unwind(|| replay(&folder.path().join("recording-1"))).unwrap_err();
    assert!(panic.downcast::<String>().unwrap().contains("on purpose"));
}

#[test]
fn a_burst_is_served_in_part_and_its_recording_replays_at_any_speed() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path());
    let answers: Vec<_> = (0..3_000).map(|_| server.begin(4)).collect();
    let results: Vec<_> = answers.into_iter().map(kvraft_server::Answer::wait).collect();
    let done = results.iter().filter(|it| it.is_ok()).count();
    let busy = results.iter().filter(|it| **it == Err(CallError::Busy)).count();
    assert!(done > 0 && busy > 2_000, "{done} calls are done, and {busy} refused");
    deadline::until(|| server.call(0).is_ok());
    let count = server.call(0).unwrap();
    assert!((done..=3_000 - busy).contains(&count), "{count} calls are applied");
    server.stop().unwrap();
    assert_eq!(replay(&folder.path().join("recording-1")), count);
}
