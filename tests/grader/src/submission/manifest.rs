//! Reads a crate's manifest: its lab and its dependencies.
//!
//! The grader compiles the crate with a manifest of its own. It ignores profiles, features, lints and
//! dev-dependencies. Settings that would change the result are refused.

use super::Crate;
use super::tree::Tree;
use crate::lab::Lab;
use admission::Package;
use std::collections::BTreeSet;
use toml::{Table, Value};

/// A lab's package.
pub(crate) struct Found<'a> {
    /// The path of the manifest.
    pub file: &'a str,
    pub lab: Lab,
    pub manifest: Table,
}

/// Parses a manifest. Returns it with the name of its package, or `None` if it only describes a workspace.
pub(crate) fn parse(file: &str, text: &[u8]) -> Result<Option<(String, Table)>, String> {
    let text = str::from_utf8(text).map_err(|_| format!("`{file}` isn't UTF-8"))?;
    let manifest: Table =
        text.parse().map_err(|error| format!("`{file}` isn't a valid manifest: {error}"))?;
    let name = manifest.get("package").and_then(|it| it.get("name")).and_then(Value::as_str);
    Ok(name.map(str::to_string).map(|name| (name, manifest)))
}

/// Returns the manifest for the files of a folder `src`, if they implement the trait of a lab. If
/// they are the submission's only crate, it is enough that they name the trait.
pub(crate) fn for_sources(files: &[(String, Vec<u8>)], is_only_crate: bool) -> Option<String> {
    use Lab::{Lab2, Lab3, Lab4A, Lab4B, Moves, Once, Rsm, Versions};
    let code: String =
        files.iter().map(|(_, bytes)| code_of(&String::from_utf8_lossy(bytes))).collect();
    // A later lab may have a copy of an earlier one.
    let traits = [
        (Moves, "MovesLab"),
        (Lab4B, "Lab4B"),
        (Lab4A, "Lab4A"),
        (Rsm, "RsmLab"),
        (Lab3, "Lab3"),
        (Lab2, "Consensus"),
        (Versions, "VersionsLab"),
        (Once, "OnceLab"),
    ];
    let mut found = traits.into_iter().find(|(_, name)| code.contains(&format!("{name} for ")));
    if found.is_none() && is_only_crate {
        found = traits.into_iter().find(|(_, name)| code.contains(name));
    }
    let (lab, _) = found?;
    let is_used = |package: &&str| {
        let is_own_module = code.contains(&format!("mod {package};"));
        let is_in_path = |it: char| it == ':' || it == '_' || it.is_alphanumeric();
        let path = format!("{package}::");
        !is_own_module && code.match_indices(&path).any(|(at, _)| !code[..at].ends_with(is_in_path))
    };
    let earlier = Lab::all().filter(|it| *it < lab).map(Lab::package).filter(is_used);
    let dependencies: Vec<_> = earlier
        .chain(["lab", "serde"])
        .map(|it| format!("{it} = {{ optional = true }}\n"))
        .collect();
    Some(format!(
        "[package]\nname = '{}'\n[dependencies]\n{}",
        lab.package(),
        dependencies.concat()
    ))
}

/// Returns the words of a source, without the lines that are comments.
pub(crate) fn code_of(source: &str) -> String {
    let lines = source
        .trim_start_matches('\u{feff}')
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    lines.flat_map(str::split_whitespace).flat_map(|word| [word, " "]).collect()
}

impl Found<'_> {
    /// Reads the crate. `labs` are all labs of the submission.
    pub(crate) fn read(&self, tree: &Tree, labs: &BTreeSet<Lab>) -> Result<Crate, Vec<String>> {
        let package = self.package(tree);
        let labs: Vec<&str> = labs.iter().map(|it| it.package()).collect();
        let mut errors = package.unsupported();
        let dependencies = package.dependencies(&labs, &mut errors);
        let files = package.sources(&mut errors);
        if errors.is_empty() {
            Ok(Crate { lab: self.lab, files, dependencies, is_skeleton: false })
        } else {
            let lines = errors.into_iter().map(|what| format!("`{}`: {what}", self.file));
            Err(lines.collect())
        }
    }

    /// Returns whether the manifest names a lab as a dependency.
    pub(crate) fn depends_on(&self, lab: Lab) -> bool {
        self.manifest.get("dependencies").is_some_and(|it| it.get(lab.package()).is_some())
    }

    /// Returns the folder of the crate: empty, or with a `/` at the end.
    pub(crate) fn folder(&self) -> &str {
        self.file.strip_suffix("Cargo.toml").unwrap_or_default()
    }

    pub(crate) fn package<'a>(&'a self, tree: &'a Tree) -> Package<'a> {
        Package {
            name: self.lab.package(),
            manifest: &self.manifest,
            files: tree.below(self.folder()).collect(),
        }
    }
}
