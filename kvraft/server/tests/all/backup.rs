//! Tests of `kvraft backup`, `kvraft restore` and `kvraft rejoin`, with real servers.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "real servers need real time and sockets"
)]

use crate::program::{connect, converse, free_port, run, start, stop, wait_for};
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use tempfile::TempDir;

#[test]
fn a_new_cluster_begins_with_a_backup() {
    let folder = TempDir::new().unwrap();
    let path = |name: &str| folder.path().join(name);
    let text = |name: &str| path(name).to_str().unwrap().to_string();
    let port = free_port();
    let peers = [port, port + 1, port + 2].map(|it| format!("127.0.0.1:{it}")).join(",");
    let start_all = |name: &str| {
        [1, 2, 3].map(|id| start(&path(name).join(id.to_string()), ":", id, &peers, &[]))
    };
    let servers = start_all("old");
    let mut client = connect(port);
    converse(&mut client, "SET a 1\r\nAPPEND b 2\r\n", "+OK\r\n:1\r\n");
    converse(&mut client, "SET long 1 EX 5000\r\nSET short 1 EX 2\r\n", "+OK\r\n+OK\r\n");
    let follower = format!("127.0.0.1:{}", port + 2);
    let (is_done, output) = run(&["backup", &text("file"), &follower]);
    assert!(is_done, "{output}");
    converse(&mut client, "SET a later\r\n", "+OK\r\n");
    servers.into_iter().for_each(stop);

    let folders = [1, 2, 3].map(|id| text(&format!("new/{id}")));
    let restore = |file: &str| run(&["restore", file, &folders[0], &folders[1], &folders[2]]);
    let (is_done, output) = restore(&text("file"));
    assert!(is_done, "{output}");
    let servers = start_all("new");
    converse(connect(port), "MGET a b\r\nAPPEND b 3\r\n", "*2\r\n$1\r\n1\r\n$1\r\n2\r\n:2\r\n");
    // Keys go on with the time that they had left.
    converse(connect(port), "EXPIRE long 4000 GT\r\nEXPIRE long 5001 GT\r\n", ":0\r\n:1\r\n");
    assert!(wait_for(60, || {
        let (mut client, mut answer) = (connect(port), [0; 2]);
        client.write_all(b"EXISTS short\r\n").unwrap();
        client.read_exact(&mut answer).unwrap();
        answer == *b":0"
    }));
    // The old cluster may have done this write after the backup.
    converse(connect(port), "ONCE 0-7 1 SET a 1\r\n", "-UNKNOWN outcome: the servers remember");
    servers.into_iter().for_each(stop);

    let (is_done, output) = restore(&text("file"));
    assert!(!is_done && output.contains("isn't empty. Name an empty folder"), "{output}");
    fs::remove_dir_all(path("new")).unwrap();
    let mut bytes = fs::read(path("file")).unwrap();
    for at in [3, bytes.len() / 2, bytes.len() - 1] {
        bytes[at] ^= 1;
        fs::write(path("damaged"), &bytes).unwrap();
        let (is_done, output) = restore(&text("damaged"));
        assert!(!is_done && output.contains("can't restore"), "byte {at}: {output}");
        assert!(!path("new/1").exists(), "a damaged backup leaves nothing");
        bytes[at] ^= 1;
    }
}

