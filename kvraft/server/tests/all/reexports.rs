//! The released items that this package re-exports from others. `cargo semver-checks` doesn't
//! follow such re-exports, so these signatures must compile instead.

#![expect(unused_qualifications, reason = "some types have two released paths")]

use kvraft::rsm::{NoAnswer, Seq, SessionId};
use kvraft::store::{Command, Response, Store};
use kvraft_server::connection::{self, MAX_ALL_INPUT, REDIS_VERSION};
use kvraft_server::cursors::Cursors;
use kvraft_server::glob::Pattern;
use kvraft_server::metrics::Published;
use kvraft_server::resp::{Arguments, Parsed, Parser, ProtocolError, Writer, parse_integer};
use kvraft_server::{
    Answer, BackupReport, BackupWriter, CallError, Connection, Figures, GatewayFrontend, Inspector,
    NodeInfo, Protocol, RedisFrontend, Server, Shared,
};
use labgob::Bytes;
use std::error::Error;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::panic::UnwindSafe;
use std::rc::Rc;
use std::time::Duration;

fn is_send<T: Send + UnwindSafe + Unpin>() {}

fn is_plain_data<T: Debug + Send + Sync + UnwindSafe>() {}

fn is_error<T: Error + Clone + Eq + Send + Sync>() {}

fn is_protocol<P: Protocol<Store>>() {
    let _: bool = P::CHECKS_PASSWORD;
    let _: fn(&Store) -> Option<(usize, usize)> = P::data_size;
    let _: [fn(&Store) -> usize; 2] = [P::keys, P::expiring_keys];
    let _: [fn(&P) -> bool; 3] = [P::is_stranger, P::wants_input, P::is_closing];
    let _: fn(&mut P, SocketAddr) = P::set_address;
    let _: fn(&mut P, &[u8]) = P::receive;
    let _: fn(&mut P, &dyn NodeInfo) -> Option<Command> = P::next_command;
    let _: fn(&P) -> Option<(SessionId, Seq)> = P::once;
    let _: fn(&mut P, Result<Response, NoAnswer>) -> usize = P::finish;
    let _: [fn(&P) -> bool; 2] = [P::is_yielding, P::owes_answer];
    let _: [fn(&mut P); 3] = [P::refuse, P::refuse_undecodable, P::end_input];
    let _: fn(&mut P, &str) = P::tell;
    let _: fn(&mut P) -> &mut Vec<u8> = P::output;
}

#[test]
fn connections_keep_their_paths_and_signatures() {
    let shared: Rc<connection::Shared> = Shared::new(None::<String>, 0_u64);
    shared.limit_input(MAX_ALL_INPUT);
    shared.set_time_of_day(|| Duration::ZERO);
    let _: connection::Connection = Connection::new(&shared);
    let _: Inspector = Inspector::new(&shared);
    is_send::<Shared>();
    is_protocol::<Connection>();
    is_protocol::<Inspector>();
    assert_eq!((MAX_ALL_INPUT, REDIS_VERSION), (512 << 20, "7.2.0"));
}

#[test]
fn a_node_needs_only_two_methods() {
    struct Node;
    impl connection::NodeInfo for Node {
        fn info(&self, _: Option<&str>) -> String {
            String::new()
        }

        fn writes(&self) -> Option<u64> {
            None
        }
    }
    assert_eq!((Node.level(), Node.save(), Node.link()), (0_u16, false, false));
    Node.note_backup();
    assert_eq!(Node.part(0_u64, 0_u32), None::<Vec<u8>>);
}

#[test]
fn cursors_and_patterns_keep_their_paths_and_signatures() {
    is_plain_data::<Cursors>();
    let (mut cursors, key) = (Cursors::new(1_u64), Bytes::from("a"));
    let first: u64 = cursors.add(&key);
    assert_eq!(cursors.get(first), Some(&key));
    assert_eq!(cursors.advance(first, None), 0);

    is_plain_data::<Pattern>();
    let pattern = Pattern::new(b"a*").unwrap();
    assert!(pattern.matches(b"ab") && pattern.cost(b"ab") <= Pattern::MAX_LENGTH);
}

#[test]
fn the_parser_keeps_its_paths_and_signatures() {
    is_send::<Parser>();
    is_error::<ProtocolError>();
    let _: [fn(&Parser) -> usize; 2] = [Parser::unread, Parser::memory];
    let mut parser = Parser::default();
    parser.receive(b"GET 7\r\n");
    let parsed: Result<Parsed<'_>, ProtocolError> = parser.peek(true, 1000_usize);
    let words: Arguments<'_> = match parsed.unwrap() {
        Parsed::Command(words) => words,
        Parsed::Incomplete | Parsed::TooLarge(_) => panic!("it is a whole, short command"),
    };
    assert_eq!((words.len(), words.skip(1).size()), (2_usize, 65_usize));
    assert_eq!(words.get(1), words.from(1).next());
    assert_eq!(parse_integer(&words[1]), Some(7_i64));
    parser.consume();
}

#[test]
fn the_writer_keeps_its_paths_and_signatures() {
    let Writer { output, is_resp3 } = Writer::default();
    let _: (Vec<u8>, bool) = (output, is_resp3);
    let _: [fn(&mut Writer, &str); 3] = [Writer::status, Writer::error, Writer::text];
    let _: [fn(&mut Writer, usize); 4] = [Writer::count, Writer::array, Writer::set, Writer::map];
    let _: [fn(&mut Writer); 2] = [Writer::null, Writer::null_array];
    let _: fn(&mut Writer, i64) = Writer::integer;
    let _: fn(&mut Writer, &[u8]) = Writer::bulk;
}

#[test]
fn frontends_keep_their_paths_and_signatures() {
    fn is_frontend(_: &impl runtime::Frontend<Server>) {}
    is_plain_data::<Published>();
    is_plain_data::<Figures>();
    let figures = Figures::new(1_u16, Published::default().clone());
    let _: (u16, &Vec<String>) = (figures.port, &figures.servers);
    let shared = Shared::new(None, 0);
    let frontend: RedisFrontend = GatewayFrontend::new(move || Connection::new(&shared), figures);
    is_frontend(&frontend.with_recording());
    assert_eq!(kvraft_server::serve::host_and_port("a:1").unwrap(), ("a", 1_u16));
}

#[test]
fn calls_keep_their_paths_and_signatures() {
    use CallError::{BadOperation, BadReply, Busy, CrossSlot, NotDone, Stopped, TooLong, Unknown};
    type Called = Result<u8, CallError>;
    fn is_future<T: IntoFuture<Output = Called, IntoFuture: Send> + Send>() {}
    is_future::<Answer<u8>>();
    is_error::<CallError>();
    let _ = [NotDone, Unknown, Stopped, TooLong, CrossSlot, Busy, BadOperation, BadReply];
    let _: fn(Answer<u8>) -> Called = Answer::wait;
    let _: fn(&Answer<u8>, Duration) -> Option<Called> = Answer::wait_for;
    let _: NoAnswer = kvraft_server::NoAnswer::NoMajority;
}

#[test]
fn backups_keep_their_paths_and_signatures() -> io::Result<()> {
    let _: replicated::BackupReport = BackupReport::default();
    let mut writer: BackupWriter<Vec<u8>> = BackupWriter::new(Vec::new(), 1_u64)?;
    writer.add(b"")?;
    assert!(writer.finish()?.starts_with(b"kvraft backup"));
    Ok(())
}
