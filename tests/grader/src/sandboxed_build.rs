//! Compiles submissions in a sandbox.
//!
//! For each lab of a submission, the grader generates a cargo workspace. The workspace contains the lab's crate, the
//! other crates of the submission that this crate depends on, and a program that runs the lab with [`judge`]. The
//! manifests are generated too: only the dependencies come from the submission. The code that all submissions share is
//! compiled once, and each build starts with a copy of the result.

mod generated;
mod toolchain;

pub use admission::PACKAGES;

use crate::Stopwatch;
use crate::lab::Lab;
use crate::rules::Allow;
use crate::submission::{Crate, Submission};
use generated::{Package, serde};
use judge::sandbox;
use process::child::{self, End, Limits, Output};
use serde_json::json;
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;
use toolchain::Toolchain;

/// The wall-clock time for compiling all crates of a submission together.
pub const COMPILE_TIME: Duration = Duration::from_mins(15);

/// The wall-clock time for compiling the code that all submissions share.
const BASE_TIME: Duration = Duration::from_secs(3600);

/// The limits of a single cargo command.
const LIMITS: Limits =
    Limits { cpu: Duration::from_secs(600), real: COMPILE_TIME, memory: 8 << 30 };

/// The maximum output of a build, in bytes.
const MAX_OUTPUT: usize = 4 << 20;

/// At most this many lines of compiler errors are shown.
const MAX_LINES: usize = 60;

/// The package whose build is copied for each submission.
const BASE: &str = "base";

/// The workspace folders that a build may read.
const FOLDERS: [&str; 12] = [
    "labgob",
    "labrpc",
    "raft",
    "kvraft",
    "shardmaster",
    "shardkv",
    "tests/linearizability",
    "tests/viewer",
    "tests/harness",
    "tests/scenarios",
    "tests/lab",
    "tests/grader/judge",
];

/// Compiles submissions in a sandbox.
#[derive(Debug)]
pub struct SandboxedBuild {
    /// The root of this workspace.
    root: PathBuf,
    /// The folder with the compiled code that all submissions share. It is kept for the next batch.
    shared: PathBuf,
    /// The folder of this process in `shared`. It is removed on drop.
    folder: PathBuf,
    toolchain: Toolchain,
    /// The home of cargo in builds.
    home: PathBuf,
    /// The library that compilers need under the first version of Landlock.
    preload: Option<PathBuf>,
    /// The labs whose solutions not even later labs may use.
    withheld: Vec<&'static str>,
    jobs: usize,
    allowed: BTreeSet<Allow>,
}

/// Why a build returned no program.
#[derive(Debug)]
pub enum BuildError {
    /// The submission doesn't compile. Contains the compiler's errors.
    Submission(Vec<String>),
    /// Something else went wrong, such as a full disk.
    Internal(io::Error),
}

impl From<io::Error> for BuildError {
    fn from(error: io::Error) -> Self {
        Self::Internal(error)
    }
}

impl SandboxedBuild {
    /// Prepares builds in the folder `shared`, with `jobs` parallel compilers. Creates the folder if necessary. `root`
    /// is the root of this workspace.
    ///
    /// # Errors
    /// If there is no Rust toolchain, or the folder can't be used.
    pub fn new(
        root: &Path,
        shared: &Path,
        jobs: usize,
        allowed: &BTreeSet<Allow>,
    ) -> io::Result<Self> {
        let folder = shared.join(std::process::id().to_string());
        fs::create_dir_all(folder.join("empty"))?;
        // It will have the students' sources.
        crate::private::claim_folder(&folder)?;
        let (root, shared) = (root.canonicalize()?, shared.canonicalize()?);
        let folder = folder.canonicalize()?;
        remove_leftovers(&shared)?;
        let toolchain = Toolchain::find(&root)?;
        let home = toolchain.create_home(&shared.join("home"))?;
        let preload = (sandbox::landlock_version() == 1)
            .then(|| toolchain.build_rename(&folder))
            .transpose()?;
        let (withheld, allowed) = (Vec::new(), allowed.clone());
        Ok(Self { root, shared, folder, toolchain, home, preload, withheld, jobs, allowed })
    }

    /// Hides the solutions that a hand-out lacks.
    pub(crate) fn restrict_to(&mut self, course: &handout::Course) {
        self.withheld = handout::solutions().into_iter().filter(|it| !course.gives(it)).collect();
    }

    /// Returns what [`restrict_to`](Self::restrict_to) has hidden.
    pub(crate) fn withheld(&self) -> &[&str] {
        &self.withheld
    }

    /// Returns how many packages of the shared code are compiled.
    pub(crate) fn base_progress(&self) -> usize {
        let files = compiled_files(&self.shared.join(BASE)).unwrap_or_default();
        files.iter().filter(|it| it.extension().is_some_and(|it| it == "rlib")).count()
    }

