//! Random tests of several stores and a master, without Rafts or a network. Log entries and
//! requests arrive late, repeatedly and in any order that can result from crashing leaders and a
//! network that copies messages. The tests check that at most one group serves a shard, that no
//! write is lost, and that none is done twice.

use crate::fixtures::{CheckedStore, SHARDS, append, get, servers, stored, value};
use kvraft::rsm::{Outcome, Service};
use labgob::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use shardkv::{Phase, State, StoreOp, StoreReply};
use shardmaster::{Gid, Master, Shard};
use std::cell::RefCell;
use support::one_of;

const GIDS: std::ops::RangeInclusive<u64> = 1..=3;
const CLIENTS: u64 = 3;
/// There are more keys than shards, so some keys share a shard.
const KEYS: u16 = 6;

#[derive(Clone, Debug)]
enum Event {
    Join(Vec<u64>),
    Leave(Vec<u64>),
    Move(u16, u64),
    /// This group applies its next configuration, or the one that the index selects.
    Configure(u64, Option<Index>),
    /// The leader of this group sends all shards that are leaving.
    SendShards(u64),
    /// One of the messages sent so far arrives. It may have arrived before.
    Deliver(Index),
    /// A client sends its current operation to a group, or a new operation if it has none.
    Request(u64, u64),
    /// A copy of an earlier request arrives at any group.
    RepeatRequest(Index, u64),
    /// A client reads a key.
    Read(u16, u64),
}

/// An install on its way to another group, or a drop on its way into the group's own log.
#[derive(Clone, Debug)]
enum Message {
    Install { from: u64, to: u64, since: u64, shard: u16, contents: Bytes },
    Drop { gid: u64, since: u64, shard: u16 },
}

/// The number of times that each event occurred in all test cases. If an event is rare, the test
/// proves little.
#[derive(Clone, Debug, Default)]
struct Tally {
    installs: u64,
    repeated_installs: u64,
    behind: u64,
    drops: u64,
    repeated_drops: u64,
    not_yet: u64,
    wrong_group: u64,
    /// Requests that were answered from a session.
    repeated_requests: u64,
    /// Those repeated requests that had been done by another group.
    repeated_elsewhere: u64,
    parked: u64,
    exchanges: u64,
}

struct Cluster {
    master: Master,
    groups: [CheckedStore; 3],
    messages: Vec<Message>,
    clients: [Client; CLIENTS as usize],
    /// All requests so far: client, number and key.
    requests: Vec<(u64, u64, u16)>,
    /// The expected value of each key.
    values: [String; KEYS as usize],
    tally: Tally,
}

#[derive(Default)]
struct Client {
    /// The number of the latest operation.
    seq: u64,
    is_waiting: bool,
    /// The group that has done the latest operation.
    done_by: Option<u64>,
}

/// Returns the index of a group or a client. Their numbers begin at 1.
fn at(number: u64) -> usize {
    number as usize - 1
}

impl Cluster {
    fn new(tally: Tally) -> Self {
        Self {
            master: Master::new(SHARDS),
            groups: [1, 2, 3].map(CheckedStore::new),
            messages: Vec::new(),
            clients: Default::default(),
            requests: Vec::new(),
            values: Default::default(),
            tally,
        }
    }

    fn apply(&mut self, event: &Event) {
        let gids = |gids: &[u64]| gids.iter().copied().map(Gid::new).collect();
        match event {
            Event::Join(new) => {
                let groups = new.iter().map(|&gid| (Gid::new(gid), servers(gid))).collect();
                self.master.apply(&shardmaster::Op::Join { groups });
            }
            Event::Leave(old) => {
                self.master.apply(&shardmaster::Op::Leave { gids: gids(old) });
            }
            Event::Move(shard, gid) => {
                let (shard, gid) = (Shard::new(*shard), Gid::new(*gid));
                self.master.apply(&shardmaster::Op::Move { shard, gid });
            }
            Event::Configure(gid, which) => self.configure(*gid, *which),
            Event::SendShards(gid) => self.send_shards(*gid),
            Event::Deliver(which) if !self.messages.is_empty() => {
                self.deliver(which.index(self.messages.len()));
            }
            Event::Request(client, gid) => self.request(*client, *gid),
            Event::RepeatRequest(which, gid) if !self.requests.is_empty() => {
                let (client, seq, key) = self.requests[which.index(self.requests.len())];
                // Servers ignore a copy once the client has started a later operation.
                if self.clients[at(client)].seq == seq {
                    self.append_at(*gid, client, seq, key);
                }
            }
            Event::Read(key, gid) => {
                let reply = self.groups[at(*gid)].get(&key.to_string());
                if matches!(reply, Outcome::Done(_)) {
                    assert_eq!(reply, value(&self.values[usize::from(*key)]), "{key} at g{gid}");
                }
            }
            Event::Deliver(_) | Event::RepeatRequest(..) => {}
        }
        self.check_invariants();
    }

