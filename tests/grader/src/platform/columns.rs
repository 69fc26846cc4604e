//! Finds the columns in each platform's grade sheet.

use super::Platform;
use crate::table::{self, Row, is_digits};

// The titles in English and in German.
const MOODLE_ID: &[&str] = &["Identifier", "ID"];
const MOODLE_GRADE: &[&str] = &["Grade", "Bewertung"];
const MOODLE_MAXIMUM: &[&str] = &["Maximum grade", "Bestwertung"];
const MOODLE_MODIFIED: &[&str] = &["Last modified (grade)", "Zuletzt geändert (Bewertung)"];
const MOODLE_FEEDBACK: &[&str] = &["Feedback comments", "Feedback als Kommentar"];
const MOODLE_GROUP: &[&str] = &["Group", "Gruppe"];
const BLACKBOARD_ID: &[&str] = &["Username", "Benutzername"];

/// The positions of the columns that the grader uses.
#[derive(Clone, Debug, Default)]
pub(crate) struct Columns {
    /// The column by which the platform finds a student.
    pub id: usize,
    pub grade: usize,
    /// The possible points, as the sheet writes them.
    pub maximum: String,
    pub feedback: Option<usize>,
    /// Blackboard's format of the feedback.
    pub feedback_format: Option<usize>,
    /// Moodle's status, which says how late a submission is.
    pub status: Option<usize>,
    /// Moodle's group.
    pub group: Option<usize>,
    /// The columns to write. Other assignments are left out, so that an import can't undo their
    /// newer grades.
    pub kept: Vec<usize>,
    /// The columns that the platform imports: the grade, and the teacher's comments and notes.
    pub imported: Vec<usize>,
}

/// Returns the titles of the columns that a platform needs to import a sheet.
pub(crate) fn required(platform: Platform) -> &'static [&'static [&'static str]] {
    match platform {
        Platform::Moodle => &[MOODLE_ID, MOODLE_GRADE, MOODLE_MODIFIED],
        Platform::Canvas => &[&["Student", "LastName"], &["ID"], &["Section"]],
        Platform::Blackboard => &[BLACKBOARD_ID],
    }
}

/// Returns the first column with one of these titles, ignoring case.
pub(crate) fn find(header: &Row, titles: &[&str]) -> Option<usize> {
    let has_title = |at: &usize| {
        let found = table::folded(header.cell(*at));
        titles.iter().any(|it| it.to_lowercase() == found)
    };
    (0..header.cells.len()).find(has_title)
}

/// Finds a column that the platform imports, and gives it the exact title that the platform needs.
fn find_imported(header: &mut Row, titles: &[&str]) -> Option<usize> {
    for title in titles {
        if let Some(at) = find(header, &[title]) {
            header.cells[at] = (*title).to_string();
            return Some(at);
        }
    }
    None
}

impl Columns {
    /// Finds the columns in a header that has the [required] ones. `wanted` is `--column`.
    pub(crate) fn new(
        platform: Platform,
        header: &mut Row,
        rows: &mut [Row],
        wanted: Option<&str>,
    ) -> Result<Self, String> {
        let mut at = Vec::new();
        for titles in required(platform) {
            at.push(find_imported(header, titles).expect("the header has the required columns"));
        }
        match platform {
            Platform::Moodle if wanted.is_some() => {
                Err("Moodle's worksheet has only one assignment: leave out --column".into())
            }
            Platform::Moodle => Self::of_moodle(header, rows, at[0], at[1]),
            Platform::Canvas => Self::of_canvas(header, rows, &at, wanted),
            Platform::Blackboard => Self::of_blackboard(header, at[0], wanted),
        }
    }

    fn of_moodle(header: &mut Row, rows: &[Row], id: usize, grade: usize) -> Result<Self, String> {
        let maximum = find(header, MOODLE_MAXIMUM).ok_or(
            "there is no column `Maximum grade`: set the assignment's grade type to Point",
        )?;
        let mut all = rows.iter().map(|it| it.cell(maximum));
        let maximum = all.find(|it| !it.is_empty()).unwrap_or_default();
        let is_english = header.cell(grade) == MOODLE_GRADE[0];
        let feedback = find_imported(header, MOODLE_FEEDBACK);
        Ok(Self {
            id,
            grade,
            maximum: maximum_of_moodle(maximum, is_english),
            feedback,
            feedback_format: None,
            status: find(header, &["Status"]),
            group: find(header, MOODLE_GROUP),
            kept: (0..header.cells.len()).collect(),
            imported: feedback.into_iter().chain([grade]).collect(),
        })
    }

    /// Reads titles such as `Lab 2 (815)`. `required` has the positions of the required columns.
    fn of_canvas(
        header: &Row,
        rows: &mut [Row],
        required: &[usize],
        wanted: Option<&str>,
    ) -> Result<Self, String> {
        let (name, id, section) = (required[0], required[1], required[2]);
        let mut assignments = Vec::new();
        for column in 0..header.cells.len() {
            let parts = header.cell(column).strip_suffix(')').and_then(|it| it.rsplit_once('('));
            if let Some((title, id)) = parts
                && is_digits(id)
            {
                assignments.push(Assignment { column, title: title.trim(), id });
            }
        }
        let grade = choose(header, &assignments, wanted)?;
        let maximum = restore_points_possible(rows, name, id, grade).ok_or(
            "there is no row `Points Possible`: export the gradebook again, and don't edit it",
        )?;
        // Canvas expects the student's columns first, from the name to the section.
        let mut kept = vec![name];
        kept.extend(find(header, &["FirstName"]));
        kept.push(id);
        for title in ["SIS User ID", "SIS Login ID", "Integration ID", "Root Account"] {
            kept.extend(find(header, &[title]));
        }
        kept.extend([section, grade]);
        Ok(Self { id, grade, maximum, kept, imported: vec![grade], ..Self::default() })
    }

