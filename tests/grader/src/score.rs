//! The final points of a submission, after the weights, the safety cap and the late penalty.

use crate::grade::{Grade, LabGrade, ScenarioGrade};
use crate::lab::Lab;
use crate::late::{Late, LocalTime};
use crate::report::{points, short};
use crate::safety::{self, Violation};
use handout::SafetyCap;
use std::collections::BTreeMap;

/// 100%, in hundredths of a percent.
pub(crate) const ALL: u64 = 10_000;

/// How a teacher turns grades into final points. The default applies only the safety cap.
#[derive(Clone, Debug)]
pub(crate) struct Scoring {
    /// The scenarios that all students have to pass, without results. If there are none, each
    /// submission is measured against its own labs.
    pub assignment: Vec<LabGrade>,
    /// The points of parts, in hundredths. Other parts keep the points of their scenarios.
    pub weights: BTreeMap<String, u64>,
    /// The highest percentage of a lab's points after a violation of safety.
    pub safety_cap: Option<u64>,
    /// The penalty for each begun day, in hundredths of a percent.
    pub daily_penalty: u64,
    /// The highest penalty, in hundredths of a percent.
    pub max_penalty: u64,
}

impl Default for Scoring {
    fn default() -> Self {
        Self {
            assignment: Vec::new(),
            weights: BTreeMap::new(),
            safety_cap: SafetyCap::default().percent(),
            daily_penalty: 0,
            max_penalty: 0,
        }
    }
}

/// Lowers points in proportion, so that they add up to exactly `limit`, unless they are below it.
/// Rounds the running sums, so that neighbours get the same total whether they are grouped or not.
fn scale_down(credits: &[u64], limit: u64) -> Vec<u64> {
    let total: u64 = credits.iter().sum();
    if total <= limit {
        return credits.to_vec();
    }
    let (mut scaled, mut sum, mut given) = (Vec::new(), 0, 0);
    for credit in credits {
        sum += u128::from(*credit);
        let due = (sum * u128::from(limit) / u128::from(total)) as u64;
        scaled.push(due - given);
        given = due;
    }
    scaled
}

/// When a submission was handed in.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HandIn {
    pub late: Late,
    /// The time of the graded attempt in Blackboard.
    pub attempt: Option<LocalTime>,
}

/// The points of one part, all in hundredths.
#[derive(Clone, Debug)]
pub(crate) struct PartScore {
    pub part: String,
    /// The points reached, after the weight and the cap.
    pub credit: u64,
    /// The possible points of the scenarios.
    raw_points: u64,
    /// The possible points after the weight.
    pub points: u64,
}

impl PartScore {
    fn weigh(&self, hundredths: u64) -> u64 {
        (hundredths * self.points).checked_div(self.raw_points).unwrap_or(0)
    }
}

/// The cap on a lab that has violated safety. All points are weighted, and in hundredths.
#[derive(Clone, Debug)]
pub(crate) struct LabCap {
    pub lab: Lab,
    pub violation: Violation,
    percent: u64,
    /// The highest points that the lab can get.
    pub limit: u64,
    /// The points that the lab has reached above the limit.
    pub deducted: u64,
}

impl LabCap {
    /// Caps a lab if it has violated safety. Its parts and its scenarios lose points in proportion,
    /// so that no report has numbers that add up to more than the cap.
    fn apply(lab: &mut LabGrade, parts: &mut [PartScore], percent: u64) -> Option<Self> {
        let violation = safety::violations(lab).into_iter().next()?;
        let credits: Vec<u64> = lab.scenarios.iter().map(ScenarioGrade::credit).collect();
        let capped = scale_down(&credits, u64::from(lab.points()) * percent);
        for (scenario, capped) in lab.scenarios.iter_mut().zip(capped) {
            scenario.lost_to_cap = scenario.credit() - capped;
        }
        let parts: Vec<_> = parts.iter_mut().filter(|it| lab.lab.has(&it.part)).collect();
        let limit = parts.iter().map(|it| it.points).sum::<u64>() * percent / 100;
        let credits: Vec<u64> = parts.iter().map(|it| it.credit).collect();
        for (part, capped) in parts.into_iter().zip(scale_down(&credits, limit)) {
            part.credit = capped;
        }
        let deducted = credits.iter().sum::<u64>().saturating_sub(limit);
        Some(Self { lab: lab.lab, violation, percent, limit, deducted })
    }

    /// Returns the cap and its reason, for the student.
    pub(crate) fn explanation(&self) -> String {
        let Violation { property, scenario, seed } = &self.violation;
        let effect = match self.deducted {
            0 => "It isn't above this cap".to_string(),
            deducted => {
                format!("This cap costs {} points, which all scenarios share", points(deducted))
            }
        };
        format!(
            "Lab {} violates safety ({property}: {scenario}, {seed}), so it gets at most {}% of \
             its points, which is {}. {effect}.",
            self.lab.title(),
            self.percent,
            short(self.limit),
        )
    }
}

/// The final points of a submission.
#[derive(Clone, Debug)]
pub(crate) struct Score {
    pub parts: Vec<PartScore>,
    /// The course's safety cap in percent, and the labs that it applies to.
    pub safety_cap: Option<u64>,
    pub caps: Vec<LabCap>,
    pub hand_in: HandIn,
    /// The late penalty, in hundredths of a percent.
    pub penalty: u64,
}

/// A submission with its grade and its final points.
#[derive(Clone, Debug)]
pub(crate) struct Scored {
    /// The name of the folder with its results.
    pub folder: String,
    pub grade: Grade,
    pub score: Score,
}

