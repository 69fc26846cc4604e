//! `index.html`: the page for the student.
//!
//! It is a single file without scripts. Its Content-Security-Policy forbids scripts, in case text
//! from a submission isn't escaped correctly.

use super::text::{
    SEARCH, Verdict, by_part, clean, more, of_points, points, scenarios, scoring, search_command,
    seeds, short, shown_failures, unwritten, was_run,
};
use crate::grade::{Facts, Grade, LabGrade, RunFailure, ScenarioGrade, Stopped};
use crate::score::Score;
use linearizability::{PAGE_STYLE, escape};
use scenarios::catalogue::about_part;
use std::fmt::Write;

const STYLE: &str = include_str!("page.css");

/// Returns the page.
pub(crate) fn html(grade: &Grade, score: &Score) -> String {
    let lacks_a_lab = score.points() > 100 * u64::from(grade.points());
    let total = if score.is_adjusted() || lacks_a_lab {
        format!("<b>{}</b> of {} points", points(score.credit()), short(score.points()))
    } else if grade.labs.is_empty() {
        "No points".to_string()
    } else {
        format!("<b>{}</b> of {}", points(grade.credit()), of_points(grade.points()))
    };
    let mut body =
        format!("<h1>{}</h1>\n<p class=\"total\">{total}</p>\n", text(&grade.submission));
    for sentence in score.explanation() {
        let _ = writeln!(body, "<p>{}</p>", text(&sentence));
    }
    if let Some(stopped) = &grade.stopped {
        not_run_because(&mut body, stopped, was_run(grade));
    }
    overview(&mut body, &grade.labs);
    remarks(&mut body, &grade.remarks);
    failed(&mut body, grade);
    not_written(&mut body, grade);
    not_run(&mut body, grade);
    passed(&mut body, grade);
    let _ = writeln!(body, "<h2>How points are counted</h2>\n<p>{}</p>", scoring(grade, score));
    frame(&grade.submission, &body)
}

/// Returns a complete page with this body.
pub(crate) fn frame(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\"/>\n\
         <meta http-equiv=\"Content-Security-Policy\" \
         content=\"default-src 'none'; style-src 'unsafe-inline'\"/>\n\
         <meta name=\"viewport\" content=\"width=device-width\"/>\n\
         <title>{}</title>\n<style>\n{PAGE_STYLE}{STYLE}</style>\n</head>\n<body>\n{body}</body>\n</html>\n",
        text(title),
    )
}

/// Escapes a text for HTML.
pub(crate) fn text(text: &str) -> String {
    escape(&clean(text))
}

/// Encodes a path as a relative URL.
pub(crate) fn address(name: &str) -> String {
    let mut out = String::new();
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_./".contains(&byte) {
            out.push(byte.into());
        } else {
            let _ = write!(out, "%{byte:02X}");
        }
    }
    out
}

fn not_run_because(body: &mut String, stopped: &Stopped, was_run: bool) {
    let what = if was_run { "Some labs were not run" } else { "Not run" };
    let _ = writeln!(
        body,
        "<div class=\"stopped\">\n<h2>{what}: {}</h2>\n<pre>{}</pre>\n</div>",
        stopped.at,
        text(&stopped.why.join("\n")),
    );
}

/// Adds a table of points by lab and part.
fn overview(body: &mut String, labs: &[LabGrade]) {
    if labs.is_empty() {
        return;
    }
    *body += "<table>\n<thead><tr><th>part</th><th>about</th><th class=\"n\">points</th>\
              <th class=\"n\">of</th><th class=\"n\">scenarios passed</th></tr></thead>\n<tbody>\n";
    for lab in labs {
        let all: Vec<&ScenarioGrade> = lab.scenarios.iter().collect();
        row(body, " class=\"lab\"", &format!("Lab {}", lab.lab.title()), "", &all);
        for some in all.chunk_by(|a, b| a.part == b.part) {
            let part = &some[0].part;
            row(body, "", &part.to_uppercase(), about_part(part).unwrap_or_default(), some);
        }
    }
    *body += "</tbody>\n</table>\n";
}

fn row(body: &mut String, class: &str, name: &str, about: &str, scenarios: &[&ScenarioGrade]) {
    let credit = scenarios.iter().map(|scenario| scenario.credit()).sum();
    let worth: u32 = scenarios.iter().map(|scenario| scenario.points).sum();
    let passed = scenarios.iter().filter(|it| Verdict::of(it) == Verdict::Passed).count();
    let _ = writeln!(
        body,
        "<tr{class}><td>{}</td><td>{about}</td><td class=\"n\">{}</td><td class=\"n\">{worth}</td>\
         <td class=\"n\">{passed} of {}</td></tr>",
        text(name),
        points(credit),
        scenarios.len(),
    );
}