    /// Reads titles such as `Lab 2 [Total Pts: 100 Score] |815`.
    fn of_blackboard(header: &Row, id: usize, wanted: Option<&str>) -> Result<Self, String> {
        let (mut all, mut assignments) = (Vec::new(), Vec::new());
        for column in 0..header.cells.len() {
            let Some((rest, id)) = header.cell(column).rsplit_once('|') else { continue };
            let Some((title, _)) = rest.rsplit_once('[') else { continue };
            all.push(column);
            // A total that Blackboard calculates has `up to 100` points.
            if points_of_blackboard(rest).starts_with(|it: char| it.is_ascii_digit()) {
                assignments.push(Assignment { column, title: title.trim(), id: id.trim() });
            }
        }
        let grade = choose(header, &assignments, wanted)?;
        let points = points_of_blackboard(header.cell(grade));
        let (maximum, display) = points.split_once(' ').unwrap_or((points, ""));
        if ["Percentage", "Letter", "Text", "Complete/Incomplete"].contains(&display) {
            return Err(format!(
                "the column `{}` doesn't show points: set its primary display to Score",
                header.cell(grade)
            ));
        }
        // The columns for feedback follow their assignment.
        let end = all.iter().copied().find(|it| *it > grade).unwrap_or(header.cells.len());
        let own =
            |title: &str| (grade..end).find(|at| header.cell(*at).eq_ignore_ascii_case(title));
        let is_kept = |at: &usize| *at < all[0] || *at == id || (grade..end).contains(at);
        Ok(Self {
            id,
            grade,
            maximum: maximum.to_string(),
            feedback: own("Feedback to Learner"),
            feedback_format: own("Feedback Format"),
            kept: (0..header.cells.len()).filter(is_kept).collect(),
            imported: (grade..end).collect(),
            ..Self::default()
        })
    }

    /// Returns the possible points in hundredths.
    pub(crate) fn points(&self) -> Result<u64, String> {
        match table::hundredths(&self.maximum) {
            Ok(0) => Err("the assignment has 0 points: set its points on the platform".into()),
            Ok(points) => Ok(points),
            Err(why) => Err(format!("the assignment's possible points: {why}")),
        }
    }
}

/// Returns the grade in Canvas's row `Points Possible`. If the column of names is empty, it is the
/// only row above the students that has a number, and gets its name back for the import.
fn restore_points_possible(
    rows: &mut [Row],
    name: usize,
    id: usize,
    grade: usize,
) -> Option<String> {
    const NAME: &str = "Points Possible";
    if let Some(row) = rows.iter().find(|it| it.cell(name).eq_ignore_ascii_case(NAME)) {
        return Some(row.cell(grade).into());
    }
    if rows.iter().any(|it| !it.cell(name).is_empty()) {
        return None;
    }
    let above = rows.iter_mut().take_while(|it| it.cell(id).is_empty());
    let mut found: Vec<_> = above.filter(|it| table::hundredths(it.cell(grade)).is_ok()).collect();
    let [row] = &mut found[..] else { return None };
    row.cells[name] = format!("    {NAME}");
    Some(row.cell(grade).into())
}

/// Turns `100.000` into `100.00`, because Moodle writes no separator of thousands. A spreadsheet
/// may add one, so `1,000` in an English sheet and `1.000` in a German one stay ambiguous.
fn maximum_of_moodle(text: &str, is_english: bool) -> String {
    let Some((whole, decimals)) = text.split_once(['.', ',']) else { return text.into() };
    let may_be_thousands = whole.len() == 1 && text.contains(if is_english { ',' } else { '.' });
    match text.strip_suffix('0') {
        Some(shorter) if decimals.len() == 3 && !may_be_thousands => shorter.into(),
        _ => text.into(),
    }
}

/// Returns `100 Score` for `Lab 2 [Total Pts: 100 Score] |815`.
fn points_of_blackboard(title: &str) -> &str {
    let inside = title.rsplit('[').next().and_then(|it| it.split(']').next()).unwrap_or_default();
    inside.rsplit(':').next().unwrap_or_default().trim()
}

/// The column of an assignment in a gradebook.
struct Assignment<'a> {
    column: usize,
    title: &'a str,
    id: &'a str,
}

/// Returns the column of the only assignment, or of the one with the wanted title or number.
fn choose(header: &Row, all: &[Assignment<'_>], wanted: Option<&str>) -> Result<usize, String> {
    let mut found = Vec::new();
    for it in all {
        let names = [it.title, it.id, header.cell(it.column)].map(table::folded);
        if wanted.is_none_or(|wanted| names.contains(&table::folded(wanted))) {
            found.push(it.column);
        }
    }
    if let [column] = found[..] {
        return Ok(column);
    }
    if all.is_empty() {
        return Err("no column is an assignment: publish it, and download the sheet again".into());
    }
    let problem = match wanted {
        Some(wanted) => format!("{} assignments are named `{wanted}`", found.len()),
        None => format!("there are {} assignments", all.len()),
    };
    let names: Vec<String> = all.iter().map(|it| format!("`{}` ({})", it.title, it.id)).collect();
    Err(format!("{problem}: set --column to the title or number of one: {}", names.join(", ")))
}
