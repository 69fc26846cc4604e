//! Reads the file of `--late-days`.

use super::Late;
use crate::table::{self, Row};
use std::collections::{BTreeMap, BTreeSet};

/// The positions of the submissions that each accepted name can mean.
struct Names(BTreeMap<String, BTreeSet<usize>>);

impl Names {
    fn new(names: &[Vec<String>]) -> Self {
        let mut submissions = BTreeMap::<_, BTreeSet<_>>::new();
        for (at, accepted) in names.iter().enumerate() {
            for name in accepted {
                submissions.entry(table::normalized(name)).or_default().insert(at);
            }
        }
        Self(submissions)
    }

    fn find(&self, name: &str) -> Vec<usize> {
        self.0.get(&table::normalized(name)).into_iter().flatten().copied().collect()
    }

    fn occur_in(&self, row: &Row) -> bool {
        row.cells.iter().any(|it| !self.find(it).is_empty())
    }
}

/// Parses a student and a number of days in each row. `names` has the accepted names of each
/// submission. Returns the listed lateness of each submission.
pub(crate) fn parse(text: &str, names: &[Vec<String>]) -> Result<Vec<Option<Late>>, String> {
    let mut listed = vec![None; names.len()];
    let names = Names::new(names);
    let mut rows = split(text, &names);
    rows.drain(..rows_above_table(&rows, &names));
    drop_margin(&mut rows);
    let layout = Layout::take_header(&mut rows)?;
    for row in &rows {
        let (line, student, days) = (row.line, row.cell(layout.student), row.cell(layout.days));
        let has_more = (layout.width..row.cells.len()).any(|at| !row.cell(at).is_empty());
        if days.is_empty() || has_more {
            return Err(format!(
                "line {line} must have two cells, a student and the days, such as `\"Lee, Ann\",2`"
            ));
        }
        if student.is_empty() {
            return Err(format!(
                "line {line} has days, but no student: add a name from grades.csv"
            ));
        }
        let found = names.find(student);
        let [at] = found[..] else {
            return Err(format!(
                "line {line}: {} submissions are named `{student}`: use a name from grades.csv",
                found.len()
            ));
        };
        let days = table::hundredths(days).map_err(|why| format!("line {line}: {why}"))?;
        if listed[at].replace(Late::of_days(days.div_ceil(100))).is_some() {
            return Err(format!("line {line}: `{student}` occurs twice: remove one line"));
        }
    }
    Ok(listed)
}

/// The columns of the list.
struct Layout {
    student: usize,
    days: usize,
    /// The number of columns. Only a list with a header can have more than two.
    width: usize,
}

impl Layout {
    /// Removes the first row if it is a header. The student is in the first column that isn't about
    /// time.
    fn take_header(rows: &mut Vec<Row>) -> Result<Self, String> {
        if !rows.first().is_some_and(is_header) {
            return Ok(Self { student: 0, days: 1, width: 2 });
        }
        let header = rows.remove(0);
        let titles: Vec<Title> = header.cells.iter().map(|it| Title::of(it)).collect();
        let line = header.line;
        let days = column_of_days(&header, &titles, rows);
        let days = days.map_err(|why| format!("line {line}: {why}"))?;
        let student = titles.iter().position(|it| *it == Title::Other);
        let student = student.unwrap_or(usize::from(days == 0));
        Ok(Self { student, days, width: titles.len() })
    }
}

/// Whether one of a row's cells is about time, none has a digit, and there is more than the first.
fn is_header(row: &Row) -> bool {
    let has_digit = row.cells.concat().contains(|it: char| it.is_ascii_digit());
    let is_about_time = row.cells.iter().any(|it| Title::of(it) != Title::Other);
    let has_columns = (1..row.cells.len()).any(|at| !row.cell(at).is_empty());
    is_about_time && has_columns && !has_digit
}

/// The meaning of a column's title.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Title {
    /// `days`, `Days late` or `slip_days_used`.
    Days,
    /// `late` without a unit, which can also mean yes or no.
    Late,
    /// `hours late`.
    SmallerUnit,
    /// `days left` or `weeks late`.
    Unclear,
    Other,
}

impl Title {
    fn of(title: &str) -> Self {
        /// A longer word comes before its parts.
        const WORDS: [&str; 18] = [
            "days", "day", "lateness", "late", "delay", "overdue", "slip", "used", "total",
            "deadline", "due", "past", "after", "penalty", "number", "num", "of", "in",
        ];
        let title = title.to_lowercase();
        let mut rest = title.replace(|it: char| !it.is_alphabetic(), "");
        for word in WORDS {
            rest = rest.replace(word, "");
        }
        if ["hour", "minute", "seconds"].iter().any(|it| title.contains(it)) {
            Self::SmallerUnit
        } else if !title.contains("day") && !title.contains("late") {
            Self::Other
        } else if !rest.is_empty() {
            Self::Unclear
        } else if title.contains("day") {
            Self::Days
        } else {
            Self::Late
        }
    }
}

/// Returns the only column that certainly has the days late.
fn column_of_days(header: &Row, titles: &[Title], rows: &[Row]) -> Result<usize, String> {
    let columns = |title| (0..titles.len()).filter(|at| titles[*at] == title).collect::<Vec<_>>();
    if let Some(&at) = columns(Title::SmallerUnit).first() {
        return Err(format!(
            "`{}` isn't in days: write the whole delay into one column `days`",
            header.cell(at)
        ));
    }
    let mut found = columns(Title::Days);
    if found.is_empty() && columns(Title::Unclear).is_empty() {
        found = columns(Title::Late);
        found.retain(|at| rows.iter().any(|row| !["0", "1"].contains(&row.cell(*at))));
    }
    match found[..] {
        [at] => Ok(at),
        [] => Err(format!(
            "no title clearly means days late in `{}`: name the column with the days `days`",
            header.cells.join(",")
        )),
        [one, other, ..] => Err(format!(
            "both `{}` and `{}` can be the days late: remove one column",
            header.cell(one),
            header.cell(other)
        )),
    }
}

