//! Takes the names in each platform's export, and its sheet, to the filled sheet and the feedback.

use super::feedback;
use super::sheet::{Filled, Sheet};
use crate::grade::{Grade, LabGrade, Reason, RunFailure, ScenarioGrade, SeedName, Stage, Stopped};
use crate::lab::Lab;
use crate::late::Late;
use crate::parts::Parts;
use crate::report::{self, Visibility};
use crate::score::{HandIn, Scored, Scoring};
use crate::submission::{Source, class};
use crate::table;
use std::fs;
use std::io::Cursor;
use std::path::Path;

const MOODLE_FILES: [&str; 2] =
    ["Stüdent, A_11_assignsubmission_file", "Stüdent, A_12_assignsubmission_file_"];
const MOODLE: &str = "\
Identifier,Full name,Status,Grade,Maximum grade,Last modified (grade),Feedback comments
Participant 12,\"Stüdent, A\",Submitted for grading - 3 hours late -,,20.00,-,
Participant 11,\"Stüdent, A\",Submitted for grading -,3.00,20.00,-,
Participant 13,=1+1,No submission -,,20.00,-,
";
const CANVAS_FILES: [&str; 3] =
    ["studenta_LATE_11_901_lab2-1.zip", "studentb_12_902_lib.rs", "studentc_13_link.html"];
const CANVAS: &str = "\
Student,ID,SIS Login ID,Section,Lab 1 (70),Lab 2 (71),Current Score
    Points Possible,,,,5.00,20.00,(read only)
\"Student, A\",11,a,One,5.00,,100
\"Student, B\",12,b,One,4.00,EX,80
";
const BLACKBOARD_FILES: [&str; 2] = [
    "Lab_2_a_b_attempt_2026-01-31-10-00-00_lab2.zip",
    "Lab_2_b_attempt_2026-01-31-10-00-00_lab2.zip",
];
const BLACKBOARD: &str = "\
Last Name\tUsername\tTotal [Total Pts: up to 20 Score] |70\tLab_2 [Total Pts: 20 Score] |71
Student\tB\t0\tNeeds Grading
Student\ta_b\t0\tNeeds Grading
";

fn export(names: &[&str]) -> Vec<Source> {
    let folder = tempfile::tempdir().unwrap();
    for name in names {
        fs::write(folder.path().join(name), "").unwrap();
    }
    class::students_of_export(folder.path(), Path::new("grades")).unwrap()
}

/// Gives the first submission 10 of 10 points, the second 5, and the others 0.
fn results(sources: &[Source]) -> Vec<Scored> {
    let mut results = Vec::new();
    for (at, source) in (0..).zip(sources) {
        let scenario = ScenarioGrade {
            lost_to_cap: 0,
            name: "one_2a".into(),
            part: "2a".into(),
            about: String::new(),
            points: 10,
            cost: 1,
            passed: 2 - at,
            not_run: at,
            failures: Vec::new(),
        };
        let grade = Grade {
            submission: source.name.clone(),
            visible: 2,
            hidden: 0,
            parts: Parts::all(),
            stopped: None,
            remarks: Vec::new(),
            labs: vec![LabGrade { lab: Lab::Lab2, scenarios: vec![scenario] }],
        };
        results.push(Scoring::default().apply(&at.to_string(), grade, HandIn::default()));
    }
    results
}

fn fill(names: &[&str], sheet: &[u8], column: Option<&str>) -> Result<Filled, String> {
    let sources = export(names);
    Ok(Sheet::parse(&table::decode(sheet)?.0, column, &sources)?.fill(&results(&sources)))
}

fn lines(filled: &Filled) -> Vec<&str> {
    str::from_utf8(&filled.bytes).unwrap().split_terminator("\r\n").collect()
}

