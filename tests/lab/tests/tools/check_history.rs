//! Tests `lab check-history`.

use crate::{expect, lab, path_in, refuse, texts};
use lab::cli::{BAD_USE, FAILED, UNDECIDED, WELL};
use linearizability::{KvOp, Operation, to_json_lines};
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use support::deadline;

const GOOD: &str = r#"{"client": 1, "op": "put", "key": "k", "value": "a", "call": 1, "return": 3}
{"client": 2, "op": "get", "key": "k", "output": "a", "call": 2, "return": 4}

{"client": 1, "op": "append", "key": "k", "value": "b", "call": 5, "return": null}
{"client": 2, "op": "get", "key": "k", "call": 5, "return": null}
"#;

const BAD: &str = r#"{"client": 1, "op": "put", "key": "k", "value": "a", "call": 1, "return": 3}
{"client": 2, "op": "get", "key": "k", "output": "", "call": 4, "return": 5}
"#;

/// Writes a text to a file, and runs `lab check-history` for the file. Replaces the file's path with FILE in error
/// messages.
fn check(text: impl AsRef<[u8]>, words: &[&str]) -> (u8, String, String) {
    let folder = tempfile::tempdir().unwrap();
    let path = path_in(&folder, "history.jsonl");
    fs::write(&path, text).unwrap();
    let (status, out, err) = lab(&[&["check-history", &path], words].concat());
    (status, out, err.replace(&path, "FILE"))
}

#[test]
fn each_result_has_an_exit_status() {
    let out = expect(WELL, check(GOOD, &[]));
    assert_eq!(out, "linearizable: 4 operations\n1 key checked without a search\n");

    let out = expect(FAILED, check(BAD, &[]));
    assert_eq!(
        out,
        "not linearizable (stale read) in the operations on \"k\"\n  client 2's get -> \"\" misses client 1's put \"a\", \
         which returned at 3, before the get's call at 4; only a later put could hide it, and the \
         answer contains no put\ndoes not fit into any order:\n  #2 client 2 [4..5] get -> \"\"\n\
         conflicts with:\n  #1 client 1 [1..3] put \"a\"\nvalid order before it:\n  #1 client 1 [1..3] \
         put \"a\"\n1 key checked without a search\n"
    );

    let out = expect(UNDECIDED, check(hard(), &["--limit", "1000"]));
    assert!(
        out.starts_with(
            "undecided: the search reached its limit of 1000 positions in the operations on \"k\""
        ),
        "{out}"
    );
    assert!(out.contains("--limit") && out.ends_with("1 key searched: 1,000 states\n"), "{out}");
}

#[test]
fn the_search_can_have_a_time_limit() {
    let out = expect(UNDECIDED, check(hard(), &["--limit", "0.05s"]));
    assert!(out.starts_with("undecided: the search reached its limit of "), "{out}");
    assert!(out.contains("\nthe search was stopped after 0.05 s; raise the limit"), "{out}");
    assert_eq!(check(BAD, &["--limit", "60s"]).0, FAILED);
    for bad in ["0", "0s", "1.5", "-1s", "s", "1y", "many"] {
        let (status, _, err) = check(GOOD, &[&format!("--limit={bad}")]);
        assert_eq!(status, BAD_USE, "{bad}");
        assert!(err.contains("--limit <STATES|TIME>"), "{err}");
    }
}

/// Returns a history that takes very long to check: a get that shows more than all concurrent appends,
/// which have different lengths.
fn hard() -> String {
    let append = |n| KvOp::append("k", "a".repeat(n));
    let mut history: Vec<_> =
        (1..=40).map(|n| Operation::completed(9, append(n), 1, 9, String::new())).collect();
    history.push(Operation::completed(9, KvOp::get("k"), 2, 9, "a".repeat(821)));
    to_json_lines(&history)
}

#[test]
fn standard_input_can_be_checked() {
    for (text, expected) in [(GOOD, WELL), (BAD, FAILED), ("", BAD_USE)] {
        let mut lab = Command::new(env!("CARGO_BIN_EXE_lab"));
        lab.args(["check-history", "-"]).stdin(Stdio::piped());
        let mut lab = lab.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        lab.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        let (status, _, err) = texts(deadline::wait_with_output(lab));
        assert_eq!(status, expected);
        if expected == BAD_USE {
            assert_eq!(err, "error: standard input has no operations; is it the right file?\n");
        }
    }
}

