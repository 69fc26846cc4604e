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
        (with("\"call\": 1", "\"call\": -1"), "the time -1 isn't from 0 to"),
        (with("3}", "1e30}"), "isn't from 0 to"),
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
fn times_with_decimals_keep_their_order() {
    let times = |texts: [&str; 2]| {
        let lines = texts.map(|it| GET.replace("\"call\": 1, \"return\": 3", it)).join("\n");
        let history = from_json_lines(lines.as_bytes()).expect("valid lines");
        history.iter().flat_map(|it| [it.call, it.returned().expect("a time")]).collect::<Vec<_>>()
    };
    let short = times([r#""call": 1e-2, "return": 1.5"#, r#""call": 2, "return": 2.25"#]);
    assert_eq!(short, [1, 150, 200, 225]);
    let long = times([
        r#""call": 0.00012345678901234567, "return": 1767225600.000001"#,
        r#""call": 1767225600.000002, "return": 1767225600.000003"#,
    ]);
    assert!(long.is_sorted_by(|one, next| one < next), "{long:?}");
    let exact = times([r#""call": 1767225600000000001, "return": 1767225600000000002"#; 2]);
    assert_eq!(exact[..2], [1_767_225_600_000_000_001, 1_767_225_600_000_000_002]);
}
