//! What wakes `wait_until`, besides an operation.

use crate::cluster::{Cluster, LONG, get, until, wait_for_snapshot};
use crate::flags::{Flags, Op};
use replicated::{Error, Pending, Replica};
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::time::Duration;

/// Begins to wait for a condition, and returns when the server has found it unmet. The receiver
/// is disconnected when the server drops the condition.
fn wait_in_vain(
    server: &Replica<Flags>,
    is_met: fn(&Flags) -> bool,
) -> (Pending<()>, Receiver<bool>) {
    let (sender, results) = mpsc::channel();
    let pending = server.wait_until(move |flags| {
        let _ = sender.send(is_met(flags));
        is_met(flags).then_some(())
    });
    assert_eq!(results.recv_timeout(LONG), Ok(false));
    (pending, results)
}

#[test]
fn a_snapshot_from_the_leader_wakes_a_condition() {
    let cluster = Cluster::new(3);
    let [first, second, behind] = [1, 2, 3].map(|id| cluster.start(id));
    let (done, _) = wait_in_vain(&behind, |flags| flags.values.contains_key("last"));

    // The server takes no entries while its thread is in this closure.
    let (entered, has_entered) = mpsc::channel();
    let (release, released) = mpsc::channel::<()>();
    let blocked = behind.read_local(move |_| {
        entered.send(()).unwrap();
        let _ = released.recv_timeout(LONG);
    });
    has_entered.recv_timeout(LONG).unwrap();

    // The first entries are already on their way to that server, so they must change nothing.
    for _ in 0..10 {
        assert_eq!(first.call_as_leader(0, Op::Count).wait(), Err(Error::NotLeader));
    }
    // Each entry exceeds the log's limit, so the others keep none beside their snapshots.
    for name in ["filler"; 5].into_iter().chain(["last"]) {
        get(first.call(Op::Set(name.into(), "x".repeat(100 << 10).into())));
    }
    wait_for_snapshot(&first);
    wait_for_snapshot(&second);
    drop(release);
    get(blocked);
    get(done);
}

#[test]
fn an_expiry_wakes_a_condition() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    let (rung, _) = wait_in_vain(&server, |flags| flags.rings == 1);
    get(server.call(Op::AlarmIn(Duration::from_millis(100))));
    get(rung);
}

#[test]
fn a_server_frees_a_condition_that_the_program_has_dropped() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    let (never, results) = wait_in_vain(&server, |_| false);
    drop(never);
    until(|| {
        // A read lets the server take a step, and changes nothing.
        get(server.read_local(|_| ()));
        (results.try_recv() == Err(TryRecvError::Disconnected)).then_some(())
    });
}
