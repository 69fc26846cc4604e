//! Servers tell a busy server from a dead one.

use crate::cluster::{Cluster, get, until};
use crate::flags::{Flags, Op};
use replicated::Replica;
use std::time::{Duration, Instant};

fn leader(servers: &[Replica<Flags>]) -> &Replica<Flags> {
    until(|| servers.iter().find(|it| it.status().leading_term.is_some()))
}

#[test]
fn a_leader_that_computes_for_long_stays_the_leader() {
    const ELECTION_TIMEOUT: Duration = Duration::from_millis(300);
    let busy_time = ELECTION_TIMEOUT * if support::long::is_on() { 8 } else { 4 };
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| {
        cluster.builder(id).election_timeout(ELECTION_TIMEOUT).start(Flags::default()).unwrap()
    });
    // A slow machine can cause an election, too. Without keepalives, each attempt does.
    until(|| {
        let leader = leader(&servers);
        get(leader.call(Op::Count));
        let term = leader.status().leading_term?;
        get(leader.read_local(move |_| {
            let began = Instant::now();
            while began.elapsed() < busy_time {
                std::thread::yield_now();
            }
        }));
        leader.call_as_leader(term, Op::Count).wait().ok()
    });
}

#[test]
fn the_status_of_the_leader_names_a_follower_while_it_is_down() {
    let cluster = Cluster::new(3);
    let [servers @ .., third] = [1, 2, 3].map(|id| cluster.start(id));
    get(third.call(Op::Count));
    drop(third);
    until(|| (leader(&servers).status().missing_voters == [3]).then_some(()));
    let _third = cluster.start(3);
    until(|| servers.iter().all(|it| it.status().missing_voters.is_empty()).then_some(()));
}
