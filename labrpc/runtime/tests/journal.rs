//! Kills a process that writes to a journal, with real syncs.

use labrpc::Persister;
use runtime::{Journal, JournalOptions as Options};
use std::io::{BufRead, BufReader, Lines};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

const OPTIONS: Options = Options { segment_bytes: 1 << 14 };
const FOLDER: &str = "JOURNAL_TEST_FOLDER";

fn record(index: u64) -> Vec<u8> {
    vec![index as u8; index as usize * 37 % 1000]
}

/// Not a test by itself: the process that is killed. It prints the end of the log after each sync.
#[test]
#[expect(clippy::disallowed_methods, reason = "the deadline is in real time")]
#[ignore = "another test runs it in child processes"]
fn child() {
    let Ok(folder) = std::env::var(FOLDER) else { return };
    // If the journal hangs, this closes the pipe, so the test that reads it fails.
    std::thread::spawn(|| {
        std::thread::sleep(Duration::from_mins(6));
        std::process::exit(1);
    });
    let mut journal = Journal::open(Path::new(&folder), OPTIONS).unwrap();
    loop {
        let end = journal.log().end;
        for index in end..end + 1 + end % 3 {
            journal.append(index, &record(index));
        }
        if end.is_multiple_of(64) {
            journal.save_snapshot(&end.to_le_bytes());
            journal.trim(end);
        }
        journal.sync().unwrap();
        println!("\nsynced {}", journal.log().end);
    }
}

fn start_writer(folder: &Path) -> (Child, Lines<BufReader<ChildStdout>>) {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "child", "--ignored", "--nocapture"])
        .env(FOLDER, folder)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    (child, lines)
}

#[test]
fn a_killed_process_loses_nothing_that_was_synced() {
    let folder = tempfile::tempdir().unwrap();
    let mut synced = 1;
    for round in 1..6 {
        let (mut child, mut lines) = start_writer(folder.path());
        let mut ends = lines.by_ref().filter_map(|line| {
            line.unwrap().strip_prefix("synced ").map(|end| end.parse::<u64>().unwrap())
        });
        let first = ends.by_ref().nth(round * 20).expect("the writer runs until it is killed");
        assert!(first > synced, "the log goes on from {synced}, not {first}");
        child.kill().unwrap();
        child.wait().unwrap();
        synced = ends.last().unwrap_or(first);

        let journal = Journal::open(folder.path(), OPTIONS).unwrap();
        let log = journal.log();
        assert!(log.end >= synced, "{} is missing in {log:?}", synced - 1);
        assert!(log.clone().all(|index| journal.record(index) == record(index)));
        assert_eq!(
            journal.snapshot(),
            if log.start == 1 { vec![] } else { log.start.to_le_bytes().into() }
        );
        synced = log.end;
    }
}
