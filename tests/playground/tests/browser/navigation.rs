//! The browser's history, reloads, dialogs, keys and small windows. The checks share one browser.

use crate::browser::Page;
use crate::{click, open, wait_until};
use serde_json::json;

const OWN_RUN: &str = "situation=election&seed=1&600:put:A:x:1&700:crash:n3&until=900";

#[test]
fn history_dialogs_and_keys_work() {
    let page = &mut open("#until=1");
    back_returns_to_the_replaced_run(page);
    a_reload_keeps_the_run(page);
    a_reload_keeps_the_end_of_a_step(page);
    back_and_escape_close_dialogs(page);
    keys_work_after_clicks(page);
    the_logs_fit_on_a_laptop(page);
    a_message_in_the_timeline_leads_back_to_its_step(page);
    page.assert_no_errors();
}

/// Runs a script that goes to another entry of the history, and waits until the page has reacted.
fn navigate(page: &mut Page, event: &str, script: &str) {
    page.value(&format!(
        "new Promise((done) => {{ \
           addEventListener('{event}', () => setTimeout(done), {{ once: true }}); {script}; }})"
    ));
}

fn visit(page: &mut Page, link: &str) {
    navigate(page, "hashchange", &format!("location.hash = '{link}'"));
}

fn back(page: &mut Page) {
    navigate(page, "popstate", "history.back()");
}

fn reload(page: &mut Page) {
    page.load("Page.reload", &json!({}));
    page.value("ready");
}

fn back_returns_to_the_replaced_run(page: &mut Page) {
    let choose = |id: &str, value: &str| {
        format!("$('#{id}').value = '{value}'; $('#{id}').dispatchEvent(new Event('change'))")
    };
    let in_lesson = format!("lesson=logs&step=2&{OWN_RUN}");
    for (link, replace) in [
        (OWN_RUN, "$('[data-rule=any-log]').click()".to_string()),
        (OWN_RUN, "$('#contents a').click()".to_string()),
        (OWN_RUN, choose("situation", "shard")),
        (OWN_RUN, choose("lessons", "logs")),
        (OWN_RUN, choose("servers", "3")),
        (OWN_RUN, choose("seed", "7")),
        (&in_lesson, "$('#next').click()".to_string()),
        (&in_lesson, "$('#again').click()".to_string()),
    ] {
        visit(page, link);
        let mine = page.text(&format!("toggleLink(0, 1); var mine = address(); {replace}; mine"));
        wait_until(page, "address() !== mine");
        back(page);
        assert_eq!(page.text("address()"), mine, "{replace}");
    }

    // An action in the past drops the later ones.
    visit(page, OWN_RUN);
    page.value("seek(650); toggleLink(0, 1)");
    back(page);
    assert!(page.text("address()").ends_with("700:crash:n3&until=650"));
    navigate(page, "popstate", "history.forward()");
    assert!(page.text("address()").ends_with("x:1&650:cut:n0:n1&until=650"));
}

fn a_reload_keeps_the_run(page: &mut Page) {
    visit(page, OWN_RUN);
    assert_eq!(page.value("toggleLink(0, 1); location.href === address()"), true);
    page.value("play(true)");
    wait_until(page, "!location.hash.endsWith('until=900')");
    page.value("addEventListener('pagehide', () => sessionStorage.shown = address())");
    reload(page);
    assert_eq!(page.text("address()"), page.text("sessionStorage.shown"));
    // A click into the address bar takes the focus from the page.
    let leave = "seek(2000); dispatchEvent(new Event('blur')); location.hash";
    assert!(page.text(leave).ends_with("until=2000"));
}

fn a_reload_keeps_the_end_of_a_step(page: &mut Page) {
    visit(page, "lesson=election&step=1&situation=election&until=600");
    reload(page);
    page.value("$('#speed').value = 1; play(true)");
    wait_until(page, "state.now >= 640");
    assert_eq!(page.value("[state.now, state.isPlaying]"), json!([640, false]));
}

