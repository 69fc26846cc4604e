//! Tests the program `grader`.
//!
//! The tests that compile submissions take minutes, and only `.ci/tools` runs them.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

#[path = "grader/course.rs"]
mod course;
#[path = "grader/inputs.rs"]
mod inputs;
#[path = "grader/platforms.rs"]
mod platforms;

use grader::grade::{Grade, Reason};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use support::deadline;

#[allow(clippy::disallowed_types, reason = "a compiler takes real time")]
type Stopwatch = std::time::Instant;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_grader"));
    command.args(arguments);
    command
}

/// Runs the grader. Returns its exit status, standard output and standard error.
fn run(mut command: Command) -> (Option<i32>, String, String) {
    let output = deadline::long_output(&mut command);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

/// Checks that the grader refuses its arguments before it compiles anything.
#[track_caller]
fn is_refused(command: Command, expected: &str) -> String {
    let arguments = format!("{command:?}");
    let (status, _, stderr) = run(command);
    assert_eq!(status, Some(2), "{arguments}: {stderr}");
    assert!(stderr.contains(expected) && !stderr.contains("compiling"), "{arguments}: {stderr}");
    stderr
}

#[test]
fn wrong_arguments_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let file = |name: &str, text: &str| {
        fs::write(path(name), text).unwrap();
        path(name)
    };
    let (one, other, out) = (path("one"), path("in/one"), path("out"));
    for folder in [&one, &other] {
        fs::create_dir_all(folder).unwrap();
    }
    let panics = root().join("tests/submissions/panics").display().to_string();
    let refused = |arguments: &[&str], expected: &str| {
        is_refused(command(&[&["--out", &out], arguments].concat()), expected)
    };
    refused(&[], "PATH");
    refused(&["nowhere"], "nowhere doesn't exist");
    refused(&[&other, &other], "have the same name, `one`");
    refused(&[&one, "--handout", &other], "has no handout.toml");
    refused(&[&one, "--visible", "0", "--hidden", "0"], "there are no seeds");
    refused(&[&one, "--seeds-file", "/nowhere"], "can't use /nowhere");
    refused(&[&one, "--allow", "everything"], "reference");
    refused(&[&one, "--parts", "2a,2e"], "there is no part `2e`: use one of 2a, 2b");
    refused(&[&panics, "--parts", "2a,3b"], "no submission contains part `3b`");
    refused(&[&one, "--seeds-file", &file("known", "3\n")], "the hidden seed 3 is public");
    let mut without_landlock = command(&[&one, "--seeds-file", &file("seeds", "17\n")]);
    without_landlock.env("GRADER_LANDLOCK", "0");
    assert!(is_refused(without_landlock, "there is no Landlock").contains("--allow unconfined"));
    let error = refused(&[&one, "--seeds-file", &file("bad", "17\nsecret\n")], "line 2");
    assert!(!error.contains("secret"), "{error}");
}

#[cfg(unix)]
#[test]
fn secrets_must_be_out_of_reach_of_builds() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let (ann, out, seeds) = (path("ann"), path("out"), path("seeds"));
    fs::create_dir(&ann).unwrap();
    fs::write(&seeds, "17\n").unwrap();
    let within = |name: &str| root().join(name).display().to_string();
    let readable = "submissions can read that folder";
    is_refused(command(&[&ann, "--out", "/usr/grades/of/autumn"]), readable);
    is_refused(command(&[&ann, "--out", &within("raft/src/grades")]), readable);
    is_refused(command(&["/usr/share", "--out", &out, "--seeds-file", &seeds]), readable);
    // `--out` may name a folder that doesn't exist yet.
    is_refused(command(&[&ann, "--out", "/not/there/yet/../../../usr/grades"]), readable);
    is_refused(command(&[&within("tests/lab/src"), "--out", &out]), readable);
    is_refused(command(&[&ann, "--out", &path("")]), "would replace");
    let mut command = command(&[&ann, "--out", &out]);
    command.env("CARGO_HOME", path("home"));
    command.env("CARGO_TARGET_DIR", path("home/registry/target"));
    is_refused(command, "home/registry/target/grader out of ");
    assert!(!folder.path().join("out").exists());
}

#[test]
#[ignore = "takes minutes, because it compiles the code that all submissions share"]
fn endless_compilation_is_stopped() {
    use grader::lab::Lab;
    use grader::sandboxed_build::{BuildError, COMPILE_TIME, SandboxedBuild};
    use grader::submission::{Crate, Submission};
    const ENDLESS: &str = "#![allow(long_running_const_eval)]\n\
                           const fn f() -> u8 { loop {} }\npub const X: u8 = f();\n";
    let shared = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("grader");
    let build = SandboxedBuild::new(&root(), &shared, 2, &[].into()).unwrap();
    build.build_base().unwrap();
    let files = [("src/lib.rs".to_string(), ENDLESS.to_string())].into();
    let it = Crate { lab: Lab::Lab2, files, dependencies: [].into(), is_skeleton: false };
    let submission =
        Submission { name: "endless".to_string(), crates: vec![it], remarks: Vec::new() };
    let time = Duration::from_secs(5);
    let began = Stopwatch::now();
    let result = build.build(&submission, Lab::Lab2, "endless", time);
    assert!((time..COMPILE_TIME / 3).contains(&began.elapsed()), "{:?}", began.elapsed());
    let Err(BuildError::Submission(why)) = result else { panic!("{result:?}") };
    assert!(why[0].contains("compiling took too long"), "{why:?}");
}

