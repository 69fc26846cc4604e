//! Tests `docs/playground.html` in a real browser, against the same runs in this program.
//!
//! ```console
//! cargo test -p playground --features browser --test browser -- --nocapture --test-threads=1
//! ```
//!
//! The tests need Chromium, on the `PATH` or named by `LAB_CHROMIUM`. They print how fast the page is. `STORM_CLICKS` sets the number
//! of random clicks.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![cfg(unix)]

#[path = "../../lab/tests/viewer/browser.rs"]
#[allow(dead_code, reason = "the tests of the trace viewer use the rest")]
mod browser;
#[path = "browser/navigation.rs"]
mod navigation;

use browser::Page;
use labrpc::Rng;
use playground::{Reference, Run};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use support::deadline;

fn playground() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/playground.html").canonicalize().unwrap()
}

fn open(fragment: &str) -> Page {
    let mut page = Page::open(&playground(), fragment);
    page.value("ready");
    page
}

/// Opens a page with a content security policy that allows these things, and nothing else.
fn open_with_policy(file: &Path, allowed: &str) -> Page {
    const CHARSET: &str = "<meta charset=\"utf-8\">";
    let policy = format!(
        "{CHARSET}<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; {allowed}\">"
    );
    let copy = tempfile::Builder::new().suffix(".html").tempfile().unwrap();
    fs::write(&copy, fs::read_to_string(file).unwrap().replacen(CHARSET, &policy, 1)).unwrap();
    let mut page = Page::open(copy.path(), "");
    page.value("typeof ready === 'undefined' || ready");
    page
}

/// Checks that a page begins with a cause and a remedy. Returns the policy that it asks for.
fn check_blocked(file: &Path, allowed: &str, cause: &str) -> String {
    let mut page = open_with_policy(file, allowed);
    let text = page.text("document.body.innerText");
    assert!(text.lines().next().unwrap().ends_with(cause), "{allowed}: {text}");
    assert!(text.contains("content security policy") && text.contains("Save this page"), "{text}");
    page.text("document.querySelector('#blocked code').textContent")
}

fn click(page: &mut Page, selector: &str) {
    page.value(&format!("$({}).scrollIntoView({{ block: 'nearest' }})", json!(selector)));
    page.click(selector);
}

fn wait_until(page: &mut Page, condition: &str) {
    page.value(&format!(
        "new Promise((done) => {{ const look = () => ({condition}) ? done() : setTimeout(look, 10); look(); }})"
    ));
}

/// Checks that the page has the same run as this program, and returns its link.
fn check_fingerprint(page: &mut Page) -> String {
    let shown = page.value("[address(), state.frame.fingerprint]");
    let link = shown[0].as_str().unwrap();
    let expected = format!("{:016x}", Run::of::<Reference>(link.parse().unwrap()).fingerprint());
    assert_eq!(
        shown[1], expected,
        "the page has another run for {link}: run tests/playground/build"
    );
    link.to_string()
}

#[test]
fn each_lesson_plays_to_its_end() {
    let mut page = open("#until=0");
    page.value("$('#speed').value = 1");
    click(&mut page, "#contents a");
    wait_until(&mut page, "state.lesson");
    let mut pages = 0;
    while page.value("state.lesson !== null") == true {
        wait_until(&mut page, "!state.isPlaying");
        let is_at_end = "state.frame.failure ? state.frame.failure.property === $('#text div').dataset.shows \
                         : state.now === Number($('#text div').dataset.until)";
        assert_eq!(page.value(is_at_end), true, "{}", check_fingerprint(&mut page));
        check_fingerprint(&mut page);
        if pages % 2 == 0 {
            click(&mut page, "#next");
        } else {
            page.value("$('#lessons').focus()");
            page.key("n");
        }
        pages += 1;
    }
    assert_eq!(pages, 25);
    page.assert_no_errors();
}

#[test]
fn each_switch_shows_the_promise_that_falls() {
    let mut page = open("#until=0");
    page.value("$('#speed').value = 1");
    for (rule, banner) in [
        (
            "forget-vote",
            "At 300 ms, election safety is violated: n0 and n1 are both leaders of term 1.",
        ),
        ("any-log", "At 590 ms, leader completeness is violated: n2 became leader"),
        (
            "no-check",
            "state machine safety is violated: n0 applied another command at index 2 than",
        ),
        ("old-terms", "At 1160 ms, leader completeness is violated: n4 became leader"),
        ("local-reads", "At 940 ms, linearizability is violated: no order"),
    ] {
        click(&mut page, &format!("[data-rule={rule}]"));
        wait_until(&mut page, "!$('#banner').hidden");
        assert!(page.text("$('#banner').textContent").contains(banner), "{rule}");
        assert_eq!(page.count("document.querySelectorAll('#promises .violated').length"), 1);
        check_fingerprint(&mut page);
        click(&mut page, &format!("input[value={rule}]"));
        assert_eq!(page.value("$('#banner').hidden"), true, "{rule} is still broken");
    }
    page.assert_no_errors();
}

#[test]
fn clicks_and_keys_make_a_link_that_gives_the_same_run() {
    let mut page = open("#servers=3&seed=5&until=900");
    for selector in ["#server-0 .body", "#menu button", "#link-1-2 .reach", "#write", "#step"] {
        click(&mut page, selector);
    }
    page.value("$('#server-0').focus()");
    page.key("Enter");
    assert_eq!(page.text("document.activeElement.textContent"), "Restart");
    page.key(" ");
    page.keys("jj");
    page.value("seek(3000)");
    let link = check_fingerprint(&mut page);
    assert!(
        link.contains("900:crash:n0&900:cut:n1:n2&900:put:A:x:1&")
            && link.contains(":restart:n0&until=3000"),
        "{link}"
    );
    wait_until(&mut page, &format!("location.href === {}", json!(link)));

    let shown = "[state.frame.fingerprint, $('#logs').innerHTML, $('#events').innerHTML, $('#calls').innerHTML]";
    for _ in 0..2 {
        assert_eq!(open(&link[link.find('#').unwrap()..]).value(shown), page.value(shown));
    }
    click(&mut page, "#share");
    assert!(page.text("$('#command').textContent").ends_with(":restart:n0&until=3000'"));
    click(&mut page, "#share-dialog form button");
    click(&mut page, "#timeline");
    assert!(page.text("state.call('timeline')").contains("id=\"picture\""));
    page.assert_no_errors();
}