#[test]
fn moodle_gets_points_and_comments_by_participant() {
    let filled = fill(&MOODLE_FILES, MOODLE.as_bytes(), None).unwrap();
    let expected = [
        MOODLE.lines().next().unwrap(),
        "Participant 12,\"Stüdent, A\",Submitted for grading - 3 hours late -,10.00,20.00,-,\
         5.00 of 10 points (2A 5.00 of 10).",
        "Participant 11,\"Stüdent, A\",Submitted for grading -,20.00,20.00,-,\
         10.00 of 10 points (2A 10.00 of 10).",
        "Participant 13,'=1+1,No submission -,,20.00,-,",
    ];
    assert_eq!(lines(&filled), expected);
    assert!(filled.notes[0].contains("earlier grades replaced: 1"), "{:?}", filled.notes);
    assert!(filled.notes[2].starts_with("upload filled-sheet.csv before feedback.zip"));
    let sheet = Sheet::parse(MOODLE, None, &export(&MOODLE_FILES)).unwrap();
    assert_eq!(sheet.late("Stüdent, A_12"), Some(Late::Days(1)));
}

#[test]
fn canvas_gets_only_the_chosen_assignment() {
    let filled = fill(&CANVAS_FILES, CANVAS.as_bytes(), Some("lab 2")).unwrap();
    let expected = [
        "Student,ID,SIS Login ID,Section,Lab 2 (71)",
        "    Points Possible,,,,20.00",
        "\"Student, A\",11,a,One,20.00",
        "\"Student, B\",12,b,One,EX",
    ];
    assert_eq!(lines(&filled), expected);
    let notes = filled.notes.join("\n");
    assert!(notes.contains("the points go into the column `Lab 2 (71)`"), "{notes}");
    assert!(notes.contains("`studentb_12` is excused"), "{notes}");
    assert!(notes.contains("`studentc_13` has no row"), "{notes}");
}

#[test]
fn canvas_gets_its_columns_in_its_own_order() {
    let sheet = "Lab 2 (71),Section,ID,Student\n20,,,Points Possible\n,One,11,A";
    let filled = fill(&CANVAS_FILES, sheet.as_bytes(), None).unwrap();
    assert_eq!(lines(&filled)[2], "A,11,One,20.00");
}

#[test]
fn canvas_needs_no_names() {
    let sheet = "Student,ID,Section,Lab 2 (71)\n,,,Manual Posting\n,,,20.00\n,11,One,3.00";
    let filled = fill(&CANVAS_FILES, sheet.as_bytes(), None).unwrap();
    assert_eq!(lines(&filled)[2..], ["    Points Possible,,,20.00", ",11,One,20.00"]);
    let error = fill(&CANVAS_FILES, sheet.replace(",,,20.00\n", "").as_bytes(), None).unwrap_err();
    assert!(error.contains("no row `Points Possible`"), "{error}");
}

#[test]
fn an_accent_may_be_a_character_of_its_own() {
    let files = ["Lab_jose\u{301}_attempt_2026-01-31-10-00-00_lab2.zip"];
    let sheet = "Username,Übung [Total Pts: 20 Score] |71\nJosé,";
    let filled = fill(&files, sheet.as_bytes(), Some("U\u{308}bung")).unwrap();
    assert_eq!(lines(&filled)[1], "\"José\",\"20.00\"");

    let sheet =
        "ID,Gruppe,Bewertung,Bestwertung,Zuletzt gea\u{308}ndert (Bewertung)\n11,Grün,,20,-";
    let error = fill(&["Gru\u{308}n_11_assignsubmission_file"], sheet.as_bytes(), None);
    assert!(error.unwrap_err().contains("is a group"));
}

#[test]
fn blackboard_finds_usernames_with_underscores() {
    let filled = fill(&BLACKBOARD_FILES, BLACKBOARD.as_bytes(), None).unwrap();
    let expected = [
        "\u{feff}\"Last Name\",\"Username\",\"Lab_2 [Total Pts: 20 Score] |71\"",
        "\"Student\",\"B\",\"10.00\"",
        "\"Student\",\"a_b\",\"20.00\"",
    ];
    assert_eq!(lines(&filled), expected);
}

