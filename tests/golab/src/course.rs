//! Recognises a course repository: its year, its packages, and which labs are written.

use crate::syntax::{self, File, go_files};
use crate::toolchain::Toolchain;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// What the paths of the tester's files begin with, in any year. Its other files are the tests.
pub(crate) const TESTER: &[&str] = &[
    "labgob/",
    "labrpc/",
    "main/",
    // Until 2024.
    "kvraft/config.go",
    "kvsrv/config.go",
    "models/",
    "porcupine/",
    "raft/config.go",
    "raft/persister.go",
    "shardctrler/config.go",
    "shardkv/config.go",
    "shardmaster/config.go",
    // Since 2025.
    "kvraft1/rsm/proxy.go",
    "kvraft1/rsm/server.go",
    "kvraft1/rsm/test.go",
    "kvraft1/test.go",
    "kvsrv1/test.go",
    "kvtest1/",
    "models1/",
    "raft1/proxy.go",
    "raft1/server.go",
    "raft1/test.go",
    "raftapi/",
    "shardkv1/shardcfg/",
    "shardkv1/test.go",
    "tester1/",
];

pub(crate) fn is_test(path: &Path) -> bool {
    path.as_os_str().as_encoded_bytes().ends_with(b"_test.go")
}

pub(crate) fn is_tester(path: &Path) -> bool {
    is_test(path) || TESTER.iter().any(|it| path.starts_with(it))
}

/// What a user can choose, where golab would go by the repository.
#[derive(Clone, Debug, Default)]
pub(crate) struct Choices {
    pub year: Option<u16>,
    /// Another repository, whose tests and tester replace those of this one.
    pub tests: Option<PathBuf>,
}

/// A part of the course with a program of its own, so that an error in one doesn't stop the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lab {
    Raft,
    Kv,
    Controller,
    Shards,
}

impl Lab {
    pub(crate) const ALL: [Self; 4] = [Self::Raft, Self::Kv, Self::Controller, Self::Shards];

    /// Returns the lab of a part in the default numbering.
    pub(crate) fn of_part(part: &str) -> Self {
        match part {
            "3a" | "3b" | "3x" => Self::Kv,
            "4a" | "4ax" => Self::Controller,
            "4b" | "4x" => Self::Shards,
            _ => Self::Raft,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Course {
    /// The folder with the packages, usually `src`.
    pub sources: PathBuf,
    /// The first year whose tests are those of this repository, as far as that matters.
    pub year: u16,
    /// What the import of a package has before its name, such as `6.5840/` or `../`.
    pub import_prefix: String,
    /// Whether the tests call `CondInstallSnapshot`. Some students have put that into later years.
    pub has_conditional_install: bool,
    /// The files of all packages, without tests, by their paths in `sources`.
    pub files: BTreeMap<PathBuf, File>,
    pub tests: BTreeMap<PathBuf, File>,
    /// The repository's own tests and tester, if those of [another](Choices::tests) are used.
    pub replaced: Vec<PathBuf>,
}

impl Course {
    /// Looks for the packages in a folder, in its `src`, and in the folders above it.
    pub(crate) fn find(folder: &Path, scratch: &Path, choices: &Choices) -> Result<Self, String> {
        let mut candidates = folder.ancestors().flat_map(|it| [it.to_path_buf(), it.join("src")]);
        let has_raft = |it: &PathBuf| has_package(it, "raft") || has_package(it, "raft1");
        let Some(sources) = candidates.find(has_raft) else {
            return Err(format!(
                "{} has no Go files in src/raft or src/raft1; start golab in the folder \
                 of your 6.824 or 6.5840 repository",
                folder.display()
            ));
        };
        let unknown = |what: &str| {
            format!("{} {what}; golab knows the layouts of 2020 to 2026", sources.display())
        };
        for package in ["labrpc", "labgob"] {
            if !sources.join(package).is_dir() {
                return Err(unknown(&format!("has no package {package}")));
            }
        }
        Toolchain::find(&sources)?;
        let mut texts = syntax::read_all(&sources);
        let mut replaced = Vec::new();
        if let Some(tests) = &choices.tests {
            replaced.extend(texts.keys().filter(|it| is_tester(it)).cloned());
            texts.retain(|path, _| !is_tester(path));
            texts.extend(tester_in(tests)?);
        }
        let all = syntax::parse(texts, scratch)?;
        let year = choices.year.unwrap_or_else(|| year_of(&sources, &all));
        let (tests, files): (_, BTreeMap<_, _>) = all.into_iter().partition(|it| is_test(&it.0));
        let package = if year < 2025 { "raft" } else { "raft1" };
        if !has_package(&sources, package) {
            return Err(format!("{} has no package {package}, as in {year}", sources.display()));
        }
        let config = files.get(Path::new("raft/config.go"));
        let raft = files_in(&files, package);
        let mut imports = raft.iter().flat_map(|it| &it.imports);
        let Some(import_prefix) = imports.find_map(|it| it.strip_suffix("labrpc")) else {
            let error = raft.iter().find_map(|it| it.error.clone());
            return Err(error.unwrap_or_else(|| unknown("has a Raft that doesn't import labrpc")));
        };
        let import_prefix = import_prefix.to_string();
        let has_name = |file: &File| file.names.contains("CondInstallSnapshot");
        let has_conditional_install = match config {
            Some(config) => has_name(config),
            // Without the tests, only the solution can tell.
            None => year < 2025 && raft.into_iter().any(has_name),
        };
        Ok(Self { sources, year, import_prefix, has_conditional_install, files, tests, replaced })
    }

    /// Returns the folder of a lab's package.
    pub(crate) fn package(&self, lab: Lab) -> &'static str {
        match lab {
            Lab::Raft if self.year >= 2025 => "raft1",
            Lab::Raft => "raft",
            Lab::Kv => "kvraft",
            Lab::Controller if self.sources.join("shardctrler").is_dir() => "shardctrler",
            Lab::Controller if self.year == 2020 => "shardmaster",
            Lab::Controller => "shardctrler",
            Lab::Shards => "shardkv",
        }
    }

    /// Returns the folder of the package with the `Persister`.
    pub(crate) fn persister_package(&self) -> &'static str {
        if self.year >= 2025 { "tester1" } else { "raft" }
    }

    /// Returns why a lab can't be tested, if it can't.
    pub(crate) fn obstacle(&self, lab: Lab) -> Option<String> {
        if self.year >= 2025 && lab != Lab::Raft {
            return Some("of the labs since 2025, `golab run` tests only Raft".to_string());
        }
        let package = self.package(lab);
        let handler = match lab {
            Lab::Raft => "RequestVote",
            Lab::Kv | Lab::Shards => "Get",
            Lab::Controller => "Join",
        };
        let files = files_in(&self.files, package);
        // A solution may have other handlers, and leave that of the skeleton empty.
        let suffix = format!(".{handler}");
        let is_called = files.iter().flat_map(|it| &it.strings).any(|it| it.ends_with(&suffix))
            || !files.iter().any(|it| it.calls.contains("Call"));
        if files.is_empty() {
            Some(format!("there is no package {package}"))
        } else if is_called && !is_broken(&files) && are_empty(&files, handler) == Some(true) {
            Some(format!("{package} isn't written yet: its handler {handler} is empty"))
        } else {
            None
        }
    }

    /// Returns why Raft's snapshots can't be tested, if they can't.
    pub(crate) fn obstacle_to_snapshots(&self) -> Option<&'static str> {
        if self.year == 2020 {
            return Some("the course of 2020 has no tests of Raft's snapshots");
        }
        let files = files_in(&self.files, self.package(Lab::Raft));
        let is_written = is_broken(&files) || are_empty(&files, "Snapshot") == Some(false);
        (!is_written).then_some("Raft's snapshots aren't written yet: Snapshot is empty or missing")
    }
}

