//! `lab search`: makes all runs of a short workload with one deviation, then with two, and so on.
//! Then it lets the lab's adversary try its larger moves.

use super::explain;
use super::text::{clip, count, thousands};
use super::toolkit::{Console, FAILED, Jobs, Stop, WELL, bad, bar, cannot_write};
use super::watchdog::{STEP_TIMEOUT, TimedRun, run_all};
use clap::{Args, value_parser};
use harness::run::Options;
use harness::viewer;
use labrpc::{Event, Trace};
use scenarios::catalogue::{Catalogue, Origin};
use scenarios::fuzz::{FuzzTarget, System};
use scenarios::internal::{DEVIATION, Deviations, MESSAGES, search_case};
use std::fs;
use std::ops::ControlFlow;
use std::path::PathBuf;

const NOT_REPLAYED: &str = "none of these deviations has happened, so the run proves nothing. \
    After a change of the code, messages have other numbers: search again";

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// kv, shardmaster or shardkv; needed only if this program has several
    #[arg(value_name = "SYSTEM")]
    system: Option<String>,
    /// The most deviations in a run
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u8).range(1..))]
    deviations: u8,
    /// Stop after this many runs with deviations
    #[arg(long, value_name = "N", default_value_t = 20_000)]
    #[arg(value_parser = value_parser!(u32).range(1..=10_000_000))]
    runs: u32,
    /// The seed of all delays and timers
    #[arg(long, value_name = "N", default_value_t = 0)]
    seed: u64,
    /// Afterwards, let the adversary try this many seeds, from --seed on
    #[arg(long, value_name = "N", default_value_t = 30)]
    seeds: u32,
    /// Make only the run with these deviations, such as lose:7,cut:12
    #[arg(long, value_name = "LIST", conflicts_with_all = ["deviations", "runs", "seeds"])]
    replay: Option<Deviations>,
    /// Write the failed or replayed run as a web page
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    #[command(flatten)]
    jobs: Jobs,
}

pub(crate) fn search(
    catalogue: &Catalogue,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    let search = Search { catalogue, arguments, target: target(catalogue, arguments)? };
    if let Some(deviations) = &arguments.replay {
        return search.show(deviations, console);
    }
    writeln!(console.out, "{}, seed {}", search.target.system().name(), arguments.seed)?;
    let (mut level, mut all) = (vec![Deviations::default()], 1);
    let mut budget = arguments.runs as usize;
    for depth in 0..=usize::from(arguments.deviations) {
        let with = count(depth, "deviation");
        console.out.flush()?;
        let passed = search.run_level(&level, console.progress)?;
        if let Some(failed) = level.get(passed.len()) {
            writeln!(console.out, "  with {with}: run {} of {all} fails\n", passed.len() + 1)?;
            search.show(failed, console)?;
            return Ok(FAILED);
        }
        let made = level.len() as u64;
        writeln!(console.out, "  with {with}: {} of {} pass", thousands(made), thousands(all))?;
        if made < all {
            writeln!(console.out, "The other runs weren't made. Raise --runs to make them.")?;
            return if depth > 1 { search.run_adversary(console) } else { Ok(WELL) };
        }
        budget -= level.len();
        all = 0;
        for (parent, messages) in std::mem::take(&mut level).iter().zip(passed) {
            let children = parent.children(messages);
            all += children.len() as u64;
            level.extend(children.into_iter().take(budget - level.len()));
        }
    }
    let status = search.run_adversary(console)?;
    if status == WELL {
        writeln!(console.out, "No failure. Try more --deviations, or more --seeds.")?;
    }
    Ok(status)
}

/// Returns the system that the arguments name, or the only one. `textbook` defaults to lab 3.
fn target(catalogue: &Catalogue, arguments: &Arguments) -> Result<FuzzTarget, Stop> {
    let (mut targets, mut names) = (Vec::new(), Vec::new());
    for system in catalogue.systems() {
        if let Some(target) = catalogue.fuzz_target(system)
            && search_case(target, &Deviations::default()).is_some()
        {
            names.push(system.name());
            if arguments.system.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(system.name())) {
                targets.push(target);
            }
        }
    }
    let names = names.join(", ");
    match (&targets[..], &arguments.system) {
        ([target], _) => Ok(*target),
        ([kv @ FuzzTarget::Kv(_), ..], None) if matches!(catalogue.origin, Origin::Textbook) => {
            Ok(*kv)
        }
        _ if names.is_empty() => {
            Err(bad("`search` is for labs 3, 4A and 4B; use `fuzz`, or `run --seeds 100`".into()))
        }
        (_, Some(name)) => Err(bad(format!("can't search `{name}`; choose one of: {names}"))),
        (_, None) => Err(bad(format!("name the system to search: {names}"))),
    }
}

struct Search<'a> {
    catalogue: &'a Catalogue,
    arguments: &'a Arguments,
    target: FuzzTarget,
}

fn timed_run(target: FuzzTarget, deviations: &Deviations, seed: u64) -> TimedRun {
    TimedRun::of(&search_case(target, deviations).expect("the system has a search"), seed)
}

