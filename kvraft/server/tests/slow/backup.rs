//! Tests of `kvraft backup`, `kvraft restore` and `kvraft rejoin`, with real servers.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "the servers are real")]

mod damage;
mod deadlines;
mod deleted;
mod directories;
mod folders;
mod limits;
mod one_database;
mod relayed;
mod schedule;
mod strangers;

use crate::machine::{
    Machine, connect, converse, exchange, fails, run, start, start_new, stop, succeeds, wait_for,
};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use support::deadline;

/// `restore` and `rejoin` don't know the `--log-limit` of the server, whose disk may be small.
#[test]
fn restore_and_rejoin_preallocate_little_space_for_the_log() {
    let (machine, _, server) = start_new(&[]);
    let [file, restored, rejoining] = ["file", "restored", "rejoining"].map(|it| machine.path(it));
    machine.client(1).expect(&[("SET a 1", "OK")]);
    succeeds(&format!("backup {file} {}", machine.address(1)), "");
    stop(server);
    succeeds(&format!("restore {file} {restored}"), "");
    succeeds(&format!("rejoin {rejoining}"), "");
    for folder in [restored, rejoining] {
        let files = fs::read_dir(&folder).unwrap();
        let bytes: u64 = files.map(|it| it.unwrap().metadata().unwrap().len()).sum();
        assert!(bytes < 10 << 20, "{folder} has {bytes} bytes");
    }
}

#[test]
#[ignore = "long"]
fn a_new_cluster_begins_with_a_backup() {
    let machine = Machine::new();
    let (port, file) = (machine.port(1), machine.path("file"));
    let servers = [1, 2, 3].map(|id| machine.start(id, &[]));
    let mut client = connect(port);
    converse(&mut client, "SET a 1\r\nAPPEND b 2\r\n", "+OK\r\n:1\r\n");
    converse(&mut client, "SET long 1 EX 5000\r\nSET short 1 EX 2\r\n", "+OK\r\n+OK\r\n");
    let follower = machine.address(3);
    succeeds(&format!("backup {file} {follower}"), "");
    converse(&mut client, "SET a later\r\n", "+OK\r\n");
    servers.into_iter().for_each(stop);

    let folder = |id: u16| format!("{}/{id}", machine.path("new"));
    let restore = |file: &str| format!("restore {file} {}", [1, 2, 3].map(folder).join(" "));
    succeeds(&restore(&file), "");
    let servers = [1, 2, 3].map(|id| start(folder(id).as_ref(), ":", id, &machine.peers(), &[]));
    assert!(wait_for(60, || machine.client(1).ask("GET a") == "1"));
    converse(connect(port), "MGET a b\r\nAPPEND b 3\r\n", "*2\r\n$1\r\n1\r\n$1\r\n2\r\n:2\r\n");
    // Keys keep their deadlines.
    converse(connect(port), "EXPIRE long 4000 GT\r\nEXPIRE long 5001 GT\r\n", ":0\r\n:1\r\n");
    assert!(wait_for(60, || exchange(connect(port), "EXISTS short\r\n", 2).unwrap() == b":0"));
    // The old cluster may have done this write after the backup.
    converse(connect(port), "ONCE 0-7 1 SET a 1\r\n", "-UNKNOWN outcome: the servers remember");
    // This value doesn't fit into the segment that `restore` has made.
    let set = format!("*3\r\n$3\r\nSET\r\n$1\r\nc\r\n$5000000\r\n{}", "x".repeat(5_000_000));
    assert!(wait_for(60, || machine.client(1).ask(&set) == "OK"));
    servers.into_iter().for_each(stop);

    fails(&restore(&file), "isn't empty. Name an empty directory");
    fs::remove_dir_all(machine.path("new")).unwrap();
    let mut bytes = fs::read(&file).unwrap();
    for at in [3, bytes.len() / 2, bytes.len() - 1] {
        bytes[at] ^= 1;
        let damaged = format!("{file}-damaged-at-{at}");
        fs::write(&damaged, &bytes).unwrap();
        fails(&restore(&damaged), "can't restore");
        assert!(!Path::new(&folder(1)).exists(), "a damaged backup leaves nothing");
        bytes[at] ^= 1;
    }
}

/// Plays a new leader, which replaces its snapshot during the first downloads. Returns its address,
/// and in the end the last entry of each snapshot that it has sent.
fn play_new_leader(mut replacements: u32) -> (String, std::thread::JoinHandle<Vec<u32>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let new_leader = std::thread::spawn(move || {
        let mut socket = deadline::socket(deadline::run(move || listener.accept().unwrap().0));
        let (mut commit_index, mut snapshot_index) = (5, 5);
        let mut saved = Vec::new();
        for line in BufReader::new(socket.try_clone().unwrap()).lines() {
            let answer = match line.unwrap().as_str() {
                "INFO" => {
                    let info = format!(
                        "server_id:1\r\nleader_id:1\r\nterm:2\r\ncommit_index:{commit_index}\r\n\
                         applied_index:{commit_index}\r\nsnapshot_index:{snapshot_index}\r\n\
                         snapshot_id:{snapshot_index}\r\nsnapshot_parts:1\r\n"
                    );
                    format!("${}\r\n{info}\r\n", info.len())
                }
                "DBSIZE" => {
                    commit_index = 6;
                    ":1\r\n".into()
                }
                "BGSAVE" => {
                    snapshot_index = commit_index;
                    "+OK\r\n".into()
                }
                "SNAPSHOTPART" if replacements > 0 => {
                    replacements -= 1;
                    snapshot_index += 1;
                    "$-1\r\n".into()
                }
                "SNAPSHOTPART" => {
                    saved.push(snapshot_index);
                    "$1\r\nx\r\n".into()
                }
                _ => continue,
            };
            socket.write_all(answer.as_bytes()).unwrap();
        }
        saved
    });
    (address, new_leader)
}

