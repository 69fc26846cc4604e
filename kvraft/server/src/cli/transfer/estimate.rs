//! Finds out whether an import fits into the cluster, before it writes anything.
//!
//! Redis's memory says little about that, and a sample misses the few large elements among many
//! small ones. So the estimate is an import whose writes are only [counted](Tally).

use super::databases::{self, Choice};
use super::report::TransferReport;
use super::source::Source;
use super::tally::Tally;
use super::target::Target;
use super::{Direction, Options};
use crate::admin;
use crate::client::{Info, Servers, has_groups, number, part};
use crate::output::{print_line, warn};
use kvraft_server::serve::words;
use kvraft_store::slots::BySlot;
use std::collections::BTreeMap;

/// The keys count less than this many times Redis's memory, even in compressed lists of one letter.
const MAX_EXPANSION: u64 = 1_000;

/// The same, if Redis compresses no lists. It stores a field's name once for 100 stream entries.
const MAX_PLAIN_EXPANSION: u64 = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Estimate {
    /// Copy the keys if they fit.
    First,
    /// Print the sizes, and copy nothing.
    Only,
    Skip,
}

/// The size of a group's data, and the lowest `--max-data` of its servers.
struct Capacity {
    used: u64,
    limit: u64,
    /// Of the server that has applied the most.
    info: Info,
}

impl Capacity {
    fn ask(servers: Vec<String>, options: &Options) -> Result<Self, String> {
        let silence = format!("{} doesn't tell its size", servers.join(","));
        let states = Servers::new(servers, options.access.clone()).states()?;
        let infos = || states.iter().filter_map(|it| it.1.as_ref().ok());
        let latest = infos().max_by_key(|it| number(it, "applied_index"));
        let used = latest.and_then(|it| number(it, "data_bytes"));
        let limit = infos().filter_map(|it| number(it, "max_data_bytes")).min();
        let info = latest.cloned().unwrap_or_default();
        used.zip(limit).map(|(used, limit)| Self { used, limit, info }).ok_or(silence)
    }

    fn free(&self) -> u64 {
        self.limit.saturating_sub(self.used)
    }
}

/// The groups by their numbers. The number 0 stands for the whole cluster.
struct Groups {
    owners: BySlot<u32>,
    capacities: BTreeMap<u32, Result<Capacity, String>>,
}

impl Groups {
    fn ask(target: &Target, options: &Options) -> Self {
        let servers = words(&options.cluster);
        let whole = |capacity| Self { owners: BySlot::all(0), capacities: [(0, capacity)].into() };
        if !has_groups(&target.info) {
            return whole(Capacity::ask(servers, options));
        }
        let admin = admin::connect(&options.access);
        let plan = match admin.and_then(|mut it| admin::overview(&mut it, &servers)) {
            Ok(overview) => overview.plan,
            Err(why) => return whole(Err(why)),
        };
        let capacities =
            plan.living().map(|it| (it.number, Capacity::ask(it.servers.clone(), options)));
        let owners = plan.wishes.map(|id| plan.group(*id).map_or(0, |it| it.number));
        Self { owners, capacities: capacities.collect() }
    }

    fn have_ample_space(&self, source: &Source) -> bool {
        let Some(memory @ 1..) = number(&source.before.info, "used_memory") else { return false };
        let is_plain = !source.memory.may_compress_lists();
        let most =
            memory.saturating_mul(if is_plain { MAX_PLAIN_EXPANSION } else { MAX_EXPANSION });
        self.capacities.values().all(|capacity| capacity.as_ref().is_ok_and(|it| it.free() >= most))
    }
}

/// Fails if the chosen databases don't fit.
pub fn check(
    estimate: Estimate,
    choice: &Choice,
    source: &mut Source,
    target: &mut Target,
    options: &Options,
) -> Result<(), String> {
    if estimate == Estimate::Skip {
        return Ok(());
    }
    let groups = Groups::ask(target, options);
    let has_limits = target.info.values().any(|it| it.contains(",policy="));
    if estimate == Estimate::First && !has_limits && groups.have_ample_space(source) {
        return Ok(());
    }
    target.tally = Some(Tally::new(groups.owners));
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
        let infos = groups.capacities.values().flatten().map(|it| &it.info).chain([&target.info]);
        let field = format!("database{number}");
        let used = infos.filter_map(|it| part(it, &field, "bytes")).max().unwrap_or(0);
        if growth.peak > 0 {
            problems.extend(target.check_limit(*number, used + growth.peak).err());
        }
    }
    for (number, capacity) in &groups.capacities {
        let name = if *number == 0 { "the cluster".into() } else { format!("group {number}") };
        let needed = tally.by_group.get(number).map_or(0, |it| it.peak);
        let needs = format!("the import needs about {} in {name}", show(needed));
        match capacity {
            Ok(capacity) if needed > capacity.free() => problems.push(format!(
                "{needs}, which has {} free. Raise its --max-data from {} to more than {}, or \
                 choose fewer databases with --database",
                show(capacity.free()),
                show(capacity.limit),
                show(capacity.used.saturating_add(needed))
            )),
            Ok(capacity) if estimate == Estimate::Only => {
                print_line!("{needs}, which has {} free", show(capacity.free()))?;
            }
            Err(why) if needed > 0 => {
                let line = format!("{needs}, whose room is unknown: {why}");
                if estimate == Estimate::Only {
                    problems.push(line);
                } else {
                    warn(&format!("kvraft: {line}"));
                }
            }
            _ => {}
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

impl Target {
    /// Fails if a database of this size would refuse writes, or evict keys.
    pub fn check_limit(&self, database: u32, bytes: u64) -> Result<(), String> {
        let is_split = database == 0 && self.info.get("database_0").is_some_and(|it| it == "split");
        match part(&self.info, &format!("database{database}"), "limit") {
            Some(limit) if bytes > limit && !is_split => Err(format!(
                "database {database} would have {}: raise its --database-limit from {}",
                show(bytes),
                show(limit)
            )),
            _ => Ok(()),
        }
    }
}

fn show(bytes: u64) -> String {
    if bytes < 1_000_000 {
        format!("{bytes} bytes")
    } else {
        format!("{:.1} MB", bytes as f64 / 1e6)
    }
}
