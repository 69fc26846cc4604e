//! `grades.csv` and `summary.html`: all submissions of a batch.

use super::hidden;
use super::page::{address, frame, text};
use super::text::{Verdict, clean, points, scenarios, short, was_run};
use crate::grade::Grade;
use crate::lab::{Lab, all_parts};
use crate::late::Late;
use crate::scenario_grader::TESTED_LESS;
use crate::score::{Score, Scored};
use crate::{safety, table};
use scenarios::suites::kvsrv;
use std::collections::BTreeSet;
use std::fmt::Write;

/// What the summary shows beside the grades.
#[derive(Debug, Default)]
pub(crate) struct Extras {
    /// The files beside the summary that the platform imports.
    pub files: Vec<&'static str>,
    /// What the teacher should know before the import.
    pub notes: Vec<String>,
}

/// Returns a table in the format of RFC 4180: name, status, final points, possible points, and the
/// points of each graded part before a late penalty. The field of a part that wasn't submitted is
/// empty. If there are weights, a safety cap, late submissions or attempts, their columns follow.
pub(crate) fn csv(results: &[Scored]) -> String {
    let mut out = "submission,status,points,of".to_string();
    let parts = parts(results);
    for part in &parts {
        let _ = write!(out, ",{}", part.to_uppercase());
    }
    let has_final = results.iter().any(|it| it.score.has_details());
    if has_final {
        out += ",final,final of,days late,penalty %,attempt";
    }
    let has_cap = results.iter().any(|it| it.score.safety_cap.is_some());
    if has_cap {
        out += ",lost to safety cap,violations";
    }
    out += "\r\n";
    for result in results {
        let Scored { grade, score, .. } = result;
        let (name, credit) = (field(&grade.submission), points(score.credit()));
        let _ =
            write!(out, "{name},{},{credit},{}", field(&result.status()), short(score.points()));
        for part in &parts {
            let _ = write!(out, ",{}", of_part(grade, score, part).map_or_default(points));
        }
        if has_final {
            out += &final_fields(score);
        }
        if has_cap {
            let violated = field(&safety::violated(grade).join(", "));
            let _ = write!(out, ",{},{violated}", points(score.above_caps()));
        }
        out += "\r\n";
    }
    out
}

/// Returns the fields about the final points, each after a comma.
fn final_fields(score: &Score) -> String {
    let days = match score.hand_in.late {
        Late::No => String::new(),
        Late::Marked => "late".to_string(),
        Late::Days(days) => days.to_string(),
    };
    let attempt = score.hand_in.attempt.map_or_default(|it| it.to_string());
    let (credit, of) = (points(score.credit()), short(score.points()));
    format!(",{credit},{of},{days},{},{attempt}", short(score.penalty))
}

/// Returns the graded parts. Those without a number are left out unless a submission has them.
fn parts(results: &[Scored]) -> Vec<&'static str> {
    let counts = |part: &&str| results.iter().all(|it| it.grade.parts.has(part));
    let is_there =
        |part: &&str| results.iter().any(|it| of_part(&it.grade, &it.score, part).is_some());
    all_parts().filter(counts).filter(|part| !kvsrv::has_part(part) || is_there(part)).collect()
}

/// Returns the points for a part in hundredths, or `None` if it wasn't submitted.
fn of_part(grade: &Grade, score: &Score, part: &str) -> Option<u64> {
    if scenarios(grade).all(|it| it.part != part) {
        return None;
    }
    score.parts.iter().find(|it| it.part == part).map(|it| it.credit)
}

/// Quotes a text as one field. A leading apostrophe keeps spreadsheets from reading it as
/// a formula.
fn field(text: &str) -> String {
    let mut text = table::as_text(&clean(text));
    if text.contains(['"', ',', '\n']) {
        text = format!("\"{}\"", text.replace('"', "\"\""));
    }
    text
}

