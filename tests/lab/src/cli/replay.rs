//! `lab replay`: repeats one run, and shows its trace.

#[cfg(feature = "reference")]
mod recorded;
#[cfg(not(feature = "reference"))]
mod recorded {
    use super::{Arguments, Console, Stop, bad};

    pub(crate) fn replay(arguments: &Arguments, _: &mut Console<'_>) -> Result<u8, Stop> {
        Err(bad(format!(
            "{} is a folder, but this program has no server to replay recordings with; use `lab` in the labs' repository",
            arguments.name
        )))
    }
}

use super::arguments::{Numbering, RunMode, no_match};
use super::text::{count, parse_node, parse_seconds, thousands};
use super::toolkit::{Console, FAILED, Stop, WELL, bad, cannot_write};
use super::watchdog::{STEP_TIMEOUT, TimedRun};
use super::{explain, foreign, play};
use clap::{Args, value_parser};
use harness::run::{Options, Report};
use harness::viewer;
use labrpc::{Event, Record, Trace};
use linearizability::{DEFAULT_LIMIT, Kv, KvOperation, Verdict, check_kv, html, to_json_lines};
use scenarios::catalogue::{Catalogue, NotOne};
use scenarios::fuzz::FuzzCase;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// A scenario, a Go test, a file that `fuzz` wrote, or the data folder of servers that ran with --record
    #[arg(value_name = "SCENARIO")]
    name: String,
    /// The seed; required for a scenario
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Write the run as a web page: a timeline of all servers and messages
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Write the trace as text, one line for each event
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Write the trace as JSON, one object per line
    #[arg(long, value_name = "FILE")]
    json_trace: Option<PathBuf>,
    /// Write the operations of all clients, for `check-history`
    #[arg(long, value_name = "FILE")]
    history: Option<PathBuf>,
    /// Draw the clients' history as a web page if it is not linearizable
    #[arg(long, value_name = "FILE")]
    timeline: Option<PathBuf>,
    /// Omit events before this time, in seconds such as 1.5; the page of a scenario still has the whole run
    #[arg(long, value_name = "T", value_parser = parse_seconds)]
    from: Option<u64>,
    /// Omit events from this time on, in seconds
    #[arg(long, value_name = "T", value_parser = parse_seconds)]
    until: Option<u64>,
    /// Show only events of node N (1 or n1) and of the whole network; can be repeated
    #[arg(long, value_name = "N", value_parser = parse_node)]
    node: Vec<usize>,
    /// Replace keys and values by numbers, so that the run of real servers can be shown to others
    #[arg(long)]
    hide_data: bool,
    /// Treat a step that takes longer than S seconds as an endless loop
    #[arg(long, value_name = "S", hide = true, value_parser = value_parser!(u64).range(1..))]
    #[arg(default_value_t = STEP_TIMEOUT.as_secs())]
    step_timeout: u64,
    #[command(flatten)]
    mode: RunMode,
    #[command(flatten)]
    numbering: Numbering,
}

pub(crate) fn replay(
    catalogue: &Catalogue,
    arguments: &Arguments,
    caller: play::Caller,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    // `./NAME` selects a folder that has the name of a scenario.
    let is_folder = Path::new(&arguments.name).is_dir() && !foreign::is_foreign(catalogue);
    if is_folder && catalogue.resolve_one(&arguments.name).is_err() {
        return recorded::replay(arguments, console);
    }
    if arguments.hide_data {
        return Err(bad("--hide-data is for recordings of real servers".to_string()));
    }
    let catalogue = &arguments.numbering.apply(arguments.mode.apply(catalogue))?;
    let (run, command) = target(catalogue, arguments)?;
    for note in catalogue.resolve(&[&arguments.name]).map_or_default(|it| it.notes) {
        console.say(format_args!("{note}; this is the first"));
    }
    if let (Some(from), Some(until)) = (arguments.from, arguments.until)
        && from >= until
    {
        return Err(bad("--from must be before --until".to_string()));
    }
    let files = Files::create(arguments, |path| File::create(path))?;
    let to_stdout = files.are_none();
    let record_states = files.page.is_some() || arguments.timeline.is_some();
    let options = Options { trace: Trace::all(), record_states, ..Options::default() };
    let report = {
        // If this fails, the printed lines come before the trace.
        #[cfg(unix)]
        let _capture = (caller == play::Caller::Main).then(super::printed::Capture::start);
        run.run(&options, Duration::from_secs(arguments.step_timeout))
    };
    let shown = selected(&report.trace, arguments);
    for number in &arguments.node {
        if !report.trace.iter().any(|it| it.node.is_some_and(|node| node.index() == *number)) {
            console.say(format_args!("n{number} has no events; is there such a node?"));
        }
    }
    if arguments.from.is_some_and(|it| u128::from(it) > report.simulated.as_nanos()) {
        let end = report.simulated.as_secs_f64();
        console.say(format_args!(
            "no events to show: --from takes seconds, and the run ends at {end:.2}"
        ));
    }
    if to_stdout {
        write_trace(&shown, console)?;
    }
    write!(console.out, "{}", summary(&report))?;
    files.write(&shown, &report.history, || viewer::html(&report, &command), console)?;
    if let Some(path) = &arguments.timeline {
        draw_history(path, &report, console)?;
    }
    let Err(failure) = &report.outcome else { return Ok(WELL) };
    write!(console.out, "{}", explain::reason(failure))?;
    write!(console.out, "{}", explain::backtrace(&report.backtrace))?;
    writeln!(console.out, "  replay:    {command}")?;
    if !to_stdout {
        write!(console.out, "{}", explain::last_records(&report.trace, failure))?;
    }
    play::shorten(catalogue, &report, caller, console)?;
    Ok(FAILED)
}

