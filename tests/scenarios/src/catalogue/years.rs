//! The course's numbering in each year. `docs/labs/SUMMARY.md` has the same as a table.

use super::{Catalogue, Origin};
use crate::suites::Scenario;
use std::collections::BTreeSet;

/// The years in which the course changed its numbering.
const RENUMBERINGS: [u16; 2] = [2024, 2025];

/// Returns a catalogue in which parts, labs and Go tests mean what they meant in this year.
pub fn with_year(catalogue: Catalogue, year: Option<u16>) -> Catalogue {
    Catalogue { year, ..catalogue }
}

/// Returns the part that a scenario had in a year, or `None` if it is in no lab of that year.
pub fn part_in_year(scenario: &Scenario, year: u16) -> Option<&'static str> {
    let has_go_test_in = |part| scenario.go.iter().any(|name| name.ends_with(part));
    Some(match (year, scenario.part) {
        (..=2023, part @ ("2a" | "2b" | "2c" | "2d" | "3a" | "3b" | "4a" | "4b")) => part,
        (2024, "4b") if has_go_test_in("5A") => "5a",
        (2025.., "rsm") if has_go_test_in("4C") => "4c",
        (2024, "once") | (2025.., "versions" | "lock") => "2",
        (2024.., "2a") => "3a",
        (2024.., "2b") => "3b",
        (2024.., "2c") => "3c",
        (2024.., "2d") => "3d",
        (2024, "3a") | (2025.., "rsm") => "4a",
        (2024, "3b") | (2025.., "replicas") => "4b",
        (2025.., "snapshots") => "4c",
        (2024, "4a") | (2025.., "moves") => "5a",
        (2024, "4b") | (2025.., "recovery") => "5b",
        (2025.., "controllers") => "5c",
        _ => return None,
    })
}

/// Returns whether a word has the form of the course's labs and parts, as `3` and `3C` do.
pub(super) fn is_course_number(word: &str) -> bool {
    matches!(word.as_bytes(), [b'0'..=b'9'] | [b'0'..=b'9', b'a'..=b'd' | b'A'..=b'D'])
}

/// Returns whether `name`, one of the scenario's Go tests, stands for the scenario in this year.
pub fn is_go_name_in_year(scenario: &Scenario, name: &str, year: u16) -> bool {
    let Some(part) = part_in_year(scenario, year) else { return false };
    // Since 2018, only the shard master's test has had this name.
    if name == "TestBasic" && scenario.part == "3a" {
        return year < 2018;
    }
    match name.get(name.len().saturating_sub(2)..) {
        Some(suffix) if is_course_number(suffix) => suffix.eq_ignore_ascii_case(part),
        _ => true,
    }
}

/// Explains a pattern that matches nothing, if it would match in the numbering of another year.
pub fn explain_other_year(catalogue: &Catalogue, pattern: &str) -> Option<String> {
    if let Origin::Foreign(_) = catalogue.origin {
        // Its scenarios have the names of their year.
        return None;
    }
    let exists_in = |year| with_year(catalogue.clone(), year).resolve(&[pattern]).is_ok();
    let years = RENUMBERINGS.into_iter().filter(|year| exists_in(Some(*year)));
    let options: Vec<String> = years.map(|year| format!("--year {year}")).collect();
    let advice = if !options.is_empty() {
        format!("use {}", options.join(" or "))
    } else if exists_in(None) {
        "omit --year".to_string()
    } else {
        return None;
    };
    let Some(year) = catalogue.year else {
        return Some(format!(
            "`{pattern}` matches nothing in the default numbering, which was used until 2023\n  \
             for a later course, {advice}"
        ));
    };
    let parts: BTreeSet<&str> =
        catalogue.cases.iter().filter_map(|case| part_in_year(&case.scenario, year)).collect();
    let parts = Vec::from_iter(parts).join(", ");
    Some(format!(
        "`{pattern}` matches nothing in the course of {year}; {advice}\n  parts of {year}: {parts}"
    ))
}
