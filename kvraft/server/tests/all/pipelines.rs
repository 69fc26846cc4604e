//! Pipelines of any shape: how many rounds they take, and that sharing a round makes no difference to a command.

use crate::answers::show;
use kvraft::rsm::Outcome;
use kvraft_engine::Hosted;
use kvraft_host::HostInfo;
use kvraft_redis::{Connection, Shared};
use kvraft_server::{NoAnswer, NodeInfo, Protocol};
use kvraft_store::{Command, Failure, MAX_VALUE, Store};
use labgob::Bytes;
use labrpc::Rng;
use std::collections::BTreeSet;
use std::time::Duration;

/// A client, and a leader that refuses what a real one would.
struct Server {
    client: Connection,
    store: Store,
    is_disk_full: bool,
    level: u16,
    rounds: Vec<Command>,
}

struct Node<'a>(&'a Store, u16);

impl NodeInfo for Node<'_> {
    fn info(&self, _: Option<&str>) -> String {
        String::new()
    }

    fn writes(&self) -> Option<u64> {
        Some(0)
    }

    fn level(&self) -> u16 {
        self.1
    }

    fn host(&self) -> &dyn HostInfo {
        self
    }
}

impl HostInfo for Node<'_> {
    fn random_key(&self, database: u8, rng: &mut Rng) -> Option<Bytes> {
        (Connection::HOOKS.random_key)(self.0, database, rng)
    }
}

impl Server {
    fn new(max_data: usize) -> Self {
        let shared = Shared::new(None, 0);
        shared.set_time_of_day(|| Duration::from_secs(1_000));
        let (client, store) = (Connection::new(&shared), Store::large(max_data));
        Self { client, store, is_disk_full: false, level: 1, rounds: Vec::new() }
    }

    fn put(&mut self, key: &str, length: usize) {
        self.store.apply(&Command::Put { key: key.into(), value: vec![b'x'; length].into() });
    }

    /// Sends commands with a `;` after each, and returns the first 12 characters of each answer.
    fn ask(&mut self, commands: &str) -> Vec<String> {
        self.client.receive(commands.replace(';', "\r\n").as_bytes());
        self.rounds.clear();
        let mut output = Vec::new();
        loop {
            let command = self.client.next_command(&Node(&self.store, self.level));
            let is_idle = command.is_none() && self.client.output().is_empty();
            output.append(self.client.output());
            if let Some(command) = command {
                let no_room = self.store.without_room(&command).filter(|_| self.is_disk_full);
                let refusal = no_room.or_else(|| self.store.refuses(&command));
                let outcome = refusal.map_or_else(|| self.store.apply(&command), Outcome::Refused);
                self.client.finish(Ok(outcome.reply().clone()));
                self.rounds.push(command);
            } else if is_idle {
                return show(&output).iter().map(|it| it.chars().take(12).collect()).collect();
            }
        }
    }
}

fn repeated(commands: &str, times: usize) -> String {
    (0..times).map(|number| commands.replace('#', &number.to_string())).collect()
}

const OOM: &str = "-OOM command";

#[test]
fn any_mixture_takes_a_few_rounds_and_gives_the_answers_of_single_commands() {
    for commands in [
        "SET k# #;GET k#;",
        "GET k#;SET k# #;",
        "SET k# #;GET other;MGET k0 k# missing;",
        "INCR n;GET n;EXISTS n;STRLEN n;",
        "GETSET k #;SET k 1 GET;GETEX k EX 100;",
        "SET k# #;PING;ECHO #;UNKNOWN;GET;CLIENT SETNAME a;",
        "MULTI;INCR n;GET n;EXEC;GET k#;",
        "SET k# #;DBSIZE;",
        "MULTI;SET k# # EXAT 4000000000;EXEC;",
        "SET k# # EX 100;TTL k#;DEL k#;TYPE k#;",
    ] {
        let (mut together, mut alone) = (Server::new(usize::MAX), Server::new(usize::MAX));
        let commands = repeated(commands, 500);
        let expected: Vec<_> = commands.split_inclusive(';').flat_map(|it| alone.ask(it)).collect();
        assert_eq!(together.ask(&commands), expected, "{commands:.40}");
        assert!(together.rounds.len() <= 2, "{commands:.40} takes {}", together.rounds.len());
    }
}

