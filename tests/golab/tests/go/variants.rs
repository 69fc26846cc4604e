//! Solutions that are written differently from ours.

use crate::common::{add, assert_has, assert_passes, copy_of_course, edit, edit_package, golab};
use std::fs;
use support::or_skip;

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
