//! Compares the server with Redis, answer by answer, if `redis-server` is installed.

use crate::answers::{command, read, show};
use crate::info::LINES;
use crate::machine::KillOnDrop;
use crate::server::Server;
use kvraft_server::Protocol;
use labrpc::Rng;
use std::collections::BTreeSet;
use std::io::{BufReader, Write};
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};
use support::{deadline, or_skip};

/// What must be the same where an answer differs from that of Redis.
#[derive(Clone, Copy, PartialEq)]
enum Same {
    Nothing,
    /// Everything but numbers.
    Shape,
    /// The elements, in any order.
    Elements,
}
use Same::{Elements, Nothing, Shape};

/// The commands whose answers differ from those of Redis 7.2, and why.
const DIFFERENCES: &[(&str, Same, &str)] = &[
    ("session", Nothing, "Redis doesn't have it"),
    ("once", Nothing, "Redis doesn't have it"),
    ("onceat", Nothing, "Redis doesn't have it"),
    ("routes", Nothing, "Redis doesn't have it"),
    ("client capa", Nothing, "Redis doesn't have it"),
    ("members", Nothing, "Redis doesn't have it"),
    ("snapshotpart", Nothing, "Redis doesn't have it"),
    ("backupdone", Nothing, "Redis doesn't have it"),
    ("grouplink", Nothing, "Redis doesn't have it"),
    ("databases", Nothing, "Redis doesn't have it"),
    ("sentinel", Nothing, "Redis has it only as a Sentinel"),
    ("slowlog", Nothing, "each server has its own slow commands, and the error names subcommands"),
    ("cluster", Nothing, "the server knows the slots of keys, and says why clients need no more"),
    ("scan", Elements, "the store has an order, and Redis has none"),
    ("scan 1", Nothing, "the server refuses cursors that it hasn't given"),
    ("hello", Shape, "each connection has a number, and each program a version"),
    ("\"exec\"", Shape, "these transactions have a HELLO"),
    ("client id", Shape, "each connection has a number"),
    ("role", Shape, "the server counts writes, and Redis bytes"),
    ("config get", Elements, "Redis has no order here"),
    ("info", Nothing, "the figures are different ones"),
    ("bgsave", Nothing, "only a server with a disk can save"),
    ("command", Nothing, "the server has fewer commands, and describes them with fewer words"),
    ("client foo", Nothing, "the error names the subcommands"),
    ("client info", Nothing, "the server says less about a connection"),
    ("client list", Nothing, "the server says less about connections"),
    ("eval", Nothing, "the server runs only the scripts of lock libraries"),
    ("script load", Nothing, "the server runs only the scripts of lock libraries"),
    ("incrbyfloat rounded", Nothing, "Redis computes with 80 bits, and the store with 64"),
    ("incrbyfloat hex", Nothing, "the store reads only decimal numbers"),
    (
        "getex nothing",
        Nothing,
        "the server checks the time before it knows whether the key has a value",
    ),
    ("keys", Elements, "the store has an order, and Redis has none"),
    ("config foo", Nothing, "the error names the subcommands"),
    (
        "getdel queued",
        Nothing,
        "in a transaction, the store could delete a value that it can't return",
    ),
];

/// The commands that Redis has only since version 7.2.
const NEW: &[&str] = &["client setinfo", "client no-touch"];

/// A part of an error in Redis 7.0, and in 7.2.
const CHANGED: (&str, &str) = ("the HELLO AUTH", "the HELLO <proto> AUTH");

/// Commands for both servers. After an empty line, the next ones go to a new connection and an empty store.
const CASES: &str = include_str!("redis/cases.txt");

/// The same if clients need the password `secret`.
const LOGIN: &str = include_str!("redis/login.txt");

/// A Redis server with its own folder and socket.
struct Redis {
    _process: KillOnDrop,
    folder: tempfile::TempDir,
    /// The answer to `HELLO`.
    version: String,
}

