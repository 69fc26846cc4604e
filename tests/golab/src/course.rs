//! Recognises a course repository: its year, its packages, and which labs are written.

use std::fs;
use std::path::{Path, PathBuf};

/// A part of the course with a program of its own, so that an error in one doesn't stop the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lab {
    Raft,
    Kv,
    Controller,
    Shards,
}

impl Lab {
    pub const ALL: [Self; 4] = [Self::Raft, Self::Kv, Self::Controller, Self::Shards];

    /// Returns the lab of a part in the default numbering.
    pub fn of_part(part: &str) -> Self {
        match part {
            "3a" | "3b" | "3x" => Self::Kv,
            "4a" | "4ax" => Self::Controller,
            "4b" | "4x" => Self::Shards,
            _ => Self::Raft,
        }
    }
}

#[derive(Clone, Debug)]
pub struct Course {
    /// The folder with the packages, usually `src`.
    pub sources: PathBuf,
    /// The first year whose tests are those of this repository, as far as that matters.
    pub year: u16,
    /// What the import of a package has before its name, such as `6.5840/` or `../`.
    pub import_prefix: String,
    /// Whether the tests call `CondInstallSnapshot`. Some students have put that into later years.
    pub has_conditional_install: bool,
}

impl Course {
    /// Looks for the packages in a folder, in its `src`, and in the folders above it.
    pub fn find(folder: &Path) -> Result<Self, String> {
        let has_raft = |it: &PathBuf| {
            ["raft", "raft1"].iter().any(|raft| it.join(raft).join("raft.go").is_file())
        };
        let mut candidates = folder.ancestors().flat_map(|it| [it.to_path_buf(), it.join("src")]);
        let Some(sources) = candidates.find(has_raft) else {
            return Err(format!(
                "{} has neither src/raft/raft.go nor src/raft1/raft.go; start golab in the folder \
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
        let config =
            without_comments(&read_source(&sources.join("raft/config.go")).unwrap_or_default());
        let year = year_of(&sources, &config);
        let raft = read_package(&sources.join(if year < 2025 { "raft" } else { "raft1" }));
        let Some(import_prefix) = import_prefix(&raft) else {
            return Err(unknown("has a Raft that doesn't import labrpc"));
        };
        // Without the tests, only the solution can tell.
        let caller = if config.is_empty() && year < 2025 { &raft } else { &config };
        let has_conditional_install = caller.contains("CondInstallSnapshot(");
        Ok(Self { sources, year, import_prefix, has_conditional_install })
    }

    /// Returns the folder of a lab's package.
    pub fn package(&self, lab: Lab) -> &'static str {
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
    pub fn persister_package(&self) -> &'static str {
        if self.year >= 2025 { "tester1" } else { "raft" }
    }

    /// Returns why a lab can't be tested, if it can't.
    pub fn obstacle(&self, lab: Lab) -> Option<String> {
        if self.year >= 2025 && lab != Lab::Raft {
            return Some("of the labs since 2025, golab tests only Raft".to_string());
        }
        let package = self.package(lab);
        let handler = match lab {
            Lab::Raft => "RequestVote",
            Lab::Kv | Lab::Shards => "Get",
            Lab::Controller => "Join",
        };
        let source = read_package(&self.sources.join(package));
        // A solution may have other handlers, and leave that of the skeleton empty.
        let is_called = source.contains(&format!(".{handler}\"")) || !source.contains(".Call(");
        if source.is_empty() {
            Some(format!("there is no package {package}"))
        } else if is_called && are_empty(&source, handler) == Some(true) {
            Some(format!("{package} isn't written yet: its handler {handler} is empty"))
        } else {
            None
        }
    }

    /// Returns why Raft's snapshots can't be tested, if they can't.
    pub fn obstacle_to_snapshots(&self) -> Option<&'static str> {
        if self.year == 2020 {
            return Some("the course of 2020 has no tests of Raft's snapshots");
        }
        let source = read_package(&self.sources.join(self.package(Lab::Raft)));
        let is_written = are_empty(&source, "Snapshot") == Some(false);
        (!is_written).then_some("Raft's snapshots aren't written yet: Snapshot is empty or missing")
    }
}

/// `config` is the code of the Raft tests' `config.go`.
fn year_of(sources: &Path, config: &str) -> u16 {
    let has_new_name =
        |file: &PathBuf| read_source(file).is_ok_and(|it| it.contains("TestInitialElection3A"));
    let is_lab_3 = go_files(&sources.join("raft")).iter().any(has_new_name);
    if sources.join("raft1/raft.go").is_file() {
        2025
    } else if is_lab_3 {
        2024
    } else if config.contains(".CondInstallSnapshot(") {
        if config.contains("ingestSnap") { 2022 } else { 2021 }
    } else if config.contains("applierSnap")
        || config.is_empty() && !sources.join("shardmaster").is_dir()
    {
        2023
    } else {
        2020
    }
}

/// Returns the files in a folder that Go doesn't ignore, in alphabetical order.
pub fn go_files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|it| it == "go"));
    files.retain(|file| {
        !file.file_name().unwrap_or_default().to_string_lossy().starts_with(['_', '.'])
    });
    files.sort();
    files
}

