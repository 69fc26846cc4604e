//! Reads a submission: the labs' crates, in a folder or an archive.
//!
//! The grader uses only the source files of the crates' libraries, and the names and dependencies in
//! their manifests. It reads these files into memory, within limits. Nothing is unpacked onto the
//! disk, and links aren't followed.

mod archive;
pub(crate) mod class;
mod manifest;
mod source;
mod tree;
mod versions;

#[cfg(test)]
mod tests;

pub(crate) use archive::Format;
pub(crate) use manifest::code_of;
pub(crate) use source::Source;

use crate::lab::Lab;
use crate::parts::Parts;
use labrpc::Fingerprint;
use manifest::Found;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::Path;
use tree::Tree;

/// What a student has handed in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submission {
    /// The name of the folder, or of the archive without its extension.
    pub name: String,
    /// In the order of the labs. There is at least one, and no lab occurs twice.
    pub crates: Vec<Crate>,
    /// Sentences that say which of several versions is graded.
    pub remarks: Vec<String>,
}

/// A lab's crate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crate {
    /// The lab.
    pub lab: Lab,
    /// The library's source files by path, such as `src/log/mod.rs`.
    pub files: BTreeMap<String, String>,
    /// Packages of this workspace, `serde`, or earlier labs of the same submission.
    pub dependencies: BTreeSet<String>,
    /// Whether the student hasn't begun it. It isn't graded, but a later lab depends on it.
    pub is_skeleton: bool,
}

/// Which labs of a submission count. The default is all.
#[derive(Default)]
pub(crate) struct Selection {
    parts: Parts,
    /// The [`code`] of each form of each skeleton.
    skeletons: BTreeSet<Vec<String>>,
}

impl Selection {
    /// Selects the labs with these parts, unless they are as a hand-out of the repository in `root` has them.
    pub(crate) fn new(root: &Path, parts: Parts) -> Result<Self, String> {
        let mut skeletons = BTreeSet::new();
        for lab in Lab::all() {
            for given in [&[][..], &["lab2"], &handout::solutions()] {
                let files = handout::skeleton(root, lab.package(), |it| given.contains(&it))?;
                let sources = files
                    .iter()
                    .filter(|(name, _)| name.starts_with("src/") && *name != "src/main.rs");
                skeletons
                    .insert(code(sources.map(|(_, it)| str::from_utf8(it).unwrap_or_default())));
            }
        }
        Ok(Self { parts, skeletons })
    }
}

/// Returns what sources have in common if they differ only in comments and spaces.
fn code<'a>(sources: impl Iterator<Item = &'a str>) -> Vec<String> {
    sources.map(|it| code_of(it).replace([' ', ','], "")).collect()
}

/// Drops the copies beside a folder that has the lab's name, such as `lab3 - Copy` beside `lab3`.
/// Returns a sentence about each.
fn drop_copies(places: &mut Vec<Found<'_>>) -> Vec<String> {
    let folders: Vec<&Path> = places.iter().filter_map(|it| Path::new(it.file).parent()).collect();
    let mut remarks = Vec::new();
    places.retain(|it| {
        let folder = Path::new(it.folder());
        let original = folder.with_file_name(it.lab.package());
        let is_copy =
            folder.parent().is_some() && folder != original && folders.contains(&&*original);
        if is_copy {
            remarks.push(format!(
                "`{}/` is graded, and not `{}`.",
                original.display(),
                it.folder()
            ));
        }
        !is_copy
    });
    remarks
}

/// Keeps only the latest copy of a lab, if the names of the archives say which one that is. Returns
/// a sentence about the choice.
fn keep_latest(places: &mut Vec<Found<'_>>) -> Option<String> {
    let paths: Vec<&str> = places.iter().map(|it| it.file).collect();
    let at = versions::latest(&paths)?;
    let (package, archive) = (places[at].lab.package(), versions::archive_of(paths[at])?);
    *places = vec![places.swap_remove(at)];
    Some(format!("Several archives have `{package}`. By its name, `{archive}` is graded."))
}