impl Scored {
    /// Returns the status for the teacher, such as `graded, capped`.
    pub(crate) fn status(&self) -> String {
        let capped = if self.score.above_caps() > 0 { ", capped" } else { "" };
        self.grade.status() + capped
    }
}

impl Scoring {
    /// Computes the final points. A grade without labs gets those of the assignment.
    pub(crate) fn apply(&self, folder: &str, mut grade: Grade, hand_in: HandIn) -> Scored {
        if grade.labs.is_empty() {
            grade.labs.clone_from(&self.assignment);
        }
        let labs = if self.assignment.is_empty() { &grade.labs } else { &self.assignment };
        let mut parts = self.parts_of(labs);
        for scenario in grade.labs.iter_mut().flat_map(|lab| &mut lab.scenarios) {
            scenario.lost_to_cap = 0;
        }
        for part in &mut parts {
            let all = grade.labs.iter().flat_map(|lab| &lab.scenarios);
            let own = all.filter(|it| it.part == part.part);
            part.credit = part.weigh(own.map(ScenarioGrade::credit).sum());
        }
        let penalty = hand_in.late.days().saturating_mul(self.daily_penalty).min(self.max_penalty);
        let mut caps = Vec::new();
        if let Some(percent) = self.safety_cap {
            for lab in &mut grade.labs {
                caps.extend(LabCap::apply(lab, &mut parts, percent));
            }
        }
        let score = Score { parts, safety_cap: self.safety_cap, caps, hand_in, penalty };
        Scored { folder: folder.to_string(), grade, score }
    }

    /// Returns the possible points of the assignment, in hundredths.
    pub(crate) fn points(&self) -> u64 {
        self.parts_of(&self.assignment).iter().map(|it| it.points).sum()
    }

    /// Returns the parts of some labs, with no points reached.
    fn parts_of(&self, labs: &[LabGrade]) -> Vec<PartScore> {
        let mut parts = Vec::new();
        for scenarios in labs.iter().flat_map(|it| it.scenarios.chunk_by(|a, b| a.part == b.part)) {
            let part = scenarios[0].part.clone();
            let raw_points = scenarios.iter().map(|it| 100 * u64::from(it.points)).sum();
            let points = self.weights.get(&part).copied().unwrap_or(raw_points);
            parts.push(PartScore { part, credit: 0, raw_points, points });
        }
        parts
    }
}

impl Score {
    fn before_penalty(&self) -> u64 {
        self.parts.iter().map(|it| it.credit).sum()
    }

    /// Returns the points that the safety cap takes, in hundredths.
    pub(crate) fn above_caps(&self) -> u64 {
        self.caps.iter().map(|it| it.deducted).sum()
    }

    /// Returns the points reached, in hundredths and rounded down.
    pub(crate) fn credit(&self) -> u64 {
        self.before_penalty() * (ALL - self.penalty) / ALL
    }

    /// Returns the possible points, in hundredths.
    pub(crate) fn points(&self) -> u64 {
        self.parts.iter().map(|it| it.points).sum()
    }

    /// Applies the weight of a part to points of one of its scenarios.
    pub(crate) fn weigh(&self, part: &str, hundredths: u64) -> u64 {
        self.parts.iter().find(|it| it.part == part).map_or(hundredths, |it| it.weigh(hundredths))
    }

    /// Returns the points of each scenario of a lab, after the weights and the cap.
    pub(crate) fn of_scenarios(&self, lab: &LabGrade) -> Vec<u64> {
        let weighted = lab.scenarios.iter().map(|it| self.weigh(&it.part, it.uncapped_credit()));
        let cap = self.caps.iter().find(|it| it.lab == lab.lab);
        scale_down(&weighted.collect::<Vec<_>>(), cap.map_or(u64::MAX, |it| it.limit))
    }

    /// Whether a weight changes the points of a part.
    pub(crate) fn is_weighted(&self) -> bool {
        self.parts.iter().any(|it| it.points != it.raw_points)
    }

    /// Whether a weight, a cap or a penalty applies.
    pub(crate) fn is_adjusted(&self) -> bool {
        self.is_weighted() || !self.caps.is_empty() || self.penalty > 0
    }

    /// Whether there is more to say than the points of the scenarios.
    pub(crate) fn has_details(&self) -> bool {
        let has_time = self.hand_in.late != Late::No || self.hand_in.attempt.is_some();
        self.is_adjusted() || self.safety_cap.is_some() || has_time
    }

    /// Lists the points of the parts: `2A 12.00 of 20, 2B 30.00 of 30`.
    pub(crate) fn by_part(&self) -> String {
        let text = |it: &PartScore| {
            format!("{} {} of {}", it.part.to_uppercase(), points(it.credit), short(it.points))
        };
        self.parts.iter().filter(|it| it.raw_points > 0).map(text).collect::<Vec<_>>().join(", ")
    }

    /// Returns sentences for the student about the caps, the attempt and the penalty.
    pub(crate) fn about_deductions(&self) -> Vec<String> {
        let mut sentences: Vec<String> = self.caps.iter().map(LabCap::explanation).collect();
        if let Some(time) = self.hand_in.attempt {
            sentences.push(format!("The attempt of {time} is graded."));
        }
        if self.penalty > 0 {
            sentences.push(format!(
                "The submission is {}, which costs {}% of {} points.",
                self.hand_in.late,
                short(self.penalty),
                points(self.before_penalty()),
            ));
        }
        sentences
    }

    /// Returns sentences for the student about the weights and the deductions.
    pub(crate) fn explanation(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.is_weighted() {
            sentences.push(format!("With the course's weights: {}.", self.by_part()));
        }
        sentences.extend(self.about_deductions());
        sentences
    }
}
