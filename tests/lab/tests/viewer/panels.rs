//! The panels beside the timeline, the search, and small windows. The checks share one browser.

use crate::browser::Page;
use crate::{open, report};
use harness::simulation::state_history::Role;
use harness::{Failure, viewer};
use labrpc::{Event, Loss, Network, Trace, World};
use serde_json::json;
use std::time::Duration;

#[test]
fn the_panels_are_right_and_fit_the_window() {
    let page = &mut open(&report("initial_election_2a", 1)).page;
    a_message_leads_back_to_a_step(page);
    an_unknown_step_is_not_guessed(page);
    unknown_votes_are_not_shown_as_missing(page);
    the_search_finds_the_words_on_the_screen(page);
    the_servers_follow_the_cursor(page);
    lanes_and_hits_fit_on_a_laptop(page);
    the_grades_fit_on_a_phone(page);
    page.assert_no_errors();
}

/// Returns whether an element is on the screen, and nothing covers or clips it.
fn is_visible(page: &mut Page, selector: &str) -> bool {
    let (x, y) = page.middle(selector);
    page.value(&format!("!!document.elementFromPoint({x}, {y})?.closest('{selector}')")) == true
}

/// The script changes links and fires timers in the same moment.
fn a_message_leads_back_to_a_step(page: &mut Page) {
    page.show(&viewer::html(&report("figure_8_2x", 1), ""));
    let origins = page.value(
        "[...new Set([...messages].map((message) => { \
           view.cursor = message; showEvent(); \
           byId('event').querySelector('.transit').click(); \
           return records.event[view.cursor]; }))].sort()",
    );
    assert_eq!(origins, json!(["deliver", "poke", "wake"]));
}

/// Without recorded states, the page knows only when a message was sent.
fn an_unknown_step_is_not_guessed(page: &mut Page) {
    let mut world = World::new(1, Network::reliable());
    world.set_trace(Trace::all());
    let (a, b, cut_off) = (world.add(|_| ()), world.add(|_| ()), world.add(|_| ()));
    world.run_for(Duration::from_millis(1));
    world.cut(a, cut_off);
    for to in [cut_off, b] {
        world.poke(a, |(), cx| cx.send(to, ()));
    }
    world.run_for(Duration::from_millis(10));
    page.show(&::viewer::Page::of(&world).html());
    assert!(page.text("byId('event').textContent").contains("in one of the events 5, 7"));
    page.click("#event .transit");
    assert_eq!(page.count("records.number[view.cursor]"), 5);
    let text = page.text("byId('event').textContent");
    assert!(text.contains("sent in this step✕ n2") && text.contains("same time→ n1"), "{text}");
}

fn unknown_votes_are_not_shown_as_missing(page: &mut Page) {
    let mut report = report("initial_election_2a", 1);
    page.show(&viewer::html(&report, ""));
    assert!(page.text("byId('servers').innerText").contains("vote n"));
    // These are the states of a Raft without a `View`. Those of a Raft in Go are also opaque.
    for change in &mut report.states.as_mut().unwrap().changes {
        change.state.vote = None;
        if change.state.role == Role::Candidate {
            change.state.role = Role::Follower;
        }
    }
    for is_opaque in [true, false] {
        report.states.as_mut().unwrap().is_opaque = is_opaque;
        page.show(&viewer::html(&report, ""));
        let text = page.text("byId('servers').innerText + byId('legend').innerText");
        for claim in ["no vote", "F t", "follower", "candidate"] {
            assert!(!text.contains(claim), "{text}");
        }
        assert_eq!(text.contains("vote ?"), !is_opaque, "{text}");
    }
}

fn the_search_finds_the_words_on_the_screen(page: &mut Page) {
    let mut report = report("unreliable_agree_2c", 1);
    report.outcome = Err(Failure::new("exactly once", "a write\nis missing"));
    page.show(&viewer::html(&report, ""));
    let (mut lost, mut random, mut from_n0) = (0, 0, 0);
    for record in &report.trace {
        if let Event::Drop { why, .. } = record.event {
            lost += 1;
            random += u64::from(why == Loss::Random);
        }
        if let Event::Deliver { from, .. } | Event::Drop { from, .. } = record.event {
            from_n0 += u64::from(from.index() == 0);
        }
    }
    assert!(random > 0);
    for (words, hits) in [
        ("lost,", lost),
        ("drop", lost),
        ("Random  loss", random),
        ("from n0", from_n0),
        ("done twice", 1),
        ("write is missing", 1),
    ] {
        let search = format!("byId('search').value = '{words}'; search('{words}')");
        assert_eq!(page.count(&format!("{search}; view.hits.length")), hits, "{words}");
    }
    assert_eq!(page.value("view.hits[0] === failureRecord"), true);
    assert!(page.text("byId('hits').textContent").contains("a write"));
}

fn the_servers_follow_the_cursor(page: &mut Page) {
    const SHOWN: &str = "byId('servers').querySelector('[aria-pressed=true]').textContent";
    page.show(&viewer::html(&report("static_shards_4b", 1), ""));
    let go_to_group = "goTo(laneOf[run.clusters[1].nodes[0]].records.at(-1))";
    page.value(go_to_group);
    let group = page.text(SHOWN);
    page.click("#servers .head button");
    assert_eq!(page.text(SHOWN), "master");
    page.value(go_to_group);
    assert_eq!(page.text(SHOWN), group);
}

fn lanes_and_hits_fit_on_a_laptop(page: &mut Page) {
    let mut report = report("static_shards_4b", 1);
    page.resize(1366, 640);
    page.show(&viewer::html(&report, ""));
    let lanes = page.number("byId('scroller').clientHeight / view.laneHeight");
    assert!(lanes >= 6.0, "{lanes} lanes don't show two groups");

    report.outcome = Err(Failure::new("progress", "n0 crashes\n".repeat(25)));
    page.show(&viewer::html(&report, ""));
    page.keys("/vote");
    assert!(is_visible(page, "#hits button:nth-of-type(3)"));
    page.key("Enter");
    assert!(is_visible(page, "#hits .here") && is_visible(page, "#event h2"));
    page.value("goTo(view.hits.at(-1))");
    assert!(is_visible(page, "#hits .here"));
}

fn the_grades_fit_on_a_phone(page: &mut Page) {
    let style = include_str!("../../../grader/src/report/page.css");
    let style = format!("<style>{}{style}</style></head>", linearizability::PAGE_STYLE);
    page.resize(390, 800);
    for golden in [
        include_str!("../../../grader/tests/golden/summary.html"),
        include_str!("../../../grader/tests/golden/everything.index.html"),
    ] {
        page.show(&golden.replace("</head>", &style));
        let broken_words = page.value(
            "[...document.querySelectorAll('td, td > a')].flatMap((it) => [...it.childNodes]) \
               .filter((node) => node instanceof Text) \
               .flatMap((node) => [...node.data.matchAll(/[a-z]+/g)].filter((word) => { \
                 const range = new Range(); \
                 range.setStart(node, word.index); \
                 range.setEnd(node, word.index + word[0].length); \
                 return range.getClientRects().length > 1; }).map(String))",
        );
        assert_eq!(broken_words, json!([]));
        assert!(page.number("document.documentElement.scrollWidth") <= 390.0);
    }
}
