//! Reads what the final points depend on: the weights, the safety cap, the lateness and the grade
//! sheet. All of it is checked before anything is compiled.

use super::Arguments;
use crate::lab::Lab;
use crate::late::{self, Late};
use crate::parts::Parts;
use crate::platform::sheet::Sheet;
use crate::platform::{Origin, usernames};
use crate::rules::Rules;
use crate::score::{self, HandIn, Scoring};
use crate::submission::{Selection, Source, Submission};
use crate::submission_grader::skipped_lab;
use crate::table;
use handout::Record;
use std::collections::BTreeMap;

/// What the teacher has said about the assignment.
pub(crate) struct Assignment {
    pub scoring: Scoring,
    /// When each submission was handed in.
    pub hand_ins: Vec<HandIn>,
    pub sheet: Option<Sheet>,
    /// The teacher's copy of the hand-out.
    pub handout: Option<Record>,
}

impl Assignment {
    /// `folders` are the names of the submissions' folders.
    pub(crate) fn new(
        arguments: &Arguments,
        sources: &[Source],
        folders: &[String],
        rules: &Rules,
        selection: &Selection,
    ) -> Result<Self, String> {
        let mut sheet = None;
        if let Some(path) = &arguments.sheet {
            let parsed = Sheet::parse(&table::read(path)?, arguments.column.as_deref(), sources);
            sheet = Some(parsed.map_err(|why| format!("{}: {why}", path.display()))?);
        }
        let hand_ins = hand_ins(arguments, sources, folders, sheet.as_ref())?;
        let labs = labs(&rules.parts, sources, selection);
        if sheet.is_some() && labs.is_empty() {
            return Err(
                "the submissions don't all have the same labs, so the sheet's points could \
                        mean any of them: name the assignment's parts with --parts"
                    .into(),
            );
        }
        let handout = handout(arguments)?;
        let safety_cap = match (arguments.safety_cap, &handout) {
            (None, Some(handout)) => handout.safety_cap(),
            (cap, _) => cap.unwrap_or_default().percent(),
        };
        let scoring = Scoring {
            safety_cap,
            assignment: labs.into_iter().map(|lab| skipped_lab(rules, lab)).collect(),
            weights: weights(arguments, &rules.parts)?,
            daily_penalty: arguments.late_penalty.unwrap_or(0),
            max_penalty: arguments.max_late_penalty.unwrap_or(score::ALL),
        };
        if !scoring.weights.is_empty() && scoring.points() == 0 {
            return Err("all weights are 0: give at least one part points".into());
        }
        Ok(Self { scoring, hand_ins, sheet, handout })
    }
}

fn handout(arguments: &Arguments) -> Result<Option<Record>, String> {
    let Some(folder) = &arguments.handout else { return Ok(None) };
    let missing = || format!("{} isn't a hand-out: it has no handout.toml", folder.display());
    Record::read(folder)?.ok_or_else(missing).map(Some)
}

/// Returns the labs of the assignment: those with the named parts, or else those that each readable
/// submission has. Returns none if the submissions differ in that.
fn labs(parts: &Parts, sources: &[Source], selection: &Selection) -> Vec<Lab> {
    if *parts != Parts::all() {
        return Lab::all().filter(|lab| parts.include(*lab)).collect();
    }
    let mut common = Vec::new();
    for source in sources {
        let Ok(submission) = Submission::read_from(source, selection) else { continue };
        let begun = submission.crates.iter().filter(|it| !it.is_skeleton);
        let labs: Vec<Lab> = begun.map(|it| it.lab).collect();
        if !common.is_empty() && labs != common {
            return Vec::new();
        }
        common = labs;
    }
    common
}

fn weights(arguments: &Arguments, parts: &Parts) -> Result<BTreeMap<String, u64>, String> {
    let mut weights = BTreeMap::new();
    for weight in &arguments.weights {
        let part = &weight.part;
        Parts::named(&[part])?;
        let base = scenarios::catalogue::base_of(part);
        if base != part {
            return Err(format!("part `{part}` counts for `{base}`: give only `{base}` a weight"));
        }
        if !parts.has(part) {
            return Err(format!("part `{part}` has a weight, but isn't graded: add it to --parts"));
        }
        if weights.insert(part.clone(), weight.hundredths).is_some() {
            return Err(format!("part `{part}` has two weights: remove one"));
        }
    }
    Ok(weights)
}

