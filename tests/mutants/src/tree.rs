//! A copy of the workspace in which bugs are planted and built.

use crate::AnyError;
use crate::bug::DirectedTest;
use process::child::{End, Limits, communicate, limited};
use serde::{Deserialize, Serialize};
use std::env::{self, consts::EXE_SUFFIX};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The cargo profile for builds with a bug, defined in `.cargo/config.toml`.
const PROFILE: &str = "mutants";

/// The test program in which a lab's package runs its scenarios. Scenarios are a stage of their
/// own, so they don't count as tests of the package.
const SCENARIO_TESTS: &str = "suites";

/// The test program that cargo runs only on request.
const SLOW_TESTS: &str = "slow";

/// The output of `cargo metadata`.
#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
    test: bool,
    doctest: bool,
}

/// A copy of the workspace with a target folder of its own, so that cargo rebuilds only what a patch affects.
#[derive(Debug)]
pub(crate) struct Tree {
    root: PathBuf,
    target: PathBuf,
    cargo_jobs: String,
}

/// The limits for all tests of a package: several times what the slowest package needs.
pub(crate) const TEST_LIMITS: Limits =
    Limits { cpu: Duration::from_secs(200), real: Duration::from_secs(1_000), memory: 8 << 30 };

/// How the tests of a package ended.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PackageTests {
    /// All tests passed.
    Pass,
    /// This test failed first, or the tests crashed or exceeded a limit.
    Fail(String),
    /// The tests don't compile. Contains the compiler's errors.
    NotBuilt(String),
}

impl Tree {
    /// Copies the workspace, or updates the copy that an earlier run left.
    pub(crate) fn copy(
        workspace: &Path,
        number: usize,
        cargo_jobs: usize,
    ) -> Result<Self, AnyError> {
        let program = env::current_exe()?;
        let target =
            program.ancestors().nth(2).ok_or("start this program with `cargo run -p mutants`")?;
        let folder = target.join("planted");
        let root = folder.join(format!("tree-{number}"));
        copy(workspace, &root)
            .map_err(|error| format!("cannot copy the workspace to {}: {error}", root.display()))?;
        let target = folder.join(format!("build-{number}"));
        if !target.exists() {
            eprintln!("The first build in {} takes a few minutes.", target.display());
        }
        Ok(Self { root, target, cargo_jobs: cargo_jobs.to_string() })
    }

    /// Applies a patch.
    pub(crate) fn plant(&self, patch: &Path) -> Result<(), AnyError> {
        apply(&self.root, patch, &[])
    }

    /// Undoes a patch. Fails if the patched lines have changed in the meantime.
    pub(crate) fn restore(&self, patch: &Path) -> Result<(), AnyError> {
        let restored = apply(&self.root, patch, &["--reverse"]);
        restored.map_err(|error| {
            format!("{error}\nIs another `mutants` using the same target folder?").into()
        })
    }

    /// Builds this program, and returns its path or the compiler's errors.
    pub(crate) fn build(&self) -> Result<Result<PathBuf, String>, AnyError> {
        let folder = self.target.join(PROFILE);
        let build = || {
            let output = self.cargo(&["build", "--package", "mutants"]).output()?;
            let errors = String::from_utf8_lossy(&output.stderr).into_owned();
            Ok::<_, io::Error>(if output.status.success() { Ok(()) } else { Err(errors) })
        };
        let mut built = build()?;
        // If an incremental build is interrupted, later ones may not link any more.
        if built.as_ref().is_err_and(|errors| errors.contains("error: linking with")) {
            eprintln!("Linking failed. {} is built anew.", folder.display());
            fs::remove_dir_all(&folder)?;
            built = build()?;
        }
        Ok(built.map(|()| folder.join(format!("mutants{EXE_SUFFIX}"))))
    }