#[test]
fn the_page_shows_its_version_and_leads_to_the_labs() {
    let mut page = open("#until=0");
    assert!(page.text("$('h1').innerText").ends_with(env!("CARGO_PKG_VERSION")));
    click(&mut page, "#labs");
    let link = page.text("$('dialog[open] a').getAttribute('href')");
    assert!(playground().with_file_name(&link).join("SUMMARY.md").is_file(), "{link}");
}

#[test]
fn a_wrong_link_is_explained_as_text() {
    let mut page = open("#situation=<img/src/onerror=alert(1)>");
    assert!(page.text("$('#notice').textContent").contains("expected `situation`"));
    assert_eq!(
        page.value("[state.plan.situation, document.images.length]"),
        json!(["election", 0])
    );
    page.value("new Promise((done) => setTimeout(done, 600))");
    assert!(page.text("location.hash").contains("onerror"), "the link can be corrected");
    page.assert_no_errors();
}

#[test]
fn a_strict_policy_is_explained() {
    let file = playground();
    let needed = check_blocked(&file, "", "its script or its style is blocked.");
    let without = |part| needed.replace(part, "");
    check_blocked(&file, &without("'wasm-unsafe-eval'"), "WebAssembly is blocked.");
    check_blocked(&file, &without("style-src 'unsafe-inline';"), "its style is blocked.");

    let mut page = open_with_policy(&file, &without("frame-src blob:"));
    click(&mut page, "#timeline");
    wait_until(&mut page, "$('#no-frame').checkVisibility()");

    let mut page = open_with_policy(&file, &needed);
    click(&mut page, "#timeline");
    page.settle();
    assert_eq!(page.value("$('#timeline-dialog').open"), true);
    assert!(!page.text("document.body.innerText").contains("policy"));
}

#[test]
fn a_timeline_explains_a_strict_policy() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("run.html");
    let mut program = Command::new(env!("CARGO_BIN_EXE_playground"));
    assert!(deadline::output(program.args(["until=500", "--html"]).arg(&file)).status.success());
    let cause = "its script or its style is blocked.";
    let needed = check_blocked(&file, "style-src 'unsafe-inline'", cause);
    check_blocked(&file, "script-src 'unsafe-inline'", cause);

    let mut page = open_with_policy(&file, &needed);
    assert!(page.count("view.lanes.length") > 0);
    assert!(!page.text("document.body.innerText").contains("policy"));
}

#[test]
fn a_storm_of_clicks_causes_no_error() {
    const TARGETS: &str = "[...($('dialog[open]') ?? document).querySelectorAll(\
        'button:not([data-copy]), .server .body, .link .reach, input[type=checkbox], #time, summary, select, #contents a')]\
        .filter((it) => it.checkVisibility())";
    let clicks = std::env::var("STORM_CLICKS").map_or(150, |it| it.parse().unwrap());
    let (mut page, mut rng) = (open("#servers=7"), Rng::new(1));
    for number in 0..clicks {
        if number % 50 == 49 {
            page.resize([400, 1280][number / 50 % 2], 800);
            page.settle();
            check_fingerprint(&mut page);
        }
        let (target, choice) = (rng.below(1_000), rng.below(1_000));
        let place = page.value(&format!(
            "(() => {{ const all = {TARGETS}, menu = [...$('#menu').children].filter((it) => it.checkVisibility());
               const it = menu[{target} % 6] ?? all[{target} % all.length];
               if (it.matches('select')) {{ it.selectedIndex = {choice} % it.length; return void it.dispatchEvent(new Event('change')); }}
               it.scrollIntoView({{ block: 'nearest' }});
               const box = it.getBoundingClientRect();
               return [box.left + box.width * (it.id === 'time' ? {choice} / 1000 : 0.5), box.top + box.height / 2]; }})()"
        ));
        for kind in ["mousePressed", "mouseReleased"].iter().filter(|_| place.is_array()) {
            let event = json!({ "type": kind, "x": place[0], "y": place[1], "button": "left", "clickCount": 1 });
            page.call("Input.dispatchMouseEvent", &event);
        }
        assert_eq!(
            page.value("document.documentElement.scrollWidth <= innerWidth"),
            true,
            "click {number}"
        );
    }
    check_fingerprint(&mut page);
    println!("{clicks} clicks in {:.0} s", page.number("performance.now()") / 1e3);
    page.assert_no_errors();
}

#[test]
fn seven_servers_run_smoothly() {
    let mut page = open("#servers=7&until=900");
    println!("ready after {:.0} ms", page.number("ready"));
    for speed in ["0.05", "1"] {
        let rate = page.number(&format!(
            "new Promise((done) => {{ $('#speed').value = {speed}; play(true);
               const began = performance.now(); let frames = 0;
               const count = (now) => ++frames < 120 ? requestAnimationFrame(count) : done(1000 * frames / (now - began));
               requestAnimationFrame(count); }})"
        ));
        println!("{rate:.0} frames a second at speed {speed}");
    }
    assert!(page.count("state.now") > 900);
    page.assert_no_errors();
}
