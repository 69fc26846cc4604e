//! Tests runs, links and lessons without a browser.

use labrpc::Rng;
use playground::{Page, Plan, Reference, Run, check};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use support::deadline;

/// Each rule, a situation that needs it, and the promise that is violated without it.
const RULES: [[&str; 3]; 5] = [
    ["forget-vote", "two-votes", "election safety"],
    ["any-log", "stale-candidate", "leader completeness"],
    ["no-check", "diverged", "state machine safety"],
    ["old-terms", "figure-8", "leader completeness"],
    ["local-reads", "minority", "linearizability"],
];

fn run(link: &str) -> Run {
    Run::of::<Reference>(link.parse().unwrap())
}

fn read(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

fn call(page: &mut Page, request: &Value) -> Value {
    serde_json::from_str(&page.call(&request.to_string())).unwrap()
}

#[test]
fn each_story_happens_with_any_seed() {
    for (situation, event) in [
        ("election", "became leader"),
        ("split-vote", "election timed out: no majority in t1|became leader: t2"),
        ("two-votes", "n2 refuses n1: has voted"),
        ("minority", "n0 dropped: 3@t1"),
        ("stale-candidate", "n1 refuses n2, whose log"),
        ("diverged", "n0 dropped: 2@t1"),
        ("figure-8", "n2 dropped: 2@t1"),
        ("snapshot", "n2 installed snapshot"),
        ("shard", "transfer done: s0"),
    ] {
        for seed in 0..10 {
            let run = run(&format!("situation={situation}&seed={seed}&until=2200"));
            assert_eq!(run.outcome(), Ok(()), "{situation}, seed {seed}");
            let happens =
                run.events().iter().any(|(_, it)| event.split('|').any(|event| it.contains(event)));
            assert!(happens, "{situation}, seed {seed}: {:#?}", run.events());
        }
    }
}

#[test]
fn each_broken_rule_lets_its_promise_fall_and_no_other_rule_does() {
    let menu = call(&mut Page::default(), &json!("menu"));
    for (at, [rule, situation, promise]) in RULES.into_iter().enumerate() {
        assert_eq!([&menu["rules"][at][0], &menu["rules"][at][3]], [rule, situation]);
        for seed in 0..5 {
            let failure = run(&format!("situation={situation}&seed={seed}&break={rule}"))
                .outcome()
                .unwrap_err();
            assert_eq!(failure.property, promise, "{rule}, seed {seed}");
        }
    }
    assert_eq!(
        run("situation=two-votes&break=old-terms&break=local-reads&break=no-check").outcome(),
        Ok(())
    );
}

#[test]
fn a_plan_tests_any_raft() {
    let plan: Plan = "situation=figure-8".parse().unwrap();
    assert_eq!(
        Run::of::<raft::Raft>(plan.clone()).fingerprint(),
        Run::of::<Reference>(plan).fingerprint()
    );
    assert_eq!(check::<raft::Raft>(&"situation=figure-8&break=old-terms".parse().unwrap()), Ok(()));
}

fn random_action(rng: &mut Rng, servers: u64, is_sharded: bool) -> String {
    let [a, b, value] = [servers, servers, 1_000].map(|it| rng.below(it));
    let client = ["A", "B"][value as usize % 2];
    let only = if is_sharded || rng.chance(1, 2) { String::new() } else { format!("n{a}") };
    match rng.below(14) {
        0 => format!("crash n{a}"),
        1 | 2 => format!("restart n{a}"),
        3 => format!("pause n{a}"),
        4 | 5 => format!("resume n{a}"),
        6 | 7 => format!("timeout n{a}"),
        8 => format!("cut n{a} n{b}"),
        9 => "heal".into(),
        10 if is_sharded => format!("move {} {}", a % 4, b % 2 + 1),
        10..13 => format!("put {client} x {value} {only}"),
        _ => format!("get {client} x {only}"),
    }
}

/// A panic would stop the page, so a monitor must notice each broken rule before an assertion does.
#[test]
fn random_clicks_give_the_run_of_their_link_and_of_their_test() {
    let seeds = std::env::var("LAB_SEEDS").map_or(10, |it| it.parse().unwrap());
    let mut page = Page::default();
    let menu = call(&mut page, &json!("menu"));
    for (seed, situation) in
        (0..seeds * 9).zip(menu["situations"].as_array().unwrap().iter().cycle())
    {
        let mut rng = Rng::new(seed);
        let (keeps_rules, name) = (rng.chance(1, 3), situation["name"].as_str().unwrap());
        let broken = RULES.iter().filter(|_| !keeps_rules && rng.chance(1, 2));
        let broken: Vec<_> = broken.map(|it| format!("&break={}", it[0])).collect();
        let link = format!("situation={name}&seed={seed}&until=0{}", broken.concat());
        let mut shown = call(&mut page, &json!({ "open": link }));
        let servers = shown["frame"]["servers"].as_array().unwrap().len() as u64;
        for _ in 0..60 {
            let now = shown["now"].as_u64().unwrap();
            let request = match rng.below(20) {
                0 => json!({ "seek": now.saturating_sub(rng.below(200)) }),
                1 => json!("step"),
                2..10 => json!({ "seek": now + rng.below(200) }),
                _ => json!({ "act": random_action(&mut rng, servers, name == "shard") }),
            };
            for (key, value) in call(&mut page, &request).as_object().unwrap() {
                shown[key] = value.clone();
            }
        }
        let shared = call(&mut page, &json!("share"));
        let [link, test] = ["link", "test"].map(|it| shared[it].as_str().unwrap());
        let (fingerprint, failure) = (&shown["frame"]["fingerprint"], &shown["frame"]["failure"]);
        for text in [link, test.split('"').nth(1).unwrap()] {
            assert_eq!(*fingerprint, format!("{:016x}", run(text).fingerprint()), "{text}");
        }
        assert!(!keeps_rules || failure.is_null(), "{link}: {failure}");
    }
}

#[test]
fn a_step_in_a_dead_cluster_is_short_and_a_dead_server_shows_its_commits() {
    let mut page = Page::default();
    let link = "situation=stale-candidate&story=off&20:timeout:n0&300:crash:n0&300:crash:n1&300:crash:n2&until=400";
    call(&mut page, &json!({ "open": link }));
    let shown = call(&mut page, &json!("step"));
    assert_eq!([&shown["now"], &shown["frame"]["servers"][0]["commit"]], [2_400, 1]);
}

#[test]
fn links_work_as_people_pass_them_on() {
    let plan: Plan = "situation=two-votes&seed=7&90:crash:n0&until=500".parse().unwrap();
    for text in [
        "file:///labs/docs/playground.html#situation=two-votes&seed=7&90:crash:n0&until=500\n",
        "#lesson=logs&step=2&until=500&90%3Acrash%3An0&amp;seed=7&situation=two-votes&",
        "\u{feff}situation two-votes\r\n\r\n# a comment\r\nseed 7\r\n\t90  crash n0 # another one\r\nuntil 500\r\n",
    ] {
        assert_eq!(text.parse().as_ref(), Ok(&plan), "{text}");
    }
}

#[test]
fn a_wrong_link_names_its_mistake() {
    let long = "1:heal&".repeat(2_000);
    for (link, expected) in [
        ("situation=figure8", "`situation figure8`: the situations are election, split-vote"),
        ("break=all", "the rules are forget-vote"),
        ("seed=-1", "a whole number"),
        ("servers=8", "3..=7"),
        ("situation=figure-8&servers=3", "only their own number"),
        ("servers=3&5:crash:n3", "the servers are n0 to n2"),
        ("5:cut:n1:n1", "two servers"),
        ("5", "expected an action"),
        ("5:put:C:x:1", "the clients are A and B"),
        ("5:put:A:x:';ls'", "keys and values have"),
        ("5:move:0:1", "only the situation `shard`"),
        ("situation=shard&5:move:4:1", "the shards are 0 to 3"),
        ("until=120001", "up to 120000"),
        ("\u{1b}[2J", "`\\u{1b}[2J`: expected `situation`"),
        (&long, "at most 1000 actions"),
    ] {
        let error = link.parse::<Plan>().unwrap_err();
        assert!(error.contains(expected), "{link:.40}: {error}");
    }
}

#[test]
fn lessons_show_what_they_say() {
    let lessons = read("page/lessons.html");
    let steps: Vec<Vec<_>> =
        lessons.split("<div ").skip(1).map(|it| it.split('"').collect()).collect();
    assert_eq!(steps.len(), 25);
    for step in steps {
        let (link, until, expected) = (step[1], step[3], step[5]);
        let before = run(link);
        let after = run(&format!("{link}&until={until}"));
        assert_eq!(before.outcome(), Ok(()), "{link}");
        let (outcome, events) = (after.outcome(), after.events());
        let mut later = events.iter().skip(before.events().len());
        let is_shown = match &outcome {
            Err(failure) => failure.property == expected,
            Ok(()) => expected.is_empty() || later.any(|it| it.1.contains(expected)),
        };
        assert!(is_shown, "{link} doesn't show {expected:?}: {outcome:?} {events:#?}");
    }
}

#[test]
fn the_built_page_has_the_present_files_and_is_small() {
    let page = read("../../docs/playground.html");
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let own = std::fs::read_dir(folder.join("page")).unwrap().map(|it| it.unwrap().path());
    let shared = [
        "../viewer/src/page/terms.js",
        "../lab/src/cli/play/debugger/page/shared.js",
        "../lab/src/cli/play/debugger/page/shared.css",
    ];
    for path in own.chain(shared.map(|it| folder.join(it))) {
        let text = std::fs::read_to_string(&path).unwrap();
        let text = text.replace("{{version}}", env!("CARGO_PKG_VERSION"));
        assert!(page.contains(&text), "{} has changed: run tests/playground/build", path.display());
    }
    assert!(page.len() < 2_000_000, "the page has {} bytes", page.len());
}

#[test]
fn the_program_prints_what_the_manual_quotes() {
    let manual = read("../../docs/learn/PLAYGROUND.md");
    let (_, example) = manual.split_once("$ cargo run --release -p playground -- '").unwrap();
    let (link, quoted) = example.split("```").next().unwrap().split_once("'\n").unwrap();
    let folder = tempfile::tempdir().unwrap();
    let html = folder.path().join("run.html");
    let mut program = Command::new(env!("CARGO_BIN_EXE_playground"));
    let output = deadline::output(program.args([link, "--html"]).arg(&html));
    assert_eq!(String::from_utf8_lossy(&output.stdout), quoted);
    assert_eq!(output.status.code(), Some(1));
    assert!(std::fs::read_to_string(html).unwrap().contains("both leaders of term 1"));
}
