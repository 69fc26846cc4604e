//! Grades all submissions, and writes the results.

use super::Arguments;
use super::assignment::Assignment;
use crate::Stopwatch;
use crate::grade::Grade;
use crate::platform::{Origin, feedback, sheet};
use crate::private;
use crate::report::{self, Extras};
use crate::rules::Rules;
use crate::sandboxed_build::SandboxedBuild;
use crate::saved_grades::SavedGrades;
use crate::score::Scored;
use crate::submission::{Selection, Source, Submission};
use crate::submission_grader::{Step, SubmissionGrader, unreadable};
use indicatif::{ProgressBar, ProgressStyle};
use labrpc::Fingerprint;
use process::workers::in_order;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

pub(crate) struct Batch<'a> {
    pub arguments: &'a Arguments,
    pub sources: &'a [Source],
    pub selection: &'a Selection,
    /// The names of the submissions' folders.
    pub names: &'a [String],
    pub rules: &'a Rules,
    pub assignment: &'a Assignment,
    pub build: &'a SandboxedBuild,
    pub saved: &'a SavedGrades,
    pub jobs: usize,
}

/// A graded submission.
struct Graded {
    result: Scored,
    /// Whether the grade is from an earlier run of the grader.
    is_saved: bool,
    time: Duration,
    /// What the teacher should know about the files that were graded.
    remarks: Vec<String>,
}

impl Graded {
    /// Returns the columns of the printed table, after the name.
    fn columns(&self) -> String {
        let Scored { grade, score, .. } = &self.result;
        let points = report::points(score.credit());
        let of = if score.is_adjusted() {
            report::short(score.points())
        } else {
            grade.points().to_string()
        };
        let (seconds, status) = (self.time.as_secs_f64(), self.result.status());
        let saved = if self.is_saved { " (saved)" } else { "" };
        format!("{points:>8} {of:>5} {seconds:>7.1}  {status}{saved}")
    }
}

impl Batch<'_> {
    /// Grades submissions in parallel and prints them in order. Returns whether each submission has
    /// a grade.
    pub(crate) fn run(&self) -> io::Result<bool> {
        let workers = self.jobs.min(self.names.len());
        let progress = progress_bar();
        let width = self.names.iter().map(|it| it.chars().count()).max().unwrap_or(0).max(10);
        println!("{:width$} {:>8} {:>5} {:>7}  status", "submission", "points", "of", "seconds");
        let (mut results, mut notes) = (Vec::new(), Vec::new());
        let work = |at| self.grade(at, self.jobs / workers, &progress);
        in_order(workers, self.names.len(), work, |at, graded: io::Result<Graded>| {
            let name = &self.names[at];
            let row = match graded {
                Ok(graded) => {
                    let columns = graded.columns();
                    notes.extend(graded.remarks.iter().map(|it| format!("`{name}`: {it}")));
                    results.push(graded.result);
                    format!("{name:width$} {columns}")
                }
                Err(error) => {
                    notes.push(format!("`{name}` has no grade: run the grader again"));
                    format!("{name:width$} NO GRADE: {error}")
                }
            };
            progress.suspend(|| writeln!(io::stdout(), "{row}"))
        })?;
        progress.finish_and_clear();
        self.write_results(&results, notes)?;
        Ok(results.len() == self.names.len())
    }

    /// Writes the files about the whole class, and prints their names.
    fn write_results(&self, results: &[Scored], notes: Vec<String>) -> io::Result<()> {
        let out = &self.arguments.out;
        let mut extras = Extras { files: Vec::new(), notes };
        if let Some(sheet) = &self.assignment.sheet {
            let filled = sheet.fill(results);
            private::write(&out.join(sheet::FILE), filled.bytes)?;
            extras.files.push(sheet::FILE);
            extras.notes.extend(filled.notes);
        }
        if let Some(bytes) = feedback::archive(out, self.sources, results)? {
            private::write(&out.join(feedback::FILE), bytes)?;
            extras.files.push(feedback::FILE);
        }
        let capped = results.iter().filter(|it| it.score.above_caps() > 0).count();
        if capped > 0 {
            extras.notes.push(format!("submissions that lose points to the safety cap: {capped}"));
        }
        extras.notes.extend(outdated_uploads(out, &extras.files));
        for Source { name, origin, .. } in self.sources {
            if let Some(Origin::Canvas { has_files: false, .. }) = origin {
                extras.notes.push(format!(
                    "`{name}` is only a link or a text: it has 0 points, and no feedback file"
                ));
            }
        }
        report::write_summary(out, results, &extras)?;
        for note in &extras.notes {
            eprintln!("note: {}", note.replace(char::is_control, " "));
        }
        for file in &extras.files {
            println!("results to upload: {}", out.join(file).display());
        }
        println!("results: {}", out.join("summary.html").display());
        Ok(())
    }

    /// Grades one submission, or loads the grade of an earlier run, and writes its results.
    fn grade(&self, at: usize, jobs: usize, progress: &ProgressBar) -> io::Result<Graded> {
        let (began, name, source) = (Stopwatch::now(), &self.names[at], &self.sources[at]);
        let folder = self.arguments.out.join(name);
        let submission = Submission::read_from(source, self.selection);
        let key = submission.as_ref().ok().map(|it| self.key(it));
        let remarks = submission.as_ref().map_or_default(|it| it.remarks.clone());
        let saved = key.and_then(|key| self.saved.load(name, key));
        let is_saved = saved.is_some();
        if !is_saved {
            self.saved.remove(name)?;
            clear_results(&folder)?;
        }
        let grade = match (saved, submission) {
            (Some(grade), _) => Grade { submission: source.name.clone(), ..grade },
            (None, Err(why)) => unreadable(self.rules, &source.name, why),
            (None, Ok(submission)) => {
                let progress = &|step| show(progress, name, step);
                let (build, rules, submission) = (self.build, self.rules, &submission);
                SubmissionGrader { build, rules, submission, name, jobs, progress }
                    .grade(&folder)?
            }
        };
        // Weights, cap and penalty can change without new runs, so all reports are written anew.
        let result = self.assignment.scoring.apply(name, grade, self.assignment.hand_ins[at]);
        report::write_scored(&folder, &result, self.arguments.hidden_results)?;
        report::write_hidden(&self.arguments.out, &result)?;
        if let Some(key) = key {
            self.saved.save(name, key, &result.grade)?;
        }
        Ok(Graded { result, is_saved, time: began.elapsed(), remarks })
    }

    /// Returns a hash of all that the runs of a submission depend on.
    fn key(&self, submission: &Submission) -> u64 {
        let mut key = Fingerprint::default();
        key.word(self.rules.digest(submission));
        key.bytes(submission.remarks.concat().as_bytes());
        key.bytes(self.build.withheld().join(" ").as_bytes());
        key.value()
    }
}

