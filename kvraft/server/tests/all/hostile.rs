//! Clients that break the rules: limits, random bytes, and input without end.

use crate::answers::{command, show};
use crate::server::{Node, Server};
use allocation_counter::measure;
use kvraft_redis::{Connection, Shared};
use kvraft_server::{NoAnswer, Protocol};
use kvraft_store::{Command, MAX_COMMAND, MAX_KEY, MAX_VALUE, Response};
use proptest::prelude::*;
use std::assert_matches;

fn send(server: &mut Server, bytes: &[u8]) -> String {
    for piece in bytes.chunks(64 << 10) {
        assert!(server.client.wants_input());
        server.client.receive(piece);
    }
    String::from_utf8(server.run(|_| ())).unwrap()
}

/// Returns a server in which these keys have this value.
fn filled(keys: &[&str], value: &[u8]) -> Server {
    let mut server = Server::new(None);
    for key in keys {
        assert_eq!(send(&mut server, &command(&[b"SET", key.as_bytes(), value])), "+OK\r\n");
    }
    server
}

#[test]
fn too_large_arguments_are_refused_and_the_connection_goes_on() {
    let mut server = Server::new(None);
    let long = vec![b'x'; MAX_COMMAND];
    for (command, error) in [
        (command(&[b"GET", &long[..=MAX_KEY]]), "the key has 65537 bytes, but the limit is 65536"),
        (
            command(&[b"SET", b"a", &long[..=MAX_VALUE]]),
            "the value has 8388609 bytes, but the limit is 8388608",
        ),
        (command(&[b"SET", b"a", &long]), "the command is too large: the limit is 16777216 bytes"),
        (command(&[&long[..], b"a"]), "the command is too large: the limit is 16777216 bytes"),
    ] {
        let answer = send(&mut server, &[command, b"PING\r\n".to_vec()].concat());
        assert_eq!(answer, format!("-ERR {error}\r\n+PONG\r\n"));
    }
    assert!(server.store.is_empty());
}

#[test]
fn a_long_argument_is_refused_by_its_stated_length_and_takes_no_memory() {
    let mut server = Server::new(None);
    let long = vec![b'x'; MAX_VALUE + 1];
    let session: &[u8] = b"1.0";
    for (words, error) in [
        (&[b"SET".as_slice(), b"a", &long, b"NX"][..], "the value has 8388609 bytes"),
        (&[b"MSET", b"a", b"1", &long[1..], b"2"], "the key has 8388608 bytes"),
        (&[b"ONCE", session, b"0", b"DEL", &long[1..]], "the key has 8388608 bytes"),
        (&[&long], "the value has 8388609 bytes"),
    ] {
        let bytes = [command(words), b"PING\r\n".to_vec()].concat();
        let (start, rest) = bytes.split_at(100);
        let answer = send(&mut server, start);
        assert!(answer.starts_with(&format!("-ERR {error}")), "{answer}");
        let memory = measure(|| assert_eq!(send(&mut server, rest), "+PONG\r\n")).bytes_max;
        assert!(memory < 1 << 20, "{memory}");
    }
    assert!(server.store.is_empty());

    let echo = command(&[b"ECHO", &long]);
    assert_eq!(send(&mut server, &echo[..100]), "");
    assert!(send(&mut server, &echo[100..]).starts_with("$8388609\r\n"));

    let set = command(&[b"SET", b"a", &long[1..]]);
    assert_eq!(send(&mut server, &[b"MULTI\r\n", &set[..]].concat()), "+OK\r\n+QUEUED\r\n");
    assert!(send(&mut server, &set[..100]).starts_with("-ERR the transaction has more than"));
    assert!(send(&mut server, &[&set[100..], b"EXEC\r\n"].concat()).starts_with("-EXECABORT"));
}

/// Otherwise, a short entry in the log could take all memory of every server, and again after each start.
#[test]
fn the_offset_of_setrange_counts_as_data() {
    let mut server = Server::new(None);
    let writes = "SETRANGE a 8000000 x\r\nEXPIRE a 0\r\n".repeat(6);
    server.client.receive(writes.as_bytes());
    let mut entries = 0;
    assert_eq!(server.run(|_| entries += 1), b":8000001\r\n:1\r\n".repeat(6));
    assert_eq!(entries, 3);
    let answers = send(&mut server, format!("MULTI\r\n{writes}EXEC\r\n").as_bytes());
    assert!(answers.contains("the transaction has more than") && answers.contains("EXECABORT"));
    let write = Command::Write { key: "a".into(), offset: 8_000_000, value: "x".into() };
    assert_matches!(server.store.apply(&Command::All(vec![write; 3])), Response::Failed(_));
}