#[test]
#[ignore = "long"]
fn long_values_stay_out_of_rounds_that_write() {
    let mut server = Server::new(usize::MAX);
    for key in ["a", "b", "c"] {
        server.put(key, MAX_VALUE);
    }
    let long = format!("SETRANGE d {} x;", MAX_VALUE - 1);
    let commands = format!(
        "INCR n;GET a;GET b;GET c;INCR n;GETSET a 1;GETDEL b;GETEX c PERSIST;{long}GET d;GET d;INCR n;"
    );
    let answers = server.ask(&commands);
    assert!(answers.len() == 12 && answers.iter().all(|it| !it.starts_with('-')), "{answers:?}");
    assert_eq!(answers[11], ":3");
    for round in server.rounds.iter().filter(|it| !it.is_read()) {
        assert!(!format!("{round:?}").contains("Get { key: b\"d\""), "{round:?}");
    }
}

#[test]
fn a_full_store_refuses_only_what_needs_room_at_its_turn() {
    let mut server = Server::new(1_000);
    server.put("big", 2_000);
    let answers = server
        .ask("SET a 1;STRLEN big;DEL a;INCR n;MULTI;DEL big;SET a 1;EXEC;DEL big;SET a 2;GET a;");
    let transaction = ["+OK", "+QUEUED", "+QUEUED", "*[-OOM comma"];
    assert_eq!(
        answers,
        [&[OOM, ":2000", ":0", OOM][..], &transaction, &[":1", "+OK", "\"2\""]].concat()
    );

    server.put("big", 2_000);
    assert_eq!(server.ask(&repeated("SET k# 1;GET a;", 500)), [OOM, "\"2\""].repeat(500));
    assert!(server.rounds.len() <= 3, "{}", server.rounds.len());
    assert_eq!(server.ask(&repeated("SET k# 1;DEL k#;", 500)), [OOM, ":0"].repeat(500));
    let sent: usize = server.rounds.iter().map(Command::size).sum();
    assert!(sent < 500 * 1_000, "it has sent {sent} bytes");
}

#[test]
fn full_disks_take_deletions_that_are_too_long_together() {
    let mut server = Server::new(usize::MAX);
    server.is_disk_full = true;
    let key = "k".repeat(60_000);
    let long = Command::All(vec![Command::Delete { key: key.as_str().into() }; 50]);
    let refusal = format!("{:?}", server.store.without_room(&long));
    assert!(refusal.contains(&format!("{:?}", Failure::NoRoom)), "{refusal}");
    assert_eq!(server.ask(&format!("DEL {key};").repeat(50)), [":0"; 50]);
}

#[test]
fn a_write_shares_no_round_with_what_servers_may_not_know() {
    let mut server = Server::new(usize::MAX);
    server.level = 0;
    server.ask("SET a 1;TTL a;SET b 1;EXPIRE b 10;INCR a;");
    assert_eq!(server.rounds.iter().map(Command::level).collect::<Vec<_>>(), [0, 1, 0, 1, 0]);
}

#[test]
fn random_keys_come_from_everywhere() {
    let mut server = Server::new(usize::MAX);
    assert_eq!(server.ask("RANDOMKEY;"), ["$-1"]);
    for number in 0..5 {
        server.put(&format!("a{number}"), 1);
    }
    assert_eq!(server.ask(&"RANDOMKEY;".repeat(100)).into_iter().collect::<BTreeSet<_>>().len(), 5);
    for number in 10_000..40_000 {
        server.put(&format!("user:{number}"), 1);
    }
    let keys = server.ask(&"RANDOMKEY;".repeat(600));
    for third in ["\"user:1", "\"user:2", "\"user:3"] {
        let count = keys.iter().filter(|it| it.starts_with(third)).count();
        assert!((120..280).contains(&count), "{count} of 600 keys begin with {third}");
    }
}

#[test]
fn a_transaction_changes_the_protocol_for_all_later_commands() {
    let answers = Server::new(usize::MAX).ask("MULTI;GET a;HELLO 3;EXEC;PING;GET a;");
    assert_eq!(answers[4..], ["+PONG", "_"]);
}

#[test]
fn without_a_majority_a_pipeline_waits_once() {
    let mut client = Connection::new(&Shared::new(None, 0));
    client.receive(b"GET a\r\nSET b 1\r\nPING\r\nGET c\r\n");
    assert!(client.next_command(&Node(&Store::default(), 1)).is_some());
    client.finish(Err(NoAnswer::NoMajority));
    let codes: Vec<_> = show(client.output()).iter().map(|it| it[..5].to_string()).collect();
    assert_eq!(codes, ["-NOMA", "-UNKN", "+PONG", "-NOMA"]);
}
