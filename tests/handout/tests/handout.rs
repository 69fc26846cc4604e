//! Tests the program `handout`. The test `course` of the grader compiles hand-outs, and grades them.

use std::fs;
use std::path::Path;
use std::process::Command;
use support::deadline;

/// Runs the program. Returns whether it has succeeded, and all that it has said.
fn handout(folder: &Path, arguments: &str) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_handout"));
    let output = deadline::output(command.arg(folder).args(arguments.split_whitespace()));
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[track_caller]
fn expect(folder: &Path, arguments: &str, succeeds: bool, part: &str) {
    let (has_succeeded, said) = handout(folder, arguments);
    assert!(has_succeeded == succeeds && said.contains(part), "{arguments}: {said}");
}

/// Returns the texts of all files below a folder.
fn all_text(folder: &Path) -> String {
    let text = |path: &Path| match fs::read(path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(_) => all_text(path),
    };
    fs::read_dir(folder).unwrap().map(|entry| text(&entry.unwrap().path())).collect()
}

/// Returns the files of solutions, and of the server, that have a long comment in common with a hand-out.
fn revealed(folder: &Path) -> Vec<&'static str> {
    let (root, text) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), all_text(folder));
    let is_revealed = |file: &&str| {
        let source = fs::read_to_string(root.join(file)).unwrap();
        let first = source.lines().next().unwrap();
        assert!(first.starts_with("//! ") && first.len() > 25, "{file}");
        text.contains(&source[..source.len().min(300)])
    };
    let files = [
        "raft/src/election.rs",
        "raft/src/replication.rs",
        "shardmaster/src/balance.rs",
        "kvraft/server/store/src/handover.rs",
        "kvraft/src/rsm.rs",
        "kvraft/src/rsm/server.rs",
        "kvraft/replicated/engine/src/server.rs",
        "kvraft/server/store/src/lib.rs",
        "kvraft/server/store/src/sharding/router.rs",
        "shardmaster/src/master.rs",
        "shardkv/src/lib.rs",
        "shardkv/src/store.rs",
        "shardkv/kvsrv/src/reference/clerk.rs",
        "shardkv/kvsrv/src/reference/controller.rs",
        "shardkv/kvsrv/src/reference/lock.rs",
        "shardkv/kvsrv/src/reference/rsm.rs",
        "shardkv/kvsrv/src/reference/store.rs",
        "tests/harness/src/store/group_cluster.rs",
        "kvraft/src/server.rs",
    ];
    files.into_iter().filter(is_revealed).collect()
}