    /// Compiles the code that all submissions share. Call this before [`build`](Self::build).
    ///
    /// # Errors
    /// If this workspace doesn't compile.
    pub fn build_base(&self) -> io::Result<()> {
        let folder = self.shared.join(BASE);
        let dependencies = json!({ "serde": serde() });
        let base = self.judge(BASE, dependencies, "Catalogue::of_raft::<lab::raft::Raft>()");
        self.write(&folder, &[base])?;
        let output = self.cargo(&folder, BASE, self.jobs, BASE_TIME)?;
        if output.end != End::Exited(0) {
            let errors = String::from_utf8_lossy(&output.stderr);
            let why = format!("this workspace doesn't compile ({:?}):\n{errors}", output.end);
            return Err(io::Error::other(why));
        }
        Ok(())
    }

    /// Returns the program that runs the reference solution of lab 2. [`build_base`](Self::build_base) compiles it.
    pub fn base_program(&self) -> PathBuf {
        program(&self.shared.join(BASE), BASE)
    }

    /// Returns an empty folder for programs to run in.
    pub fn empty_folder(&self) -> PathBuf {
        self.folder.join("empty")
    }

    /// Returns the folder that submissions are built in.
    pub fn shared(&self) -> &Path {
        &self.shared
    }

    /// Returns the files and folders that builds can read. Keep secrets elsewhere.
    pub fn readable(&self) -> Vec<PathBuf> {
        let root = ["Cargo.toml", "Cargo.lock"].into_iter().chain(FOLDERS);
        let system = ["/usr", "/lib", "/lib64", "/bin", "/sbin", "/etc", "/nix", "/dev/urandom"];
        let all = root
            .map(|name| self.root.join(name))
            .chain(["registry", "git"].map(|name| self.toolchain.cargo_home.join(name)))
            .chain(["config.toml", ".package-cache"].map(|name| self.home.join(name)))
            .chain(self.toolchain.vendored())
            .chain(self.preload.clone())
            .chain(system.map(PathBuf::from))
            .chain([self.toolchain.sysroot.clone()]);
        all.filter(|path| path.exists()).collect()
    }

    /// Compiles one crate of a submission, within `time`. Returns a program that makes [single
    /// runs](judge).
    ///
    /// # Errors
    /// If the crate doesn't compile, or something else fails, such as the disk.
    pub fn build(
        &self,
        submission: &Submission,
        lab: Lab,
        name: &str,
        time: Duration,
    ) -> Result<PathBuf, BuildError> {
        let began = Stopwatch::now();
        let folder = self.folder.join(name);
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        let judge = format!("judge-{}", lab.package());
        let crates = with_dependencies(submission, lab);
        let mut packages: Vec<Package> = crates.iter().flat_map(|it| self.packages(it)).collect();
        let dependencies = json!({ lab.package(): { "path": format!("../{}", lab.package()) } });
        packages.push(self.judge(&judge, dependencies, lab.catalogue()));
        self.write(&folder, &packages)?;
        copy(&self.shared.join(BASE).join("target"), &folder.join("target"))?;
        let mut output = self.cargo(&folder, &judge, self.jobs, time)?;
        if matches!(output.end, End::Exited(status) if status != 0) {
            // With one compiler at a time, the errors always come in the same order.
            output = self.cargo(&folder, &judge, 1, time.saturating_sub(began.elapsed()))?;
        }
        let refuse = |why: &str| Err(BuildError::Submission(vec![why.into()]));
        let result = match output.end {
            End::Exited(0) if uses_foreign_files(&folder, &crates)? => refuse(FOREIGN_FILES),
            End::Exited(0) => {
                let kept = self.folder.join(format!("{name}.judge"));
                fs::rename(program(&folder, &judge), &kept)?;
                Ok(kept)
            }
            End::Exited(_) => {
                let mut errors = self.errors(&output, &folder)?;
                let files = crates.iter().flat_map(|it| it.files.keys());
                errors.extend(name_wrong_case(&errors, files));
                Err(BuildError::Submission(errors))
            }
            End::OutOfCpuTime | End::OutOfTime | End::Idle => refuse(&format!(
                "compiling took too long: all crates of a submission have {} minutes together",
                COMPILE_TIME.as_secs() / 60
            )),
            End::TooMuchOutput => refuse("the compiler printed too many errors"),
            End::Signaled(_) => refuse(CRASHED),
        };
        fs::remove_dir_all(&folder)?;
        result
    }

