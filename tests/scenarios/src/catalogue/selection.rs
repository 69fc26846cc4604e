//! Finds scenarios by name, part, crate or Go test.

use super::years::{is_course_number, is_go_name_in_year, part_in_year};
use super::{Case, Catalogue, Origin};
use crate::suites::{Scenario, kvsrv};
use std::collections::BTreeSet;
use std::fmt;

impl Catalogue {
    /// Returns the cases that match at least one pattern, in the catalogue's order. Without
    /// patterns, returns all cases.
    ///
    /// A pattern is a part (`2a`), a lab (`2`, which doesn't include `2x`), a crate (`raft`,
    /// which does), the name of a scenario, or the name of a Go test from any year of the course.
    /// Upper-case and lower-case letters are equivalent. For a solution in Go, a piece of a name
    /// matches too, as in `go test -run`, and so does the path of a package.
    ///
    /// # Errors
    /// If a pattern matches nothing.
    pub fn resolve<S: AsRef<str>>(&self, patterns: &[S]) -> Result<Selection<'_>, Unknown> {
        if patterns.is_empty() {
            let is_in_year = |case: &&Case| {
                self.year.is_none_or(|year| part_in_year(&case.scenario, year).is_some())
            };
            let cases = self.cases.iter().filter(is_in_year).collect();
            return Ok(Selection { cases, notes: Vec::new() });
        }
        let (mut chosen, mut notes) = (BTreeSet::new(), Vec::new());
        for pattern in patterns {
            let pattern = pattern.as_ref().trim();
            let (mut meant, mut by_go_name) = self.matches(pattern);
            if meant.is_empty() && matches!(self.origin, Origin::Foreign(_)) {
                (meant, by_go_name) = self.matches_loosely(pattern);
            }
            if meant.is_empty() {
                return Err(self.unknown(pattern));
            }
            if by_go_name && meant.len() > 1 {
                let names: Vec<&str> = meant.iter().map(|&at| self.cases[at].name()).collect();
                notes.push(format!(
                    "{pattern} matches {} scenarios: {}",
                    names.len(),
                    names.join(", ")
                ));
            }
            chosen.extend(meant);
        }
        Ok(Selection { cases: chosen.into_iter().map(|at| &self.cases[at]).collect(), notes })
    }

    /// Returns the only case that matches a pattern. If a Go test has the same name in a [later year](kvsrv), returns the
    /// scenario of the earlier one.
    ///
    /// # Errors
    /// If the pattern matches no case or several.
    pub fn resolve_one(&self, pattern: &str) -> Result<&Case, NotOne> {
        let has_part = |case: &Case| kvsrv::has_part(case.scenario.part);
        match &self.resolve(&[pattern]).map_err(NotOne::Unknown)?.cases[..] {
            [case] => Ok(case),
            [earlier, later] if has_part(later) && !has_part(earlier) => Ok(earlier),
            cases => Err(NotOne::Several {
                pattern: pattern.to_string(),
                names: cases.iter().map(|case| case.name()).collect(),
            }),
        }
    }

    /// Returns the indexes of the cases that match a pattern, and whether the pattern is the name
    /// of a Go test.
    fn matches(&self, pattern: &str) -> (Vec<usize>, bool) {
        let all = |accept: &dyn Fn(&Scenario) -> bool| -> Vec<usize> {
            (0..self.cases.len()).filter(|&at| accept(&self.cases[at].scenario)).collect()
        };
        let is_lab = !pattern.is_empty() && pattern.bytes().all(|byte| byte.is_ascii_digit());
        let mine = all(&|scenario| {
            // In a grade, an extra part counts for the part that it extends.
            let is_extra = self.is_graded && !scenario.part.eq_ignore_ascii_case(pattern);
            let part = if is_extra { super::base_of(scenario.part) } else { scenario.part };
            let scenario = &Scenario { part, ..*scenario };
            let part = match self.year {
                Some(year) if is_course_number(pattern) => part_in_year(scenario, year),
                _ => Some(scenario.part),
            };
            let Some(part) = part else { return false };
            part.eq_ignore_ascii_case(pattern)
                || scenario.name.eq_ignore_ascii_case(pattern)
                || (is_lab && lab_of(part) == pattern && !part.ends_with('x'))
        });
        if !mine.is_empty() {
            return (mine, false);
        }
        let by_go_name = all(&|scenario| {
            let mut names = scenario.go.iter().filter(|name| name.eq_ignore_ascii_case(pattern));
            names.any(|name| self.year.is_none_or(|year| is_go_name_in_year(scenario, name, year)))
        });
        if !by_go_name.is_empty() {
            return (by_go_name, true);
        }
        let is_called = |name: &&str| name.eq_ignore_ascii_case(pattern);
        let is_of_crate =
            |at: &usize| crate_names(self.cases[*at].default_part).iter().any(is_called);
        ((0..self.cases.len()).filter(is_of_crate).collect(), false)
    }

    /// Does what [`matches`](Self::matches) does, for a path or for a piece of a name.
    fn matches_loosely(&self, pattern: &str) -> (Vec<usize>, bool) {
        if pattern.contains('/') {
            let package = pattern.trim_end_matches('/').rsplit('/').next();
            return self.matches(package.unwrap_or_default());
        }
        // A part of another year, such as `2`, would match by chance.
        if pattern.len() < 3 {
            return (Vec::new(), false);
        }
        let piece = pattern.to_lowercase();
        let has_piece = |at: &usize| {
            let Scenario { name, go, .. } = self.cases[*at].scenario;
            name.contains(&piece) || go.iter().any(|it| it.to_lowercase().contains(&piece))
        };
        ((0..self.cases.len()).filter(has_piece).collect(), true)
    }

    fn unknown(&self, pattern: &str) -> Unknown {
        let wanted = pattern.to_lowercase();
        let mut candidates: BTreeSet<&str> = self.parts().into_iter().collect();
        candidates.extend(self.parts().into_iter().map(lab_of).filter(|lab| !lab.is_empty()));
        if let Some(year) = self.year {
            candidates.retain(|it| !is_course_number(it));
            candidates.extend(self.cases.iter().filter_map(|it| part_in_year(&it.scenario, year)));
        }
        candidates.extend(self.cases.iter().flat_map(|case| crate_names(case.default_part)));
        candidates.extend(self.cases.iter().map(Case::name));
        if wanted.starts_with("test") {
            candidates.extend(self.cases.iter().flat_map(|case| case.scenario.go));
        }
        Unknown { pattern: pattern.to_string(), nearest: nearest(&wanted, candidates) }
    }
}

