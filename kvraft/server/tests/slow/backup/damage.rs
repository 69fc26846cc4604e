//! Makes backups from many damaged copies of data directories.
//!
//! The test writes the journals itself, so that it knows every state that their server has had. The
//! server replaces entries, takes snapshots and installs others, in segments of one kilobyte.

use super::folders::{contents, copy_folder, load_backup, spoil};
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{Hosted, Manifest, Once, OnceOp, SessionId};
use kvraft_server::{BackupReport, backup_folders, salvage_folders};
use kvraft_store::{Command, Store};
use labrpc::{Persister, Rng};
use raft::LogId;
use runtime::{Journal, JournalOptions};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

const SEEDS: u64 = 10;
const COPIES: u64 = 18;

/// The keys and values of a store.
type State = Vec<(Vec<u8>, Vec<u8>)>;

struct Server {
    journal: Journal,
    term: u64,
    /// All entries from the first one, each with its term, and a number that no other entry has.
    log: Vec<(u64, u64)>,
    last_number: u64,
    /// How many entries the snapshot covers.
    covered: usize,
    /// The state after each entry that has ever been in the log.
    states: BTreeSet<State>,
}

fn operation(number: u64) -> OnceOp<Command> {
    let (key, value) = (format!("key {}", number % 7), format!("{number:40}"));
    let op = Command::Append { key: key.as_str().into(), value: value.as_str().into() };
    OnceOp { session: SessionId { client: ClientId::new(number), since: 0 }, seq: Seq::new(1), op }
}

fn state_of(store: &Store) -> State {
    let values = store.values();
    values.keys().map(|key| (key.to_vec(), values.get(key).unwrap().to_vec())).collect()
}

fn below(rng: &mut Rng, limit: usize) -> usize {
    (rng.next_u64() % limit.max(1) as u64) as usize
}

impl Server {
    fn new(folder: &Path) -> Self {
        let journal = Journal::open(folder, JournalOptions { segment_bytes: 1024 }).unwrap();
        name_server(folder, 1);
        Self {
            journal,
            term: 1,
            log: Vec::new(),
            last_number: 0,
            covered: 0,
            states: BTreeSet::new(),
        }
    }

    fn store(&self, entries: usize) -> Once<Store> {
        let mut store = Once::new(Store::default());
        for (_, number) in &self.log[..entries] {
            store.apply(&operation(*number));
        }
        store
    }

    fn state(&self) -> State {
        state_of(self.store(self.log.len()).service())
    }

    /// Adds an entry to the log of the leader, and returns its record.
    fn propose(&mut self) -> Vec<u8> {
        const INTERNAL_COMMAND: u32 = 2;
        self.last_number += 1;
        self.log.push((self.term, self.last_number));
        self.states.insert(self.state());
        labgob::encode(&(self.term, INTERNAL_COMMAND, operation(self.last_number)))
    }

    fn append(&mut self) {
        let record = self.propose();
        self.journal.append(self.log.len() as u64, &record);
    }

    /// Begins a term whose leader lacks the last entries.
    fn elect(&mut self, lacks: usize) {
        self.term += 1;
        self.journal.save_state(&labgob::encode(&(self.term, None::<u16>)));
        self.log.truncate(self.log.len().saturating_sub(lacks).max(self.covered));
    }

    fn save_snapshot(&mut self, entries: usize) {
        let mut store = self.store(entries);
        let mut manifest = Manifest { set: entries as u64, parts: 0, bytes: 0 };
        let mut next = Some(store.first_part());
        while let Some(part) = next {
            self.journal.save_part(manifest.set, manifest.parts, &part);
            manifest.parts += 1;
            next = store.next_part(200);
        }
        let last = LogId::new(self.log[entries - 1].0, entries as u64);
        self.journal.save_snapshot(&labgob::encode(&(last, manifest)));
        self.journal.keep_parts(&[manifest.set]);
        self.covered = entries;
    }

