//! Tests of `kvraft backup --folder`, with the data directories of real servers.

use crate::machine::{KillOnDrop, Machine, connect, program, start_new, stop, succeeds, wait_for};
use kvraft_engine::slots::{SLOTS, slot_of};
use kvraft_engine::{Hosted, Once, Restore};
use kvraft_store::Store;
use kvraft_store::handover::Phase;
use labrpc::{Disk, Persister};
use runtime::internal::JournalReader;
use runtime::{Journal, JournalOptions};
use std::collections::BTreeMap;
use std::fs::{self, File, FileTimes};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use support::deadline;

pub fn contents(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = fs::read_dir(folder).unwrap().map(Result::unwrap);
    files.map(|it| (it.file_name().into_string().unwrap(), fs::read(it.path()).unwrap())).collect()
}

/// Replaces the directory `to`.
pub fn copy_folder(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    fs::create_dir(to).unwrap();
    for (name, bytes) in contents(from) {
        fs::write(to.join(name), bytes).unwrap();
    }
}

/// Changes one byte of a text in the first segment.
pub fn spoil(folder: &Path, text: &str) {
    let path = folder.join("segment-00000001");
    let mut bytes = fs::read(&path).unwrap();
    let at = bytes.windows(text.len()).position(|it| it == text.as_bytes()).unwrap();
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

/// Returns the state of each group in a backup, or that of its only cluster, as after a restore.
pub fn load_backup(file: &Path) -> Vec<Store> {
    let bytes = fs::read(file).unwrap();
    let has_groups = bytes.starts_with(b"kvraft backup 3\n");
    let (mut rest, mut stores) = (&bytes[if has_groups { 24 } else { 0 }..], Vec::new());
    while !rest.is_empty() {
        rest = &rest[if has_groups { 16 + 24 } else { 24 }..];
        let (mut restore, mut disk) = (Restore::new(Store::default()), Disk::default());
        let mut parts = 0;
        while let Some((length, tail)) = rest.split_first_chunk()
            && let length @ 1.. = u64::from_le_bytes(*length) as usize
        {
            restore.add(&mut disk, &tail[..length]).unwrap();
            (rest, parts) = (&tail[length..], parts + 1);
        }
        rest = &rest[8 + 4..];
        let mut store = Once::new(Store::default());
        for number in 0..parts {
            let part = disk.part(1, number).unwrap();
            let marked = part.strip_prefix(b"\xffneeds level\n");
            store.load_part(marked.map_or(&part[..], |it| &it[2..]), number == 0).unwrap();
        }
        stores.push(store.service().clone());
    }
    stores
}

/// Makes the backup `file` anew. Returns the exit status, and what the program has said.
fn backup(machine: &Machine, arguments: &str) -> (i32, String) {
    let _ = fs::remove_file(machine.path("file"));
    let mut command = program();
    command.current_dir(machine.0.path()).args(["backup", "file", "--folder"]);
    let output = deadline::output(command.args(arguments.split(' ')));
    let status = output.status.code().unwrap();
    assert_eq!(Path::new(&machine.path("file")).exists(), status != 1);
    (status, String::from_utf8(output.stderr).unwrap())
}

#[track_caller]
fn expect_backup(machine: &Machine, arguments: &str, status: i32, parts: &[&str]) {
    let (found, text) = backup(machine, arguments);
    assert!(found == status && parts.iter().all(|it| text.contains(it)), "{found}: {text}");
    assert!(!text.contains("rejoin"), "{text}");
}

/// Repeats a setup until no idle server has saved a snapshot in it, as it does on a slow host.
fn without_snapshots(setup: impl Fn() -> Machine) -> Machine {
    let has_snapshot = |machine: &Machine, number| {
        let mut files = fs::read_dir(machine.path(number)).into_iter().flatten().flatten();
        files.any(|it| it.file_name().to_string_lossy().starts_with("snapshot-"))
    };
    let mut machines = (0..20).map(|_| setup());
    machines.find(|it| !(1..=3).any(|number| has_snapshot(it, number))).expect("a run without")
}

#[test]
fn a_backup_changes_no_byte_name_or_time() {
    let (machine, _, server) = start_new(&["--log-limit", "65536"]);
    let mut client = machine.client(1);
    for key in 0..20 {
        assert_eq!(client.ask(&format!("SET {key} {}", "x".repeat(9000))), "OK");
    }
    expect_backup(&machine, "1 --salvage", 1, &["another server is using"]);
    drop(KillOnDrop(server));
    let folder = PathBuf::from(machine.path(1));
    for has_lock in [true, false] {
        if !has_lock {
            fs::remove_file(folder.join("lock")).unwrap();
        }
        let before = contents(&folder);
        let paths: Vec<_> =
            before.keys().map(|it| folder.join(it)).chain([folder.clone()]).collect();
        for path in &paths {
            let times = FileTimes::new().set_accessed(UNIX_EPOCH).set_modified(UNIX_EPOCH);
            File::open(path).unwrap().set_times(times).unwrap();
        }
        expect_backup(&machine, "1", 0, &["are a majority"]);
        for path in &paths {
            let found = fs::metadata(path).unwrap();
            assert_eq!(found.mtime(), 0, "{}", path.display());
            if cfg!(target_os = "linux") {
                assert_eq!(found.atime(), 0, "{}", path.display());
            } else {
                support::skip("reading a file without changing its access time needs Linux");
            }
        }
        assert!(contents(&folder) == before);
    }
}

#[test]
fn the_writes_before_the_damage_are_saved_on_request() {
    let machine = without_snapshots(|| {
        let (machine, _, server) = start_new(&["--log-limit", "1MiB"]);
        let mut client = machine.client(1);
        for number in 1..=20 {
            assert_eq!(client.ask(&format!("RPUSH list value-{number:02}")), number.to_string());
        }
        drop(KillOnDrop(server));
        machine
    });
    let [good, bad] = ["1", "bad"].map(|name| PathBuf::from(machine.path(name)));
    copy_folder(&good, &bad);
    spoil(&bad, "value-17");
    // This file has the level that collections need.
    fs::write(bad.join("format"), "noise").unwrap();
    let damage = "bad/segment-00000001 is damaged at byte";
    expect_backup(&machine, "bad 1", 0, &[damage, "are a majority"]);
    expect_backup(&machine, "bad", 1, &[damage, "are lost", "--salvage"]);
    expect_backup(&machine, "bad --salvage", 3, &[damage, "are lost"]);
    assert!(fs::read(machine.path("file")).unwrap().starts_with(b"kvraft backup 2\n"));

    succeeds(&format!("restore {} {}", machine.path("file"), machine.path(2)), "restored");
    let new = machine.start_alone(2, &[]);
    assert!(wait_for(60, || machine.client(2).ask("LRANGE list -1 -1") == "value-16"));
    assert_eq!(machine.client(2).ask("LLEN list"), "16");
    stop(new);
}

/// Runs three servers. The third misses the writes from `value-1` to `value-5`.
fn cluster_with_a_stale_server() -> Machine {
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &["--log-limit", "1MiB"]));
    succeeds(&format!("status --wait 2m {}", machine.peers()), "");
    stop(third);
    for number in 1..=5 {
        assert!(wait_for(60, || machine.client(1).ask(&format!("SET a value-{number}")) == "OK"));
    }
    drop([first, second].map(KillOnDrop));
    machine
}

