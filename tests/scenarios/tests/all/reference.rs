//! Tests of the reference implementation that need whole clusters and aren't scenarios: random
//! cases, some with settings that [`FuzzCase::draw`] never chooses, and the number of messages per
//! operation.

use crate::wrapped_raft::{APPLIED, HAS_READS, HAS_SHORT_TIMEOUTS, WrappedRaft};
use harness::kv_cluster::{self, Client, KvImpl, KvLab, ReferenceKv};
use harness::node::Node;
use harness::raft_cluster::{self, RaftImpl};
use harness::run::Options;
use harness::shard_cluster::{self, ShardImpl, ShardLab};
use harness::{Outcome, ensure};
use kvraft::rsm::{self, Reads};
use labrpc::{Fault, Network, SimTime, Trace, World};
use raft::{Config, Index};
use scenarios::fuzz::{FuzzCase, FuzzTarget, System};
use scenarios::load::{self, Load};
use shardkv::{Phase, shard_of};
use shardmaster::Gid;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

// ---- the cost of a command ---------------------------------------------------------------------

#[test]
fn a_command_costs_at_most_two_messages_per_server() {
    for max_in_flight in [1, 8] {
        for servers in [3, 5, 7] {
            for network in [Network::reliable(), Network::unreliable()] {
                let what = format!("{servers} servers, {network}, {max_in_flight} in flight");
                let load = Load::standard(Config { max_in_flight, ..Config::default() });
                let setup = raft_cluster::Setup { servers, network, ..load.setup };
                let load = Load { setup, ..load };
                let costs = load::run(RaftImpl::reference(), &load, 1, &[100, 3_100]);
                let cost = costs.expect("the load runs")[1];
                println!("{what}: {cost:?}");
                // With one append in flight, commands share appends, so half a message per command
                // and server is enough. Otherwise, each command is sent at once, with a request and
                // a reply.
                let per_server = if max_in_flight == 1 { 0.5 } else { 2.0 };
                assert!(cost.messages_per_command() <= per_server * servers as f64, "{what}");
            }
        }
    }
}

/// Compares the cost of the second thousand commands with that of the twenty-first thousand. The
/// cost must not grow with the log, even if a follower is cut off.
#[test]
fn a_command_costs_no_more_as_the_log_grows() {
    for network in [Network::reliable(), Network::unreliable()] {
        for one_cut_off in [false, true] {
            let what = format!("{network}, follower cut off: {one_cut_off}");
            let load = Load::standard(Config::default());
            let setup = raft_cluster::Setup { servers: 3, network: network.clone(), ..load.setup };
            let load = Load { setup, one_cut_off, ..load };
            let marks = [1_000, 2_000, 20_000, 21_000];
            let costs = load::run(RaftImpl::reference(), &load, 1, &marks).expect("the load runs");
            let (early, late) = (costs[1], costs[3]);
            println!("{what}: {early:?} {late:?}");
            assert!(late.messages_per_command() <= 1.1 * early.messages_per_command(), "{what}");
            assert!(late.bytes_per_command() <= 1.1 * early.bytes_per_command(), "{what}");
        }
    }
}

// ---- the cost of a read ------------------------------------------------------------------------

/// Runs a script on a store that serves reads without log entries. The script's client has already
/// written a key, so it knows the leader.
fn with_read_index<F: Future<Output = Outcome> + 'static>(
    servers: usize,
    script: impl FnOnce(KvLab, Client) -> F + 'static,
) {
    let config = rsm::Config { reads: Reads::Index, ..rsm::Config::default() };
    let setup = kv_cluster::Setup { config, ..kv_cluster::Setup::new(servers) };
    let lab = KvLab::new(KvImpl::reference(), setup, 1, Trace::off());
    let outcome = lab.run(|lab| async move {
        let client = lab.client();
        lab.put(client, "x", "1").await;
        lab.sleep_ms(1_000).await;
        script(lab, client).await
    });
    assert_eq!(outcome, Ok(()), "{servers} servers");
}

fn messages(lab: &KvLab) -> u64 {
    let totals = lab.simulation().world().totals();
    totals.delivered + totals.dropped
}

