//! Turns a failed run into a [`Failure`].

use super::case::Case;
use super::outcome::{Broken, Outcome, Violation};
use super::report::{Failure, Report, Tally, count};
use super::run::Detail;
use super::story::{Ending, Story};
use super::{Simulation, Strategy, command};
use crate::{Fingerprint, Process, Record, first_difference};

/// How often a run is repeated to show where it differs.
const REPETITIONS: usize = 20;

/// The lines of a failure's text. Its story gets at least half of them.
const MAX_LINES: usize = 60;

impl<P: Process> Simulation<'_, P> {
    /// Returns a word that tells this simulation from others, and outlasts changes of the protocol.
    pub(super) fn tag(&self) -> String {
        self.tag_of(&format!("{self:?}"))
    }

    /// Returns the tag, and the one that saved commands have if this test had only basic faults.
    pub(super) fn tags(&self) -> [String; 2] {
        let scope = format!("{:?}", self.scope);
        [self.tag(), self.tag_of(&format!("{self:?}").replace(&scope, &self.scope.basic_text()))]
    }

    fn tag_of(&self, settings: &str) -> String {
        let mut hash = Fingerprint::default();
        let (_, world) = self.execute_case(&Case::without_faults(0), Detail::None);
        hash.word(world.ids().count() as u64);
        hash.word(self.pokes.len() as u64);
        hash.bytes(format!("{settings} {}", std::any::type_name::<P>()).as_bytes());
        // Saved commands have the tags of tests without these settings.
        if self.scope.max_lost_disks > 0 || self.is_recovering.is_some() {
            hash.word(self.scope.max_lost_disks as u64);
            hash.word(self.is_recovering.is_some().into());
        }
        for property in
            [&self.always, &self.eventually, &self.sometimes, &self.finally].into_iter().flatten()
        {
            hash.bytes(property.name.as_bytes());
        }
        format!("{:04x}", hash.value() >> 48)
    }

    pub(super) fn explain(&self, found: Outcome, strategy: &Strategy, runs: u64) -> Box<Failure> {
        let first = found.violation.clone().expect("the run has failed");
        if first.broken == Broken::Determinism {
            return self.explain_difference(&found.case, None, runs);
        }
        let had = found.case.choices.len();
        let (found, origin) = match strategy {
            Strategy::Random => {
                let shrunk = self.shrink(found, &first.broken);
                (self.simplify(shrunk, &first.broken), format!("The first failure had {had}"))
            }
            Strategy::Search { .. } => {
                (self.simplify(found, &first.broken), "No failure in this search has fewer".into())
            }
            Strategy::Replay(case) | Strategy::ExactReplay(case) => {
                let missed = case.missed_in(&found.case).join(", ");
                let but = if missed.is_empty() { "" } else { ", but these haven't happened: " };
                (found, format!("It is a replay{but}{missed}"))
            }
        };
        let is_replay = matches!(strategy, Strategy::Replay(_) | Strategy::ExactReplay(_));
        let detail = if is_replay { Detail::TraceAndPanic } else { Detail::Trace };
        let (again, world) = self.execute_case(&found.case, detail);
        let violation = match again.violation {
            Some(it) if it.broken == first.broken && again.fingerprint == found.fingerprint => it,
            _ => return self.explain_difference(&found.case, Some(&first), runs),
        };

        let story = Story::of(&world, &again.effects.unwrap_or_default(), found.case.is_real);
        if is_replay && command::is_replay_requested() {
            println!("The whole run, without idle steps:\n{}", story.whole());
        }
        let mut failure = self.failure(&violation, &found.case, runs);
        failure.event = match &first.broken {
            Broken::Finally(name) => self.first_bad_event(&found, name, &violation.reason),
            _ => found.events,
        };
        let ending = match first.broken {
            Broken::Eventually(_) => Ending::NoProgress { waited: self.within },
            _ => Ending::Violation { event: failure.event },
        };
        failure.story_lines = story.len();
        let other_lines = failure.reason.lines().count() + 2 + self.reporters.len();
        let max_lines = MAX_LINES - other_lines.min(MAX_LINES / 2);
        failure.details = format!(
            "This run has {} (!). {origin}.\n{}To replay it: {}",
            count(failure.deviations as u64, "deviation"),
            story.summary(ending, &violation.reason, max_lines),
            failure.command.as_deref().unwrap_or_default(),
        );
        for report in &self.reporters {
            let text = report(&world, &failure);
            failure.details = format!("{}\n{text}", failure.details);
        }
        failure
    }

    /// Looks for the event from which a `finally` fails for this reason until the end. It goes
    /// backwards at first, because the property may also fail for a while in a correct run.
    fn first_bad_event(&self, found: &Outcome, name: &str, reason: &str) -> u64 {
        let property = self.finally.iter().position(|it| it.name == name).expect("it has failed");
        let is_bad = |event| {
            let (outcome, _) = self.execute_case(&found.case, Detail::Until { event, property });
            let is_same =
                |it: Violation| matches!(it.broken, Broken::Finally(_)) && it.reason == reason;
            outcome.violation.is_some_and(is_same)
        };
        let stride = found.events / 32 + 1;
        let mut samples = (0..found.events).rev().step_by(stride as usize);
        let Some(mut good) = samples.find(|it| !is_bad(*it)) else { return found.events };
        let mut bad = found.events.min(good + stride);
        while good + 1 < bad {
            let middle = good.midpoint(bad);
            if is_bad(middle) {
                bad = middle;
            } else {
                good = middle;
            }
        }
        bad
    }

    fn failure(
        &self,
        Violation { broken, reason }: &Violation,
        case: &Case,
        runs: u64,
    ) -> Box<Failure> {
        let headline = match broken {
            Broken::Always(name) => format!("always {name:?} is violated"),
            Broken::Eventually(name) => {
                format!("eventually {name:?} hasn't held in {:?} without faults", self.within)
            }
            Broken::Finally(name) => format!("finally {name:?} is violated"),
            Broken::Decoding => "an encoding is broken".into(),
            Broken::Panic(place) => format!("the code panics at {place}"),
            Broken::Endless => "the run doesn't end".into(),
            Broken::Determinism => "the same run gives different results".into(),
        };
        Box::new(Failure {
            property: broken.property().into(),
            reason: if reason.is_empty() {
                headline
            } else {
                format!("{headline}: {}", reason.trim_end())
            },
            case: Some(case.to_string()),
            command: Some(command::replaying(
                &format!("{} {case}", self.tag()),
                &command::this_program(),
            )),
            deviations: case.choices.len(),
            runs,
            ..Failure::default()
        })
    }

    /// `once` is a violation that the case doesn't have each time.
    fn explain_difference(&self, case: &Case, once: Option<&Violation>, runs: u64) -> Box<Failure> {
        let mut lines = Vec::new();
        if let Some(violation) = once {
            lines.push(format!("In one run, {}", self.failure(violation, case, runs).reason));
        }
        let (_, first) = self.execute_case(case, Detail::Trace);
        for _ in 0..REPETITIONS {
            let (_, other) = self.execute_case(case, Detail::Trace);
            if let Some(it) = first_difference(first.trace().records(), other.trace().records()) {
                let text = |it: Option<&Record>| it.map_or("(the end)".into(), ToString::to_string);
                lines.push(format!("With seed {}, two runs first differ here:", case.seed));
                lines.extend([text(it.left), text(it.right)]);
                break;
            }
        }
        lines.push(
            "Look for a loop over a HashMap or HashSet, for the system's clock or random numbers, \
             and for state that runs share."
                .into(),
        );
        let mut failure = self.failure(&Violation::NOT_DETERMINISTIC, case, runs);
        failure.details = lines.join("\n");
        failure
    }

    /// Fails if the runs have tested less than the user expects.
    pub(super) fn check_coverage(&self, report: Report) -> Result<Report, Box<Failure>> {
        if report.had_no_choice() && !self.scope.wanted.is_empty() {
            let reason = "no run had a place for a deviation: widen `deviations`, `during`, \
                `faulty_nodes` or `faulty_messages`";
            return Err(report.failure("faults are possible", reason.into()));
        }
        if let Some(Tally { name, .. }) = report.reached.iter().find(|it| it.runs == 0) {
            let remedy = "make more runs, or change the setup or the faults so that it can";
            return Err(
                report.failure(name, format!("sometimes {name:?} has never held: {remedy}"))
            );
        }
        report.without_warning()
    }
}