    fn configure(&mut self, gid: u64, which: Option<Index>) {
        let store = &mut self.groups[at(gid)];
        let configs = self.master.configs();
        let next = store.0.config().num.get() as usize + 1;
        let which = which.map_or(next, |which| which.index(configs.len()));
        if let Some(config) = configs.get(which) {
            let before = store.num();
            store.configure(config);
            assert!(store.num() == before || store.num() == before + 1, "skips configurations");
            let phases = store.phases();
            self.tally.exchanges += u64::from(phases.contains('A') && phases.contains('L'));
            self.tally.parked += u64::from(phases.contains('P'));
        }
    }

    fn send_shards(&mut self, gid: u64) {
        for (shard, to, since, contents) in self.groups[at(gid)].0.leaving() {
            let (to, since, shard) = (to.get(), since.get(), shard.get());
            let contents = contents.clone();
            self.messages.push(Message::Install { from: gid, to, since, shard, contents });
        }
    }

    fn deliver(&mut self, which: usize) {
        match self.messages[which].clone() {
            Message::Install { from, to, since, shard, contents } => {
                let store = &mut self.groups[at(to)];
                match store.install(since, shard, &contents) {
                    Outcome::Done(StoreReply::Installed) => self.tally.installs += 1,
                    Outcome::Refused(StoreReply::Installed) => self.tally.repeated_installs += 1,
                    Outcome::Refused(StoreReply::Behind) => {
                        self.tally.behind += 1;
                        return;
                    }
                    other => panic!("unexpected reply to an install: {other:?}"),
                }
                self.messages.push(Message::Drop { gid: from, since, shard });
            }
            Message::Drop { gid, since, shard } => {
                let store = &mut self.groups[at(gid)];
                let before = store.clone();
                store.drop_shard(since, shard);
                let is_new = *store != before;
                self.tally.drops += u64::from(is_new);
                self.tally.repeated_drops += u64::from(!is_new);
            }
        }
    }

    fn request(&mut self, client: u64, gid: u64) {
        let state = &mut self.clients[at(client)];
        if !state.is_waiting {
            (state.seq, state.done_by) = (state.seq + 1, None);
        }
        let (seq, key) = (state.seq, (client + state.seq * 5) as u16 % KEYS);
        self.requests.push((client, seq, key));
        self.clients[at(client)].is_waiting = !self.append_at(gid, client, seq, key);
    }

    /// Applies a client's latest append at a group. Returns whether it is done, now or earlier.
    fn append_at(&mut self, gid: u64, client: u64, seq: u64, key: u16) -> bool {
        let text = format!("{client}:{seq} ");
        let outcome = self.groups[at(gid)].request(client, seq, append(&key.to_string(), &text));
        let (is_done, done_by) = (outcome == stored(), &mut self.clients[at(client)].done_by);
        match (outcome, *done_by) {
            (_, None) if is_done => {
                *done_by = Some(gid);
                self.values[usize::from(key)].push_str(&text);
            }
            (_, Some(by)) if is_done => {
                self.tally.repeated_requests += 1;
                self.tally.repeated_elsewhere += u64::from(by != gid);
            }
            (Outcome::Refused(StoreReply::NotYet), _) => self.tally.not_yet += 1,
            (Outcome::Refused(StoreReply::WrongGroup(_)), _) => self.tally.wrong_group += 1,
            (other, _) => panic!("{other:?}"),
        }
        is_done
    }

    /// Checks that at most one group serves each shard, and that no write is lost.
    fn check_invariants(&self) {
        for shard in (0..SHARDS).map(Shard::new) {
            let in_phase = |wanted| {
                let is = |store: &&CheckedStore| store.0.phase(shard) == Some(wanted);
                self.groups.iter().filter(is).count()
            };
            assert!(in_phase(Phase::Serving) <= 1, "{shard} is served twice");
            assert!(in_phase(Phase::Parked) + in_phase(Phase::Serving) <= 1);
            // Some group must have the values of all keys in the shard.
            let values = (0..KEYS).zip(&self.values);
            let written: Vec<_> = values
                .filter(|(key, value)| key % SHARDS == shard.get() && !value.is_empty())
                .collect();
            let has_all = |store: &CheckedStore| {
                let contents = match store.0.shards().get(&shard) {
                    Some(State::Serving(contents) | State::Parked(contents)) => contents.clone(),
                    Some(State::Leaving { contents, .. }) => {
                        labgob::decode(contents).expect("contents")
                    }
                    _ => return false,
                };
                written.iter().all(|(key, value)| {
                    contents.values.by_key().get(&key.to_string()) == Some(value)
                })
            };
            assert!(written.is_empty() || self.groups.iter().any(has_all), "{shard} is lost");
        }
    }

