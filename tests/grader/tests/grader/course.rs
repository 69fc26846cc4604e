//! Plays a course: hands out labs, solves them, hands them in, and grades them.

use crate::{command, files, root, run};
use handout::Course;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Command;

/// Writes a hand-out. The names are separated by spaces.
fn hand_out(folder: &Path, labs: &str, given: &str) {
    let [labs, given] =
        [labs, given].map(|it| it.split_whitespace().map(String::from).collect::<Vec<_>>());
    handout::write(&root(), &Course::new(&labs, &given).unwrap(), folder, None).unwrap();
}

/// Runs cargo in a lab of a hand-out. Returns whether it has succeeded, and what it has said.
fn cargo(folder: &Path, lab: &str, arguments: &[&str]) -> (bool, String) {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(folder.join("docs/labs").join(lab)).args(arguments).env("LAB_SEEDS", "1");
    // Optimisation would take longer than the tests.
    cargo
        .env("CARGO_PROFILE_DEV_OPT_LEVEL", "0")
        .env("CARGO_TARGET_DIR", Path::new(env!("CARGO_TARGET_TMPDIR")).join("course"));
    let (status, stdout, stderr) = run(cargo);
    (status == Some(0), stdout + &stderr)
}

/// Writes a solution of the lab `versions` into a folder `src`. In the wrong one, the functions of the lock do nothing.
pub fn solve(src: &Path, is_correct: bool) {
    let solution = include_str!("versions_solution.txt");
    let empty = solution.replace("(&mut self) {\n", "(&mut self) {\n        return;\n");
    fs::create_dir_all(src).unwrap();
    fs::write(src.join("lib.rs"), if is_correct { solution } else { &empty }).unwrap();
}

fn zip(folder: &Path, to: &Path) {
    let mut zip = zip::ZipWriter::new(File::create(to).unwrap());
    let stored =
        zip::write::SimpleFileOptions::default().compression_method(zip::CompressionMethod::Stored);
    for (name, bytes) in files(folder) {
        zip.start_file(format!("main/{}", name.display()), stored).unwrap();
        zip.write_all(&bytes).unwrap();
    }
    zip.finish().unwrap();
}

fn copy(from: &Path, to: &Path) {
    for (name, bytes) in files(from) {
        fs::create_dir_all(to.join(&name).parent().unwrap()).unwrap();
        fs::write(to.join(name), bytes).unwrap();
    }
}

/// Returns the name and the points in each row that the grader prints.
fn points(mut grader: Command, out: &Path) -> Vec<String> {
    grader.args(["--visible", "1", "--hidden", "0", "--out"]).arg(out);
    let (status, stdout, stderr) = run(grader);
    assert_eq!(status, Some(0), "{stdout}\n{stderr}");
    let rows = stdout.lines().skip(2).filter(|line| !line.starts_with("results"));
    let row = |line: &str| {
        let words: Vec<_> = line.split_whitespace().collect();
        format!("{} {}/{} {}", words[0], words[1], words[2], words[4..].join(" "))
    };
    rows.map(row).collect()
}

#[test]
#[ignore = "takes minutes, because it compiles hand-outs"]
fn hand_outs_compile_without_warnings_and_test_a_solution() {
    let folder = tempfile::tempdir().unwrap();
    for (name, labs, given, last) in [
        ("2024", "once lab2 lab3 lab4a lab4b", "", "lab4b"),
        ("2025", "versions lab2 rsm moves", "", "moves"),
        ("given", "lab0 lab4b moves", "lab2 rsm lab4a", "lab4b"),
    ] {
        hand_out(&folder.path().join(name), labs, given);
        let (is_ok, said) = cargo(&folder.path().join(name), last, &["check", "--all-targets"]);
        assert!(is_ok && !said.contains("warning"), "{name}: {said}");
    }
    let course = folder.path().join("2025");
    solve(&course.join("docs/labs/versions/src"), true);
    let (is_ok, said) = cargo(&course, "versions", &["test", "--test", "versions"]);
    assert!(is_ok && said.contains("10 passed"), "{said}");

    let global = course.join("docs/labs/versions/src/global.rs");
    fs::write(&global, "static X: u8 = 0;").unwrap();
    let (is_ok, said) = cargo(&course, "versions", &["run", "--", "run", "lock", "--graded"]);
    assert!(!is_ok && said.contains("0 points:\n  versions/src/global.rs:1: `static`"), "{said}");
    fs::remove_file(global).unwrap();

    solve(&course.join("docs/labs/versions/src"), false);
    let manual = fs::read_to_string(root().join("docs/learn/GRADING.md")).unwrap();
    let (_, quoted) = manual.split_once("$ cargo run -- run --graded\n...\n").unwrap();
    let (_, said) = cargo(&course, "versions", &["run", "--", "run", "--graded"]);
    assert!(said.contains(quoted.split("```").next().unwrap()), "{said}");
}

