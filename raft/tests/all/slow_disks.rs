//! Servers that take steps during slow syncs. After each step, a copy of the world loses power, and
//! must have kept all that its servers have promised.

use labrpc::{Context, Instant, Network, NodeId, Persister, Process, World};
use raft::beyond::Extensions;
use raft::{AppendOutcome, Config, Consensus, Index, Message, Raft, Status, Term, View};
use std::time::Duration;

/// Half of all power cuts keep some unsynced writes, so each test runs with several seeds.
const SEEDS: u64 = 6;

const A: NodeId = NodeId::new(0);
const B: NodeId = NodeId::new(1);
const C: NodeId = NodeId::new(2);

#[derive(Clone)]
struct Server {
    raft: Raft,
    /// The message of the last step.
    received: Option<(NodeId, Message)>,
    /// When each read was confirmed.
    reads: Vec<Instant>,
}

impl Server {
    fn after_step(&mut self, cx: &Context<'_, Message>, received: Option<(NodeId, Message)>) {
        self.received = received;
        while self.raft.next_applied(&*cx.disk).is_some() {}
        while let Some((_, Ok(_))) = self.raft.next_read() {
            self.reads.push(cx.now);
        }
    }
}

impl Process for Server {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        self.raft.on_message(cx, from, message.clone());
        self.after_step(cx, Some((from, message)));
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.raft.on_wakeup(cx);
        self.after_step(cx, None);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }

    fn steps_during_sync(&self) -> bool {
        self.raft.steps_during_sync()
    }

    fn may_leave(&self, message: &Message, disk: &dyn Persister) -> bool {
        self.raft.may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Context<'_, Message>) {
        self.raft.on_synced(cx);
        self.after_step(cx, None);
    }
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Servers with round trips of 2 ms. Only the test starts elections.
struct Cluster(World<Server>);

impl Cluster {
    /// Runs a test for each seed. The first server leads, and has committed entry 1.
    fn each(servers: usize, test: impl Fn(&mut Self)) {
        for seed in 0..SEEDS {
            let mut world =
                World::new(seed, Network { delay: ms(1)..ms(1), ..Network::reliable() });
            world.allow_steps_during_sync();
            let election_timeout = ms(100_000)..ms(200_000);
            for _ in 0..servers {
                let config =
                    Config { election_timeout: election_timeout.clone(), ..Config::default() };
                world.add(move |cx| {
                    let raft = Raft::boot(cx, &[A, B, C][..servers], config.clone());
                    Server { raft, received: None, reads: Vec::new() }
                });
            }
            let mut cluster = Self(world);
            cluster.elect(A);
            cluster.propose(A);
            cluster.run(500);
            assert_eq!(cluster.commit(A), 1);
            test(&mut cluster);
        }
    }

    fn call(&mut self, id: NodeId, call: impl FnOnce(&mut Raft, &mut Context<'_, Message>)) {
        let step = |server: &mut Server, cx: &mut Context<'_, Message>| {
            call(&mut server.raft, cx);
            server.after_step(cx, None);
        };
        self.0.poke(id, step).expect("the server is up");
        self.check_promises(id);
    }

    fn elect(&mut self, id: NodeId) {
        self.call(id, Raft::stand);
        self.run(200);
        assert!(self.status(id).is_leader);
    }

    fn propose(&mut self, id: NodeId) {
        self.call(id, |raft, cx| assert!(raft.propose(cx, b"x").is_ok()));
    }

    fn read(&mut self, id: NodeId) {
        self.call(id, |raft, cx| assert!(matches!(raft.read(cx), Some(Ok(_)))));
    }

    fn run(&mut self, millis: u64) {
        let end = self.0.now() + ms(millis);
        while self.0.step_until(end) {
            if let Some(id) = self.0.stepped() {
                self.check_promises(id);
            }
        }
    }

    fn status(&self, id: NodeId) -> Status {
        raft(&self.0, id).status()
    }

    fn commit(&self, id: NodeId) -> u64 {
        self.status(id).commit.get()
    }

    /// Checks that a power cut would undo neither a server's commit, nor what it has just been told.
    fn check_promises(&self, id: NodeId) {
        let mut after = self.0.clone();
        for server in self.0.ids() {
            after.restart(server).unwrap();
        }
        let keeps = |server, index: Index| {
            index <= raft(&after, server).last_included().index
                || term_at(&after, server, index) == term_at(&self.0, id, index)
        };
        let commit = self.status(id).commit;
        if term_at(&self.0, id, commit).is_some() {
            let holders = self.0.ids().filter(|server| keeps(*server, commit)).count();
            assert!(2 * holders > self.0.ids().count(), "{id} commits {commit} too early");
        }

        let Some((from, message)) = &self.0.node(id).unwrap().received else { return };
        let sender = raft(&after, *from);
        assert!(sender.status().term >= message.term(), "{from} forgets {message:?}");
        let is_kept = match message {
            _ if sender.status().term > message.term() => true,
            Message::RequestVote(_) => sender.voted_for() == Some(*from),
            Message::RequestVoteReply(reply) if reply.granted => sender.voted_for() == Some(id),
            Message::AppendEntriesReply(reply) => match reply.outcome {
                AppendOutcome::Matched(index) => keeps(*from, index),
                _ => true,
            },
            _ => true,
        };
        assert!(is_kept, "{from} forgets {message:?}");
    }