/// Returns a note for each file to upload that is in `out`, but that this run hasn't `written`.
fn outdated_uploads(out: &Path, written: &[&str]) -> Vec<String> {
    let mut notes = Vec::new();
    for file in [sheet::FILE, feedback::FILE] {
        if !written.contains(&file) && out.join(file).exists() {
            notes.push(format!("{file} isn't from this run, and may be outdated: don't upload it"));
        }
    }
    notes
}

/// Creates an empty folder for a submission's results. Deletes earlier results, and nothing else.
fn clear_results(folder: &Path) -> io::Result<()> {
    let has_results = folder.join("grade.json").is_file();
    if folder.exists() && !has_results && fs::read_dir(folder)?.next().is_some() {
        let folder = folder.display();
        return Err(io::Error::other(format!("{folder} contains other files: change --out")));
    }
    if has_results {
        fs::remove_dir_all(folder)?;
    }
    private::claim_folder(folder)
}

/// Returns a progress bar on standard error. The bar is hidden if standard error isn't a terminal.
fn progress_bar() -> ProgressBar {
    let template = "{elapsed:>4} [{bar:30}] {human_pos} of {human_len} seeds; {msg}";
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    ProgressBar::new(0).with_style(style.progress_chars("=> "))
}

fn show(bar: &ProgressBar, name: &str, step: Step) {
    match step {
        Step::Compiling(lab) => bar.set_message(format!("{name}: compiling {}", lab.package())),
        Step::Running(seeds) => {
            bar.inc_length(seeds);
            bar.set_message(name.to_string());
        }
        Step::Finished => bar.inc(1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sheet_of_an_earlier_run_gets_a_note() {
        let out = tempfile::tempdir().unwrap();
        fs::write(out.path().join(sheet::FILE), "").unwrap();
        assert!(outdated_uploads(out.path(), &[sheet::FILE]).is_empty());
        let notes = outdated_uploads(out.path(), &[]);
        assert!(notes.len() == 1 && notes[0].starts_with(sheet::FILE), "{notes:?}");
    }

    #[test]
    fn only_results_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let (own, other) = (folder.path().join("own"), folder.path().join("other"));
        clear_results(&own).unwrap();
        fs::write(own.join("grade.json"), "{}").unwrap();
        clear_results(&own).unwrap();
        assert_eq!(fs::read_dir(&own).unwrap().count(), 0);
        fs::create_dir(&other).unwrap();
        fs::write(other.join("thesis"), "precious").unwrap();
        assert!(clear_results(&other).is_err());
        assert!(other.join("thesis").is_file());
    }
}
