//! What the guide says about indexes and request ids.

use crate::cluster::{Cluster, get};
use crate::flags::{Flags, Op};
use replicated::{Error, Replica};
use serde_json::json;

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
fn a_request_id_is_refused_for_another_order_or_another_empty_value() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    let set = |value| Op::Set(String::new(), value);
    for (first, second) in [
        (json!([1, 9]), json!([9, 1])),
        (json!({ "a": ["x", "y"] }), json!({ "a": ["y", "x"] })),
        (json!(0), json!(false)),
        (json!(null), json!([])),
    ] {
        let id = get(server.request_id());
        let reply = get(server.call_once(id, set(first.clone())));
        assert_eq!(server.call_once(id, set(second)).wait(), Err(Error::ReusedId));
        assert_eq!(get(server.call_once(id, set(first))), reply);
    }
}
