//! How late a submission is: from a time, from Moodle's status, or from the teacher's list.

use crate::table::{self, Row, is_digits};
use std::fmt;
use time::{Date, Month, PrimitiveDateTime, Time};

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// How late a submission is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Late {
    /// It is on time, or its time is unknown.
    #[default]
    No,
    /// Canvas has marked it as late, without a time. That counts as one day.
    Marked,
    /// This many days have begun since the deadline, at least one.
    Days(u64),
}

impl Late {
    fn of_days(days: u64) -> Self {
        if days == 0 { Self::No } else { Self::Days(days) }
    }

    /// Returns the number of days that the penalty counts.
    pub(crate) fn days(self) -> u64 {
        match self {
            Self::No => 0,
            Self::Marked => 1,
            Self::Days(days) => days,
        }
    }

    /// Reads the column `Status` of Moodle's worksheet: `Submitted - 1 day 2 hours late - Graded`.
    pub(crate) fn of_moodle(status: &str) -> Self {
        let status = status.to_lowercase().replace(char::is_whitespace, " ").replace('–', "-");
        let is_delay =
            |it: &&str| [" late", " spät", " später"].iter().any(|end| it.ends_with(end));
        let Some(delay) = status.split('-').map(str::trim).find(is_delay) else { return Self::No };
        // Moodle drops the smaller units, so `1 day` is more than a day.
        let mut days = 1;
        let words: Vec<&str> = delay.split_whitespace().collect();
        for pair in words.windows(2) {
            let Ok(number) = pair[0].parse::<u32>() else { continue };
            match pair[1] {
                "day" | "days" | "tag" | "tage" => days += u64::from(number),
                "year" | "years" | "jahr" | "jahre" => days += 365 * u64::from(number),
                _ => {}
            }
        }
        Self::Days(days)
    }
}

impl fmt::Display for Late {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::No => Ok(()),
            Self::Marked => f.write_str("late"),
            Self::Days(1) => f.write_str("1 day late"),
            Self::Days(days) => write!(f, "{days} days late"),
        }
    }
}

/// A date and a time of day, in the time zone of the platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LocalTime(PrimitiveDateTime);

impl LocalTime {
    /// Parses `2026-01-31 23:59:00` or `2026-01-31-23-59-00`. A time without seconds is the end of
    /// that minute, and a date without a time is the end of that day.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Self::of_fields(&text.trim().split(['-', ' ', 'T', ':']).collect::<Vec<_>>())
            .ok_or_else(|| format!("`{text}` isn't a date and time such as `2026-01-31 23:59`"))
    }

    fn of_fields(fields: &[&str]) -> Option<Self> {
        let (year, rest) = fields.split_first()?;
        if year.len() != 4 || !fields.iter().all(|it| is_digits(it)) {
            return None;
        }
        let rest: Vec<u8> = rest.iter().map(|it| it.parse().ok()).collect::<Option<_>>()?;
        let time = match rest[..] {
            [_, _] => Time::from_hms(23, 59, 59),
            [_, _, hour, minute] => Time::from_hms(hour, minute, 59),
            [_, _, hour, minute, second] => Time::from_hms(hour, minute, second),
            _ => return None,
        };
        let month = Month::try_from(rest[0]).ok()?;
        let date = Date::from_calendar_date(year.parse().ok()?, month, rest[1]).ok()?;
        Some(Self(PrimitiveDateTime::new(date, time.ok()?)))
    }

    /// Returns how late a submission at this time is.
    pub(crate) fn after(self, deadline: Self) -> Late {
        let seconds = u64::try_from((self.0 - deadline.0).whole_seconds()).unwrap_or(0);
        Late::of_days(seconds.div_ceil(SECONDS_PER_DAY))
    }
}

impl fmt::Display for LocalTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (hour, minute, second) = self.0.as_hms();
        write!(f, "{} {hour:02}:{minute:02}:{second:02}", self.0.date())
    }
}

