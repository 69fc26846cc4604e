//! Servers on real sockets, and strangers that try to get in.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "real servers need real time and sockets"
)]

mod clients;
mod copies;
mod disk;
mod mocks;
mod passwords;
mod sync_thread;

pub(crate) use sync_thread::wait_at_gate;

use crate::cluster::{Details, Hello, Membership};
use crate::frame::{FrameReader, Kind, PREAMBLE, write_frame};
use crate::stream::Stream;
use crate::{Certificates, JournalOptions, Node, Options, Stopper, create_certificates};
use copies::accept_encrypted;
use labrpc::{Context, Instant, NodeId};
use mocks::{Echo, LARGE, Message, Talker};
use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use support::deadline::{self, LIMIT};
use support::ports::free_addresses;
use tempfile::TempDir;

const SECOND: Duration = Duration::from_secs(1);

/// Waits for another thread, without a pause. Panics at the deadline.
pub(crate) fn wait_until(mut is_done: impl FnMut() -> bool) {
    let started = std::time::Instant::now();
    while !is_done() {
        assert!(started.elapsed() < LIMIT, "the condition isn't met after {LIMIT:?}");
        std::thread::yield_now();
    }
}

/// Returns the result of a thread, or `None` if it has panicked. Panics at the deadline.
fn result_of<T>(thread: JoinHandle<T>) -> Option<T> {
    deadline::until(|| thread.is_finished());
    thread.join().ok()
}

/// Returns the options of the first of these servers.
fn options(servers: &[SocketAddr], folder: &Path) -> Options {
    Options {
        me: 0,
        servers: servers.to_vec(),
        names: servers.iter().map(ToString::to_string).collect(),
        listen: servers[0],
        clients: free_addresses(1)[0],
        max_clients: 2,
        certificates: None,
        folder: folder.to_path_buf(),
        journal: JournalOptions { segment_bytes: 1 << 16 },
        recording: None,
    }
}

/// A node in a thread. It stops when this value is dropped, and must end well.
struct Running(Stopper, Option<JoinHandle<()>>);

impl Running {
    fn start(
        node: Node,
        boot: impl FnOnce(&mut Context<'_, Message>) -> Talker + Send + 'static,
    ) -> Self {
        Self(node.stopper(), Some(std::thread::spawn(|| node.run(boot, Echo::default()).unwrap())))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.stop();
        let result = result_of(self.1.take().unwrap());
        assert!(result.is_some() || std::thread::panicking(), "a server has panicked");
    }
}

/// Some servers of a cluster, each in a thread.
struct Servers {
    addresses: Vec<SocketAddr>,
    clients: Vec<SocketAddr>,
    running: Vec<Running>,
    done: Receiver<NodeId>,
    _data: TempDir,
}

impl Servers {
    /// Starts the first `running` servers of a cluster.
    fn start(running: u16, servers: u16, certificates: Option<&Path>) -> Self {
        Self::start_with_names(running, servers, certificates, false)
    }