#[test]
fn a_sheet_can_be_saved_by_a_spreadsheet() {
    let expected = fill(&MOODLE_FILES, MOODLE.as_bytes(), None).unwrap().bytes;
    let separated = |by: &str| MOODLE.replace(',', by).replace(&format!("{by} A"), ", A");
    let utf16 = format!("\u{feff}{}", separated("\t"));
    let variants: [Vec<u8>; 7] = [
        format!(",{}", MOODLE.replace('\n', "\n,")).into(),
        format!("\u{feff}{}", MOODLE.replace('\n', "\r\n")).into(),
        format!("sep=;\n{}", separated(";")).into(),
        format!("Grades of lab 2\n\n{MOODLE},,,\n").into(),
        MOODLE.replace("-,\n", "-,,,\n").into(),
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        MOODLE.chars().map(|it| u8::try_from(it).unwrap()).collect(),
    ];
    for (at, variant) in variants.iter().enumerate() {
        assert_eq!(fill(&MOODLE_FILES, variant, None).unwrap().bytes, expected, "variant {at}");
    }
}

#[test]
fn a_german_sheet_keeps_its_decimal_comma() {
    let sheet = "ID;Bewertung;Bestwertung;Zuletzt geändert (Bewertung)\nTeilnehmer/in12;;2,50;-";
    let filled = fill(&MOODLE_FILES, sheet.as_bytes(), None).unwrap();
    assert_eq!(lines(&filled)[1], "Teilnehmer/in12,\"1,25\",\"2,50\",-");
}

#[test]
fn three_digits_after_the_separator_are_decimals_in_moodle() {
    let english = "Identifier;Grade;Maximum grade;Last modified (grade)";
    let german = "ID;Bewertung;Bestwertung;Zuletzt geändert (Bewertung)";
    let half = |titles: &str, maximum: &str| {
        let filled = fill(&MOODLE_FILES, format!("{titles}\n12;;{maximum};-").as_bytes(), None)?;
        Ok::<_, String>(table::rows(lines(&filled)[1], b',')[0].cell(1).to_string())
    };
    for (titles, maximum, expected) in [
        (english, "100.000", "50.00"),
        (english, "100,000", "50,00"),
        (english, "100", "50.00"),
        (english, "1.000", "0.50"),
        (german, "1,000", "0,50"),
    ] {
        assert_eq!(half(titles, maximum).as_deref(), Ok(expected), "{maximum}");
    }
    assert!(half(english, "1,000").unwrap_err().contains("thousands or decimals"));
}

#[test]
fn the_comments_of_a_teacher_stay_as_they_are() {
    for comment in ["\"Oral exam, -2 for the log; +1 for tests\"", "\"- log\n- tests\""] {
        let row = format!("Participant 14,D,No submission -,12.00,20.00,-,{comment}");
        let filled = fill(&MOODLE_FILES, format!("{MOODLE}{row}").as_bytes(), None).unwrap();
        assert_eq!(lines(&filled)[4], row);
        let sheet = format!(
            "Username,Lab [Total Pts: 20 Score] |71,Grading Notes,Feedback to Learner\n\
             b,,{comment},\nc,3,,{comment}"
        );
        let filled = fill(&BLACKBOARD_FILES, sheet.as_bytes(), None).unwrap();
        assert_eq!(lines(&filled).concat().matches(comment).count(), 2, "{:?}", lines(&filled));
    }
}

#[test]
fn a_sheet_gets_the_capped_points_with_the_reason() {
    let sources = export(&MOODLE_FILES);
    let mut grade = results(&sources).remove(0).grade;
    let (seed, reason) = (SeedName::Visible(2), Reason::of_property("log matching"));
    grade.labs[0].scenarios[0].failures.push(RunFailure { seed, reason, facts: None });
    let scoring = Scoring { safety_cap: Some(40), ..Scoring::default() };
    let result = scoring.apply("0", grade, HandIn::default());
    let filled = Sheet::parse(MOODLE, None, &sources).unwrap().fill(&[result]);
    let row = lines(&filled)[2];
    assert!(
        row.contains(",8.00,20.00,") && row.contains("(log matching: one_2a, seed 2)"),
        "{row}"
    );
}

