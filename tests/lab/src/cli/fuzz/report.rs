//! Writes the results of a campaign to a JSON file, and combines several such files.

use super::campaign::{Campaign, Figures, Found, Results, SeedChoice};
use super::{MergeArguments, Shard};
use crate::cli::results::replacement;
use crate::cli::text::{WIDTH, count, stretch, thousands, wrap};
use crate::cli::toolkit::{Console, FAILED, Stop, UNDECIDED, WELL, bad, cannot_write};
use scenarios::fuzz::{FuzzCase, Subject};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The results of one or several parts of a campaign. Other programs rely on the field names.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "each is a field of the JSON file")]
pub(crate) struct CampaignReport {
    /// The first seed, and the last seed plus one.
    seeds: (u64, u64),
    /// Whether the campaign had a time limit instead of a range of seeds.
    open_ended: bool,
    /// The numbers of the parts that this report covers.
    shards: Vec<u64>,
    /// The number of parts of the whole campaign.
    of: u64,
    /// Whether the campaign is finished. If it was interrupted, this stays `false`.
    complete: bool,
    /// Whether the campaign continued after failures.
    keep_going: bool,
    /// Whether the implementation reports rare events.
    has_events: bool,
    systems: BTreeMap<Subject, Figures>,
    failures: Vec<ReportedFailure>,
}

/// A failing case.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReportedFailure {
    system: Subject,
    seed: u64,
    reason: String,
    /// The shrunk case, in the format that `lab replay` reads.
    shrunk: FuzzCase,
    file: String,
}

impl ReportedFailure {
    pub(crate) fn new(found: &Found, case: &FuzzCase, path: &Path) -> Self {
        Self {
            system: found.system,
            seed: found.seed,
            reason: found.failure.to_string(),
            shrunk: case.clone(),
            file: path.display().to_string(),
        }
    }
}

impl CampaignReport {
    /// Creates the report of an unfinished campaign, whose failures are not shrunk.
    pub(crate) fn partial(campaign: &Campaign, results: &Results) -> Self {
        let failures = results.found.iter().map(|found| {
            let case = FuzzCase::draw_for(&campaign.catalogue, found.system, found.seed);
            ReportedFailure::new(found, &case, Path::new(""))
        });
        Self { complete: false, ..Self::new(campaign, results, failures.collect()) }
    }

    pub(crate) fn new(
        campaign: &Campaign,
        results: &Results,
        failures: Vec<ReportedFailure>,
    ) -> Self {
        Self {
            seeds: (results.seeds.start, results.seeds.end),
            open_ended: matches!(campaign.seeds, SeedChoice::For(_)),
            shards: vec![campaign.shard.number],
            of: campaign.shard.of,
            complete: true,
            keep_going: campaign.keep_going && !results.is_over,
            has_events: campaign.catalogue.is_reference(),
            systems: results.figures.clone(),
            failures,
        }
    }

    /// Replaces the file in one step. A device or a pipe can't be replaced, so it gets only the complete report.
    pub(crate) fn write(&self, path: &Path) -> Result<(), Stop> {
        let text = serde_json::to_string_pretty(self).expect("all keys are text") + "\n";
        let write = || match replacement(path)? {
            Some((temporary, target)) => {
                fs::write(&temporary, &text).and_then(|()| fs::rename(&temporary, target))
            }
            None if self.complete => fs::write(path, &text),
            None => Ok(()),
        };
        write().map_err(|error| cannot_write(path, &error))
    }

    fn read(path: &Path) -> Result<Self, Stop> {
        let name = path.display();
        let cannot_read = |why: String| bad(format!("cannot read {name}: {why}"));
        let text = fs::read_to_string(path).map_err(|error| cannot_read(error.to_string()))?;
        let report: Self = serde_json::from_str(&text)
            .map_err(|error| bad(format!("{name} was not written by `fuzz --json`: {error}")))?;
        if report.of > Shard::MOST {
            let most = thousands(Shard::MOST);
            return Err(cannot_read(format!("it has more than {most} parts")));
        }
        if !report.complete {
            let cases = count(Figures::total(&report.systems).cases as usize, "case");
            return Err(bad(format!(
                "{name} is incomplete: its campaign was interrupted after {cases}, or is still running; run \
                 this part again"
            )));
        }
        Ok(report)
    }

