//! Writes grades as files.
//!
//! | file | contents |
//! |---|---|
//! | `index.html` | the page for the student |
//! | `grade.json` | the grade as data |
//! | `junit.xml` | a test report for build servers |
//! | `results.json` | for Gradescope |
//! | `grades.csv`, `summary.html` | all submissions of a batch |
//! | `.kept/NAME.txt` | for the teacher: the failures on hidden seeds, in full |
//!
//! Equal grades give equal files, without times and local paths. Text from a submission, such as
//! its name and output, is escaped everywhere. Only `.kept` has details of runs on hidden seeds.

mod batch;
mod gradescope;
mod hidden;
mod json;
mod junit;
mod page;
#[cfg(test)]
mod tests;
mod text;

pub(crate) use text::points;

pub(crate) use batch::Extras;
pub(crate) use gradescope::Visibility;
pub(crate) use text::short;

use crate::private;
use crate::score::Scored;
use std::fs;
use std::io;
use std::path::Path;

/// Writes the files about one submission into a folder, which is created if necessary. `grade.json`
/// is written last: if it exists, the others are complete. `hidden` says when Gradescope shows the
/// results of hidden seeds.
///
/// # Errors
/// If a file can't be written. The error names it.
pub(crate) fn write_scored(folder: &Path, result: &Scored, hidden: Visibility) -> io::Result<()> {
    let (grade, score) = (&result.grade.clone().without_hidden_facts(), &result.score);
    let files = [
        ("junit.xml", junit::text(grade, score)),
        ("results.json", gradescope::text(grade, score, hidden)),
        ("index.html", page::html(grade, score)),
        ("grade.json", json::text(grade, score)),
    ];
    write_all(folder, &files)
}

/// Returns the student's report as plain text.
pub(crate) fn as_text(result: &Scored) -> String {
    text::report(&result.grade.clone().without_hidden_facts(), &result.score)
}

/// Writes the teacher's file about the failures on hidden seeds, or removes it if there are none.
/// `out` is the folder of all results.
pub(crate) fn write_hidden(out: &Path, result: &Scored) -> io::Result<()> {
    let path = out.join(hidden::path(&result.folder));
    match hidden::text(&result.grade) {
        Some(text) => private::write(&path, text),
        None if path.exists() => fs::remove_file(path),
        None => Ok(()),
    }
}

/// Writes `grades.csv` and `summary.html`.
///
/// # Errors
/// If a file can't be written. The error names it.
pub(crate) fn write_summary(folder: &Path, results: &[Scored], extras: &Extras) -> io::Result<()> {
    let files =
        [("grades.csv", batch::csv(results)), ("summary.html", batch::html(results, extras))];
    write_all(folder, &files)
}

fn write_all(folder: &Path, files: &[(&str, String)]) -> io::Result<()> {
    let named = |path: &Path, error: &io::Error| {
        io::Error::new(error.kind(), format!("{}: {error}", path.display()))
    };
    private::create_folder(folder).map_err(|error| named(folder, &error))?;
    for (name, text) in files {
        let path = folder.join(name);
        private::write(&path, text).map_err(|error| named(&path, &error))?;
    }
    Ok(())
}
