//! Writes a repository for students: chapters, skeletons and tests, without solutions. `docs/learn/GRADING.md` is the manual.
//!
//! The items are for the programs `handout` and `grader`, and can change with any version.

mod course;
mod folder;
mod modules;
mod packages;
mod textbook;
mod texts;

pub use course::{Course, LABS, SafetyCap, labs_of_year, solutions};
pub use folder::{Record, Written};
pub use textbook::solve_lab3;
pub use texts::skeleton;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// Contents by path, with `/` between folders.
pub type Files = BTreeMap<String, Vec<u8>>;

/// Writes or extends the hand-out in `folder`. `root` is this repository.
/// Without a `cap`, a hand-out keeps the safety cap that it has, and a new one gets 70%.
pub fn write(
    root: &Path,
    course: &Course,
    folder: &Path,
    cap: Option<SafetyCap>,
) -> Result<Written, String> {
    let mut files = packages::files(root, course)?;
    files.extend(texts::files(root, course)?);
    texts::remove_dead_links(&mut files);
    folder::write(folder, course, &files, cap)
}

fn read(root: &Path, name: &str) -> Result<Vec<u8>, String> {
    let path = root.join(name);
    fs::read(&path).map_err(|error| format!("can't read {}: {error}", path.display()))
}

fn read_text(root: &Path, name: &str) -> Result<String, String> {
    Ok(String::from_utf8_lossy(&read(root, name)?).into_owned())
}

/// Returns the paths of all files below a folder of the repository, except hidden ones and builds.
fn paths_below(root: &Path, folder: &str) -> Result<Vec<String>, String> {
    let failed = |error| format!("can't read {}: {error}", root.join(folder).display());
    let mut paths = Vec::new();
    for entry in fs::read_dir(root.join(folder)).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || name == "target" {
            continue;
        }
        let path = format!("{folder}/{name}");
        paths.extend(if entry.path().is_dir() { paths_below(root, &path)? } else { vec![path] });
    }
    Ok(paths)
}
