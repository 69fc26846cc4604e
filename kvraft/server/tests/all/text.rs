//! The protocol of text lines.

use crate::server::Node;
use kvraft_server::{NoAnswer, Protocol, TextProtocol};
use kvraft_store::{Command, Response, Store};

fn connect() -> TextProtocol<Store> {
    let parse = |line: &str| match line.split_once(' ') {
        Some(("get", key)) => Ok(Command::Get { key: key.into() }),
        Some(("delete", key)) => Ok(Command::Delete { key: key.into() }),
        _ => Err(format!("'{line:.10}' is unknown")),
    };
    TextProtocol::new(parse, |response| format!("{response:?}\nsecond line"))
}

fn output(client: &mut TextProtocol<Store>) -> String {
    String::from_utf8(std::mem::take(client.output())).unwrap()
}

#[test]
fn one_line_answers_each_request() {
    let mut client = connect();
    client.receive(b"get a\r\nwhat\ndelete b\n\xff\nget");
    assert_eq!(client.next_command(&Node), Some(Command::Get { key: "a".into() }));
    assert_eq!(client.next_command(&Node), None, "one at a time");
    assert_eq!(client.finish(Err(NoAnswer::NoMajority)), 1);
    assert_eq!(client.next_command(&Node), Some(Command::Delete { key: "b".into() }));
    client.finish(Err(NoAnswer::NoMajority));
    assert_eq!(client.next_command(&Node), None);
    client.receive(b" c\n");
    assert_eq!(client.next_command(&Node), Some(Command::Get { key: "c".into() }));
    client.finish(Ok(Response::Integer(1)));
    assert_eq!(
        output(&mut client),
        "error: no majority of the servers answered in time\n\
         error: 'what' is unknown\n\
         error: unknown outcome: no majority of the servers answered in time, and the request may \
         still take effect\n\
         error: the request is not valid UTF-8\n\
         Integer(1) second line\n"
    );
    assert!(client.wants_input() && !client.is_closing());
}

#[test]
fn long_lines_and_web_pages_are_refused() {
    let long = vec![b'x'; 64 << 10];
    for (input, error) in [
        (&long[..], "a line has more than 65535 bytes"),
        (b"POST / HTTP/1.1\r\nHost: localhost\r\n\r\ndelete a\n", "this is not HTTP"),
    ] {
        let mut client = connect();
        client.receive(input);
        assert_eq!(client.next_command(&Node), None);
        assert_eq!(output(&mut client), format!("error: {error}\n"));
        assert!(client.is_closing() && !client.wants_input());
    }
}

#[test]
fn a_client_that_reads_nothing_is_not_served() {
    let mut client = connect();
    while client.wants_input() {
        client.receive(&b"x\n".repeat(1000));
        assert_eq!(client.next_command(&Node), None);
    }
    let length = client.output().len();
    assert!((64 << 10..65 << 10).contains(&length), "{length} bytes");
}

/// Both functions are the user's, and one request must not end the server.
#[test]
fn a_function_that_panics_fails_one_request() {
    let parse = |line: &str| Ok(Command::Get { key: line.split(' ').nth(1).unwrap().into() });
    let format = |response: &Response| match response {
        Response::Integer(number) => number.to_string(),
        _ => panic!("not a number"),
    };
    let mut client = TextProtocol::<Store>::new(parse, format);
    client.receive(b"get\nget a\nget b\n");
    for (key, response) in [("a", Response::Value(None)), ("b", Response::Integer(1))] {
        assert_eq!(client.next_command(&Node), Some(Command::Get { key: key.into() }));
        client.finish(Ok(response));
    }
    let bug = "the server's program has a bug, which its log shows";
    let expected = format!("error: {bug}\nerror: the request was done, but {bug}\n1\n");
    assert_eq!(output(&mut client), expected);
}

/// `kvraft status` doesn't know which protocol a server speaks.
#[test]
fn redis_clients_can_ask_about_the_server() {
    let mut client = connect();
    for byte in b"*1\r\n$4\r\nPING\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\n" {
        client.receive(&[*byte]);
        assert_eq!(client.next_command(&Node), None);
    }
    assert!(output(&mut client).starts_with("+PONG\r\n-ERR this server has no keys"));

    let mut client = connect();
    client.receive(b"*1\nget a\n");
    assert_eq!(client.next_command(&Node), Some(Command::Get { key: "a".into() }));
    assert_eq!(output(&mut client), "error: '*1' is unknown\n");
}

#[test]
fn a_client_can_move_to_another_thread() {
    fn check<T: Send + Sync + std::panic::UnwindSafe>(_: &T) {}
    check(&connect());
}

#[test]
fn a_removed_server_answers_in_the_protocol_of_its_client() {
    for (request, answer) in [("delete a\n", "error: why\n"), ("*1\r\n$4\r\nINFO", "-ERR why\r\n")]
    {
        let mut client = connect();
        client.receive(request.as_bytes());
        client.tell("why");
        assert_eq!(output(&mut client), answer);
    }
}
