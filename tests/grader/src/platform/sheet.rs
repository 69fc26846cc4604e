//! Fills in the grade sheet that a teacher has downloaded from a platform.

use super::columns::{self, Columns};
use super::{Origin, Platform, usernames};
use crate::grade::Stage;
use crate::late::Late;
use crate::report::{points, short};
use crate::score::Scored;
use crate::submission::Source;
use crate::table::{self, Row, is_digits};
use csv::{QuoteStyle, Terminator, WriterBuilder};
use std::collections::BTreeMap;
use std::fmt::Write;

/// The name of the filled sheet in the folder of the results.
pub(crate) const FILE: &str = "filled-sheet.csv";

/// A comment quotes at most this many characters of an error.
const MAX_QUOTED: usize = 300;

/// A grade sheet, with the row of each submission.
#[derive(Clone, Debug)]
pub(crate) struct Sheet {
    platform: Platform,
    header: Row,
    rows: Vec<Row>,
    columns: Columns,
    /// The possible points, in hundredths.
    points: u64,
    /// The position in `rows` of each student, by the platform's [folded](table::folded) id.
    students: BTreeMap<String, usize>,
    /// The position in `rows` of each submission that has a row, by its name.
    submissions: BTreeMap<String, usize>,
}

/// A sheet with grades.
#[derive(Debug)]
pub(crate) struct Filled {
    pub bytes: Vec<u8>,
    /// What the teacher should know before the import.
    pub notes: Vec<String>,
}

impl Sheet {
    /// Parses the sheet of the platform that the submissions are from. `column` is `--column`.
    pub(crate) fn parse(
        text: &str,
        column: Option<&str>,
        sources: &[Source],
    ) -> Result<Self, String> {
        let platform = platform_of(sources)?;
        let (mut header, mut rows) = split(text, platform)?;
        if rows.is_empty() {
            return Err("there is only a header, and no student: download the sheet again".into());
        }
        for row in &mut rows {
            if (header.cells.len()..row.cells.len()).any(|at| !row.cell(at).is_empty()) {
                return Err(format!(
                    "line {} has {} cells, but the header has {}: download the sheet again",
                    row.line,
                    row.cells.len(),
                    header.cells.len()
                ));
            }
            row.cells.resize(header.cells.len(), String::new());
        }
        let mut columns = Columns::new(platform, &mut header, &mut rows, column)?;
        columns.kept.retain(|at| !header.cell(*at).is_empty());
        let points = columns.points()?;
        let students = students(platform, &rows, columns.id)?;
        let submissions = BTreeMap::new();
        let mut sheet = Self { platform, header, rows, columns, points, students, submissions };
        sheet.find_rows(sources)?;
        Ok(sheet)
    }

    fn find_rows(&mut self, sources: &[Source]) -> Result<(), String> {
        let exported = sources.iter().filter(|it| it.origin.is_some());
        let class: Vec<&str> = exported.map(|it| it.name.as_str()).collect();
        for Source { name, origin, .. } in sources {
            let ids = match origin {
                Some(Origin::Moodle { id } | Origin::Canvas { id, .. }) => vec![id.as_str()],
                Some(Origin::Blackboard { .. }) => usernames(name, &class),
                None => continue,
            };
            self.check_group(name)?;
            let row = ids.iter().find_map(|it| self.students.get(&table::folded(it)));
            let Some(&row) = row else { continue };
            if let Some((other, _)) = self.submissions.iter().find(|(_, it)| **it == row) {
                let line = self.rows[row].line;
                return Err(format!(
                    "`{other}` and `{name}` both belong to line {line}: remove one"
                ));
            }
            self.submissions.insert(name.clone(), row);
        }
        if self.submissions.is_empty() {
            return Err(format!(
                "no row belongs to a submission, such as `{}`: download this assignment's sheet",
                class[0]
            ));
        }
        Ok(())
    }

    /// Refuses the submission of a group in Moodle, whose number could be that of any participant.
    fn check_group(&self, submission: &str) -> Result<(), String> {
        let Some(column) = self.columns.group else { return Ok(()) };
        // Moodle removes characters such as `:` and `/` from the name of a folder.
        let letters = |text| table::normalized(text).replace(|it: char| !it.is_alphanumeric(), "");
        let name = letters(submission.rsplit_once('_').map_or(submission, |it| it.0));
        let mut groups = self.rows.iter().map(|it| it.cell(column)).filter(|it| !it.is_empty());
        if groups.any(|group| letters(group) == name) {
            return Err(format!(
                "`{submission}` is a group, and rows are students: leave out --sheet, and copy \
                 the points from grades.csv"
            ));
        }
        Ok(())
    }

