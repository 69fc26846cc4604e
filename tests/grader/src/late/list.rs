//! Reads the file of `--late-days`.

use super::Late;
use crate::table::{self, Row};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

const SMALLER_UNITS: [&str; 3] = ["hour", "minute", "seconds"];

/// The positions of the submissions that each accepted name can mean.
#[derive(Default)]
struct Names {
    exact: BTreeMap<String, BTreeSet<usize>>,
    normalized: BTreeMap<String, BTreeSet<usize>>,
}

impl Names {
    fn new(accepted: &[Vec<String>]) -> Self {
        let mut names = Self::default();
        for (at, own) in accepted.iter().enumerate() {
            for name in own {
                names.exact.entry(name.clone()).or_default().insert(at);
                names.normalized.entry(table::normalized(name)).or_default().insert(at);
            }
        }
        names
    }

    fn find(&self, name: &str) -> Vec<usize> {
        let found = self.exact.get(name).or_else(|| self.normalized.get(&table::normalized(name)));
        found.into_iter().flatten().copied().collect()
    }

    fn has(&self, name: &str) -> bool {
        !self.find(name).is_empty()
    }

    /// Whether a name is among the words of a text, in any case.
    fn occur_in(&self, text: &str) -> bool {
        let words = |it| format!(" {} ", table::folded(it).replace(is_not_in_word, " "));
        let text = words(text);
        self.exact.keys().any(|name| text.contains(&words(name)))
    }
}

fn is_not_in_word(character: char) -> bool {
    !character.is_alphanumeric()
}

/// Parses a student and a number of days in each row. `names` has the accepted names of each
/// submission. Returns the listed lateness of each submission.
pub(crate) fn parse(text: &str, names: &[Vec<String>]) -> Result<Vec<Option<Late>>, String> {
    let mut listed = vec![None; names.len()];
    let names = Names::new(names);
    let mut rows = split(text, &names);
    for caption in rows.drain(..count_captions(&rows, &names)) {
        eprintln!("note: line {} of the late days is skipped as a caption", caption.line);
    }
    drop_margin(&mut rows);
    let layout = Layout::take_header(&mut rows)?;
    for row in &rows {
        let (at, late) = layout.read(row, &names).map_err(|why| {
            let is_first = listed.iter().all(Option::is_none);
            if is_first { format!("{why}. Before a caption, write `# `") } else { why }
        })?;
        if listed[at].replace(late).is_some() {
            let (line, student) = (row.line, row.cell(layout.student));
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

    /// Returns the position of a row's submission, and how late it is.
    fn read(&self, row: &Row, names: &Names) -> Result<(usize, Late), String> {
        let (line, student, days) = (row.line, row.cell(self.student), row.cell(self.days));
        let has_more = (self.width..row.cells.len()).any(|at| !row.cell(at).is_empty());
        if days.is_empty() || has_more {
            return Err(format!(
                "line {line} must have two cells, a student and the days, such as `\"Lee, Ann\",2`"
            ));
        }
        if student.is_empty() {
            return Err(format!("line {line} has no student: add a name from grades.csv"));
        }
        let found = names.find(student);
        let [at] = found[..] else {
            return Err(format!(
                "line {line}: {} submissions are named `{student}`: use a name from grades.csv",
                found.len()
            ));
        };
        let days = table::hundredths(days).map_err(|why| format!("line {line}: {why}"))?;
        Ok((at, Late::of_days(days.div_ceil(100))))
    }
}

/// Whether a row has several cells, one of which is about time, and no digit.
fn is_header(row: &Row) -> bool {
    let has_digit = row.cells.concat().contains(|it: char| it.is_ascii_digit());
    let is_about_time = row.cells.iter().any(|it| Title::of(it) != Title::Other);
    row.cells.len() > 1 && is_about_time && !has_digit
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
        if SMALLER_UNITS.iter().any(|it| title.contains(it)) {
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

/// Splits a list at the separator that puts a student into the most rows, or else divides the most
/// rows. Drops comments and Excel's line `sep=;`.
fn split(text: &str, names: &Names) -> Vec<Row> {
    let rows_with = |separator| {
        let mut rows = table::rows(text, separator);
        rows.retain(|it| !it.cell(0).starts_with("# ") && !it.cell(0).starts_with("sep="));
        rows
    };
    let fit = |rows: &Vec<Row>| {
        let divided: Vec<&Row> = rows.iter().filter(|it| it.cells.len() > 1).collect();
        let with_student = divided.iter().filter(|it| it.cells.iter().any(|cell| names.has(cell)));
        Reverse((with_student.count(), divided.len()))
    };
    // Among equals, `min_by_key` takes the first.
    table::SEPARATORS.into_iter().map(rows_with).min_by_key(fit).unwrap_or_default()
}

/// Whether a row has nothing that could change a grade: no student, no number in a cell of its own,
/// and no word for something other than days late.
fn may_be_caption(row: &Row, names: &Names) -> bool {
    let text = row.cells.join(" ").to_lowercase();
    let has_number = row.cells.iter().any(|it| table::hundredths(it).is_ok());
    let has_other_unit = SMALLER_UNITS.iter().any(|it| text.contains(it))
        || ["week", "left", "remaining"].iter().any(|it| text.contains(it));
    !has_number && !has_other_unit && !names.occur_in(&text)
}

/// Counts the rows above the table, such as the name of the course or the date of an export.
fn count_captions(rows: &[Row], names: &Names) -> usize {
    let count = rows.iter().take_while(|it| may_be_caption(it, names)).count();
    if count == rows.len() {
        return 0;
    }
    let Some(header) = rows[..=count].iter().rposition(is_header) else { return count };
    // `Late days,` is a header only above students in the second column.
    let has_one_title = rows[header].cells[1..].concat().trim().is_empty();
    if header < count && has_one_title && !rows[count..].iter().any(|it| names.has(it.cell(1))) {
        return count;
    }
    header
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
        let both = [vec!["Jose\u{301}".to_string()], vec!["José".to_string()]];
        assert_eq!(parse("José,1", &both), Ok(vec![None, Some(Late::Days(1))]));
    }

    #[test]
    fn no_row_that_could_change_a_grade_is_skipped() {
        let names = [vec!["bo".to_string()], vec!["cy".to_string()]];
        for above in [
            "Hours late",
            "Hours late,",
            "student;hours late",
            "Late days left",
            "cy 3 days",
            "Cy: two",
            "cy，３",
            "\"cy,3,ill\"",
            "cy;3\nstudent,days",
            "cyy,3\nstudent,days",
        ] {
            let error = parse(&format!("{above}\nbo,1"), &names).unwrap_err();
            assert!(error.starts_with("line 1"), "{above}: {error}");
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
            "Late days for lab 2\n1,2\nbo,0",
            "Report,Late days\nExported on,Monday\nstudent,days\n1,2\nbo,0",
            "days,\n2,1\n0,bo",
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
            ("student,days\n,2", "line 2 has no student"),
            ("#N/A,1", "line 1: 0 submissions are named `#N/A`"),
            ("bo,two", "line 1: `two` isn't a number"),
        ] {
            assert!(parse(text, &names).unwrap_err().starts_with(error), "{text}");
        }
    }
}
