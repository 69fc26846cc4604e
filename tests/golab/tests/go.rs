//! Runs the program on the Go solution in `tests/course`, whose mistakes the variable `MISTAKE`
//! switches on, and on the Raft in Python.

use std::env;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use support::{deadline, or_skip};
use tempfile::TempDir;

fn package() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the folder of the Go solution, or why it can't be compiled.
fn course() -> Result<PathBuf, String> {
    let go = Command::new("go").arg("version").output();
    go.map(|_| package().join("tests/course")).map_err(|_| "`go` is not on the PATH".to_string())
}

/// Returns a copy of the Go solution.
fn copy_of_course() -> Result<TempDir, String> {
    let copy = tempfile::tempdir().unwrap();
    let sources = course()?.join("src");
    assert!(Command::new("cp").arg("-R").arg(sources).arg(copy.path()).status().unwrap().success());
    Ok(copy)
}

fn edit(folder: &TempDir, file: &str, old: &str, new: &str) {
    let file = folder.path().join("src").join(file);
    let source = fs::read_to_string(&file).unwrap();
    assert!(source.contains(old), "{} has no {old}", file.display());
    fs::write(file, source.replace(old, new)).unwrap();
}

/// Changes the text of each file of a package.
fn edit_package(folder: &TempDir, package: &str, change: impl Fn(String) -> String) {
    for entry in fs::read_dir(folder.path().join("src").join(package)).unwrap() {
        let file = entry.unwrap().path();
        fs::write(&file, change(fs::read_to_string(&file).unwrap())).unwrap();
    }
}

fn add(folder: &TempDir, file: &str, source: &str) {
    let file = folder.path().join("src").join(file);
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, source).unwrap();
}

fn rename(folder: &TempDir, old: &str, new: &str) {
    let sources = folder.path().join("src");
    fs::rename(sources.join(old), sources.join(new)).unwrap();
}

/// Runs the program, checks its exit status, and returns its errors and its output.
fn golab(folder: &Path, variables: &[(&str, &str)], arguments: &str, status: i32) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_golab"));
    command.current_dir(folder).envs(variables.iter().copied());
    let output = command.args(shlex::split(arguments).unwrap()).output().unwrap();
    let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "golab {arguments} with {variables:?}:\n{text}");
    text
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

/// Runs scenarios, none of which may fail or be skipped.
#[track_caller]
fn assert_passes(folder: &TempDir, arguments: &str) {
    assert_has(&golab(folder.path(), &[], &format!("run {arguments}"), 0), &["all passed"]);
}

/// Returns the `PATH` with a folder in front.
fn path_with(folder: &Path) -> String {
    format!("{}:{}", folder.display(), env::var("PATH").unwrap())
}

fn path_with_oldest_go() -> Result<String, String> {
    let folder = env::var("OLDEST_GO").map_err(|_| "OLDEST_GO is not set".to_string())?;
    Ok(path_with(Path::new(&folder)))
}