/// Returns a page with the points by lab, and how many submissions passed each scenario.
pub(crate) fn html(results: &[Scored], extras: &Extras) -> String {
    let run = results.iter().filter(|it| was_run(&it.grade)).count();
    let mut body = format!(
        "<h1>Grades</h1>\n<p class=\"total\"><b>{}</b> submissions, {run} of which were run</p>\n\
         <p><a href=\"./grades.csv\">grades.csv</a> has the points of each part.</p>\n",
        results.len()
    );
    for file in &extras.files {
        let _ = writeln!(body, "<p>Upload <a href=\"./{file}\">{file}</a> to the platform.</p>");
    }
    for note in &extras.notes {
        let _ = writeln!(body, "<p class=\"note\">{}</p>", text(note));
    }
    let violators = results.iter().filter(|it| !safety::violated(&it.grade).is_empty()).count();
    if violators > 0 {
        let _ = writeln!(
            body,
            "<p class=\"unsafe\">Submissions that violate a safety property: {violators}</p>"
        );
    }
    submissions(&mut body, results);
    difficulty(&mut body, results);
    frame("Grades", &body)
}

fn submissions(body: &mut String, results: &[Scored]) {
    let has_final = results.iter().any(|it| it.score.is_adjusted());
    let mut labels = Vec::new();
    if has_final {
        labels.push("final".to_string());
    }
    labels.extend(["points".to_string(), "of".to_string()]);
    let parts = parts(results);
    let counts = |lab: &Lab| parts.iter().any(|part| lab.has(part));
    labels.extend(Lab::all().filter(counts).map(|lab| format!("lab {}", lab.title())));
    *body += "<table class=\"grades\">\n<thead><tr><th>submission</th>";
    for label in &labels {
        let _ = write!(body, "<th class=\"n\">{label}</th>");
    }
    *body += "<th>status</th></tr></thead>\n<tbody>\n";
    for result in results {
        let Scored { folder, grade, score } = result;
        let (link, name) = (address(folder), text(&grade.submission));
        let _ = write!(body, "<tr><td><a href=\"./{link}/index.html\">{name}</a></td>");
        let mut numbers = Vec::new();
        if has_final {
            numbers.push(format!("{} of {}", points(score.credit()), short(score.points())));
        }
        numbers.push(points(grade.credit()));
        numbers.push(if grade.labs.is_empty() {
            String::new()
        } else {
            grade.points().to_string()
        });
        for lab in Lab::all().filter(counts) {
            let mine = grade.labs.iter().find(|it| it.lab == lab);
            numbers.push(mine.map_or_default(|it| points(it.credit())));
        }
        for (label, number) in labels.iter().zip(numbers) {
            let _ = write!(body, "<td class=\"n\" data-label=\"{label}\">{number}</td>");
        }
        let _ = writeln!(body, "<td>{}</td></tr>", status(result));
    }
    *body += "</tbody>\n</table>\n";
}

/// Returns the status, the lateness, the violated safety properties, and a link to the failures on
/// hidden seeds.
fn status(result: &Scored) -> String {
    let Scored { folder, grade, score } = result;
    let first = grade.stopped.as_ref().and_then(|stopped| stopped.why.first());
    let why = first.map_or_default(|line| format!(": {}", text(line)));
    let mut lines = vec![result.status() + &why];
    if score.penalty > 0 {
        lines.push(format!("{}: {}% less", score.hand_in.late, short(score.penalty)));
    } else if score.hand_in.late != Late::No {
        lines.push(score.hand_in.late.to_string());
    }
    let violated = safety::violated(grade).join(", ");
    if !violated.is_empty() {
        lines.push(format!("<span class=\"unsafe\">violates safety: {violated}</span>"));
    }
    for cap in &score.caps {
        lines.push(format!("lab {} is capped at {} points", cap.lab.title(), short(cap.limit)));
    }
    lines.extend(grade.remarks.iter().filter(|it| it.starts_with(TESTED_LESS)).map(|it| text(it)));
    if hidden::text(grade).is_some() {
        let link = address(&hidden::path(folder));
        lines.push(format!("<a href=\"./{link}\">failures on hidden seeds</a>"));
    }
    lines.join("<br/>")
}

/// Adds a table of how many submissions passed each scenario on every seed, in the order of the labs.
fn difficulty(body: &mut String, results: &[Scored]) {
    let labs = results.iter().flat_map(|it| &it.grade.labs);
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