impl Search<'_> {
    fn run_level(&self, level: &[Deviations], shows_progress: bool) -> Result<Vec<u64>, Stop> {
        let (runs, target, seed) = (level.to_vec(), self.target, self.arguments.seed);
        let run_at = move |at: usize| timed_run(target, &runs[at], seed);
        self.run_until_failure(level.len(), Box::new(run_at), shows_progress)
    }

    /// Returns the number of messages that could deviate in each run before the first that fails.
    /// That doesn't depend on the number of threads.
    fn run_until_failure(
        &self,
        runs: usize,
        run_at: Box<dyn Fn(usize) -> TimedRun + Send + Sync>,
        shows_progress: bool,
    ) -> Result<Vec<u64>, Stop> {
        let run_at = move |at: u64| (at < runs as u64).then(|| run_at(at as usize));
        let progress = bar(Some(runs as u64), "{bar:30} {pos} of {len} runs", shows_progress);
        let (mut messages, mut passed) = (vec![None; runs], Vec::new());
        let mut first_failure = runs;
        let threads = self.arguments.jobs.count();
        run_all(threads, &Options::default(), Box::new(run_at), &mut |number, report| {
            let at = number as usize;
            progress.inc(1);
            if report.outcome.is_ok() {
                messages[at] = Some(report.events.get(MESSAGES).copied().unwrap_or(0));
            } else {
                first_failure = first_failure.min(at);
            }
            while let Some(Some(next)) = messages.get(passed.len()) {
                passed.push(*next);
            }
            let is_done = passed.len() == first_failure;
            Ok(if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        progress.finish_and_clear();
        Ok(passed)
    }

    /// Runs the adversary's scenario until a seed fails, and tells the lowest such seed's story.
    fn run_adversary(&self, console: &mut Console<'_>) -> Result<u8, Stop> {
        let name = match self.target.system() {
            System::ShardMaster => "adversary_4ax",
            System::ShardKv => "adversary_4x",
            _ => "adversary_3x",
        };
        let Some(case) = self.catalogue.find(name) else { return Ok(WELL) };
        let (first, seeds, own) = (self.arguments.seed, self.arguments.seeds, case.clone());
        let run_at = move |at| TimedRun::of(&own, first.wrapping_add(at as u64));
        console.out.flush()?;
        let passed =
            self.run_until_failure(seeds as usize, Box::new(run_at), console.progress)?.len();
        if passed == seeds as usize {
            writeln!(console.out, "  {name}: {seeds} of {} pass", count(passed, "seed"))?;
            return Ok(WELL);
        }
        let seed = first.wrapping_add(passed as u64);
        writeln!(console.out, "  {name}: seed {seed} fails\n")?;
        let command = self.catalogue.replay_command(name, seed);
        self.tell(&TimedRun::of(case, seed), &command, console)?;
        Ok(FAILED)
    }

    fn show(&self, deviations: &Deviations, console: &mut Console<'_>) -> Result<u8, Stop> {
        let (program, system) = (self.catalogue.program(), self.target.system().name());
        let seed = self.arguments.seed;
        let command = format!("{program} search {system} --seed {seed} --replay {deviations}");
        self.tell(&timed_run(self.target, deviations, seed), &command, console)
    }

    /// Makes one run, and tells its deviations and its end. `command` replays it.
    fn tell(&self, run: &TimedRun, command: &str, console: &mut Console<'_>) -> Result<u8, Stop> {
        let Arguments { html, replay, .. } = self.arguments;
        let options =
            Options { trace: Trace::all(), record_states: html.is_some(), ..Options::default() };
        let report = run.run(&options, STEP_TIMEOUT);
        let mut number = 0;
        for record in &report.trace {
            if let Event::Note { what, detail } = &record.event
                && what == DEVIATION
            {
                number += 1;
                let seconds = record.at.as_nanos() as f64 / 1e9;
                writeln!(console.out, "  {number}. At {seconds:.3} s, {}", clip(detail, 240))?;
            }
        }
        if let Some(path) = html {
            fs::write(path, viewer::html(&report, command))
                .map_err(|error| cannot_write(path, &error))?;
            writeln!(console.out, "  open {} in a browser", path.display())?;
        }
        let Err(failure) = &report.outcome else {
            if number == 0 && replay.as_ref().is_some_and(|it| *it != Deviations::default()) {
                return Err(bad(NOT_REPLAYED.into()));
            }
            let advice = match replay {
                Some(_) => "After a change of the code, messages have other numbers: search again",
                None => "It failed the first time, so the code is not deterministic",
            };
            writeln!(console.out, "  passed with {}. {advice}.", count(number, "deviation"))?;
            return Ok(WELL);
        };
        write!(console.out, "{}", explain::reason(failure))?;
        write!(console.out, "{}", explain::backtrace(&report.backtrace))?;
        writeln!(console.out, "  replay:    {command}\n  web page:  {command} --html search.html")?;
        write!(console.out, "{}", explain::last_records(&report.trace, failure))?;
        Ok(FAILED)
    }
}