/// Returns the files below a folder with their contents, except for saved grades.
fn files(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut all = Vec::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(next) = folders.pop() {
        for entry in fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if !path.is_dir() {
                let name = path.strip_prefix(folder).unwrap().to_path_buf();
                all.push((name, fs::read(&path).unwrap()));
            } else if path.file_name().is_some_and(|name| name != ".kept") {
                folders.push(path);
            }
        }
    }
    all.sort();
    all
}

/// Checks that the results in a folder name the causes of some failures.
fn check_explanations(once: &Path) {
    for name in ["hash_order", "clock"] {
        let grade: Grade =
            serde_json::from_slice(&fs::read(once.join(name).join("grade.json")).unwrap()).unwrap();
        let mut failures =
            grade.labs.iter().flat_map(|it| &it.scenarios).flat_map(|it| &it.failures);
        assert!(failures.all(|it| it.reason == Reason::NotDeterministic), "{name}");
    }
    let page = fs::read_to_string(once.join("panics/index.html")).unwrap();
    assert!(
        page.contains("\nlab2/src/lib.rs:28: step\nlab2/src/lib.rs:42: on_message</p>"),
        "{page}"
    );
}

/// Grades every submission in `tests/submissions`, and grades three of the submissions again.
#[test]
#[ignore = "takes minutes, because it compiles and runs thirty crates"]
fn grade_all() {
    const HIDDEN: [&str; 2] = ["20261121174711", "31415926535897"];
    /// The submissions that are graded twice: one mostly passes, one fails, and one is stopped.
    const TWICE: [&str; 3] = ["lab2_no_replay", "panics", "endless_loop"];
    /// These fail each scenario in the same slow way, so one part is enough.
    const SLOW: [&str; 4] = ["clock", "floods_output", "hash_order", "memory_bomb"];
    let folder = tempfile::tempdir().unwrap();
    let seeds = folder.path().join("seeds");
    fs::write(&seeds, HIDDEN.join("\n")).unwrap();
    let grade = |out: &Path, paths: &[PathBuf], more: &[&str]| {
        // The table shows what the scenarios find, so it has no cap.
        let mut command = command(&["--visible", "2", "--cpu", "2", "--safety-cap", "100"]);
        command.arg("--seeds-file").arg(&seeds).arg("--out").arg(out).args(more).args(paths);
        let (status, stdout, stderr) = run(command);
        assert_eq!(status, Some(0), "{stdout}\n{stderr}");
        assert!(!stderr.contains("sandbox is incomplete"), "{stderr}");
        println!("{stdout}");
        stdout
    };
    let table =
        |out: &Path| fs::read_to_string(out.join("grades.csv")).unwrap().replace("\r\n", "\n");

    // Without access to the reference solution, `aborts` compiles, which has the dependencies of older skeletons. The reference
    // submissions don't.
    let strict = folder.path().join("strict");
    let submissions = root().join("tests/submissions");
    grade(
        &strict,
        &["aborts", "reference", "reference_since_2024"].map(|name| submissions.join(name)),
        &[],
    );
    let mut csv = table(&strict);

    let mut paths: Vec<PathBuf> = fs::read_dir(&submissions)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir() && !path.ends_with("aborts"))
        .collect();
    paths.sort();
    let (once, again) = (folder.path().join("once"), folder.path().join("again"));
    let (slow, others): (Vec<_>, _) =
        paths.into_iter().partition(|path| SLOW.iter().any(|name| path.ends_with(name)));
    for (paths, parts) in [(others, &[][..]), (slow, &["--parts", "2a"])] {
        grade(&once, &paths, &[&["--allow", "reference"], parts].concat());
        csv += &table(&once);
    }
    for (name, text) in files(&once) {
        let text = String::from_utf8_lossy(&text);
        for seed in HIDDEN {
            assert!(!text.contains(seed), "{} contains a hidden seed", name.display());
        }
        let root = format!("{}/", root().display());
        assert!(!text.contains(&root), "{} contains a local path", name.display());
    }
    check_explanations(&once);

    let twice = TWICE.map(|name| submissions.join(name));
    let options = ["--allow", "reference", "--jobs", "1"];
    grade(&again, &twice, &options);
    for name in TWICE {
        let is_equal = files(&once.join(name)) == files(&again.join(name));
        assert!(is_equal, "the results of {name} differ when it is graded again");
    }
    let saved = grade(&again, &twice, &options);
    assert_eq!(saved.matches("(saved)").count(), TWICE.len(), "{saved}");

    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/submissions.csv");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&golden, &csv).unwrap();
    }
    assert_eq!(csv, fs::read_to_string(&golden).unwrap(), "see {}", golden.display());
}
