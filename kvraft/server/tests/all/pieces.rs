//! Bytes come in pieces of any length. What the client gets doesn't depend on them.

use crate::answers::command;
use crate::server::Server;
use kvraft_server::Protocol;

const CONVERSATION: &[u8] = b"PING\r\n\
    *3\r\n$3\r\nSET\r\n$1\r\na\r\n$12\r\n*1\r\n$4\r\nPING\r\n\
    SET b \"x \\x41\"\r\n\r\n*0\r\nGET a\r\nMGET a b c\n\
    SCAN 0 COUNT 1\r\n\
    MULTI\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\nINCR n\r\nECHO hi\r\nEXEC\r\n\
    HELLO 3\r\nINCR a\r\nGET missing\r\nFOO\r\nDEL a b n\r\nDBSIZE\r\n\
    *2\r\n$3\r\nGET\r\n:1\r\nPING\r\n";

fn answers(pieces: &[&[u8]]) -> Vec<u8> {
    let mut server = Server::new(None);
    let mut answers = Vec::new();
    for piece in pieces {
        server.client.receive(piece);
        answers.append(&mut server.run(|_| ()));
    }
    assert!(server.client.is_closing(), "the conversation ends with a protocol error");
    answers
}

#[test]
fn a_cut_anywhere_changes_nothing() {
    let expected = answers(&[CONVERSATION]);
    assert!(expected.ends_with(b"-ERR Protocol error: expected '$', got ':'\r\n"));
    for at in 0..CONVERSATION.len() {
        let (first, second) = CONVERSATION.split_at(at);
        assert_eq!(answers(&[first, second]), expected, "cut after {at} bytes");
    }
    let bytes: Vec<&[u8]> = CONVERSATION.chunks(1).collect();
    assert_eq!(answers(&bytes), expected, "one byte at a time");
}

#[test]
fn a_long_value_comes_in_many_pieces() {
    let value: Vec<u8> = (0..8 << 20).map(|index: u32| (index % 251) as u8).collect();
    let bytes = [command(&[b"SET", b"a", &value]), command(&[b"PING"])].concat();
    let mut server = Server::new(None);
    let mut answers = Vec::new();
    for piece in bytes.chunks(16 << 10) {
        assert!(server.client.wants_input());
        server.client.receive(piece);
        answers.append(&mut server.run(|_| ()));
    }
    assert_eq!(answers, b"+OK\r\n+PONG\r\n");
    assert_eq!(server.store.get(b"a"), Some(value.as_slice()));
}
