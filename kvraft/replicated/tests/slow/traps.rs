//! Mistakes and limits get an error with their cause, and lose nothing.

use crate::cluster::{Cluster, LONG, get, wait_for_snapshot};
use crate::flags::{Content, Flags, OneWay, Op};
use crate::logs;
use crate::till::{self, First, Till};
use replicated::{Admin, At, Builder, Error, Machine, Replica, ServerErrorKind};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use std::assert_matches;
use std::net::TcpListener;
use std::time::Duration;

#[test]
fn what_cannot_be_sent_is_refused() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    let deep = (0..200).fold(Value::Null, |it, _| Value::Array(vec![it]));
    for (op, cause, may_be_done) in [
        (Op::OneWay(OneWay::Value), "unknown variant `Value`", false),
        (Op::Set("x".repeat(5 << 20), Value::Null), "the limit is 4194304", false),
        (Op::Set("x".into(), deep), "nested too deeply", false),
        (Op::WithContent(Content::Bytes("a".into())), r#"is b"a" before, and "a" after"#, false),
        (Op::LongReply, "its reply can't be sent", true),
    ] {
        let error = server.call(op).wait().unwrap_err();
        assert!(error.to_string().contains(cause) && error.may_be_done() == may_be_done, "{error}");
    }
    assert_eq!(get(server.read(Flags::clone)), Flags::default());
}

#[test]
fn a_state_that_cannot_be_loaded_keeps_its_log() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    get(server.call(Op::OneWayState(true)));
    get(server.call(Op::Set("x".repeat(100_000), Value::Null)));
    let why = get(server.wait_for_status(|it| it.snapshot_error.clone()));
    assert!(why.contains("unknown variant `Value`"), "{why}");
    drop(server);
    let server = cluster.start(1);
    assert_eq!(get(server.read(|it| it.values.len())), 1);
    get(server.wait_for_status(|it| it.snapshot_error.clone()));
    get(server.call(Op::OneWayState(false)));
    get(server.wait_for_status(|it| it.snapshot_error.is_none().then_some(())));
}

#[test]
fn a_panic_ends_the_server_with_its_message() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    assert_eq!(server.call(Op::Panic).wait(), Err(Error::Unknown));
    let why = get(server.wait_for_status(|it| it.ended.clone())).unwrap_err();
    assert!(why.to_string().contains("on purpose"), "{why}");
    assert_eq!(server.stop(), Err(why));
}

#[test]
fn the_queue_is_bounded() {
    let cluster = Cluster::new(2);
    let server = cluster.start(1);
    // A call that is dropped leaves the queue.
    let mut calls: Vec<_> = (0..200_000).map(|_| server.call(Op::Count)).collect();
    let count =
        calls.iter_mut().position(|it| it.wait_timeout(Duration::ZERO) == Some(Err(Error::Busy)));
    assert_eq!(count.map(|it| it / 100), Some(1_000));
    assert_eq!(server.upgrade().wait_timeout(Duration::ZERO), None);
    assert_eq!(server.wait_for_leadership().wait_timeout(Duration::ZERO), None);
}

#[test]
fn the_timeout_includes_the_time_in_the_queue() {
    let cluster = Cluster::new(2);
    let start =
        || cluster.builder(1).timeout(Duration::from_millis(300)).start(Flags::default()).unwrap();
    let server = start();
    assert_eq!(
        server.call(Op::Count).wait(),
        Err(Error::Unavailable),
        "a new cluster lacks a server"
    );
    assert_eq!(get(cluster.start(2).read(|it| it.count)), 0);
    drop(server);
    let server = start();
    // While the server is in this closure, the others arrive. So they are all due at the same time.
    let (sender, receiver) = std::sync::mpsc::sync_channel(0);
    let _busy = server.read_local(move |_| receiver.iter().count());
    sender.send(()).unwrap();
    let calls: Vec<_> = (0..50_000).map(|_| server.call(Op::Count)).collect();
    let mut read = server.read(|_| ());
    drop(sender);
    assert_eq!(calls.into_iter().next().unwrap().wait(), Err(Error::Unavailable));
    get(server.read_local(|_| ()));
    assert_eq!(read.wait_timeout(Duration::ZERO), Some(Err(Error::Unavailable)));
}

#[test]
fn start_names_what_is_wrong() {
    let cluster = Cluster::new(3);
    let fails = |builder: Builder<Flags>, state, cause| {
        let why = builder.start(state).unwrap_err().to_string();
        assert!(why.contains(cause) && !why.contains("--"), "{why}");
    };
    let _taken = TcpListener::bind(&cluster.peers[1]).unwrap();
    let _running = cluster.start(3);
    for (builder, cause) in [
        (cluster.builder(2), "another program, perhaps an earlier server, uses it"),
        (cluster.builder(1).data(cluster.path(3)), "another server is using"),
        (cluster.builder(0), "the id is 0"),
        (cluster.builder(1).election_timeout(Duration::ZERO), "`election_timeout` is 0ns"),
        (cluster.builder(1).log_limit(1), "`log_limit` is 1 bytes"),
        (cluster.builder(1).listen("0.0.0.0:7001"), "`Builder::certificates`"),
        (Replica::builder(1, ["localhost"]), "not a host and port"),
    ] {
        fails(builder, Flags::default(), cause);
    }
    let kind = |builder: Builder<Flags>| builder.start(Flags::default()).unwrap_err().kind();
    assert_eq!(kind(cluster.builder(2)), ServerErrorKind::AddressInUse);
    assert_eq!(kind(cluster.builder(1).data(cluster.path(3))), ServerErrorKind::DirectoryInUse);
    assert_eq!(kind(cluster.builder(0)), ServerErrorKind::InvalidOption);
    fails(
        cluster.builder(1),
        Flags { one_way: Some(OneWay::Value), ..Flags::default() },
        "unknown variant",
    );
}

