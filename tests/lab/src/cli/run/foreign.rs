//! `run` for a solution in another language. Its runs are slow, so a failure appears at once. And
//! some of its labs may not be written yet, or may not compile.

use super::{
    Arguments, Stopwatch, Sum, print_end, print_head, print_hint, print_left_out, table_head,
    table_row,
};
use crate::cli::arguments::{DEFAULT_SEEDS, choose};
use crate::cli::explain;
use crate::cli::parts::PartTable;
use crate::cli::pool::{Order, Plan, Progress};
use crate::cli::text::{WIDTH, count, wrap};
use crate::cli::toolkit::{Console, FAILED, Stop, WELL, bad};
use harness::Failure;
use harness::panics::PANIC;
use harness::run::Report;
use scenarios::catalogue::{Case, Catalogue, ForeignSolution};
use std::fmt::Write as _;
use std::mem;

/// The selected cases that can't run for one reason.
struct Obstacle {
    why: String,
    parts: Vec<String>,
    /// Whether the code doesn't compile, or the user has asked for just this unwritten code.
    is_error: bool,
}

/// A reason for which runs have failed. It is described only once.
struct Reason {
    /// See [`essence`].
    essence: String,
    scenario: &'static str,
    /// The other scenarios that have failed for this reason, each with its first such seed.
    others: Vec<String>,
}

/// What the runs have shown so far.
struct Findings<'a> {
    catalogue: &'a Catalogue,
    name_width: usize,
    /// The runs of the current scenario.
    runs: Vec<Report>,
    total: Sum,
    scenarios: usize,
    failing_scenarios: usize,
    parts: PartTable,
    reasons: Vec<Reason>,
    /// The seeds that were skipped or have failed.
    seeds: String,
    replay: Option<String>,
    /// Whether a failure has interrupted the table.
    needs_head: bool,
}

pub(crate) fn run(
    catalogue: &Catalogue,
    solution: &dyn ForeignSolution,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    let selected = choose(catalogue, &arguments.patterns, console)?.cases;
    let (cases, obstacles) = sort_out(catalogue, solution, &selected, &arguments.patterns);
    let mut errors = Vec::new();
    for obstacle in obstacles.iter().filter(|it| it.is_error) {
        errors.push(obstacle.why.as_str());
    }
    if cases.is_empty() {
        return Err(bad(if errors.is_empty() {
            obstacles[0].why.clone()
        } else {
            errors.join("\n")
        }));
    }
    let seeds = arguments.seeds.range(DEFAULT_SEEDS);
    let plan = Plan { cases: &cases, seeds, jobs: arguments.jobs.count(), order: Order::Ascending };
    let mut found = Findings::new(catalogue, &cases);
    print_head(&plan, found.name_width, console)?;

    let start = Stopwatch::now();
    let progress = Progress::new(plan.runs(), console.progress);
    plan.run_in_order(arguments.fail_fast, &progress, |case, run, ends_case| {
        solution.on_run(case, &run);
        let mut text = found.add(case, run);
        if ends_case {
            text += &found.end_case(case);
        }
        progress.suspend(|| write!(console.out, "{text}").and_then(|()| console.out.flush()))?;
        Ok(())
    })?;
    drop(progress);

    write!(console.out, "{}", found.failed_seeds())?;
    let Findings { total, parts, .. } = &found;
    let table = parts.has_several_parts().then(|| parts.to_string());
    let summary = found.summary(&obstacles);
    print_end(table, &summary, &total.figures(start.elapsed()), found.replay.clone(), console)?;
    if !arguments.fail_fast {
        print_left_out(plan.runs() - total.runs, console)?;
    }
    if !errors.is_empty() {
        console.out.flush()?;
        return Err(bad(errors.join("\n")));
    }
    if total.failed > 0 {
        return Ok(FAILED);
    }
    if arguments.seeds.is_default() {
        print_hint(catalogue, arguments, console)?;
    }
    Ok(WELL)
}

