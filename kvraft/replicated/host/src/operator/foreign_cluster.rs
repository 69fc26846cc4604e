//! Notices a list of addresses of which only a server of another cluster answers.
//!
//! 1. Server 3 is replaced, and a test cluster gets its address. A job keeps the old list.
//! 2. Servers 1 and 2 can't be reached. So there is no second cluster id to compare with.

use super::error::Unusable;
use kvraft_engine::is_same_address;

/// Returns whether a list has an address, however it is written.
pub fn has_address(list: &[String], address: &str) -> bool {
    list.iter().any(|it| is_same_address(it, address))
}

/// Fails if most of the `named` addresses aren't among those `known` to the cluster that answers.
/// If most of them answer under other names, as behind a proxy, addresses prove nothing.
pub fn check_known(
    named: &[String],
    answering: &[String],
    known: &[String],
) -> Result<(), Unusable> {
    let unknown: Vec<_> = named.iter().filter(|it| !has_address(known, it)).cloned().collect();
    let has_other_names =
        2 * answering.len() > named.len() && answering.iter().any(|it| unknown.contains(it));
    if !has_other_names && 2 * unknown.len() > named.len() {
        return Err(Unusable::Outnumbered(unknown));
    }
    Ok(())
}