/// Returns the names of the crate that a part tests.
fn crate_names(part: &str) -> &'static [&'static str] {
    match part {
        "2a" | "2b" | "2c" | "2d" | "2x" => &["raft", "raft1"],
        "3a" | "3b" | "3x" => &["kvraft"],
        "4a" | "4ax" => &["shardmaster", "shardctrler"],
        "4b" | "4x" => &["shardkv"],
        _ if kvsrv::has_part(part) => &["kvsrv"],
        _ => &[],
    }
}

/// Returns the lab of a part: `2` for `2a`, and nothing for `server`.
fn lab_of(part: &str) -> &str {
    part.trim_end_matches(|c: char| !c.is_ascii_digit())
}

/// Returns up to four candidates that are similar to `wanted`, the most similar first.
pub fn nearest<'a>(wanted: &str, candidates: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    const MIN_SIMILARITY: f64 = 0.5;
    const MAX_RESULTS: usize = 4;
    let similarity = |candidate: &str| {
        let candidate = candidate.to_lowercase();
        let whole = strsim::normalized_damerau_levenshtein(wanted, &candidate);
        let is_part = wanted.len() >= 3 && candidate.contains(wanted);
        // Names that contain `wanted` come first, beginning with the shortest.
        if is_part { 1.0 + whole } else { whole }
    };
    let mut ranked: Vec<(f64, &str)> =
        candidates.into_iter().map(|candidate| (similarity(candidate), candidate)).collect();
    ranked.retain(|(similarity, _)| *similarity >= MIN_SIMILARITY);
    ranked.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    ranked.into_iter().take(MAX_RESULTS).map(|(_, candidate)| candidate.to_string()).collect()
}

/// The result of [`Catalogue::resolve`].
#[derive(Clone, Debug)]
pub struct Selection<'a> {
    /// The cases, in the catalogue's order.
    pub cases: Vec<&'a Case>,
    /// Messages for the user about Go tests that match several scenarios.
    pub notes: Vec<String>,
}

/// The error for a pattern that matches nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    /// The pattern.
    pub pattern: String,
    /// Similar names, the most similar first.
    pub nearest: Vec<String>,
}

impl fmt::Display for Unknown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no part, scenario or Go test is called `{}`", self.pattern)?;
        if !self.nearest.is_empty() {
            write!(f, "\n  similar names: {}", self.nearest.join(", "))?;
        }
        write!(f, "\n  `list` shows all names")
    }
}

impl std::error::Error for Unknown {}

/// The error for a pattern that doesn't match exactly one scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotOne {
    /// The pattern matches nothing.
    Unknown(Unknown),
    /// The pattern matches several scenarios.
    Several {
        /// The pattern.
        pattern: String,
        /// The scenarios that it matches.
        names: Vec<&'static str>,
    },
}

impl fmt::Display for NotOne {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown(unknown) => unknown.fmt(f),
            Self::Several { pattern, names } => {
                let (count, names) = (names.len(), names.join(", "));
                write!(f, "`{pattern}` matches {count} scenarios; choose one: {names}")
            }
        }
    }
}

impl std::error::Error for NotOne {}