    /// Returns compiler flags that turn warnings off and keep local paths out of the programs.
    fn flags(&self) -> OsString {
        let (sysroot, cargo_home) = (&self.toolchain.sysroot, &self.home);
        let mut flags = OsString::from("-Awarnings");
        for (path, name) in [(sysroot, "rust"), (cargo_home, "cargo"), (&self.root, "labs")] {
            flags.push("\u{1f}--remap-path-prefix=");
            flags.push(path);
            flags.push(format!("={name}"));
        }
        flags
    }

    /// Returns the compiler's errors without local paths.
    ///
    /// # Errors
    /// If the build failed, but not because of the submission: for example, the disk is full.
    fn errors(&self, output: &Output, folder: &Path) -> io::Result<Vec<String>> {
        let mut text = String::from_utf8_lossy(&output.stderr).into_owned();
        let is_compiled = text.contains("error: could not compile `");
        if text.contains("No space left on device") || !is_compiled {
            return Err(io::Error::other(format!("the build failed: {}", text.trim())));
        }
        let (sysroot, cargo_home) = (&self.toolchain.sysroot, &self.home);
        let places =
            [(folder, ""), (sysroot, "rust/"), (cargo_home, "cargo/"), (&self.root, "labs/")];
        for (path, name) in places {
            text = text.replace(&format!("{}/", path.display()), name);
        }
        let is_summary = |line: &str| line.starts_with("error: could not compile");
        let lines = text.lines().skip_while(|line| !line.starts_with("error"));
        let mut lines: Vec<String> =
            lines.take_while(|line| !is_summary(line)).map(str::to_string).collect();
        // A crashed compiler prints addresses, which differ each time.
        let has_crashed =
            text.contains("rustc interrupted by") || text.contains("compiler unexpectedly");
        if lines.is_empty() || has_crashed {
            return Ok(vec![CRASHED.into()]);
        }
        while lines.last().is_some_and(|line| line.trim().is_empty()) {
            lines.pop();
        }
        if lines.len() > MAX_LINES {
            let more = lines.len() - MAX_LINES;
            lines.truncate(MAX_LINES);
            lines.push(format!("… and {more} more lines"));
        }
        let is_missing =
            |line: &String| ["`lab::", "`lab`", "provided-lab"].iter().any(|it| line.contains(it));
        if !self.allowed.contains(&Allow::Reference) && lines.iter().any(is_missing) {
            lines.push(
                "note: in the grader, `lab` lacks the reference solution of the lab being graded, and those that the course doesn't give"
                    .into(),
            );
        }
        Ok(lines)
    }

    /// Runs cargo in the sandbox.
    fn cargo(
        &self,
        folder: &Path,
        package: &str,
        jobs: usize,
        time: Duration,
    ) -> io::Result<Output> {
        let limits = Limits { real: time, ..LIMITS };
        let (sysroot, cargo_home) = (&self.toolchain.sysroot, &self.home);
        let home = folder.join("home");
        fs::create_dir_all(&home)?;
        let path = [sysroot.join("bin"), "/usr/local/bin".into(), "/usr/bin".into(), "/bin".into()];
        let mut command = child::limited(&sysroot.join("bin/cargo"), limits);
        command
            .args(["build", "--release", "--offline", "--quiet", "--color", "never", "--package"])
            .arg(package)
            .args(["--jobs", &jobs.to_string()])
            // Cargo reads the settings of all folders above its own.
            .arg("--manifest-path")
            .arg(folder.join("Cargo.toml"))
            .current_dir(folder.ancestors().last().unwrap_or(folder))
            .env_clear()
            .envs(self.preload.iter().map(|library| ("LD_PRELOAD", library)))
            .env("PATH", std::env::join_paths(path).unwrap_or_default())
            .env("CARGO_HOME", cargo_home)
            .env("CARGO_TARGET_DIR", folder.join("target"))
            .env("CARGO_ENCODED_RUSTFLAGS", self.flags())
            .env("HOME", &home)
            .env("TMPDIR", &home);
        let read = self.readable();
        let read: Vec<&Path> = read.iter().map(PathBuf::as_path).collect();
        let write = [folder, Path::new("/dev/null")];
        // A thread can't leave the sandbox again, so the build gets a thread of its own.
        thread::scope(|scope| {
            let build = scope.spawn(move || {
                sandbox::for_build(&read, &write);
                child::communicate(command, &[], limits, MAX_OUTPUT, false)
            });
            build.join().unwrap_or_else(|_| Err(io::Error::other("the build's thread panicked")))
        })
    }
}

/// The error for a submission that is compiled from files outside of its crates.
const FOREIGN_FILES: &str =
    "`#[path]` and `include!` may only name files of the same crate: copy what you need into `src`";

const CRASHED: &str = "the compiler crashed or ran out of memory: simplify very deep or large code";

