//! Updates single rows of `tests/mutants/RESULTS.md`.

use crate::AnyError;
use crate::bug::Bug;
use crate::hunt::Examined;
use crate::report::{NOT_BUILT, NOT_RUN, row, table_head};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

/// The seeds per scenario, which are the same for all rows.
pub(crate) const SEEDS: u64 = 20;

/// The CPU time for random cases per bug, which is the same for all rows.
pub(crate) const FUZZ_TIME: Duration = Duration::from_secs(30);

const COLUMNS: usize = 7;

/// The page with the result for every bug.
#[derive(Debug)]
pub(crate) struct Page {
    path: PathBuf,
    /// All bugs that exist, in the order of the rows.
    bugs: Vec<Bug>,
}

impl Page {
    /// Checks that the page is readable or missing. `bugs` are all bugs, not only those of a run.
    pub(crate) fn open(path: PathBuf, bugs: Vec<Bug>) -> Result<Self, AnyError> {
        let page = Self { path, bugs };
        page.read_rows()?;
        Ok(page)
    }

    /// Replaces or adds a bug's row, unless nothing ran for the bug. Drops the rows of bugs that
    /// don't exist, and counts the others.
    pub(crate) fn update(&self, bug: &Bug, examined: &Examined) -> Result<(), AnyError> {
        let mut rows = self.read_rows()?;
        let Examined { build_errors, scenarios, fuzz, .. } = examined;
        if build_errors.is_some() || scenarios.is_some() || fuzz.is_some() {
            rows.insert(bug.name(), row(bug, examined));
        }
        // An interruption must not leave half a page.
        let temporary = self.path.with_extension("md.tmp");
        fs::write(&temporary, self.render(&rows))
            .and_then(|()| fs::rename(&temporary, &self.path))
            .map_err(|error| format!("cannot write {}: {error}", self.path.display()).into())
    }

    /// Returns those of `bugs` whose rows are missing, incomplete, or not as their files expect.
    pub(crate) fn unfinished(&self, mut bugs: Vec<Bug>) -> Result<Vec<Bug>, AnyError> {
        let rows = self.read_rows()?;
        bugs.retain(|bug| rows.get(&bug.name()).is_none_or(|row| !is_finished(bug, row)));
        Ok(bugs)
    }

    /// Returns the rows by the names of their bugs.
    fn read_rows(&self) -> Result<BTreeMap<String, String>, String> {
        let path = self.path.display();
        let text = match fs::read_to_string(&self.path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => return Err(format!("cannot read {path}: {error}")),
        };
        let mut rows = BTreeMap::new();
        for line in text.lines() {
            let Some((name, _)) = line.strip_prefix("| [").and_then(|it| it.split_once(']')) else {
                continue;
            };
            if cells(line).len() != COLUMNS {
                return Err(format!(
                    "{path}: the row of {name} doesn't have {COLUMNS} cells; restore it from git"
                ));
            }
            rows.insert(name.to_string(), line.to_string());
        }
        Ok(rows)
    }

    fn render(&self, rows: &BTreeMap<String, String>) -> String {
        let mut text = format!(
            "# What catches each planted bug\n\n\
             The program `mutants` writes this page, with {SEEDS} seeds per scenario and {} s of \
             CPU time for random\ncases per bug. Don't edit it: \
             `cargo run --release -p mutants -- --update BUG` writes a bug's row.\n\
             [README.md](README.md) explains it.\n\n{}\n",
            FUZZ_TIME.as_secs(),
            table_head(false),
        );
        let (mut scenarios, mut directed, mut fuzz, mut incomplete) = (0, 0, 0, 0);
        for bug in &self.bugs {
            let Some(row) = rows.get(&bug.name()) else {
                incomplete += 1;
                continue;
            };
            let _ = writeln!(text, "{row}");
            let cells = cells(row);
            let (property, fuzz_property) = (cells[2], cells[5]);
            if property == "directed test" {
                directed += 1;
            } else if is_expected(property) {
                scenarios += 1;
            }
            fuzz += usize::from(is_expected(fuzz_property));
            incomplete += usize::from(cells.contains(&NOT_RUN));
        }
        let bugs = self.bugs.len();
        let equivalent = self.bugs.iter().filter(|bug| bug.equivalent.is_some()).count();
        let _ = writeln!(
            text,
            "\nBugs: {bugs}, equivalent to the original: {equivalent}. Caught as expected by \
             scenarios: {scenarios}, by directed tests: {directed}, by random cases: {fuzz}."
        );
        if incomplete > 0 {
            let _ = writeln!(text, "Not run, or only in part: {incomplete}.");
        }
        text
    }
}

fn cells(row: &str) -> Vec<&str> {
    row.split_terminator('|').skip(1).map(str::trim).collect()
}

fn is_finished(bug: &Bug, row: &str) -> bool {
    let cells = cells(row);
    if cells.contains(&NOT_RUN) || cells.contains(&NOT_BUILT) {
        return false;
    }
    let (property, fuzz_property) = (cells[2], cells[5]);
    if bug.equivalent.is_some() {
        property.is_empty() && fuzz_property.is_empty()
    } else {
        is_expected(property)
    }
}

