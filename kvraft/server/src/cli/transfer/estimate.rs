//! Finds out whether an import fits into the cluster, before it writes anything.
//!
//! Redis's memory says little about that, and a sample misses the few large elements among many
//! small ones. So the estimate is an import whose writes are only [counted](Tally).

use super::capacity::{Capacity, show};
use super::databases::{self, Choice};
use super::direction::Direction;
use super::report::TransferReport;
use super::source::Source;
use super::tally::Tally;
use super::target::Target;
use crate::access::Access;
use crate::admin::client::number;
use crate::cli::output::{print_line, warn};

/// The keys count less than this many times Redis's memory, even in compressed lists of one letter.
const MAX_EXPANSION: u64 = 1_000;

/// The same, if Redis compresses no lists. It stores a field's name once for 100 stream entries.
const MAX_PLAIN_EXPANSION: u64 = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Estimate {
    /// Copy the keys if they fit.
    First,
    /// Print the sizes, and copy nothing.
    Only,
    Skip,
}

fn has_ample_space(capacity: &Capacity, source: &Source) -> bool {
    let Some(memory @ 1..) = number(&source.before.info, "used_memory") else { return false };
    let is_plain = !source.memory.may_compress_lists();
    let most = memory.saturating_mul(if is_plain { MAX_PLAIN_EXPANSION } else { MAX_EXPANSION });
    let mut groups = capacity.groups.values();
    groups.all(|it| it.answers() && !it.has_database_limits() && it.check(most, 0).is_ok())
}

/// Fails if the chosen databases don't fit.
pub(crate) fn check(
    estimate: Estimate,
    choice: &Choice,
    source: &mut Source,
    target: &mut Target,
    access: &Access,
) -> Result<(), String> {
    if estimate == Estimate::Skip {
        return Ok(());
    }
    let (capacity, silence) = match Capacity::ask(target, access) {
        Ok(capacity) => (capacity, "its servers don't tell their sizes".into()),
        Err(why) => (Capacity::unknown(), why),
    };
    if estimate == Estimate::First && has_ample_space(&capacity, source) {
        return Ok(());
    }
    target.tally = Some(Tally::new(capacity.owners.clone()));
    databases::copy(choice, source, target)?;
    let tally = target.tally.take().unwrap_or_default();
    let report = std::mem::replace(&mut target.report, TransferReport::new(Direction::Import));
    if estimate == Estimate::Only {
        report.print_left_out()?;
        for (number, growth) in &tally.by_database {
            print_line!("database {number} needs {}", show(growth.peak))?;
        }
    }
    let mut problems = Vec::new();
    for (number, growth) in &tally.by_database {
        if growth.peak > 0 {
            problems.extend(capacity.fit_database(target, *number, growth.peak, 0).err());
        }
    }
    for (number, group) in &capacity.groups {
        let needed = tally.by_group.get(number).map_or(0, |it| it.peak);
        let needs = format!("the import needs about {} in {}", show(needed), group.name);
        if needed > 0 && !group.answers() {
            let line = format!("{needs}, whose room is unknown: {silence}");
            if estimate == Estimate::Only {
                problems.push(line);
            } else {
                warn(&format!("kvraft: {line}"));
            }
        } else if needed > 0
            && let Err(why) = group.check(needed, 0)
        {
            problems.push(format!("the import {why}. --database chooses fewer databases"));
        } else if estimate == Estimate::Only && group.answers() {
            print_line!("{needs}, which has {} free", show(group.free()))?;
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}
