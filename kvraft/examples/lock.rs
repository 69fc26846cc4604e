//! An example of a custom service, and a test of it: a lock with leases and fencing tokens. Servers
//! and clients crash and pause, the network fails, and all clocks run at different speeds.
//!
//! A client that crashes can't release its lock. So the lock is only leased: unless the holder renews
//! the lease in time, another client can get the lock. Replicas can't read a clock to find out when
//! a lease expires. They use the [`ClusterClock`], which is the same on all of them.
//!
//! A lease alone doesn't guarantee exclusive access. A client may pause in the middle of its work,
//! lose the lock to another client, and not notice. So each lease has a higher token than the
//! previous one, and its holder adds the token to its writes. A store that has seen token 4 refuses
//! a write with token 3.

use kvraft::rsm::{
    Actor, Clients, ClusterClock, Config, Outcome, Server, Service, Sessions, Stamp,
};
use labrpc::{FaultKind, FaultSchedule, Network, NodeId, Plan, Rng, SimTime, World};
use raft::Raft;
use std::time::Duration;

/// How long a lease lasts, in cluster time: longer than an election, so that the test covers leases
/// that outlive a leader.
const LEASE: Duration = Duration::from_secs(2);

/// How long a holder relies on its lease, by its own clock, from when it asked for it. In this test,
/// clocks run up to 10 % fast or slow, so that a client's second may be as long as 1.22 seconds of
/// the leader.
const RELY: Duration = Duration::from_millis(1_600);

#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Lock {
    clock: ClusterClock,
    expires: Duration,
    lease: Lease,
    sessions: Sessions<Lease>,
}

/// The present or latest lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Lease {
    pub(crate) client: u64,
    pub(crate) token: u64,
}

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) enum Op {
    /// Gets the lock if it is free, or renews the client's lease.
    Acquire { client: u64, at: Stamp },
    /// Ends the lease with this token.
    Release { token: u64 },
}

impl Service for Lock {
    type Op = Op;
    type Reply = Lease;

    fn apply(&mut self, op: &Op) -> Outcome<Lease> {
        match *op {
            Op::Acquire { client, at } => {
                let now = self.clock.advance(at);
                if now >= self.expires {
                    self.lease = Lease { client, token: self.lease.token + 1 };
                }
                if self.lease.client == client {
                    self.expires = now + LEASE;
                }
            }
            Op::Release { token } if token == self.lease.token => self.expires = Duration::ZERO,
            Op::Release { .. } => {}
        }
        Outcome::Done(self.lease) // not `Refused`: "another client has the lock" is a final answer
    }

    fn stamp(op: &mut Op, stamp: Stamp) {
        if let Op::Acquire { at, .. } = op {
            *at = stamp;
        }
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<Lease>> {
        Some(&mut self.sessions) // a request that arrives twice is done once
    }

    fn is_read(_: &Op) -> bool {
        false
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        labgob::decode(state).map(|loaded| *self = loaded)
    }
}

/// Returns the token of the lease that a client relies on now, if there is one.
fn relies_on(
    world: &World<Actor<Lock, Raft>>,
    clients: &Clients<Lock>,
    node: NodeId,
) -> Option<u64> {
    let calls = clients.calls();
    let mut latest = calls.iter().rev().filter(|call| call.node == node);
    // While the client renews its lease, it still relies on the previous answer.
    let call = latest.find(|it| it.returned.is_some() || matches!(it.op, Op::Release { .. }))?;
    match (&call.op, &call.returned) {
        (Op::Acquire { client, .. }, Some((_, Outcome::Done(lease))))
            if lease.client == *client && world.clock(node).since(call.called.clock) < RELY =>
        {
            Some(lease.token)
        }
        _ => None,
    }
}

fn main() {
    for seed in 0..10 {
        run(seed);
    }
}

#[test]
fn two_clients_never_hold_the_lock_of_the_example() {
    main();
}

fn run(seed: u64) {
    let mut world: World<Actor<Lock, Raft>> = World::new(seed, Network::unreliable());
    let servers = [0, 1, 2].map(NodeId::new);
    for _ in servers {
        world.add(move |cx| Server::boot(cx, &servers, Lock::default(), Config::default()).into());
    }
    let clients = Clients::default();
    // A client that restarts needs a new name: a late copy of an old request could release its lease.
    let mut name = None;
    let nodes = [(); 3].map(|()| {
        clients.add(&mut world, &servers, move |last, rng| {
            let client = *name.get_or_insert_with(|| rng.next_u64());
            Some(match last {
                Some(Outcome::Done(lease)) if lease.client == client && rng.chance(1, 8) => {
                    Op::Release { token: lease.token }
                }
                _ => Op::Acquire { client, at: Stamp::default() },
            })
        })
    });

    let schedule = FaultSchedule {
        nodes: world.ids().collect(),
        during: SimTime::ZERO..SimTime::ZERO + Duration::from_secs(30),
        every: Duration::from_millis(200),
        lasts: Duration::from_millis(50)..Duration::from_secs(2),
        max_down: 2,
        network: Network::unreliable(),
        kinds: vec![FaultKind::Crash, FaultKind::Pause, FaultKind::Isolate, FaultKind::Drift],
    };
    let mut latest = 0;
    let check = |world: &mut World<_>| {
        let tokens = nodes.iter().filter_map(|&node| relies_on(world, &clients, node));
        match tokens.collect::<Vec<u64>>()[..] {
            [] => {}
            [token] if token >= latest => latest = token,
            ref tokens => return Err(format!("clients rely on {tokens:?} after {latest}")),
        }
        Ok(())
    };
    let plan = Plan::random(&mut Rng::new(seed), &schedule);
    if let Err(why) = plan.run(&mut world, schedule.during.end, check) {
        panic!("seed {seed}, {}: {why}", world.now());
    }
    println!("seed {seed}: {latest} leases, never two at once, in {}", world.now());

    world.run_for(Duration::from_secs(5));
    let lock = |id: NodeId| world.node(id).expect("all servers are up").server().service();
    assert!(lock(servers[0]).lease.token > latest, "seed {seed}: the lock is stuck");
}
