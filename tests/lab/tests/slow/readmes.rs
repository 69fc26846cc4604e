//! The READMEs of the labs' crates show examples that run as documentation tests.

use std::fs;
use std::path::Path;

/// Returns the lines of the first code block of a file, without the marks of doc comments.
fn first_example(package: &str, file: &str) -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(package).join(file);
    let text = fs::read_to_string(path).unwrap();
    let lines = text.split("```").nth(1).unwrap().lines().skip(1);
    let code = lines.map(|line| line.trim_start_matches("//!").trim());
    code.filter(|line| !line.is_empty()).map(String::from).collect()
}

#[test]
fn each_lab_opens_with_the_same_short_example_in_its_readme_and_its_documentation() {
    for package in ["raft", "kvraft", "shardmaster", "shardkv"] {
        let example = first_example(package, "README.md");
        assert_eq!(example, first_example(package, "src/lib.rs"), "{package}");
        assert!(example.len() <= 20, "{package}'s example has {} lines", example.len());
    }
}

/// The block is marked `rs`, so that rustdoc leaves it out of this package's documentation tests.
#[test]
fn the_main_readme_quotes_the_tested_example_of_the_library() {
    let (_, rest) = include_str!("../../../../README.md").split_once("```rs").unwrap();
    let (code, _) = rest.split_once("```").unwrap();
    assert!(include_str!("../../../../kvraft/replicated/examples/counter.rs").contains(code));
}
