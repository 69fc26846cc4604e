//! Writes only each student's own sources into a folder, for a plagiarism checker.
//!
//! | path | contents |
//! |---|---|
//! | `folders/NAME/LAB/src/`, `skeleton/LAB/src/` | for checkers that compare folders |
//! | `files/NAME.rs`, `skeleton.rs` | the same, joined, for checkers that compare files |

use crate::lab::Lab;
use crate::parts::Parts;
use crate::private;
use crate::submission::{Submission, code_of};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// A folder with this file has been written by the grader, which may replace its contents.
const MARKER: &str = ".own-sources";

/// Sources by path, such as `lab2/src/lib.rs`.
type Files = BTreeMap<String, String>;

/// The folder of `--sources`.
#[derive(Debug)]
pub(crate) struct OwnSources {
    folder: PathBuf,
    parts: Parts,
    /// The sources of the skeletons, as the course hands them out.
    skeletons: BTreeMap<Lab, Files>,
    /// The code of each file in each form of the skeletons.
    handed_out: BTreeSet<String>,
    /// The labs that have been written.
    labs: BTreeSet<Lab>,
}

impl OwnSources {
    /// Creates the folder, or removes the sources of an earlier run. `root` is this repository, and
    /// `given` are the solutions that the hand-out has.
    pub(crate) fn create(
        folder: &Path,
        root: &Path,
        given: &[&str],
        parts: Parts,
    ) -> Result<Self, String> {
        let (mut skeletons, mut handed_out) = (BTreeMap::new(), BTreeSet::new());
        for lab in Lab::all() {
            skeletons.insert(lab, skeleton(root, lab, given)?);
            for given in [given, &[], &["lab2"], &handout::solutions()] {
                handed_out.extend(skeleton(root, lab, given)?.values().map(|it| code_of(it)));
            }
        }
        clear(folder).map_err(|error| format!("can't use {}: {error}", folder.display()))?;
        Ok(Self { folder: folder.into(), parts, skeletons, handed_out, labs: BTreeSet::new() })
    }

    /// Writes the files of the graded labs that differ from the skeleton in more than comments.
    pub(crate) fn add(&mut self, name: &str, submission: &Submission) -> io::Result<()> {
        let mut files = Files::new();
        for it in &submission.crates {
            if it.is_skeleton || !self.parts.include(it.lab) {
                continue;
            }
            self.labs.insert(it.lab);
            for (path, text) in &it.files {
                if !self.handed_out.contains(&code_of(text)) {
                    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
                    files.insert(format!("{}/{path}", it.lab.package()), text);
                }
            }
        }
        self.write(&format!("folders/{name}"), &format!("files/{name}.rs"), &files)
    }

    /// Writes the skeletons of the labs that were added.
    pub(crate) fn finish(self) -> io::Result<()> {
        let files: Files = self.labs.iter().flat_map(|it| self.skeletons[it].clone()).collect();
        self.write("skeleton", "skeleton.rs", &files)
    }

    fn write(&self, folder: &str, joined: &str, files: &Files) -> io::Result<()> {
        let mut all = String::new();
        for (path, text) in files {
            save(&self.folder.join(folder).join(path), text)?;
            let _ = writeln!(all, "// {path}\n{text}");
        }
        save(&self.folder.join(joined), &all)
    }
}

fn skeleton(root: &Path, lab: Lab, given: &[&str]) -> Result<Files, String> {
    let mut files = Files::new();
    for (path, bytes) in handout::skeleton(root, lab.package(), |it| given.contains(&it))? {
        if path.starts_with("src/") && path != "src/main.rs" {
            let text = String::from_utf8_lossy(&bytes).into_owned();
            files.insert(format!("{}/{path}", lab.package()), text);
        }
    }
    Ok(files)
}

/// Removes what an earlier run has written, and nothing else.
fn clear(folder: &Path) -> io::Result<()> {
    private::create_folder(folder)?;
    if !folder.join(MARKER).exists() && fs::read_dir(folder)?.next().is_some() {
        return Err(io::Error::other("it contains other files: give --sources a new folder"));
    }
    for name in ["folders", "files", "skeleton"] {
        if folder.join(name).exists() {
            fs::remove_dir_all(folder.join(name))?;
        }
    }
    fs::write(folder.join(MARKER), "")
}

fn save(path: &Path, text: &str) -> io::Result<()> {
    if let Some(folder) = path.parent() {
        private::create_folder(folder)?;
    }
    private::write(path, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::submission::{Selection, Source};

    #[test]
    fn only_changed_files_of_graded_labs_are_written() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let temporary = tempfile::tempdir().unwrap();
        let path = |name: &str| temporary.path().join(name);
        for lab in ["lab2", "lab3", "versions"] {
            for (name, bytes) in handout::skeleton(&root, lab, |_| false).unwrap() {
                save(&path(&format!("ann/{lab}/{name}")), str::from_utf8(&bytes).unwrap()).unwrap();
            }
        }
        save(&path("ann/lab2/src/log.rs"), "struct Log;").unwrap();
        save(&path("ann/lab3/src/clerk.rs"), "\u{feff}struct Mine;\r\n").unwrap();
        let parts = Parts::named(&["3a"]).unwrap();
        let selection = Selection::new(&root, parts.clone()).unwrap();
        let submission = Submission::read_from(&Source::whole(&path("ann")), &selection).unwrap();
        for name in ["earlier", "ann"] {
            let mut sources = OwnSources::create(&path("out"), &root, &[], parts.clone()).unwrap();
            sources.add(name, &submission).unwrap();
            sources.finish().unwrap();
        }
        let read = |name: &str| fs::read_to_string(path("out").join(name)).unwrap();
        assert_eq!(read("files/ann.rs"), "// lab3/src/clerk.rs\nstruct Mine;\n\n");
        assert_eq!(read("folders/ann/lab3/src/clerk.rs"), "struct Mine;\n");
        assert!(read("skeleton.rs").contains(&read("skeleton/lab3/src/clerk.rs")));
        assert!(!path("out/skeleton/lab2").exists() && !path("out/files/earlier.rs").exists());

        let error = OwnSources::create(&path("ann"), &root, &[], parts).unwrap_err();
        assert!(error.contains("it contains other files"), "{error}");
    }
}