    fn take_step(&mut self, rng: &mut Rng) {
        match below(rng, 30) {
            0..5 => {
                self.elect(below(rng, 4));
                self.append();
            }
            5 => self.elect(0),
            6 | 7 if self.log.len() > self.covered => {
                let entries = self.covered + 1 + below(rng, self.log.len() - self.covered);
                self.save_snapshot(entries);
                self.journal.trim((entries + 1).saturating_sub(below(rng, 3)) as u64);
            }
            8 => {
                self.elect(below(rng, 4));
                for _ in 0..=below(rng, 4) {
                    self.propose();
                }
                self.save_snapshot(self.log.len());
                self.journal.truncate(self.journal.log().start);
                self.journal.trim(self.log.len() as u64 + 1);
            }
            _ => (0..=below(rng, 2)).for_each(|_| self.append()),
        }
        self.journal.sync().unwrap();
    }
}

/// Writes the file `cluster` of one of three servers.
fn name_server(folder: &Path, number: u16) {
    let text = format!("cluster 1\nserver {number}\nservers a:1 b:1 c:1\ncomplete true\n");
    fs::write(folder.join("cluster"), text).unwrap();
}

/// Returns whether a backup lacks only what the other servers of the three may have.
fn has_all_of_its_server(report: &BackupReport) -> bool {
    matches!(&report.losses[..], [loss] if loss.contains("are not a majority"))
}

/// Damages a file, and returns what it has done.
fn damage(folder: &Path, rng: &mut Rng) -> String {
    let files = Vec::from_iter(contents(folder));
    let (name, bytes) = &files[below(rng, files.len())];
    let (path, mut bytes) = (folder.join(name), bytes.clone());
    let at = below(rng, bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0));
    let end = bytes.len().min(at + 1 + below(rng, 300));
    let what = match below(rng, 6) {
        0 => {
            fs::remove_file(path).unwrap();
            return format!("{name} is deleted");
        }
        1 => {
            bytes.truncate(at);
            "ends"
        }
        2 => {
            bytes[at..end].fill(0);
            "has zeros"
        }
        3 => {
            bytes[at..end].fill_with(|| rng.next_u64() as u8);
            "has noise"
        }
        _ => {
            bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1 << below(rng, 8));
            "has a wrong bit"
        }
    };
    fs::write(path, bytes).unwrap();
    format!("{name} {what} at {at}")
}

#[test]
#[ignore = "long"]
fn a_damaged_directory_gives_a_state_that_existed_and_admits_each_loss() {
    let mut outcomes = BTreeMap::new();
    for seed in 0..SEEDS {
        let (root, mut rng) = (tempfile::tempdir().unwrap(), Rng::new(seed));
        let [good, bad, file] = ["good", "bad", "file"].map(|name| root.path().join(name));
        let mut server = Server::new(&good);
        for _ in 0..10 + 6 * seed {
            server.take_step(&mut rng);
        }
        let (last, Server { journal, states, .. }) = (server.state(), server);
        drop(journal);
        let take_state = || {
            let state = state_of(&load_backup(&file)[0]);
            fs::remove_file(&file).unwrap();
            state
        };
        for copy in 0..COPIES {
            copy_folder(&good, &bad);
            name_server(&bad, 2);
            let faults: Vec<_> = (0..=copy % 3).map(|_| damage(&bad, &mut rng)).collect();
            let (context, before) = (format!("seed {seed}: {faults:?}"), contents(&bad));
            let has_hit = |name| faults.iter().any(|it| it.starts_with(name));
            let is_other_format = |why: &str| has_hit("format") && why.contains("version");

            let salvaged = salvage_folders(&file, &[&bad], Store::default());
            let outcome = match &salvaged {
                Err(why) => {
                    assert!(
                        why.contains("an earlier backup") || is_other_format(why),
                        "{context}: {why}"
                    );
                    "nothing"
                }
                Ok(report) if has_all_of_its_server(report) => {
                    // Without `synced`, nothing shows that a log has lost its end.
                    let (state, is_blind) = (take_state(), faults.len() > 1 && has_hit("synced"));
                    assert!(state == last || is_blind && states.contains(&state), "{context}");
                    "complete"
                }
                Ok(report) => {
                    assert!(states.contains(&take_state()), "{context}: {report:?}");
                    assert!(report.losses[0].contains("bad/"), "{context}: {report:?}");
                    "partial"
                }
            };
            *outcomes.entry(outcome).or_insert(0) += 1;
            assert!(backup_folders(&file, &[&bad], Store::default()).is_err(), "{context}");
            assert!(!file.exists(), "{context}");

            match backup_folders(&file, &[&bad, &good], Store::default()) {
                Ok(_) => assert!(take_state() == last, "{context}: the complete one must win"),
                Err(why) => {
                    // The two are a minority, and the damaged log may have been the longer one.
                    let hides_end = outcome != "complete" && why.contains("number is unknown");
                    let lacks_proof = has_hit("synced") && why.contains("doesn't count");
                    let is_foreign = has_hit("cluster") || is_other_format(&why);
                    assert!(hides_end || lacks_proof || is_foreign, "{context}: {why}");
                }
            }
            assert!(contents(&bad) == before, "{context}");
        }
    }
    assert!(outcomes.len() == 3 && outcomes.values().all(|it| *it >= 10), "{outcomes:?}");
}

