//! Tests of the trace viewer in a real browser: the page shows what the trace holds, every control works,
//! and text from a run is never interpreted as HTML.
//!
//! ```console
//! cargo test -p lab --features browser --test viewer -- --nocapture
//! ```
//!
//! The tests need Chromium, on the `PATH` or named by `LAB_CHROMIUM`. They print how long the page takes to draw a
//! hundred thousand events.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![cfg(unix)]

mod browser;
mod controls;
mod marks;
mod panels;
mod shards;

use browser::Page;
use harness::run::{Options, Report};
use harness::simulation::state_history::StateChange;
use harness::{Failure, viewer};
use labrpc::{CrashPoint, Event, Network, Record, Trace, World};
use scenarios::catalogue::Catalogue;
use scenarios::fuzz::{FuzzCase, System};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use support::deadline;

fn options() -> Options {
    Options { trace: Trace::all(), record_states: true, ..Options::default() }
}

fn report(scenario: &str, seed: u64) -> Report {
    let catalogue = Catalogue::reference();
    catalogue.find(scenario).expect("a scenario").run(seed, &options())
}

/// A page, and the folder with its file.
struct Open {
    page: Page,
    file: PathBuf,
    _folder: tempfile::TempDir,
}

fn open_at(report: &Report, fragment: &str) -> Open {
    let folder = tempfile::tempdir().expect("can create a temporary folder");
    let file = folder.path().join("page.html");
    fs::write(&file, viewer::html(report, "lab replay it")).expect("can write the page");
    Open { page: Page::open(&file, fragment), file, _folder: folder }
}

fn open(report: &Report) -> Open {
    open_at(report, "")
}

fn is_message(record: &Record) -> bool {
    matches!(record.event, Event::Deliver { .. } | Event::Drop { .. })
}

#[test]
fn the_page_shows_the_whole_trace() {
    for (scenario, lanes, clusters) in
        [("figure_8_2x", 5, 1), ("one_partition_3a", 9, 1), ("static_shards_4b", 0, 4)]
    {
        let report = report(scenario, 1);
        let mut open = open(&report);
        let page = &mut open.page;
        let messages = report.trace.iter().filter(|it| is_message(it)).count();
        assert_eq!(page.count("count") as usize, report.trace.len());
        assert_eq!(page.count("messages.length") as usize, messages);
        assert_eq!(page.count("run.clusters.length") as usize, clusters);
        let shown_lanes = page.count("document.querySelectorAll('#names button').length") as usize;
        let nodes = report.trace.iter().filter_map(|it| it.node).max().expect("a node").index() + 1;
        assert_eq!(shown_lanes, nodes);
        assert!(lanes == 0 || lanes == nodes, "{scenario} has {nodes} lanes");
        // If the run passed, the page first shows all of it.
        assert_eq!(page.count("view.visible") as usize, messages);
        let events = page.value("records.event");
        let events = events.as_array().expect("a list");
        for (record, event) in report.trace.iter().zip(events) {
            let expected = match record.event {
                Event::Deliver { .. } => "deliver",
                Event::Drop { .. } => "drop",
                Event::Note { .. } => "note",
                Event::Boot { .. } => "boot",
                Event::Crash { .. } => "crash",
                _ => continue,
            };
            assert_eq!(event, expected, "{record}");
        }
        let lost = report.trace.iter().filter(|it| matches!(it.event, Event::Drop { .. })).count();
        assert_eq!(page.count("[...messages].filter(isLost).length") as usize, lost);
        page.assert_no_errors();
    }
}

