//! Finds the mistakes in a list of addresses: a server with two names, or one of another cluster.

use super::cluster::{Cluster, Missing};
use super::roster::{Roster, infos};
use crate::admin::client::{Failure, Info, State, has_groups, number};
use runtime::Lookup;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

const LOOKUP_LIMIT: Duration = Duration::from_secs(1);

pub(crate) const STRANGER: &str = "it belongs to another cluster";

/// Returns the id of the cluster that has most of the addresses, or else that of the first server.
pub(crate) fn main_cluster(states: &[State]) -> Option<u64> {
    let addresses_of = |cluster: u64| {
        let own = || infos(states).filter(|it| number(it, "cluster_id") == Some(cluster));
        let answering = own().map(|it| number(it, "server_id")).collect::<BTreeSet<_>>().len();
        let roster = own().find_map(Roster::parse);
        let is_member = |address| roster.as_ref().is_some_and(|it| it.has_address(address));
        answering + states.iter().filter(|it| it.1.is_err() && is_member(&it.0)).count()
    };
    infos(states)
        .filter_map(|it| number(it, "cluster_id"))
        .min_by_key(|it| Reverse(addresses_of(*it)))
}

/// Replaces the answers of other clusters with an error. Returns whether there were any.
pub(crate) fn reject_strangers(states: &mut [State], cluster: Option<u64>) -> bool {
    let Some(cluster) = cluster else { return false };
    let mut has_strangers = false;
    for (_, answer) in states {
        let id = answer.as_ref().ok().and_then(|it| number(it, "cluster_id"));
        if id.is_some_and(|it| it != cluster) {
            *answer = Err(Failure::Refusal(STRANGER.into()));
            has_strangers = true;
        }
    }
    has_strangers
}

/// Returns the named servers that know no groups, and belong to none of these.
pub(crate) fn strangers_to_groups(named: &[State], groups: &[Cluster]) -> Vec<Missing> {
    let members = groups.iter().flat_map(|it| infos(&it.states));
    let ids: BTreeSet<_> = members.map(|it| number(it, "cluster_id")).collect();
    let is_stranger = |info: &Info| !has_groups(info) && !ids.contains(&number(info, "cluster_id"));
    let strangers = named.iter().filter(|it| it.1.as_ref().is_ok_and(is_stranger));
    strangers.map(|it| (it.0.clone(), STRANGER.into())).collect()
}

/// Returns the addresses that answer with the same server number as an earlier address.
pub(crate) fn repeated(states: &[State]) -> Vec<&String> {
    let (mut seen, mut repeated) = (BTreeSet::new(), Vec::new());
    for (server, answer) in states {
        let id = answer.as_ref().ok().and_then(|it| number(it, "server_id"));
        if id.is_some_and(|it| !seen.insert(it)) {
            repeated.push(server);
        }
    }
    repeated
}

/// Gives a silent member its own address, if another name would make it look removed.
pub(crate) fn resolve_aliases(states: &mut [State], roster: &Roster) {
    for at in 0..states.len() {
        if !matches!(states[at].1, Err(Failure::Silence(_))) || !roster.has_removed(&states[at]) {
            continue;
        }
        let found = resolve(&states[at].0);
        let mut silent = roster.members.iter().filter(|it| it.answer(states).is_none());
        let member = silent.find(|it| resolve(&it.address).iter().any(|it| found.contains(it)));
        if let Some(member) = member {
            states[at].0.clone_from(&member.address);
        }
    }
}

fn resolve(address: &str) -> Vec<SocketAddr> {
    Lookup::start(address).wait(LOOKUP_LIMIT).and_then(Result::ok).unwrap_or_default()
}