fn hand_ins(
    arguments: &Arguments,
    sources: &[Source],
    folders: &[String],
    sheet: Option<&Sheet>,
) -> Result<Vec<HandIn>, String> {
    let mut listed = vec![None; sources.len()];
    if let Some(path) = &arguments.late_days {
        let parsed = late::list::parse(&table::read(path)?, &all_names(sources, folders, sheet));
        listed = parsed.map_err(|why| format!("{}: {why}", path.display()))?;
    }
    let (mut hand_ins, mut is_any_known) = (Vec::new(), arguments.late_days.is_some());
    for (source, listed) in sources.iter().zip(listed) {
        let attempt = source.origin.as_ref().and_then(Origin::attempt);
        let of_platform = match &source.origin {
            Some(Origin::Moodle { .. }) => sheet.and_then(|it| it.late(&source.name)),
            Some(Origin::Canvas { is_late: true, .. }) => Some(Late::Marked),
            Some(Origin::Canvas { is_late: false, .. }) => Some(Late::No),
            Some(Origin::Blackboard { .. }) => {
                attempt.zip(arguments.deadline).map(|(attempt, deadline)| attempt.after(deadline))
            }
            None => None,
        };
        is_any_known |= of_platform.is_some();
        hand_ins.push(HandIn { late: listed.or(of_platform).unwrap_or_default(), attempt });
    }
    if arguments.deadline.is_some() && hand_ins.iter().all(|it| it.attempt.is_none()) {
        return Err(
            "only the names in an export of Blackboard have a time: leave out --deadline, \
                    and use --sheet for Moodle, or --late-days"
                .into(),
        );
    }
    if arguments.late_penalty.is_some() && !is_any_known {
        return Err("--late-penalty needs to know who is late: add --sheet with the column \
                    `Status` for Moodle, --deadline for Blackboard, or --late-days"
            .into());
    }
    Ok(hand_ins)
}

/// Returns the names that a teacher may type for each submission.
fn all_names(sources: &[Source], folders: &[String], sheet: Option<&Sheet>) -> Vec<Vec<String>> {
    let exported = sources.iter().filter(|it| it.origin.is_some());
    let class: Vec<&str> = exported.map(|it| it.name.as_str()).collect();
    let mut all = Vec::new();
    for (Source { name, origin, .. }, folder) in sources.iter().zip(folders) {
        let mut names = vec![name.as_str(), folder];
        names.extend(sheet.and_then(|it| it.id(name)));
        match origin {
            Some(Origin::Moodle { id } | Origin::Canvas { id, .. }) => names.push(id),
            Some(Origin::Blackboard { .. }) => names.extend(usernames(name, &class)),
            None => {}
        }
        all.push(names.into_iter().map(String::from).collect());
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{names, rules, sources};
    use clap::Parser;
    use std::fs;

    #[test]
    fn only_the_teacher_sets_the_safety_cap() {
        let folder = tempfile::tempdir().unwrap();
        let copy = |name: &str, line: &str| {
            let path = folder.path().join(name);
            fs::create_dir(&path).unwrap();
            let record = format!("{line}\n[course]\nlabs = []\ngiven = []\n[files]");
            fs::write(path.join("handout.toml"), record).unwrap();
            path.display().to_string()
        };
        let student = copy("student", "safety_cap = 99");
        let (new, old) = (copy("new", "safety_cap = 60"), copy("old", ""));
        let cap = |options: &[&str]| {
            let arguments = Arguments::parse_from([&["grader", &student], options].concat());
            let sources = sources(&arguments).unwrap();
            let (names, rules) = (names(&sources).unwrap(), rules(&arguments, &sources).unwrap());
            let found =
                Assignment::new(&arguments, &sources, &names, &rules, &Selection::default());
            found.unwrap().scoring.safety_cap
        };
        assert_eq!(cap(&[]), Some(70));
        assert_eq!(cap(&["--handout", &old]), Some(70));
        assert_eq!(cap(&["--handout", &new]), Some(60));
        assert_eq!(cap(&["--safety-cap", "50%"]), Some(50));
        assert_eq!(cap(&["--handout", &new, "--safety-cap", "100"]), None);
    }
}
