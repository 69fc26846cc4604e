//! What `kvraft status` says of a list of servers that has changed.

use super::{Missing, infos};
use crate::client::{Info, State, number, role};
use std::collections::BTreeSet;

pub fn has_changed(info: &Info) -> bool {
    info.contains_key("learner")
}

/// Returns the numbers of the new servers that haven't taken their places, each with the reason.
fn obstacles(leader: &Info) -> impl Iterator<Item = (&str, &str)> {
    pairs(leader, "changes_wait", ';')
}

/// Reads a field that has a text for each number of a server.
fn pairs<'a>(
    info: &'a Info,
    field: &str,
    separator: char,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    info.get(field)
        .into_iter()
        .flat_map(move |it| it.split(separator))
        .filter_map(|it| it.split_once('='))
}

fn has_answered(states: &[State], id: &str) -> bool {
    infos(states).any(|info| info.get("server_id").is_some_and(|it| it == id))
}

/// Returns the number of a server that was asked, if the list has changed. The others know that of
/// a dead one.
pub fn id_of((server, info): &State, states: &[State]) -> Option<u64> {
    if let Ok(info) = info {
        return number(info, "server_id").filter(|_| has_changed(info));
    }
    let latest = infos(states).max_by_key(|it| number(it, "commit_index"))?;
    pairs(latest, "members", ',').find(|it| it.1 == server)?.0.parse().ok()
}

/// Returns the addresses of the members that haven't been asked.
pub fn unnamed(states: &[State], leader: Option<&Info>) -> Vec<String> {
    let known = leader.into_iter().chain(infos(states)).find(|it| it.contains_key("members"));
    let members = known.into_iter().flat_map(|it| pairs(it, "members", ','));
    let is_named =
        |id, address| has_answered(states, id) || states.iter().any(|it| it.0 == address);
    let others = members.filter(|it| !is_named(it.0, it.1));
    // A replacement can have the address of its predecessor.
    others.map(|it| it.1.into()).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns lines for people.
pub fn notes(leader: &Info) -> Vec<String> {
    let all = leader
        .get("members")
        .map(|it| format!("the servers are {}", it.replace('=', " at ").replace(',', ", ")));
    all.into_iter()
        .chain(obstacles(leader).map(|(id, why)| format!("the new server {id} waits: {why}")))
        .collect()
}

/// Counts the servers as missing that haven't taken their places, also if the user hasn't named
/// them.
pub fn add_unsettled(missing: &mut Vec<Missing>, states: &[State], leader: Option<&Info>) {
    for (server, info) in states.iter().filter_map(|(server, it)| Some((server, it.as_ref().ok()?)))
    {
        let own = leader
            .into_iter()
            .flat_map(obstacles)
            .find(|(id, _)| info.get("server_id").is_some_and(|it| it == id));
        if let Some(why) =
            own.map(|it| it.1).or((role(info) == "learner").then_some("it is still a learner"))
        {
            missing.retain(|it| it.0 != *server);
            missing.push((server.clone(), why.into()));
        }
    }
    for (id, why) in leader.into_iter().flat_map(obstacles).filter(|it| !has_answered(states, it.0))
    {
        missing.push((format!("the new server {id}"), why.into()));
    }
}
