//! Debugs a wrong Raft in a hand-out without solutions, with a real browser, as a student does.
//!
//! The test leaves screenshots in `target/tmp`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![cfg(unix)]

#[path = "../../lab/tests/viewer/browser.rs"]
#[allow(dead_code, reason = "the tests of the trace viewer use the rest")]
mod browser;

use base64::prelude::{BASE64_STANDARD, Engine};
use browser::Page;
use handout::Course;
use serde_json::json;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use support::deadline;

const TEMPORARY: &str = env!("CARGO_TARGET_TMPDIR");

/// The student's mistake: a candidate counts a repeated vote.
const RIGHT: &str = "let is_new = !self";
const WRONG: &str = "let is_new = true || !self";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The crate `lab2` in a hand-out.
struct Student {
    lab: PathBuf,
    _hand_out_lock: File,
}

impl Student {
    /// Writes the hand-out. Its path is always the same, so the next run compiles only `lab2`.
    fn new() -> Self {
        let folder = Path::new(TEMPORARY).join("play-hand-out");
        let lock = File::create(folder.with_extension("lock")).unwrap();
        deadline::until(|| lock.try_lock().is_ok());
        let lab = folder.join("docs/labs/lab2");
        if lab.exists() {
            fs::remove_dir_all(&lab).unwrap();
        }
        handout::write(&root(), &Course::new(&["lab2".into()], &[]).unwrap(), &folder, None)
            .unwrap();
        assert!(!folder.join("raft/src/raft.rs").exists());
        Self { lab, _hand_out_lock: lock }
    }

    fn cargo(&self, words: &str) -> Command {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.current_dir(&self.lab).args(words.split(' '));
        cargo.env("CARGO_TARGET_DIR", Path::new(TEMPORARY).join("course"));
        // Optimisation would take longer than the test.
        cargo.env("CARGO_PROFILE_DEV_OPT_LEVEL", "0");
        cargo
    }