#[test]
fn an_empty_server_is_small_and_waits_for_its_election_timeout() {
    let cluster = Cluster::new(1);
    let (began, timeout) = (std::time::Instant::now(), Duration::from_millis(1_100));
    let server = cluster
        .builder(1)
        .election_timeout(timeout)
        .log_limit(1 << 30)
        .start(Flags::default())
        .unwrap();
    get(server.call(Op::Count));
    assert!(began.elapsed() >= timeout);
    wait_for_snapshot(&server);
    drop(server);
    let bytes: u64 = std::fs::read_dir(cluster.path(1))
        .unwrap()
        .map(|it| it.unwrap().metadata().unwrap().len())
        .sum();
    assert!(bytes < 10 << 20, "{bytes}");
}

#[test]
fn a_request_id_belongs_to_one_operation_also_after_a_restart() {
    let cluster = Cluster::new(1);
    let start = || cluster.builder(1).start(Till::<First>::default()).unwrap();
    let seats = |count| till::Op::Seats((0..count).collect());
    let server = start();
    let [pay, reserve] = [(); 2].map(|()| get(server.request_id()));
    let paid = get(server.call_once(pay, till::Op::Pay(5)));
    let reserved = get(server.call_once(reserve, seats(200)));
    wait_for_snapshot(&server);
    let repeat_at = |server: Replica<Till<First>>| {
        for (id, op) in [(pay, till::Op::Pay(700)), (pay, seats(200)), (reserve, seats(201))] {
            assert_eq!(server.call_once(id, op).wait(), Err(Error::ReusedId));
        }
        assert_eq!(get(server.call_once(pay, till::Op::Pay(5))), paid);
        assert_eq!(get(server.call_once(reserve, seats(200))), reserved);
        assert_eq!(get(server.read(|it| (it.sum, it.seats.len()))), (5, 200));
    };
    repeat_at(server);
    repeat_at(start());
}

#[test]
fn a_state_that_comes_back_as_another_is_not_saved_or_copied() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    get(server.call(Op::BytesInState));
    let why = get(server.wait_for_status(|it| it.snapshot_error.clone()));
    assert!(why.contains(r#"`files[7]` is b"a" before, and "a" afterwards"#), "{why}");
    assert_matches!(server.view().wait(), Err(Error::BadState(_)));
    assert_matches!(server.backup(cluster.path(9)).wait(), Err(Error::BadState(_)));
    let state = get(server.read(Flags::clone));
    drop(server);
    let as_initial = cluster.builder(1).start(state.clone()).unwrap_err();
    assert!(as_initial.to_string().contains("`files[7]`"), "{as_initial}");
    assert_eq!(get(cluster.start(1).read(Flags::clone)), state);
}

#[test]
fn a_server_does_not_begin_empty_beside_data() {
    let cluster = Cluster::new(1);
    get(cluster.start(1).call(Op::Count));
    let above = cluster.builder(1).data(cluster.path(1).parent().unwrap());
    assert_eq!(above.start(Flags::default()).unwrap_err().kind(), ServerErrorKind::WrongDirectory);
}

#[test]
fn a_dropped_call_never_begins_and_a_detached_one_does() {
    let cluster = Cluster::new(2);
    let server = cluster.start(1);
    drop(server.call(Op::Set("dropped".into(), Value::Null)));
    server.call(Op::Count).detach();
    let _other = cluster.start(2);
    assert_eq!(get(server.wait_until(|it| (it.count == 1).then_some(it.values.len()))), 0);
}

#[test]
fn a_long_save_is_logged_and_all_targets_are_below_replicated() {
    #[derive(Default, Deserialize)]
    struct Slow(String);

    impl Serialize for Slow {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            std::thread::sleep(Duration::from_millis(100));
            self.0.serialize(serializer)
        }
    }

    impl Machine for Slow {
        type Op = usize;
        type Reply = ();

        fn apply(&mut self, length: &usize, _: At) {
            self.0 = "x".repeat(*length);
        }
    }

    logs::collect();
    let cluster = Cluster::new(1);
    let server = cluster.builder(1).start(Slow::default()).unwrap();
    get(server.call(2_700_000));
    assert!(
        logs::line_with("with 2.7 MB of the state in one step").contains("`replicated::Table`")
    );
    logs::line_with("replicated::runtime: ready for clients");
    let strays: Vec<_> =
        logs::all().into_iter().filter(|it| !it.starts_with("replicated::")).collect();
    assert!(strays.is_empty(), "{strays:?}");
}

#[test]
fn an_admin_waits_for_a_new_cluster() {
    let cluster = Cluster::new(2);
    let admin = Admin::new(&cluster.peers);
    let why = admin.clone().timeout(Duration::from_millis(100)).members().unwrap_err();
    assert_eq!(why.kind(), ServerErrorKind::Unreachable);
    let port = TcpListener::bind(&cluster.peers[1]).unwrap();
    let transfer = std::thread::spawn(move || admin.timeout(LONG).lead(2));
    // The servers start after an attempt has failed.
    support::deadline::run(move || drop(port.accept().unwrap()));
    let _servers = [1, 2].map(|id| cluster.start(id));
    transfer.join().unwrap().unwrap();
}

#[test]
fn options_show_no_password() {
    let builder = Replica::<Flags>::builder(1, ["127.0.0.1:7001"]).password("secret");
    let text = format!("{:?}", (builder.clone(), Admin::new(["db1:7001"]).password("secret")));
    assert!(text.contains("127.0.0.1:7001") && text.contains("db1") && !text.contains("secret"));
}