/// Returns the files of the package in a folder.
pub(crate) fn files_in(files: &BTreeMap<PathBuf, File>, folder: impl AsRef<Path>) -> Vec<&File> {
    let is_inside = |path: &Path| path.parent() == Some(folder.as_ref());
    files.iter().filter(|(path, _)| is_inside(path)).map(|(_, file)| file).collect()
}

fn has_package(sources: &Path, package: &str) -> bool {
    !go_files(&sources.join(package)).is_empty()
}

/// Reads the tests and the tester of a repository, or of its `src`.
fn tester_in(folder: &Path) -> Result<BTreeMap<PathBuf, String>, String> {
    let sources = if folder.join("src").is_dir() { folder.join("src") } else { folder.into() };
    let mut texts = syntax::read_all(&sources);
    texts.retain(|path, _| is_tester(path));
    if !texts.keys().any(|it| is_test(it)) || !texts.contains_key(Path::new("labrpc/labrpc.go")) {
        return Err(format!(
            "{} has no tests, or no src/labrpc; name a whole copy of the course's repository",
            folder.display()
        ));
    }
    Ok(texts)
}

fn year_of(sources: &Path, files: &BTreeMap<PathBuf, File>) -> u16 {
    let config = files.get(Path::new("raft/config.go"));
    let config_has = |name: &str| config.is_some_and(|it| it.names.contains(name));
    if has_package(sources, "raft1") {
        let has_daemons =
            files_in(files, "tester1").iter().any(|it| it.names.contains("InitDaemon"));
        if has_daemons { 2026 } else { 2025 }
    } else if files_in(files, "raft").iter().any(|it| it.names.contains("TestInitialElection3A")) {
        2024
    } else if config.is_some_and(|it| it.calls.contains("CondInstallSnapshot")) {
        if config_has("ingestSnap") { 2022 } else { 2021 }
    } else if config_has("applierSnap") || config.is_none() && !sources.join("shardmaster").is_dir()
    {
        2023
    } else {
        2020
    }
}

/// Returns whether each method with this name has an empty body, except for that of the clerk.
/// Returns `None` if there is none.
fn are_empty(package: &[&File], name: &str) -> Option<bool> {
    let methods = package.iter().flat_map(|it| &it.methods);
    let named = methods.filter(|it| it.name == name && !it.receiver.ends_with("Clerk"));
    named.map(|it| it.is_empty).reduce(|all, it| all && it)
}

/// A syntax error can hide methods. Such a package counts as written, so that Go reports the error.
fn is_broken(package: &[&File]) -> bool {
    package.iter().any(|it| it.error.is_some())
}