/// Compiles the selected cases. Returns those that can run, and why the others can't.
fn sort_out<'a>(
    catalogue: &Catalogue,
    solution: &dyn ForeignSolution,
    selected: &[&'a Case],
    patterns: &[String],
) -> (Vec<&'a Case>, Vec<Obstacle>) {
    let mut demanded = Vec::new();
    for pattern in patterns {
        let cases = catalogue.resolve(&[pattern]).map_or_default(|it| it.cases);
        if cases.iter().all(|case| solution.unwritten(case).is_some()) {
            demanded.extend(cases.iter().map(|case| case.name()));
        }
    }
    let (mut cases, mut obstacles) = (Vec::new(), Vec::<Obstacle>::new());
    for &case in selected {
        let Err(why) = solution.compile(case) else {
            cases.push(case);
            continue;
        };
        solution.on_left_out(case, &why);
        let at = obstacles.iter().position(|it| it.why == why).unwrap_or_else(|| {
            obstacles.push(Obstacle { why, parts: Vec::new(), is_error: false });
            obstacles.len() - 1
        });
        let obstacle = &mut obstacles[at];
        obstacle.is_error |= solution.unwritten(case).is_none() || demanded.contains(&case.name());
        // Of a part that runs otherwise, the single scenarios are named.
        let is_open =
            |it: &&Case| it.scenario.part == case.scenario.part && solution.compile(it).is_ok();
        let name = if selected.iter().any(is_open) {
            case.name().to_string()
        } else {
            case.scenario.part.to_uppercase()
        };
        if !obstacle.parts.contains(&name) {
            obstacle.parts.push(name);
        }
    }
    (cases, obstacles)
}

/// Returns what equal reasons have in common: the beginning of the facts without their numbers,
/// and the place of a panic.
fn essence(failure: &Failure) -> String {
    let mut lines = failure.facts.lines();
    let first = lines.next().unwrap_or_default().replace(|it: char| it.is_ascii_digit(), "");
    if failure.property == PANIC {
        return first + lines.next().unwrap_or_default();
    }
    // The states of the servers or the clients follow.
    let beginning = first.split([':', ';']).next().unwrap_or_default();
    format!("{}: {beginning}", failure.property)
}

impl<'a> Findings<'a> {
    fn new(catalogue: &'a Catalogue, cases: &[&Case]) -> Self {
        Self {
            catalogue,
            name_width: cases.iter().map(|case| case.name().len()).max().unwrap_or_default(),
            runs: Vec::new(),
            total: Sum::default(),
            scenarios: 0,
            failing_scenarios: 0,
            parts: PartTable::new(None),
            reasons: Vec::new(),
            seeds: String::new(),
            replay: None,
            needs_head: false,
        }
    }

    /// Adds a run. Returns the description of its failure, if the reason is new.
    fn add(&mut self, case: &Case, run: Report) -> String {
        let mut text = String::new();
        if let Err(why) = &run.outcome {
            let is_like =
                |it: &Report| it.outcome.as_ref().is_err_and(|it| it.property == why.property);
            if !self.runs.iter().any(is_like) {
                text = self.add_reason(case, &run, why);
            }
        }
        self.total.add(&run);
        self.runs.push(run);
        text
    }

    fn add_reason(&mut self, case: &Case, run: &Report, why: &Failure) -> String {
        let (scenario, essence) = (case.name(), essence(why));
        if let Some(reason) = self.reasons.iter_mut().find(|it| it.essence == essence) {
            reason.others.push(format!("{scenario} (seed {})", run.seed));
            return String::new();
        }
        self.reasons.push(Reason { essence, scenario, others: Vec::new() });
        self.replay.get_or_insert_with(|| self.catalogue.replay_command(scenario, run.seed));
        // The description repeats the run.
        self.total.add_cost(run);
        self.needs_head = true;
        format!("\n{scenario} fails:\n{}", explain::details(self.catalogue, case, run, why))
    }

    /// Returns the row of the scenario whose runs were added last.
    fn end_case(&mut self, case: &Case) -> String {
        let (runs, mut sum) = (mem::take(&mut self.runs), Sum::default());
        for run in &runs {
            sum.add(run);
        }
        self.scenarios += 1;
        self.failing_scenarios += usize::from(sum.failed > 0);
        self.parts.add(case, sum.runs, sum.failed);
        self.seeds += &explain::skips(case, &runs);
        let row = table_row(self.name_width, case, &sum) + "\n";
        if !mem::take(&mut self.needs_head) {
            return row;
        }
        self.seeds += &explain::failed_seeds(case, &runs);
        format!("\n{}\n{row}", table_head(self.name_width))
    }

    fn failed_seeds(&self) -> String {
        let mut text = self.seeds.clone();
        for Reason { scenario, others, .. } in &self.reasons {
            if !others.is_empty() {
                let names = wrap(&others.join(", "), WIDTH - 2, 2);
                let more = count(others.len(), "more scenario");
                let _ = writeln!(text, "{more} failed like {scenario}:\n  {names}");
            }
        }
        if text.is_empty() { text } else { format!("\n{text}") }
    }

    fn summary(&self, obstacles: &[Obstacle]) -> String {
        let mut text = self.total.summary(self.scenarios, self.failing_scenarios);
        if !obstacles.is_empty() {
            text = text.replace("all passed", "none failed");
        }
        for Obstacle { why, parts, .. } in obstacles {
            let why = why.lines().next().unwrap_or_default().trim_end_matches(':');
            let _ = write!(text, "\nNot tested: {}. {why}", parts.join(", "));
        }
        text
    }
}