fn write_script(file: &Path, script: &str) {
    fs::write(file, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Writes a script with the name `go`, and returns a `PATH` on which it comes first.
fn fake_go(folder: &TempDir, script: &str) -> String {
    write_script(&folder.path().join("go"), &format!("PATH=${{PATH#*:}}\n{script}"));
    path_with(folder.path())
}

#[test]
fn the_correct_raft_passes() {
    let text = golab(&or_skip!(course()), &[], "run raft --seeds 1", 0);
    assert_has(&text, &["44 scenarios, 44 runs: all passed"]);
}

#[test]
fn the_correct_services_pass() {
    // The controller's clerks get their IDs from a global counter.
    let scenarios = "one_partition_3a snapshot_rpc_3b snapshot_unreliable_recover_3b \
                     paused_leader_3x lost_entries_3x adversary_3x 4a random_changes_4ax \
                     adversary_4ax snapshot_4b challenge1_delete_4b concurrent_moves_4x";
    let text = golab(&or_skip!(course()), &[], &format!("run {scenarios} --seeds 1"), 0);
    assert_has(&text, &["14 scenarios, 14 runs: all passed"]);
}

/// Each mistake, scenarios that find it within the default seeds, and parts of the report.
const MISTAKES: [(&str, &str, &[&str]); 14] = [
    ("stale_win", "late_messages_2x restless_links_2x any_order_2x", &["election safety"]),
    ("start_gap", "any_order_2x", &["any_order_2x failed"]),
    ("two_appliers", "unreliable_agree_2c", &["apply order"]),
    ("snapshot_overtakes", "crash_points_2x", &["apply order"]),
    ("heartbeat_gap", "persist2_2c", &["persist2_2c failed"]),
    ("late_waiter", "snapshot_size_3b", &["time limit", "rsm/server.go:"]),
    ("forgets_vote", "double_vote_2x", &["election safety", "RequestVote {Term:1 "]),
    ("two_saves", "snapshot_crashes_3x", &["linearizability"]),
    ("holds_lock", "snapshot_basic_2d", &["(*Raft).Snapshot [sync.Mutex.Lock]", "[chan send]"]),
    (
        "panics",
        "fail_agree_2b",
        &["panics: runtime error: index out of range", "raft/follower.go:"],
    ),
    ("fatal", "rejoin_2b", &["has ended (exit status: 1). Its last output:"]),
    ("no_sessions", "lost_answer_3x", &["linearizability"]),
    ("map_order", "multi_4a", &["same on all servers"]),
    ("drops_sessions", "lost_answer_4x", &["linearizability"]),
];

#[test]
fn mistakes_are_found_and_explained() {
    let course = or_skip!(course());
    for (mistake, scenario, parts) in MISTAKES {
        let arguments = format!("run {scenario} --fail-fast");
        assert_has(&golab(&course, &[("MISTAKE", mistake)], &arguments, 1), parts);
    }
}

#[test]
fn an_endless_loop_is_found_and_its_place_is_named() {
    let arguments = "run initial_election_2a --fail-fast";
    let text = golab(&or_skip!(course()), &[("MISTAKE", "spins")], arguments, 1);
    // If the process gets little CPU time, the limit by the clock comes first. It names the step.
    let places = [": (*Raft).becomeLeader", "never returned from `on_message` with a message"];
    assert!(text.contains("endless loop") && places.iter().any(|it| text.contains(it)), "{text}");
}

#[test]
fn runs_repeat_with_the_newest_and_the_oldest_go() {
    let course = or_skip!(course());
    for path in [env::var("PATH").unwrap(), or_skip!(path_with_oldest_go())] {
        let arguments = "determinism 2a persist1_2c snapshot_init_2d one_partition_3a --seeds 4";
        let text = golab(&course, &[("PATH", &path)], arguments, 0);
        assert_has(&text, &["24 runs: the same both times"]);
        assert!(!text.contains("FAILED"), "{text}");
    }
}

#[test]
fn printing_is_traced_and_changes_no_run() {
    let course = or_skip!(course());
    let arguments = "replay TestReElection2A --seed 2";
    let [quiet, chatty] = ["0", "1"].map(|it| golab(&course, &[("DEBUG", it)], arguments, 0));
    assert_has(
        &chatty,
        &["** printed: 2026/01/01 00:00:00 server ", " becomes leader in term 1\n"],
    );
    assert_has(&quiet, &["** Call returns false: Raft.RequestVote to n"]);
    assert!(!quiet.contains("lost the connection"), "{quiet}");
    let fingerprint = |text: &str| text.rsplit_once("fingerprint").unwrap().1.to_string();
    assert_eq!(fingerprint(&quiet), fingerprint(&chatty));
}

#[test]
fn the_manual_quotes_real_output() {
    let course = or_skip!(course());
    let page = fs::read_to_string(package().join("../../docs/learn/GO.md")).unwrap();
    let examples: Vec<&str> = page.split("```console\n$ golab ").skip(1).collect();
    assert!(!examples.is_empty());
    for example in examples {
        let (arguments, quoted) = example.split_once("\n```").unwrap().0.split_once('\n').unwrap();
        let text = golab(&course, &[("MISTAKE", "forgets_vote")], arguments, 1);
        assert_has(&text, &quoted.lines().filter(|line| *line != "...").collect::<Vec<_>>());
    }
}

#[test]
fn the_year_names_the_parts() {
    let copy = or_skip!(copy_of_course());
    add(&copy, "raft/lab_test.go", "package raft // TestInitialElection3A");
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
    assert_has(&golab(copy.path(), &[], "list raft1", 0), &["since 2025, golab tests only Raft"]);
}

#[test]
fn a_slow_raft_has_only_the_work_of_the_course() {
    let copy = or_skip!(copy_of_course());
    // Entries travel only with heartbeats.
    edit(&copy, "raft/raft.go", "peer != rf.me && !rf.progress[peer].isBusy", "peer < 0");
    edit(&copy, "raft/raft.go", "= 100 * time.Millisecond", "= 350 * time.Millisecond");
    edit(&copy, "raft/raft.go", "= 300 * time.Millisecond", "= 1500 * time.Millisecond");
    assert_passes(&copy, "snapshot_install_crash_2d --seeds 1");
}

#[test]
fn a_gap_before_an_election_is_harmless() {
    let copy = or_skip!(copy_of_course());
    let gap = "for range 200 { rf.mu.Unlock(); rf.mu.Lock() }; rf.startElection()";
    edit(&copy, "raft/raft.go", "rf.startElection()", gap);
    assert_passes(&copy, "2a 2b --seed 2");
}

#[test]
fn a_lock_that_is_a_channel_leaves_time_for_progress() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/raft.go", "mu        sync.Mutex", "mu        token");
    edit(&copy, "raft/raft.go", "votedFor: noVote}", "votedFor: noVote, mu: make(token, 1)}");
    let token = "package raft
        type token chan bool
        func (t token) Lock() { t <- true }
        func (t token) Unlock() { <-t }";
    add(&copy, "raft/token.go", token);
    assert_passes(&copy, "late_messages_2x restless_links_2x --seeds 3");
}

#[test]
fn a_store_keeps_one_group_and_has_only_the_limits_of_the_course() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "shardctrler/server.go", "c.Shards = [NShards]int{}", "panic(\"no group\")");
    let padded = "append(codec.Encode(saved), make([]byte, 800)...)";
    edit(&copy, "raft/raft.go", "codec.Encode(saved)", padded);
    assert_passes(&copy, "snapshot_phases_4x phase_restarts_4x busy_giver_4x --seeds 1");
}