#[test]
#[ignore = "takes minutes, because it compiles submissions"]
fn all_forms_of_submissions_are_graded() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    hand_out(&path("course"), "versions lab2 rsm moves", "");
    // These folders of a clone have labs.
    for part in ["docs/labs/lab2", "docs/labs/versions", "tests/submissions"] {
        copy(&root().join(part).join("."), &path("class/ann").join(part));
    }
    solve(&path("class/ann/docs/labs/versions/src"), true);
    copy(&path("course"), &path("class/bo"));
    solve(&path("class/bo/docs/labs/versions/src"), false);
    zip(&path("class/ann"), &path("class/cy.zip"));
    fs::create_dir(path("class/Di_7_assignsubmission_file")).unwrap();
    zip(&path("class/bo"), &path("class/Di_7_assignsubmission_file/labs.zip"));
    copy(&path("class/ann/docs/labs/versions"), &path("class/eve"));
    solve(&path("class/fay/src"), false);
    copy(&path("course"), &path("class/gus"));
    fs::write(path("seeds"), "4711\n").unwrap();

    // This machine has the first version of Landlock, and settings that no build can use.
    fs::create_dir(path("home")).unwrap();
    let own = std::env::var_os("CARGO_HOME")
        .map_or_else(|| std::env::home_dir().unwrap().join(".cargo"), Into::into);
    let settings = fs::read_to_string(own.join("config.toml")).unwrap_or_default();
    fs::write(
        path("home/config.toml"),
        format!("profile.release.panic = 'abort'\nbuild.rustc-wrapper = '/nowhere'\n{settings}"),
    )
    .unwrap();
    let mut grader = command(&["--seeds-file"]);
    grader.args([path("seeds"), path("class")]).env("GRADER_LANDLOCK", "1");
    #[cfg(unix)]
    {
        std::os::unix::fs::symlink(own.join("registry"), path("home/registry")).unwrap();
        grader.env("CARGO_HOME", path("home"));
    }
    let expected = [
        "Di_7 55.00/100 graded",
        "ann 100.00/100 graded",
        "bo 55.00/100 graded",
        "cy 100.00/100 graded",
        "eve 100.00/100 graded",
        "fay 55.00/100 graded",
        "gus 0.00/100 can't be graded",
    ];
    assert_eq!(points(grader, &path("grades")), expected);
}

#[test]
#[ignore = "takes minutes, because it compiles submissions"]
fn skeletons_compile_in_the_grader_with_only_the_given_solutions() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let begin = |student: &str, labs: &str| {
        for lab in labs.split(' ') {
            let file = path(student).join(format!("docs/labs/{lab}/src/lib.rs"));
            fs::write(&file, fs::read_to_string(&file).unwrap() + "struct Begun;\n").unwrap();
        }
    };
    let grade = |students: &[&str], more: &[&str]| {
        let mut grader = command(more);
        grader.args(students.iter().map(|it| path(it).join("docs/labs")));
        points(grader, &path("grades"))
    };
    hand_out(&path("own"), "once lab2 lab3 lab4a lab4b", "");
    begin("own", "once lab4b");
    hand_out(&path("given"), "lab3 rsm lab4b moves", "lab2 rsm lab4a");
    begin("given", "lab3 rsm lab4b moves");
    assert_eq!(grade(&["given"], &[]), ["labs 0.00/380 graded"]);
    assert!(
        fs::read_to_string(path("grades/labs/grade.json"))
            .unwrap()
            .contains("not written yet: lab")
    );
    let rows = grade(
        &["own", "given"],
        &["--parts", "once,3a,4b", "--handout", path("own").to_str().unwrap()],
    );
    assert!(rows[0].ends_with(" graded") && rows[1].ends_with("doesn't compile"), "{rows:?}");
}

#[test]
#[ignore = "takes minutes, because it compiles the code that all submissions share"]
fn the_textbook_solution_gets_all_points_from_an_autograder_that_compiles_nothing_twice() {
    // Rust is installed, and the grader is compiled. The teacher's files come from Windows.
    const SET_UP: &str = r#"mkdir -p results source/labs/target/release
        tar -C "$ROOT" --exclude=target --exclude=.git -c . | tar -C source/labs -x
        cp source/labs/tests/grader/gradescope/* submission/handout.toml source
        cp "$GRADER" source/labs/target/release
        windows() { printf '\xef\xbb\xbf%b\r\n' "$3" | iconv -f UTF-8 -t "$2" > "source/$1"; }
        windows parts UTF-8 3a,3b,3x
        windows seeds UTF-16LE '# Hidden\r\n4711'
        windows options UTF-16BE '--visible 0\r\n--tree source/labs'
        apt-get() { :; }; curl() { :; }; cargo() { :; }
        . source/setup.sh"#;
    // All shared code is a part of `lab` or `judge`, so compiling any of it again fails. The
    // changed files are newer than the build, as they can be in a copy of an image.
    const GRADE: &str = "echo broken | tee source/labs/tests/{lab,grader/judge}/src/lib.rs
        env -i PATH=/usr/bin:/bin CARGO_TARGET_DIR=other AUTOGRADER=. \\
            bash source/run_autograder > log
        grep 'hidden seeds: 1, .* safety cap: 70%' log
        test ! source/labs/target/grader/base/target/release/base -nt source/labs/Cargo.toml
        test ! -e source/seeds";
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    hand_out(&path("submission"), "lab3", "lab2");
    handout::solve_lab3(&root(), &path("submission/docs/labs/lab3")).unwrap();
    for script in [SET_UP, GRADE] {
        let mut bash = Command::new("bash");
        bash.args(["-exc", script]).current_dir(path("")).env("AUTOGRADER", path(""));
        bash.env("ROOT", root()).env("GRADER", env!("CARGO_BIN_EXE_grader"));
        let (status, stdout, stderr) = run(bash);
        assert_eq!(status, Some(0), "{stdout}\n{stderr}");
    }
    let results = fs::read_to_string(path("results/results.json")).unwrap();
    assert!(results.starts_with("{\n  \"score\": 100.0,"), "{results}");
}
