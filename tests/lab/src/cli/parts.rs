//! The table at the end of `lab run`, with one line for each part.

use super::text::thousands;
use scenarios::catalogue::{Case, about_part};
use scenarios::internal::part_in_year;
use std::fmt;

/// The width of a default terminal.
const COLUMNS: usize = 80;

/// The results of each part.
pub(crate) struct PartTable {
    year: Option<u16>,
    rows: Vec<Row>,
}

#[derive(Default)]
struct Row {
    part: String,
    title: &'static str,
    scenarios: usize,
    runs: u64,
    failed: u64,
}

impl PartTable {
    /// Creates an empty table. With a year, the parts have that year's numbers.
    pub(crate) fn new(year: Option<u16>) -> Self {
        Self { year, rows: Vec::new() }
    }

    /// Adds the runs of a scenario.
    pub(crate) fn add(&mut self, case: &Case, runs: u64, failed: u64) {
        let scenario = &case.scenario;
        let part = self.year.and_then(|it| part_in_year(scenario, it)).unwrap_or(scenario.part);
        let part = if is_numbered(part) { part.to_uppercase() } else { part.to_string() };
        let title = about_part(case.default_part).unwrap_or_default();
        let title = title.split_once(':').map_or(title, |(short, _)| short);
        let known = self.rows.iter().position(|row| row.part == part && row.title == title);
        let at = known.unwrap_or(self.rows.len());
        if known.is_none() {
            self.rows.push(Row { part, title, ..Row::default() });
        }
        let row = &mut self.rows[at];
        row.scenarios += 1;
        row.runs += runs;
        row.failed += failed;
    }

    pub(crate) fn has_several_parts(&self) -> bool {
        self.rows.len() > 1
    }
}

fn is_numbered(part: &str) -> bool {
    part.starts_with(|it: char| it.is_ascii_digit())
}

impl Row {
    fn result(&self) -> String {
        match self.failed {
            0 => format!("{} passed", thousands(self.runs)),
            failed => format!("{} of {} FAILED", thousands(failed), thousands(self.runs)),
        }
    }
}

impl fmt::Display for PartTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Not all parts fit on a screen, so the numbered parts come last.
        let (mut numbered, named): (Vec<&Row>, Vec<&Row>) =
            self.rows.iter().partition(|row| is_numbered(&row.part));
        numbered.sort_by_key(|row| &row.part);

        let widest = |width: fn(&Row) -> usize| self.rows.iter().map(width).max().unwrap_or(0);
        let parts = widest(|row| row.part.len()).max("part".len());
        let results = widest(|row| row.result().len());
        // The number of scenarios and the gaps take eight columns.
        let room = COLUMNS.saturating_sub(parts + results + 8);
        let titles = widest(|row| row.title.len()).min(room).max(12);
        // The heading of the numbers begins above the end of the titles.
        let heading = titles - 6;
        writeln!(f, "{:parts$}  {:heading$} scenarios  {:>results$}", "part", "title", "runs")?;
        for row in named.into_iter().chain(numbered) {
            let Row { part, title, scenarios, .. } = row;
            let result = row.result();
            writeln!(
                f,
                "{part:parts$}  {title:titles$.titles$} {scenarios:3}  {result:>results$}"
            )?;
        }
        Ok(())
    }
}

#[cfg(all(test, feature = "reference"))]
mod tests {
    use super::*;
    use scenarios::catalogue::Catalogue;

    #[test]
    fn failures_are_marked_and_large_numbers_fit() {
        let mut table = PartTable::new(None);
        for case in Catalogue::reference().cases() {
            table.add(case, 100_000, if case.scenario.part == "2a" { 500 } else { 0 });
        }
        let text = table.to_string();
        assert!(text.lines().all(|line| line.len() == COLUMNS), "{text}");
        let failed: Vec<&str> = text.lines().filter(|line| line.contains("FAILED")).collect();
        let [line] = failed[..] else { panic!("{text}") };
        assert!(line.starts_with("2A ") && line.ends_with(" 3  1,500 of 300,000 FAILED"), "{line}");
    }
}
