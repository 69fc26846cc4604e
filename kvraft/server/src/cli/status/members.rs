//! What `kvraft status` says of a list of servers that has changed.

use super::Missing;
use crate::client::{Info, State, role};

pub fn has_changed(info: &Info) -> bool {
    info.contains_key("learner")
}

/// Returns the numbers of the new servers that haven't taken their places, each with the reason.
fn obstacles(leader: &Info) -> impl Iterator<Item = (&str, &str)> {
    leader
        .get("changes_wait")
        .into_iter()
        .flat_map(|it| it.split(';'))
        .filter_map(|it| it.split_once('='))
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

/// Counts the servers as missing that haven't taken their places, also if the user hasn't named them.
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
    let is_named = |id: &str| {
        super::infos(states).any(|info| info.get("server_id").is_some_and(|it| it == id))
    };
    for (id, why) in leader.into_iter().flat_map(obstacles).filter(|it| !is_named(it.0)) {
        missing.push((format!("the new server {id}"), why.into()));
    }
}
