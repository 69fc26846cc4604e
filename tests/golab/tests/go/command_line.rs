//! Compiling, refusals, and the end of the program.

use crate::common::{
    add, assert_has, copy_of_course, course, edit, edit_package, fake_go, golab,
    path_with_oldest_go, write_script,
};
use std::fs;
use std::path::Path;
use std::process::Command;
use support::{deadline, or_skip};

#[test]
fn a_lab_that_is_broken_or_unfinished_stops_no_other() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "kvraft/server.go", "package kvraft", "package kvraft\n\nimport \"os\"");
    let empty = "package shardkv\n\nfunc (kv *ShardKV) Get(args *A, reply *R) {\n\t// To do.\n}\n";
    add(&copy, "shardkv/server.go", empty);
    let text = golab(copy.path(), &[], "run 3a", 2);
    assert_has(
        &text,
        &["kvraft doesn't compile:", "\nkvraft/server.go:4:", "\"os\" imported and not"],
    );
    edit(&copy, "kvraft/server.go", ") Get(", ") Get() {}\nfunc (kv *KVServer) Get(");
    assert_has(&golab(copy.path(), &[], "run 3a", 2), &["already declared at kvraft/server.go:"]);
    let text = golab(copy.path(), &[], "run 4b", 2);
    assert_has(&text, &["shardkv isn't written yet: its handler Get is empty"]);
    edit_package(&copy, "shardctrler", |it| it.replace("MakeClerk", "NewClerk"));
    let text = golab(copy.path(), &[], "run 4a", 2);
    assert_has(&text, &["skeleton; restore these:\n  undefined: controller.MakeClerk\n"]);
    assert!(golab(copy.path(), &[], "run 2a --seeds 1", 0).starts_with("3 scenarios"));
    add(&copy, "raft/cycle.go", "package raft\nimport _ \"6.5840/rsm\"");
    assert_has(&golab(copy.path(), &[], "run 2a", 2), &["raft doesn't compile:", "import cycle"]);
}

#[test]
fn only_a_handler_without_code_is_unwritten() {
    let copy = or_skip!(copy_of_course());
    let empty = "func (kv *KV) Get(args *A, reply *R) {\n\t// To do. /*\n}\n";
    for (code, is_written) in [
        (format!("const logs = `logs/*.log`\n{empty}"), false),
        (format!("{empty}func (ck *Clerk) Get() string {{ return `` }}"), false),
        (format!("{empty}func (c *cache) Get() interface{{}} {{ return nil }}"), true),
        (format!("/*{empty}*/"), true),
        // The compiler will report the syntax error.
        (format!("{empty}func ("), true),
    ] {
        add(&copy, "shardkv/server.go", &format!("package shardkv\n{code}"));
        for file in ["client.go", "group.go"] {
            add(&copy, &format!("shardkv/{file}"), "package shardkv");
        }
        let text = golab(copy.path(), &[], "list", 0);
        assert_eq!(!text.contains("shardkv isn't written yet"), is_written, "{code}");
    }
}

#[test]
fn a_changed_file_keeps_its_version_of_the_language() {
    let copy = or_skip!(copy_of_course());
    let source = r#"//go:build go1.21

        package raft
        import "6.5840/labgob"
        func init() {
            labgob.Register(ApplyMsg{})
            var places []*int
            for at := range []int{1, 2} { places = append(places, &at) }
            if places[0] == places[1] { panic("one variable") }
        }"#;
    add(&copy, "raft/old.go", source);
    let path = or_skip!(path_with_oldest_go());
    let text = golab(copy.path(), &[("PATH", &path)], "run initial_election_2a --seeds 1", 1);
    assert_has(&text, &["panics: one variable", "raft/old.go:9"]);
}

#[test]
fn a_wrong_folder_or_go_gets_one_sentence() {
    let (course, empty) = (or_skip!(course()), tempfile::tempdir().unwrap());
    let refusal = |folder: &Path, path: &str, expected: &str| {
        let text = golab(folder, &[("PATH", path)], "run 2a", 2);
        assert!(text.contains(expected) && text.lines().count() == 1, "{text}");
    };
    refusal(empty.path(), "", "start golab in the folder of your 6.824 or 6.5840 repository");
    refusal(&course, &empty.path().to_string_lossy(), "`go` is not on the PATH; install Go 1.24");
    let without_go = [("PATH", &*empty.path().to_string_lossy())];
    assert_has(&golab(&course, &without_go, "list", 2), &["`go` is not on the PATH"]);
    let path = fake_go(&empty, "echo /; echo go1.21.5");
    refusal(&course, &path, "go1.21.5 is too old for golab");
    let path = fake_go(&empty, r#"[ "$1" = env ] || exec go "$@"; echo /; echo go1.99"#);
    refusal(&course, &path, "go1.99 is unknown to golab");
    for command in ["", "list", "replay", "determinism"] {
        let help = golab(empty.path(), &[], &format!("{command} --help"), 0);
        let is_for_rust = ["crate", "fuzz", "points"].iter().any(|word| help.contains(word));
        assert!(help.contains("Usage: golab") && !is_for_rust, "{help}");
    }
    assert_has(&golab(&course, &[], "run --graded", 2), &["only for solutions in Rust"]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_busy_loop_ends_with_the_program() {
    let copy = or_skip!(copy_of_course());
    let source = "package raft\n\nimport \"syscall\"\n\nfunc init() {
        if _, isLate := syscall.Getenv(\"LATE\"); isLate { syscall.Kill(syscall.Getppid(), 9) }
        for at := 0; ; at++ {\n}\n}\n";
    add(&copy, "raft/spin.go", source);
    // Replaces the compiled program with the script `node`.
    let script = r#"
        go "$@" || exit
        for word; do
            if [ "$before" = -o ]; then mv "$word" "$word.real" && cp ../node "$word"; fi
            before=$word
        done"#;
    let path = fake_go(&copy, script);
    let kill_early = "kill -9 $PPID; while [ -e /proc/$PPID ]; do sleep 0.1; done";
    for start in [kill_early, "export LATE=1"] {
        let pid = copy.path().join("pid");
        let node = format!("echo $$ >'{}'; {start}; exec \"$0.real\"", pid.display());
        write_script(&copy.path().join("node"), &node);
        let mut command = Command::new(env!("CARGO_BIN_EXE_golab"));
        command.current_dir(copy.path()).env("PATH", &path).env("TMPDIR", copy.path());
        let output = command.args(["replay", "re_election_2a", "--seed", "0"]).output().unwrap();
        assert_eq!(output.status.code(), None, "{output:?}");
        let program = format!("/proc/{}/exe", fs::read_to_string(pid).unwrap().trim());
        deadline::until(|| fs::read_link(&program).is_err());
    }
}

#[test]
fn the_files_of_the_overlay_pass_go_vet() {
    let copy = or_skip!(copy_of_course());
    // `go vet` changes into the folder of each package.
    fs::create_dir(copy.path().join("src/golab_driver")).unwrap();
    let script = r#"
        for word; do
            if [ "$before" = -overlay ]; then
                go vet -tags=faketime -overlay "$word" ./golab_driver ./labrpc ./raft || exit
            fi
            before=$word
        done
        exec go "$@""#;
    let path = fake_go(&copy, script);
    let arguments = "run initial_election_2a one_partition_3a static_shards_4b --seeds 1";
    golab(copy.path(), &[("PATH", &path)], arguments, 0);
}
