//! Checks the chapters in `docs/labs`.

use std::fs;
use std::path::{Path, PathBuf};

fn labs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/labs")
}

#[test]
fn every_chapter_is_in_the_summary() {
    let summary = fs::read_to_string(labs().join("SUMMARY.md")).unwrap();
    let mut chapters = 0;
    for entry in fs::read_dir(labs()).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy();
        if path.extension().is_some_and(|it| it == "md") && name != "SUMMARY.md" {
            assert!(summary.contains(&format!("({name})")), "{name} is not in SUMMARY.md");
            chapters += 1;
        }
    }
    assert_eq!(summary.matches(".md)").count(), chapters);
}
