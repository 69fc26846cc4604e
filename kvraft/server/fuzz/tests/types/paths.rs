//! Commands whose plain form is right only for strings, at a server that has missed the first list.

use crate::{CaseBuilder, case};

/// Server 2 gets the commands while it is cut off, and passes them on when its links return.
fn after_missed_list(commands: &str) -> CaseBuilder {
    case(&["300ms isolate n2", "6000ms rejoin n2"])
        .at(0, 0, "SET s 1")
        .at(4_500, 0, "RPUSH q a")
        .at(5_500, 2, commands)
}

#[test]
fn getdel_leaves_the_list_alone() {
    after_missed_list("GETDEL q;GETDEL s|LLEN q").shows(&[
        "GETDEL q -> -WRONGTYPE",
        r#"GETDEL s -> "1""#,
        "LLEN q -> 1",
    ]);
    after_missed_list("GETDEL q;GETDEL s").passes(&[]);
    after_missed_list("ONCE 0-a 1 GETDEL q").passes(&["GETDEL q -> -WRONGTYPE"]);
}

#[test]
fn getex_leaves_the_list_alone() {
    after_missed_list("GETEX q EX 500|TTL q").passes(&["EX 500 -> -WRONGTYPE", "TTL q -> -1"]);
    after_missed_list("MULTI;GETEX q EX 500;SET s 2;EXEC|TTL q").passes(&["TTL q -> -1"]);
}

#[test]
fn type_names_the_list() {
    after_missed_list("TYPE q;TYPE s;TYPE t").passes(&["TYPE q -> list", "TYPE s -> string"]);
    after_missed_list("TYPE q;RPUSH q b").passes(&["TYPE q -> list"]);
}

#[test]
fn scan_tells_the_list_from_the_string() {
    after_missed_list("SCAN 0 TYPE list").shows(&[r#"list -> ["0", ["q"]]"#]);
    after_missed_list("SCAN 0 TYPE string").shows(&[r#"string -> ["0", ["s"]]"#]);
}

#[test]
fn a_watch_in_the_same_pipeline_gets_its_version() {
    after_missed_list("WATCH s;GETDEL q;TYPE q|MULTI;SET s 2;EXEC").passes(&["EXEC -> [OK]"]);
}

#[test]
fn the_reply_has_the_protocol_of_the_client() {
    after_missed_list("HELLO 3;GETDEL t").passes(&["GETDEL t -> nil"]);
}

#[test]
fn a_repeat_on_another_path_gets_the_first_answer() {
    const REPEAT: &str = "ONCE 0-a 1 GETDEL s";
    // The first copy has both forms, and the second one only the call.
    case(&[]).at(0, 1, &format!("SET s 1|{REPEAT}|RPUSH q a|{REPEAT}")).passes(&["!-ERR"]);
    // The first copy has only the call, and the second one both forms.
    after_missed_list(REPEAT).at(5_000, 0, REPEAT).passes(&["!-ERR", "!GETDEL s -> nil"]);
}