    /// Adds the results of another part.
    fn add(&mut self, other: Self, name: &Path) -> Result<(), Stop> {
        let name = name.display();
        let differs = |what: &str| {
            Err(bad(format!("{name} belongs to another campaign than the first file: {what}")))
        };
        if (self.of, self.open_ended) != (other.of, other.open_ended) {
            return differs("the number of parts, or the use of --for, differs");
        }
        if !self.open_ended && self.seeds != other.seeds {
            return differs("the seeds differ");
        }
        if !self.systems.keys().eq(other.systems.keys()) {
            return differs("the systems differ");
        }
        if let Some(number) = other.shards.iter().find(|shard| self.shards.contains(shard)) {
            let part = Shard { number: *number, of: self.of };
            return Err(bad(format!(
                "{name} contains part {part}, which an earlier file already has"
            )));
        }
        self.seeds.1 = self.seeds.1.max(other.seeds.1);
        self.shards.extend(other.shards);
        self.shards.sort_unstable();
        self.has_events &= other.has_events;
        for (system, figures) in other.systems {
            self.systems.entry(system).or_default().add(figures);
        }
        self.failures.extend(other.failures);
        self.failures.sort_by_key(|failure| (failure.seed, failure.system));
        Ok(())
    }

    /// Whether the campaign ended at a failure, before its last seed.
    fn ended_early(&self) -> bool {
        !self.keep_going && !self.failures.is_empty()
    }

    /// Returns the parts of the campaign that this report doesn't cover.
    fn missing(&self) -> Vec<String> {
        let missing = (0..self.of).filter(|shard| self.shards.binary_search(shard).is_err());
        missing.map(|number| Shard { number, of: self.of }.to_string()).collect()
    }
}

/// Prints how often each rare event occurred, and the totals. Returns the exit status.
pub(crate) fn conclude(report: &CampaignReport, console: &mut Console<'_>) -> Result<u8, Stop> {
    let out = &mut console.out;
    let mut never = 0;
    if report.has_events {
        writeln!(out, "\nHow often each rare event occurred:")?;
        for (system, figures) in &report.systems {
            for event in system.events() {
                let times = figures.events.get(event.name).copied().unwrap_or_default();
                let is_missing = times == 0 && figures.cases >= event.within;
                never += usize::from(is_missing);
                let shown = match times {
                    0 if is_missing => "NEVER".to_string(),
                    0 => "-".to_string(),
                    times => thousands(times),
                };
                let line = format!("{}: {}", event.name, event.meaning);
                writeln!(out, "{shown:>12} {:<11} {}", system.name(), wrap(&line, WIDTH - 25, 27))?;
            }
        }
    }
    let total = Figures::total(&report.systems);
    let result = match total.failed {
        0 if total.cases == 0 => "none of the seeds is in this part".to_string(),
        0 => "all passed".to_string(),
        failed => format!("{} FAILED", thousands(failed)),
    };
    writeln!(
        out,
        "\n{}: {result}\n{} of simulated time in {} of CPU time",
        count(total.cases as usize, "case"),
        stretch(Duration::from_secs_f64(total.simulated_seconds)),
        stretch(Duration::from_secs_f64(total.cpu_seconds)),
    )?;
    for (system, figures) in &report.systems {
        writeln!(out, "fingerprints of {system}: {:016x}", figures.fingerprint)?;
    }
    if never > 0 {
        let events = count(never, "event");
        writeln!(out, "{events} should have occurred and didn't: see NEVER above")?;
    }
    Ok(if total.failed > 0 {
        FAILED
    } else if never > 0 && report.missing().is_empty() {
        UNDECIDED
    } else {
        WELL
    })
}

/// Combines the files that the parts of a campaign have written, and prints the total.
pub(crate) fn merge(arguments: &MergeArguments, console: &mut Console<'_>) -> Result<u8, Stop> {
    let mut reports =
        arguments.files.iter().map(|path| CampaignReport::read(path).map(|it| (path, it)));
    let (_, mut whole) = reports.next().expect("the parser demands a file")?;
    let mut ended_early = usize::from(whole.ended_early());
    for report in reports {
        let (path, report) = report?;
        ended_early += usize::from(report.ended_early());
        whole.add(report, path)?;
    }
    for failure in &whole.failures {
        writeln!(console.out, "{} with seed {}: {}", failure.system, failure.seed, failure.reason)?;
        for line in failure.shrunk.to_json().lines() {
            writeln!(console.out, "  {line}")?;
        }
    }
    if let Some(path) = &arguments.json {
        whole.write(path)?;
    }
    let status = conclude(&whole, console)?;
    if ended_early > 0 {
        let parts = count(ended_early, "part");
        writeln!(
            console.out,
            "{parts} ended at the first failure; with --keep-going all seeds are run"
        )?;
    }
    match &whole.missing()[..] {
        [] => Ok(status),
        missing => Err(bad(format!("these parts are missing: {}", missing.join(", ")))),
    }
}