    /// Lets all leaders work until every group has finished the latest configuration.
    fn settle(&mut self) {
        for _ in 0..1_000 {
            for gid in GIDS {
                self.configure(gid, None);
                self.send_shards(gid);
            }
            let before = self.messages.len();
            for which in 0..before {
                self.deliver(which);
            }
            self.messages.clear();
            self.check_invariants();
            let last = self.master.latest().num.get();
            if self.groups.iter().all(|store| store.num() == last && store.0.is_settled()) {
                return self.check_final_state();
            }
            // `clear` has removed the drops too. Sending the shards again creates new ones.
            for gid in GIDS {
                self.send_shards(gid);
            }
            for which in 0..self.messages.len() {
                self.deliver(which);
            }
            for which in 0..self.messages.len() {
                if matches!(self.messages[which], Message::Drop { .. }) {
                    self.deliver(which);
                }
            }
            self.messages.clear();
        }
        panic!("the groups don't settle");
    }

    /// Checks that each group has exactly the shards that the latest configuration gives it.
    fn check_final_state(&mut self) {
        let last = self.master.latest().clone();
        for shard in last.all_shards() {
            for (gid, store) in GIDS.zip(&self.groups) {
                let holds = last.holders[shard.index()] == Some(Gid::new(gid));
                let phase = match last.owner(shard) {
                    _ if !holds => None,
                    Some(_) => Some(Phase::Serving),
                    None => Some(Phase::Parked),
                };
                assert_eq!(store.0.phase(shard), phase, "{shard} at g{gid} in {last:?}");
            }
        }
        for key in 0..KEYS {
            let owner = last.owner(Shard::new(key % SHARDS));
            if let Some(gid) = owner {
                let reply = self.groups[at(gid.get())].get(&key.to_string());
                assert_eq!(reply, value(&self.values[usize::from(key)]));
            }
        }
    }
}

fn event() -> impl Strategy<Value = Event> {
    let gid = || GIDS;
    let gids = || vec(GIDS, 1..3);
    one_of![
        2 => gids().prop_map(Event::Join),
        1 => gids().prop_map(Event::Leave),
        3 => (0..SHARDS, gid()).prop_map(|(shard, gid)| Event::Move(shard, gid)),
        8 => (gid(), prop::option::weighted(0.1, any::<Index>()))
            .prop_map(|(gid, which)| Event::Configure(gid, which)),
        4 => gid().prop_map(Event::SendShards),
        12 => any::<Index>().prop_map(Event::Deliver),
        6 => (1..=CLIENTS, gid()).prop_map(|(client, gid)| Event::Request(client, gid)),
        4 => (any::<Index>(), gid()).prop_map(|(which, gid)| Event::RepeatRequest(which, gid)),
        2 => (0..KEYS, gid()).prop_map(|(key, gid)| Event::Read(key, gid)),
    ]
}

#[test]
#[ignore = "long"]
fn late_and_repeated_messages_do_no_harm() {
    let config = ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(250) };
    let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let mut runner = TestRunner::new_with_rng(config, rng);
    let tally = RefCell::new(Tally::default());
    let result = runner.run(&vec(event(), 1..250), |events| {
        let mut cluster = Cluster::new(tally.take());
        for event in &events {
            cluster.apply(event);
        }
        cluster.settle();
        tally.replace(cluster.tally);
        Ok(())
    });
    result.unwrap_or_else(|failure| panic!("{failure}"));
    let tally = tally.take();
    println!("{tally:?}");
    let Tally { installs, repeated_installs, behind, drops, repeated_drops, .. } = tally;
    assert!(installs > 1_000 && drops > 1_000, "too few moves: {tally:?}");
    assert!(repeated_installs > 1_000 && repeated_drops > 1_000, "too few repetitions: {tally:?}");
    assert!(
        behind > 150 && tally.exchanges > 3 && tally.parked > 30,
        "too few groups that are behind, exchange or park shards: {tally:?}"
    );
    assert!(tally.not_yet > 150 && tally.wrong_group > 150, "too few refusals: {tally:?}");
    assert!(
        tally.repeated_requests > 100 && tally.repeated_elsewhere > 10,
        "too few repeated requests: {tally:?}"
    );
}

#[test]
fn groups_settle_in_the_last_configuration() {
    let mut cluster = Cluster::new(Tally::default());
    for event in [Event::Join(vec![1, 2]), Event::Leave(vec![1, 2]), Event::Join(vec![3])] {
        cluster.apply(&event);
    }
    for gid in GIDS {
        (0..3).for_each(|_| cluster.apply(&Event::Configure(gid, None)));
    }
    let phases: Vec<String> = cluster.groups.iter().map(CheckedStore::phases).collect();
    assert_eq!(phases, ["LL..", "..LL", "AAAA"]);
    cluster.settle();
    let read = StoreOp::Client(get("0"));
    assert_eq!(cluster.groups[at(3)].0.refuses(&read), None);
}
