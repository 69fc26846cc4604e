//! Reads a submission: the labs' crates, in a folder or an archive.
//!
//! The grader uses only the source files of the crates' libraries, and the names and dependencies in
//! their manifests. It reads these files into memory, within limits. Nothing is unpacked onto the
//! disk, and links aren't followed.

mod archive;
mod manifest;
mod tree;

#[cfg(test)]
mod tests;

pub use crate::numbered::{Crate, Submission};

use crate::lab::AnyLab;
use labrpc::Fingerprint;
use manifest::Found;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::Path;
use tree::Tree;

/// A [`Submission`] with any labs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AnySubmission {
    pub name: String,
    pub crates: Vec<AnyCrate>,
}

/// A [`Crate`] of any lab.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AnyCrate {
    pub lab: AnyLab,
    pub files: BTreeMap<String, String>,
    pub dependencies: BTreeSet<String>,
}

impl AnySubmission {
    /// Reads a folder, a `.zip`, a `.tar` or a `.tar.gz`. The crates can be in subfolders.
    ///
    /// # Errors
    /// If the submission can't be read, is too large, contains no lab or the same lab
    /// twice, or needs something that the grader doesn't support. The error is a list of lines for the
    /// student.
    pub fn read(path: &Path) -> Result<Self, Vec<String>> {
        Self::of(name_of(path), &files_of(path).map_err(|why| vec![why])?)
    }

    fn of(name: String, tree: &Tree) -> Result<Self, Vec<String>> {
        let mut found: BTreeMap<AnyLab, Vec<Found<'_>>> = BTreeMap::new();
        let (mut others, mut errors) = (Vec::new(), Vec::new());
        for (file, text) in tree.manifests() {
            match manifest::parse(file, text) {
                Ok(Some((package, manifest))) => match AnyLab::of_package(&package) {
                    Some(lab) => found.entry(lab).or_default().push(Found { file, lab, manifest }),
                    None => others.push(format!("`{package}`")),
                },
                Ok(None) => {}
                Err(why) => errors.push(why),
            }
        }
        let labs: BTreeSet<AnyLab> = found.keys().copied().collect();
        let mut crates = Vec::new();
        for (lab, places) in found {
            let [one] = &places[..] else {
                let places: Vec<_> = places.iter().map(|it| format!("`{}`", it.file)).collect();
                let (package, places) = (lab.package(), places.join(", "));
                errors
                    .push(format!("`{package}` occurs more than once: keep only one of {places}"));
                continue;
            };
            match one.read(tree, &labs) {
                Ok(it) => crates.push(it),
                Err(lines) => errors.extend(lines),
            }
        }
        if crates.is_empty() && errors.is_empty() {
            errors.push(nothing_found(&others));
        }
        if errors.is_empty() { Ok(Self { name, crates }) } else { Err(errors) }
    }

    /// Returns a hash of the contents, independent of the submission's name and format.
    pub fn digest(&self) -> u64 {
        let mut digest = Fingerprint::default();
        digest.word(self.crates.len() as u64);
        for it in &self.crates {
            digest.bytes(it.lab.package().as_bytes());
            digest.word(it.files.len() as u64);
            for (name, text) in &it.files {
                digest.bytes(name.as_bytes());
                digest.bytes(text.as_bytes());
            }
            digest.word(it.dependencies.len() as u64);
            for name in &it.dependencies {
                digest.bytes(name.as_bytes());
            }
        }
        digest.value()
    }
}

/// Returns the name of the submission at a path, even if it can't be read.
pub fn name_of(path: &Path) -> String {
    let whole = fs::canonicalize(path).unwrap_or_default();
    // A link keeps its own name. `.` has no name, so it gets the name of the folder.
    let name = path.file_name().or(whole.file_name()).unwrap_or_default();
    let name = name.to_string_lossy();
    match archive::Format::of(&name).filter(|_| !path.is_dir()) {
        Some((_, stem)) => stem.to_string(),
        None => name.into_owned(),
    }
}

fn files_of(path: &Path) -> Result<Tree, String> {
    let unreadable = |error| format!("can't read `{}`: {error}", path.display());
    let metadata = fs::metadata(path).map_err(unreadable)?;
    if metadata.is_dir() {
        return Tree::of_folder(path);
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    match archive::Format::of(&name).filter(|_| metadata.is_file()) {
        Some((format, _)) => archive::read(path, format),
        None => Err(format!("`{name}` isn't a folder, .zip, .tar, .tar.gz or .tgz")),
    }
}

fn nothing_found(others: &[String]) -> String {
    let mut text = format!(
        "no lab found: a Cargo.toml, at most {} folders deep, must contain a package named `lab2`, `lab3`, \
         `lab4a`, `lab4b`, `once`, `versions`, `rsm` or `moves`",
        tree::DEPTH,
    );
    if !others.is_empty() {
        let _ = write!(text, "; found only {}", others.join(", "));
    }
    text
}
