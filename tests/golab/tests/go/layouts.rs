//! The repositories of the years.

use crate::common::{
    add, assert_has, assert_passes, copy_of_course, edit, edit_package, golab, rename,
};
use std::fs;
use support::or_skip;

#[test]
fn the_year_names_the_parts() {
    let copy = or_skip!(copy_of_course());
    add(&copy, "raft/lab_test.go", "package raft\nfunc TestInitialElection3A() {}");
    // The program also finds the repository from one of its folders.
    let folder = copy.path().join("src/raft");
    let text = golab(&folder, &[], "run 3a TestBasicAgree3B --seeds 1", 0);
    assert_has(&text, &["initial_election_3a", "3A    leader election", "3B    log replication"]);
    assert_has(&golab(&folder, &[], "list kvraft", 0), &["4a: key/value store (14 scenarios)"]);
    golab(&folder, &[], "run 2a", 2);
    golab(&folder, &[], "replay 3b --seed 1 --html run.html", 2);
    golab(&folder, &[], "replay basic_agree_3b --seed 1 --html run.html", 0);
    assert_has(&fs::read_to_string(folder.join("run.html")).unwrap(), &["AppendEntries {Term:"]);
}

#[test]
fn the_layout_of_2020_has_no_module_and_no_snapshots() {
    let copy = or_skip!(copy_of_course());
    rename(&copy, "go.mod", "unused");
    rename(&copy, "shardctrler", "shardmaster");
    add(&copy, "raft/config.go", "package raft");
    for package in ["codec", "labrpc", "raft", "rsm", "shardmaster"] {
        // Without a module, only this constraint allows the newer features of the language.
        edit_package(&copy, package, |it| format!("//go:build go1.24\n\n{it}"));
        edit_package(&copy, package, |it| it.replace("6.5840/", "../"));
    }
    edit_package(&copy, "raft", |it| it.replace("Save(", "SaveStateAndSnapshot("));
    assert_passes(&copy, "persist1_2c minimal_again_4a --seeds 1");
    assert_has(
        &golab(copy.path(), &[], "list raft", 0),
        &["2020 has no tests of Raft's snapshots"],
    );
}

#[test]
fn the_layout_of_2022_asks_before_it_installs_a_snapshot() {
    let copy = or_skip!(copy_of_course());
    let config = "package raft

        func (rf *Raft) ingestSnap() { rf.CondInstallSnapshot(0, 0, nil) }

        func (rf *Raft) CondInstallSnapshot(int, int, []byte) bool { panic(\"asked\") }";
    add(&copy, "raft/config.go", config);
    assert_has(
        &golab(copy.path(), &[], "run snapshot_install_2d --seeds 1", 1),
        &["panics: asked"],
    );
}

#[test]
fn the_layout_of_2025_needs_no_module_from_the_network() {
    let copy = or_skip!(copy_of_course());
    let missing = "import _ \"example.invalid/checker\"";
    add(&copy, "tester1/config.go", &format!("package tester\n{missing}"));
    add(&copy, "raft/server.go", &format!("package raft\n{missing}\ntype rfsrv struct{{}}"));
    rename(&copy, "raft/persister.go", "tester1/persister.go");
    edit(&copy, "tester1/persister.go", "package raft", "package tester");
    let apply = fs::read_to_string(copy.path().join("src/raft/apply.go")).unwrap();
    let message = &apply[apply.find("type ApplyMsg").unwrap()..=apply.find('}').unwrap()];
    add(&copy, "raftapi/raftapi.go", &format!("package raftapi\n{message}"));
    edit(&copy, "raft/apply.go", message, "");
    let types = r#"package raft
        import ("6.5840/raftapi"; "6.5840/tester1")
        type (ApplyMsg = raftapi.ApplyMsg; Persister = tester.Persister)
        func init() { tester.Annotate("tag", "title", "details") }"#;
    add(&copy, "raft/types.go", types);
    rename(&copy, "raft", "raft1");
    let text = golab(copy.path(), &[], "replay TestPersist13C --seed 0", 0);
    assert_has(&text, &["persist1_3c", "printed: tag: title: details"]);
    assert_has(
        &golab(copy.path(), &[], "list raft1", 0),
        &["since 2025, `golab run` tests only Raft"],
    );
}
