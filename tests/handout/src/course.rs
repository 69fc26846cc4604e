//! Which labs a hand-out has, and which solutions.

use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// The crates of all labs in the order of the course, each with the labs that it builds on.
pub const LABS: [(&str, &[&str]); 9] = [
    ("lab0", &["lab2"]),
    ("once", &[]),
    ("versions", &[]),
    ("lab2", &[]),
    ("lab3", &["lab2"]),
    ("rsm", &["lab2"]),
    ("lab4a", &["lab2"]),
    ("lab4b", &["lab2", "lab4a"]),
    ("moves", &["rsm"]),
];

/// The solutions that later labs can build on: the lab, what its solution reveals, and the features that compile it.
pub(crate) const SOLUTIONS: [(&str, &str, &[&str]); 3] = [
    ("lab2", "Raft, the solution of lab2", &["raft/reference"]),
    (
        "rsm",
        "the replicated state machine, the solution of rsm without its store and clerk",
        &["kvsrv/rsm"],
    ),
    (
        "lab4a",
        "the shard master and the replicated services below it: the solutions of lab4a, and most of lab3, rsm and once",
        &["kvraft/rsm", "shardmaster/reference"],
    ),
];

/// Returns the labs whose solutions a teacher can give.
pub fn solutions() -> [&'static str; 3] {
    SOLUTIONS.map(|it| it.0)
}

/// The parts of other labs that the simulator of `moves` has.
const NEEDED_BY_MOVES: [(&str, &str); 2] = [
    (
        "versions",
        "a loop of eight lines like the clerk of versions, which moves needs: to avoid that, hand out moves later",
    ),
    ("lab4a", "the function that balances shards in lab4a, which moves needs"),
];

/// Returns the labs that the course has had in a year.
pub fn labs_of_year(year: u16) -> &'static [&'static str] {
    match year {
        ..=2023 => &["lab2", "lab3", "lab4a", "lab4b"],
        2024 => &["once", "lab2", "lab3", "lab4a", "lab4b"],
        2025.. => &["versions", "lab2", "rsm", "moves"],
    }
}

/// The contents of a hand-out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Course {
    /// The labs with a skeleton, in the order of [`LABS`].
    pub labs: Vec<String>,
    /// The labs whose solutions students get.
    pub given: Vec<String>,
}

impl Course {
    /// Checks the names that a teacher has typed, and that each lab has what it builds on.
    pub fn new(labs: &[String], given: &[String]) -> Result<Self, String> {
        let labs = known(labs, &LABS.map(|it| it.0), "there is no lab")?;
        let given = known(given, &solutions(), "no lab builds on the solution of")?;
        let course = Self { labs, given };
        for (lab, bases) in LABS {
            for base in bases.iter().filter(|base| !course.gives(base)) {
                let reveals = SOLUTIONS.iter().find(|it| it.0 == *base).map_or("", |it| it.1);
                if course.gives(lab) || course.has(lab) && lab == "lab0" {
                    let what =
                        if lab == "lab0" { lab.into() } else { format!("the solution of {lab}") };
                    return Err(format!(
                        "{what} would reveal {reveals}: leave it out, or add --give {base}"
                    ));
                }
                if course.has(lab) && !course.has(base) {
                    return Err(format!(
                        "{lab} builds on {base}: add {base} to --labs, or give its solution with --give {base}"
                    ));
                }
            }
        }
        Ok(course)
    }

    /// Returns whether students get the skeleton of a lab.
    pub fn has(&self, lab: &str) -> bool {
        self.labs.iter().any(|it| it == lab)
    }

    /// Returns whether students get the solution of a lab.
    pub fn gives(&self, lab: &str) -> bool {
        self.given.iter().any(|it| it == lab)
    }

    /// Describes all code of solutions that students get.
    pub fn reveals(&self) -> Vec<&'static str> {
        let given = SOLUTIONS.iter().filter(|it| self.gives(it.0)).map(|it| it.1);
        let is_open = |lab| self.has("moves") && self.has(lab) && !self.gives(lab);
        given.chain(NEEDED_BY_MOVES.into_iter().filter(|it| is_open(it.0)).map(|it| it.1)).collect()
    }
}

/// Returns the named ones of `all`, in its order.
fn known(names: &[String], all: &[&str], complaint: &str) -> Result<Vec<String>, String> {
    let plain = |name: &String| match name.trim().to_lowercase() {
        name if name == "raft" => "lab2".to_string(),
        name => name,
    };
    let names: Vec<String> = names.iter().map(plain).filter(|it| !it.is_empty()).collect();
    if let Some(name) = names.iter().find(|it| !all.contains(&it.as_str())) {
        return Err(format!("{complaint} `{name}`: use one of {}", all.join(", ")));
    }
    Ok(all.iter().map(ToString::to_string).filter(|it| names.contains(it)).collect())
}

/// The percentage of a lab's points that a solution can get after a violation of safety.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "toml::Value")]
pub struct SafetyCap(u8);

impl SafetyCap {
    /// Returns the percentage, or `None` for 100%, which caps nothing.
    pub fn percent(self) -> Option<u64> {
        (self.0 < 100).then_some(self.0.into())
    }
}

impl Default for SafetyCap {
    fn default() -> Self {
        Self(70)
    }
}

impl FromStr for SafetyCap {
    type Err = String;

    /// Parses `70` or `70%`.
    fn from_str(text: &str) -> Result<Self, String> {
        match text.trim().trim_end_matches('%').trim_end().parse() {
            Ok(percent @ 0..=100) => Ok(Self(percent)),
            _ => Err(format!(
                "the safety cap `{text}` isn't a whole number from 0 to 100: write 70 for 70%, or \
                 100 for no cap"
            )),
        }
    }
}

impl TryFrom<toml::Value> for SafetyCap {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        value.to_string().parse()
    }
}