#[test]
fn a_move_that_swaps_two_shards_is_not_unsafe() {
    let copy = or_skip!(copy_of_course());
    let give = "next.Shards[args.Shard] = args.Gid";
    let swap = "if other := slices.Index(next.Shards[:], args.Gid); other >= 0 {
        next.Shards[other] = next.Shards[args.Shard] }";
    edit(&copy, "shardctrler/server.go", give, &format!("{swap}; {give}"));
    let text = golab(copy.path(), &[], "run basic_4a --seeds 1", 1);
    assert_has(&text, &["reason:    move: moving s0 to group"]);
}

#[test]
fn the_service_reads_no_entry_before_its_snapshot_has_returned() {
    let copy = or_skip!(copy_of_course());
    let send = "rf.applyCh <- message";
    edit(&copy, "raft/apply.go", send, &format!("{send}; rf.read = message.CommandIndex"));
    edit(&copy, "raft/raft.go", "progress    []progress", "progress []progress; read int");
    let check = "snapshot []byte) {\n if rf.read > index { panic(\"late\") }\n";
    edit(&copy, "raft/raft.go", "snapshot []byte) {\n", check);
    assert_passes(&copy, "any_order_2x --seeds 2");
}

#[test]
fn a_failure_that_needs_a_repeated_request_is_a_remark() {
    let copy = or_skip!(copy_of_course());
    add(&copy, "raft/seen.go", "package raft\nvar seen = map[RequestVoteArgs]bool{}");
    let check = "if seen[*args] { panic(\"twice\") }; seen[*args] = true; reply.Term =";
    edit(&copy, "raft/election.go", "reply.Term =", check);
    let text = golab(copy.path(), &[], "replay late_messages_2x --seed 3", 0);
    assert_has(&text, &["skipped (passes, but fails if requests also", "would fail: panic: n"]);
}

