//! The databases of a store, if it uses others than number 0.

use super::roster::infos;
use crate::client::{State, keys_by_database, number, part};
use crate::output::print_line;
use serde::Serialize;

#[derive(Serialize)]
pub struct Database {
    number: u32,
    keys: u64,
    keys_with_ttl: u64,
}

/// Returns the databases with keys, as the server that has applied the most shows them.
pub fn of(states: &[State]) -> Vec<Database> {
    let Some(info) = infos(states).max_by_key(|info| number(info, "applied_index")) else {
        return Vec::new();
    };
    let mut databases = Vec::new();
    for (number, keys) in keys_by_database(info) {
        let keys_with_ttl = part(info, &format!("db{number}"), "expires").unwrap_or(0);
        databases.push(Database { number, keys, keys_with_ttl });
    }
    if databases.iter().all(|it| it.number == 0) { Vec::new() } else { databases }
}

pub fn print(databases: &[Database]) -> Result<(), String> {
    if !databases.is_empty() {
        print_line!("\ndatabase         keys   with a TTL")?;
    }
    for Database { number, keys, keys_with_ttl } in databases {
        print_line!("{number:<8} {keys:>12} {keys_with_ttl:>12}")?;
    }
    Ok(())
}
