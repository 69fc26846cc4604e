//! A `Client` with real servers.

use crate::cluster::{Cluster, LONG, get};
use crate::flags::Content;
use replicated::client::{self, ErrorKind};
use replicated::{Admin, At, Builder, Clerk, Client, Machine, Queryable, Replica};
use serde::{Deserialize, Serialize};
use std::assert_matches;
use std::fmt::Debug;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// The length of all texts so far.
#[derive(Default, Serialize, Deserialize)]
struct Length(usize);

impl Machine for Length {
    type Op = String;
    type Reply = usize;

    fn apply(&mut self, text: &String, _: At) -> usize {
        self.0 += text.len();
        self.0
    }
}

impl Queryable for Length {
    type Query = usize;
    type Answer = usize;

    fn query(&self, divisor: &usize) -> usize {
        self.0 / divisor
    }
}

/// A machine with other operations.
#[derive(Serialize, Deserialize)]
struct Other;

impl Machine for Other {
    type Op = u8;
    type Reply = ();

    fn apply(&mut self, _: &u8, _: At) {}
}

fn serve(builder: Builder<Length>) -> Replica<Length> {
    builder.serve_calls().serve_queries().start(Length(0)).unwrap()
}

fn client(servers: &[String]) -> client::Builder<Client<Length>> {
    Client::builder(servers).timeout(LONG)
}

#[track_caller]
fn refused<T: Debug>(result: Result<T, client::Error>, kind: ErrorKind, part: &str) {
    let error = result.unwrap_err();
    assert!(error.kind() == kind && error.message().contains(part), "{:?} {error}", error.kind());
    assert!(!error.may_be_done());
}

#[test]
fn calls_outlive_the_only_server_that_the_client_was_told_of() {
    let cluster = Cluster::new(3);
    let mut servers: Vec<_> = (1..=3).map(|id| serve(cluster.builder(id))).collect();
    let client = client(&cluster.peers[..1]).connect().unwrap();
    let mut calls: Vec<_> = (0..1_500).map(|_| client.clone().call("x".into())).collect();
    servers.remove(0);
    calls.push(client.call("x".into()));
    drop(client);
    let mut replies: Vec<_> = calls.into_iter().map(|it| it.wait().unwrap()).collect();
    replies.sort_unstable();
    assert_eq!(replies, (1..=1_501).collect::<Vec<_>>());
}

#[test]
fn a_call_is_resumed_after_an_outage_and_a_cancelled_one_is_not_sent() {
    let cluster = Cluster::new(1);
    let server = serve(cluster.builder(1));
    let client = client(&cluster.peers).connect().unwrap();
    drop(server);
    let mut short = client.with_timeout(Duration::from_millis(200)).call("x".into());
    assert!(short.wait_mut().unwrap_err().can_resume());
    let mut cancelled = client.call("x".repeat(1_000));
    cancelled.cancel();
    refused(cancelled.wait_mut(), ErrorKind::Cancelled, "cancelled");
    drop(client.call("x".repeat(10_000)));
    client.call("x".repeat(10)).detach();
    let mut revived = client.call("x".repeat(100));
    revived.cancel();
    revived.resume();
    revived.resume();

    let server = serve(cluster.builder(1));
    assert!(revived.wait().is_ok());
    server.wait_until(|it| (it.0 >= 110).then_some(())).wait().unwrap();
    short.resume();
    let length = loop {
        match short.wait_mut() {
            Err(error) if error.can_resume() => short.resume(),
            result => break result,
        }
    };
    assert_eq!(length, Ok(111));
    short.resume();
    assert_eq!(short.wait().unwrap_err().kind(), ErrorKind::Invalid);
    assert_eq!(client.query(1).wait(), Ok(111));
}

#[test]
fn queries_and_invalid_operations_write_no_entry() {
    let cluster = Cluster::new(1);
    let server = serve(cluster.builder(1));
    let client = client(&cluster.peers).connect().unwrap();
    assert_eq!(client.call("x".repeat(4_000_000)).wait(), Ok(4_000_000));
    let applied = server.status().applied;
    refused(client.call("x".repeat(5_000_000)).wait(), ErrorKind::Invalid, "the limit is");
    let other = Client::<Other>::builder(&cluster.peers).timeout(LONG).connect().unwrap();
    refused(other.call(7).wait(), ErrorKind::Refused, "can't decode");
    refused(client.query(0).wait(), ErrorKind::Refused, "panicked");
    assert_eq!(client.query(1_000).wait(), Ok(4_000));
    assert_eq!(server.status().applied, applied);
}

#[test]
fn a_server_offers_only_what_its_program_turns_on() {
    let cluster = Cluster::new(1);
    let server = cluster.builder(1).start(Length(0)).unwrap();
    refused(client(&cluster.peers).connect(), ErrorKind::Denied, "serve_calls");
    refused(Clerk::connect(&cluster.peers), ErrorKind::WrongServer, "isn't a store");
    server.stop().unwrap();
    let _server = cluster.builder(1).serve_queries().start(Length(0)).unwrap();
    let client = client(&cluster.peers).connect().unwrap();
    refused(client.call("x".into()).wait(), ErrorKind::Refused, "serve_calls");
    assert_eq!(client.query(1).wait(), Ok(0));
}