fn open_timeline(page: &mut Page) {
    page.value(
        "window.isLoaded = false; \
         $('#timeline-dialog').addEventListener('load', () => isLoaded = true, true)",
    );
    click(page, "#timeline");
    wait_until(page, "isLoaded");
}

fn back_and_escape_close_dialogs(page: &mut Page) {
    const IS_CLOSED: &str = "!$('dialog[open]') && history.state === null";
    visit(page, OWN_RUN);
    open_timeline(page);
    let first = page.count("history.length");
    click(page, "#timeline-dialog button");
    wait_until(page, IS_CLOSED);
    open_timeline(page);
    assert_eq!(
        page.count("history.length"),
        first,
        "a closed dialog leaves no entry in the history"
    );
    back(page);
    assert_eq!(page.value(IS_CLOSED), true);

    open_timeline(page);
    let deadline = page.number("performance.now()") + 90e3;
    // The browser sends clicks and keys to the frame only after it has drawn the frame.
    while page.value("$('dialog[open]') !== null") == true {
        page.click("iframe");
        if page.value("document.activeElement.matches('iframe')") == true {
            page.key("Escape");
        }
        assert!(page.number("performance.now()") < deadline, "Escape doesn't close the timeline");
    }
    wait_until(page, IS_CLOSED);

    click(page, "#share");
    back(page);
    assert_eq!(page.value(IS_CLOSED), true);
    assert!(page.text("address()").ends_with(OWN_RUN));
}

fn keys_work_after_clicks(page: &mut Page) {
    const STEP: &str = "`${state.lesson.dataset.lesson} ${state.step + 1}`";
    visit(page, "lesson=majority&step=1&situation=minority&until=180");
    // Time stands still, so that no step ends by itself.
    page.value("$('#speed').selectedOptions[0].value = 0");
    click(page, "#next");
    page.key(" ");
    assert_eq!(page.value(&format!("[{STEP}, state.isPlaying]")), json!(["majority 2", false]));
    click(page, "#link-0-1 .reach");
    let link = page.text("address()");
    page.key(" ");
    assert_eq!(page.value("[address(), state.isPlaying]"), json!([link, true]));

    page.value("$('#speed').focus()");
    page.key("n");
    assert_eq!(page.text(STEP), "majority 3");
    page.keys("ppp");
    assert_eq!(page.text(STEP), "election 5");

    // Space presses a button that was reached with the keyboard.
    page.key("Tab");
    page.value("$('#next').focus()");
    page.key(" ");
    assert_eq!(page.text(STEP), "majority 1");
}

fn the_logs_fit_on_a_laptop(page: &mut Page) {
    page.resize(1366, 640);
    for link in [
        "lesson=figure-8&step=4&situation=figure-8&break=old-terms&until=1200",
        "lesson=growth&step=4&situation=shard&until=1450",
    ] {
        visit(page, link);
        page.settle();
        let bottom = page.number("$('#logs').getBoundingClientRect().bottom + scrollY");
        assert!(bottom <= 640.0, "{link}: the logs end at {bottom}");
        assert!(page.number("$('#frame').clientHeight") >= 200.0, "{link}");
    }
}

/// n0 gets four votes in the same moment, in the events 13 to 16. The second makes it the leader.
fn a_message_in_the_timeline_leads_back_to_its_step(page: &mut Page) {
    visit(page, "situation=figure-8&break=old-terms&until=1200");
    let timeline = page.text("state.call('timeline')");
    page.show(&timeline);
    for event in [13, 15, 16, 14] {
        let shown = page.text(&format!("goTo(firstRecordOf({event})); byId('event').textContent"));
        assert_eq!(shown.contains("AppendEntries"), event == 14, "{shown}");
    }
    page.value("byId('event').querySelector('button[title*=AppendEntries]').click()");
    page.click("#event .transit");
    assert_eq!(page.count("records.number[view.cursor]"), 14);
}