/// The files that the options name.
struct Files<'a> {
    text: Option<OutputFile<'a>>,
    json: Option<OutputFile<'a>>,
    history: Option<OutputFile<'a>>,
    page: Option<OutputFile<'a>>,
}

impl<'a> Files<'a> {
    fn create(arguments: &'a Arguments, create: CreateFile) -> Result<Self, Stop> {
        Ok(Self {
            text: OutputFile::create(arguments.trace.as_deref(), create)?,
            json: OutputFile::create(arguments.json_trace.as_deref(), create)?,
            history: OutputFile::create(arguments.history.as_deref(), create)?,
            page: OutputFile::create(arguments.html.as_deref(), create)?,
        })
    }

    fn are_none(&self) -> bool {
        [&self.text, &self.json, &self.history, &self.page].into_iter().all(Option::is_none)
    }

    /// Writes the files. Calls `page` only if a web page is wanted.
    fn write(
        self,
        shown: &[&Record],
        history: &[KvOperation],
        page: impl FnOnce() -> String,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        let records = count(shown.len(), "record");
        if let Some(file) = self.text {
            writeln!(console.out, "  {records} in {}", file.write_lines(shown.iter())?)?;
        }
        if let Some(file) = self.json {
            let objects = shown.iter().map(|it| serde_json::to_string(it).unwrap_or_default());
            writeln!(console.out, "  {records} in {}", file.write_lines(objects)?)?;
        }
        if let Some(file) = self.history {
            let path = file.write_lines(to_json_lines(history).lines())?;
            writeln!(console.out, "  {} in {path}", count(history.len(), "operation"))?;
        }
        if let Some(file) = self.page {
            let path = file.write_lines(std::iter::once(page().trim_end()))?;
            writeln!(console.out, "  open {path} in a browser")?;
        }
        Ok(())
    }
}

/// Returns the run to replay, and the command that replays it.
fn target(catalogue: &Catalogue, arguments: &Arguments) -> Result<(TimedRun, String), Stop> {
    let name = arguments.name.as_str();
    if Path::new(name).extension().is_some_and(|it| it.eq_ignore_ascii_case("json")) {
        let text = fs::read_to_string(name)
            .map_err(|error| bad(format!("cannot read {name}: {error}")))?;
        let case = FuzzCase::from_json(&text)
            .map_err(|error| bad(format!("{name} is not a fuzz case: {error}")))?;
        if arguments.seed.is_some() {
            return Err(bad(format!("omit --seed: the seed is in {name}")));
        }
        let Some(run) = TimedRun::of_fuzz_case(catalogue, &case) else {
            let system = case.subject;
            return Err(bad(format!("{name} needs `{system}`, which this program can't run")));
        };
        return Ok((run, format!("{} replay {name}", catalogue.program())));
    }
    let case = catalogue.resolve_one(name).map_err(|error| match error {
        NotOne::Unknown(unknown) => no_match(catalogue, &unknown),
        NotOne::Several { .. } => bad(error.to_string()),
    })?;
    let Some(seed) = arguments.seed else {
        return Err(bad(format!("add --seed N to say which run of {} to replay", case.name())));
    };
    foreign::compile(catalogue, &[case])?;
    Ok((TimedRun::of(case, seed), catalogue.replay_command(case.name(), seed)))
}