#[test]
fn a_client_cannot_watch_more_than_the_store_remembers() {
    let mut server = Server::new(None);
    for (different, error, end) in [(1, false, "*0\r\n"), (20, true, "*-1\r\n")] {
        let watch =
            |key: u8| send(&mut server, &command(&[b"WATCH", &vec![key % different; MAX_KEY]]));
        assert_eq!((0..20).map(watch).any(|it| it.contains("too many watched keys")), error);
        assert!(send(&mut server, b"MULTI\r\nEXEC\r\n").ends_with(end));
    }
}

/// A server keeps the names of thousands of clients.
#[test]
fn a_client_cannot_have_a_long_name() {
    let mut server = Server::new(None);
    let name = [b'x'; 1025];
    for start in [&[b"CLIENT".as_slice(), b"SETNAME"][..], &[b"HELLO", b"2", b"SETNAME"]] {
        let answer = send(&mut server, &command(&[start, &[&name]].concat()));
        assert_eq!(answer, "-ERR the name has 1025 bytes, but the limit is 1024\r\n");
        let answer = send(&mut server, &command(&[start, &[&name[1..]]].concat()));
        assert!(answer.starts_with(['+', '*']), "{answer}");
    }
}

/// The store refuses responses that don't fit into one message together. That must not matter to a
/// client that reads one value at a time, without waiting for each.
#[test]
fn many_long_values_are_read_in_several_batches() {
    let value = vec![b'x'; 7 << 20];
    let mut server = filled(&["a", "b", "c", "d", "e"], &value);
    server.client.receive(
        b"MGET x y\r\nGET a\r\nGET b\r\nGET c\r\nGET missing\r\nMGET d e\r\nGET a\r\nPING\r\n",
    );
    let mut commands = Vec::new();
    let answers = server.run(|command| commands.push(command.clone()));
    let all = ["x", "y", "a", "b", "c", "missing", "d", "e", "a"]
        .map(|key| Command::Get { key: key.into() });
    let batches = [&all[..], &all[4..], &all[6..]].map(|batch| Command::All(batch.to_vec()));
    assert_eq!(commands, [batches.as_slice(), &all[8..]].concat());
    let long = [b"$7340032\r\n".as_slice(), &value, b"\r\n"].concat();
    let long = long.as_slice();
    let missing = b"$-1\r\n".as_slice();
    let first = [b"*2\r\n", missing, missing, long, long].concat();
    let others = [long, missing, b"*2\r\n", long, long, long, b"+PONG\r\n"].concat();
    assert!(answers == [first, others].concat(), "{} bytes", answers.len());

    let error = "-ERR too large: a value can have 8388608 bytes, the answer to a write 12582912, and \
                 that to a read 16777216\r\n";
    assert_eq!(send(&mut server, b"MGET a b c\r\n"), error);
}

/// A write that returns the old value must not make the responses to its batch too large either.
#[test]
fn writes_that_return_long_values_fit_into_their_batch() {
    let value = vec![b'x'; 7 << 20];
    let mut server = filled(&["a", "b", "c"], &value);
    let answers = send(&mut server, b"SET a 1 GET\r\nSET b 1 GET\r\nSET c 1 GET\r\n");
    assert_eq!(answers.matches("$7340032\r\n").count(), 3);
}

/// The commands that a client sends at once are separate, and so is each value of an `MSET`.
#[test]
fn a_full_store_refuses_only_what_does_not_fit() {
    let value = vec![b'x'; MAX_VALUE];
    let mut server = filled(&["a", "b", "c", "d", "e"], &value);
    let error = "-OOM command not allowed: the store has reached --max-data. Delete keys to make \
                 room, or start the servers with a higher limit";
    let answer = send(&mut server, &command(&[b"MSET", b"x", b"1", b"f", &value, b"y", b"2"]));
    assert_eq!(answer, format!("{error}. 2 of 3 values are set\r\n"));
    let commands = [command(&[b"SET", b"f", &value]), b"SET z 3\r\nMGET x f y z\r\n".to_vec()];
    let answer = send(&mut server, &commands.concat());
    assert_eq!(answer, format!("{error}\r\n+OK\r\n*4\r\n$1\r\n1\r\n$-1\r\n$1\r\n2\r\n$1\r\n3\r\n"));
}