/// Compares the logs on the page with the logs that result from applying all recorded changes in order.
#[test]
fn the_logs_at_the_cursor_match_the_recorded_states() {
    for (scenario, seed) in [("snapshot_install_crash_2d", 3), ("figure_8_unreliable_2c", 1)] {
        let report = report(scenario, seed);
        let states = report.states.as_ref().expect("states were recorded");
        let mut open = open(&report);
        let last = report.trace.last().expect("a trace").number;
        for event in (0..40).map(|part| last * part / 39) {
            let mut logs: BTreeMap<usize, Vec<(u64, u64)>> = BTreeMap::new();
            let mut state = BTreeMap::new();
            for change in states.changes.iter().take_while(|change| change.event <= event) {
                state.insert(change.node.index(), change.state);
                let log = logs.entry(change.node.index()).or_default();
                if let Some(change) = &change.log {
                    log.retain(|(index, _)| *index < change.from.get());
                    let entries = change.entries.iter().map(|(term, _)| term.get());
                    log.extend((change.from.get()..).zip(entries));
                }
            }
            for (node, log) in logs {
                let expected = state[&node];
                let log: Vec<_> =
                    log.into_iter().filter(|it| it.0 > expected.covered.index.get()).collect();
                let shown = open.page.value(&format!(
                    "(() => {{ const state = stateAfter(laneOf[{node}], {event}); \
                     return [state.term, state.commit, state.snapshot, \
                     [...logFrom(state, state.snapshot + 1)].sort((a, b) => a[0] - b[0]) \
                     .map(([index, [term]]) => [index, term])]; }})()"
                ));
                let expected = json!([
                    expected.term.get(),
                    expected.commit.get(),
                    expected.covered.index.get(),
                    log
                ]);
                assert_eq!(shown, expected, "n{node} after event {event} of {scenario}");
            }
        }
        open.page.assert_no_errors();
    }
}

#[test]
fn the_page_shows_commands_and_calls() {
    let report = report("join_leave_4b", 1);
    let states = report.states.as_ref().expect("states were recorded");
    let join = states.commands.iter().position(|it| it.contains("g101")).expect("a group joins");
    let adds_it = |change: &&StateChange| {
        change.log.iter().any(|change| change.entries.iter().any(|(_, it)| *it == join))
    };
    let change = states.changes.iter().find(adds_it).expect("a server adds it to its log");
    let (event, index) = (change.event, change.state.last.index.get());
    let mut open = open_at(&report, &format!("#event={event}"));
    let shown = open.page.text("byId('event').textContent");
    assert!(shown.contains(&format!("{index}: {}", states.commands[join])), "{shown}");
    let calls = open.page.count("lanes.reduce((sum, lane) => sum + lane.calls.length, 0)");
    assert_eq!(calls as usize, states.calls.len());
    open.page.assert_no_errors();
}

/// The fuzz case always fails, because it demands that clients get their replies within a millisecond after the last
/// fault.
#[test]
fn a_run_that_fails_opens_at_the_failure() {
    let folder = tempfile::tempdir().unwrap();
    let (case_file, file) = (folder.path().join("case.json"), folder.path().join("case.html"));
    let case = FuzzCase { recovery_limit_ms: 1, ..FuzzCase::draw(System::Kv, 5) };
    fs::write(&case_file, case.to_json()).unwrap();
    let mut lab = Command::new(env!("CARGO_BIN_EXE_lab"));
    let output = deadline::output(lab.arg("replay").arg(&case_file).arg("--html").arg(&file));
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("  open ") && text.contains("case.html in a browser\n"), "{text}");
    let mut page = Page::open(&file, "");
    assert!(text.contains("reason:    progress: "), "{text}");
    assert_eq!(page.value("byId('banner').hidden"), Value::Bool(false));
    assert_eq!(page.text("byId('property').textContent"), "no progress");
    let in_view = "x(records.at[view.cursor]) >= 0 && x(records.at[view.cursor]) <= view.width";
    let at_stuck_client = "records.number[view.cursor] === records.number[markedCalls[0].record]";
    assert_eq!(page.value(in_view), Value::Bool(true));
    assert!(page.number("view.span") <= 2e9, "the page shows what led to the failure");
    assert_eq!(page.value(at_stuck_client), Value::Bool(true));
    page.key("Home");
    page.key("0");
    page.click("#to-failure");
    assert_eq!(page.value(at_stuck_client), Value::Bool(true));
    page.key("Home");
    page.key("f");
    assert_eq!(page.value(&format!("{at_stuck_client} && {in_view}")), Value::Bool(true));
    page.assert_no_errors();
}