#[test]
fn an_error_in_a_comment_stays_text() {
    let sources = export(&MOODLE_FILES);
    let mut results = results(&sources);
    let why = vec!["<script>\";=cmd|x,-2+3\n@y".to_string()];
    results[0].grade.stopped = Some(Stopped { at: Stage::Reading, why });
    let filled = Sheet::parse(MOODLE, None, &sources).unwrap().fill(&results);
    assert!(lines(&filled)[2].ends_with("(script\"\";cmd|x,'-23y).\""), "{:?}", lines(&filled));
    assert_eq!(filled.notes.last().unwrap(), "submissions that can't be graded get 0 points: 1");
}

#[test]
fn a_wrong_sheet_is_refused() {
    let anonymous = ["anon_a1B2c_901_lab2.zip"];
    for (names, sheet, expected) in [
        (&MOODLE_FILES[..], CANVAS.to_string(), "no row has Moodle's titles"),
        (&MOODLE_FILES, String::new(), "no row has Moodle's titles"),
        (&MOODLE_FILES, MOODLE.replace("nt 1", "nt 2"), "no row belongs to a submission"),
        (&MOODLE_FILES, MOODLE.replace("nt 13", "nt 12"), "is in the lines 2 and 4"),
        (&MOODLE_FILES, MOODLE.replace("=1+1", "a,b,c"), "line 4 has 9 cells"),
        (&MOODLE_FILES, MOODLE.replace("20.00", "0"), "the assignment has 0 points"),
        (&MOODLE_FILES, MOODLE.lines().take(1).collect(), "there is only a header"),
        (&CANVAS_FILES, CANVAS.to_string(), "`Lab 1` (70), `Lab 2` (71)"),
        (&BLACKBOARD_FILES, BLACKBOARD.replace(": 20 Score", ": 20 Letter"), "show points"),
        (&anonymous, CANVAS.to_string(), "the export is anonymous"),
        (&["own.zip"], MOODLE.to_string(), "no submission has a name from Moodle"),
    ] {
        let error = fill(names, sheet.as_bytes(), None).unwrap_err();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn the_number_of_a_group_is_not_taken_for_a_participant() {
    let sheet = "Identifier,Group,Grade,Maximum grade,Last modified (grade)\n\
                 Participant 11,Lab 2: team B,,20,-\nParticipant 12,Lab 2: team A,,20,-";
    let error = fill(&["Lab 2 team A_11_assignsubmission_file"], sheet.as_bytes(), None);
    assert!(error.unwrap_err().contains("is a group"));
}

#[test]
fn a_cut_sheet_causes_no_panic() {
    for (names, sheet, column) in [
        (&MOODLE_FILES[..], MOODLE, None),
        (&CANVAS_FILES, CANVAS, Some("71")),
        (&BLACKBOARD_FILES, BLACKBOARD, None),
    ] {
        for at in 0..sheet.len() {
            let (start, end) = sheet.as_bytes().split_at(at);
            let _ = fill(names, start, column);
            let _ = fill(names, &[start, b"\"", end].concat(), column);
        }
    }
}

fn names_in_feedback(names: &[&str]) -> Vec<String> {
    let (out, sources) = (tempfile::tempdir().unwrap(), export(names));
    let results = results(&sources);
    for result in &results {
        let folder = out.path().join(&result.folder);
        report::write_scored(&folder, result, Visibility::Visible).unwrap();
    }
    let Some(bytes) = feedback::archive(out.path(), &sources, &results).unwrap() else {
        return Vec::new();
    };
    let mut zip = zip::ZipArchive::new(Cursor::new(bytes)).unwrap();
    (0..zip.len()).map(|at| zip.by_index(at).unwrap().name().unwrap().to_string()).collect()
}

#[test]
fn feedback_has_the_names_that_the_platform_looks_for() {
    let in_moodle = MOODLE_FILES.map(|it| format!("{it}/feedback.html"));
    assert_eq!(names_in_feedback(&MOODLE_FILES), in_moodle);
    assert_eq!(names_in_feedback(&CANVAS_FILES), CANVAS_FILES[..2]);
    assert!(names_in_feedback(&BLACKBOARD_FILES).is_empty());
}
