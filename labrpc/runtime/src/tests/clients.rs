//! Clients that send much, and read late or never.

use super::*;
use crate::clients::Clients;
use mio::{Events, Poll, Token};

/// Sends much before it reads the first answer, as many libraries do.
fn converse(mut client: impl Read + Write) {
    let question: Vec<u8> = (0..40 << 20).map(|index: u32| (index % 251) as u8).collect();
    let mut answer = vec![0; question.len()];
    client.write_all(&question).unwrap();
    client.read_exact(&mut answer).unwrap();
    assert!(answer == question);
}

#[test]
#[ignore = "long"]
fn a_client_may_send_everything_before_it_reads() {
    converse(connect(Servers::start(1, 1, None).clients[0]));
    let folder = certificates(1);
    let servers = Servers::start(1, 1, Some(folder.path()));
    let socket = connect(servers.clients[0]);
    converse(crate::connect_client(folder.path(), socket).unwrap());
}

#[test]
fn the_client_with_the_most_unread_answers_is_disconnected() {
    let data = TempDir::new().unwrap();
    let options = options(&free_addresses(1), data.path());
    let address = options.clients;
    let mut node = Node::new(options).unwrap();
    node.limit_unsent(20 << 20);
    let _node = Running::start(node, |_| Talker::silent(1));

    let (mut small, mut large) = (connect(address), connect(address));
    let question = vec![b'x'; 4 << 20];
    small.write_all(&question).unwrap();
    let error = (0..100).find_map(|_| large.write_all(&question).err()).expect("it reads nothing");
    let is_stuck = matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut);
    assert!(!is_stuck, "it must not wait for ever");
    small.read_exact(&mut vec![0; question.len()]).unwrap();
}

/// A client that reads is served as fast as it reads. One that doesn't may still be sending, and
/// would wait for ever.
#[test]
fn requests_wait_only_for_a_client_that_reads() {
    let (mut poll, mut events) = (Poll::new().unwrap(), Events::with_capacity(8));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let accepted = accept(&listener);
    accepted.set_nonblocking(true).unwrap();
    let socket = mio::net::TcpStream::from_std(accepted);
    let stream = Stream::register(socket, None, poll.registry(), Token(0)).unwrap();
    let (mut frontend, mut clients) = (Echo::default(), Clients::new(2));
    let number = clients.add(stream, Instant::ZERO, crate::clients::Place::Client);
    let at = |ms| Instant::ZERO + Duration::from_millis(ms);
    // More than the system takes.
    frontend.answers.push((number, vec![b'x'; 64 << 20]));
    client.write_all(b"a").unwrap();
    let mut has_input = false;
    let started = std::time::Instant::now();
    while !has_input {
        assert!(started.elapsed() < LIMIT, "the request doesn't arrive");
        poll.poll(&mut events, Some(LIMIT)).unwrap();
        for event in &events {
            has_input |= event.is_readable();
            clients.on_event(number, event);
        }
        clients.write(&mut frontend, at(1000));
        while clients.can_send() {
            assert!(started.elapsed() < LIMIT, "the socket doesn't become full");
            clients.write(&mut frontend, at(1000));
        }
    }

    let mut read = |ms| {
        clients.read(&mut frontend, &mut [0; 10], at(ms));
        (frontend.received, clients.next_look)
    };
    assert_eq!(read(1199), (0, Some(at(1200))));
    assert_eq!(read(1200), (1, None));
}