/// A server does nothing else while it matches keys, so the others would elect a new leader.
#[test]
fn matching_many_long_keys_takes_several_steps() {
    let mut server = filled(&[&"a".repeat(MAX_KEY)], b"1");
    let scan = command(&[b"SCAN", b"0", b"MATCH", &[b'a'; 1000]]);
    let mut steps = 0;
    server.client.receive(&scan.repeat(3));
    server.run(|_| steps += 1);
    assert_eq!(steps, 3);

    let transaction =
        [b"MULTI\r\n".as_slice(), &scan, &scan, b"SCAN 0 COUNT 1\r\nEXEC\r\n"].concat();
    let answer = send(&mut server, &transaction);
    let (_, answer) = answer.split_once("*3\r\n*2\r\n$1\r\n0\r\n*0\r\n").unwrap();
    let error = "-ERR the patterns of this transaction take too long";
    assert!(answer.starts_with(error) && answer.ends_with("a\r\n"), "{answer:.200}");
}

/// The runtime takes the answers at the end of each turn. A turn must be short, or the others elect a new leader.
#[test]
fn a_client_gets_a_limited_number_of_answers_at_a_time() {
    let mut server = filled(&["a"], &vec![b'x'; 100_000]);
    let mut sent = 0;
    while server.client.wants_input() {
        server.client.receive(b"GET a\r\nPING\r\n");
        sent += 1;
        while let Some(command) = server.client.next_command(&Node) {
            server.client.finish(Ok(server.store.apply(&command)));
        }
    }
    assert_eq!(sent, 11);
    assert!(server.client.next_command(&Node).is_none());
    let answers = server.run(|_| ());
    assert!(answers.ends_with(b"x\r\n+PONG\r\n"));
    assert!(server.client.wants_input());

    // The same while the store is busy.
    server.client.receive(b"SET a 1\r\n");
    assert!(server.client.next_command(&Node).is_some());
    let mut waiting = 0;
    while server.client.wants_input() {
        server.client.receive(&[b'x'; 10_000]);
        assert!(server.client.next_command(&Node).is_none());
        waiting += 10_000;
    }
    assert_eq!(waiting, 1_050_000);
}

/// The others wait while the server parses the commands of a batch, does them, and writes the answers.
#[test]
fn many_short_commands_are_done_in_several_batches() {
    let mut server = Server::new(None);
    server.client.receive(&[b"PING\r\n".repeat(25_000), b"INCR a\r\n".repeat(25_000)].concat());
    let mut batches = Vec::new();
    let answers = server.run(|command| {
        let Command::All(batch) = command else { panic!("{command:?}") };
        batches.push(batch.len());
    });
    assert!(answers.ends_with(b":24999\r\n:25000\r\n"));
    assert_eq!(batches, [10_000, 10_000, 5_000]);
}

/// A lock's token is repeated for each key.
#[test]
fn a_short_script_does_not_ask_for_much() {
    let mut server = Server::new(None);
    let mut take = |count: usize, token: usize| {
        let keys: Vec<String> = (0..count).map(|key| format!("{token}:{key}")).collect();
        let (count, token) = (count.to_string(), vec![b'x'; token]);
        let script: &[u8] = b"e5a322e2634ef59a516e8ea150cb085afafee684";
        let mut words = vec![b"EVALSHA", script, count.as_bytes()];
        words.extend(keys.iter().map(String::as_bytes));
        words.extend([&token[..], b"1000"]);
        send(&mut server, &command(&words))
    };
    assert_eq!(take(1_000, 64), ":1000\r\n");
    assert_eq!(take(1, 1 << 20), ":1\r\n");
    let refused = "-ERR the lock's token is too long for so many keys\r\n";
    assert_eq!(take(1_000, 1 << 20), refused);
}

#[test]
fn a_long_script_is_refused_at_once() {
    let script = [b"-- ", &vec![b'x'; 5_000][..]].concat();
    let answer = send(&mut Server::new(None), &command(&[b"EVAL", &script, b"0"]));
    assert!(answer.starts_with("-ERR unknown script with 5003 bytes: "), "{answer}");
}

#[test]
fn claimed_lengths_take_no_memory() {
    for input in [
        "*2147483647\r\n$536870912\r\nabc",
        "*2147483647\r\n$16000000\r\nabc",
        "*1\r\n$16000000\r\nabc",
    ] {
        let mut server = Server::new(None);
        let memory = measure(|| {
            server.client.receive(input.as_bytes());
            assert!(server.client.next_command(&Node).is_none());
        });
        assert!(memory.bytes_max < 1_000, "{input:?}: {memory:?}");
    }
}

/// Many short commands and arguments take more memory than bytes, but not without limit.
#[test]
#[ignore = "long"]
fn queued_commands_are_limited() {
    let mut server = Server::new(None);
    let mut answers = send(&mut server, b"MULTI\r\n");
    let commands = b"GET a\r\nECHO a\r\nGET\ta b\r\n".repeat(1_000);
    for _ in 0..100 {
        answers += &send(&mut server, &commands);
    }
    let error = "-ERR the transaction has more than 16777216 bytes\r\n";
    assert!(answers.contains(error));
    let answer = "-EXECABORT Transaction discarded because of previous errors.\r\n";
    assert_eq!(send(&mut server, b"EXEC\r\n"), answer);
}