fn remarks(body: &mut String, remarks: &[String]) {
    if remarks.is_empty() {
        return;
    }
    *body += "<h2>Remarks</h2>\n<ul>\n";
    for remark in remarks {
        let _ = writeln!(body, "<li>{}</li>", text(remark));
    }
    *body += "</ul>\n";
}

fn with(grade: &Grade, verdict: Verdict) -> Vec<&ScenarioGrade> {
    scenarios(grade).filter(|scenario| Verdict::of(scenario) == verdict).collect()
}

fn failed(body: &mut String, grade: &Grade) {
    let mut failed = with(grade, Verdict::Failed);
    failed.retain(|scenario| !scenario.is_unwritten());
    if !failed.is_empty() {
        let _ = writeln!(body, "<h2>Failed: {}</h2>", failed.len());
    }
    for scenario in failed {
        article(body, scenario);
    }
}

/// Summarizes all scenarios that reach unwritten code, with the details of the first scenario.
fn not_written(body: &mut String, grade: &Grade) {
    let unwritten = unwritten(grade);
    let Some(first) = unwritten.first() else { return };
    let _ = writeln!(
        body,
        "<h2>Not written yet: {}</h2>\n<article>\n<p>The first is <code>{}</code>: {}.</p>\n<ul>",
        by_part(&unwritten),
        text(&first.name),
        text(&first.about),
    );
    shown_failures(first).take(1).for_each(|failure| one_seed(body, failure));
    *body += "</ul>\n</article>\n";
}

fn not_run(body: &mut String, grade: &Grade) {
    let not_run = with(grade, Verdict::NotRun);
    if !not_run.is_empty() && was_run(grade) {
        let names: Vec<String> = not_run.iter().map(|scenario| text(&scenario.name)).collect();
        let _ = writeln!(body, "<h2>Not run: {}</h2>\n<p>{}</p>", names.len(), names.join(", "));
    }
}

fn article(body: &mut String, scenario: &ScenarioGrade) {
    let _ = writeln!(
        body,
        "<article>\n<h3><code>{}</code> <span>{} of {}</span></h3>\n\
         <p>{}</p>\n<p class=\"note\">{}; cost of a failing seed: × {}</p>\n<ul>",
        text(&scenario.name),
        points(scenario.credit()),
        of_points(scenario.points),
        text(&scenario.about),
        seeds(scenario),
        scenario.cost,
    );
    for failure in shown_failures(scenario) {
        one_seed(body, failure);
    }
    if let Some(more) = more(scenario) {
        let _ = writeln!(body, "<li>{more}</li>");
    }
    *body += "</ul>\n";
    if let Some(command) = search_command(scenario) {
        let _ = writeln!(body, "<p>{SEARCH} <code class=\"copy\">{}</code></p>", text(&command));
    }
    *body += "</article>\n";
}

fn one_seed(body: &mut String, failure: &RunFailure) {
    let reason = text(&failure.reason.to_string());
    let _ = write!(body, "<li><b>{}</b>: {reason}", failure.seed);
    if let Some(facts) = &failure.facts {
        one_seed_facts(body, facts);
    }
    *body += "</li>\n";
}

fn one_seed_facts(body: &mut String, facts: &Facts) {
    let Facts { text: found, output, replay, picture } = facts;
    if !found.is_empty() {
        let _ = write!(body, "\n<p class=\"found\">{}</p>", text(found));
    }
    if !replay.is_empty() {
        let _ = write!(
            body,
            "\n<p>replay: <code class=\"copy\" title=\"click to select\">{}</code></p>",
            text(replay)
        );
    }
    if let Some(picture) = picture {
        let _ =
            write!(body, "\n<p><a href=\"./{}\">timeline of this run</a></p>", address(picture));
    }
    if !output.is_empty() {
        let _ = write!(body, "\n<p>output:</p>\n<pre>{}</pre>", text(output));
    }
}

fn passed(body: &mut String, grade: &Grade) {
    let passed = with(grade, Verdict::Passed);
    if passed.is_empty() {
        return;
    }
    let _ = writeln!(
        body,
        "<h2>Passed: {}</h2>\n<table>\n<thead><tr><th>scenario</th><th>about</th>\
         <th class=\"n\">points</th></tr></thead>\n<tbody>",
        passed.len()
    );
    for scenario in passed {
        let _ = writeln!(
            body,
            "<tr><td><code>{}</code></td><td>{}</td><td class=\"n\">{}</td></tr>",
            text(&scenario.name),
            text(&scenario.about),
            short(scenario.credit()),
        );
    }
    *body += "</tbody>\n</table>\n";
}