    /// Returns the id in the row of a submission.
    pub(crate) fn id(&self, submission: &str) -> Option<&str> {
        Some(self.rows[*self.submissions.get(submission)?].cell(self.columns.id))
    }

    /// Returns how late a submission is, if the sheet has Moodle's status.
    pub(crate) fn late(&self, submission: &str) -> Option<Late> {
        let status = self.columns.status?;
        let row = self.submissions.get(submission);
        Some(row.map_or(Late::No, |at| Late::of_moodle(self.rows[*at].cell(status))))
    }

    /// Enters the final points, scaled to the sheet's possible points, and a comment.
    pub(crate) fn fill(&self, results: &[Scored]) -> Filled {
        let Columns { grade: column, feedback, feedback_format, .. } = self.columns;
        let (mut rows, mut notes) = (self.rows.clone(), Vec::new());
        if self.platform == Platform::Moodle {
            let zip = super::feedback::FILE;
            notes.push(format!("upload {FILE} before {zip}, or Moodle skips the grades"));
        } else {
            // A gradebook's only assignment may be another one than that of the submissions.
            notes.push(format!("the points go into the column `{}`", self.header.cell(column)));
        }
        let (mut filled, mut replaced) = (0, 0);
        for result in results {
            let name = &result.grade.submission;
            let Some(&at) = self.submissions.get(name) else {
                notes.push(format!("`{name}` has no row in the sheet: enter the points by hand"));
                continue;
            };
            let row = &mut rows[at];
            if self.platform == Platform::Canvas && row.cell(column).eq_ignore_ascii_case("EX") {
                notes.push(format!("`{name}` is excused in the sheet, and stays so"));
                continue;
            }
            filled += 1;
            if row.cell(column).contains(|it: char| it.is_ascii_digit()) {
                replaced += 1;
            }
            let scaled = result.score.credit() * self.points / result.score.points().max(1);
            row.cells[column] = self.number(scaled);
            if let Some(feedback) = feedback {
                row.cells[feedback] = table::as_text(&comment(result));
            }
            if let Some(format) = feedback_format {
                row.cells[format] = "SMART_TEXT".to_string();
            }
        }
        let all = self.students.len();
        let mut count = format!("{filled} of the sheet's {all} students get points");
        count += "; the other rows are unchanged";
        if replaced > 0 {
            let _ = write!(count, "; earlier grades replaced: {replaced}");
        }
        notes.insert(0, count);
        if let Some(result) = results.first().filter(|it| it.score.points() != self.points) {
            let (own, sheet) = (short(result.score.points()), short(self.points));
            notes.insert(1, format!("{own} points are scaled to the sheet's {sheet}"));
        }
        let is_unread = |it: &&Scored| {
            it.grade.stopped.as_ref().is_some_and(|stopped| stopped.at == Stage::Reading)
        };
        let unread = results.iter().filter(is_unread).count();
        if unread > 0 {
            notes.push(format!("submissions that can't be graded get 0 points: {unread}"));
        }
        Filled { bytes: self.write(&rows), notes }
    }

    /// Formats points with the decimal separator of the sheet.
    fn number(&self, hundredths: u64) -> String {
        let separator = self.columns.maximum.chars().rfind(|it| ['.', ','].contains(it));
        points(hundredths).replace('.', &separator.unwrap_or('.').to_string())
    }

    /// Writes UTF-8 with commas, which all three platforms import by default.
    fn write(&self, rows: &[Row]) -> Vec<u8> {
        let (mark, quotes) = match self.platform {
            Platform::Moodle | Platform::Canvas => ("", QuoteStyle::Necessary),
            Platform::Blackboard => ("\u{feff}", QuoteStyle::Always),
        };
        let mut builder = WriterBuilder::new();
        builder.quote_style(quotes).terminator(Terminator::CRLF);
        let mut writer = builder.from_writer(mark.as_bytes().to_vec());
        for row in [&self.header].into_iter().chain(rows) {
            let mut cells = Vec::new();
            for &at in &self.columns.kept {
                // The platform finds a student and an assignment by their exact names.
                let is_exact = at == self.columns.id || row.line == self.header.line;
                cells.push(if is_exact {
                    row.cell(at).into()
                } else if self.columns.imported.contains(&at) {
                    row.cells[at].clone()
                } else {
                    table::as_text(&row.cells[at])
                });
            }
            if cells.iter().any(|it| !it.trim().is_empty()) {
                writer.write_record(&cells).expect("all rows have the same columns");
            }
        }
        writer.into_inner().expect("writing to memory can't fail")
    }
}

