//! Finds the latest of several archives with the same lab, by their names.

use super::archive::Format;
use crate::table::is_digits;

/// The characters between a name and its version: `lab2-1`, `lab2 (1)`, `lab2_v1`.
const SEPARATORS: [char; 5] = ['-', '_', ' ', '.', '('];

/// Returns the name of the archive that a file of a submission is in.
pub(crate) fn archive_of(path: &str) -> Option<&str> {
    path.split('/').find(|it| Format::of(it).is_some())
}

/// Returns the position of the file whose archive is a later version of those of all other files,
/// or `None` if the names don't say that.
pub(crate) fn latest(paths: &[&str]) -> Option<usize> {
    let mut stems = Vec::new();
    for path in paths {
        stems.push(Format::of(archive_of(path)?)?.1.to_lowercase());
    }
    let replaced = |new: &String| stems.iter().filter(|old| is_later(new, old)).count();
    stems.iter().position(|it| replaced(it) == stems.len() - 1)
}

fn is_later(new: &str, old: &str) -> bool {
    let Some((name, version)) = split(new) else { return false };
    name == old || split(old).is_some_and(|old| old.0 == name && old.1 < version)
}

/// Splits `lab2-3` into the name and the version. `final` comes after all numbers.
fn split(stem: &str) -> Option<(&str, u64)> {
    let (name, last) = stem.trim_end_matches(')').rsplit_once(SEPARATORS)?;
    let version = match last.trim_start_matches('v') {
        "final" => u64::MAX,
        number if is_digits(number) => number.parse().ok()?,
        _ => return None,
    };
    Some((name.trim_end_matches(SEPARATORS), version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clear_names_have_a_latest_version() {
        for (paths, expected) in [
            (&["lab2-final.zip/a", "lab2.zip/a"][..], Some(0)),
            (&["files/Lab 2.zip/a", "files/lab 2 (1).tgz/a"], Some(1)),
            (&["raft_v9.zip/a", "raft_v10.zip/a", "raft.zip/a"], Some(1)),
            (&["lab2-old.zip/a", "lab2.zip/a"], None),
            (&["raft-1.zip/a", "lab-2.zip/a"], None),
            (&["lab2.zip/a", "lab2-1.zip/a", "lab2-1.zip/b"], None),
            (&["lab2/a", "lab2-final/a"], None),
        ] {
            assert_eq!(latest(paths), expected, "{paths:?}");
        }
    }
}