    /// Runs cargo, which must have this exit status and no warnings. Returns its standard output.
    fn output(&self, words: &str, status: i32) -> String {
        let output = deadline::long_output(&mut self.cargo(words));
        let said = String::from_utf8_lossy(&output.stderr);
        // Cargo also warns, for example of a slow network.
        let has_warnings =
            said.lines().any(|it| it.starts_with("warning: `") && it.contains(") generated "));
        assert!(output.status.code() == Some(status) && !has_warnings, "{said}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Compiles both programs, which may take longer than the deadline for a server's first line.
    fn build(&self) {
        self.output("build --features lab/play", 0);
        self.output("build", 0);
    }

    fn edit(&self, file: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.lab.join(file)).unwrap();
        assert!(text.contains(old), "`{old}` is missing in {file}");
        fs::write(self.lab.join(file), text.replace(old, new)).unwrap();
    }

    fn write_wrong_raft(&self) {
        fs::create_dir(self.lab.join("src/paper_raft")).unwrap();
        for module in ["", "/disk", "/follower", "/leader", "/variants"] {
            let file = format!("paper_raft{module}.rs");
            let source = root().join("tests/scenarios/tests/all").join(&file);
            let text = fs::read_to_string(source).unwrap() + "use lab::*;\n";
            fs::write(self.lab.join("src").join(file), text).unwrap();
        }
        fs::write(self.lab.join("src/lib.rs"), include_str!("play/lib.txt")).unwrap();
        self.edit("src/paper_raft/leader.rs", "Copy, Default", "Copy, Debug, Default");
        for (old, new) in [
            (", catalogue}", "}"),
            ("derive(Clone)", "derive(Clone, Debug)"),
            ("pub me: NodeId,", "pub me: NodeId, name: &'static str,"),
            ("me: cx.me,", "me: cx.me, name: \"<img src=x>\","),
            ("self.design != Design::HasNoView", "!crate::has(\"NO_VIEW\")"),
            ("(self, up_to);", "(self, up_to); if crate::has(\"NO_SNAPSHOT\") { return; }"),
            (RIGHT, WRONG),
        ] {
            self.edit("src/paper_raft.rs", old, new);
        }
    }
}

/// A running `play`, and its page. The server stops when its input ends, also if the test dies.
struct Playground {
    server: Child,
    page: Page,
}

impl Playground {
    fn open(command: &mut Command, fragment: &str) -> Self {
        command.args(["--port", "0", "--until-eof"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut server = command.spawn().unwrap();
        let line = deadline::lines(&mut server).find(|it| it.contains("http://")).unwrap();
        let address = line.split(' ').find(|it| it.starts_with("http://")).unwrap();
        let mut this = Self { server, page: Page::open_url(&format!("{address}{fragment}")) };
        this.wait();
        this
    }

    fn wait(&mut self) {
        deadline::until(|| self.page.value("$('main').ariaBusy") == "false");
    }

    fn click(&mut self, selector: &str) {
        self.page.value(&format!("$({}).scrollIntoView({{ block: 'nearest' }})", json!(selector)));
        self.page.click(selector);
        self.wait();
    }

    /// Clicks on the button of each step.
    fn make(&mut self, steps: &str) {
        for step in steps.split(' ') {
            self.click(&format!("[data-step='{step}']:enabled"));
        }
    }

    #[track_caller]
    fn expect(&mut self, selector: &str, part: &str) {
        let all = format!("[...document.querySelectorAll({})]", json!(selector));
        let shown = "filter((it) => it.checkVisibility()).map((it) => it.innerText).join()";
        let text = self.page.text(&format!("{all}.{shown}"));
        assert!(text.contains(part), "`{part}` is missing in {selector}: {text}");
        assert_eq!(self.page.count("document.images.length"), 0, "text has become markup");
    }

    fn screenshot(&mut self, name: &str) {
        self.page.value("scrollTo(0, 0)");
        let picture = self.page.call("Page.captureScreenshot", &json!({}));
        let bytes = BASE64_STANDARD.decode(picture["data"].as_str().unwrap()).unwrap();
        fs::write(Path::new(TEMPORARY).join(format!("play-{name}.png")), bytes).unwrap();
    }

    fn stop(&mut self) {
        self.page.assert_no_errors();
        assert!(deadline::wait(&mut self.server).success());
    }
}

/// One test, because all steps share one hand-out and its build.
#[test]
#[ignore = "needs a browser, and takes a minute, because it compiles a hand-out"]
fn a_student_debugs_a_wrong_raft_in_a_browser() {
    let student = Student::new();
    let features = student.output("tree --depth 1 --format {f}", 0);
    assert!(features.contains("lab2") && !features.contains("play"), "{features}");
    student.build();
    let mut play = Playground::open(&mut student.cargo("run -- play"), "");
    play.expect("#banner", "At the start, your code isn't written yet: lab 2A");
    play.stop();

    student.write_wrong_raft();
    student.build();
    some_failures_are_not_shortened(&student);
    each_button_works(&student);
    the_page_survives_the_raft(&student);
    let fragment = a_shortened_failure_leads_to_the_mistake(&student);

    // The mended Raft passes the same steps, here with the `main.rs` of version 0.5.0.
    student.edit("src/paper_raft.rs", WRONG, RIGHT);
    student.edit(
        "src/main.rs",
        "raft_catalogue!(lab2::Raft)",
        "Catalogue::of_raft::<lab2::Raft>()",
    );
    student.build();
    let mut play = Playground::open(&mut student.cargo("run -- play"), &fragment);
    play.expect("#hint", "No property is violated");
    play.expect("#no-debug", "lab::raft_catalogue!");
    play.stop();
    play.click("#back");
    play.expect("#notice", "The program has stopped");
}

fn some_failures_are_not_shortened(student: &Student) {
    let replay = |words: &str, variable: &str| {
        let output =
            deadline::long_output(student.cargo(words).args(["--from", "999"]).env(variable, "1"));
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(1), "{said}");
        said
    };
    let said = replay("run -- replay stale_snapshot_2x --seed 0 --graded", "NO_VIEW");
    assert!(said.contains("`Consensus::view`") && !said.contains("shortened"), "{said}");
    let said = replay("run -- replay any_order_2x --seed 0", "OVERFLOW");
    assert!(said.contains("--print` has ended with exit status: 2"), "{said}");
    let said = replay("run --features lab/play -- replay any_order_2x --seed 0", "OVERFLOW");
    assert!(said.contains("not shortened") && said.contains("stack overflow"), "{said}");

    let mut command = student.cargo("run -- play stale_snapshot_2x --seed 0");
    let mut play = Playground::open(command.env("NO_SNAPSHOT", "1"), "");
    play.expect("#banner", "“snapshot installed” is violated");
    let held_key = "([...'kkk'].forEach((key) => onkeydown({ key })), state.requests)";
    assert_eq!(play.page.count("state.requests") + 1, play.page.count(held_key));
    play.wait();
    play.expect("#hint", "No property is violated");
    play.stop();
}

fn each_button_works(student: &Student) {
    let mut play = Playground::open(&mut student.cargo("run -- play"), "");
    // This replaces the program by one without the feature.
    student.output("build", 0);
    play.expect("#server-0 .debug", "name: \"<img src=x>\"");
    play.make("timer:0 drop:1 deliver:0 deliver:2");
    play.expect("#server-0 mark", "role: Leader");
    play.expect("#server-2 .dropped", "RequestVote");
    play.make("deliver:3 deliver:5 propose:0 timer:0");
    play.click("#server-1 .waiting button");
    play.click("#server-0 .waiting button");
    play.expect("#logs", "last entry 1@t1, commit index 1");
    play.screenshot("own-run");
    play.make("snapshot:0 crash:0");
    play.expect("#server-0 .role", "down");
    play.make("restart:0 deliver:0");
    play.expect("#logs", "snap");
    play.expect("[aria-current]", "n1 gets n0's request of step 1 again");
    play.click("#steps li:nth-child(2) button");
    play.expect("#server-0 .debug", "role: Candidate");
    play.make("campaign:2");
    assert_eq!(play.page.count("$('#steps').children.length"), 3);
    play.page.resize(400, 800);
    assert_eq!(play.page.value("document.documentElement.scrollWidth <= innerWidth"), true);
    play.click("#reset");
    play.expect("#hint", "Nothing happens until you choose it");
    play.stop();
}

fn the_page_survives_the_raft(student: &Student) {
    let mut command = student.cargo("run -- play");
    let mut play = Playground::open(command.env("TRAPS", "1"), "#servers=4&steps=timer:0");
    for (step, how, why) in [
        ("deliver:0", "panics", "<img src=x>"),
        ("deliver:1", "hangs", "hasn't returned"),
        ("deliver:2", "aborts", "stack overflow"),
    ] {
        play.make(step);
        play.expect("#banner", &format!("In step 2, your code {how}"));
        play.expect("#banner", why);
        play.screenshot(how);
        play.click("#back");
    }
    play.expect("#hint", "after step 1");
    play.stop();
}

/// Returns the fragment of the page's address at the failure.
fn a_shortened_failure_leads_to_the_mistake(student: &Student) -> String {
    let chapter = fs::read_to_string(root().join("docs/labs/TESTS.md")).unwrap();
    let (_, section) = chapter.split_once("\n## Debug step by step\n").unwrap();
    let (_, example) = section.split_once("$ cargo ").unwrap();
    let mut quoted = example.lines().take_while(|it| *it != "```");
    let said = student.output(quoted.next().unwrap(), 1);
    let story = &said[said.find("The same failure").unwrap()..];
    for line in quoted.filter(|it| *it != "...") {
        assert!(story.contains(line.trim_end_matches('…')), "`{line}` is missing in:\n{story}");
    }
    let (_, command) = story.split_once("play:      cargo ").unwrap();
    let mut play = Playground::open(&mut student.cargo(command.trim()), "");
    play.expect("#banner", "“leader completeness” is violated");
    play.expect("#servers mark", "voters: [n4, n4]");
    play.screenshot("failure");
    play.page.key("k");
    play.wait();
    play.expect("#hint", "No property is violated");
    play.click("#forward");
    play.expect("#banner", "is violated");
    play.stop();
    play.page.text("location.hash")
}
