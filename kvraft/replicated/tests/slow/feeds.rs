//! What feeds tell their outside system and their operator.

use crate::cluster::{Cluster, get, until};
use crate::ledger::Ledger;
use crate::tables::{journal, keys, start, transfer};
use std::time::Duration;

#[test]
fn each_server_has_a_metric_for_the_rows_that_wait() {
    let cluster = Cluster::new(2);
    let servers = [1, 2].map(|id| start(&cluster, id));
    let feeds = servers.each_ref().map(|it| it.feed("a \"b\"\\\n", |it| &it.journal).limit(3));
    transfer(&servers[0], 10);
    let mut waits = feeds.each_ref().map(replicated::Feed::next);
    let batch = until(|| waits.iter_mut().find_map(|it| it.wait_timeout(Duration::ZERO)));
    let waiting = if batch.unwrap().done().wait().is_ok() { 7 } else { 10 };
    // The metric matters most when the task that delivers has ended.
    drop((waits, feeds));
    let line = format!(r#"kvraft_feed_waiting_rows{{feed="a \"b\"\\\n"}} {waiting}"#);
    for server in &servers {
        until(|| server.metrics().lines().any(|it| it == line).then_some(()));
    }
}

#[test]
fn a_restored_cluster_announces_itself_without_new_rows() {
    let (old, new) = (Cluster::new(1), Cluster::new(1));
    let server = start(&old, 1);
    transfer(&server, 1);
    let batch = get(journal(&server).next());
    let (saved, old_token) = (keys(&batch)[0], batch.fencing_token());
    get(batch.done());
    get(server.backup(old.path(0)));

    replicated::restore(old.path(0), new.path(1), Ledger::default()).unwrap();
    let server = start(&new, 1);
    let (mut plain, feed) = (journal(&server).next(), journal(&server).announce_leaders());
    drop(get(feed.next()));
    let batch = get(feed.next());
    assert_eq!((batch.after(), batch.iter().len()), (Some(&saved), 0));
    assert!(batch.fencing_token() > old_token);
    assert!(plain.wait_timeout(Duration::ZERO).is_none(), "other feeds get no empty batch");
    get(batch.done());
    let next = feed.next();
    transfer(&server, 1);
    let batch = get(next);
    assert_eq!((batch.after(), batch.iter().len()), (Some(&saved), 1));
}

#[test]
fn a_feed_delivers_rows_again_from_any_key() {
    let cluster = Cluster::new(1);
    let server = start(&cluster, 1);
    transfer(&server, 5);
    let feed = journal(&server);
    let (batch, late_copy) = (get(feed.next()), get(feed.next()));
    let all = keys(&batch);
    get(batch.done());
    let announcing = journal(&server).announce_leaders();
    get(get(announcing.next()).resume_after(all.last()));
    assert!(announcing.next().wait_timeout(Duration::from_millis(300)).is_none());
    get(get(journal(&server).announce_leaders().next()).resume_after(Some(&all[2])));
    let batch = get(feed.next());
    assert_eq!(keys(&batch), all[3..]);
    get(batch.resume_after(None));
    get(late_copy.done());
    assert_eq!((get(feed.cursor()), keys(&get(feed.next()))), (None, all));
}

#[test]
fn a_feed_that_panics_leaves_the_metrics_of_the_others() {
    let cluster = Cluster::new(1);
    let server = start(&cluster, 1);
    assert!(server.feed::<u8, u8>("broken", |_| panic!("on purpose")).next().wait().is_err());
    drop(journal(&server).next());
    let metrics = until(|| Some(server.metrics()).filter(|it| it.contains("\"journal\"} 0")));
    assert!(!metrics.contains("\"broken\""), "{metrics}");
}