#[test]
fn a_directory_counts_for_a_majority_only_if_its_end_is_proven() {
    let machine = without_snapshots(cluster_with_a_stale_server);
    let [good, bad] = ["1", "bad"].map(|name| PathBuf::from(machine.path(name)));
    let bytes = fs::read(good.join("segment-00000001")).unwrap();
    let inside = bytes.windows(7).position(|it| it == b"value-3").unwrap();
    let between = bytes[..inside].windows(8).rposition(|it| it == &bytes[..8]).unwrap();
    let (damage, unproven) = ("bad/segment-00000001 is damaged", "bad doesn't count");
    for (length, has_synced, status, parts) in [
        (0, true, 1, [damage, "--salvage"]),
        (inside, true, 1, [damage, "--salvage"]),
        (between, false, 1, [damage, "--salvage"]),
        // A crash leaves the same files if the segment was full.
        (between, true, 1, [unproven, "not a majority"]),
        (bytes.len(), false, 1, [unproven, "not a majority"]),
    ] {
        copy_folder(&good, &bad);
        fs::write(bad.join("segment-00000001"), &bytes[..length]).unwrap();
        fs::remove_file(bad.join("synced")).unwrap();
        if has_synced {
            File::create(bad.join("synced")).unwrap();
        }
        expect_backup(&machine, "bad 3", status, &parts);
        expect_backup(&machine, "bad 2 3", 0, &["are a majority"]);
    }
    expect_backup(&machine, "3", 1, &["not a majority", "--salvage"]);
    expect_backup(&machine, "3 --salvage", 3, &["may be missing"]);
}