    /// If the servers `have_moved`, they know only each other's host names, and wrong addresses.
    fn start_with_names(
        running: u16,
        servers: u16,
        certificates: Option<&Path>,
        have_moved: bool,
    ) -> Self {
        let (addresses, clients) = (free_addresses(servers), free_addresses(servers));
        let (send, done) = channel();
        let data = TempDir::new().unwrap();
        let (known, names) = if have_moved {
            let name = |address: &SocketAddr| format!("localhost:{}", address.port());
            (free_addresses(servers), addresses.iter().map(name).collect())
        } else {
            (addresses.clone(), addresses.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        let start = |me: u16| {
            let options = Options {
                me,
                names: names.clone(),
                listen: addresses[usize::from(me)],
                clients: clients[usize::from(me)],
                certificates: certificates.map(|folder| Certificates::load(folder, me).unwrap()),
                ..options(&known, &data.path().join(me.to_string()))
            };
            let talker = Talker::new(servers, Instant::ZERO, send.clone());
            Running::start(Node::new(options).unwrap(), |_| talker)
        };
        let running = (0..running).map(start).collect();
        Self { addresses, clients, running, done, _data: data }
    }

    /// Connects to the first server as a stranger.
    fn connect(&self) -> TcpStream {
        connect(self.addresses[0])
    }

    /// Listens at the address of a server that doesn't run.
    fn occupy(&self, server: usize) -> TcpListener {
        TcpListener::bind(self.addresses[server]).unwrap()
    }

    /// Lets the first server believe a [`hello`] from `server`, while the socket is open.
    fn vouch_for(&self, server: usize) -> TcpStream {
        accept_and_confirm(&self.occupy(server))
    }

    /// Introduces itself to the first server, as server `from`, and returns the reason why that
    /// refuses it. Returns an empty text if it accepts it.
    fn introduce(&self, from: u16, connection: impl Read + Write) -> String {
        say_hello(&hello(&self.addresses, from, Membership::None), connection)
    }
}

/// Connects, as soon as the address has a listener.
fn connect(address: SocketAddr) -> TcpStream {
    deadline::socket(deadline::until_some(|| TcpStream::connect(address).ok()))
}

fn accept(listener: &TcpListener) -> TcpStream {
    listener.set_nonblocking(true).unwrap();
    let (socket, _) = deadline::until_some(|| listener.accept().ok());
    // On some systems, the socket inherits the mode of the listener.
    socket.set_nonblocking(false).unwrap();
    deadline::socket(socket)
}

/// Accepts a server's connection, and confirms it when its greeting has arrived.
fn accept_and_confirm(listener: &TcpListener) -> TcpStream {
    let socket = accept(listener);
    socket.peek(&mut [0]).unwrap();
    confirm(&socket);
    socket
}

/// Tells a server that the connection id in a [`hello`] is that of its sender.
fn confirm(mut connection: impl Write) {
    let mut bytes = PREAMBLE.to_vec();
    let id = Details::default().connection;
    write_frame(Kind::Hello, &mut bytes, |bytes| labgob::encode_into(&id, bytes));
    connection.write_all(&bytes).unwrap();
    connection.flush().unwrap();
}

/// Returns how server `from` introduces itself to the first server.
fn hello(servers: &[SocketAddr], from: u16, membership: Membership) -> Hello {
    let servers: Vec<_> = servers.iter().map(ToString::to_string).collect();
    let folders = vec![0; servers.len()];
    Hello {
        from,
        to: 0,
        servers,
        membership,
        folders,
        news: None,
        address: None,
        details: Details::default(),
    }
}

/// Sends the first frames of a connection, and returns the [`refusal`].
fn say_hello(hello: &Hello, mut connection: impl Read + Write) -> String {
    let mut bytes = PREAMBLE.to_vec();
    // Each hello gets a confirmation. The second hello waits until the first is accepted.
    for _ in 0..2 {
        write_frame(Kind::Hello, &mut bytes, |bytes| hello.clone().encode_into(bytes));
    }
    if let Err(error) = connection.write_all(&bytes) {
        return error.to_string();
    }
    refusal(connection)
}

/// Returns the reason that the other side sends, or else the error that ends the connection.
/// Returns an empty text if two confirmations come first.
fn refusal(mut connection: impl Read) -> String {
    let (mut frames, mut buffer) = (FrameReader::default(), [0; 4096]);
    let mut is_confirmed = false;
    loop {
        match frames.next_frame() {
            Ok(Some((Kind::Refusal, why))) => return String::from_utf8(why.to_vec()).unwrap(),
            Ok(Some(_)) if is_confirmed => return String::new(),
            Ok(Some(_)) => {
                is_confirmed = true;
                continue;
            }
            Ok(None) => {}
            Err(why) => return why,
        }
        match connection.read(&mut buffer) {
            Ok(0) => return "closed".into(),
            Ok(length) => frames.receive(&buffer[..length]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => panic!("the server is silent"),
            Err(error) => return error.to_string(),
        }
    }
}

fn is_open(mut socket: &TcpStream) -> bool {
    socket.set_nonblocking(true).unwrap();
    socket.read_to_end(&mut Vec::new()).is_err_and(|it| it.kind() == ErrorKind::WouldBlock)
}

fn certificates(servers: usize) -> TempDir {
    let folder = TempDir::new().unwrap();
    create_certificates(folder.path(), &vec![Vec::new(); servers]).unwrap();
    folder
}

/// Encrypts a connection to the first server with the certificate of `server`.
fn encrypt(folder: &TempDir, server: u16, socket: TcpStream) -> impl Read + Write {
    let tls = Certificates::load(folder.path(), server).unwrap().connect().unwrap();
    let rustls::Connection::Client(tls) = tls else { unreachable!("it connects as a client") };
    rustls::StreamOwned::new(tls, socket)
}

#[test]
#[ignore = "long"]
fn servers_exchange_large_messages() {
    let folder = certificates(3);
    for certificates in [None, Some(folder.path())] {
        let servers = Servers::start(3, 3, certificates);
        let mut done = BTreeSet::new();
        while done.len() < 3 {
            done.insert(servers.done.recv_timeout(LIMIT).expect("messages arrive"));
        }
    }
}

#[test]
fn servers_find_each_other_at_new_addresses() {
    let servers = Servers::start_with_names(2, 2, None, true);
    servers.done.recv_timeout(LIMIT).expect("messages arrive");
}

#[test]
fn a_server_needs_a_certificate_of_its_cluster() {
    let (folder, other) = (certificates(3), certificates(3));
    let servers = Servers::start(1, 3, Some(folder.path()));
    let mut second = accept_encrypted(&servers.occupy(1), &folder, 1).unwrap();
    confirm(&mut second);
    let introduce = |from, folder, certificate| {
        servers.introduce(from, encrypt(folder, certificate, servers.connect()))
    };
    assert_eq!(introduce(1, &folder, 1), "");
    assert_eq!(introduce(1, &folder, 2), "", "a restore can change its number");
    let refusal = introduce(1, &other, 1);
    assert!(refusal.contains("BadSignature"), "{refusal}");
    let authority = |folder: &TempDir| folder.path().join("authority.crt");
    std::fs::copy(authority(&folder), authority(&other)).unwrap();
    let refusal = introduce(1, &other, 1);
    assert!(refusal.contains("received fatal alert"), "{refusal}");
    let client = crate::connect_client(folder.path(), servers.connect()).unwrap();
    let refusal = servers.introduce(1, client);
    assert!(refusal.contains("CertificateRequired"), "{refusal}");
    // The answer is a TLS alert, which is not a frame.
    let refusal = servers.introduce(1, servers.connect());
    assert!(!refusal.is_empty());
}

#[test]
fn a_server_checks_whom_it_has_reached() {
    let (folder, other) = (certificates(3), certificates(3));
    for (posing, expected) in [(&folder, None), (&other, Some("alert"))] {
        let servers = Servers::start(1, 3, Some(folder.path()));
        let result = accept_encrypted(&servers.occupy(1), posing, 2).map(drop);
        match expected {
            None => assert!(result.is_ok(), "{result:?}"),
            Some(expected) => assert!(result.unwrap_err().to_string().contains(expected)),
        }
    }
}

/// Each server speaks only on the connection that it has opened itself, so that one counts.
#[test]
fn a_cluster_begins_although_a_connection_has_broken() {
    let servers = Servers::start(1, 3, None);
    let (listener, _third) = (servers.occupy(1), servers.vouch_for(2));
    let broken = accept_and_confirm(&listener);
    let mut one = servers.connect();
    assert_eq!(servers.introduce(1, &mut one), "");
    drop(broken);
    let mut connection = accept(&listener);
    let mut two = servers.connect();
    assert_eq!(servers.introduce(2, &mut two), "");

    let (mut frames, mut buffer) = (FrameReader::default(), [0; 4096]);
    'read: loop {
        while let Some((_, hello)) = frames.next_frame().unwrap() {
            let hello: Hello = labgob::decode(hello).unwrap();
            if matches!(hello.membership, Membership::Joined(_)) {
                break 'read;
            }
        }
        let length = connection.read(&mut buffer).expect("the server draws an id");
        assert!(length > 0, "the connection is closed");
        frames.receive(&buffer[..length]);
    }
}

/// A server votes as soon as it accepts clients.
#[test]
fn a_server_accepts_clients_when_all_others_have_the_id_of_the_cluster() {
    let servers = Servers::start(1, 3, None);
    let _others = [1, 2].map(|it| servers.vouch_for(it));
    for from in [1, 2] {
        assert!(TcpStream::connect(servers.clients[0]).is_err());
        let hello = hello(&servers.addresses, from, Membership::Joined(7));
        assert_eq!(say_hello(&hello, servers.connect()), "");
    }
    connect(servers.clients[0]);
}

#[test]
#[ignore = "long"]
fn a_server_that_stops_answers_every_request() {
    let servers = Servers::start(1, 1, None);
    let mut client = connect(servers.clients[0]);
    client.write_all(b"wait").unwrap();
    let mut echo = [0; 4];
    client.read_exact(&mut echo).unwrap();
    servers.running[0].0.stop();
    let mut rest = String::new();
    client.read_to_string(&mut rest).unwrap();
    assert_eq!(rest, "no answer");
}

#[test]
fn refuses_what_is_no_server_of_this_version() {
    let servers = Servers::start(1, 3, None);
    let _second = servers.vouch_for(1);
    assert_eq!(servers.introduce(1, servers.connect()), "");
    for (bytes, expected) in [
        (b"GET / HTTP/1.1\r\n\r\n".as_slice(), "not a server"),
        (b"labrpc\x00\x63", "version 99"),
        (b"labrpc\x00\x04\xff\xff\xff\x7f\x00", "2147483647 bytes"),
        (b"labrpc\x00\x04\x03\x00\x00\x00\x00abc", "invalid"),
        (b"labrpc\x00\x04\x00\x00\x00\x00\x01", "unexpected frame"),
    ] {
        let mut socket = servers.connect();
        socket.write_all(bytes).unwrap();
        let refusal = refusal(socket);
        assert!(refusal.contains(expected), "{refusal}");
    }
    let folder = certificates(3);
    let refusal = servers.introduce(1, encrypt(&folder, 1, servers.connect()));
    assert!(refusal.contains("corrupt message"), "{refusal}");
}

#[test]
fn refuses_servers_with_another_list_and_those_of_another_cluster() {
    let servers = Servers::start(1, 3, None);
    let _others = [1, 2].map(|it| servers.vouch_for(it));
    let addresses = &servers.addresses;
    let other = [addresses[0], addresses[1], addresses[1]];
    let joined = |from, id| hello(addresses, from, Membership::Joined(id));
    for (hello, expected) in [
        (hello(&other, 1, Membership::None), "was started with the servers"),
        (Hello { to: 2, ..joined(1, 7) }, "expected server 3 here"),
        (joined(1, 7), ""),
        (joined(2, 7), ""),
        (joined(1, 8), "belongs to cluster 0000000000000008"),
    ] {
        let refusal = say_hello(&hello, servers.connect());
        assert!(
            refusal.contains(expected) && refusal.is_empty() == expected.is_empty(),
            "{refusal}"
        );
    }
}

/// The data on a broken connection can arrive after that on the next one.
#[test]
fn a_late_introduction_does_not_replace_a_newer_connection() {
    let servers = Servers::start(1, 3, None);
    let _second = servers.vouch_for(1);
    let late = servers.connect();
    // The server accepts connections in order, so it has `late` before the next one is opened.
    assert_eq!(servers.introduce(1, servers.connect()), "");
    let newer = servers.connect();
    assert_eq!(servers.introduce(1, &newer), "");
    let why = servers.introduce(1, &late);
    assert!(why.contains("has a newer connection"), "{why}");
    assert!(is_open(&newer));
}

/// macOS refuses to connect a socket to itself.
#[cfg(target_os = "linux")]
#[test]
fn a_socket_that_has_reached_itself_is_refused() {
    use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
    let address = free_addresses(1)[0];
    let socket = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    bind(&socket, &address).unwrap();
    connect(&socket, &address).unwrap();
    let socket = TcpStream::from(socket);
    let mut stream = Stream::new(mio::net::TcpStream::from_std(socket), None);
    assert_eq!(stream.connect().unwrap_err().kind(), ErrorKind::ConnectionRefused);
    drop(stream);
    TcpListener::bind(address).unwrap();
}

#[cfg(unix)]
#[test]
fn the_system_notices_when_the_other_side_has_crashed() {
    let (address, poll) = (free_addresses(1)[0], mio::Poll::new().unwrap());
    let mut listeners = crate::listener::Listeners::new(mio::Token(0), "client");
    listeners.open(&poll, address).unwrap();
    let _client = TcpStream::connect(address).unwrap();
    let (socket, _) = listeners.accept(Instant::ZERO).unwrap();
    assert!(rustix::net::sockopt::socket_keepalive(&socket).unwrap());
}

#[test]
#[ignore = "long"]
fn silent_strangers_hold_nothing_for_long() {
    let folder = certificates(3);
    let servers = Servers::start(1, 3, Some(folder.path()));
    let _others = [1, 2].map(|it| {
        let mut other = accept_encrypted(&servers.occupy(it.into()), &folder, it).unwrap();
        confirm(&mut other);
        other
    });
    let introduced = servers.connect();
    assert_eq!(servers.introduce(1, encrypt(&folder, 1, introduced.try_clone().unwrap())), "");
    // There is room for 16, so the first leaves before its 3 s are over. A slow host tries again.
    let (mut strangers, started) = deadline::until_some(|| {
        let started = std::time::Instant::now();
        let mut strangers: Vec<_> = (0..100).map(|_| servers.connect()).collect();
        strangers[99].write_all(b"\x16\x03\x01").unwrap();
        strangers[0].read_to_end(&mut Vec::new()).unwrap();
        (started.elapsed() < SECOND).then_some((strangers, started))
    });
    assert_eq!(servers.introduce(2, encrypt(&folder, 2, servers.connect())), "");
    strangers[99].read_to_end(&mut Vec::new()).unwrap();
    assert!(started.elapsed() > SECOND);
    assert!(is_open(&introduced), "a server that has introduced itself may stay");
}

/// If each client had a limit of its own, a step for all of them could take longer than others wait
/// for a leader.
#[test]
fn busy_clients_share_the_limit_of_a_step() {
    let servers = Servers::start(1, 1, None);
    let question = &vec![b'x'; 16 << 20];
    std::thread::scope(|scope| {
        for _ in 0..2 {
            let socket = connect(servers.clients[0]);
            let (mut writer, mut answer) = (socket.try_clone().unwrap(), vec![0; question.len()]);
            scope.spawn(move || writer.write_all(question).unwrap());
            scope.spawn(move || (&socket).read_exact(&mut answer).unwrap());
        }
    });
}

#[test]
fn clients_are_encrypted_and_limited() {
    let folder = certificates(1);
    for certificates in [None, Some(folder.path())] {
        let servers = Servers::start(1, 1, certificates);
        let connect = || connect(servers.clients[0]);
        let question = vec![b'x'; 3 << 20];
        let mut clients = Vec::new();
        for _ in 0..2 {
            let socket = connect();
            let writer = socket.try_clone().unwrap();
            let mut answer = vec![0; question.len()];
            if let Some(folder) = certificates {
                let mut client = crate::connect_client(folder, socket).unwrap();
                for piece in 0..3 {
                    let range = piece << 20..(piece + 1) << 20;
                    client.write_all(&question[range.clone()]).unwrap();
                    client.read_exact(&mut answer[range]).unwrap();
                }
            } else {
                std::thread::scope(|scope| {
                    scope.spawn(|| (&writer).write_all(&question).unwrap());
                    (&socket).read_exact(&mut answer).unwrap();
                });
            }
            assert!(answer == question);
            clients.push(writer);
        }
        let mut text = String::new();
        connect().read_to_string(&mut text).unwrap();
        assert_eq!(text, if certificates.is_some() { "" } else { "full" });
    }
}
