//! Checks which packages of the workspace depend on which, and what each kind of user compiles.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// The picture in ARCHITECTURE.md: what the labs, the library and the store build on.
const PICTURE: &str = include_str!("../../../../docs/pictures/packages.svg");

/// The packages that the picture leaves out, and what each builds on.
const BUILDS_ON: &[(&str, &[&str])] = &[
    ("kvsrv", &["shardmaster"]),
    // The test kit.
    ("linearizability", &[]),
    ("viewer", &["labrpc", "linearizability"]),
    ("workload", &["viewer"]),
    ("harness", &["kvraft-store", "kvsrv", "shardkv", "viewer"]),
    ("scenarios", &["harness"]),
    ("lab", &["scenarios", "runtime"]),
    ("textbook", &["lab"]),
    ("sharded", &["lab"]),
    ("designs", &["lab"]),
    ("process", &[]),
    ("golab", &["lab", "process"]),
    // Tools.
    ("support", &["labgob"]),
    ("protocols", &["labrpc"]),
    ("handout", &["labgob"]),
    ("judge", &["scenarios"]),
    ("admission", &[]),
    ("grader", &["admission", "handout", "judge", "process"]),
    ("mutants", &["process", "scenarios"]),
    ("exhaustive", &["harness"]),
    ("playground", &["harness"]),
    ("playground-wasm", &["playground"]),
    ("torture", &["harness", "kvraft-server", "replicated", "support"]),
    ("redis", &["kvraft-server", "process", "replicated", "support"]),
    ("benches", &[]),
];

/// The library needs `viewer` only for its feature `testing`, so the picture has no such arrow.
const UNDRAWN_ARROW: (&str, &str) = ("replicated", "viewer");

fn cargo(arguments: &str) -> String {
    let mut command = Command::new(env!("CARGO"));
    let output = command.args(arguments.split(' ')).arg("--locked").output().expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("cargo prints text")
}

/// Returns the text after each `start` in the picture, up to the next tag or quotation mark.
fn in_picture(start: &str) -> Vec<&'static str> {
    PICTURE.split(start).skip(1).filter_map(|rest| rest.split(['<', '"']).next()).collect()
}

/// Returns the picture's arrows, each from a package to a package that it builds on.
fn drawn_arrows() -> Vec<(&'static str, &'static str)> {
    let arrows = in_picture("data-arrow=\"").into_iter();
    arrows.map(|it| it.split_once(' ').expect("an arrow names two packages")).collect()
}

/// Returns each package with the workspace's packages that it needs outside its tests and examples.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let metadata = cargo("metadata --no-deps --format-version 1");
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let name = |it: &Value| it["name"].as_str().unwrap().to_string();
    let mut packages = BTreeMap::new();
    for package in metadata["packages"].as_array().unwrap() {
        let all = package["dependencies"].as_array().unwrap().iter();
        let ours = all.filter(|it| it["path"].is_string() && it["kind"] != "dev");
        packages.insert(name(package), ours.map(name).collect());
    }
    packages
}

/// Returns whether a chain of arrows leads from one package to another.
fn builds_on(package: &str, base: &str, arrows: &[(&str, &str)]) -> bool {
    arrows.iter().any(|&(from, to)| from == package && (to == base || builds_on(to, base, arrows)))
}

#[test]
fn each_arrow_in_the_picture_is_a_dependency() {
    let (dependencies, names) = (dependencies(), in_picture("class=\"name\">"));
    for (from, to) in drawn_arrows() {
        assert!(names.contains(&from) && names.contains(&to), "{from} or {to} has no box");
        assert!(dependencies[from].contains(to), "{from} doesn't depend on {to}");
    }
}

#[test]
fn packages_depend_only_on_what_they_build_on() {
    let (mut names, mut arrows) = (in_picture("class=\"name\">"), drawn_arrows());
    arrows.push(UNDRAWN_ARROW);
    for &(package, bases) in BUILDS_ON {
        names.push(package);
        arrows.extend(bases.iter().map(|base| (package, *base)));
    }
    names.sort_unstable();
    let dependencies = dependencies();
    let packages: Vec<&str> = dependencies.keys().map(String::as_str).collect();
    assert_eq!(names, packages, "each package must be either in the picture or in BUILDS_ON");
    for (package, others) in &dependencies {
        for other in others {
            assert!(builds_on(package, other, &arrows), "{package} must not depend on {other}");
        }
    }
}

#[test]
fn labs_compile_no_code_of_real_servers() {
    for build in ["-p textbook -e normal", "-p shardkv -e normal,dev"] {
        let tree = cargo(&format!("tree {build} --prefix none"));
        for package in ["kvraft-engine", "kvraft-store", "runtime"] {
            let is_compiled = tree.lines().any(|line| line.split(' ').next() == Some(package));
            assert!(!is_compiled, "{build} compiles {package}");
        }
    }
}