/// An idle leader sends ten heartbeats a second to each follower and gets ten replies. Reads must
/// not change that.
#[test]
fn reads_do_not_increase_idle_traffic() {
    for servers in [3, 5] {
        with_read_index(servers, move |lab, client| async move {
            let heartbeats = 2 * (servers as u64 - 1) * 100;
            // A reply may be in flight at the start or at the end.
            let expected = heartbeats - servers as u64..=heartbeats + servers as u64;
            for _ in 0..3 {
                let before = messages(&lab);
                lab.sleep_ms(10_000).await;
                let idle = messages(&lab) - before;
                ensure!(expected.contains(&idle), "cost", "{idle} messages in ten idle seconds");
                for _ in 0..10 {
                    lab.get(client, "x").await;
                }
                lab.sleep_ms(1_000).await;
            }
            Ok(())
        });
    }
}

/// A thousand reads, one after the other, take one round of heartbeats each: an append and a reply
/// per follower, besides the client's request and its reply. These rounds replace the regular
/// heartbeats.
#[test]
fn a_read_costs_one_round() {
    for servers in [1, 3, 5, 7] {
        with_read_index(servers, move |lab, client| async move {
            let before = messages(&lab);
            for _ in 0..1_000 {
                lab.get(client, "x").await;
            }
            let cost = messages(&lab) - before;
            // Heartbeats may be in flight at the start.
            let most = 1_001 * 2 * servers as u64;
            ensure!(cost <= most, "cost", "{cost} messages");
            Ok(())
        });
    }
}

/// Concurrent reads share rounds of heartbeats, because the leader starts no round before the
/// previous one ends.
#[test]
fn concurrent_reads_share_rounds() {
    for servers in [3, 5, 7] {
        with_read_index(servers, move |lab, _| async move {
            let (before, reads) = (messages(&lab), Rc::new(Cell::new(0)));
            for client in (0..50).map(|_| lab.client()) {
                let (lab, reads) = (lab.clone(), Rc::clone(&reads));
                lab.clone().spawn(async move {
                    loop {
                        lab.get(client, "x").await;
                        reads.set(reads.get() + 1);
                    }
                });
            }
            lab.sleep_ms(10_000).await;
            let (cost, reads) = (messages(&lab) - before, reads.get());
            ensure!(reads > 10_000, "script", "only {reads} reads in ten seconds");
            // A round of heartbeats takes at least 6 ms.
            let rounds = 10_000 / 6;
            let most = 2 * reads + rounds * 2 * (servers as u64 - 1);
            ensure!(cost <= most, "cost", "{cost} messages for {reads} reads");
            Ok(())
        });
    }
}

// ---- random cases ------------------------------------------------------------------------------

/// Draws a random case from each of 200 seeds, modifies it with `change`, and runs it. Returns the
/// total count of each event.
fn run_cases(target: FuzzTarget, change: impl Fn(&mut FuzzCase)) -> BTreeMap<&'static str, u64> {
    let mut events = BTreeMap::new();
    for seed in 0..200 {
        let mut case = FuzzCase::draw(target.system(), seed);
        change(&mut case);
        let options = Options { count_events: true, ..Options::default() };
        let report = target.run(&case, &options);
        assert_eq!(report.outcome, Ok(()), "seed {seed}: {}", case.to_json());
        for (event, times) in report.events {
            *events.entry(event).or_default() += times;
        }
    }
    println!("{events:?}");
    events
}

#[test]
fn random_cases_of_raft() {
    run_cases(FuzzTarget::reference(System::Raft), |_| ());
}

#[test]
fn random_cases_of_the_store() {
    run_cases(FuzzTarget::reference(System::Kv), |_| ());
}

#[test]
fn random_cases_of_the_shard_master() {
    run_cases(FuzzTarget::reference(System::ShardMaster), |_| ());
}

#[test]
fn random_cases_of_the_sharded_store() {
    run_cases(FuzzTarget::reference(System::ShardKv), |_| ());
}

/// Takes a snapshot whenever the Raft state has more than one byte. [`FuzzCase::draw`] never
/// chooses such a low limit.
#[test]
fn a_snapshot_after_every_entry() {
    let events = run_cases(FuzzTarget::reference(System::Kv), |case| {
        case.snapshots = Some(1);
        case.snapshot_tail = 0;
    });
    assert!(events["snapshot"] > 10_000 && events["loaded snapshot"] > 100, "{events:?}");
}

// ---- random reads ------------------------------------------------------------------------------

