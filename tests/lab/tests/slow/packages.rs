//! Checks which packages of the workspace depend on which, and what each kind of user compiles.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// Each package, and the packages that it builds on. Outside its tests and examples, it may depend
/// only on these and on what they build on. ARCHITECTURE.md has a picture.
const BUILDS_ON: &[(&str, &[&str])] = &[
    // The core.
    ("labgob", &[]),
    ("labrpc", &["labgob"]),
    ("raft", &["labrpc"]),
    ("kvraft-rsm", &["raft"]),
    ("kvraft-sharding", &[]),
    ("linearizability", &[]),
    ("viewer", &["labrpc", "linearizability"]),
    ("workload", &["viewer"]),
    // Real servers, and the library.
    ("runtime", &["labrpc"]),
    ("kvraft-resp", &["labgob"]),
    ("kvraft-host", &["kvraft-resp", "kvraft-rsm", "runtime"]),
    ("replicated", &["kvraft-host", "kvraft-sharding", "viewer"]),
    // The store.
    ("kvraft-store", &["kvraft-rsm", "kvraft-sharding"]),
    ("kvraft-groups", &["kvraft-store"]),
    ("kvraft-redis", &["kvraft-host", "kvraft-store"]),
    ("kvraft-server", &["kvraft-groups", "kvraft-redis"]),
    // The labs. They re-export the store and its groups, behind features.
    ("kvraft", &["kvraft-store"]),
    ("shardmaster", &["kvraft"]),
    ("shardkv", &["shardmaster", "kvraft-groups"]),
    ("kvsrv", &["shardmaster"]),
    // The test kit.
    ("harness", &["kvsrv", "shardkv", "viewer"]),
    ("scenarios", &["harness"]),
    ("lab", &["scenarios", "runtime"]),
    ("textbook", &["lab"]),
    ("sharded", &["lab"]),
    ("designs", &["lab"]),
    ("process", &[]),
    ("golab", &["lab", "process"]),
    // Tools.
    ("support", &["labgob"]),
    ("manual", &[]),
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
    ("redis", &["kvraft", "kvraft-server", "process", "replicated", "support"]),
    ("benches", &[]),
];

fn cargo(arguments: &str) -> String {
    let mut command = Command::new(env!("CARGO"));
    let output = command.args(arguments.split(' ')).arg("--locked").output().expect("cargo starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("cargo prints text")
}

#[test]
fn packages_depend_only_on_what_they_build_on() {
    let mut allowed: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for &(package, bases) in BUILDS_ON {
        let mut below = BTreeSet::new();
        for base in bases {
            below.insert(*base);
            below.extend(allowed.get(base).expect("a package comes after its bases"));
        }
        allowed.insert(package, below);
    }
    let metadata = cargo("metadata --no-deps --format-version 1");
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    for package in metadata["packages"].as_array().unwrap() {
        let name = package["name"].as_str().unwrap();
        let Some(below) = allowed.remove(name) else { panic!("add {name} to BUILDS_ON") };
        for dependency in package["dependencies"].as_array().unwrap() {
            if dependency["path"].is_string() && dependency["kind"] != "dev" {
                let other = dependency["name"].as_str().unwrap();
                assert!(below.contains(other), "{name} must not depend on {other}");
            }
        }
    }
    assert!(allowed.is_empty(), "these packages don't exist: {:?}", allowed.keys());
}

/// Returns the features of a package in a build, or `None` if the build lacks the package.
fn features_of<'a>(package: &str, tree: &'a str) -> Option<&'a str> {
    tree.lines().find_map(|line| {
        let (features, rest) = line.split_once('|')?;
        (rest.split(' ').next() == Some(package)).then_some(features)
    })
}

#[test]
fn labs_compile_at_most_the_values_of_the_store() {
    for build in ["-p textbook -e normal", "-p shardmaster -e normal,dev"] {
        let tree = cargo(&format!("tree {build} --prefix none --format {{f}}|{{p}}"));
        assert_eq!(features_of("kvraft-store", &tree), Some("values"), "{build}");
        for package in ["kvraft-groups", "runtime"] {
            assert_eq!(features_of(package, &tree), None, "{build} compiles {package}");
        }
    }
}
