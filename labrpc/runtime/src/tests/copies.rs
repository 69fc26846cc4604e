//! Two processes say that they are the second server. The test plays both.

use super::{Servers, accept, connect, hello, is_open};
use crate::Certificates;
use crate::cluster::{Details, Hello, Membership, News};
use crate::frame::{FrameReader, Kind, PREAMBLE, write_frame};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use tempfile::TempDir;

const CLUSTER: Membership = Membership::Joined(7);

/// Opens a connection with this id, as the second server.
fn claim(servers: &Servers, connection: u64, membership: Membership) -> TcpStream {
    let listen = Some("0.0.0.0:9".parse().unwrap());
    let details = Details { connection, listen, ..Details::default() };
    let hello = Hello { details, ..hello(&servers.addresses, 1, membership) };
    send(hello, servers.connect())
}

pub(crate) fn send<C: Write>(hello: Hello, mut connection: C) -> C {
    let mut bytes = PREAMBLE.to_vec();
    write_frame(Kind::Hello, &mut bytes, |bytes| hello.encode_into(bytes));
    connection.write_all(&bytes).unwrap();
    connection
}

/// The first server's connection to the address of the second one.
struct Answerer {
    socket: TcpStream,
    frames: FrameReader,
}

impl Answerer {
    fn accept(listener: &TcpListener) -> Self {
        let mut answerer = Self { socket: accept(listener), frames: FrameReader::default() };
        answerer.next_hello();
        answerer.socket.write_all(PREAMBLE).unwrap();
        answerer
    }

    fn next_hello(&mut self) -> Hello {
        let mut buffer = vec![0; 64 << 10];
        loop {
            while let Some((kind, content)) = self.frames.next_frame().unwrap() {
                if kind == Kind::Hello {
                    return Hello::decode(content).unwrap();
                }
            }
            let length = self.socket.read(&mut buffer).unwrap();
            assert!(length > 0, "the connection is closed");
            self.frames.receive(&buffer[..length]);
        }
    }

    fn confirm(&mut self, id: u64) {
        let mut bytes = Vec::new();
        write_frame(Kind::Hello, &mut bytes, |bytes| labgob::encode_into(&id, bytes));
        self.socket.write_all(&bytes).unwrap();
    }
}

/// Accepts the first server's connection with the certificate of `server`, and reads its greeting.
pub(crate) fn accept_encrypted(
    listener: &TcpListener,
    folder: &TempDir,
    server: u16,
) -> std::io::Result<impl Read + Write + use<>> {
    let tls = Certificates::load(folder.path(), server).unwrap().accept_server().unwrap();
    let rustls::Connection::Server(tls) = tls else { unreachable!("it accepts as a server") };
    let (mut connection, mut greeting) = (rustls::StreamOwned::new(tls, accept(listener)), [0; 8]);
    connection.read_exact(&mut greeting)?;
    assert_eq!(greeting, *PREAMBLE);
    Ok(connection)
}

/// Waits for the reason why the server closes a connection.
pub(crate) fn final_refusal(mut socket: TcpStream) -> String {
    let mut bytes = Vec::new();
    socket.read_to_end(&mut bytes).unwrap();
    let mut frames = FrameReader::default();
    frames.receive(&bytes);
    while let Some((kind, content)) = frames.next_frame().unwrap() {
        if kind == Kind::Refusal {
            return String::from_utf8_lossy(content).into();
        }
    }
    "closed".into()
}

/// Waits until the first server has believed the second one's cluster id.
fn wait_until_ready(servers: &Servers) {
    connect(servers.clients[0]);
}

#[test]
fn a_copy_does_not_displace_the_server_at_the_address() {
    let servers = Servers::start(1, 2, None);
    let listener = TcpListener::bind(servers.addresses[1]).unwrap();
    let mut answerer = Answerer::accept(&listener);
    answerer.confirm(1);
    let original = claim(&servers, 1, CLUSTER);
    wait_until_ready(&servers);
    let copy = claim(&servers, 2, CLUSTER);
    answerer.confirm(1);
    let why = final_refusal(copy);
    let has_address = why.contains(&servers.addresses[1].to_string());
    assert!(has_address && why.contains("127.0.0.1:9 "), "{why}");
    assert!(is_open(&original));
}

#[test]
#[ignore = "long"]
fn a_copy_is_not_believed_while_its_original_is_down() {
    let servers = Servers::start(1, 2, None);
    // If the server believed that its cluster is complete, it would end: its folder is empty.
    let why = final_refusal(claim(&servers, 2, Membership::Complete(7)));
    assert!(why.contains("doesn't confirm that at its address"), "{why}");
}

#[test]
fn only_members_get_the_checksum_of_the_password() {
    let servers = Servers::start(1, 2, None);
    let hides_password = |listener: &TcpListener| {
        let mut answerer = Answerer { socket: accept(listener), frames: FrameReader::default() };
        answerer.next_hello().details.hides_password
    };
    let stranger = TcpListener::bind("127.0.0.1:0").unwrap();
    let added = Hello {
        news: Some(News::HasList),
        address: Some(stranger.local_addr().unwrap().to_string()),
        ..hello(&servers.addresses, 2, Membership::Complete(7))
    };
    let _claim = send(added, servers.connect());
    assert!(hides_password(&stranger));
    assert!(!hides_password(&servers.occupy(1)));
}

/// The machine has forgotten its connections, and resets one only when something arrives.
#[test]
fn a_server_is_believed_after_a_power_cut() {
    let servers = Servers::start(1, 2, None);
    let listener = TcpListener::bind(servers.addresses[1]).unwrap();
    let mut before = Answerer::accept(&listener);
    before.confirm(1);
    let _after_the_cut = claim(&servers, 2, CLUSTER);
    before.next_hello();
    drop(before);
    let mut after = Answerer::accept(&listener);
    after.confirm(2);
    // On a slow machine, the first claim may be over.
    let _again = claim(&servers, 2, CLUSTER);
    wait_until_ready(&servers);
}