#[test]
fn requests_with_ids_from_a_global_counter_get_no_verdict() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "kvraft/client.go", "ck.id.Next()", "next()");
    let counter = "package kvraft
        import \"6.5840/rsm\"
        var last int64
        func next() rsm.RequestId { last++; return rsm.RequestId{Client: last, Sequence: 1} }";
    add(&copy, "kvraft/counter.go", counter);
    let text = golab(copy.path(), &[], "run one_partition_3a --seeds 1", 2);
    assert_has(&text, &["differ only by a global variable"]);
}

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
fn untidy_but_correct_code_passes() {
    let copy = or_skip!(copy_of_course());
    let add = |package: &str, imports: &str, code: &str| {
        let source = format!("package {package}\n\nimport ({imports})\n\n{code}\n");
        add(&copy, &format!("{package}/untidy.go"), &source);
    };
    fs::create_dir(copy.path().join("src/raft/logs")).unwrap();
    let busy = "var mu sync.Mutex; for { mu.Lock(); mu.Unlock() }";
    let logs = r#"if _, err := os.Create("logs/raft.log"); err != nil { panic(err) }"#;
    add("raft", r#""os"; "sync""#, &format!("func init() {{ {logs}; go func() {{ {busy} }}() }}"));
    assert_passes(&copy, "2a basic_agree_2b --seeds 1");

    // The controller's clerks have a counter. So have these, which make a call first.
    fs::remove_file(copy.path().join("src/raft/untidy.go")).unwrap();
    edit(&copy, "shardkv/client.go", "func MakeClerk(", "func makeClerk(");
    let code = "var clerks int64
        func MakeClerk(ends []*labrpc.ClientEnd, end func(string) *labrpc.ClientEnd) *Clerk {
        for range 2 { shardctrler.MakeClerk(ends).Query(-1) }; clerk := makeClerk(ends, end)
        clerks++; clerk.id.Client = clerks; return clerk }";
    add("shardkv", r#""6.5840/labrpc"; "6.5840/shardctrler""#, code);
    edit(&copy, "shardctrler/client.go", "func (ck *Clerk) Query(", "func(ck *Clerk)Query(");
    edit(&copy, "shardctrler/client.go", "int) Config {", "int)Config{");
    let others = "type oldClerk int\nfunc (oldClerk) Query() int { return 0 }
        /*\nfunc (ck *Clerk) Query(num int) Config {\n*/";
    add("shardctrler", "", others);
    edit_package(&copy, "shardctrler", |it| it.replace("package shardctrler", "package master"));
    edit_package(&copy, "shardkv", |it| {
        it.replace("\"6.5840/shardctrler\"", "shardctrler \"6.5840/shardctrler\"")
    });
    assert_passes(&copy, "concurrent1_4b --seeds 1");
}

#[test]
fn a_type_may_be_registered_after_raft_has_read_its_log() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "kvraft/server.go", "labgob.Register(Op{})", "");
    let late = "labgob.Register(Op{})
        type local struct{}
        type ( grouped struct{} )
        labgob.Register(local{})
        labgob.Register(grouped{})
        labgob.Register(Store{})
        if false {
            labgob.Register(&Store{})
        }
        // labgob.Register(Old{})
        return &KVServer";
    edit(&copy, "kvraft/server.go", "return &KVServer", late);
    assert_passes(&copy, "persist_one_client_3a --seeds 1");
}