/// Directly after an election, a leader doesn't know yet that the last acknowledged write is committed.
#[test]
fn a_backup_waits_until_a_new_leader_knows_all_writes() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let new_leader = std::thread::spawn(move || {
        let (mut socket, _) = listener.accept().unwrap();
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
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("file");
    let (is_done, output) = run(&["backup", file.to_str().unwrap(), &address]);
    assert!(is_done, "{output}");
    assert_eq!(new_leader.join().unwrap(), [6], "the backup contains the state up to this entry");
}

/// If there is an election in the wrong moment, no server remembers what the old folder had acknowledged.
#[test]
fn an_old_copy_of_a_folder_is_refused() {
    assert!((0..5).any(|_| refuses_old_copy()));
}

fn refuses_old_copy() -> bool {
    let folder = TempDir::new().unwrap();
    let port = free_port();
    let peers = [port, port + 1, port + 2].map(|it| format!("127.0.0.1:{it}")).join(",");
    let data = [1, 2, 3].map(|id| folder.path().join(id.to_string()));
    let start = |id: u16| start(&data[usize::from(id) - 1], ":", id, &peers, &[]);
    // On a busy machine, an election may take longer than a client waits for it.
    let write = || {
        let is_stored = || {
            let (mut client, mut answer) = (connect(port), [0; 5]);
            client.write_all(b"SET a 1\r\n").unwrap();
            client.read_exact(&mut answer).unwrap();
            answer == *b"+OK\r\n"
        };
        assert!((0..20).any(|_| is_stored()));
    };
    let [first, second, third] = [1, 2, 3].map(start);
    write();
    stop(third);
    let copy = folder.path().join("copy");
    fs::create_dir(&copy).unwrap();
    for file in fs::read_dir(&data[2]).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    let third = start(3);
    // When the second server is down, only the third can have acknowledged this.
    stop(second);
    write();
    let second = start(2);
    let has_all = || {
        let (_, status) = run(&["status", &peers]);
        let lags = status.lines().skip(1).map(|line| line.split_whitespace().nth(5) == Some("0"));
        lags.filter(|has_all| *has_all).count() == 3
    };
    wait_for(60, has_all);
    stop(third);
    fs::remove_dir_all(&data[2]).unwrap();
    fs::rename(copy, &data[2]).unwrap();
    let mut old = start(3);
    let is_refused = wait_for(60, || old.try_wait().unwrap().is_some());
    if is_refused {
        let log = fs::read_to_string(data[2].join("log")).unwrap();
        assert!(log.contains("an old copy of it"), "{log}");
    } else {
        stop(old);
    }
    stop(first);
    stop(second);
    is_refused
}

#[test]
fn a_server_that_has_lost_its_folder_takes_part_again() {
    let folder = TempDir::new().unwrap();
    let port = free_port();
    let peers = [port, port + 1, port + 2].map(|it| format!("127.0.0.1:{it}")).join(",");
    let data = [1, 2, 3].map(|id| folder.path().join(id.to_string()));
    let start = |id: u16| start(&data[usize::from(id) - 1], ":", id, &peers, &[]);
    let [first, second, lost] = [1, 2, 3].map(start);
    converse(connect(port), "SET a 1\r\n", "+OK\r\n");
    stop(lost);
    let old = folder.path().join("old");
    fs::rename(&data[2], &old).unwrap();

    let mut empty = start(3);
    let _input = empty.stdin.take(); // Its end would stop the server.
    assert!(!empty.wait().unwrap().success());
    let log = fs::read_to_string(data[2].join("log")).unwrap();
    let command = format!("run 'kvraft rejoin {}'", data[2].display());
    assert!(log.contains(&command), "{log}");
    let rejoin = || run(&["rejoin", data[2].to_str().unwrap()]);
    assert!(!rejoin().0, "the folder isn't empty");
    fs::remove_dir_all(&data[2]).unwrap();
    fs::create_dir(&data[2]).unwrap(); // A mount point can't be deleted.
    let (is_done, output) = rejoin();
    assert!(is_done, "{output}");
    let back = start(3);
    let mut status = String::new();
    wait_for(60, || {
        status = run(&["status", &peers]).1;
        status.matches("follower").count() == 2
    });
    assert_eq!(status.matches("follower").count(), 2, "{status}");
    // Now the cluster needs it.
    stop(second);
    converse(connect(port + 2), "APPEND a 2\r\nGET a\r\n", ":2\r\n$2\r\n12\r\n");
    stop(back);

    // Its disk works again.
    fs::remove_dir_all(&data[2]).unwrap();
    fs::rename(&old, &data[2]).unwrap();
    let mut old = start(3);
    let _input = old.stdin.take();
    assert!(!old.wait().unwrap().success());
    let log = fs::read_to_string(data[2].join("log")).unwrap();
    assert!(log.contains("is an old folder of this server"), "{log}");
    stop(first);
}