/// Returns whether a cell names an expected property. Others are in parentheses.
fn is_expected(property: &str) -> bool {
    !property.is_empty() && !property.starts_with('(')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bug::{read_all, workspace};
    use crate::hunt::{Catch, Finding};
    use tempfile::{TempDir, tempdir};

    fn bug(id: &str) -> Bug {
        let text = "title: t\nbreaks: b\nsource: s\nexpects: p\n--- a/x\n";
        Bug::parse(format!("raft/{id}.patch").as_ref(), text).unwrap()
    }

    fn caught(by: &str, is_expected: bool) -> Examined {
        let finding = || {
            let (by, property, facts) = (by.to_string(), "p".to_string(), String::new());
            let catch = Catch { by, seed: Some(1), property, facts, is_expected, cpu: None };
            Finding { caught: Some(catch), ..Finding::default() }
        };
        Examined { scenarios: Some(finding()), fuzz: Some(finding()), ..Examined::default() }
    }

    /// Updates one row while the bugs `all` exist, and returns the page's lines from the first row.
    fn update(folder: &TempDir, all: &[&str], id: &str, examined: &Examined) -> Vec<String> {
        let bugs = all.iter().copied().map(bug).collect();
        let page = Page::open(folder.path().join("RESULTS.md"), bugs).unwrap();
        page.update(&bug(id), examined).unwrap();
        let text = fs::read_to_string(page.path).unwrap();
        text.lines().skip_while(|line| !line.starts_with("| [")).map(str::to_string).collect()
    }

    #[test]
    fn rows_are_added_replaced_dropped_and_counted() {
        let folder = tempdir().unwrap();
        let first = update(&folder, &["a", "b"], "b", &caught("old", true));
        assert_eq!(first[3], "Not run, or only in part: 1.");

        let added = update(&folder, &["a", "b"], "a", &caught("old", true));
        assert!(added[0].starts_with("| [raft/a]") && added[1] == first[0] && added.len() == 4);
        assert!(added[3].ends_with("scenarios: 2, by directed tests: 0, by random cases: 2."));

        let replaced = update(&folder, &["a", "b"], "a", &caught("new", false));
        assert!(replaced[0].contains("| new, seed 1 | (p) |") && replaced[1] == first[0]);
        assert!(replaced[3].ends_with("scenarios: 1, by directed tests: 0, by random cases: 1."));

        let dropped = update(&folder, &["b"], "b", &Examined::default());
        assert!(dropped[0] == first[0] && dropped[2].starts_with("Bugs: 1,"));
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
    }

    #[test]
    fn a_row_claims_nothing_about_a_stage_that_did_not_run() {
        let folder = tempdir().unwrap();
        let broken = Examined { build_errors: Some(String::new()), ..Examined::default() };
        for (examined, expected) in [
            (Examined { fuzz: None, ..caught("new", true) }, ["new, seed 1", NOT_RUN]),
            (Examined { scenarios: None, ..caught("new", true) }, [NOT_RUN, "new, seed 1"]),
            (broken, [NOT_BUILT, NOT_RUN]),
        ] {
            update(&folder, &["a"], "a", &caught("old", true));
            let lines = update(&folder, &["a"], "a", &examined);
            let cells = cells(&lines[0]);
            assert_eq!([cells[1], cells[4]], expected);
            assert_eq!(lines[3], "Not run, or only in part: 1.");
        }
    }

    #[test]
    fn a_run_resumes_with_the_bugs_that_lack_an_expected_result() {
        let folder = tempdir().unwrap();
        let all = ["caught", "by_luck", "in_part", "broken", "new"];
        let broken = Examined { build_errors: Some(String::new()), ..Examined::default() };
        update(&folder, &all, "caught", &caught("it", true));
        update(&folder, &all, "by_luck", &caught("it", false));
        update(&folder, &all, "in_part", &Examined { fuzz: None, ..caught("it", true) });
        update(&folder, &all, "broken", &broken);

        let bugs = all.map(bug).to_vec();
        let page = Page::open(folder.path().join("RESULTS.md"), bugs.clone()).unwrap();
        let left: Vec<_> = page.unfinished(bugs).unwrap().into_iter().map(|it| it.id).collect();
        assert_eq!(left, all[1..]);
    }

    #[test]
    fn a_damaged_page_is_refused() {
        let folder = tempdir().unwrap();
        let path = folder.path().join("RESULTS.md");
        fs::write(&path, "| [raft/a](a.patch) | x |\n").unwrap();
        assert!(Page::open(path, Vec::new()).unwrap_err().to_string().contains("row of raft/a"));
    }

    #[test]
    fn the_counts_of_the_real_page_match_its_rows_and_the_bugs() {
        let path = workspace().join("tests/mutants/RESULTS.md");
        let text = fs::read_to_string(&path).unwrap();
        let page = Page::open(path, read_all().unwrap()).unwrap();
        let rendered = page.render(&page.read_rows().unwrap());
        assert_eq!(text.lines().last(), rendered.lines().last(), "run `mutants --update BUG`");
    }
}