/// Each client alone stays below its limit.
#[test]
fn many_unfinished_commands_take_little_memory() {
    const LIMIT: usize = 8 << 20;
    let shared = Shared::new(None, 0);
    shared.limit_input(LIMIT);
    let connect = || Server::with(&shared);
    let value = vec![b'x'; 1 << 20];
    let set = command(&[b"SET", b"a", &value]);
    let transaction = [b"MULTI\r\n".as_slice(), &set].concat();
    let mut servers: Vec<_> = (0..40).map(|_| connect()).collect();
    let mut answers = Vec::new();
    let memory = measure(|| {
        for (number, server) in servers.iter_mut().enumerate() {
            let commands = if number % 2 == 0 { &set[..set.len() - 1] } else { &transaction };
            answers.push(send(server, commands));
        }
    });
    assert!(memory.bytes_max < 2 * LIMIT as u64, "{memory:?}");

    let crowded = "-OOM command not allowed: the clients";
    assert_eq!((answers[0].as_str(), answers[1].as_str()), ("", "+OK\r\n+QUEUED\r\n"));
    assert!(answers[38].starts_with(crowded), "{}", answers[38]);
    assert_eq!(send(&mut servers[38], b"\nPING\r\n"), "+PONG\r\n");
    assert!(send(&mut servers[39], b"EXEC\r\n").starts_with("-EXECABORT"));
    let mut other = connect();
    assert!(send(&mut other, &set).starts_with(crowded));
    assert_eq!(send(&mut other, b"SET a 1\r\nGET a\r\n"), "+OK\r\n$1\r\n1\r\n");
    drop(servers);
    assert_eq!(send(&mut other, &set), "+OK\r\n");
}

/// Reads wait too, for example while there is no majority. Responses that could be long don't count.
#[test]
fn commands_without_an_answer_count_as_input() {
    let crowds = |bytes: &[u8]| {
        let shared = Shared::new(None, 0);
        shared.limit_input(8 << 20);
        let mut clients: Vec<_> = (0..40).map(|_| Connection::new(&shared)).collect();
        for client in &mut clients {
            client.receive(bytes);
            let _ = client.next_command(&Node); // The store never answers.
        }
        let mut other = Server::with(&shared);
        let answer = send(&mut other, &command(&[b"SET", b"a", &vec![b'x'; 1 << 20]]));
        answer.starts_with("-OOM")
    };
    let key = vec![b'x'; MAX_KEY];
    let read = [vec![b"MGET".as_slice()], vec![&key[..]; 8]].concat();
    assert!(crowds(&command(&read)));
    assert!(!crowds(b"SET a 1 GET\r\n"));
}

/// Parts of commands, so that random input gets further than its first byte.
const PARTS: &[&str] = &[
    "*1\r\n",
    "*2\r\n",
    "*3\r\n",
    "*-1\r\n",
    "$1\r\na\r\n",
    "$3\r\nGET\r\n",
    "$3\r\nSET\r\n",
    "$0\r\n\r\n",
    "$1\r\n",
    "$16777216\r\n",
    "$4\r\nEXEC\r\n",
    "$5\r\nMULTI\r\n",
    "\r\n",
    "\n",
    " ",
    "\"",
    "'",
    "\\x",
    "get a",
    "set a 1",
    "mset a 1 b",
    "mget a b",
    "incr a",
    "scan 0 count 1",
    "scan 1",
    "match *[a-",
    "multi\n",
    "exec\n",
    "hello 3\n",
    "echo",
    "del a",
    "client",
    "command docs",
    "config get *",
    "auth a",
    "quit\n",
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn random_bytes_never_cause_a_panic(
        pieces in prop::collection::vec(
            prop_oneof![
                9 => prop::sample::select(PARTS).prop_map(|part| part.as_bytes().to_vec()),
                1 => prop::collection::vec(any::<u8>(), 0..20),
            ],
            0..40,
        ),
        password in prop::option::of(Just("a")),
        loses in any::<bool>(),
    ) {
        let mut server = Server::new(password);
        for piece in pieces {
            server.client.receive(&piece);
            if loses && let Some(command) = server.client.next_command(&Node) {
                // A server of another version could send any response.
                let response = if command.is_read() { Ok(Response::Stored) } else { Err(NoAnswer::NoMajority) };
                server.client.finish(response);
            }
            show(&server.run(|_| ()));
        }
    }
}