impl Submission {
    /// Reads the selected labs, and those that they depend on, from a folder or an archive. The
    /// crates can be in subfolders.
    ///
    /// # Errors
    /// If the submission can't be read, is too large, contains no lab or the same lab
    /// twice, or needs something that the grader doesn't support. The error is a list of lines for the
    /// student.
    pub(crate) fn read_from(source: &Source, selection: &Selection) -> Result<Self, Vec<String>> {
        Self::of(source.name.clone(), &source.files().map_err(|why| vec![why])?, selection)
    }

    fn of(name: String, tree: &Tree, selection: &Selection) -> Result<Self, Vec<String>> {
        let mut found: BTreeMap<Lab, Vec<Found<'_>>> = BTreeMap::new();
        let (mut others, mut errors) = (Vec::new(), Vec::new());
        for (file, text) in tree.manifests() {
            match manifest::parse(file, text) {
                Ok(Some((package, manifest))) => match Lab::of_package(&package) {
                    Some(lab) => found.entry(lab).or_default().push(Found { file, lab, manifest }),
                    None => others.push(format!("`{package}`")),
                },
                Ok(None) => {}
                Err(why) => {
                    let lab = file.rsplit('/').nth(1).and_then(Lab::of_package);
                    errors.extend(lab.is_none_or(|it| selection.parts.include(it)).then_some(why));
                }
            }
        }
        let labs: BTreeSet<Lab> = found.keys().copied().collect();
        let code_in = |it: &Found<'_>| {
            code(it.package(tree).sources(&mut Vec::new()).values().map(String::as_str))
        };
        let (mut crates, mut needed, mut has_begun) = (Vec::new(), BTreeSet::<Lab>::new(), false);
        let mut remarks = Vec::new();
        // A lab depends only on earlier ones.
        for (lab, mut places) in found.into_iter().rev() {
            let is_begun = |it: &Found<'_>| !selection.skeletons.contains(&code_in(it));
            let is_skeleton = !places.iter().any(is_begun);
            places.retain(|it| is_skeleton || is_begun(it));
            has_begun |= !is_skeleton;
            if (is_skeleton || !selection.parts.include(lab)) && !needed.contains(&lab) {
                continue;
            }
            if !is_skeleton {
                remarks.extend(drop_copies(&mut places));
            }
            if !is_skeleton && places.len() > 1 {
                remarks.extend(keep_latest(&mut places));
            }
            if !is_skeleton && places.len() > 1 {
                let places: Vec<_> = places.iter().map(|it| format!("`{}`", it.file)).collect();
                let (package, places) = (lab.package(), places.join(", "));
                errors
                    .push(format!("`{package}` occurs more than once: keep only one of {places}"));
                continue;
            }
            needed.extend(labs.iter().filter(|it| places[0].depends_on(**it)));
            match places[0].read(tree, &labs) {
                Ok(it) => crates.insert(0, Crate { is_skeleton, ..it }),
                Err(lines) => errors.extend(lines),
            }
        }
        if crates.is_empty() && errors.is_empty() {
            errors.push(match selection.parts.titles() {
                _ if labs.is_empty() => nothing_found(&others),
                Some(parts) if has_begun => {
                    format!("it contains none of the graded parts, {parts}")
                }
                _ => "no lab is begun: it has only the skeletons, as they were handed out".into(),
            });
        }
        if errors.is_empty() { Ok(Self { name, crates, remarks }) } else { Err(errors) }
    }

    /// Returns a hash of the contents, independent of the submission's name and format.
    pub(crate) fn digest(&self) -> u64 {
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
    match Format::of(&name).filter(|_| !path.is_dir()) {
        Some((_, stem)) => stem.to_string(),
        None => name.into_owned(),
    }
}

fn nothing_found(others: &[String]) -> String {
    let mut text = format!(
        "no lab found: hand in a lab's folder or its `src`, also in a .zip, .tar or .tar.gz. A Cargo.toml, at most {} folders deep, must contain a package named `lab2`, `lab3`, \
         `lab4a`, `lab4b`, `once`, `versions`, `rsm` or `moves`",
        tree::DEPTH,
    );
    if !others.is_empty() {
        let _ = write!(text, "; found only {}", others.join(", "));
    }
    text
}
