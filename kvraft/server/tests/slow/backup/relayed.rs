//! Restores through a relay that makes a server seem older, or short of disk space.

use crate::groups::expect_soon;
use crate::machine::{KillOnDrop, Machine, fails, succeeds};
use kvraft_host::resp::ErrorReply;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

type Words = Vec<Vec<u8>>;

fn read_length(input: &mut impl BufRead) -> io::Result<usize> {
    let mut line = String::new();
    input.read_line(&mut line)?;
    line.trim().trim_start_matches(['*', '$']).parse().map_err(io::Error::other)
}

fn relay_commands(
    client: TcpStream,
    mut server: &TcpStream,
    mut rewrite: impl FnMut(&mut Words),
) -> io::Result<()> {
    let mut input = BufReader::new(client);
    while input.fill_buf()?.starts_with(b"*") {
        let mut words = Words::new();
        for _ in 0..read_length(&mut input)? {
            let mut word = vec![0; read_length(&mut input)?];
            input.read_exact(&mut word)?;
            input.read_exact(&mut [0; 2])?;
            words.push(word);
        }
        rewrite(&mut words);
        let mut command = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            command.extend([format!("${}\r\n", word.len()).as_bytes(), &word, b"\r\n"].concat());
        }
        server.write_all(&command)?;
    }
    io::copy(&mut input, &mut server).map(drop)
}

/// Starts a relay, and returns the command line that restores through it. Each connection has its
/// own copy of `rewrite`.
fn restore_through(
    machine: &Machine,
    rewrite: impl FnMut(&mut Words) + Clone + Send + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (relay, address) = (listener.local_addr().unwrap(), machine.address(1));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (server, rewrite) = (TcpStream::connect(&address).unwrap(), rewrite.clone());
            let (mut from, mut to) = (server.try_clone().unwrap(), client.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut to));
            thread::spawn(move || {
                let _ = relay_commands(client, &server, rewrite);
                server.shutdown(Shutdown::Both)
            });
        }
    });
    format!("restore {} --cluster {relay} --database 0 --replace", machine.path("file"))
}

/// Fills most of a server's `--max-data` with a string and a list, and backs it up.
fn backed_up_server() -> (Machine, KillOnDrop) {
    let machine = Machine::new();
    let server = KillOnDrop(machine.start_alone(1, &["--max-data=30KB"]));
    expect_soon(machine.port(1), "SETRANGE a 20000 x", "20001");
    machine.client(1).expect(&[("RPUSH jobs a b", "2")]);
    succeeds(&format!("backup {} {}", machine.path("file"), machine.address(1)), "");
    (machine, server)
}

fn answer_info(info: String) -> impl FnMut(&mut Words) + Clone {
    move |words| {
        if words[0] == b"INFO" {
            *words = vec!["ECHO".into(), info.clone().into()];
        }
    }
}

/// Refuses each write of a key this many times.
fn refuse_writes(times: usize) -> impl FnMut(&mut Words) + Clone {
    let mut refusals = 0;
    move |words| {
        let start = if words[0] == b"ONCE" { 3 } else { 0 };
        let writes_key = words[0] == b"SET" || (start > 0 && words[start] == b"EVAL");
        if writes_key && refusals < times {
            refusals += 1;
            // The script writes, so that a session repeats its error for the same number.
            let script = "redis.call('SET', 'x', 1) redis.call('DEL', 'x') return {err = ARGV[1]}";
            words.truncate(start);
            words.extend(["EVAL", script, "0", ErrorReply::DiskFull.text()].map(Vec::from));
        } else if writes_key {
            refusals = 0;
        }
    }
}

#[test]
fn a_copy_waits_for_the_disks_but_not_for_ever() {
    let (machine, _server) = backed_up_server();
    let restore = restore_through(&machine, refuse_writes(2));
    succeeds(&format!("{restore} --wait 5m"), "keys copied: 2");
    machine.client(1).expect(&[("STRLEN a", "20001"), ("LLEN jobs", "2")]);
    let restore = restore_through(&machine, refuse_writes(usize::MAX));
    fails(&format!("{restore} --wait 1s"), "the disks of the servers are nearly full");
}

#[test]
fn nothing_is_deleted_if_the_disk_is_too_small_for_the_growth() {
    let (machine, _server) = backed_up_server();
    let mut client = machine.client(1);
    client.expect(&[("SET a today", "OK")]);
    let info = client.ask("INFO").replace("disk_free_bytes:", "disk_free_bytes:40000\r\nreal:");
    fails(&restore_through(&machine, answer_info(info)), "has 40000 bytes to spare");
    client.expect(&[("GET a", "today")]);
}

#[test]
fn the_replaced_keys_make_room_also_if_the_server_does_not_tell_their_size() {
    let (machine, _server) = backed_up_server();
    let mut info = machine.client(1).ask("INFO");
    // Without the members, only the relay is asked.
    for field in ["database0:", "disk_free_bytes:", "members:"] {
        info = info.replace(field, "unknown:");
    }
    succeeds(&restore_through(&machine, answer_info(info)), "keys copied: 2");
}
