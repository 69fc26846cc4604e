//! The points that `lab run --graded` prints.

use super::{explain, limits};
use harness::property::FailureKind;
use harness::run::Report;
use scenarios::catalogue::{Case, base_of};
use scenarios::internal::tell_decided;
use scenarios::points;
use std::path::Path;
use std::{env, fmt, fs};

/// The points of each part, in the order of the runs.
pub(crate) struct Grade {
    parts: Vec<Part>,
    cap: Cap,
    /// The first violation of safety: its property, scenario and seed.
    violation: Option<String>,
    /// The grader's objections to the sources and dependencies.
    pub broken_rules: Vec<String>,
    /// How much the adversaries have tested, and warnings about the grader's limits.
    pub notes: Vec<String>,
}

/// What the student's `handout.toml` says about the points after a violation of safety.
enum Cap {
    /// There is no hand-out, or it sets no cap.
    Usual,
    Percent(u64),
    Unreadable,
}

/// The cap of the grader if neither the hand-out nor an option sets one.
const USUAL_CAP: u64 = 70;

impl Cap {
    fn percent(&self) -> u64 {
        if let Self::Percent(percent) = self { *percent } else { USUAL_CAP }
    }

    /// Reads the cap of the hand-out that contains a folder.
    fn around(folder: &Path) -> Self {
        for folder in folder.ancestors() {
            let path = folder.join("handout.toml");
            if path.exists() {
                let Ok(text) = fs::read_to_string(path) else { return Self::Unreadable };
                return Self::parse(&text);
            }
        }
        Self::Usual
    }

    /// Finds the one line, because a parser of TOML would slow down each student's first build.
    fn parse(text: &str) -> Self {
        for line in text.lines() {
            let Some((key, value)) = line.split_once('=') else { continue };
            if key.trim_matches([' ', '\t', '"', '\'', '\u{feff}']) == "safety_cap" {
                return match value.split('#').next().unwrap_or(value).trim().parse() {
                    Ok(percent @ 0..=100) => Self::Percent(percent),
                    _ => Self::Unreadable,
                };
            }
        }
        Self::Usual
    }
}

struct Part {
    name: &'static str,
    /// The points reached, in hundredths.
    credit: u64,
    possible: u32,
}

impl Grade {
    /// Creates a grade without results. The lab of a student gets the cap of its hand-out.
    pub(crate) fn new(is_of_student: bool) -> Self {
        let of_cargo = env::var_os("CARGO_MANIFEST_DIR").map(|folder| Ok(folder.into()));
        let cap = match of_cargo.unwrap_or_else(env::current_dir) {
            Ok(folder) if is_of_student => Cap::around(&folder),
            _ => Cap::Usual,
        };
        Self {
            parts: Vec::new(),
            cap,
            violation: None,
            broken_rules: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Adds the result of a scenario, unless it has no points.
    pub(crate) fn add(&mut self, case: &Case, runs: &[Report]) {
        let Some(points) = points::of(case.name()) else { return };
        self.notes.extend(limits::of_time(case, runs));
        let (decided, planned) = explain::decided_of(runs);
        if planned > 0 {
            self.notes.push(tell_decided(case.name(), decided, planned) + ".");
        }
        let mut passed = 0;
        for Report { outcome, seed, .. } in runs {
            let Err(why) = outcome else {
                passed += 1;
                continue;
            };
            if self.violation.is_none() && why.kind() == FailureKind::Unsafe {
                self.violation = Some(format!("{}: {}, seed {seed}", why.property, case.name()));
            }
        }
        let (name, credit) =
            (base_of(case.scenario.part), points.credit(passed, runs.len() as u64));
        match self.parts.iter_mut().find(|part| part.name == name) {
            Some(part) => {
                part.credit += credit;
                part.possible += points.points;
            }
            None => self.parts.push(Part { name, credit, possible: points.points }),
        }
    }
}

fn share(credit: u64, possible: u32) -> String {
    match credit % 100 {
        0 => format!("{} of {possible}", credit / 100),
        hundredths => format!("{}.{hundredths:02} of {possible}", credit / 100),
    }
}

impl fmt::Display for Grade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.broken_rules.is_empty() {
            let lines = self.broken_rules.join("\n  ");
            writeln!(f, "The grader refuses this lab, so it gets 0 points:\n  {lines}")?;
            writeln!(f, "The points below count only if you fix that, or your course allows it.")?;
        }
        for note in &self.notes {
            writeln!(f, "{note}")?;
        }
        if self.parts.is_empty() {
            return writeln!(f, "These scenarios have no points.");
        }
        let reached: u64 = self.parts.iter().map(|part| part.credit).sum();
        let possible = self.parts.iter().map(|part| part.possible).sum();
        let percent = if self.violation.is_some() { self.cap.percent() } else { 100 };
        let credit = reached.min(percent * u64::from(possible));
        write!(f, "Points with these seeds: {}", share(credit, possible))?;
        if self.parts.len() > 1 {
            // The parts share the cap in proportion, and are rounded as the grader does it.
            let capped = |sum: u64| (sum * credit).checked_div(reached).unwrap_or(0);
            let (mut parts, mut before) = (Vec::new(), 0);
            for part in &self.parts {
                let own = capped(before + part.credit) - capped(before);
                parts.push(format!("{}: {}", part.name, share(own, part.possible)));
                before += part.credit;
            }
            write!(f, " ({})", parts.join(", "))?;
        }
        writeln!(f, ". Your course may add hidden seeds.")?;
        if let Some(violation) = &self.violation {
            writeln!(f, "This lab violates safety ({violation}).")?;
        }
        match self.cap {
            Cap::Usual if self.violation.is_some() => {
                writeln!(f, "The grader caps such a lab at {USUAL_CAP}% of its points.")?;
            }
            Cap::Usual | Cap::Percent(100) => {}
            Cap::Percent(cap) => {
                writeln!(
                    f,
                    "Your course caps a lab that violates safety at {cap}% of its points."
                )?;
            }
            Cap::Unreadable => writeln!(
                f,
                "These points assume a cap of {USUAL_CAP}%, because `safety_cap` in handout.toml \
                 can't be read. Restore that file from your course's hand-out.",
            )?,
        }
        if credit < reached {
            writeln!(f, "Without the cap, you would have {}.", share(reached, possible))?;
        }
        Ok(())
    }
}

