//! The READMEs of the labs' crates show examples that run as documentation tests.

use std::fs;
use std::path::Path;

/// Returns a file's code blocks, each with its language, and without the marks of doc comments.
fn blocks(package: &str, file: &str) -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(package).join(file);
    let text = fs::read_to_string(path).unwrap().replace("//! ", "").replace("//!", "");
    text.split("```").skip(1).step_by(2).map(String::from).collect()
}

#[test]
fn each_lab_opens_with_the_same_short_examples_in_its_readme_and_its_documentation() {
    for (package, limit) in [("raft", 45), ("kvraft", 20), ("shardmaster", 20), ("shardkv", 20)] {
        let (readme, tested) = (blocks(package, "README.md"), blocks(package, "src/lib.rs"));
        let examples: Vec<_> = readme.iter().filter_map(|it| it.strip_prefix("rust")).collect();
        assert_eq!(examples, tested[..examples.len()], "{package}");
        let lines = examples[0].trim().lines().count();
        assert!(lines <= limit, "{package}'s first example has {lines} lines");
    }
}

/// The block is marked `rs`, so that rustdoc leaves it out of this package's documentation tests.
#[test]
fn the_main_readme_quotes_the_tested_example_of_the_library() {
    let (_, rest) = include_str!("../../../../README.md").split_once("```rs").unwrap();
    let (code, _) = rest.split_once("```").unwrap();
    assert!(include_str!("../../../../kvraft/replicated/examples/counter.rs").contains(code));
}
