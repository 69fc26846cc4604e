//! Replays the replies that Redis 7.2 gave to `kvraft/server/redis/tests/compare.py`, on a real
//! server.

mod notation;
mod reply;

use crate::answers::command;
use crate::machine::{Client, DEFAULT_LOG_LIMIT, connect, start_new, stop};
use notation::{Case, Expected, Step};
use reply::matches;
use std::collections::BTreeSet;
use std::io::{BufReader, Write};
use support::resp::Reply;

const RECORDING: &str = include_str!("../../redis/tests/replies.txt");

/// Commands that can't be compared with Redis: the name, why, and the test file that runs it.
const NOT_COMPARED: &[(&str, &str, &str)] = &[
    ("session", "Redis doesn't have it", "scripts/once.txt"),
    ("once", "Redis doesn't have it", "scripts/once.txt"),
    ("onceat", "Redis doesn't have it", "all/clerk.rs"),
    ("routes", "Redis doesn't have it", "all/clerk.rs"),
    ("client|capa", "Redis doesn't have it", "all/clerk.rs"),
    ("members", "Redis doesn't have it", "all/members.rs"),
    ("grouplink", "Redis doesn't have it", "all/groups.rs"),
    ("snapshotpart", "Redis doesn't have it", "all/backup.rs"),
    ("backupdone", "Redis doesn't have it", "all/backup/schedule.rs"),
    ("databases", "Redis doesn't have it", "all/databases.rs"),
    ("databases|enable", "Redis doesn't have it", "all/databases.rs"),
    ("sentinel", "only a Sentinel has it", "all/sentinel.rs"),
    ("bgsave", "the reply names a snapshot", "all/backup.rs"),
    ("cluster", "a single Redis refuses it", "all/groups.rs"),
    ("script|kill", "it needs a second client", "all/script_kill.rs"),
    ("xgroup|help", "the text is our own", "all/types.rs"),
    ("xinfo|help", "the text is our own", "all/types.rs"),
];

#[test]
fn the_server_gives_the_recorded_replies_of_redis() {
    let (_machine, port, server) = start_new(&[DEFAULT_LOG_LIMIT]);
    let cases = notation::parse(RECORDING);
    let differences: Vec<String> = cases.iter().filter_map(|it| replay(it, port).err()).collect();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    stop(server);
}

/// Sends a case as one pipeline. Returns the first difference, since later ones may follow from it.
fn replay(case: &Case, port: u16) -> Result<(), String> {
    let mut pipeline = Vec::new();
    for step in &case.steps {
        let words: Vec<&[u8]> = step.words.iter().map(Vec::as_slice).collect();
        pipeline.extend(command(&words));
    }
    let socket = connect(port);
    // A server stops reading if its replies aren't read, so another thread writes.
    let replies: Vec<Reply> = std::thread::scope(|scope| {
        scope.spawn(|| (&socket).write_all(&pipeline).unwrap());
        let mut input = BufReader::new(&socket);
        let read = |step| Reply::read(&mut input).unwrap_or_else(|why| panic!("{step}\n  {why}"));
        case.steps.iter().map(read).collect()
    });
    for (step, reply) in case.steps.iter().zip(replies) {
        if !matches(&reply, &step.expected) {
            return Err(format!("{step}\n  but the server replies {:.500}", reply.to_string()));
        }
    }
    Ok(())
}

#[test]
fn every_command_has_a_recorded_reply() {
    let (_machine, port, server) = start_new(&[]);
    let list = Client::new(port).ask("COMMAND LIST");
    stop(server);
    let commands: BTreeSet<&str> = list.split(' ').collect();
    let recorded = successful_commands(&notation::parse(RECORDING));

    let mut missing: BTreeSet<&str> =
        commands.iter().copied().filter(|name| !recorded.contains(*name)).collect();
    missing.retain(|name| !name.starts_with("sentinel|"));
    for (name, why, test) in NOT_COMPARED {
        assert!(missing.remove(name), "remove {name} from NOT_COMPARED ({why}; see {test})");
    }
    assert!(
        missing.is_empty(),
        "kvraft/server/redis/tests/replies.txt has no successful reply to {missing:?}. Add a template to \
         commands.txt in that folder, or the command to conversations.txt. Then record again, with \
         Redis 7.2:\n\n    python3 kvraft/server/redis/tests/compare.py --record REDIS_SERVER\n\n\
         If Redis has no such command, write a test for it, and add it to NOT_COMPARED."
    );
}

/// Returns the commands that got a reply other than an error, named as by `COMMAND LIST`.
fn successful_commands(cases: &[Case]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for Step { words, expected, .. } in cases.iter().flat_map(|case| &case.steps) {
        let is_queued = matches!(expected, Expected::Text(b'+', text) if text == b"QUEUED");
        if is_queued || matches!(expected, Expected::Text(b'-', _)) {
            continue;
        }
        let name = String::from_utf8_lossy(&words[0]);
        if let Some(subcommand) = words.get(1) {
            names.insert(format!("{name}|{}", String::from_utf8_lossy(subcommand)));
        }
        names.insert(name.into_owned());
    }
    names
}

#[test]
fn the_notation_accepts_only_what_it_describes() {
    for (notation, accepted, refused) in [
        ("$a", "$1 a", "+a"),
        ("$\"\\x2Ae\\{3}\"", "$4 *eee", "$3 *ee"),
        ("$", "$0 ", "$-1"),
        ("$(nil)", "$-1", "*-1"),
        ("$(any)", "$1 a", "$-1"),
        ("$(0.1)", "$4 1e-1", "$3 0.2"),
        (":(1..)", ":7", ":0"),
        (":(0..5)", ":5", ":6"),
        ("*[ :1 :2 ]", "*2 :1 :2", "*2 :2 :1"),
        ("*[ :1 ]", "*1 :1", "*2 :1 :1"),
        ("~{ :1 :1 :2 }", "~3 :2 :1 :1", "~3 :2 :2 :1"),
        ("%{{ :1 :2 :3 :4 }}", "%2 :3 :4 :1 :2", "%2 :1 :4 :3 :2"),
    ] {
        let line = format!("\n\nget => {notation}");
        let step = &notation::parse(&line)[0].steps[0];
        for (lines, is_expected) in [(accepted, true), (refused, false)] {
            let bytes = lines.replace(' ', "\r\n") + "\r\n";
            let reply = Reply::read(&mut bytes.as_bytes()).unwrap();
            assert_eq!(matches(&reply, &step.expected), is_expected, "{notation} and {lines}");
        }
    }
}