impl Redis {
    /// Fails unless Redis 7.0 or 7.2 is installed.
    fn start() -> Result<Self, String> {
        let folder = tempfile::tempdir().unwrap();
        let process = Command::new("redis-server")
            .args(["--port", "0", "--unixsocket", "socket", "--databases", "1", "--save", ""])
            .args(["--appendfsync", "always", "--proto-max-bulk-len", "8388608"])
            .current_dir(folder.path())
            .stdout(Stdio::null())
            .spawn();
        let found = process.map(|process| {
            let mut redis = Self { _process: KillOnDrop(process), folder, version: String::new() };
            redis.version = redis.connect().ask(b"HELLO\r\n");
            redis
        });
        let version = found.as_ref().map_or_else(ToString::to_string, |it| it.version.clone());
        let is_known = ["7.0.", "7.2."]
            .iter()
            .any(|it| version.contains(&format!("\"redis\", \"version\", \"{it}")));
        if !is_known {
            return Err(format!("there is no redis-server 7.0 or 7.2 ({version})"));
        }
        found.map_err(|error| error.to_string())
    }

    fn connect(&self) -> Connection {
        let path = self.folder.path().join("socket");
        let socket = deadline::until_some(|| UnixStream::connect(&path).ok());
        socket.set_read_timeout(Some(deadline::LIMIT)).unwrap();
        Connection(BufReader::new(socket))
    }
}

struct Connection(BufReader<UnixStream>);

impl Connection {
    fn ask(&mut self, command: &[u8]) -> String {
        self.0.get_mut().write_all(command).unwrap();
        read(&mut self.0)
    }
}

/// Both servers, with a connection to each.
struct Pair<'a> {
    redis: &'a Redis,
    theirs: Connection,
    ours: Server,
    /// The names of the differences that were seen.
    differences: &'a mut BTreeSet<&'static str>,
}

impl<'a> Pair<'a> {
    fn new(redis: &'a Redis, differences: &'a mut BTreeSet<&'static str>) -> Self {
        let mut theirs = redis.connect();
        theirs.ask(b"FLUSHALL\r\n");
        Self { redis, theirs, ours: Server::new(None), differences }
    }

    /// Sends lines to both servers.
    fn compare_lines<'b>(&mut self, lines: impl IntoIterator<Item = &'b str>) {
        for line in lines.into_iter().filter(|line| !line.is_empty()) {
            self.compare(&line.to_lowercase(), format!("{line}\r\n").as_bytes());
        }
    }

    /// Sends a command to both servers. `name` is its text in lower case.
    fn compare(&mut self, name: &str, command: &[u8]) {
        self.ours.client.receive(command);
        let ours = show(&self.ours.run(|_| ())).concat();
        let theirs = self.theirs.ask(command).replace(CHANGED.0, CHANGED.1);
        let is_old = self.redis.version.contains("\"7.0.");
        if ours == theirs || is_old && NEW.iter().any(|it| name.starts_with(it)) {
            return;
        }
        let known = DIFFERENCES.iter().rfind(|(prefix, ..)| name.starts_with(prefix));
        let is_allowed = known.is_some_and(|&(_, same, _)| match same {
            Nothing => true,
            Shape => shape(&ours) == shape(&theirs),
            Elements => elements(&ours) == elements(&theirs),
        });
        assert!(is_allowed, "{name}\n  Redis: {theirs}\n  here:  {ours}");
        self.differences.extend(known.map(|it| it.0));
    }
}

fn shape(answer: &str) -> String {
    answer.replace(|it: char| it.is_ascii_digit() || it == '.', "")
}

fn elements(answer: &str) -> Vec<&str> {
    let mut elements: Vec<&str> =
        answer.split(", ").map(|it| it.trim_matches(['*', '%', '[', ']'])).collect();
    elements.sort_unstable();
    elements
}

