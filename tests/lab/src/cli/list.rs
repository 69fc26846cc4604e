//! `lab list`: lists scenarios.

use super::arguments::{Numbering, ReadMode, choose};
use super::foreign::is_foreign;
use super::text::{WIDTH, count, wrap};
use super::toolkit::{Console, Stop, WELL};
use clap::Args;
use scenarios::catalogue::{Case, Catalogue, Origin, about_part};
use scenarios::points;
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt::Write;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// What to list: a part, a lab, a crate, a scenario or a Go test; all scenarios if omitted
    #[arg(value_name = "SCENARIO")]
    patterns: Vec<String>,
    #[command(flatten)]
    numbering: Numbering,
    /// Print a JSON array with one object for each scenario
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    reads: ReadMode,
}

/// One scenario as JSON. Other programs rely on these field names.
#[derive(Serialize)]
struct ScenarioObject<'a> {
    scenario: &'a str,
    part: &'a str,
    about: &'a str,
    go: &'a [&'a str],
    points: Option<u32>,
    /// The cost of a failing seed, as a multiple of that seed's share of the points.
    cost: Option<u32>,
    config: serde_json::Value,
}

pub(crate) fn list(
    catalogue: &Catalogue,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    let catalogue = arguments.numbering.apply(arguments.reads.apply(catalogue))?;
    let cases = choose(&catalogue, &arguments.patterns, console)?.cases;
    if let Origin::Foreign(solution) = catalogue.origin {
        let reasons: BTreeSet<_> = cases.iter().filter_map(|it| solution.unwritten(it)).collect();
        for why in reasons {
            console.say(format_args!("`run` leaves out some of these: {why}."));
        }
    }
    if arguments.json {
        let objects: Vec<String> = cases.iter().map(|case| object(case)).collect();
        writeln!(console.out, "[\n{}\n]", objects.join(",\n"))?;
        return Ok(WELL);
    }
    let is_graded = !is_foreign(&catalogue);
    let heading = |case: &Case| (case.scenario.part, about_part(case.default_part));
    for part in cases.chunk_by(|a, b| heading(a) == heading(b)) {
        let (name, title) = heading(part[0]);
        let about = title.map_or_default(|about| format!(": {about}"));
        let points: u32 = part.iter().filter_map(|case| points_of(case)).sum();
        let mut size = count(part.len(), "scenario");
        if is_graded {
            size = format!("{size}, {}", count(points as usize, "point"));
        }
        writeln!(console.out, "{name}{about} ({size})\n")?;
        for case in part {
            write!(console.out, "{}", entry(case, is_graded))?;
        }
        writeln!(console.out)?;
    }
    let go_tests: usize = cases.iter().map(|case| case.scenario.go.len()).sum();
    let scenarios = count(cases.len(), "scenario");
    if go_tests == 0 {
        writeln!(console.out, "{scenarios}")?;
    } else {
        writeln!(console.out, "{scenarios}, in place of {}", count(go_tests, "Go test"))?;
    }
    Ok(WELL)
}

fn object(case: &Case) -> String {
    let scenario = &case.scenario;
    let points = points::of(scenario.name);
    let object = ScenarioObject {
        scenario: scenario.name,
        part: scenario.part,
        about: scenario.about,
        go: scenario.go,
        points: points.map(|it| it.points),
        cost: points.map(|it| it.cost),
        config: case.config(),
    };
    serde_json::to_string(&object).unwrap_or_default()
}

fn entry(case: &Case, is_graded: bool) -> String {
    let scenario = &case.scenario;
    let points = if is_graded { points::of(scenario.name) } else { None };
    let worth = points.map(|it| format!(" ({})", count(it.points as usize, "point")));
    let mut text = format!("  {}{}\n", scenario.name, worth.unwrap_or_default());
    let _ = writeln!(text, "      {}", wrap(scenario.about, WIDTH - 6, 6));
    if let Some(points) = points {
        let _ = writeln!(text, "      A failing seed costs {} times its share.", points.cost);
    }
    if !scenario.go.is_empty() {
        let names = format!("Go: {}", scenario.go.join(", "));
        let _ = writeln!(text, "      {}", wrap(&names, WIDTH - 6, 10));
    }
    text
}

fn points_of(case: &Case) -> Option<u32> {
    points::of(case.name()).map(|it| it.points)
}