/// Scripts and HTML in messages, notes and failures are shown as they are, and never run.
#[test]
fn hostile_text_is_shown_as_text() {
    let hostile = "</script><script>window.hacked = 1</script><b>&amp;\"'`${window.hacked = 2}\n\u{2028}\u{0}\\ud800\\u003c<!--";
    let mut report = report("one_partition_3a", 1);
    for record in &mut report.trace {
        match &mut record.event {
            Event::Deliver { message, .. } | Event::Drop { message, .. } => {
                *message = format!("{hostile}{message}");
            }
            Event::Note { what, detail } => {
                *what = hostile.to_string();
                *detail = hostile.to_string();
            }
            _ => {}
        }
    }
    let states = report.states.as_mut().unwrap();
    states.clusters[0].name = hostile.to_string();
    states.commands.iter_mut().for_each(|command| *command = hostile.to_string());
    states.calls.iter_mut().for_each(|call| call.what = hostile.to_string());
    report.outcome = Err(Failure::new(hostile, hostile));
    let mut open = open(&report);
    let page = &mut open.page;
    page.key("Home");
    page.key("/");
    page.keys("<b>");
    for _ in 0..30 {
        page.key("Enter");
        page.settle();
    }
    page.key("Escape");
    page.key("End");
    page.click("#lanes summary");
    assert_eq!(page.text("byId('property').textContent"), format!("failed check: {hostile}"));
    assert_eq!(page.text("byId('facts').textContent"), hostile);
    assert!(page.text("byId('event').textContent").contains(hostile));
    assert!(page.text("byId('hits').textContent").contains(hostile));
    let title = "document.querySelector('#servers .cell[title]').title";
    assert!(page.text(title).ends_with(hostile), "{}", page.text(title));
    assert_eq!(page.text("document.querySelector('#lanes h2').textContent"), hostile);
    assert_eq!(page.value("window.hacked ?? null"), Value::Null);
    assert_eq!(page.count("document.querySelectorAll('#event b, #hits b, #banner b').length"), 0);
    assert_eq!(page.count("document.scripts.length"), 2);
    page.assert_no_errors();
}

#[test]
fn a_run_without_states_or_trace_has_a_page() {
    let mut report = report("one_partition_3a", 1);
    report.states = None;
    let mut open_page = open(&report);
    assert_eq!(open_page.page.count("view.lanes.length"), 9);
    assert_eq!(open_page.page.value("byId('servers').hidden"), Value::Bool(true));
    open_page.page.key("k");
    open_page.page.assert_no_errors();
    report.trace.clear();
    let mut open_page = open(&report);
    for key in ["j", "k", "J", "]", "[", "f", "Home", "End", "0", "+", "n", "h", "c"] {
        open_page.page.key(key);
    }
    open_page.page.assert_no_errors();
}

/// Opens the page of a run in which one node sends a message to another and crashes.
fn open_other_protocol(trace: Trace) -> Page {
    let mut world = World::new(1, Network::reliable());
    world.set_trace(trace);
    let (a, b) = (world.add(|_| ()), world.add(|_| ()));
    world.poke(a, |(), cx| {
        cx.note("committed", format_args!("not by Raft"));
        cx.send(b, ());
    });
    world.run_for(Duration::from_millis(10));
    world.crash(a, CrashPoint::Now);
    let folder = tempfile::tempdir().expect("can create a temporary folder");
    let file = folder.path().join("page.html");
    ::viewer::write_html(&world, &file).expect("can write the page");
    Page::open(&file, "")
}

#[test]
fn pages_of_other_protocols_show_nothing_of_raft() {
    let mut page = open_other_protocol(Trace::all());
    assert_eq!(page.value("view.lanes.map((lane) => lane.notes.length)"), json!([3, 1]));
    assert_eq!(page.count("view.visible"), 1);
    assert_eq!(page.value("[byId('servers').hidden, byId('banner').hidden]"), json!([true, true]));
    page.key("?");
    let text = page.text("document.body.innerText");
    for word in ["leader", "candidate", "applied", "heartbeats", "Replay", "term"] {
        assert!(!text.contains(word), "{word}: {text}");
    }
    page.assert_no_errors();
}

#[test]
fn a_page_without_a_trace_says_how_to_turn_it_on() {
    let mut page = open_other_protocol(Trace::off());
    assert!(page.text("byId('banner').innerText").contains("world.set_trace(Trace::all())"));
    page.assert_no_errors();
}

#[test]
fn colours_follow_the_scheme_and_paper_is_white() {
    let mut open = open(&report("initial_election_2a", 1));
    let page = &mut open.page;
    let scheme =
        |name: &str, value: &str| json!({ "features": [{ "name": name, "value": value }] });
    let ground = "colours.ground";
    page.call("Emulation.setEmulatedMedia", &scheme("prefers-color-scheme", "dark"));
    page.settle();
    let dark = page.text(ground);
    page.call("Emulation.setEmulatedMedia", &scheme("prefers-color-scheme", "light"));
    page.settle();
    let light = page.text(ground);
    assert!(dark.contains("21, 23, 28") && light.contains("255, 255, 255"), "{dark}, {light}");
    page.call("Emulation.setEmulatedMedia", &scheme("prefers-color-scheme", "dark"));
    page.settle();
    page.value("dispatchEvent(new Event('beforeprint'))");
    assert_eq!(page.text(ground), light);
    page.value("dispatchEvent(new Event('afterprint'))");
    assert_eq!(page.text(ground), dark);
    let pdf = page.call("Page.printToPDF", &json!({ "landscape": true }));
    assert!(pdf["data"].as_str().is_some_and(|it| it.len() > 10_000));
    page.assert_no_errors();
}