#[test]
#[ignore = "long"]
fn the_server_answers_like_redis() {
    let redis = or_skip!(Redis::start());
    let mut client = redis.connect();
    client.ask(b"SET a 1\r\n");
    let info = client.ask(b"INFO\r\n");
    for line in LINES {
        assert!(info.contains(&format!("\\r\\n{line}\\r\\n")), "{line} isn't in {info}");
    }
    compare_cases(&redis);
    compare_random_commands(&redis);
    let mut client = redis.connect();
    client.ask(b"FLUSHALL\r\n");
    client.ask(b"CONFIG SET requirepass secret\r\n");
    let (theirs, ours) = (redis.connect(), Server::new(Some("secret")));
    let differences = &mut BTreeSet::new();
    Pair { redis: &redis, theirs, ours, differences }.compare_lines(LOGIN.lines());
}

fn compare_cases(redis: &Redis) {
    let mut differences = BTreeSet::new();
    for protocol in ["HELLO 2", "HELLO 3"] {
        for case in CASES.split("\n\n") {
            let mut pair = Pair::new(redis, &mut differences);
            pair.compare_lines([protocol].into_iter().chain(case.lines()));
        }
    }
    for &(name, same, why) in DIFFERENCES {
        // Redis may happen to have the same order.
        let is_seen = same == Elements || differences.contains(name);
        assert!(is_seen, "no difference in '{name}', although {why}");
    }

    let cases = CASES.to_lowercase();
    for name in elements(&Server::new(None).ask("COMMAND LIST")) {
        let name = name.trim_matches('"').replace('|', " ");
        let is_tested =
            cases.lines().any(|line| line == name || line.starts_with(&format!("{name} ")));
        assert!(is_tested, "no case has the command {name}");
    }
}

/// Names of commands, each with its usual number of arguments.
const NAMES: &[(&str, u64)] = &[
    ("get", 1),
    ("Set", 2),
    ("set", 3),
    ("set", 4),
    ("append", 2),
    ("del", 2),
    ("UNLINK", 1),
    ("incr", 1),
    ("incrby", 2),
    ("decr", 1),
    ("decrby", 2),
    ("mget", 3),
    ("mset", 4),
    ("exists", 2),
    ("setnx", 2),
    ("getset", 2),
    ("getdel", 1),
    ("strlen", 1),
    ("getrange", 3),
    ("setrange", 3),
    ("msetnx", 4),
    ("persist", 1),
    ("getex", 1),
    ("ttl", 1),
    ("type", 1),
    ("dbsize", 0),
    ("echo", 1),
    ("multi", 0),
    ("exec", 0),
    ("exec", 0),
    ("discard", 0),
];

const WORDS: &[&[u8]] = &[
    b"a",
    b"a",
    b"b",
    b"b",
    b"c",
    b"",
    b"0",
    b"1",
    b"-5",
    b"07",
    b"9223372036854775807",
    b"NX",
    b"xx",
    b"get",
    b"KeepTTL",
    b"\0\r\n\xff",
];

fn compare_random_commands(redis: &Redis) {
    let mut rng = Rng::new(1);
    for _ in 0..100 {
        let mut differences = BTreeSet::new();
        let mut pair = Pair::new(redis, &mut differences);
        let mut is_queued = false;
        for _ in 0..200 {
            let &(name, count) = rng.pick(NAMES).unwrap();
            let count = if rng.chance(1, 10) { rng.below(5) } else { count };
            if name == "getdel" && is_queued {
                continue;
            }
            let mut words = vec![name.as_bytes()];
            words.extend((0..count).map(|_| *rng.pick(WORDS).unwrap()));
            pair.compare(&words.join(&b' ').escape_ascii().to_string(), &command(&words));
            is_queued = match name {
                "multi" => is_queued || count == 0,
                "discard" => is_queued && count > 0,
                _ => is_queued && name != "exec",
            };
        }
    }
}