#[cfg(all(test, feature = "reference"))]
mod tests {
    use super::*;
    use harness::Failure;
    use scenarios::catalogue::Catalogue;

    /// Returns the text for a scenario that fails on one of 50 seeds, in a hand-out's lab.
    fn printed(record: &str, property: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("handout.toml"), record).unwrap();
        let cap = Cap::around(&folder.path().join("docs/labs/lab2"));
        let mut grade = Grade { cap, ..Grade::new(false) };
        let catalogue = Catalogue::reference();
        let case = catalogue.find("figure_8_2c").unwrap();
        let mut runs: Vec<_> = (0..50).map(|seed| Report::empty(case.scenario, seed)).collect();
        runs[7].outcome = Err(Failure::new(property, ""));
        grade.add(case, &runs);
        grade.to_string()
    }

    #[test]
    fn a_student_sees_the_cap_and_its_reason() {
        let expected = "Points with these seeds: 2.10 of 3. Your course may add hidden seeds.\n\
                        This lab violates safety (log matching: figure_8_2c, seed 7).\n\
                        Your course caps a lab that violates safety at 70% of its points.\n\
                        Without the cap, you would have 2.70 of 3.\n";
        for record in ["# a\nsafety_cap = 70\n", "\u{feff} 'safety_cap'=70 # ours\r\n"] {
            assert_eq!(printed(record, "log matching"), expected);
        }
    }

    #[test]
    fn the_cap_is_70_percent_unless_the_hand_out_sets_another() {
        for record in ["", "# safety_cap = 90", "safety_cap = 0.9"] {
            let text = printed(record, "log matching");
            assert!(text.contains("seeds: 2.10 of 3") && text.contains(" 70%"), "{text}");
        }
    }

    #[test]
    fn the_parts_add_up_to_the_capped_points() {
        let parts = [("2a", 1_500, 15), ("2x", 2_400, 25)];
        let parts = parts.map(|(name, credit, possible)| Part { name, credit, possible }).into();
        let text = Grade { parts, violation: Some(String::new()), ..Grade::new(false) }.to_string();
        assert!(text.contains(": 28 of 40 (2a: 10.76 of 15, 2x: 17.24 of 25)"), "{text}");
    }

    #[test]
    fn points_stay_without_a_cap_or_a_violation() {
        for (record, property, end) in [
            ("safety_cap = 70", "time limit", "at 70% of its points.\n"),
            ("safety_cap = 100", "log matching", "seed 7).\n"),
            ("safety_cap = 0.7", "time limit", "from your course's hand-out.\n"),
        ] {
            let text = printed(record, property);
            assert!(text.contains("seeds: 2.70 of 3") && text.ends_with(end), "{text}");
        }
    }
}
