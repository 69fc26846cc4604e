//! A program changes its servers.

use crate::cluster::{Cluster, LONG, get, until};
use crate::flags::{Flags, Op};
use replicated::{Admin, Replica, ServerError};
use std::time::Duration;

#[test]
fn a_server_is_replaced_and_its_successor_is_saved() {
    let (old, new, restored) = (Cluster::new(1), Cluster::new(1), Cluster::new(1));
    let first = old.builder(1).password("secret").start(Flags::default()).unwrap();
    get(first.call(Op::Count));
    let admin = Admin::new(&old.peers).timeout(LONG);
    assert!(admin.remove(1).unwrap_err().to_string().contains("needs a password"));
    let admin = admin.password("secret");
    assert_eq!(admin.add(&new.peers[0], new.path(2), Some(1)), Ok(2));
    assert_eq!(
        admin.members().unwrap().iter().map(|it| it.is_voter).collect::<Vec<_>>(),
        [true, false]
    );
    let moved = Replica::builder(2, &restored.peers).data(new.path(2)).start(Flags::default());
    assert!(moved.unwrap_err().to_string().contains("belongs to server 2"));

    let second = new.builder(2).password("secret").start(Flags::default()).unwrap();
    let why = get(first.wait_for_status(|it| it.ended.clone())).unwrap_err();
    assert!(why.to_string().contains("has been removed"), "{why}");
    get(second.wait_for_status(|it| (it.members[0].id == 2).then_some(())));
    assert_eq!(get(second.call(Op::Count)), 2);
    drop(second);

    assert_eq!(
        replicated::backup_folders(new.path(0), &[new.path(2), old.path(1)], Flags::default()),
        Ok(true)
    );
    replicated::restore(new.path(0), restored.path(1), Flags::default()).unwrap();
    assert_eq!(get(restored.start(1).call(Op::Count)), 3);
}

#[test]
fn a_restart_without_the_password_must_be_allowed() {
    let cluster = Cluster::new(1);
    let server = cluster.builder(1).password("secret").start(Flags::default()).unwrap();
    get(server.call(Op::Count));
    drop(server);
    let error = cluster.builder(1).start(Flags::default()).unwrap_err();
    assert!(error.to_string().contains("with `allow_weaker_access`"), "{error}");
    let server = cluster.builder(1).allow_weaker_access().start(Flags::default()).unwrap();
    get(server.call(Op::Count));
}

/// A program that uses `Admin` has no flags, and may have no program `kvraft` either.
#[test]
fn the_errors_of_admin_name_functions_of_the_library() {
    let plain = Cluster::new(1);
    let server = plain.builder(1).password("secret").start(Flags::default()).unwrap();
    get(server.call(Op::Count));
    expect_advice("`Admin::password`", || Admin::new(&plain.peers).remove(1).unwrap_err());
    // The address is refused before anything connects to it.
    let admin = Admin::new(&plain.peers).password("secret");
    expect_advice("`Admin::certificates`", || {
        admin.add("192.0.2.1:7001", plain.path(2), None).unwrap_err()
    });

    let encrypted = Cluster::new(1);
    replicated::create_certificates(encrypted.path(0), 1).unwrap();
    let builder = encrypted.builder(1).certificates(encrypted.path(0));
    let server = builder.start(Flags::default()).unwrap();
    get(server.call(Op::Count));
    expect_advice("`Admin::certificates`", || Admin::new(&encrypted.peers).remove(1).unwrap_err());

    let halved = Cluster::new(2);
    let [first, second] = [1, 2].map(|id| halved.start(id));
    get(first.call(Op::Count));
    drop(second);
    let admin = Admin::new(&halved.peers).timeout(Duration::ZERO);
    expect_advice("`replicated::backup_folders`", || admin.lead(2).unwrap_err());
}

/// Repeats a call until its error has this advice. A slow server can cause other errors first.
fn expect_advice(advice: &str, mut fail: impl FnMut() -> ServerError) {
    let text = until(|| Some(fail().to_string()).filter(|text| text.contains(advice)));
    assert!(!text.contains("--") && !text.contains("'kvraft"), "{text}");
}