#[test]
fn each_way_to_name_a_type_registers_it_early() {
    let copy = or_skip!(copy_of_course());
    let registers = r#"package raft
        import ("encoding/gob"; "6.5840/labgob")
        type (A struct{ X int }; B struct{ X int }; Box[T any] struct{ X T })
        func unused() {
            labgob.Register(new(A))
            labgob.Register([]B{}); gob.Register(map[string]B{})
            labgob.Register(
                make(map[int][]B),
            )
            labgob.Register(Box[int]{X: 1})
            // These types can't be named outside their functions.
            const size = 2
            labgob.Register([size]B{})
            labgob.Register([...]B{{}})
        }
        func (Box[T]) unused() { labgob.Register([]T{}) }"#;
    let encodes = r#"package raft
        import ("encoding/gob"; "io")
        func init() {
            values := []any{&A{}, []B{}, map[string]B{}, map[int][]B{}, Box[int]{}}
            if err := gob.NewEncoder(io.Discard).Encode(values); err != nil { panic(err) }
        }"#;
    // Go calls each `init` in the order of the files' names.
    add(&copy, "raft/a.go", registers);
    add(&copy, "raft/b.go", encodes);
    assert_passes(&copy, "initial_election_2a --seeds 1");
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
fn all_changes_of_the_persister_survive() {
    for save in
        ["rf.persister.Keep(codec.Encode(saved))", "rf.persister.raftstate = codec.Encode(saved)"]
    {
        let copy = or_skip!(copy_of_course());
        let keep = "func (ps *Persister) Keep(state []byte) { ps.raftstate = state }\n// Save ";
        edit(&copy, "raft/persister.go", "// Save ", keep);
        edit(&copy, "raft/raft.go", "rf.persister.Save(codec.Encode(saved), rf.snapshot)", save);
        assert_passes(&copy, "persist1_2c --seeds 1");
    }
}

#[test]
fn a_crash_can_come_between_two_methods_of_the_persister_but_not_inside_one() {
    let copy = or_skip!(copy_of_course());
    let halves = "func (ps *Persister) setState(state []byte) { ps.raftstate = state }
func (ps *Persister) setSnapshot(snapshot []byte) { ps.snapshot = snapshot }\n// Save ";
    edit(&copy, "raft/persister.go", "// Save ", halves);
    let save = "rf.persister.Save(codec.Encode(saved), rf.snapshot)";
    let in_turn =
        "rf.persister.setState(codec.Encode(saved)); rf.persister.setSnapshot(rf.snapshot)";
    edit(&copy, "raft/raft.go", save, in_turn);
    let text = golab(copy.path(), &[], "run snapshot_crashes_3x --fail-fast", 1);
    assert_has(&text, &["linearizability"]);

    edit(&copy, "raft/raft.go", in_turn, save);
    let both = "ps.raftstate, ps.snapshot = bytes.Clone(state), bytes.Clone(snapshot)";
    edit(&copy, "raft/persister.go", both, "ps.setState(state); ps.setSnapshot(snapshot)");
    assert_passes(&copy, "snapshot_crashes_3x --seeds 2");
}

#[test]
fn unusual_locks_handlers_and_files_pass() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/follower.go", "rf.mu.Lock()", "for !rf.mu.TryLock() {}");
    add(&copy, "raft/_old.go", "package raft\nimport \"6.824/labrpc\"");
    assert_passes(&copy, "basic_agree_2b persist1_2c --seed 2");

    edit(&copy, "kvraft/client.go", "KVServer.Get", "KVServer.PutAppend");
    edit(&copy, "kvraft/server.go", ") Get(", ") Get() {}\nfunc (kv *KVServer) unused(");
    assert_passes(&copy, "one_partition_3a --seeds 1");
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
        for {\n}\n}\n";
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
    let arguments = "run initial_election_2a one_partition_3a rejection_4b --seeds 1";
    golab(copy.path(), &[("PATH", &path)], arguments, 0);
}

#[test]
fn the_raft_in_python_passes() {
    let arguments = "--program 'python3 raft.py' run 2 double_vote_2x stale_snapshot_2x --seeds 1";
    let text = golab(&package().join("python"), &[], arguments, 0);
    assert_has(&text, &["30 scenarios, 30 runs: all passed"]);
}

#[test]
fn a_program_that_breaks_the_protocol_is_told_how() {
    let folder = tempfile::tempdir().unwrap();
    for (answers, expected) in [
        ("done", "its first line must be `protocol 1`"),
        ("protocol 2\ndone", "its first line must be `protocol 1`"),
        ("protocol 1\nhello\ndone", "`hello` is no answer"),
        ("protocol 1\ncall 1 7 Vote x\ndone", "there is no server 7"),
        ("protocol 1\nreply 5 x\ndone", "there is no open request 5"),
        ("protocol 1\nstatus 1 yes\ndone", "field 2 of `status` is invalid: yes"),
        ("protocol 1\nsave\ndone", "`save` needs more than 0 fields"),
        ("protocol 1\nsave #99999999999", "#99999999999 isn't a length"),
        ("protocol 1\napply 9223372036854775807 x\ndone", "but its service needs entry 1"),
        ("protocol 1\napply -9223372036854775808 x\ninstall 1 x\ndone", "that no service took"),
    ] {
        fs::write(folder.path().join("answers"), format!("{answers}\n")).unwrap();
        let arguments = "--program 'cat answers -' run initial_election_2a --seeds 1";
        assert_has(&golab(folder.path(), &[], arguments, 1), &[expected]);
    }
    assert_has(&golab(folder.path(), &[], "--program ./missing run", 2), &["cannot start"]);
}
