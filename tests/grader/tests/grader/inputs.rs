//! Tests the small files that a teacher types: seeds and parts.

use crate::{command, is_refused, root};
use std::fs;

#[test]
fn a_file_without_seeds_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    for text in ["", "\u{feff}", " \r\n", "# 4711\n"] {
        fs::write(folder.path().join("seeds"), text).unwrap();
        let mut grader = command(&[".", "--visible", "0", "--seeds-file", "seeds"]);
        grader.current_dir(folder.path());
        is_refused(grader, "seeds has no seed");
    }
}

#[test]
fn parts_can_be_the_text_of_a_file() {
    let lab2 = root().join("tests/submissions/panics").display().to_string();
    for parts in ["\u{feff}2a,3b\r", "2a\r\n3b", "2A 3B", "2a;3b;", "\"2a, 3b\""] {
        is_refused(command(&[&lab2, "--parts", parts]), "no submission contains part `3b`");
    }
    is_refused(command(&[&lab2, "--parts", "\u{feff}"]), "--parts names no part");
}

#[test]
fn seeds_in_utf_16_need_a_byte_order_mark() {
    let folder = tempfile::tempdir().unwrap();
    let bytes: Vec<u8> = "4711\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(folder.path().join("seeds"), bytes).unwrap();
    let mut grader = command(&[".", "--visible", "0", "--seeds-file", "seeds"]);
    grader.current_dir(folder.path());
    is_refused(grader, "UTF-16 without a byte order mark: save it as UTF-8");
}