#[test]
fn only_given_solutions_are_handed_out() {
    let raft = ["raft/src/election.rs", "raft/src/replication.rs"];
    for (arguments, says, expected) in [
        ("--year 2024", "It has no solution", vec![]),
        ("--labs versions,lab2,rsm", "It has no solution", vec![]),
        ("--year 2025", "like the clerk of versions", vec!["shardmaster/src/balance.rs"]),
        ("--labs lab3 --give Raft", "It reveals Raft", raft.to_vec()),
        (
            "--labs moves --give lab2,rsm",
            "the replicated state machine",
            [&raft[..], &["shardmaster/src/balance.rs", "shardkv/kvsrv/src/reference/rsm.rs"]]
                .concat(),
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        expect(folder.path(), arguments, true, says);
        assert_eq!(revealed(folder.path()), expected, "{arguments}");
        for other in
            ["tests/mutants", "tests/submissions", "tests/released", "kvraft/server", "raft/tests"]
        {
            assert!(!folder.path().join(other).exists(), "{arguments}: {other}");
        }
    }
}

/// A link to a page that the hand-out lacks would have become plain text.
#[test]
fn a_hand_out_links_to_the_rules_for_all_labs() {
    let folder = tempfile::tempdir().unwrap();
    expect(folder.path(), "--labs versions", true, "has the labs versions;");
    let readme = fs::read_to_string(folder.path().join("README.md")).unwrap();
    assert!(readme.contains("](docs/labs/TESTS.md#points)"), "{readme}");
}

#[cfg(unix)]
#[test]
fn the_workflow_skips_only_an_unchanged_skeleton() {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    expect(folder, "--labs lab2,lab3", true, "has the labs lab2, lab3;");
    let workflow = fs::read_to_string(folder.join(".github/workflows/labs.yml")).unwrap();
    let script = workflow.split("run: |").nth(1).unwrap().split("- if:").next().unwrap();
    let is_begun = |lab: &str| {
        let outputs = tempfile::NamedTempFile::new().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-ec", &script.replace("${{ matrix.lab }}", lab)]);
        shell.current_dir(folder.join("docs/labs").join(lab)).env("GITHUB_OUTPUT", outputs.path());
        assert!(deadline::output(&mut shell).status.success());
        fs::read_to_string(outputs.path()).unwrap() == "begun=true\n"
    };
    assert!(!is_begun("lab2") && !is_begun("lab3"));
    fs::write(folder.join("docs/labs/lab2/src/main.rs"), "// of another version").unwrap();
    fs::write(folder.join("docs/labs/lab3/src/clerk.rs"), "struct Clerk;").unwrap();
    assert!(!is_begun("lab2") && is_begun("lab3"));
}

#[test]
fn lab_3_comes_with_the_runtime_and_never_with_the_textbook_solution() {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    expect(folder, "--labs lab2", true, "has the labs lab2;");
    assert!(!folder.join("labrpc/runtime").exists());
    expect(folder, "--labs lab3", true, "It has no solution");
    assert!(folder.join("labrpc/runtime/src/no_tls.rs").exists());
    assert!(folder.join("tests/lab/src/cluster/launcher.rs").exists());
    assert_eq!(revealed(folder), [""; 0]);
    expect(folder, "--year 2024 --give lab2,rsm,lab4a", true, "It reveals Raft");
    let revealed = revealed(folder);
    assert!(!revealed.contains(&"kvraft/src/server.rs"), "{revealed:?}");
    assert!(!folder.join("tests/textbook").exists());
}

#[test]
fn a_lab_needs_what_it_builds_on() {
    let folder = tempfile::tempdir().unwrap();
    for (arguments, why) in [
        ("", "name the labs"),
        ("--labs lab5", "there is no lab `lab5`: use one of lab0, once"),
        ("--labs lab3", "lab3 builds on lab2"),
        ("--labs lab0,lab2", "lab0 would reveal Raft"),
        ("--labs moves --give rsm", "the solution of rsm would reveal Raft"),
        ("--labs lab2 --give moves", "no lab builds on the solution of `moves`"),
    ] {
        expect(folder.path(), arguments, false, why);
    }
    assert_eq!(all_text(folder.path()), "");
    fs::write(folder.path().join("Cargo.toml"), "").unwrap();
    expect(folder.path(), "--year 2025", false, "isn't a hand-out");
}

#[test]
fn the_next_lab_overwrites_no_work() {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap();
    expect(folder, "--labs lab2", true, "has the labs lab2;");
    let edited = ["docs/labs/lab2/src/lib.rs", "README.md", "labrpc/src/world.rs"];
    for name in edited {
        fs::write(folder.join(name), "mine").unwrap();
    }
    fs::remove_file(folder.join("docs/labs/lab2/src/main.rs")).unwrap();
    expect(folder, "--labs rsm", true, "README.md has been edited");
    assert_eq!(edited.map(read), ["mine"; 3]);
    assert!(!folder.join("docs/labs/lab2/src/main.rs").exists());
    assert!(read(".github/workflows/labs.yml").contains("lab: [lab2, rsm]"));
    assert!(read("docs/labs/rsm/src/lib.rs").contains("pub type Raft = lab2::Raft;"));

    // A student can edit the record, and add links.
    fs::write(
        folder.join("handout.toml"),
        read("handout.toml").replace("\"rsm\"]", "\"rsm\", \"moves\"]"),
    )
    .unwrap();
    expect(folder, "", true, "has the labs lab2, rsm;");
    fs::write(
        folder.join("handout.toml"),
        read("handout.toml").replace("given = []", "given = ['lab2']"),
    )
    .unwrap();
    expect(folder, "--labs moves", false, "repeat --give lab2");
    assert_eq!(revealed(folder), [""; 0]);
    #[cfg(unix)]
    {
        std::os::unix::fs::symlink(folder.join("elsewhere"), folder.join("docs/labs/moves"))
            .unwrap();
        expect(folder, "--labs moves --give lab2", false, "docs/labs/moves is a link");
    }
}

#[test]
fn a_hand_out_has_a_safety_cap_unless_it_is_turned_off() {
    let temporary = tempfile::tempdir().unwrap();
    let (folder, path) = (temporary.path(), temporary.path().join("handout.toml"));
    let cap = || handout::Record::read(folder).unwrap().unwrap().safety_cap();
    expect(folder, "--labs lab2", true, "at most 70% of its points");
    let record = fs::read_to_string(&path).unwrap();
    assert!(record.contains("\nsafety_cap = 70\n"), "{record}");
    // Version 0.5.0 wrote no such line.
    for (line, expected) in [("", Some(70)), ("safety_cap=55 # ours", Some(55))] {
        fs::write(&path, record.replace("safety_cap = 70", line)).unwrap();
        expect(folder, "--labs lab3", true, "has the labs");
        assert_eq!(cap(), expected);
    }
    for (arguments, expected) in
        [("--safety-cap 0%", Some(0)), ("--safety-cap 100", None), ("", None)]
    {
        expect(folder, arguments, true, "has the labs");
        assert_eq!(cap(), expected, "{arguments}");
    }
}

#[test]
fn a_safety_cap_is_never_ignored() {
    let folder = tempfile::tempdir().unwrap();
    let read = |top: &str, end: &str| {
        let text = format!("{top}\n[course]\nlabs = []\ngiven = []\n[files]\n{end}");
        fs::write(folder.path().join("handout.toml"), text).unwrap();
        handout::Record::read(folder.path()).map(|it| it.unwrap().safety_cap())
    };
    assert_eq!(read("\u{feff}safety_cap = 60\r", "'src/safety.rs' = 1"), Ok(Some(60)));
    for value in ["0.7", "101", "-1", "'70%'", "false"] {
        let error = read(&format!("safety_cap = {value}"), "").unwrap_err();
        assert!(error.contains("isn't a whole number from 0 to 100"), "{error}");
    }
    for (top, end) in [("", "safety_cap = 70"), ("safety-cap = 70", ""), ("Cap = 70", "")] {
        assert!(read(top, end).unwrap_err().contains("above `[course]`"), "{top}{end}");
    }
}
