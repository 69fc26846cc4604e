//! Tables on real servers: snapshots, views, backups and feeds.

use crate::cluster::{Cluster, LONG, get, until};
use crate::ledger::{BANK, Ledger, Op, Transfer};
use crate::logs;
use replicated::testing::Simulation;
use replicated::{Admin, Batch, Error, Feed, Replica, View};
use std::time::Duration;

pub fn start(cluster: &Cluster, id: usize) -> Replica<Ledger> {
    cluster.builder(id).start(Ledger::default()).unwrap()
}

/// Adds transfers of a kilobyte.
pub fn transfer(server: &Replica<Ledger>, count: usize) {
    for account in [BANK, 1] {
        let _ = get(server.call(Op::Open { account, owner: String::new() }));
    }
    let op = Op::Transfer(Transfer { from: BANK, to: 1, amount: 1, memo: "x".repeat(1_000) });
    let mut left = count;
    while left > 0 {
        let calls: Vec<_> = (0..left.min(50)).map(|_| server.call(op.clone())).collect();
        // The short log of these tests can make a leader refuse writes for a moment.
        let is_done = |result: &Result<_, Error>| *result != Err(Error::NoRoom);
        left -= calls.into_iter().map(replicated::Pending::wait).filter(is_done).count();
    }
}

pub fn journal(server: &Replica<Ledger>) -> Feed<Ledger, u64, Transfer> {
    server.feed("journal", |it| &it.journal)
}

pub fn keys(batch: &Batch<Ledger, u64, Transfer>) -> Vec<u64> {
    batch.iter().map(|(key, _)| *key).collect()
}

#[test]
fn tables_reach_a_new_server_and_survive_restarts() {
    let (cluster, added) = (Cluster::new(1), Cluster::new(1));
    let first = start(&cluster, 1);
    transfer(&first, 2_000);
    let id =
        Admin::new(&cluster.peers).timeout(LONG).add(&added.peers[0], added.path(2), None).unwrap();
    let second = start(&added, id);
    // The first call waits until the new server has a state.
    transfer(&second, 10);
    let expected = get(first.view());
    assert_eq!((expected.journal.len(), &*expected), (2_010, &*get(second.view())));
    let index = View::at(&expected).index;
    get(second.wait_for_status(move |it| (it.compared_up_to >= index).then_some(())));
    assert_eq!(second.status().difference, None);

    drop((first, second));
    let (first, _second) = (start(&cluster, 1), start(&added, 2));
    assert_eq!(*get(first.view()), *expected);
}

#[test]
fn a_view_stays_as_it_was_while_the_server_goes_on() {
    let cluster = Cluster::new(1);
    let server = start(&cluster, 1);
    transfer(&server, 100);
    let view = get(server.view());
    transfer(&server, 50);
    drop(server);
    let seen = std::thread::spawn(move || (view.journal.len(), view.accounts[&1].balance));
    assert_eq!(seen.join().unwrap(), (100, 100));
}

#[test]
fn a_feed_follows_the_leader_and_delivers_each_row_in_order() {
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| start(&cluster, id));
    let feeds = servers.each_ref().map(|it| journal(it).limit(7));
    transfer(&servers[2], 60);
    let all: Vec<_> = get(servers[2].view()).journal.keys().copied().collect();
    let (mut delivered, mut tokens) = (Vec::new(), Vec::new());
    let mut waits = feeds.each_ref().map(Feed::next);
    for round in 1.. {
        let (place, batch) = until(|| {
            let batch_of =
                |place: usize| Some((place, waits[place].wait_timeout(Duration::ZERO)?.unwrap()));
            (0..3).find_map(batch_of)
        });
        assert!(tokens.last() <= Some(&batch.fencing_token()));
        tokens.push(batch.fencing_token());
        delivered.retain(|key| Some(key) <= batch.after());
        delivered.extend(keys(&batch));
        if round % 3 == 0 {
            let next = (place + 1) % 3;
            Admin::new(&cluster.peers).timeout(LONG).lead(next + 1).unwrap();
            assert!(get(servers[next].wait_for_leadership()).fencing_token > batch.fencing_token());
            assert_eq!(batch.done().wait(), Err(Error::NotLeader));
        } else if batch.done().wait().is_ok() && delivered.len() == all.len() {
            break;
        }
        waits[place] = feeds[place].next();
    }
    assert_eq!(delivered, all);
    assert_eq!(get(feeds[1].cursor()), all.last().copied());
    tokens.dedup();
    assert!(tokens.len() >= 3, "{tokens:?}");
}

