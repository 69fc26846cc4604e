//! Tests `lab replay --html`, which writes a run as a web page.

use crate::{assert_contains, path_in, refuse, succeed};
use std::fs;

const REPLAY: &[&str] = &["replay", "basic_agree_2b", "--seed", "3", "--html"];

#[test]
fn replay_writes_the_whole_run_as_a_page() {
    let folder = tempfile::tempdir().unwrap();
    let file = path_in(&folder, "run.html");
    let out = succeed(&[REPLAY, &[&file]].concat());
    assert!(out.starts_with("basic_agree_2b with seed 3: passed\n"), "no trace is printed: {out}");
    assert!(out.contains(&file), "{out}");
    let whole = fs::read_to_string(&file).unwrap();
    assert!(whole.ends_with("</html>\n"));
    // `--from`, `--until` and `--node` don't change the page.
    succeed(&[REPLAY, &[&file, "--from", "0.5", "--until", "0.6", "--node", "1"]].concat());
    assert_eq!(fs::read_to_string(&file).unwrap(), whole);
}

#[test]
fn replay_refuses_a_page_that_it_cannot_write() {
    let file = "no/such/folder/run.html";
    assert_contains(&refuse(&[REPLAY, &[file]].concat()), &[file]);
}