/// Splits a list at the separator that reveals the most students, or else the most columns. Drops
/// comments and Excel's line `sep=;`.
fn split(text: &str, names: &Names) -> Vec<Row> {
    let (mut best, mut best_fit) = (Vec::new(), None);
    for separator in table::SEPARATORS {
        let mut rows = table::rows(text, separator);
        rows.retain(|it| !it.cell(0).starts_with("# ") && !it.cell(0).starts_with("sep="));
        let split = || rows.iter().filter(|it| it.cells.len() > 1);
        let fit = Some((split().filter(|it| names.occur_in(it)).count(), split().count()));
        if fit > best_fit {
            (best, best_fit) = (rows, fit);
        }
    }
    best
}

/// Counts the rows above the header. Without a header, only a title counts: a single cell that can't
/// be a student with days.
fn rows_above_table(rows: &[Row], names: &Names) -> usize {
    let first_student = rows.iter().position(|it| names.occur_in(it));
    let above = &rows[..first_student.unwrap_or(rows.len())];
    if let Some(header) = above.iter().position(is_header) {
        return header;
    }
    if first_student.is_none() {
        return 0;
    }
    let is_title = |row: &&Row| {
        let cells: Vec<&str> = row.cells.iter().map(|it| it.trim()).collect();
        let filled = cells.iter().filter(|it| !it.is_empty()).count();
        filled == 1 && !cells.concat().ends_with(|it: char| it.is_ascii_digit())
    };
    above.iter().take_while(is_title).count()
}

/// Removes the empty columns on the left.
fn drop_margin(rows: &mut [Row]) {
    let margin_of = |row: &Row| row.cells.iter().take_while(|it| it.trim().is_empty()).count();
    let margin = rows.iter().map(margin_of).min().unwrap_or(0);
    for row in rows {
        row.cells.drain(..margin);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_title_that_means_days_late_is_taken() {
        let parse = |text| parse(text, &[vec!["11".to_string()]]);
        for text in [
            "student,late,days\n11,1,3",
            "Late?,DaysLate,Student\n1,3,11",
            "student,weekday,days allowed,lateness (days)\n11,5,2,3",
            "student,template,late_days\n11,1,3",
            "student,late\n11,3",
            "student,days past deadline\n11,3",
            "student,penalty days\n11,3",
        ] {
            assert_eq!(parse(text), Ok(vec![Some(Late::Days(3))]), "{text}");
        }
        for (text, error) in [
            ("student,hours late\n11,5", "`hours late` isn't in days"),
            ("student,days,hours\n11,1,5", "`hours` isn't in days"),
            ("student,weeks late\n11,5", "no title clearly means days late"),
            ("student,late (h)\n11,5", "no title clearly means days late"),
            ("student,late days left\n11,5", "no title clearly means days late"),
            ("student,late\n11,1", "no title clearly means days late"),
            ("student,days,days late\n11,1,3", "both `days` and `days late`"),
        ] {
            assert!(parse(text).unwrap_err().contains(error), "{text}");
        }
    }

    #[test]
    fn an_accent_may_be_a_character_of_its_own() {
        for (folder, typed) in [("Jose\u{301}", "José,1"), ("José", "Jose\u{301},1")] {
            assert_eq!(parse(typed, &[vec![folder.into()]]), Ok(vec![Some(Late::Days(1))]));
        }
    }

    #[test]
    fn lists_are_read_as_people_type_them() {
        let names = [&["Lee, Ann_1", "1"][..], &["bo"], &["cy"]];
        let names = names.map(|it| it.iter().map(ToString::to_string).collect::<Vec<_>>());
        for text in [
            "\"Lee, Ann_1\",2\nbo,0\n",
            "# extensions\nstudent,days\n\n1, 2\n bo ,0,\n",
            "Days late,Student,Reason\n2,1,\n0,bo,ill",
            "sep=;\nLee, Ann_1;1,5\nbo;0",
            "Lee, Ann_1\t2.0\nbo\t0\n",
            "Lab 2\n\nstudent,days\n1,2\nbo,0",
            "Late days,\n,\n1,2\nbo,0",
            "Lab 2, late days\nLee, Ann_1;2\nbo;0",
            "Exported,2026-01-31\nstudent,days\n1,2\nbo,0",
            ",1,2\n,bo,0",
            "Report,,\n,student,days\n,1,2\n,bo,0",
            "Lee,\u{a0}Ann_1;2\nbo;0",
        ] {
            let listed = parse(text, &names);
            assert_eq!(listed, Ok(vec![Some(Late::Days(2)), Some(Late::No), None]), "{text}");
        }
        for (text, error) in [
            ("bob,1", "line 1: 0 submissions are named `bob`"),
            ("bo,1\n\nbo,2", "line 3: `bo` occurs twice"),
            ("bo,1,5", "line 1 must have two cells"),
            ("bo 1", "line 1 must have two cells"),
            ("cy 1\nbo,1", "line 1 must have two cells"),
            ("cy\nbo,1", "line 1 must have two cells"),
            ("bob,1\nbo,1", "line 1: 0 submissions are named `bob`"),
            ("student,days\n,2", "line 2 has days, but no student"),
            ("#N/A,1", "line 1: 0 submissions are named `#N/A`"),
            ("bo,two", "line 1: `two` isn't a number"),
        ] {
            assert!(parse(text, &names).unwrap_err().starts_with(error), "{text}");
        }
    }
}