/// Parses the file of `--late-days`: a student and a number of days in each row. `names` has the
/// accepted names of each submission. Returns the listed lateness of each submission.
pub(crate) fn parse_list(text: &str, names: &[Vec<String>]) -> Result<Vec<Option<Late>>, String> {
    let mut listed = vec![None; names.len()];
    let mut rows = rows_of_list(text);
    let layout = Layout::take_header(&mut rows)?;
    for row in &rows {
        let (line, student, days) = (row.line, row.cell(layout.student), row.cell(layout.days));
        let has_more = (layout.width..row.cells.len()).any(|at| !row.cell(at).is_empty());
        if days.is_empty() || has_more {
            return Err(format!(
                "line {line} must have two cells, a student and the days, such as `\"Lee, Ann\",2`"
            ));
        }
        let is_named = |at: &usize| names[*at].iter().any(|it| it == student);
        let found: Vec<usize> = (0..names.len()).filter(is_named).collect();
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

/// The columns of the file of `--late-days`.
struct Layout {
    student: usize,
    days: usize,
    /// The number of columns. Only a list with a header can have more than two.
    width: usize,
}

impl Layout {
    /// Removes the first row if it is a header: one of its titles is about time, and none has a
    /// digit. The student is in the first column that isn't about time.
    fn take_header(rows: &mut Vec<Row>) -> Result<Self, String> {
        let plain = Self { student: 0, days: 1, width: 2 };
        let Some(first) = rows.first() else { return Ok(plain) };
        let titles: Vec<Title> = first.cells.iter().map(|it| Title::of(it)).collect();
        let has_digit = first.cells.concat().contains(|it: char| it.is_ascii_digit());
        if has_digit || titles.len() < 2 || titles.iter().all(|it| *it == Title::Other) {
            return Ok(plain);
        }
        let header = rows.remove(0);
        let line = header.line;
        let days = column_of_days(&header, &titles, rows);
        let days = days.map_err(|why| format!("line {line}: {why}"))?;
        let student = titles.iter().position(|it| *it == Title::Other);
        let student = student.unwrap_or(usize::from(days == 0));
        Ok(Self { student, days, width: titles.len() })
    }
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

/// Splits a list at the separator of its first row. Drops comments and Excel's line `sep=;`.
fn rows_of_list(text: &str) -> Vec<Row> {
    let mut rows = Vec::new();
    for separator in table::SEPARATORS {
        rows = table::rows(text, separator);
        rows.retain(|it| !it.cell(0).starts_with("# ") && !it.cell(0).starts_with("sep="));
        if rows.first().is_some_and(|it| it.cells.len() > 1) {
            break;
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_begun_day_counts() {
        let time = |text| LocalTime::parse(text).unwrap();
        for deadline in ["2026-02-28", "2026-02-28 23:59", "2026-02-28T23:59:59"] {
            let late = |text| time(text).after(time(deadline));
            assert_eq!(late("2026-02-01-10-00-00"), Late::No);
            assert_eq!(late("2026-02-28-23-59-59"), Late::No);
            assert_eq!(late("2026-03-01-00-00-00"), Late::Days(1));
            assert_eq!(late("2026-03-01-23-59-59"), Late::Days(1));
            assert_eq!(late("2026-03-02-00-00-00"), Late::Days(2));
        }
        assert_eq!(time("2026-03-01-09-05-00").to_string(), "2026-03-01 09:05:00");
        for text in ["01/02/2026", "26-01-02", "2026-02-30", "2026-01-02 11:59 PM", "2026-01-02 9"]
        {
            assert!(LocalTime::parse(text).unwrap_err().contains(text));
        }
        assert!(LocalTime::parse("2026-01-02T10:00:00-05:00").is_err());
    }

    #[test]
    fn moodle_says_how_late_a_submission_is() {
        for (status, days) in [
            ("Submitted for grading -  - ", 0),
            ("No submission - Assignment is overdue by: 3 days 1 hour", 0),
            ("Submitted for grading - 5 mins 2 secs late -  - ", 1),
            ("Submitted for grading - 1 day late - Graded", 2),
            ("Submitted for grading – 1 day\u{a0}late – Graded", 2),
            ("Zur Bewertung abgegeben - 2 Tage 10 Stunden zu spät -  - ", 3),
        ] {
            assert_eq!(Late::of_moodle(status).days(), days, "{status}");
        }
    }

    #[test]
    fn only_a_title_that_means_days_late_is_taken() {
        let parse = |text| parse_list(text, &[vec!["11".to_string()]]);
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
    fn lists_are_read_as_people_type_them() {
        let names = [&["Lee, Ann_1", "1"][..], &["bo"], &["cy"]];
        let names = names.map(|it| it.iter().map(ToString::to_string).collect::<Vec<_>>());
        for text in [
            "\"Lee, Ann_1\",2\nbo,0\n",
            "# extensions\nstudent,days\n\n1, 2\n bo ,0,\n",
            "Days late,Student,Reason\n2,1,\n0,bo,ill",
            "sep=;\nLee, Ann_1;1,5\nbo;0",
            "Lee, Ann_1\t2.0\nbo\t0\n",
        ] {
            let listed = parse_list(text, &names);
            assert_eq!(listed, Ok(vec![Some(Late::Days(2)), Some(Late::No), None]), "{text}");
        }
        for (text, error) in [
            ("bob,1", "line 1: 0 submissions are named `bob`"),
            ("bo,1\n\nbo,2", "line 3: `bo` occurs twice"),
            ("bo,1,5", "line 1 must have two cells"),
            ("bo 1", "line 1 must have two cells"),
            ("#N/A,1", "line 1: 0 submissions are named `#N/A`"),
            ("bo,two", "line 1: `two` isn't a number"),
        ] {
            assert!(parse_list(text, &names).unwrap_err().starts_with(error), "{text}");
        }
    }
}
