//! What a program can do with its server.

use crate::cluster::{Cluster, get, until, wait_for_snapshot};
use crate::flags::{Flags, Op};
use replicated::{Error, RequestId};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

#[test]
fn a_read_at_any_server_sees_the_last_call() {
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| cluster.start(id));
    for count in 1..=90 {
        assert_eq!(get(servers[count % 3].call(Op::Count)), count);
        assert_eq!(get(servers[count / 3 % 3].read(|it| it.count)), count as u64);
    }
    let result = servers[0].read(|it| assert!(it.count == 0, "not zero")).wait();
    assert_eq!(result, Err(Error::Panicked("not zero".into())));
    let own = servers[0].clone();
    let result = servers[0].read(move |_| own.read(|_| ()).wait()).wait();
    assert!(result.unwrap_err().to_string().contains("must not wait"));
    assert_eq!(get(servers[0].read_local(|it| it.count)), 90);
}

#[test]
fn a_new_leader_has_all_operations_and_fences_the_old_one() {
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| cluster.start(id));
    let leader = || until(|| servers.iter().find_map(|it| Some((it, it.status().leading_term?))));
    let (old, old_term) = until(|| {
        Some(leader()).filter(|(it, term)| it.call_as_leader(*term, Op::Count).wait().is_ok())
    });
    let (ended, never) =
        (old.wait_for_status(|it| it.ended.clone()), old.wait_for_status(|_| None::<()>));
    let unmet = old.wait_until(|_| None::<()>);
    old.stop().unwrap();
    assert_eq!(get(ended), Ok(()));
    for pending in [never, unmet, old.read(|_| ()), old.wait_for_status(|_| None)] {
        assert_eq!(pending.wait(), Err(Error::Stopped));
    }
    assert_eq!(old.call(Op::Count).wait(), Err(Error::Stopped));
    let (new, term) = leader();
    assert!(term > old_term);
    assert_eq!(get(new.read_local(|it| it.count)), 1);
    assert_eq!(new.call_as_leader(old_term, Op::Count).wait(), Err(Error::NotLeader));
    new.stop().unwrap();
    let last = servers.iter().find(|it| it.status().ended.is_none()).unwrap();
    get(last.wait_for_status(|it| it.leader.is_none().then_some(())));
}

#[test]
fn json_values_and_request_ids_survive_snapshots_and_restarts() {
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| cluster.start(id));
    let value = json!({ "on": true, "for": ["a", 0.5, null] });
    get(servers[1].call(Op::Set("x".into(), value.clone())));
    let id: RequestId = get(servers[0].request_id()).to_string().parse().unwrap();
    let op = Op::Set("x".into(), Value::Null);
    for server in &servers {
        assert_eq!(get(server.call_once(id, op.clone())), value);
    }
    get(servers[0].call(Op::Count));
    let state = get(servers[0].read(Flags::clone));
    servers.iter().for_each(wait_for_snapshot);
    drop(servers);
    let alone = cluster.start(2);
    assert_eq!(get(alone.read_local(Flags::clone)), state);
    let _other = cluster.start(3);
    assert_eq!(get(alone.call_once(id, op)), value);
    assert_eq!(
        alone.call_once("99999-1".parse().unwrap(), Op::Count).wait(),
        Err(Error::Forgotten)
    );
}

#[test]
fn a_condition_outlasts_timeouts_and_sees_no_old_state() {
    let cluster = Cluster::new(3);
    let [first, second, late] = [1, 2, 3].map(|id| cluster.start(id));
    get(late.call(Op::Count));
    drop(late);
    let calls: Vec<_> = (1..5_000).map(|_| first.call(Op::Count)).collect();
    assert_eq!(calls.into_iter().filter_map(|it| get(it).as_u64()).max(), Some(5_000));
    wait_for_snapshot(&first);
    drop((first, second));
    let late = cluster.builder(3).timeout(Duration::from_secs(1)).start(Flags::default()).unwrap();
    let any = late.wait_until(|it| Some(it.count));
    let more = late.wait_until(|it| (it.count > 5_000).then_some(it.count));
    assert_eq!(late.read(|_| ()).wait(), Err(Error::Unavailable));
    let first = cluster.start(1);
    assert_eq!(get(any), 5_000);
    get(first.call(Op::Count));
    assert_eq!(get(more), 5_001);
}

#[test]
fn a_deadline_comes_by_itself_and_never_early() {
    let cluster = Cluster::new(1);
    let (began, time) = (Instant::now(), Duration::from_millis(1_200));
    get(cluster.start(1).call(Op::AlarmIn(time)));
    let server = cluster.start(1);
    until(|| get(server.read_local(|it| (it.rings == 1).then_some(()))));
    assert!(began.elapsed() >= time);
    get(server.call(Op::AlarmIn(Duration::ZERO)));
    get(server.call(Op::AlarmIn(Duration::MAX)));
    assert_eq!(get(server.read(|it| (it.rings, it.alarm))), (2, Some(Duration::MAX)));
}

#[test]
fn a_read_can_tell_the_time_of_an_idle_cluster() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    let before = get(server.read_at(|_, at| at));
    std::thread::sleep(Duration::from_millis(300));
    let after = get(server.read_at(|_, at| at));
    assert!(after.now >= before.now + Duration::from_millis(300) && after.index > before.index);
    assert_eq!(serde_json::to_value(server.status()).unwrap()["members"][0]["id"], 1);
}

#[test]
fn a_lost_folder_is_replaced_over_tls() {
    let cluster = Cluster::new(3);
    replicated::create_certificates(cluster.path(0), 3).unwrap();
    let start =
        |id| cluster.builder(id).certificates(cluster.path(0)).start(Flags::default()).unwrap();
    let [_first, _second, third] = [1, 2, 3].map(start);
    get(third.call(Op::Count));
    drop(third);
    assert!(replicated::rejoin(cluster.path(3)).is_err());
    std::fs::remove_dir_all(cluster.path(3)).unwrap();
    let empty = cluster.builder(3).certificates(cluster.path(0)).start(Flags::default());
    let why = empty.and_then(|it| get(it.wait_for_status(|it| it.ended.clone()))).unwrap_err();
    assert!(why.to_string().contains("the directory of this server is empty"), "{why}");
    for _ in 0..2 {
        replicated::rejoin(cluster.path(3)).unwrap();
    }
    let third = start(3);
    assert_eq!(get(third.wait_until(|it| Some(it.count))), 1);
}

#[test]
fn the_port_for_operators_needs_the_password() {
    let cluster = Cluster::new(1);
    let _server = cluster.builder(1).password("secret").start(Flags::default()).unwrap();
    let mut socket = TcpStream::connect(&cluster.peers[0]).unwrap();
    socket
        .write_all(
            b"AUTH\r\nAUTH x\r\nINFO\r\nAUTH secret\r\nSNAPSHOTPART\r\nPING\r\nHost: x\r\nPING\r\n",
        )
        .unwrap();
    let mut answers = String::new();
    socket.read_to_string(&mut answers).unwrap();
    let words: Vec<_> = answers.lines().filter_map(|it| it.split(' ').next()).collect();
    assert_eq!(words, ["-ERR", "-WRONGPASS", "-NOAUTH", "+OK", "-ERR", "+PONG", "-ERR"]);
}
