//! Moodle, Canvas and Blackboard: the names in their exports, and the files that they take back.

mod columns;
pub(crate) mod feedback;
pub(crate) mod sheet;
#[cfg(test)]
mod tests;

use crate::late::LocalTime;
use crate::table::{self, is_digits};
use std::fmt;

/// A learning platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Platform {
    Moodle,
    Canvas,
    Blackboard,
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// What the name of a file in an export says about the submission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Moodle {
        /// The number of the participant.
        id: String,
    },
    Canvas {
        /// The number of the user, or the letters that replace it in anonymous grading.
        id: String,
        is_late: bool,
        /// Whether the student has uploaded files, as opposed to entering a link or a text.
        has_files: bool,
    },
    Blackboard {
        attempt: Option<LocalTime>,
        /// Whether this is the `.txt` that Blackboard itself writes about an attempt.
        is_receipt: bool,
    },
}

impl Origin {
    pub(crate) fn platform(&self) -> Platform {
        match self {
            Self::Moodle { .. } => Platform::Moodle,
            Self::Canvas { .. } => Platform::Canvas,
            Self::Blackboard { .. } => Platform::Blackboard,
        }
    }

    /// Returns the time of an attempt in Blackboard.
    pub(crate) fn attempt(&self) -> Option<LocalTime> {
        match self {
            Self::Blackboard { attempt, .. } => *attempt,
            _ => None,
        }
    }

    /// Whether this is a submission in Canvas's anonymous grading.
    pub(crate) fn is_anonymous(&self) -> bool {
        matches!(self, Self::Canvas { id, .. } if !is_digits(id))
    }
}

/// A file or a folder of an export.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The name of the submission.
    pub student: String,
    /// The name that the student has given the file.
    pub own: String,
    pub origin: Origin,
    /// Canvas's number of the file, which is higher for a later upload. It is 0 on other platforms.
    pub upload: u64,
}

impl Entry {
    /// Parses a name of this platform.
    pub(crate) fn of(platform: Platform, name: &str) -> Option<Self> {
        match platform {
            Platform::Moodle => Self::of_moodle(name),
            Platform::Canvas => Self::of_canvas(name),
            Platform::Blackboard => Self::of_blackboard(name),
        }
    }

    /// Parses `Ann Lee_4711_assignsubmission_file_lab2.zip`, or the name of such a folder.
    pub(crate) fn of_moodle(name: &str) -> Option<Self> {
        let (student, rest) = name.split_once("_assignsubmission_")?;
        let id = student.rsplit('_').next().unwrap_or_default().to_string();
        let own = rest.split_once('_').map_or("", |it| it.1);
        let origin = Origin::Moodle { id };
        Some(Self { student: student.into(), own: own.into(), origin, upload: 0 })
    }

    /// Parses `Lab 2_alee_attempt_2026-01-31-23-59-00_lab2.zip`, and the `.txt` beside it.
    pub(crate) fn of_blackboard(name: &str) -> Option<Self> {
        let (student, rest) = name.split_once("_attempt_")?;
        let own = rest.split_once('_').map_or(rest, |it| it.1);
        let attempt = LocalTime::parse(rest.split(['_', '.']).next()?).ok();
        let is_receipt = !rest.contains('_') && rest.rsplit('.').next() == Some("txt");
        let origin = Origin::Blackboard { attempt, is_receipt };
        Some(Self { student: student.into(), own: own.into(), origin, upload: 0 })
    }

    /// Parses `leeann_LATE_4711_815_lib-1.rs`, `leeann_4711_link.html`, and in anonymous grading
    /// `LATE_anon_a1B2c_815_lab2.zip`.
    pub(crate) fn of_canvas(name: &str) -> Option<Self> {
        let words: Vec<&str> = name.split('_').collect();
        let id_at = match words[..] {
            ["anon", id, ..] if id != "LATE" => 1,
            ["LATE", "anon", ..] => 2,
            // Canvas keeps the underscores in a student's name.
            _ => (1..words.len()).find(|at| is_digits(words[*at]))?,
        };
        let (id, rest) = words[id_at..].split_first()?;
        let mut user = words[..id_at].to_vec();
        let is_late = user.contains(&"LATE");
        user.retain(|it| *it != "LATE");
        let user = user.join("_");
        let (own, has_files) = match rest {
            [page @ ("link.html" | "text.html")] => ((*page).to_string(), false),
            [file, own @ ..] if is_digits(file) && !own.is_empty() => (own.join("_"), true),
            _ => return None,
        };
        // Canvas numbers the files that are handed in again.
        let own = match own.strip_suffix(".rs").and_then(|it| it.rsplit_once('-')) {
            Some((stem, number)) if is_digits(number) => format!("{stem}.rs"),
            _ => own,
        };
        let origin = Origin::Canvas { id: (*id).to_string(), is_late, has_files };
        let upload = rest[0].parse().unwrap_or(0);
        Some(Self { student: format!("{user}_{id}"), own, origin, upload })
    }
}

/// Returns the possible usernames in Blackboard's `ASSIGNMENT_USERNAME`, longest first. Both parts
/// can contain `_`, but all names of the class begin with the assignment.
pub(crate) fn usernames<'a>(name: &'a str, class: &[&str]) -> Vec<&'a str> {
    let mut usernames = Vec::new();
    for (at, _) in name.match_indices('_') {
        let (assignment, username) = name.split_at(at + 1);
        let assignment = table::normalized(assignment);
        if class.iter().all(|it| table::normalized(it).starts_with(&assignment)) {
            usernames.push(username);
        }
    }
    usernames
}
