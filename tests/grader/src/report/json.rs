//! `grade.json`: the grade as data, with points.

use super::text::number;
use crate::grade::{Grade, LabGrade, ScenarioGrade, Stopped};
use crate::lab::Lab;
use crate::parts::Parts;
use crate::safety::Violation;
use crate::score::{LabCap, Score};
use serde::Serialize;

/// A [`Grade`] with points added. Its JSON can be read as a `Grade` again.
#[derive(Serialize)]
struct Object<'a> {
    submission: &'a str,
    status: String,
    credit: f64,
    points: u32,
    visible: u64,
    hidden: u64,
    parts: &'a Parts,
    stopped: &'a Option<Stopped>,
    remarks: &'a [String],
    labs: Vec<LabObject<'a>>,
    #[serde(rename = "final")]
    score: ScoreObject,
}

/// The points after the weights, the safety cap and the late penalty.
#[derive(Serialize)]
struct ScoreObject {
    credit: f64,
    points: f64,
    days_late: u64,
    penalty_percent: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    safety_cap: Option<CapObject>,
}

#[derive(Serialize)]
struct CapObject {
    percent: u64,
    /// The labs that have violated safety.
    labs: Vec<CappedLab>,
}

#[derive(Serialize)]
struct CappedLab {
    lab: Lab,
    limit: f64,
    deducted: f64,
    #[serde(flatten)]
    violation: Violation,
}

#[derive(Serialize)]
struct LabObject<'a> {
    lab: Lab,
    credit: f64,
    points: u32,
    scenarios: Vec<ScenarioObject<'a>>,
}

#[derive(Serialize)]
struct ScenarioObject<'a> {
    credit: f64,
    #[serde(flatten)]
    scenario: &'a ScenarioGrade,
}

/// Returns the content of the file. For a submission, a lab or a scenario, `credit` has the
/// points reached, and `points` the possible points.
pub(crate) fn text(grade: &Grade, score: &Score) -> String {
    let Grade { submission, visible, hidden, parts, stopped, remarks, labs } = grade;
    let object = Object {
        submission,
        status: grade.status(),
        credit: number(grade.credit()),
        points: grade.points(),
        visible: *visible,
        hidden: *hidden,
        parts,
        stopped,
        remarks,
        labs: labs.iter().map(lab_object).collect(),
        score: ScoreObject {
            credit: number(score.credit()),
            points: number(score.points()),
            days_late: score.hand_in.late.days(),
            penalty_percent: number(score.penalty),
            safety_cap: score.safety_cap.map(|percent| CapObject {
                percent,
                labs: score.caps.iter().map(capped_lab).collect(),
            }),
        },
    };
    serde_json::to_string_pretty(&object).expect("a grade can be serialized") + "\n"
}

fn capped_lab(cap: &LabCap) -> CappedLab {
    let (limit, deducted) = (number(cap.limit), number(cap.deducted));
    CappedLab { lab: cap.lab, limit, deducted, violation: cap.violation.clone() }
}

fn lab_object(grade: &LabGrade) -> LabObject<'_> {
    let LabGrade { lab, scenarios } = grade;
    let object =
        |scenario| ScenarioObject { credit: number(ScenarioGrade::credit(scenario)), scenario };
    LabObject {
        lab: *lab,
        credit: number(grade.credit()),
        points: grade.points(),
        scenarios: scenarios.iter().map(object).collect(),
    }
}