#[test]
fn the_password_of_clients_permits_no_administration() {
    let cluster = Cluster::new(1);
    let builder = || cluster.builder(1).serve_calls();
    for (wrong, why) in [
        (builder().password("a"), "needs a `client_password`"),
        (builder().client_password("a"), "needs a `password`"),
        (builder().password("a").client_password("a"), "equals"),
    ] {
        assert!(wrong.start(Length(0)).unwrap_err().to_string().contains(why));
    }
    let _server = serve(builder().password("root").client_password("guest"));
    refused(client(&cluster.peers).connect(), ErrorKind::Denied, "`password`");
    refused(client(&cluster.peers).password("root").connect(), ErrorKind::Denied, "WRONGPASS");
    assert!(Admin::new(&cluster.peers).password("guest").members().is_err());

    let mut socket = TcpStream::connect(&cluster.peers[0]).unwrap();
    socket
        .write_all(b"AUTH client guest\nMEMBERS\nBGSAVE\nSNAPSHOTPART 1 0\nBACKUPDONE\n")
        .unwrap();
    let replies = BufReader::new(socket).lines().skip(1).take(4);
    assert_eq!(replies.filter(|it| it.as_ref().unwrap().starts_with("-NOPERM")).count(), 4);
}

#[test]
fn a_client_needs_the_authority_of_its_servers() {
    let cluster = Cluster::new(1);
    let [own, other] = [8, 9].map(|number| cluster.path(number));
    replicated::create_certificates(&own, 1).unwrap();
    replicated::create_certificates(&other, 1).unwrap();
    let _server = serve(cluster.builder(1).certificates(&own).password("a").client_password("b"));
    let client = || client(&[format!("{0}, {0}", cluster.peers[0])]).password("b\r\n");
    refused(client().connect(), ErrorKind::Denied, "it uses TLS");
    refused(client().certificates(other).connect(), ErrorKind::Denied, "another CA");
    refused(client().certificates(cluster.path(7)).connect(), ErrorKind::Invalid, "authority.crt");
    assert_eq!(client().certificates(own).connect().unwrap().call("x".into()).wait(), Ok(1));
}

#[test]
fn another_cluster_at_the_address_gets_no_call() {
    let cluster = Cluster::new(1);
    let server = serve(cluster.builder(1));
    let old = client(&cluster.peers).connect().unwrap();
    refused(client(&cluster.peers).cluster_id(7).connect(), ErrorKind::WrongServer, "another");
    server.stop().unwrap();
    let hasty = client(&cluster.peers).timeout(Duration::from_millis(50));
    refused(hasty.connect(), ErrorKind::Unavailable, &cluster.peers[0]);
    let server = serve(cluster.builder(1).data(cluster.path(2)));
    refused(old.call("x".into()).wait(), ErrorKind::WrongServer, "another cluster");
    assert_eq!(get(server.read(|it| it.0)), 0);
}

/// Counts its queries, whose answers are long. Its replies can't be decoded without a panic.
#[derive(Serialize, Deserialize)]
struct Awkward;

static QUERIES: AtomicUsize = AtomicUsize::new(0);

#[derive(Debug, Serialize)]
struct Explosive;

impl<'de> Deserialize<'de> for Explosive {
    fn deserialize<D: serde::Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        panic!("on purpose")
    }
}

impl Machine for Awkward {
    type Op = ();
    type Reply = Explosive;

    fn apply(&mut self, (): &(), _: At) -> Explosive {
        Explosive
    }
}

impl Queryable for Awkward {
    type Query = ();
    type Answer = String;

    fn query(&self, (): &()) -> String {
        QUERIES.fetch_add(1, Relaxed);
        "x".repeat(4_000_000)
    }
}

#[test]
fn a_reply_that_panics_fails_only_its_call() {
    let cluster = Cluster::new(1);
    let _server = cluster.builder(1).serve_calls().start(Awkward).unwrap();
    let client = Client::<Awkward>::builder(&cluster.peers).timeout(LONG).connect().unwrap();
    for _ in 0..2 {
        let error = client.call(()).wait().unwrap_err();
        assert_eq!((error.kind(), error.may_be_done()), (ErrorKind::BadReply, true));
    }
}

#[test]
fn unread_answers_have_a_limit() {
    let cluster = Cluster::new(1);
    let _server = cluster.builder(1).serve_queries().start(Awkward).unwrap();
    let mut socket = TcpStream::connect(&cluster.peers[0]).unwrap();
    socket.write_all(&[&b"CALLS\n"[..], &b"QUERY 1 \xf6\n".repeat(40)].concat()).unwrap();
    assert_eq!(BufReader::new(socket).lines().nth(1).unwrap().unwrap(), "*2");
    assert!((1..20).contains(&QUERIES.load(Relaxed)));
}

/// Replies with the bytes of a text, which serde turns into a text again.
#[derive(Serialize, Deserialize)]
struct ToBytes;

impl Machine for ToBytes {
    type Op = Content;
    type Reply = Content;

    fn apply(&mut self, _: &Content, _: At) -> Content {
        self.query(&())
    }
}

impl Queryable for ToBytes {
    type Query = ();
    type Answer = Content;

    fn query(&self, (): &()) -> Content {
        Content::Bytes("a".into())
    }
}

#[test]
fn a_client_neither_sends_nor_gets_a_value_that_serde_changes() {
    let cluster = Cluster::new(1);
    let server = cluster.builder(1).serve_calls().serve_queries().start(ToBytes).unwrap();
    let client = Client::<ToBytes>::builder(&cluster.peers).timeout(LONG).connect().unwrap();
    refused(client.call(Content::Bytes("a".into())).wait(), ErrorKind::Invalid, "serde changes");
    refused(client.query(()).wait(), ErrorKind::BadReply, "serde changes");
    let error = client.call(Content::Text("a".into())).wait().unwrap_err();
    assert!(error.kind() == ErrorKind::BadReply && error.may_be_done(), "{error}");
    let result = server.call(Content::Text("a".into())).wait();
    assert_matches!(result, Err(replicated::Error::BadReply(_)));
}