/// Runs random cases with reads by `ReadIndex` and with late messages.
fn check_reads(has_short_timeouts: bool) {
    let kv = KvImpl::of::<ReferenceKv<WrappedRaft>>();
    let events = run_cases(FuzzTarget::Kv(kv), |case| {
        HAS_READS.set(true);
        APPLIED.set(Index::BEFORE_FIRST);
        HAS_SHORT_TIMEOUTS.set(has_short_timeouts);
        (case.reads, case.clients, case.pause_ms) = (Reads::Index, 10, 0);
        // Messages are late only during the phase with faults. Afterwards, they would prevent
        // almost all elections with short timeouts.
        case.network = Network::reliable();
        let late = Fault::Network(Network::unreliable().with_late_messages());
        case.faults.0.insert(0, (SimTime::ZERO, late));
    });
    assert!(events["stale append reply"] > 100 && events["read cancelled"] > 100, "{events:?}");
}

#[test]
fn reads_see_everything_applied_before() {
    check_reads(false);
}

/// New leaders are elected faster than messages travel, so replies often arrive in a later term.
#[test]
fn reads_with_short_election_timeouts() {
    check_reads(true);
}

// ---- a dead leader -----------------------------------------------------------------------------

/// Crashes the leader. Returns how long a write takes that begins at this moment.
fn write_after_crash(raft: Config, crash_notice: Option<Duration>, seed: u64) -> Duration {
    let config = rsm::Config { raft, ..rsm::Config::default() };
    let setup = kv_cluster::Setup { config, ..kv_cluster::Setup::new(3) };
    let lab = KvLab::new(KvImpl::reference(), setup, seed, Trace::off());
    let took = Rc::new(Cell::new(Duration::ZERO));
    let result = Rc::clone(&took);
    let outcome = lab.run(|lab| async move {
        lab.world(|world| world.set_crash_notice(crash_notice));
        let client = lab.client();
        lab.put(client, "x", "1").await;
        let leads = |world: &World<Node>, id| world.node(id).is_some_and(Node::is_leader);
        let leader = lab.world(|world| world.ids().find(|id| leads(world, *id)));
        lab.crash(leader.expect("a server has done the write"));
        let before = lab.now();
        lab.put(client, "x", "2").await;
        result.set(lab.now().since(before));
        Ok(())
    });
    assert_eq!(outcome, Ok(()));
    took.get()
}

/// Usually, a write takes half a second or more, because the followers wait for an election timeout.
#[test]
fn a_dead_leader_is_replaced_soon_if_the_others_notice_the_crash() {
    let median = |config: &Config, crash_notice| {
        let write = |seed| write_after_crash(config.clone(), crash_notice, seed);
        let mut times: Vec<Duration> = (0..51).map(write).collect();
        times.sort_unstable();
        println!("{:?} to {:?}, median {:?}", times[0], times[50], times[25]);
        times[25]
    };
    assert!(median(&Config::default(), None) > ms(400));
    let real = Config { pre_vote: true, check_quorum: true, ..Config::default() };
    assert!(median(&real, Some(ms(1))) < ms(150));
}

// ---- a silent master ---------------------------------------------------------------------------

/// While the master is cut off, two groups finish moving a shard, and serve all other shards.
#[test]
fn a_silent_master_stops_only_new_changes() {
    let setup = shard_cluster::Setup::new();
    let lab = ShardLab::new(ShardImpl::reference(), setup, 1, Trace::off());
    let outcome = lab.run(|lab| async move {
        lab.add_groups([100, 101]);
        let (admin, client) = (lab.admin(), lab.client());
        lab.join(admin, &[100, 101]).await?;
        lab.put(client, "0", "a").await;
        lab.put(client, "1", "b").await;
        let shard = shard_of("0", usize::from(lab.shards()));
        let owner = lab.query(admin, None).await?.owner(shard);
        let (old, new) = if owner == Some(Gid::new(100)) { (100, 101) } else { (101, 100) };
        lab.give(admin, shard, new).await?;
        let phase = |gid| lab.group_status(gid).and_then(|status| status.phase(shard));
        while (phase(old), phase(new)) != (Some(Phase::Leaving), Some(Phase::Awaited)) {
            lab.sleep_ms(1).await;
        }

        let masters = lab.masters();
        lab.world(|world| masters.iter().for_each(|&id| world.isolate(id)));
        lab.sleep_ms(300).await;
        let phases = (phase(old), phase(new));
        ensure!(phases == (None, Some(Phase::Serving)), "progress", "{shard} is {phases:?}");
        let before = lab.now();
        lab.append(client, "1", "!").await;
        let took = lab.now().since(before);
        ensure!(took < ms(100), "progress", "an append to a shard that stays took {took:?}");

        lab.world(|world| masters.iter().for_each(|&id| world.rejoin(id)));
        lab.check(client, "0", "a").await?;
        lab.check(client, "1", "b!").await
    });
    assert_eq!(outcome, Ok(()));
}
