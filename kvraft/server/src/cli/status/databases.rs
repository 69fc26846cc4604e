//! The databases of a store, if it uses others than number 0, or that one is whole or limited.

use super::cluster::Cluster;
use super::roster::infos;
use crate::admin::client::{Info, keys_by_database, number, part, role};
use crate::cli::admin::planned_group;
use crate::cli::output::print_line;
use kvraft_store::group::{Layout, Plan};
use serde::Serialize;
use std::collections::BTreeSet;

/// A database, or one group's share of a split one.
#[derive(Serialize)]
pub(crate) struct Database {
    number: u32,
    keys: u64,
    keys_with_ttl: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<u32>,
    /// The other group in which the plan wants it.
    #[serde(skip_serializing_if = "Option::is_none")]
    moves_to: Option<u32>,
    bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<Limit>,
    /// Why a limit may not apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

/// The `--database-limit` of the leader.
#[derive(Serialize)]
struct Limit {
    bytes: u64,
    policy: String,
    /// The sum for all servers, since each was started.
    evicted_keys: u64,
}

impl Database {
    /// Returns its column `group`.
    fn place(&self) -> String {
        let group = self.group.map_or_default(|it| format!("  {it}"));
        group + &self.moves_to.map_or_default(|it| format!(", moves to {it}"))
    }
}

/// Returns the limit and the policy that a server has for a database.
fn setting(info: &Info, database: u32) -> Option<(u64, &str)> {
    let field = format!("database{database}");
    let policy = info.get(&field)?.split(',').find_map(|it| it.strip_prefix("policy="))?;
    Some((part(info, &field, "limit")?, policy))
}

fn warning(servers: &[&Info], database: u32, plan: Option<&Plan>) -> Option<String> {
    let settings: BTreeSet<_> = servers.iter().map(|it| setting(it, database)).collect();
    let is_split = database == 0 && plan.is_some_and(|it| it.layout() != Layout::Whole);
    if is_split && settings.iter().any(Option::is_some) {
        Some("Database 0 is split, so its --database-limit has no effect. Use another one.".into())
    } else if settings.len() > 1 {
        Some(format!(
            "The servers differ in the --database-limit of database {database}, so it can change \
             with the leader. Give all the same one."
        ))
    } else {
        None
    }
}

/// Returns the databases with keys, as the server of each cluster that has applied the most shows
/// them.
pub(crate) fn of(clusters: &[Cluster], plan: Option<&Plan>) -> Vec<Database> {
    let mut databases = Vec::new();
    let servers: Vec<_> = clusters.iter().flat_map(|it| infos(&it.states)).collect();
    for Cluster { group, states, .. } in clusters {
        let latest = infos(states).max_by_key(|info| number(info, "applied_index"));
        let Some(info) = latest else { continue };
        let leader = infos(states).find(|it| role(it) == "leader").unwrap_or(info);
        for (number, keys) in keys_by_database(info) {
            let keys_with_ttl = part(info, &format!("db{number}"), "expires").unwrap_or(0);
            let planned = plan.and_then(|plan| planned_group(plan, number.try_into().ok()?));
            let moves_to = planned.filter(|it| Some(*it) != *group);
            let field = format!("database{number}");
            let evicted_keys =
                servers.iter().filter_map(|it| part(it, &field, "evicted_keys")).sum();
            let limit = setting(leader, number).map(|(bytes, policy)| Limit {
                bytes,
                policy: policy.into(),
                evicted_keys,
            });
            databases.push(Database {
                number,
                keys,
                keys_with_ttl,
                group: *group,
                moves_to,
                bytes: part(info, &field, "bytes"),
                limit,
                warning: warning(&servers, number, plan),
            });
        }
    }
    databases.sort_by_key(|it| it.number);
    let is_whole = plan.is_some_and(|it| it.layout() == Layout::Whole);
    let is_notable = |it: &Database| it.number > 0 || it.limit.is_some() || it.warning.is_some();
    if is_whole || databases.iter().any(is_notable) { databases } else { Vec::new() }
}

pub(crate) fn print(databases: &[Database]) -> Result<(), String> {
    let Some(first) = databases.first() else { return Ok(()) };
    let group = if first.group.is_some() { "  group" } else { "" };
    let width = databases.iter().map(|it| it.place().len()).fold(group.len(), usize::max);
    let has_limits = databases.iter().any(|it| it.limit.is_some());
    let limit = if has_limits { "        limit      evicted  policy" } else { "" };
    print_line!("\ndatabase         keys   with a TTL{group:width$}        bytes{limit}")?;
    for database @ Database { number, keys, keys_with_ttl, bytes, limit, .. } in databases {
        let (place, bytes) = (database.place(), bytes.map_or("?".into(), |it| it.to_string()));
        let limit = match limit {
            Some(it) => format!(" {:>12} {:>12}  {}", it.bytes, it.evicted_keys, it.policy),
            None => String::new(),
        };
        print_line!("{number:<8} {keys:>12} {keys_with_ttl:>12}{place:width$} {bytes:>12}{limit}")?;
    }
    let warnings: BTreeSet<_> = databases.iter().filter_map(|it| it.warning.as_ref()).collect();
    for warning in warnings {
        print_line!("{warning}")?;
    }
    Ok(())
}
