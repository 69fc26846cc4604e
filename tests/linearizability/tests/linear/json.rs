//! Reading lines of JSON.

use linearizability::from_json_lines;

const GET: &str = r#"{"client": 1, "op": "get", "key": "k", "output": "", "call": 1, "return": 3}"#;

fn error(text: impl AsRef<[u8]>) -> String {
    from_json_lines(text.as_ref()).expect_err("the text is invalid").to_string()
}

#[test]
fn errors_name_the_line_and_the_problem() {
    let with = |from: &str, to: &str| GET.replace(from, to);
    let cases = [
        ("{".to_string(), "EOF while parsing"),
        ("[1, \"get\", \"k\", null, \"\", 1, 2]".to_string(), "expected an object such as"),
        (with("\"get\"", "\"take\""), "unknown variant `take`, expected one of `get`, `put`"),
        (with("\"get\"", "\"put\""), "puts and appends need a \"value\""),
        (with("\"output\": \"\"", "\"value\": \"v\""), "a get can't have a \"value\""),
        (with("\"output\": \"\", ", ""), "a get that returned needs an \"output\""),
        (
            with("3}", "null}").replace("\"\"", "\"x\""),
            "a get that never returned can't have an \"output\"",
        ),
        (with(", \"return\": 3", ""), "missing field `return`"),
        (with("\"return\": 3", "\"return\": 0"), "\"return\" is 0, which is before \"call\", 1"),
        (with("3}", "0.5}"), "\"return\" is 0.5, which is before \"call\", 1"),
        (with("\"call\": 1", "\"call\": -1"), "the time -1 isn't a number from 0 to"),
        (with("3}", "1e30}"), "the time 1e30 isn't a number"),
        (with("3}", "1e-99}"), "with at most 38 decimals"),
        (with("3}", "\"3 ä\"}"), "the time \"3 ä\" isn't a number"),
        (with("\"client\"", "\"who\""), "unknown field `who`"),
        (format!("{GET} {GET}"), "trailing characters"),
    ];
    for (line, why) in cases {
        let error = error(format!("{GET}\n{line}\n{GET}\n"));
        assert!(error.starts_with("line 2: ") && error.contains(why), "{line}: {error}");
    }
    assert_eq!(error(b"\n\n{\"client\": \"\xff\"}\n"), "line 3: invalid UTF-8 at byte 13");
}

/// Some programs always write all fields.
#[test]
fn unused_fields_may_be_empty() {
    let put = GET.replace("\"get\"", "\"put\", \"value\": \"v\"");
    assert_eq!(from_json_lines(put.as_bytes()).expect("a valid line").len(), 1);
    let put = put.replace("\"output\": \"\"", "\"output\": \"o\"");
    assert_eq!(error(put), "line 1: only gets can have an \"output\"");
}

#[test]
fn a_missing_key_may_be_null() {
    let read = |text: &str| from_json_lines(text.as_bytes()).expect("a valid line");
    let null = GET.replace("\"\"", "null");
    assert_eq!(read(&null), read(GET));
    assert_eq!(read(&null.replace("3}", "null}"))[0].end, None);
}

#[test]
fn times_with_decimals_keep_their_exact_order() {
    let read = |call: &str, returned: &str| {
        let line = GET.replace("1, \"return\": 3", &format!("{call}, \"return\": {returned}"));
        let history = from_json_lines(line.as_bytes()).expect("a valid line");
        (history[0].call, history[0].returned().expect("a time"))
    };
    assert_eq!(read("1e-05", "1.5"), (1, 2));
    assert_eq!(read("0.00012345678901234567", "9223372036854775807"), (1, 2));
    assert_eq!(read("1767225600.000000001", "1767225600.000000002"), (1, 2));
    assert_eq!(read("1767225600.000995", "1767225600.000995000"), (1, 1));
    assert_eq!(read("125E-2", "0.125e+1"), (1, 1));
    let whole = 1_767_225_600_000_000_201;
    assert_eq!(read("1767225600000000201", "1767225600000000202.0"), (whole, whole + 1));
}