fn platform_of(sources: &[Source]) -> Result<Platform, String> {
    let origins: Vec<&Origin> = sources.iter().filter_map(|it| it.origin.as_ref()).collect();
    let Some(platform) = origins.first().map(|it| it.platform()) else {
        return Err("no submission has a name from Moodle, Canvas or Blackboard: grade the \
                    platform's export, as it is"
            .into());
    };
    if let Some(other) = origins.iter().map(|it| it.platform()).find(|it| *it != platform) {
        return Err(format!("the submissions are from {platform} and {other}: grade them apart"));
    }
    if origins.iter().any(|it| it.is_anonymous()) {
        return Err("the export is anonymous, but Canvas's gradebook has no anonymous ids: leave \
                    out --sheet, and copy the points from grades.csv"
            .into());
    }
    Ok(platform)
}

/// Returns the header, and the rows below it.
fn split(text: &str, platform: Platform) -> Result<(Row, Vec<Row>), String> {
    let required = columns::required(platform);
    let is_header = |row: &Row| {
        row.cells.len() > 1 && required.iter().all(|titles| columns::find(row, titles).is_some())
    };
    for separator in table::SEPARATORS {
        let mut rows = table::rows(text, separator).into_iter().skip_while(|it| !is_header(it));
        if let Some(header) = rows.next() {
            return Ok((header, rows.collect()));
        }
    }
    let titles: Vec<String> = required.iter().map(|it| format!("`{}`", it[0])).collect();
    let sheet = match platform {
        Platform::Moodle => "the assignment's grading worksheet",
        Platform::Canvas | Platform::Blackboard => "the gradebook",
    };
    Err(format!(
        "no row has {platform}'s titles {}: download {sheet}, with English as your language",
        titles.join(", ")
    ))
}

/// Returns the position of each student's row, by the folded id.
fn students(
    platform: Platform,
    rows: &[Row],
    column: usize,
) -> Result<BTreeMap<String, usize>, String> {
    let mut students = BTreeMap::new();
    for (at, row) in rows.iter().enumerate() {
        let (line, cell) = (row.line, row.cell(column));
        if cell.is_empty() {
            continue;
        }
        // Moodle writes `Participant 4711`.
        let id = match platform {
            Platform::Moodle => cell.trim_start_matches(|it: char| !it.is_ascii_digit()),
            Platform::Canvas | Platform::Blackboard => cell,
        };
        if platform != Platform::Blackboard && !is_digits(id) {
            return Err(format!(
                "line {line}: `{cell}` isn't an id of {platform}: download the sheet again"
            ));
        }
        if let Some(first) = students.insert(table::folded(id), at) {
            let first = rows[first].line;
            return Err(format!("`{cell}` is in the lines {first} and {line}: remove one"));
        }
    }
    Ok(students)
}

/// Returns a student's feedback, in one line.
fn comment(Scored { grade, score, .. }: &Scored) -> String {
    let (credit, of) = (points(score.credit()), short(score.points()));
    let mut sentences = vec![format!("{credit} of {of} points ({}).", score.by_part())];
    sentences.extend(score.about_deductions());
    if let Some(stopped) = &grade.stopped {
        // An error quotes the student. The platforms show HTML, and spreadsheets run formulas.
        let is_harmless = |it: &char| !it.is_control() && !"<>&=+@".contains(*it);
        let error = stopped.why.first().map_or("", String::as_str);
        let error: String = error.chars().filter(is_harmless).take(MAX_QUOTED).collect();
        sentences.push(format!("Status: {} ({error}).", stopped.at));
    }
    let scenarios = grade.labs.iter().flat_map(|lab| &lab.scenarios);
    let failed: Vec<&str> =
        scenarios.filter(|it| !it.failures.is_empty()).map(|it| it.name.as_str()).collect();
    if !failed.is_empty() {
        sentences.push(format!("Failed: {}.", failed.join(", ")));
    }
    sentences.join(" ")
}