#[test]
fn a_later_directory_without_the_name_of_its_cluster_is_a_loss() {
    let machine = without_snapshots(cluster_with_a_stale_server);
    fs::write(machine.path(1) + "/cluster", "noise").unwrap();
    expect_backup(&machine, "1 3", 1, &["1/cluster is damaged", "name it alone", "--salvage"]);
    expect_backup(&machine, "1 3 --salvage", 3, &["3 has an earlier log"]);
    expect_backup(&machine, "1 2 3", 0, &["1/cluster is damaged", "are a majority"]);
    fs::write(machine.path(1) + "/segment-00000001", "").unwrap();
    expect_backup(&machine, "1 3", 1, &["1/segment-00000001 is damaged", "--salvage"]);
}

/// Copies the directory of a group once for each of its last entries, with a log that ends there.
/// Returns the names of the copies, the shortest first.
fn cut_copies(machine: &Machine, group: u16, entries: u64) -> Vec<String> {
    let mut names = Vec::new();
    for lacks in (0..=entries).rev() {
        let name = format!("{group}-lacks-{lacks}");
        let folder = PathBuf::from(machine.path(&name));
        copy_folder(machine.path(group).as_ref(), &folder);
        let mut journal = Journal::open(&folder, JournalOptions { segment_bytes: 4096 }).unwrap();
        journal.truncate(journal.log().end - lacks);
        journal.sync().unwrap();
        names.push(name);
    }
    names
}

fn figure(machine: &Machine, number: u16, name: &str) -> u64 {
    let info = machine.client(number).ask("INFO");
    let value = info.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap().parse().unwrap()
}

/// The keys of a slot that needs two parcels.
const MOVED: [&str; 3] = ["{foo}1", "{foo}2", "{foo}3"];

/// Checks that one group serves each slot and has its keys. Returns the position of the group that
/// has [`MOVED`].
fn check_groups(machine: &Machine) -> Option<usize> {
    let stores = load_backup(machine.path("file").as_ref());
    let groups: Vec<_> = stores.iter().map(|it| it.membership().unwrap()).collect();
    assert!(groups.iter().all(|it| it.plan() == groups[0].plan()));
    for slot in 0..SLOTS {
        assert_eq!(groups.iter().filter(|it| it.slots().get(slot).is(Phase::Serving)).count(), 1);
    }
    for (store, own) in stores.iter().zip(&groups) {
        assert!(store.values().keys().all(|key| own.slots().get(slot_of(key)).is(Phase::Serving)));
        let moved = MOVED.iter().filter(|key| store.values().get(key.as_bytes()).is_some());
        assert!(moved.count() % MOVED.len() == 0, "a slot is complete or empty");
    }
    stores.iter().position(|it| it.values().get(MOVED[0].as_bytes()).is_some())
}