#[test]
fn a_download_that_writes_outrun_says_so_and_gives_up() {
    let machine = Machine::new();
    let backup = |losses| format!("backup {} {}", machine.path("file"), play_new_leader(losses).0);
    fails(&backup(3), "clients write faster than the snapshot is downloaded");
    succeeds(&backup(2), "during download 2 of 3");
}

#[test]
fn the_files_of_redis_are_named() {
    let machine = Machine::new();
    let file = machine.path("dump");
    for (start, kind) in [("REDIS0011", "an RDB file"), ("*2\r\n$6\r\nSELECT", "append-only")] {
        fs::write(&file, format!("{start:40}")).unwrap();
        fails(&format!("restore {file} {}", machine.path(1)), kind);
        fails(&format!("verify {file}"), "'kvraft import'");
    }
}

/// Directly after an election, a leader doesn't know yet that the last acknowledged write is
/// committed.
#[test]
fn a_backup_waits_until_a_new_leader_knows_all_writes() {
    let (address, new_leader) = play_new_leader(0);
    let folder = tempfile::tempdir().unwrap();
    succeeds(&format!("backup {}/file {address}", folder.path().display()), "");
    assert_eq!(new_leader.join().unwrap(), [6], "the backup contains the state up to this entry");
}

/// If there is an election in the wrong moment, no server remembers what the old folder had acknowledged.
#[test]
fn an_old_copy_of_a_folder_is_refused() {
    assert!((0..5).any(|_| refuses_old_copy()));
}

fn refuses_old_copy() -> bool {
    let machine = Machine::new();
    let (port, data) = (machine.port(1), machine.path(3));
    let start = |id| machine.start(id, &[]);
    // On a busy machine, an election may take longer than a client waits for it.
    let is_stored = || exchange(connect(port), "SET a 1\r\n", 5).unwrap() == b"+OK\r\n";
    let write = || assert!((0..20).any(|_| is_stored()));
    let [first, second, third] = [1, 2, 3].map(start);
    write();
    stop(third);
    let copy = machine.0.path().join("copy");
    fs::create_dir(&copy).unwrap();
    for file in fs::read_dir(&data).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    let third = start(3);
    // When the second server is down, only the third can have acknowledged this.
    stop(second);
    write();
    let second = start(2);
    let has_all = || {
        let (_, status) = run(&format!("status {}", machine.peers()));
        let lags = status.lines().skip(1).map(|line| line.split_whitespace().nth(5) == Some("0"));
        lags.filter(|has_all| *has_all).count() == 3
    };
    wait_for(60, has_all);
    stop(third);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(copy, &data).unwrap();
    let mut old = start(3);
    let is_refused = wait_for(60, || old.try_wait().unwrap().is_some());
    if is_refused {
        let log = machine.log(3);
        assert!(log.contains("an old copy of it"), "{log}");
    } else {
        stop(old);
    }
    stop(first);
    stop(second);
    is_refused
}

#[test]
#[ignore = "long"]
fn a_server_that_has_lost_its_folder_takes_part_again() {
    let machine = Machine::new();
    let (port, data) = (machine.port(1), machine.path(3));
    let start = |id| machine.start(id, &[]);
    let [first, second, lost] = [1, 2, 3].map(start);
    converse(connect(port), "SET a 1\r\n", "+OK\r\n");
    stop(lost);
    let old = machine.path("old");
    fs::rename(&data, &old).unwrap();

    let rejoin = format!("rejoin {data}");
    machine.expect_failure(3, start(3), &format!("run 'kvraft {rejoin}'"));
    fails(&format!("rejoin {old}"), "isn't empty");
    succeeds(&rejoin, "");
    let back = start(3);
    let mut status = String::new();
    wait_for(60, || {
        status = run(&format!("status {}", machine.peers())).1;
        status.matches("follower").count() == 2
    });
    assert_eq!(status.matches("follower").count(), 2, "{status}");
    // Now the cluster needs it.
    stop(second);
    converse(connect(port + 2), "APPEND a 2\r\nGET a\r\n", ":2\r\n$2\r\n12\r\n");
    stop(back);

    // Its disk works again.
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&old, &data).unwrap();
    machine.expect_failure(3, start(3), "is an old directory of this server");
    stop(first);
}
