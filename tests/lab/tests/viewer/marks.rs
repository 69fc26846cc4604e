//! The pages of wrong replies, stuck clients and long failures.

use crate::browser::Page;
use crate::{open, options, overlap};
use harness::kv_cluster::{KvImpl, KvLab};
use harness::node::Node;
use harness::run::{Report, Testbed, run};
use harness::scenario::{ScenarioScript, ScriptFuture};
use harness::script::Script;
use harness::shard_cluster::{ShardImpl, ShardLab};
use harness::{Outcome, fail};
use kvraft::kv::Op;
use labrpc::{CrashPoint, Event, Record};
use scenarios::catalogue::Catalogue;
use serde_json::{Value, json};
use std::fmt::Write;

const VALUE: &str = "<b>client 0</b>";

/// Runs a script on the cluster of a scenario.
fn report_of<C: Testbed>(
    scenario: &str,
    solution: C::Implementation,
    script: fn(Script<C>) -> ScriptFuture,
) -> Report {
    let scenario = Catalogue::reference().find(scenario).unwrap().scenario;
    run(&ScenarioScript { scenario, script }, solution, 0, &options())
}

/// Lets n306 miss the put of n305, among hundreds of clients. The script notices it much later.
async fn stale_read(lab: KvLab) -> Outcome {
    let others: Vec<_> = (0..300).map(|_| lab.client()).collect();
    let (writer, reader) = (lab.client(), lab.client());
    lab.put(writer, "x", VALUE).await;
    lab.world(|world| {
        world.poke(others[0].id, |node, cx| {
            let Node::KvClerk(clerk) = node else { unreachable!() };
            clerk.start(cx, Op::Put { key: "x".into(), value: String::new() });
        })
    });
    lab.sleep_ms(1_000).await;
    lab.get(reader, "x").await;
    lab.sleep_ms(9_000).await;
    fail!("exactly once", "a write is missing")
}

fn stale_report() -> Report {
    report_of("one_partition_3a", KvImpl::reference(), |lab| Box::pin(stale_read(lab)))
}

/// Returns the marks whose lane and operation are on the screen.
fn visible_marks(page: &mut Page) -> Value {
    page.value(
        "markedCalls.filter(({ node, from, to }) => { \
           const lane = byId('names').children[view.lanes.indexOf(laneOf[node])]; \
           const [it, all] = [lane, byId('scroller')].map((it) => it.getBoundingClientRect()); \
           return it.top >= all.top && it.bottom <= Math.min(all.bottom, innerHeight) \
             && x(from) < view.width && x(to ?? run.end) > 0; \
         }).map((it) => `${it.word} n${it.node}`)",
    )
}

fn cursor(page: &mut Page) -> String {
    page.text("`${records.event[view.cursor]} n${records.node[view.cursor]}`")
}

#[test]
fn a_wrong_history_opens_at_the_wrong_reply() {
    let page = &mut open(&stale_report()).page;
    assert_eq!(page.text("byId('property').textContent"), "not linearizable: stale read");
    let facts = page.text("byId('facts').textContent");
    let expected = format!("client n306's get -> \"\" misses client n305's put {VALUE:?}");
    assert!(facts.contains(&expected) && !facts.contains("client 30"), "{facts}");
    assert_eq!(cursor(page), "deliver n306");
    assert_eq!(visible_marks(page), json!(["wrong reply n306", "conflicts n305"]));
    assert_eq!(page.text("byId('lanes').firstChild.textContent"), "Lanes (250 hidden)");
    assert!(page.text("byId('marks').textContent").contains(VALUE));
    page.click("#marks button:last-child");
    assert_eq!(cursor(page), "deliver n305");
    page.key("f");
    assert_eq!(cursor(page), "deliver n306");
    page.assert_no_errors();
}

/// Leaves n3 crashed in a get, n5 waiting for the master, and then n4 waiting for the store.
async fn stuck_clients(lab: ShardLab) -> Outcome {
    let (crashed, client, admin) = (lab.client(), lab.client(), lab.admin());
    lab.fork(move |lab| async move { lab.get(crashed, "x").await });
    lab.sleep_ms(1_000).await;
    lab.world(|world| world.crash(crashed.id, CrashPoint::Now));
    lab.world(|world| world.isolate(admin.id));
    lab.fork(move |lab| async move { lab.give(admin, shardmaster::Shard::new(0), 100).await });
    lab.sleep_ms(500).await;
    lab.fork(move |lab| async move { lab.get(client, "x").await });
    lab.sleep_ms(9_000).await;
    fail!("progress", "too late")
}

#[test]
fn the_client_that_has_waited_longest_comes_first() {
    let report =
        report_of("static_shards_4b", ShardImpl::reference(), |lab| Box::pin(stuck_clients(lab)));
    let page = &mut open(&report).page;
    let facts = page.text("byId('facts').textContent");
    assert!(facts.starts_with("too late; client n5 has waited since 1.000 s"), "{facts}");
    assert_eq!(visible_marks(page), json!(["stuck n5", "stuck n4"]));
    assert_eq!(cursor(page), "poke n5");
    page.click("#marks button:last-child");
    assert_eq!(cursor(page), "deliver n4", "a leader has replied to this client");
    page.assert_no_errors();
}

#[test]
fn a_stuck_controller_is_marked() {
    let [.., moves] = harness::kvsrv_cluster::KvsrvImpl::references();
    let report =
        report_of::<harness::kvsrv_cluster::KvsrvCluster>("static_shards_4b", moves, |lab| {
            Box::pin(async move {
                let mut controller = lab.controller();
                lab.world(|world| world.isolate(controller.id));
                lab.spawn(async move { controller.recover().await });
                lab.sleep_ms(3_000).await;
                fail!("progress", "too late")
            })
        });
    let page = &mut open(&report).page;
    assert_eq!(page.text("byId('marks').textContent"), "stuck: client n4, recover");
    assert_eq!(visible_marks(page), json!(["stuck n4"]));
}

#[test]
fn a_story_keeps_its_lines_and_leaves_room_for_the_timeline() {
    let mut report = stale_report();
    let facts = &mut report.outcome.as_mut().unwrap_err().facts;
    for number in 1..=25 {
        write!(facts, "\n{number:>3}. n0 crashes").unwrap();
    }
    let event = Event::Note { what: "adversary".into(), detail: "25. n0 crashes".into() };
    report.trace.push(Record { node: None, event, ..*report.trace.last().unwrap() });
    let page = &mut open(&report).page;
    for width in [390, 761, 1280] {
        page.resize(width, 800);
        page.settle();
        assert!(page.text("byId('facts').innerText").contains("\n  9. n0 crashes\n 10. n0"));
        assert_eq!(visible_marks(page), json!(["wrong reply n306", "conflicts n305"]), "{width}");
        assert!(!overlap(page, "#facts", "#timeline") && !overlap(page, "#facts", "#details"));
        assert!(page.number("document.documentElement.scrollWidth - innerWidth") <= 0.0);
    }
    page.key("0");
    assert_eq!(page.count("adversaryNotes.length"), 1);
    page.assert_no_errors();
}

#[test]
fn a_short_failure_has_its_own_line_on_a_phone() {
    let mut report = crate::report("initial_election_2a", 1);
    report.outcome = Err(harness::Failure::new("exactly once", "a write is missing"));
    let page = &mut open(&report).page;
    assert_eq!(page.value("view.cursor === failureRecord"), true);
    page.resize(390, 800);
    page.settle();
    assert!(page.number("byId('facts').clientWidth") > 300.0);
}