    /// Leaves server A with a durable entry 2 that B, the next leader, lacks.
    fn depose_with_an_entry(&mut self) {
        self.0.isolate(A);
        self.propose(A);
        self.elect(B);
        self.0.rejoin(A);
        self.run(500);
        assert_eq!((self.status(A).last.index.get(), self.status(A).term), (2, Term::new(2)));
    }
}

fn raft(world: &World<Server>, id: NodeId) -> &Raft {
    &world.node(id).expect("the server is up").raft
}

fn term_at(world: &World<Server>, id: NodeId, index: Index) -> Option<Term> {
    raft(world, id).entry(world.disk(id), index).map(|(term, _)| term)
}

#[test]
fn a_leader_whose_disk_hangs_needs_both_followers() {
    Cluster::each(3, |cluster| {
        cluster.0.set_sync_time(A, ms(60_000));
        cluster.propose(A);
        cluster.run(2);
        assert_eq!(cluster.commit(A), 2);
        cluster.0.isolate(C);
        cluster.propose(A);
        cluster.run(1_000);
        assert_eq!(cluster.commit(A), 2);
    });
}

#[test]
fn a_leader_commits_when_its_own_sync_completes_the_majority() {
    for servers in [1, 2] {
        Cluster::each(servers, |cluster| {
            cluster.0.set_sync_time(A, ms(30));
            cluster.propose(A);
            cluster.run(29);
            assert_eq!(cluster.commit(A), 1);
            cluster.run(1);
            assert_eq!(cluster.commit(A), 2);
        });
    }
}

#[test]
fn a_probe_gets_no_reply_before_its_entry_is_durable() {
    Cluster::each(3, |cluster| {
        for follower in [B, C] {
            cluster.0.set_sync_time(follower, ms(3_000));
        }
        cluster.propose(A);
        cluster.run(2_900);
        assert_eq!(cluster.commit(A), 1);
        cluster.run(200);
        assert_eq!(cluster.commit(A), 2);
    });
}

#[test]
fn each_read_takes_one_round_trip_while_all_disks_hang() {
    Cluster::each(3, |cluster| {
        for server in [A, B, C] {
            cluster.0.set_sync_time(server, ms(60_000));
        }
        cluster.propose(A);
        let mut expected = Vec::new();
        for _ in 0..5 {
            cluster.run(1);
            cluster.read(A);
            expected.push(cluster.0.clock(A) + ms(2));
        }
        cluster.run(10);
        assert_eq!(cluster.0.node(A).unwrap().reads, expected);
    });
}

#[test]
fn a_reply_confirms_no_later_round_than_its_own() {
    Cluster::each(3, |cluster| {
        cluster.read(A);
        cluster.run(1);
        cluster.0.cut(A, B);
        cluster.0.cut(A, C);
        cluster.read(A);
        cluster.run(1_000);
        assert_eq!(cluster.0.node(A).unwrap().reads.len(), 1);
    });
}

#[test]
fn an_entry_that_replaces_a_durable_one_is_not_durable() {
    Cluster::each(3, |cluster| {
        cluster.depose_with_an_entry();
        cluster.0.set_sync_time(A, ms(3_000));
        cluster.propose(B);
        cluster.run(3_500);
    });
}

#[test]
fn a_sync_does_not_cover_an_entry_that_was_replaced_during_it() {
    Cluster::each(3, |cluster| {
        cluster.depose_with_an_entry();
        cluster.0.set_sync_time(A, ms(3_000));
        cluster.call(A, |raft, cx| raft.snapshot(cx, Index::new(1), b"state"));
        cluster.propose(B);
        cluster.run(6_500);
    });
}

#[test]
fn a_sync_does_not_cover_later_entries() {
    Cluster::each(3, |cluster| {
        cluster.0.set_sync_time(B, ms(3_000));
        cluster.propose(A);
        cluster.run(10);
        cluster.propose(A);
        cluster.run(6_500);
    });
}

#[test]
fn a_snapshot_of_an_unsynced_entry_does_not_make_it_durable() {
    Cluster::each(3, |cluster| {
        cluster.0.set_sync_time(B, ms(5_000));
        cluster.propose(A);
        cluster.run(2_000);
        assert_eq!(cluster.commit(B), 2);
        cluster.call(B, |raft, cx| raft.snapshot(cx, Index::new(2), b"state"));
        cluster.run(3_500);
    });
}

#[test]
fn votes_and_their_requests_wait_for_the_sync() {
    Cluster::each(3, |cluster| {
        for server in [A, B, C] {
            cluster.0.set_sync_time(server, ms(30));
        }
        cluster.elect(B);
    });
}

#[test]
fn an_acknowledgement_waits_for_its_term() {
    Cluster::each(3, |cluster| {
        cluster.0.isolate(C);
        cluster.elect(B);
        cluster.0.set_sync_time(C, ms(3_000));
        cluster.0.rejoin(C);
        cluster.run(3_500);
    });
}

#[test]
fn a_leader_steps_down_on_request_unless_it_is_alone() {
    for servers in [1, 3] {
        Cluster::each(servers, |cluster| {
            cluster.call(A, Raft::step_down);
            let Status { is_leader, term, .. } = cluster.status(A);
            assert_eq!((is_leader, term), (servers == 1, Term::new(1)));
        });
    }
}
