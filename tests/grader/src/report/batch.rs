//! `grades.csv` and `summary.html`: all submissions of a batch.

use super::page::{address, frame, text};
use super::text::{Verdict, clean, points, scenarios, was_run};
use crate::grade::{AnyGrade, ScenarioGrade};
use crate::lab::{AnyLab, all_parts};
use scenarios::suites::kvsrv;
use std::collections::BTreeSet;
use std::fmt::Write;

/// Returns a table in the format of RFC 4180: name, status, points, possible points, and the points
/// of each graded part. The field of a part that wasn't submitted is empty.
pub fn csv(grades: &[AnyGrade]) -> String {
    let mut out = "submission,status,points,of".to_string();
    let parts = parts(grades);
    for part in &parts {
        let _ = write!(out, ",{}", part.to_uppercase());
    }
    out += "\r\n";
    for grade in grades {
        let (name, credit) = (field(&grade.submission), points(grade.credit()));
        let _ = write!(out, "{name},{},{credit},{}", field(&grade.status()), grade.points());
        for part in &parts {
            let _ = write!(out, ",{}", of_part(grade, part).map(points).unwrap_or_default());
        }
        out += "\r\n";
    }
    out
}

/// Returns the graded parts. Those without a number are left out unless a submission has them.
fn parts(grades: &[AnyGrade]) -> Vec<&'static str> {
    let counts = |part: &&str| grades.iter().all(|grade| grade.parts.has(part));
    let is_there = |part: &&str| grades.iter().any(|grade| of_part(grade, part).is_some());
    all_parts().filter(counts).filter(|part| !kvsrv::has_part(part) || is_there(part)).collect()
}

/// Returns the points for a part in hundredths, or `None` if it wasn't submitted.
fn of_part(grade: &AnyGrade, part: &str) -> Option<u64> {
    scenarios(grade)
        .filter(|scenario| scenario.part == part)
        .map(ScenarioGrade::credit)
        .reduce(|a, b| a + b)
}

/// Quotes a text as one field. A leading apostrophe keeps spreadsheets from reading it as
/// a formula.
fn field(text: &str) -> String {
    let mut text = clean(text);
    if text.trim_start().starts_with(['=', '+', '-', '@']) {
        text.insert(0, '\'');
    }
    if text.contains(['"', ',', '\n']) {
        text = format!("\"{}\"", text.replace('"', "\"\""));
    }
    text
}

/// Returns a page with the points by lab, and how many submissions passed each scenario.
pub fn html(grades: &[AnyGrade]) -> String {
    let run = grades.iter().filter(|grade| was_run(grade)).count();
    let mut body = format!(
        "<h1>Grades</h1>\n<p class=\"total\"><b>{}</b> submissions, {run} of which were run</p>\n\
         <p><a href=\"./grades.csv\">grades.csv</a> has the points of each part.</p>\n",
        grades.len()
    );
    submissions(&mut body, grades);
    difficulty(&mut body, grades);
    frame("Grades", &body)
}

fn submissions(body: &mut String, grades: &[AnyGrade]) {
    *body +=
        "<table>\n<thead><tr><th>submission</th><th class=\"n\">points</th><th class=\"n\">of</th>";
    let parts = parts(grades);
    let counts = |lab: &AnyLab| parts.iter().any(|part| lab.has(part));
    for lab in AnyLab::all().filter(counts) {
        let _ = write!(body, "<th class=\"n\">lab {}</th>", lab.title());
    }
    *body += "<th>status</th></tr></thead>\n<tbody>\n";
    for grade in grades {
        let _ = write!(
            body,
            "<tr><td><a href=\"./{}/index.html\">{}</a></td><td class=\"n\">{}</td>\
             <td class=\"n\">{}</td>",
            address(&grade.submission),
            text(&grade.submission),
            points(grade.credit()),
            grade.points(),
        );
        for lab in AnyLab::all().filter(counts) {
            let mine = grade.labs.iter().find(|it| it.lab == lab);
            let credit = mine.map(|it| points(it.credit())).unwrap_or_default();
            let _ = write!(body, "<td class=\"n\">{credit}</td>");
        }
        let first = grade.stopped.as_ref().and_then(|stopped| stopped.why.first());
        let why = first.map(|line| format!(": {}", text(line))).unwrap_or_default();
        let _ = writeln!(body, "<td>{}{why}</td></tr>", grade.status());
    }
    *body += "</tbody>\n</table>\n";
}

/// Adds a table of how many submissions passed each scenario on every seed, in the order of the labs.
fn difficulty(body: &mut String, grades: &[AnyGrade]) {
    let labs = grades.iter().flat_map(|grade| &grade.labs);
    let all = labs.flat_map(|lab| lab.scenarios.iter().map(|it| (lab.lab, it)));
    let mut run: Vec<_> = all.filter(|(_, it)| Verdict::of(it) != Verdict::NotRun).collect();
    if run.is_empty() {
        return;
    }
    run.sort_by_key(|(lab, _)| *lab);
    *body += "<h2>Scenarios</h2>\n\
              <p>The submissions that passed a scenario on every seed.</p>\n\
              <table>\n<thead><tr><th>lab</th><th>scenario</th><th class=\"n\">passed</th><th></th>\
              </tr></thead>\n<tbody>\n";
    let mut shown = BTreeSet::new();
    for (lab, scenario) in run.iter().filter(|(lab, it)| shown.insert((*lab, it.name.clone()))) {
        let same = run.iter().filter(|(other, it)| other == lab && it.name == scenario.name);
        let of = same.clone().count();
        let passed = same.filter(|(_, it)| Verdict::of(it) == Verdict::Passed).count();
        let _ = writeln!(
            body,
            "<tr><td>{}</td><td><code>{}</code></td><td class=\"n\">{passed} of {of}</td>\
             <td class=\"bar\"><div><i style=\"width:{}%\"></i></div></td></tr>",
            lab.title(),
            text(&scenario.name),
            passed * 100 / of,
        );
    }
    *body += "</tbody>\n</table>\n";
}
