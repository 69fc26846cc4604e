//! Reads a crate's manifest: its lab and its dependencies.
//!
//! The grader compiles the crate with a manifest of its own. It ignores profiles, features, lints and
//! dev-dependencies. Settings that would change the result are refused.

use super::AnyCrate;
use super::tree::{Tree, is_source};
use crate::lab::AnyLab;
use crate::sandboxed_build::PACKAGES;
use std::collections::{BTreeMap, BTreeSet};
use toml::{Table, Value};

/// A lab's package.
pub struct Found<'a> {
    /// The path of the manifest.
    pub file: &'a str,
    pub lab: AnyLab,
    pub manifest: Table,
}

/// Parses a manifest. Returns it with the name of its package, or `None` if it only describes a workspace.
pub fn parse(file: &str, text: &[u8]) -> Result<Option<(String, Table)>, String> {
    let text = str::from_utf8(text).map_err(|_| format!("`{file}` isn't UTF-8"))?;
    let manifest: Table =
        text.parse().map_err(|error| format!("`{file}` isn't a valid manifest: {error}"))?;
    let name = manifest.get("package").and_then(|it| it.get("name")).and_then(Value::as_str);
    Ok(name.map(str::to_string).map(|name| (name, manifest)))
}

/// Returns the manifest for the files of a folder `src`, if they implement the trait of a lab. If
/// they are the submission's only crate, it is enough that they name the trait.
pub fn for_sources(files: &[(String, Vec<u8>)], is_only_crate: bool) -> Option<String> {
    use AnyLab::{Lab2, Lab3, Lab4A, Lab4B, Moves, Once, Rsm, Versions};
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
    let earlier = AnyLab::all().filter(|it| *it < lab).map(AnyLab::package).filter(is_used);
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
pub fn code_of(source: &str) -> String {
    let lines = source
        .trim_start_matches('\u{feff}')
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    lines.flat_map(str::split_whitespace).flat_map(|word| [word, " "]).collect()
}

impl Found<'_> {
    /// Reads the crate. `labs` are all labs of the submission.
    pub fn read(&self, tree: &Tree, labs: &BTreeSet<AnyLab>) -> Result<AnyCrate, Vec<String>> {
        let mut errors = self.unsupported(tree);
        let dependencies = self.dependencies(labs, &mut errors);
        let files = self.sources(tree, &mut errors);
        if errors.is_empty() {
            Ok(AnyCrate { lab: self.lab, files, dependencies, is_skeleton: false })
        } else {
            let lines = errors.into_iter().map(|what| format!("`{}`: {what}", self.file));
            Err(lines.collect())
        }
    }

    /// Returns whether the manifest names a lab as a dependency.
    pub fn depends_on(&self, lab: AnyLab) -> bool {
        self.manifest.get("dependencies").is_some_and(|it| it.get(lab.package()).is_some())
    }

    /// Returns the folder of the crate: empty, or with a `/` at the end.
    pub fn folder(&self) -> &str {
        self.file.strip_suffix("Cargo.toml").unwrap_or_default()
    }

    /// Returns errors about settings that the grader doesn't support.
    fn unsupported(&self, tree: &Tree) -> Vec<String> {
        let mut errors = Vec::new();
        let mut refuse = |why: &str| errors.push(why.to_string());
        let at = |table: &str, key: &str| self.manifest.get(table).and_then(|it| it.get(key));
        let has_script = tree.has(&format!("{}build.rs", self.folder()));
        if at("package", "build").map_or(has_script, |it| it.as_bool() != Some(false)) {
            refuse("the grader runs no build scripts: remove yours");
        }
        if ["proc-macro", "proc_macro"].iter().any(|key| at("lib", key).is_some()) {
            refuse("a lab can't be a procedural macro: remove `proc-macro`");
        }
        let (package, path) = (self.lab.package(), at("lib", "path").and_then(Value::as_str));
        if path.is_some_and(|path| path != "src/lib.rs") {
            refuse("the grader compiles `src/lib.rs`: remove `path` from `[lib]`");
        }
        if at("lib", "name").and_then(Value::as_str).is_some_and(|name| name != package) {
            refuse(&format!("the library must be named `{package}`: remove `name` from `[lib]`"));
        }
        for table in ["patch", "replace"] {
            if self.manifest.contains_key(table) {
                refuse(&format!("the grader can't replace packages: remove `[{table}]`"));
            }
        }
        if self.manifest.contains_key("target") {
            refuse("the grader ignores `[target]`: move its dependencies to `[dependencies]`");
        }
        if tree.below(&format!("{}.cargo/", self.folder())).next().is_some() {
            refuse("the grader uses its own settings: remove the folder `.cargo`");
        }
        errors
    }

    fn dependencies(&self, labs: &BTreeSet<AnyLab>, errors: &mut Vec<String>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        let table = self.manifest.get("dependencies").and_then(Value::as_table);
        for (name, how) in table.into_iter().flatten() {
            let package = how.get("package").and_then(Value::as_str).unwrap_or(name);
            let lab = AnyLab::of_package(name);
            if package != name {
                errors.push(format!(
                    "renamed dependencies aren't supported: use `{package}` instead of `{name}`"
                ));
            } else if lab.is_some_and(|it| !labs.contains(&it)) {
                // The dependencies of sources without a manifest are only guessed.
                if how.get("optional").is_none() {
                    errors.push(format!(
                        "it depends on `{name}`, which is missing in the submission"
                    ));
                }
            } else if lab.is_some_and(|it| it >= self.lab) {
                errors.push(format!("a lab can only depend on earlier labs, not on `{name}`"));
            } else if self.lab == AnyLab::Moves && lab == Some(AnyLab::Lab4B) {
                errors.push(
                    "`moves` can't depend on `lab4b`, which sees parts of its solution".into(),
                );
            } else if lab.is_some() || name == "serde" || PACKAGES.contains(&name.as_str()) {
                names.insert(name.clone());
            } else {
                errors.push(format!(
                    "the grader doesn't have the dependency `{name}`: use only serde, {} and earlier labs",
                    PACKAGES.join(", ")
                ));
            }
        }
        names
    }

    /// Returns the library's sources, without those of programs.
    pub fn sources(&self, tree: &Tree, errors: &mut Vec<String>) -> BTreeMap<String, String> {
        let mut files = BTreeMap::new();
        for (name, bytes) in tree.below(self.folder()) {
            let is_source = name.starts_with("src/") && is_source(name);
            if !is_source || name == "src/main.rs" || name.starts_with("src/bin/") {
                continue;
            }
            match str::from_utf8(bytes) {
                Ok(text) => drop(files.insert(name.to_string(), text.to_string())),
                Err(_) => errors.push(format!("`{name}` isn't UTF-8")),
            }
        }
        if !files.contains_key("src/lib.rs") {
            errors.push("`src/lib.rs` is missing in the same folder".to_string());
        }
        // In an archive, unlike on a disk, a file and a folder can have the same path.
        for name in files.keys() {
            let mut folders = name.match_indices('/').map(|(at, _)| &name[..at]);
            if let Some(both) = folders.find(|folder| files.contains_key(*folder)) {
                errors.push(format!("`{both}` is both a file and a folder"));
            }
        }
        files
    }
}