#[test]
fn a_replaced_entry_is_not_joined_to_the_entries_after_the_damage() {
    let root = tempfile::tempdir().unwrap();
    let (folder, file) = (root.path().join("data"), root.path().join("file"));
    let (mut server, mut before) = (Server::new(&folder), State::new());
    for batch in 1..=4 {
        if batch == 3 {
            before = server.state();
            server.elect(1);
        }
        server.append();
        server.journal.sync().unwrap();
    }
    drop(server);
    spoil(&folder, &format!("{:40}", 3));
    let report = salvage_folders(&file, &[&folder], Store::default()).unwrap();
    assert!(report.losses[0].ends_with("Entry 3 is lost"), "{report:?}");
    assert!(state_of(&load_backup(&file)[0]) == before);
}

#[test]
fn the_log_replaces_a_damaged_snapshot_if_it_still_has_all_entries() {
    let root = tempfile::tempdir().unwrap();
    let (folder, file) = (root.path().join("data"), root.path().join("file"));
    let mut server = Server::new(&folder);
    (0..3).for_each(|_| server.append());
    server.journal.sync().unwrap();
    server.save_snapshot(2);
    server.journal.trim(3);
    server.journal.sync().unwrap();
    let last = server.state();
    drop(server);
    fs::write(folder.join("parts-00000002"), "noise").unwrap();
    let report = salvage_folders(&file, &[&folder], Store::default()).unwrap();
    assert!(
        has_all_of_its_server(&report) && report.notes[0].contains("parts-00000002"),
        "{report:?}"
    );
    assert!(state_of(&load_backup(&file)[0]) == last);
}

#[test]
fn entries_that_servers_skip_are_skipped_unless_they_are_most_of_the_log() {
    let root = tempfile::tempdir().unwrap();
    let [folder, one, many] = ["data", "one", "many"].map(|name| root.path().join(name));
    let mut server = Server::new(&folder);
    server.append();
    let (record, invalid) = (server.propose(), [1, 2, 0xfe]);
    server.journal.append(2, &invalid);
    server.journal.append(3, &record);
    server.journal.sync().unwrap();
    let last = server.state();
    drop(server);
    let report = salvage_folders(&one, &[&folder], Store::default()).unwrap();
    assert!(has_all_of_its_server(&report) && report.notes[0].ends_with("entry 2"), "{report:?}");
    assert!(state_of(&load_backup(&one)[0]) == last);

    let mut journal = Journal::open(&folder, JournalOptions { segment_bytes: 1024 }).unwrap();
    (4..6).for_each(|index| journal.append(index, &invalid));
    journal.sync().unwrap();
    drop(journal);
    let why = backup_folders(&many, &[&folder], Store::default()).unwrap_err();
    assert!(why.contains("is of another service"), "{why}");
}