#[test]
fn a_restored_backup_has_the_rows_the_cursor_and_a_higher_fencing_token() {
    let old = Cluster::new(1);
    let server = start(&old, 1);
    transfer(&server, 600);
    let feed = journal(&server).limit(100);
    let first = get(feed.next());
    let cursor = *keys(&first).last().unwrap();
    get(first.done());
    let (expected, id) = (get(server.view()), get(server.request_id()));
    let index = get(server.backup(old.path(0)));
    assert!(
        matches!(server.backup(old.path(0)).wait(), Err(Error::Backup(why)) if why.contains("exists"))
    );
    drop((feed, server));

    let mut highest = 0;
    for _ in 0..2 {
        let new = Cluster::new(1);
        replicated::restore(old.path(0), new.path(1), Ledger::default()).unwrap();
        let restored = start(&new, 1);
        assert_eq!(*get(restored.view()), *expected);
        let batch = get(journal(&restored).next());
        assert_eq!((batch.after(), batch.iter().len()), (Some(&cursor), 500));
        assert!(get(restored.read_at(|_, at| at.index)) > index);
        let open = Op::Open { account: 9, owner: String::new() };
        assert_eq!(restored.call_once(id, open).wait(), Err(Error::Forgotten));
        // The old cluster gets a new leader after the restore.
        highest = highest.max(get(start(&old, 1).wait_for_leadership()).fencing_token);
        assert!(batch.fencing_token() > highest && batch.fencing_token() < 1 << 53);
        highest = batch.fencing_token();
    }

    assert_eq!(
        replicated::backup_folders(old.path(9), &[old.path(1)], Ledger::default()),
        Ok(true)
    );
    let new = Cluster::new(1);
    replicated::restore(old.path(9), new.path(1), Ledger::default()).unwrap();
    assert_eq!(*get(start(&new, 1).view()), *expected);
}

#[test]
fn a_feed_fails_for_keys_that_do_not_grow_and_refuses_the_cursor_of_another_table() {
    logs::collect();
    let cluster = Cluster::new(1);
    let server = start(&cluster, 1);
    let open = |account| get(server.call(Op::Open { account, owner: String::new() })).unwrap();
    let feed = server.feed("accounts", |it| &it.accounts);
    open(50);
    get(get(feed.next()).done());
    let next = feed.next();
    get(feed.cursor());
    open(40);
    assert_eq!(next.wait().unwrap_err(), Error::SkippedRows(1));
    logs::line_with(
        "replicated::replica::feed: \"accounts\": the feed has skipped rows, at least 1",
    );
    get(get(feed.next_despite_skips()).done());
    let next = feed.next();

    let by_name: &'static replicated::Table<String, ()> = Box::leak(Box::default());
    let why = server.feed("accounts", move |_| by_name).next().wait().unwrap_err();
    assert!(why.to_string().contains("isn't a key of its table"), "{why}");
    server.stop().unwrap();
    assert_eq!(next.wait().unwrap_err(), Error::Stopped);
}

#[test]
#[ignore = "long"]
fn the_ledger_passes_the_simulation() {
    let totals = Simulation::new(Ledger::default())
        .clients(1, |_, rng| Op::Open { account: rng.below(9), owner: "shop".into() })
        .clients(2, |_, rng| {
            let (from, to, amount) = (rng.below(9), rng.below(9), rng.below(50) as u32);
            Op::Transfer(Transfer { from, to, amount, memo: String::new() })
        })
        .invariant("no money is lost", |ledger| {
            ledger.accounts.values().map(|it| it.balance).sum::<i64>() == 0
        })
        .check("a refusal changes nothing", |before, _op, reply, after| {
            reply.is_ok() || before == after
        })
        .replace_servers()
        .run(0..3);
    assert!(totals.replacements == 3 && totals.snapshots > 3, "{totals:?}");
}
