//! Gateways whose servers come and go.

use crate::cluster::{Gateways, SECOND, next_finished, start_op};
use kvraft::recorded::Setup;
use kvraft::rsm::{Config, Gateway, Outcome, Reads, Verdict, Wish};
use kvraft::store::{Command, Response, Store};
use labrpc::{CrashPoint, Network, NodeId, Rng, World};
use raft::{Consensus, Index, Members, Raft, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const MACHINES: usize = 26;

const ROUND: Duration = Duration::from_millis(40);

/// A cluster whose clients count up.
struct Trial {
    world: Gateways<Store>,
    setup: Setup,
    rng: Rng,
    counts: BTreeSet<i64>,
    leaders: BTreeMap<Term, NodeId>,
    /// The list as of each entry that some server has committed.
    lists: BTreeMap<Index, Option<Members>>,
}

fn id(index: u16) -> NodeId {
    NodeId::new(index)
}

fn add(address: &str, replaces: Option<NodeId>) -> Wish {
    Wish::Add { address: address.into(), replaces, founder: None }
}

impl Trial {
    fn new(seed: u64, servers: u16) -> Self {
        let raft = raft::Config {
            pre_vote: true,
            check_quorum: true,
            batching: true,
            snapshot_tail: 2,
            ..raft::Config::default()
        };
        let config = Config {
            raft,
            max_raft_state: Some(2000),
            part_bytes: Some(4000),
            reads: Reads::Index,
            shares_room: true,
        };
        let (counts, leaders, lists) = Default::default();
        let setup = Setup::of::<Store>(servers, config, usize::MAX);
        let mut trial = Self {
            world: World::new(seed, Network::reliable()),
            setup,
            rng: Rng::new(seed),
            counts,
            leaders,
            lists,
        };
        // The others wait until they are added.
        for _ in 0..MACHINES {
            let setup = trial.setup.clone();
            trial.world.add(move |cx| setup.boot(cx, Store::default()));
        }
        trial.run(3 * SECOND);
        trial
    }

    fn running(&self) -> impl Iterator<Item = (NodeId, &Gateway<Store, Raft>)> {
        self.world.ids().filter_map(|id| Some((id, self.world.node(id)?)))
    }

    fn leader(&self) -> NodeId {
        *self.leaders.values().next_back().expect("there has been a leader")
    }

    fn list(&self) -> Members {
        let first = || Members::first(&(0..self.setup.servers).map(id).collect::<Vec<_>>());
        self.lists.values().next_back().cloned().flatten().unwrap_or_else(first)
    }

    fn voters(&self) -> Vec<usize> {
        self.list().servers.iter().filter(|it| it.is_voter).map(|it| it.id.index()).collect()
    }

    fn any_member(&mut self) -> NodeId {
        let list = self.list();
        self.rng.pick(&list.servers).unwrap().id
    }

    fn run(&mut self, time: Duration) {
        for _ in 0..time.as_millis() / ROUND.as_millis() {
            let at = self.any_member();
            start_op(&mut self.world, at, Command::Add { key: "n".into(), amount: 1 });
            self.world.run_for(ROUND);
            self.check();
        }
    }

    fn check(&mut self) {
        let seed = self.world.seed();
        assert_eq!(self.world.halted(), None, "seed {seed}");
        for at in self.world.ids() {
            let Some(server) = self.world.node(at).map(Gateway::server) else { continue };
            assert_eq!((server.stop_reason(), server.refused()), (None, 0), "seed {seed}: {at}");
            if let Some(term) = server.leading_term() {
                assert_eq!(*self.leaders.entry(term).or_insert(at), at, "seed {seed}: two leaders");
            }
            let (commit, list) =
                (Consensus::status(server.raft()).commit, server.committed_members());
            assert_eq!(
                self.lists.entry(commit).or_insert_with(|| list.cloned()).as_ref(),
                list,
                "seed {seed}: {at} at {commit}"
            );
            while let Some(Some((session, outcome))) =
                self.world.poke(at, |it, _| it.next_finished())
            {
                self.world.poke(at, |it, _| it.close(session));
                if let Ok(Outcome::Done(Response::Integer(count))) = outcome {
                    assert!(self.counts.insert(count), "seed {seed}: the write {count} was lost");
                }
            }
        }
    }

    /// Repeats a wish for some seconds at most, and returns its last verdict.
    fn wish(&mut self, wish: &Wish, seconds: u32) -> Option<Verdict> {
        let (token, mut verdict) = (self.rng.next_u64(), None);
        for _ in 0..25 * seconds {
            let at = self.any_member();
            self.world.poke(at, |it, cx| it.wish(cx, token, wish.clone()));
            self.run(ROUND);
            verdict = self.world.node(at).and_then(|it| it.verdict(token).cloned()).or(verdict);
            if matches!(verdict, Some(Verdict::Done(_) | Verdict::Refused(_))) {
                break;
            }
        }
        verdict
    }

    #[track_caller]
    fn expect(&mut self, wish: &Wish, text: &str) {
        let verdict = format!("{:?}", self.wish(wish, 8));
        assert!(verdict.contains(text), "{wish:?}: {verdict}");
    }

    fn obstacle(&self, of: NodeId) -> &str {
        self.running().find_map(|it| it.1.server().obstacle(of)).unwrap_or_default()
    }

    fn disturb(&mut self) {
        let (at, other, world) = (self.any_member(), self.any_member(), &mut self.world);
        let crashes = [
            CrashPoint::Now,
            CrashPoint::Undone,
            CrashPoint::AfterWrites(1),
            CrashPoint::Unsent,
            CrashPoint::Unsynced,
        ];
        match self.rng.below(9) {
            0 | 1 if world.node(at).is_some() => world.crash(at, *self.rng.pick(&crashes).unwrap()),
            2 => world.isolate(at),
            3 if at != other => world.cut(at, other),
            4 => world.set_network(Network::unreliable().with_late_messages()),
            5 => world.set_disk_full(at, true),
            _ => world.end_faults(Network::reliable()),
        }
    }

    /// Checks that all members vote, serve, and have all answered writes.
    fn check_end(&mut self) {
        self.world.end_faults(Network::reliable());
        self.world.run_for(10 * SECOND);
        self.run(SECOND);
        self.world.run_for(20 * SECOND);
        self.check();
        let seed = self.world.seed();
        for member in self.list().servers {
            assert!(
                member.is_voter && self.obstacle(member.id).is_empty(),
                "seed {seed}: {}",
                self.obstacle(member.id)
            );
            start_op(&mut self.world, member.id, Command::Add { key: "n".into(), amount: 1 });
            self.world.run_for(SECOND);
            let outcome = next_finished(&mut self.world, member.id).map(|it| it.1);
            let Some(Ok(Outcome::Done(Response::Integer(count)))) = outcome else {
                panic!("seed {seed}: {outcome:?}")
            };
            assert!(Some(&count) > self.counts.last(), "seed {seed}");
            let own =
                self.world.node(member.id).unwrap().server().service().service().values().get(b"n");
            assert_eq!(own, Some(count.to_string().as_bytes()), "seed {seed}");
        }
    }
}

/// `LAB_SEEDS=10000` makes this a long test.
#[test]
fn random_changes_under_faults_lose_nothing_and_are_finished() {
    let seeds = std::env::var("LAB_SEEDS").map_or(0, |it| it.parse().unwrap()).max(40);
    let mut changes = 0;
    for seed in 0..seeds {
        let mut trial = Trial::new(seed, 1 + seed as u16 % 4);
        for _ in 0..20 {
            trial.disturb();
            let (member, address) = (trial.any_member(), trial.rng.below(8).to_string());
            let wishes = [
                add(&address, None),
                add(&address, Some(member)),
                Wish::Remove(member),
                Wish::Lead(member),
            ];
            let wish = trial.rng.pick(&wishes).unwrap();
            trial.wish(wish, 1);
            let pause = ROUND * trial.rng.below(20) as u32;
            trial.run(pause);
        }
        trial.check_end();
        changes += trial.list().version;
    }
    println!("{changes} changes in {seeds} runs");
    assert!(changes > 5 * seeds);
}

#[test]
fn a_dead_server_is_replaced_but_no_voter_comes_or_goes_beside_it() {
    let mut trial = Trial::new(1, 3);
    trial.world.crash(id(2), CrashPoint::Now);
    trial.expect(&add("a", None), "Done");
    trial.expect(&Wish::Remove(id(1)), "too few voters would be up");
    assert_eq!(trial.voters(), [0, 1, 2]);
    trial.expect(&Wish::Remove(id(3)), "Done");
    trial.expect(&add("b", Some(id(2))), "Done");
    trial.run(5 * SECOND);
    assert_eq!(trial.voters(), [0, 1, 4]);
    trial.check_end();
}

#[test]
fn a_learner_needs_room_and_all_voters() {
    let mut trial = Trial::new(1, 3);
    trial.expect(&Wish::Lead(id(0)), "Done");
    trial.world.cut(id(1), id(3));
    trial.expect(&add("a", Some(id(0))), "Done");
    trial.run(5 * SECOND);
    assert!(trial.obstacle(id(3)).contains("no answer from server 2"));
    trial.world.set_disk_full(id(3), true);
    trial.world.heal();
    trial.run(SECOND);
    assert!(trial.obstacle(id(3)).contains("full disk"));
    trial.check_end();
    assert_eq!(trial.voters(), [1, 2, 3]);
}

#[test]
fn a_hand_over_takes_one_term_and_no_timeout() {
    let mut trial = Trial::new(1, 3);
    for _ in 0..5 {
        let (to, began, terms) =
            (id((trial.leader().index() as u16 + 1) % 3), trial.world.now(), trial.leaders.len());
        trial.expect(&Wish::Lead(to), "Done");
        assert!(trial.world.now() <= began + 5 * ROUND);
        assert_eq!((trial.leader(), trial.leaders.len()), (to, terms + 1));
    }
}

#[test]
fn a_snapshot_that_replaces_a_damaged_one_brings_its_list() {
    for seed in 0..20 {
        let mut trial = Trial::new(seed, 5);
        trial.world.poke(id(4), Gateway::save);
        trial.world.run_for(SECOND);
        trial.world.poke(id(4), |_, cx| cx.disk.keep_parts(&[]));
        trial.world.crash(id(4), CrashPoint::Now);
        for old in [0, 1] {
            trial.expect(&add(&old.to_string(), Some(id(old))), "Done");
            trial.run(4 * SECOND);
        }
        trial.check_end();
        assert_eq!(trial.world.node(id(4)).unwrap().server().members(), Some(&trial.list()));
    }
}