#[test]
fn an_invalid_line_is_reported_with_its_number() {
    let (status, out, err) = check(format!("{GOOD}no JSON\n"), &[]);
    assert_eq!((status, out.as_str()), (BAD_USE, ""));
    assert!(err.starts_with("error: FILE, line 6: expected an object such as {"), "{err}");
}

#[test]
fn a_missing_or_empty_file_is_refused() {
    for text in ["", "\n \n"] {
        let (status, _, err) = check(text, &[]);
        let expected = "error: FILE has no operations; is it the right file?\n";
        assert_eq!((status, err.as_str()), (BAD_USE, expected));
    }
    for words in [&["no/such/file"][..], &["."], &[], &["-", "--limit", "0"], &["a", "b"]] {
        refuse(&[&["check-history"], words].concat());
    }
}

#[test]
fn a_client_may_have_concurrent_operations() {
    let lines = GOOD.replace("\"client\": 2", "\"client\": 1");
    assert_eq!(check(lines, &[]).0, WELL);
}

#[test]
fn a_violation_is_drawn_as_a_web_page() {
    let folder = tempfile::tempdir().unwrap();
    let path = path_in(&folder, "page.html");
    let words = ["--html", &path];
    let (status, out, err) = check(GOOD, &words);
    assert_eq!((status, out.lines().count()), (WELL, 2));
    assert!(err.contains("no violation to draw") && !Path::new(&path).exists(), "{err}");

    let out = expect(FAILED, check(BAD, &words));
    assert!(out.ends_with("page.html\n"), "{out}");
    let page = fs::read_to_string(&path).unwrap();
    assert!(page.contains("<title>Not linearizable: &quot;k&quot;</title>"), "{page}");

    let (status, _, err) = check(BAD, &["--html", "no/such/folder/page.html"]);
    assert_eq!(status, BAD_USE);
    assert!(err.starts_with("error: ") && err.contains("no/such/folder/page.html"), "{err}");
}

#[test]
fn the_result_can_be_json() {
    let object = |text: &str, words: &[&str]| {
        let (status, out, err) = check(text, &[&["--json"], words].concat());
        assert_eq!(err, "");
        let object: Value = serde_json::from_str(&out).expect("the output is a JSON object");
        assert_eq!(object.as_object().unwrap().len(), 7);
        (status, object)
    };
    let (status, good) = object(GOOD, &[]);
    assert_eq!((status, &good["verdict"]), (WELL, &"linearizable".into()));
    assert_eq!((&good["operations"], &good["keys_decoded"]), (&4.into(), &1.into()));
    assert_eq!((&good["violation"], &good["undecided"]), (&Value::Null, &Value::Null));

    let folder = tempfile::tempdir().unwrap();
    let path = path_in(&folder, "page.html");
    let (status, bad) = object(BAD, &["--html", &path]);
    assert_eq!((status, &bad["verdict"]), (FAILED, &"not linearizable".into()));
    let it = &bad["violation"];
    assert_eq!((&it["key"], &it["reason"]), (&"k".into(), &"stale read".into()));
    let numbers = json!([it["operation"], it["witnesses"][0], it["order"]]);
    assert_eq!(numbers, json!([2, 1, [1]]), "operations are numbered from 1");
    assert!(Path::new(&path).exists());

    let (status, open) = object(&hard(), &["--limit", "100"]);
    assert_eq!((status, &open["verdict"]), (UNDECIDED, &"undecided".into()));
    assert_eq!((&open["positions"], &open["undecided"]["limit"]), (&100.into(), &100.into()));
}

#[test]
fn special_characters_are_kept_and_escaped() {
    let odd = "\u{0}\u{1}\n\r\t\"\\</script>é\u{2028}😀";
    let history = [
        Operation::completed(u64::MAX, KvOp::put(odd, odd), 0, u64::MAX, String::new()),
        Operation::completed(0, KvOp::get(odd), 0, 0, odd.to_string()),
        Operation::completed(0, KvOp::get(odd), 0, 0, "phantom".to_string()),
    ];
    expect(WELL, check(to_json_lines(&history[..2]), &[]));
    let folder = tempfile::tempdir().unwrap();
    let path = path_in(&folder, "page.html");
    expect(FAILED, check(to_json_lines(&history), &["--html", &path]));
    let page = fs::read_to_string(&path).unwrap();
    assert_eq!(page.matches("</script>").count(), 1, "the value is not escaped");
}
