//! Finds the submissions of all students in one folder or zip, and gives submissions names that differ.

use super::archive::{self, Format};
use super::source::Source;
use super::{AnySubmission, Selection, name_of, tree};
use crate::lab::AnyLab;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Files with these endings are lists and notes. Any other entry is a student, even if the grader can't read it.
const NOTES: [&str; 8] = [".csv", ".html", ".json", ".md", ".txt", ".xlsx", ".yaml", ".yml"];

/// Returns a submission for each student in a folder or a zip. `results` is the grader's own folder.
pub fn students(path: &Path, results: &Path) -> Result<Vec<Source>, String> {
    let mut students = BTreeMap::<String, BTreeMap<String, String>>::new();
    let results = results.canonicalize().ok();
    let (prefix, entries) = entries(path)?;
    // Other names can look like those of Canvas, but then they all begin alike.
    let files = entries.iter().filter(|(_, is_folder)| !**is_folder);
    let is_canvas =
        files.filter_map(|(it, _)| Some(of_canvas(it)?.0)).collect::<BTreeSet<_>>().len() > 1;
    for (entry, is_folder) in entries {
        let stem = Format::of(&entry).map_or(entry.as_str(), |(_, stem)| stem);
        let is_note = !is_folder && NOTES.iter().any(|it| entry.ends_with(it));
        let canvas = of_canvas(&entry).filter(|_| is_canvas && !is_folder);
        let plain = (!is_note).then(|| (stem.to_string(), entry.clone()));
        let Some((student, own)) = of_platform(&entry).or(canvas).or(plain) else { continue };
        let entry = format!("{prefix}{entry}");
        if results.is_none() || path.join(&entry).canonicalize().ok() != results {
            let own = if own.is_empty() { "files".into() } else { own };
            students.entry(student).or_default().insert(entry, own);
        }
    }
    Ok(students
        .into_iter()
        .map(|(name, entries)| Source { name, path: path.into(), entries: Some(entries) })
        .collect())
}

/// Returns whether these are different students: a platform has named several, or several have the same lab, and not the name of a lab's
/// folder.
pub fn is_class(students: &[Source]) -> bool {
    let is_exported = |it: &&Source| {
        let mut names = it.entries.iter().flatten().filter_map(|(path, _)| path.rsplit('/').next());
        names.any(|name| of_platform(name).is_some())
    };
    if students.iter().filter(is_exported).count() > 1 {
        return true;
    }
    let students = students.iter().filter(|it| !is_of_one_student(&it.name));
    let mut seen = BTreeSet::new();
    let readable =
        students.filter_map(|it| AnySubmission::read_from(it, &Selection::default()).ok());
    readable.flat_map(|it| it.crates).any(|it| !seen.insert(it.lab))
}

fn is_of_one_student(entry: &str) -> bool {
    AnyLab::of_package(entry).is_some() || ["docs", "src"].contains(&entry)
}

/// Returns the entries of a folder or a zip, and whether each is a folder. If the only one is a folder, returns its path and its
/// entries instead.
fn entries(path: &Path) -> Result<(String, BTreeMap<String, bool>), String> {
    let failed = |why: String| format!("can't list the students in {}: {why}", path.display());
    let names =
        if path.is_dir() { None } else { Some(archive::names_in_zip(path).map_err(failed)?) };
    let list = |prefix: &str| -> Result<BTreeMap<String, bool>, String> {
        let mut entries = BTreeMap::new();
        if let Some(names) = &names {
            for name in names.iter().filter_map(|it| it.strip_prefix(prefix)) {
                let (entry, rest) = name.split_once('/').unwrap_or((name, ""));
                *entries.entry(entry.to_string()).or_default() |= !rest.is_empty();
            }
        } else {
            for entry in
                fs::read_dir(path.join(prefix)).map_err(|it| failed(it.to_string()))?.flatten()
            {
                let is_folder = entry.file_type().is_ok_and(|it| it.is_dir());
                entries.insert(entry.file_name().to_string_lossy().into_owned(), is_folder);
            }
        }
        entries.retain(|entry, _| !tree::is_ignored(entry));
        Ok(entries)
    };
    let outer = list("")?;
    if let [(only, true)] = outer.iter().collect::<Vec<_>>()[..]
        && let inner = list(&format!("{only}/"))?
        && of_platform(only).is_none()
        && !inner.keys().any(|it| is_of_one_student(it) || it == "Cargo.toml")
    {
        return Ok((format!("{only}/"), inner));
    }
    Ok((String::new(), outer))
}

/// Splits the name that a learning platform has given a file into the student, and the name that the student has given it.
fn of_platform(entry: &str) -> Option<(String, String)> {
    let pair = |student: &str, own: &str| Some((student.to_string(), own.to_string()));
    // Moodle: `Ann Lee_4711_assignsubmission_file_lab2.zip`, or a folder.
    if let Some((student, rest)) = entry.split_once("_assignsubmission_") {
        return pair(student, rest.split_once('_').map_or("", |it| it.1));
    }
    // Blackboard: `Lab 2_alee_attempt_2026-01-31-23-59-00_lab2.zip`, and a `.txt` beside it.
    if let Some((student, rest)) = entry.split_once("_attempt_") {
        return pair(student, rest.split_once('_').map_or(rest, |it| it.1));
    }
    None
}

/// Does the same for `leeann_LATE_4711_815_lib-1.rs`. Canvas numbers the files that are handed in again.
fn of_canvas(entry: &str) -> Option<(String, String)> {
    let is_number = |it: &str| !it.is_empty() && it.bytes().all(|it| it.is_ascii_digit());
    let plain = entry.replacen("_LATE_", "_", 1);
    let [name, user, file, own] = plain.splitn(4, '_').collect::<Vec<_>>()[..] else { return None };
    let again =
        own.strip_suffix(".rs").and_then(|it| it.rsplit_once('-')).filter(|it| is_number(it.1));
    let own = again.map_or(own.to_string(), |(stem, _)| format!("{stem}.rs"));
    Some((format!("{name}_{user}"), own)).filter(|_| is_number(user) && is_number(file))
}

/// Returns a submission for each path. If their last parts don't differ, the names are the parts that do.
pub fn named_apart(paths: &[PathBuf]) -> Vec<Source> {
    let mut sources: Vec<Source> = paths.iter().map(|path| Source::whole(path)).collect();
    if sources.iter().map(|it| &it.name).collect::<BTreeSet<_>>().len() == sources.len() {
        return sources;
    }
    let parts = |path: &PathBuf| -> Vec<String> {
        let folders =
            path.parent().into_iter().flatten().map(|it| it.to_string_lossy().into_owned());
        folders.chain([name_of(path)]).collect()
    };
    let mut all: Vec<Vec<String>> = paths.iter().map(parts).collect();
    while all.iter().all(|it| it.len() > 1 && it.first() == all[0].first()) {
        for parts in &mut all {
            parts.remove(0);
        }
    }
    while all.iter().all(|it| it.len() > 1 && it.last() == all[0].last()) {
        for parts in &mut all {
            parts.pop();
        }
    }
    for (source, parts) in sources.iter_mut().zip(all) {
        source.name = parts.join("-");
    }
    sources
}
