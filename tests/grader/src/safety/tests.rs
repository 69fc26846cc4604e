//! Checks that each check in the labs' sources states what its failure proves.

use super::*;
use harness::property::{NoProgress, Rule, Skipped, TooSlow, Unsafe};
use proc_macro2::{TokenStream, TokenTree};
use std::fs;
use std::path::Path;

/// No graded scenario uses the modules with these names.
const UNGRADED: [&str; 6] = ["fuzz", "recorded", "scale", "service", "store", "tests"];

/// Returns the Rust sources at or below a path, without their unit tests.
fn read(path: &Path) -> String {
    if UNGRADED.iter().any(|it| path.file_stem().unwrap() == *it) {
        String::new()
    } else if path.is_dir() {
        fs::read_dir(path).unwrap().map(|entry| read(&entry.unwrap().path())).collect()
    } else if path.extension().is_some_and(|it| it == "rs") {
        let text = fs::read_to_string(path).unwrap();
        text.split("#[cfg(test)]\nmod tests {").next().unwrap().to_string()
    } else {
        String::new()
    }
}

fn sources() -> String {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    read(&tests.join("harness/src")) + &read(&tests.join("scenarios/src"))
}

/// Adds the properties that the checks in some code name with a string literal.
fn add_literals(code: TokenStream, literals: &mut Vec<String>) {
    let mut before = String::new();
    for token in code {
        let TokenTree::Group(group) = token else {
            before += &token.to_string();
            continue;
        };
        for (call, position) in [("ensure!", 1), ("fail!", 0), ("Failure::new", 0)] {
            if before.ends_with(call) {
                let words: Vec<_> = group.stream().into_iter().map(|it| it.to_string()).collect();
                let property = words.split(|it| it == ",").nth(position).unwrap();
                literals.extend(property.iter().filter(|it| it.starts_with('"')).cloned());
            }
        }
        before.clear();
        add_literals(group.stream(), literals);
    }
}

#[test]
fn each_check_names_its_property_with_a_type() {
    let mut literals = Vec::new();
    add_literals(sources().parse().unwrap(), &mut literals);
    assert!(literals.is_empty(), "use `harness::property` instead of {}", literals.join(", "));
}

#[test]
fn each_name_has_one_kind() {
    let all = [Unsafe::NAMES, NoProgress::NAMES, TooSlow::NAMES, Rule::NAMES, Skipped::NAMES];
    let mut seen = BTreeSet::new();
    for name in all.concat() {
        assert!(seen.insert(name), "`{name}` is listed twice");
    }
}

#[test]
fn a_hidden_seed_keeps_the_name_of_each_property() {
    for name in Unsafe::NAMES {
        assert_eq!(Reason::of_property(name).without_details(), Reason::of_property(name));
    }
}