    /// Builds and runs one test.
    pub(crate) fn run_test(&self, test: &DirectedTest) -> Result<PackageTests, AnyError> {
        let target =
            if test.target == "lib" { "--lib".into() } else { format!("--test={}", test.target) };
        let words = ["test", "--package", &test.package, &target];
        let output = self.cargo(&words).arg("--no-run").output()?;
        if !output.status.success() {
            return Ok(PackageTests::NotBuilt(String::from_utf8_lossy(&output.stderr).into()));
        }
        let cargo = self.cargo(&words);
        let mut command = limited(Path::new(cargo.get_program()), TEST_LIMITS);
        command.args(cargo.get_args()).current_dir(&self.root);
        command.args(["--", "--include-ignored", "--exact", &test.name]);
        let said = communicate(command, &[], TEST_LIMITS, 1 << 20, false)?;
        if !String::from_utf8_lossy(&said.stdout).contains("running 1 test\n") {
            let DirectedTest { package, target, name } = test;
            return Err(format!("{package}/tests/{target}.rs has no test `{name}`").into());
        }
        if said.end == End::Exited(0) {
            return Ok(PackageTests::Pass);
        }
        Ok(PackageTests::Fail(test.name.clone()))
    }

    /// Runs these tests of the packages. Without any, runs all except the scenarios, including the
    /// examples in the documentation.
    pub(crate) fn test_packages(
        &self,
        packages: &[&str],
        tests: &[String],
        limits: Limits,
    ) -> Result<PackageTests, AnyError> {
        for package in packages {
            for targets in self.test_targets(package)? {
                let mut words = vec!["test", "--package", package];
                words.extend(targets.iter().map(String::as_str));
                let result = self.run_tests(&words, tests, limits)?;
                if result != PackageTests::Pass {
                    return Ok(result);
                }
            }
        }
        Ok(PackageTests::Pass)
    }

    /// Returns the options of each `cargo test` that a package needs. Cargo can't exclude a test
    /// program, and accepts `--doc` only alone.
    fn test_targets(&self, package: &str) -> Result<Vec<Vec<String>>, AnyError> {
        let words = ["metadata", "--no-deps", "--format-version=1"];
        let output = cargo_command().args(words).current_dir(&self.root).output()?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into());
        }
        let Metadata { packages } = serde_json::from_slice(&output.stdout)?;
        let found = packages.into_iter().find(|it| it.name == package);
        let targets = found.ok_or(format!("the workspace has no package `{package}`"))?.targets;
        if targets.iter().all(|it| it.name != SCENARIO_TESTS && it.name != SLOW_TESTS) {
            return Ok(vec![Vec::new()]);
        }
        let option = |target: &Target| match target.kind[0].as_str() {
            "lib" => "--lib".to_string(),
            kind => format!("--{kind}={}", target.name),
        };
        let programs = targets.iter().filter(|it| it.test || it.name == SLOW_TESTS);
        let programs = programs.filter(|it| it.name != SCENARIO_TESTS);
        let mut commands: Vec<Vec<String>> = vec![programs.map(option).collect()];
        commands.retain(|options| !options.is_empty());
        if targets.iter().any(|it| it.doctest) {
            commands.push(vec!["--doc".to_string()]);
        }
        Ok(commands)
    }

    fn run_tests(
        &self,
        words: &[&str],
        tests: &[String],
        limits: Limits,
    ) -> Result<PackageTests, AnyError> {
        // Cargo can't build the examples in the documentation without running them.
        if !words.contains(&"--doc") {
            let output = self.cargo(words).arg("--no-run").output()?;
            if !output.status.success() {
                let errors = String::from_utf8_lossy(&output.stderr).into_owned();
                return Ok(PackageTests::NotBuilt(errors));
            }
        }
        let cargo = self.cargo(words);
        let mut command = limited(Path::new(cargo.get_program()), limits);
        command.args(cargo.get_args()).current_dir(&self.root);
        command.args(["--", "--include-ignored"]);
        if !tests.is_empty() {
            command.arg("--exact").args(tests);
        }
        let said = communicate(command, &[], limits, 1 << 28, false)?;
        if said.end == End::Exited(0) {
            return Ok(PackageTests::Pass);
        }
        // Without the bug, the tests pass. So a timeout or a crash is a failure, too.
        let test = first_failure(&String::from_utf8_lossy(&said.stdout)).map(str::to_string);
        Ok(PackageTests::Fail(test.unwrap_or("timeout or crash".to_string())))
    }

    fn cargo(&self, words: &[&str]) -> Command {
        let mut command = cargo_command();
        command.args(words).args(["--quiet", "--locked", "--profile", PROFILE]);
        command
            .args(["--jobs", &self.cargo_jobs, "--target-dir"])
            .arg(&self.target)
            .current_dir(&self.root);
        command
    }
}