/// Reads a file. Comments may be in any encoding.
pub fn read_source(file: &Path) -> Result<String, String> {
    let bytes = fs::read(file).map_err(|it| format!("cannot read {}: {it}", file.display()))?;
    Ok(String::from_utf8_lossy(&bytes).replace("\r\n", "\n"))
}

/// Returns the code of a package, without its tests and its comments.
pub fn read_package(folder: &Path) -> String {
    let mut source = String::new();
    for file in go_files(folder) {
        if !file.to_string_lossy().ends_with("_test.go") {
            source += &without_comments(&read_source(&file).unwrap_or_default());
        }
    }
    source
}

pub fn without_comments(source: &str) -> String {
    let (mut code, mut rest) = (String::new(), source);
    while let Some(first) = rest.chars().next() {
        if rest.starts_with("//") || rest.starts_with("/*") {
            let end = if rest.starts_with("//") { "\n" } else { "*/" };
            rest = rest[2..].split_once(end).map_or("", |(_, after)| after);
            code.push('\n');
        } else {
            let is_quote = matches!(first, '"' | '\'' | '`');
            let length = if is_quote { literal_length(rest.as_bytes()) } else { first.len_utf8() };
            code += &rest[..length];
            rest = &rest[length..];
        }
    }
    code
}

/// Returns the length of the string or character at the start, with its quotes.
fn literal_length(source: &[u8]) -> usize {
    let (quote, mut at) = (source[0], 1);
    while at < source.len() && source[at] != quote {
        at += if source[at] == b'\\' && quote != b'`' { 2 } else { 1 };
    }
    source.len().min(at + 1)
}

fn import_prefix(source: &str) -> Option<String> {
    let (before, _) = source.split_once("labrpc\"")?;
    Some(before.rsplit_once('"')?.1.to_string())
}

/// Returns whether each method with this name has an empty body, except for that of the clerk.
/// Returns `None` if there is none.
fn are_empty(source: &str, name: &str) -> Option<bool> {
    let source = source.replace("interface{}", "any").replace("struct{}", "any");
    let is_empty = |method: &str| {
        let (receiver, signature) = method.split_once(')')?;
        if receiver.ends_with("Clerk") {
            return None;
        }
        let (_, body) =
            signature.trim_start().strip_prefix(name)?.strip_prefix('(')?.split_once('{')?;
        Some(body.trim_start().starts_with('}'))
    };
    source.split("\nfunc (").skip(1).filter_map(is_empty).reduce(|all, it| all && it)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_method_without_code_is_unwritten() {
        let empty = "\nfunc (kv *KV) Get(args *A, reply *R) {\n\t// To do. /*\n}\n";
        let other = "\nfunc (c *cache) Get(key string) interface{} { return nil }\n";
        let check = |source: &str| are_empty(&without_comments(source), "Get");
        assert_eq!(check(empty), Some(true));
        assert_eq!(check(other), Some(false));
        assert_eq!(check(&format!("{empty}{other}")), Some(false));
        assert_eq!(check(&format!("/*{empty}*/")), None);
        for literal in [r#""logs/*.log""#, r#""\"/*é""#, r#"'"'"#, r"`\`"] {
            assert_eq!(check(&format!("const c = {literal}{empty}")), Some(true), "{literal}");
        }
    }
}
