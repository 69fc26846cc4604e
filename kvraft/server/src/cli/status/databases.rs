//! The databases of a store, if it uses others than number 0, or groups keep that one whole.

use super::cluster::Cluster;
use super::roster::infos;
use crate::admin::planned_group;
use crate::client::{keys_by_database, number, part};
use crate::output::print_line;
use kvraft::store::group::{Layout, Plan};
use serde::Serialize;

/// A database, or one group's share of a split one.
#[derive(Serialize)]
pub struct Database {
    number: u32,
    keys: u64,
    keys_with_ttl: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<u32>,
    /// The other group in which the plan wants it.
    #[serde(skip_serializing_if = "Option::is_none")]
    moves_to: Option<u32>,
}

/// Returns the databases with keys, as the server of each cluster that has applied the most shows
/// them.
pub fn of(clusters: &[Cluster], plan: Option<&Plan>) -> Vec<Database> {
    let mut databases = Vec::new();
    for Cluster { group, states, .. } in clusters {
        let latest = infos(states).max_by_key(|info| number(info, "applied_index"));
        let Some(info) = latest else { continue };
        for (number, keys) in keys_by_database(info) {
            let keys_with_ttl = part(info, &format!("db{number}"), "expires").unwrap_or(0);
            let planned = plan.and_then(|plan| planned_group(plan, number.try_into().ok()?));
            let moves_to = planned.filter(|it| Some(*it) != *group);
            databases.push(Database { number, keys, keys_with_ttl, group: *group, moves_to });
        }
    }
    databases.sort_by_key(|it| it.number);
    let is_whole = plan.is_some_and(|it| it.layout() == Layout::Whole);
    if is_whole || databases.iter().any(|it| it.number > 0) { databases } else { Vec::new() }
}

pub fn print(databases: &[Database]) -> Result<(), String> {
    if let Some(first) = databases.first() {
        let group = if first.group.is_some() { "  group" } else { "" };
        print_line!("\ndatabase         keys   with a TTL{group}")?;
    }
    for Database { number, keys, keys_with_ttl, group, moves_to } in databases {
        let group = group.map(|it| format!("  {it}")).unwrap_or_default();
        let target = moves_to.map(|it| format!(", moves to {it}")).unwrap_or_default();
        print_line!("{number:<8} {keys:>12} {keys_with_ttl:>12}{group}{target}")?;
    }
    Ok(())
}