fn cargo_command() -> Command {
    Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Returns the first failed test in the output of `cargo test --quiet`, which ends with a list of
/// the failed tests.
fn first_failure(output: &str) -> Option<&str> {
    output.rsplit_once("\nfailures:\n    ")?.1.lines().next()
}

/// Calls `git apply` in a folder, which need not be a repository.
pub(crate) fn apply(folder: &Path, patch: &Path, options: &[&str]) -> Result<(), AnyError> {
    let mut git = Command::new("git");
    git.arg("apply").args(options).arg(patch).current_dir(folder);
    // This hides any repository that contains `folder`. Otherwise git would look for the files in
    // the repository's root.
    git.env("GIT_CEILING_DIRECTORIES", folder.parent().unwrap_or(folder));
    let output = git.output().map_err(|error| format!("cannot run git: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{}: {}", patch.display(), String::from_utf8_lossy(&output.stderr).trim()).into())
}

/// Makes `to` a copy of `from`, without build output and hidden files. Doesn't write files whose
/// contents are up to date, because cargo compiles a file again when its modification time changes.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for old in fs::read_dir(to)? {
        let old = old?;
        if from.join(old.file_name()).exists() {
            continue;
        }
        if old.file_type()?.is_dir() {
            fs::remove_dir_all(old.path())
        } else {
            fs::remove_file(old.path())
        }?;
    }
    for entry in fs::read_dir(from)? {
        let (path, name) = entry.map(|it| (it.path(), it.file_name()))?;
        let copied = to.join(&name);
        let is_hidden = name.as_encoded_bytes().starts_with(b".") && name != ".cargo";
        if is_hidden || name == "target" || path.join("CACHEDIR.TAG").exists() {
            continue;
        }
        if path.is_dir() {
            copy(&path, &copied)?;
        } else {
            let content = fs::read(&path)?;
            if fs::read(&copied).ok().as_ref() != Some(&content) {
                fs::write(&copied, content)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[cfg(unix)] // Elsewhere, CPU time isn't limited.
    #[test]
    fn tests_may_hang_or_not_compile_and_scenarios_do_not_count() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().to_path_buf();
        let write = |name: &str, text: &str| fs::write(root.join(name), text).unwrap();
        write(
            "Cargo.toml",
            "[package]\nname = \"it\"\nedition = \"2024\"\n[lib]\npath = \"it.rs\"\n[profile.mutants]\ninherits = \"dev\"\n",
        );
        write("Cargo.lock", "version = 4\n[[package]]\nname = \"it\"\nversion = \"0.0.0\"\n");
        let tree =
            Tree { target: root.join("target"), root: root.clone(), cargo_jobs: "1".to_string() };
        let test = |body: &str, limits| {
            write("it.rs", &format!("#[test] fn test() {{ {body} }}"));
            tree.test_packages(&["it"], &[], limits).unwrap()
        };
        assert_eq!(test("", TEST_LIMITS), PackageTests::Pass);
        assert_matches!(test("wrong()", TEST_LIMITS), PackageTests::NotBuilt(_));
        let (second, timeout) = (Duration::from_secs(1), "timeout or crash".to_string());
        let busy = test("loop {}", Limits { cpu: second, ..TEST_LIMITS });
        let blocked = test("loop { std::thread::park() }", Limits { real: second, ..TEST_LIMITS });
        assert_eq!(
            (busy, blocked),
            (PackageTests::Fail(timeout.clone()), PackageTests::Fail(timeout))
        );

        fs::create_dir(root.join("tests")).unwrap();
        write("tests/suites.rs", "#[test] fn scenario() { panic!() }");
        assert_eq!(test("", TEST_LIMITS), PackageTests::Pass);
        write("tests/all.rs", "#[test] fn other() { panic!() }");
        assert_eq!(test("", TEST_LIMITS), PackageTests::Fail("other".to_string()));
    }

    #[test]
    fn the_first_failed_test_is_found() {
        let passed = "\nrunning 2 tests\n..\ntest result: ok. 2 passed; 0 failed\n";
        assert_eq!(first_failure(passed), None);
        let failed = "running 2 tests\nFF\nfailures:\n\n---- a::b stdout ----\nfailures:\n  x\n\n\n\
                      failures:\n    a::b\n    a::c\n\ntest result: FAILED. 0 passed; 2 failed\n";
        assert_eq!(first_failure(&(passed.to_string() + failed)), Some("a::b"));
    }
}