/// Returns whether two elements overlap.
fn overlap(page: &mut Page, one: &str, other: &str) -> bool {
    let expression = format!(
        "(() => {{ const [a, b] = ['{one}', '{other}'].map((it) => \
         document.querySelector(it).getBoundingClientRect()); \
         return a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom; }})()"
    );
    page.value(&expression) == Value::Bool(true)
}

#[test]
fn nothing_overlaps_in_a_narrow_window() {
    let mut open = open(&report("one_partition_3a", 1));
    let page = &mut open.page;
    for width in [400, 500, 761, 1000, 1600] {
        page.resize(width, 800);
        page.settle();
        for (one, other) in [
            ("#title", ".tools"),
            ("#overview", "#details"),
            ("#legend", "#details"),
            ("#scroller", "#details"),
        ] {
            assert!(!overlap(page, one, other), "{one} and {other} at {width} pixels");
        }
        let hidden = page.number("document.documentElement.scrollWidth - innerWidth");
        assert!(hidden <= 0.0, "{hidden} of {width} pixels don't fit");
    }
    page.assert_no_errors();
}

/// Measures how fast the page draws a long run, and prints the times. The limits are generous, since the speed depends
/// on the machine.
#[test]
fn a_hundred_thousand_events() {
    let report = big_case().runner(&Catalogue::reference()).expect("it has a store")(&options());
    let events = report.trace.len();
    assert!(events >= 100_000, "{events}");
    let mut open = open(&report);
    let page = &mut open.page;
    let size = fs::metadata(&open.file).unwrap().len();
    let loaded = page.number("speed.loaded");
    // Measures how long an action and its drawing take, and how long it takes until the browser's next frame.
    let mut frames = |name: &str, action: &str| {
        let times = page.value(&format!(
            "(async () => {{ \
               const next = () => new Promise(requestAnimationFrame), times = [[], []]; \
               await next(); \
               for (let i = 0; i < 30; i++) {{ \
                 const began = performance.now(); \
                 {action}; draw(); \
                 times[0].push(performance.now() - began); \
                 await next(); \
                 times[1].push(performance.now() - began); \
               }} \
               return times.flatMap((all) => [all.reduce((a, b) => a + b) / all.length, Math.max(...all)]); \
             }})()"
        ));
        let [mean, longest, frame, longest_frame] =
            [0, 1, 2, 3].map(|position| times[position].as_f64().expect("a time"));
        println!(
            "{name}: {mean:.1} ms to draw ({longest:.1} at most), \
             {frame:.1} ms per frame ({longest_frame:.1} at most)"
        );
        longest_frame
    };
    println!("{events} records, a page of {} kB, loaded in {loaded:.0} ms", size / 1_000);
    let whole = frames("whole run", "showAll()");
    let zooming = frames("zooming in", "zoom(0.8)");
    let moving = frames("moving", "setPeriod(view.from + view.span / 20, view.span)");
    let stepping = frames("stepping", "step(-1)");
    let searching = frames("searching", "search('append')");
    assert!(loaded < 60_000.0, "{loaded} ms");
    for longest in [whole, zooming, moving, stepping, searching] {
        assert!(longest < 10_000.0, "{longest} ms for a frame");
    }
    page.assert_no_errors();
}

/// Returns a fuzz case with a long trace: eight busy clients, and no faults.
fn big_case() -> FuzzCase {
    let drawn = FuzzCase::draw(System::Kv, 1);
    FuzzCase {
        servers: 5,
        clients: 8,
        keys: 3,
        operations: 1_600,
        pause_ms: 1,
        network: Network::reliable(),
        fault_phase_ms: 100_000,
        recovery_limit_ms: 5_000,
        faults: labrpc::Plan(Vec::new()),
        lasting_faults: Vec::new(),
        ..drawn
    }
}
