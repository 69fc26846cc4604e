//! A server with a password, and a stranger that plays the second server.

use super::copies::{final_refusal, send};
use super::mocks::Talker;
use super::{Running, SECOND, accept, connect, hello, options};
use crate::Node;
use crate::access::{Access, Challenge, Keys, Login, Side};
use crate::cluster::{Details, Hello, Identity, Membership, Offer};
use crate::frame::{FrameReader, Kind, PREAMBLE, write_frame};
use labrpc::{Instant, NodeId};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use support::deadline::LIMIT;
use support::ports::free_addresses;
use tempfile::TempDir;

fn start(addresses: &[SocketAddr], me: u16, folder: &TempDir, done: Sender<NodeId>) -> Running {
    let mut options = options(addresses, folder.path());
    (options.me, options.listen) = (me, addresses[usize::from(me)]);
    let mut node = Node::new(options).unwrap();
    let passwords = Arc::new(|| vec!["right".into()]);
    let access =
        Access { login: Login::Password, passwords, has_checksum: true, may_weaken: false };
    node.set_access(access).unwrap();
    let talker = Talker::new(2, Instant::ZERO, done);
    Running::start(node, |_| talker)
}

fn keys(password: &str) -> Keys {
    let mut keys = Keys::default();
    keys.set_passwords(&[password.into()]);
    keys
}

fn write(socket: &mut TcpStream, kind: Kind, content: &impl serde::Serialize) {
    let mut bytes = Vec::new();
    write_frame(kind, &mut bytes, |bytes| labgob::encode_into(content, bytes));
    socket.write_all(&bytes).unwrap();
}

/// Returns the next frame, or `None` if the connection is closed.
fn read(socket: &mut TcpStream, frames: &mut FrameReader) -> Option<(Kind, Vec<u8>)> {
    let mut buffer = [0; 4096];
    loop {
        if let Some((kind, content)) = frames.next_frame().unwrap() {
            return Some((kind, content.to_vec()));
        }
        let length = socket.read(&mut buffer).ok().filter(|it| *it > 0)?;
        frames.receive(&buffer[..length]);
    }
}

#[test]
fn a_caller_needs_the_password() {
    let (addresses, folder) = (free_addresses(2), TempDir::new().unwrap());
    let _first = start(&addresses, 0, &folder, channel().0);
    let introduce = |details| {
        let hello = Hello { details, ..hello(&addresses, 1, Membership::None) };
        (hello.servers.clone(), send(hello, connect(addresses[0])))
    };
    let checksum = Details { password: Some(crc32fast::hash(b"right")), ..Details::default() };
    assert!(final_refusal(introduce(checksum).1).contains("gives no proof"));
    for (password, expected) in [("wrong", Kind::Refusal), ("right", Kind::Proof)] {
        let offer = Some(Offer { login: Login::Password, has_keys: true });
        let (servers, mut socket) = introduce(Details { offer, ..Details::default() });
        let (mut challenge, mut frames) =
            (Challenge::new(&servers, 1, 0, 0), FrameReader::default());
        challenge.nonce = labgob::decode(&read(&mut socket, &mut frames).unwrap().1).unwrap();
        write(&mut socket, Kind::Proof, &keys(password).prove(&challenge, Side::Caller));
        assert_eq!(read(&mut socket, &mut frames).unwrap().0, expected);
    }
}

#[test]
fn a_listener_without_the_password_gets_no_message_and_no_checksum() {
    let (addresses, folders) = (free_addresses(2), [(); 2].map(|()| TempDir::new().unwrap()));
    let (sender, done) = channel();
    let servers = [0, 1].map(|me| start(&addresses, me, &folders[usize::from(me)], sender.clone()));
    for _ in 0..2 {
        done.recv_timeout(LIMIT).expect("messages arrive");
    }
    drop(servers);
    let names = Identity::read(folders[0].path()).unwrap().founders;
    // It has messages to send from its start.
    let listener = TcpListener::bind(addresses[1]).unwrap();
    let _first = start(&addresses, 0, &folders[0], sender);
    for password in [None, Some("wrong"), Some("right")] {
        let (mut socket, mut frames) = (accept(&listener), FrameReader::default());
        let hello = Hello::decode(&read(&mut socket, &mut frames).unwrap().1).unwrap();
        let details = hello.details;
        assert_eq!(details.password, None);
        socket.write_all(PREAMBLE).unwrap();
        if let Some(password) = password {
            let challenge = Challenge::new(&names, 0, 1, details.connection);
            write(&mut socket, Kind::Challenge, &challenge.nonce);
            assert_eq!(read(&mut socket, &mut frames).unwrap().0, Kind::Proof);
            write(&mut socket, Kind::Proof, &keys(password).prove(&challenge, Side::Listener));
        } else {
            socket.set_read_timeout(Some(SECOND / 2)).unwrap();
            assert_eq!(read(&mut socket, &mut frames), None, "its messages wait");
            write(&mut socket, Kind::Hello, &1_u64);
        }
        let next = read(&mut socket, &mut frames).map(|(kind, _)| kind);
        assert_eq!(next.is_some(), password == Some("right"), "{next:?}");
    }
}
