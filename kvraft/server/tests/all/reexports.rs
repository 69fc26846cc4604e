//! The released items that this package re-exports from others. `cargo semver-checks` doesn't
//! follow such re-exports, so these signatures must compile instead.

#![expect(unused_qualifications, reason = "some types have two released paths")]

use kvraft::rsm::{NoAnswer, Seq, SessionId};
use kvraft::store::{Command, Response, Store};
use kvraft_server::connection::{self, MAX_ALL_INPUT, REDIS_VERSION};
use kvraft_server::cursors::Cursors;
use kvraft_server::glob::Pattern;
use kvraft_server::{Connection, Inspector, NodeInfo, Protocol, Shared};
use labgob::Bytes;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::panic::UnwindSafe;
use std::rc::Rc;
use std::time::Duration;

fn is_send<T: Send + UnwindSafe + Unpin>() {}

fn is_plain_data<T: Debug + Send + Sync + UnwindSafe>() {}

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
    let _: fn(&mut P) = P::refuse;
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