/// Draws the clients' history if it is not linearizable.
fn draw_history(path: &Path, report: &Report, console: &mut Console<'_>) -> Result<(), Stop> {
    let reason = match check_kv(&report.history, DEFAULT_LIMIT).verdict {
        Verdict::NotLinearizable(mut violation) => {
            if let Some(states) = &report.states {
                violation.name_clients(|operation| states.calls[operation].node.to_string());
            }
            fs::write(path, html(&Kv, &report.history, &violation))
                .map_err(|error| cannot_write(path, &error))?;
            writeln!(console.out, "  timeline in {}", path.display())?;
            return Ok(());
        }
        Verdict::Linearizable if report.history.is_empty() => {
            "this run has no operations of a key/value store of lab 3 or 4B; --html shows those of any run"
        }
        Verdict::Linearizable => "the history is linearizable",
        Verdict::Undecided(_) => "the search reached its limit before it found a violation",
    };
    console.say(format_args!("{} is not written: {reason}", path.display()));
    Ok(())
}

/// Returns the records that `--from`, `--until` and `--node` select. `--node` never omits records about the whole network.
fn selected<'a>(trace: &'a [Record], arguments: &Arguments) -> Vec<&'a Record> {
    let Arguments { from, until, node: nodes, .. } = arguments;
    let is_selected = |record: &&Record| {
        from.is_none_or(|from| record.at.as_nanos() >= from)
            && until.is_none_or(|until| record.at.as_nanos() < until)
            && (nodes.is_empty() || record.node.is_none_or(|node| nodes.contains(&node.index())))
    };
    trace.iter().filter(is_selected).collect()
}

/// Prints records. If a script changes many links in the same way before the run starts, prints one line for all of
/// them.
fn write_trace(records: &[&Record], console: &mut Console<'_>) -> io::Result<()> {
    /// Up to this many records about links are printed one by one.
    const FEW: usize = 3;
    let initial_link = |record: &Record| match &record.event {
        Event::Link { now, .. } if record.at.as_nanos() == 0 => Some(now.clone()),
        _ => None,
    };
    let is_same = |a: &&Record, b: &&Record| {
        let state = initial_link(a);
        state.is_some() && state == initial_link(b)
    };
    for group in records.chunk_by(is_same) {
        let Record { number, at, .. } = group[0];
        match initial_link(group[0]) {
            Some(state) if group.len() > FEW => writeln!(
                console.out,
                "{number:>6} {at:>16} *    link    {} links: {state} (--trace FILE lists them)",
                group.len(),
            )?,
            _ => group.iter().try_for_each(|record| writeln!(console.out, "{record}"))?,
        }
    }
    writeln!(console.out)
}

/// Describes the result, without wall-clock times, so that every replay prints the same text.
fn summary(report: &Report) -> String {
    let Report { scenario, totals, .. } = report;
    let result = match report.skipped() {
        Some(reason) => &format!("skipped ({reason})"),
        None if report.outcome.is_ok() => "passed",
        None => "FAILED",
    };
    let operations = match report.operations {
        0 => String::new(),
        operations => format!(", {}", count(operations as usize, "client operation")),
    };
    format!(
        "{} with seed {}: {result}\n  {:.2} simulated seconds, {}, {} RPCs, {} bytes, {}{operations}, {}, \
         {} in the trace\n  fingerprint {:016x}\n",
        scenario.name,
        report.seed,
        report.simulated.as_secs_f64(),
        count(scenario.servers, "server"),
        thousands(totals.rpcs),
        thousands(totals.bytes),
        count(report.commands as usize, "command"),
        count(totals.steps as usize, "step"),
        count(report.trace.len(), "record"),
        report.fingerprint,
    )
}

/// Creates a file, and decides who can read it.
type CreateFile = fn(&Path) -> io::Result<File>;

/// A file that is created before the run, so that a wrong path is reported at once.
struct OutputFile<'a> {
    path: &'a Path,
    file: File,
}

impl<'a> OutputFile<'a> {
    fn create(path: Option<&'a Path>, create: CreateFile) -> Result<Option<Self>, Stop> {
        let Some(path) = path else { return Ok(None) };
        let file = create(path).map_err(|error| cannot_write(path, &error))?;
        Ok(Some(Self { path, file }))
    }

    /// Writes the lines, and returns the path.
    fn write_lines(self, mut lines: impl Iterator<Item: Display>) -> Result<String, Stop> {
        let mut out = BufWriter::new(self.file);
        let written = lines.try_for_each(|line| writeln!(out, "{line}"));
        written.and_then(|()| out.flush()).map_err(|error| cannot_write(self.path, &error))?;
        Ok(self.path.display().to_string())
    }
}
