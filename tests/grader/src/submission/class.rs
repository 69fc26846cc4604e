//! Finds the submissions of all students in one folder or zip, and gives submissions names that differ.

use super::archive::{self, Format};
use super::source::Source;
use super::{Selection, Submission, name_of, tree};
use crate::lab::Lab;
use crate::platform::{Entry, Origin, Platform};
use crate::table::is_digits;
use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Files with these endings are lists and notes. Any other entry is a student, even if the grader can't read it.
const NOTES: [&str; 10] =
    [".csv", ".html", ".json", ".md", ".tsv", ".txt", ".xls", ".xlsx", ".yaml", ".yml"];

/// Returns a submission for each student in a folder or a zip. `results` is the grader's own folder.
pub(crate) fn students(path: &Path, results: &Path) -> Result<Vec<Source>, String> {
    // Other names can look like those of Canvas, but then they all begin alike.
    find_students(path, results, 2)
}

/// Does the same for a platform's export, which may have only one student.
pub(crate) fn students_of_export(path: &Path, results: &Path) -> Result<Vec<Source>, String> {
    find_students(path, results, 1)
}

/// Detects Canvas's file names if at least `least_in_canvas` students have files with such names.
fn find_students(
    path: &Path,
    results: &Path,
    least_in_canvas: usize,
) -> Result<Vec<Source>, String> {
    let mut students = BTreeMap::<String, Source>::new();
    let results = results.canonicalize().ok();
    let (prefix, entries) = entries(path)?;
    let platforms = platforms(&entries, least_in_canvas);
    for (name, is_folder) in entries {
        let entry = format!("{prefix}{name}");
        if results.is_some() && path.join(&entry).canonicalize().ok() == results {
            continue;
        }
        let exported = platforms.iter().find_map(|it| parse(*it, &name, is_folder));
        let is_note = !is_folder && NOTES.iter().any(|it| name.ends_with(it));
        let student = match &exported {
            Some(it) => it.student.clone(),
            None if is_note => continue,
            None => Format::of(&name).map_or(&*name, |it| it.1).to_string(),
        };
        let new = Source { name: student.clone(), path: path.into(), entries: None, origin: None };
        let source = students.entry(student).or_insert(new);
        match exported {
            Some(exported) => add(source, entry, exported),
            None => drop(source.entries.get_or_insert_default().insert(entry, name)),
        }
    }
    Ok(students.into_values().collect())
}

/// Returns the platforms that may have named the entries, the one that fits most names first. So a
/// student's name for a file, such as `my_attempt_2.zip`, doesn't change the platform.
fn platforms(entries: &BTreeMap<String, bool>, least_in_canvas: usize) -> Vec<Platform> {
    let named_by = |platform: Platform| {
        entries.iter().filter_map(move |(name, is_folder)| parse(platform, name, *is_folder))
    };
    let mut platforms = vec![Platform::Moodle, Platform::Blackboard];
    let mut in_canvas: BTreeSet<String> = named_by(Platform::Canvas).map(|it| it.student).collect();
    // Too many other names, such as `lab2_ann_2026_12_01.zip`, fit a student with an underscore.
    in_canvas.retain(|student| student.matches('_').count() == 1);
    if in_canvas.len() >= least_in_canvas {
        platforms.push(Platform::Canvas);
    }
    let is_complete = |it: &Entry| !matches!(it.origin, Origin::Blackboard { attempt: None, .. });
    platforms.sort_by_cached_key(|it| Reverse(named_by(*it).filter(is_complete).count()));
    platforms
}

fn parse(platform: Platform, name: &str, is_folder: bool) -> Option<Entry> {
    // Canvas exports no folders.
    if is_folder && platform == Platform::Canvas { None } else { Entry::of(platform, name) }
}

/// Adds an entry of an export to a submission. Keeps only the latest attempt with files in
/// Blackboard, and the latest upload of each file in Canvas.
fn add(source: &mut Source, path: String, new: Entry) {
    let entries = source.entries.get_or_insert_default();
    let own = if new.own.is_empty() { "files".into() } else { new.own };
    if let Origin::Blackboard { attempt, is_receipt } = new.origin
        && let Some(Origin::Blackboard { attempt: old, is_receipt: is_old_receipt }) = source.origin
    {
        match (!is_receipt, attempt).cmp(&(!is_old_receipt, old)) {
            Ordering::Less => return,
            Ordering::Equal => {}
            Ordering::Greater => entries.clear(),
        }
    }
    if new.origin.platform() == Platform::Canvas
        && let Some(other) = entries.iter().find(|it| *it.1 == own).map(|it| it.0.clone())
    {
        let old = other.rsplit('/').next().and_then(Entry::of_canvas);
        if old.is_some_and(|old| old.upload > new.upload) {
            return;
        }
        entries.remove(&other);
    }
    entries.insert(path, own);
    source.origin = Some(new.origin);
}

/// Returns whether these are different students: a platform has named several, or several have the
/// same lab, and not the name of a lab's folder.
pub(crate) fn is_class(students: &[Source]) -> bool {
    let platforms: Vec<Platform> =
        students.iter().filter_map(|it| Some(it.origin.as_ref()?.platform())).collect();
    // Some of a student's own files can have names like those of Canvas.
    let is_certain = platforms.len() == students.len() || !platforms.contains(&Platform::Canvas);
    if platforms.len() > 1 && is_certain {
        return true;
    }
    let is_of_gradescope = |it: &Source| it.name.strip_prefix("submission_").is_some_and(is_digits);
    if students.len() > 1 && students.iter().all(is_of_gradescope) {
        return true;
    }
    let students = students.iter().filter(|it| !is_of_one_student(&it.name));
    let mut seen = BTreeSet::new();
    let readable = students.filter_map(|it| Submission::read_from(it, &Selection::default()).ok());
    readable.flat_map(|it| it.crates).any(|it| !seen.insert(it.lab))
}

fn is_of_one_student(entry: &str) -> bool {
    Lab::of_package(entry).is_some() || ["docs", "src"].contains(&entry)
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
        && Entry::of_moodle(only).or(Entry::of_blackboard(only)).is_none()
        && !inner.keys().any(|it| is_of_one_student(it) || it == "Cargo.toml")
    {
        return Ok((format!("{only}/"), inner));
    }
    Ok((String::new(), outer))
}

/// Returns a submission for each path. If their last parts don't differ, the names are the parts that do.
pub(crate) fn named_apart(paths: &[PathBuf]) -> Vec<Source> {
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
