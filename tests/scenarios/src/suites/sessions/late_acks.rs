//! Reads that arrive at a deposed leader just before its followers' late acknowledgements.
//!
//! 1. The leader sends an entry or a heartbeat. The followers' acknowledgements are held back.
//! 2. The followers elect another leader, which commits a write.
//! 3. A read arrives at the old leader, and then the acknowledgements do.
//!
//! The old leader commits its entry, but its state lacks the write. So it must not answer the read.

use super::target::{STOPPED, Target};
use super::{Store, connect};
use crate::courier::Courier;
use crate::suites::background::set_links;
use crate::suites::generic::token;
use harness::kv_cluster::KvTestbed;
use harness::property::Unsafe;
use harness::run::Testbed;
use harness::script::Script;
use harness::{Outcome, ensure};
use labrpc::{HeldMessage, NodeId};
use linearizability::KvOp;

/// Enough time for a leader to send a heartbeat, or to act on a timer.
const TIMER_MS: u64 = 200;

/// What the followers acknowledge.
#[derive(Clone, Copy)]
pub(crate) enum Pending {
    Heartbeat,
    Read,
    Write,
    /// A new leader's first entry. Its Raft may first need a round trip to compare the logs.
    Noop {
        round_trips: usize,
    },
}

impl Pending {
    pub(crate) const ALL: [Self; 5] = [
        Self::Read,
        Self::Write,
        Self::Heartbeat,
        Self::Noop { round_trips: 0 },
        Self::Noop { round_trips: 1 },
    ];

    /// Says what has happened and what the old leader may have done wrong, for a failure.
    pub(crate) fn story(self) -> String {
        let sent = match self {
            Self::Heartbeat => "a heartbeat",
            Self::Read => "an earlier read",
            Self::Write => "an earlier write",
            Self::Noop { .. } => "the first messages of its term",
        };
        format!(
            "a read arrived at a deposed leader, just before late acknowledgements of {sent}. \
             Likely cause: a read waits for an entry or a heartbeat from before its arrival"
        )
    }
}

/// A leader whose followers' messages are held back.
pub(crate) struct LateAcks<C> {
    lab: Script<C>,
    leader: Target<C>,
    courier: Courier<C>,
    acks: Vec<HeldMessage>,
    /// The clients that have been cut off from some servers.
    clients: Vec<NodeId>,
}

impl<C: Testbed> LateAcks<C> {
    /// Chooses the leader, or a new one for [`Pending::Noop`], and holds its followers' messages.
    pub(crate) async fn hold(
        lab: &Script<C>,
        servers: &[NodeId],
        pending: Pending,
    ) -> Outcome<Self> {
        let mut leader = Target::leader(lab, servers).await?;
        if let Pending::Noop { .. } = pending {
            leader = leader.restart_and_elect().await?;
        }
        let courier = Courier::one_way(lab, &leader.others, leader.id);
        if let Pending::Noop { round_trips } = pending {
            for _ in 0..round_trips {
                lab.sleep_ms(20).await;
                courier.deliver(&courier.take());
            }
        }
        Ok(Self { lab: lab.clone(), leader, courier, acks: Vec::new(), clients: Vec::new() })
    }

    /// Lets a client, which is about to send a request, reach only this leader. The client's clock
    /// then nearly stops, so that it waits for the reply and makes no further entries.
    pub(crate) async fn admit(&mut self, client: NodeId) {
        let lab = &self.lab;
        let sent = || lab.simulation().world().links().sent(client, self.leader.id);
        let before = sent();
        connect(lab, &[client], &self.leader.others, false);
        lab.poll(10, 3_000, || sent() > before).await;
        lab.world(|world| world.set_drift(client, STOPPED));
        self.clients.push(client);
    }

    /// Lets the followers acknowledge, and then elect another leader. `writer` can reach only them.
    pub(crate) async fn depose(&mut self, writer: NodeId) -> Outcome {
        let (lab, leader) = (&self.lab, &self.leader);
        lab.sleep_ms(TIMER_MS).await;
        // The links to the leader stay up, because a cut would end the open calls of a Go solution.
        set_links(lab, &[leader.id], &leader.others, false);
        lab.world(|world| world.set_drift(leader.id, STOPPED));
        self.acks = self.courier.take();
        connect(lab, &[writer], &[leader.id], false);
        self.clients.push(writer);
        Target::leader(lab, &leader.others).await.map(drop)
    }

    /// Delivers the acknowledgements, and later the news of the election. Ends all faults.
    pub(crate) async fn deliver(self) {
        let Self { lab, leader, courier, acks, clients } = self;
        // The last request is still in transit.
        lab.sleep_ms(20).await;
        lab.world(|world| world.set_drift(leader.id, 0));
        courier.deliver(&acks);
        lab.sleep_ms(TIMER_MS).await;
        courier.release();
        connect(&lab, &clients, &[leader.id], true);
        connect(&lab, &clients, &leader.others, true);
        for client in clients {
            lab.world(|world| world.set_drift(client, 0));
        }
        leader.catch_up().await;
    }
}

/// Lets a get arrive before each kind of acknowledgement.
pub(crate) async fn get_before_late_acks<C: KvTestbed>(store: &Store<C>) -> Outcome {
    let (lab, writer) = (&store.lab, store.checker);
    let [early, late] = [store.client(), store.client()];
    for (round, pending) in (0..).zip(Pending::ALL) {
        let key = format!("late {round}");
        // These operations tell the clients which server leads.
        lab.put(early, &key, token(early.number, 0)).await;
        lab.get(late, &key).await;
        let mut acks = LateAcks::hold(lab, &store.servers, pending).await?;
        let early_call = match pending {
            Pending::Read => Some(store.start(early, KvOp::get(&key))),
            Pending::Write => Some(store.start(early, KvOp::append(&key, token(early.number, 1)))),
            Pending::Heartbeat | Pending::Noop { .. } => None,
        };
        if early_call.is_some() {
            acks.admit(early.id).await;
        }
        acks.depose(writer.id).await?;
        let value = token(writer.number, round);
        lab.append(writer, &key, &value).await;
        let get = store.start(late, KvOp::get(&key));
        acks.admit(late.id).await;
        acks.deliver().await;
        if let Some(call) = early_call {
            call.await;
        }
        let found = get.await;
        ensure!(
            found.contains(&value),
            Unsafe::Get,
            "{value:?} was appended to key {key:?}, but a later get has returned {found:?}: {}",
            pending.story()
        );
    }
    Ok(())
}