impl Drop for SandboxedBuild {
    fn drop(&mut self) {
        // If this fails, the next process of the grader removes the folder.
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Removes the folders of processes that have ended.
fn remove_leftovers(shared: &Path) -> io::Result<()> {
    let processes = Path::new("/proc");
    if !processes.join("self").exists() {
        return Ok(()); // This system doesn't list its processes.
    }
    for entry in fs::read_dir(shared)? {
        let entry = entry?;
        let process = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok());
        if process.is_some_and(|it| !processes.join(it.to_string()).exists()) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// Returns a crate and its direct and indirect dependencies in the same submission.
fn with_dependencies(submission: &Submission, lab: Lab) -> Vec<&Crate> {
    let mut wanted = BTreeSet::from([lab]);
    // A crate depends only on earlier ones.
    for it in submission.crates.iter().rev() {
        if wanted.contains(&it.lab) {
            wanted.extend(it.dependencies.iter().filter_map(|name| Lab::of_package(name)));
        }
    }
    submission.crates.iter().filter(|it| wanted.contains(&it.lab)).collect()
}

fn program(folder: &Path, package: &str) -> PathBuf {
    folder.join("target/release").join(format!("{package}{}", std::env::consts::EXE_SUFFIX))
}

/// Returns what the compiler has written in a workspace: the files in `build/PACKAGE/HASH/out`.
fn compiled_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for package in fs::read_dir(folder.join("target/release/build"))? {
        for unit in fs::read_dir(package?.path())? {
            let out = unit?.path().join("out");
            if out.is_dir() {
                for file in fs::read_dir(out)? {
                    files.push(file?.path());
                }
            }
        }
    }
    Ok(files)
}

/// Whether a crate of a submission was compiled from files outside of its folder. The compiler lists the
/// files that it has read.
fn uses_foreign_files(folder: &Path, crates: &[&Crate]) -> io::Result<bool> {
    let mut has_list = false;
    for path in compiled_files(folder)? {
        let Some(name) = path.file_stem().and_then(OsStr::to_str) else { continue };
        let is_of = |it: &&str| name.rsplit_once('-').is_some_and(|(name, _)| name == *it);
        let mut packages = crates.iter().map(|it| it.lab.package());
        let Some(package) = packages.find(is_of) else { continue };
        if path.extension() != Some(OsStr::new("d")) {
            continue;
        }
        has_list = true;
        let own = folder.join(package).canonicalize()?;
        let text = fs::read_to_string(&path)?;
        let files = text.lines().filter(|line| !line.starts_with('#'));
        for file in files.filter_map(|line| line.strip_suffix(':')) {
            let file = folder.join(file.replace("\\ ", " ")).canonicalize()?;
            if !file.starts_with(&own) {
                return Ok(true);
            }
        }
    }
    if !has_list {
        let why = "can't see which files the compiler has read, because this Cargo has another \
                   layout: use Rust 1.100, or update the grader";
        return Err(io::Error::other(why));
    }
    Ok(false)
}

/// Copies a folder. Keeps modification times, because cargo uses them to decide what to compile again.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            copy(&from, &to)?;
        } else {
            fs::copy(&from, &to)?;
            let file = fs::File::options().write(true).open(&to)?;
            file.set_modified(entry.metadata()?.modified()?)?;
        }
    }
    Ok(())
}

/// Returns a note for each file that a missing module would be on a disk that ignores case.
fn name_wrong_case<'a>(errors: &[String], files: impl Iterator<Item = &'a String>) -> Vec<String> {
    let missing = |line: &'_ String| {
        let (_, module) = line.split_once("file not found for module `")?;
        Some(module.split_once('`')?.0.to_string())
    };
    let modules: Vec<String> = errors.iter().filter_map(missing).collect();
    let mut notes = Vec::new();
    for file in files {
        let lower = file.to_lowercase();
        for module in &modules {
            let ends = [format!("/{module}.rs"), format!("/{module}/mod.rs")];
            if ends.iter().any(|end| lower.ends_with(&end.to_lowercase()) && !file.ends_with(end)) {
                notes.push(format!(
                    "note: rename `{file}`: for the grader, its capitals must be those of \
                     `mod {module};`"
                ));
            }
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_module_gets_a_note_if_only_its_capitals_are_wrong() {
        let errors = ["error[E0583]: file not found for module `group`".to_string()];
        let notes = |file: &str| name_wrong_case(&errors, [file.to_string()].iter()).concat();
        assert!(notes("src/Group.rs").contains("rename `src/Group.rs`"));
        assert!(notes("src/GROUP/mod.rs").contains("`mod group;`"));
        assert_eq!(notes("src/Groups.rs") + &notes("src/other/group.rs"), "");
    }
}
