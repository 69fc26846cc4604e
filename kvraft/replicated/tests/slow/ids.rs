//! What the guide says about indexes and request ids.

use crate::cluster::{Cluster, get};
use crate::flags::{Content, Flags, Op};
use replicated::{Error, Replica};

fn token_and_index(server: &Replica<Flags>) -> (u64, u64) {
    let leader = get(server.wait_for_leadership());
    get(server.call_as_leader(leader.term, Op::Count));
    (leader.fencing_token, server.status().applied)
}

#[test]
fn an_index_falls_after_a_restore_but_grows_in_a_pair_with_the_token() {
    let (old, new) = (Cluster::new(1), Cluster::new(1));
    let server = old.start(1);
    get(server.call(Op::Count));
    get(server.backup(old.path(0)));
    let before = (0..50).map(|_| token_and_index(&server)).max().unwrap();
    replicated::restore(old.path(0), new.path(1), Flags::default()).unwrap();
    let after = token_and_index(&new.start(1));
    assert!(after.1 < before.1 && after > before, "{before:?}, then {after:?}");
}

#[test]
fn a_restore_can_be_repeated_until_a_server_has_used_its_folder() {
    let (old, new) = (Cluster::new(1), Cluster::new(1));
    let server = old.start(1);
    for file in [8, 9] {
        get(server.call(Op::Count));
        get(server.backup(old.path(file)));
    }
    let restore = |file| replicated::restore(old.path(file), new.path(1), Flags::default());
    restore(8).unwrap();
    restore(8).unwrap();
    assert!(restore(9).unwrap_err().to_string().contains("another backup"));
    assert_eq!(get(new.start(1).wait_until(|it| Some(it.count))), 1);
    assert!(restore(8).is_err());
}

#[test]
fn the_order_of_a_byte_string_counts_for_a_request_id_but_not_that_of_a_list() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    let reuse_id = |op: fn(Vec<u8>) -> Op| {
        let id = get(server.request_id());
        get(server.call_once(id, op(vec![254, 255])));
        server.call_once(id, op(vec![255, 254])).wait().err()
    };
    assert_eq!(reuse_id(|it| Op::WithContent(Content::Bytes(it.into()))), Some(Error::ReusedId));
    assert_eq!(reuse_id(|it| Op::Set(String::new(), it.into())), None);
}