#[test]
#[ignore = "long"]
fn groups_are_saved_at_every_moment_of_a_move() {
    let machine = Machine::new();
    // With a lower limit, the sender would take a snapshot when it has deleted the slot.
    let start = |number| machine.start_alone(number, &["--log-limit", "8MiB"]);
    let servers = [1, 2].map(start);
    let mut client = machine.client(1);
    connect(machine.port(2));
    succeeds(&machine.split(2, 1), "slots 8192-16383");
    assert_eq!(client.ask("SET bar 1"), "OK");
    for key in MOVED {
        assert_eq!(client.ask(&format!("SETRANGE {key} 599999 x")), "600000");
    }
    let before = [1, 2].map(|number| figure(&machine, number, "applied_index"));
    succeeds(&format!("move 12182 --to 1 --store {} --wait", machine.address(1)), "");
    let is_forgotten = || figure(&machine, 2, "used_memory") < 600_000;
    assert!(wait_for(60, is_forgotten));
    servers.into_iter().for_each(stop);
    let [receivers, senders] = [1, 2].map(|group| {
        let journal = JournalReader::open(machine.path(group).as_ref()).unwrap();
        cut_copies(&machine, group, journal.log().end - 1 - before[usize::from(group) - 1])
    });

    let mut on_its_way = None;
    for receiver in &receivers {
        for sender in &senders {
            let (status, text) = backup(&machine, &format!("{receiver} {sender} --salvage"));
            assert!(status == 0 || status == 3, "{receiver} {sender}: {text}");
            let owner = check_groups(&machine);
            assert_eq!(
                owner.is_none(),
                text.contains("slots 12182, so"),
                "{receiver} {sender}: {text}"
            );
            if status == 0 && owner == Some(1) {
                on_its_way = Some(format!("{receiver} {sender}"));
            }
        }
    }
    expect_backup(&machine, &format!("{} 2", receivers[0]), 1, &["slots 12182", "--salvage"]);
    expect_backup(&machine, "2", 1, &["no directory is of group 1", "--salvage"]);
    expect_backup(&machine, "1 --salvage", 3, &["group 2", "slots 8192-12181,12183-16383"]);
    assert_eq!(check_groups(&machine), Some(0));

    // A group of three servers, whose latest directory doesn't name its cluster.
    let [stale, unnamed] = ["stale", "unnamed"].map(|name| PathBuf::from(machine.path(name)));
    copy_folder(machine.path(&senders[0]).as_ref(), &stale);
    fs::write(stale.join("cluster"), "cluster 1\nserver 1\nservers a:1 b:1 c:1\ncomplete true\n")
        .unwrap();
    copy_folder(machine.path(2).as_ref(), &unnamed);
    fs::remove_file(unnamed.join("cluster")).unwrap();
    let named = format!("{} stale unnamed", receivers[0]);
    expect_backup(&machine, &named, 1, &["group 2: stale has an earlier log"]);
    let named = format!("{} stale", receivers[0]);
    expect_backup(&machine, &named, 1, &["group 2: these data directories are not a majority"]);

    // The receiver has the first parcel. The restored store finishes the move.
    expect_backup(&machine, &on_its_way.unwrap(), 0, &["are a majority"]);
    let folders = [3, 4].map(|number| machine.path(number)).join(" ");
    succeeds(&format!("restore {} {folders}", machine.path("file")), "group 2 restored");
    let servers = [3, 4].map(|number| machine.start_group(number, &[]));
    succeeds(&machine.split(4, 3), "12182");
    let mut client = machine.client(4);
    assert!(wait_for(60, || client.ask("DBSIZE") == "4"));
    assert_eq!([client.ask("GET bar"), client.ask("STRLEN {foo}3")], ["1", "600000"]);
    servers.into_iter().for_each(stop);
}
