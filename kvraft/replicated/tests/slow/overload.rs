//! Real servers with a slow `apply`. The simulated ones have the tests that depend on time.

use crate::cluster::{Cluster, LONG, get};
use replicated::client::ErrorKind;
use replicated::{At, Client, Error, Machine, Replica};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Each operation takes 20 ms.
#[derive(Default, Serialize, Deserialize)]
struct Slow(usize);

impl Machine for Slow {
    type Op = ();
    type Reply = ();

    fn apply(&mut self, (): &(), _: At) {
        std::thread::sleep(Duration::from_millis(20));
        self.0 += 1;
    }
}

/// Returns a server that is a cluster of its own, and leads.
fn start(cluster: &Cluster, timeout: Duration) -> Replica<Slow> {
    let server = cluster.builder(1).timeout(timeout).serve_calls().start(Slow(0)).unwrap();
    get(server.wait_for_status(|it| it.leading_term));
    server
}

#[test]
fn a_burst_is_served_in_part_while_local_reads_go_on() {
    let cluster = Cluster::new(1);
    let server = start(&cluster, Duration::from_secs(6));
    let (sender, looks) = std::sync::mpsc::channel();
    let first_change = server.wait_until(move |it| {
        let _ = sender.send(());
        (it.0 > 0).then_some(it.0)
    });
    looks.recv_timeout(LONG).unwrap();
    let calls: Vec<_> = (0..2_000).map(|_| server.call(())).collect();
    assert_eq!(get(first_change), 1, "a step applies one such operation");
    assert!(get(server.read_local(|it| it.0)) < 2_000);

    let results: Vec<_> = calls.into_iter().map(|mut it| it.wait_timeout(LONG).unwrap()).collect();
    let count = |result| results.iter().filter(|it| **it == result).count();
    let (done, busy) = (count(Ok(())), count(Err(Error::Busy)));
    // At most 300 fit into the timeout.
    assert!(done > 0 && busy > 1_600, "{done} calls are done, and {busy} refused");
    assert!((done..=2_000 - busy).contains(&get(server.wait_until(|it| Some(it.0)))));
}

/// A call that a client sent just before its deadline would end with an unknown outcome.
#[test]
fn a_client_sends_no_call_that_is_nearly_late() {
    let cluster = Cluster::new(1);
    let _server = start(&cluster, Duration::from_secs(2));
    let client = Client::<Slow>::builder(&cluster.peers).timeout(Duration::from_secs(8));
    let client = client.connect().unwrap();
    let calls: Vec<_> = (0..1_000).map(|_| client.call(())).collect();
    let errors: Vec<_> = calls.into_iter().filter_map(|it| it.wait().err()).collect();
    let unknown = errors.iter().filter(|it| it.may_be_done()).count();
    let busy = errors.iter().filter(|it| it.kind() == ErrorKind::Busy).count();
    assert!(busy > 0, "none of {} errors is a refusal, and {unknown} are unknown", errors.len());
}
