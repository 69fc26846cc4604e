//! The membership of a cluster, as its servers show it in `INFO`.

use crate::admin::client::{Failure, Info, State, number, role};
use crate::cli::client::Servers;
use kvraft_engine::is_same_address;
use std::fmt;

/// The members of a cluster, as one server knows them.
pub(crate) struct Roster {
    pub members: Vec<Member>,
    /// Whether a server was ever added or removed.
    pub has_changed: bool,
    /// Any other server may have missed a change.
    is_of_leader: bool,
}

pub(crate) struct Member {
    pub id: u64,
    pub address: String,
    pub is_voter: bool,
    /// Whether it is a voter that hasn't answered the leader for some seconds.
    pub is_silent: bool,
}

impl Member {
    /// Returns the answer of this member, and the address at which it was asked.
    pub(crate) fn answer<'a>(&self, states: &'a [State]) -> Option<(&'a String, &'a Info)> {
        let mut answers = states.iter().filter_map(|it| Some((&it.0, it.1.as_ref().ok()?)));
        answers.find(|(_, info)| number(info, "server_id") == Some(self.id))
    }

    /// Returns the result of asking this member or its address, if either was asked.
    pub(crate) fn state<'a>(&self, states: &'a [State]) -> Option<&'a State> {
        let address = self.answer(states).map_or(&self.address, |it| it.0);
        states.iter().find(|it| is_same_address(&it.0, address))
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.is_voter { "" } else { " (learner)" };
        write!(f, "{} at {}{role}", self.id, self.address)
    }
}

impl Roster {
    /// Asks the leader of some servers.
    pub(crate) fn of_leader(servers: &Servers) -> Option<Self> {
        Self::parse(&find_leader(servers, &servers.states().ok()?)?)
    }

    /// Returns the roster of the leader, or else that of the server with the most entries.
    pub(crate) fn latest(leader: Option<&Info>, states: &[State]) -> Option<Self> {
        if let Some(roster) = leader.and_then(Self::parse) {
            return Some(roster);
        }
        let listing = infos(states).filter(|it| it.contains_key("members"));
        Self::parse(listing.max_by_key(|it| number(it, "commit_index"))?)
    }

    /// Returns `None` if the server lists no members.
    pub(crate) fn parse(info: &Info) -> Option<Self> {
        let mut members = Vec::new();
        for member in items(info, "members", ',') {
            let (id, address) = member.split_once('=')?;
            let is_silent = items(info, "missing_voter_ids", ',').any(|it| it == id);
            let id = id.parse().ok()?;
            members.push(Member { id, address: address.into(), is_voter: true, is_silent });
        }
        // A learner can have the address of the voter that it replaces, but has a higher number.
        for address in items(info, "learners", ',') {
            let candidates = members.iter_mut().filter(|it| it.is_voter && it.address == address);
            candidates.max_by_key(|it| it.id)?.is_voter = false;
        }
        let (has_changed, is_of_leader) = (info.contains_key("learner"), role(info) == "leader");
        (!members.is_empty()).then_some(Self { members, has_changed, is_of_leader })
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|it| it.is_voter)
    }

    pub(crate) fn has_address(&self, address: &str) -> bool {
        self.members.iter().any(|it| is_same_address(&it.address, address))
    }

    /// Returns whether a server that was asked is no member any more.
    pub(crate) fn has_removed(&self, (server, info): &State) -> bool {
        let is_certain = self.has_changed && self.is_of_leader;
        match info {
            // The member at this address is missing.
            _ if self.has_address(server) => false,
            Err(Failure::Removed) => true,
            Err(Failure::Silence(_)) => is_certain,
            Err(Failure::Refusal(_) | Failure::Unusable(_) | Failure::Denied { .. }) => false,
            // It may not have learned of its removal.
            Ok(info) => {
                is_certain && self.members.iter().all(|it| number(info, "server_id") != Some(it.id))
            }
        }
    }

    /// Returns the number of a server that was asked. The others know that of a dead one.
    pub(crate) fn id_of(&self, (server, info): &State) -> Option<u64> {
        match info {
            Ok(info) => number(info, "server_id"),
            Err(_) => Some(self.members.iter().find(|it| is_same_address(&it.address, server))?.id),
        }
    }

    /// Returns whether too few voters are up to promote a new server that replaces none.
    pub(crate) fn keeps_learner(&self, address: &str) -> bool {
        let is_replacement = self.voters().any(|it| is_same_address(&it.address, address));
        let (all, up) = (self.voters().count(), self.voters().filter(|it| !it.is_silent).count());
        !is_replacement && up < all && 2 * up <= all + 1
    }

    /// Names the voters that don't answer the leader.
    pub(crate) fn show_silent(&self) -> String {
        show(self.voters().filter(|it| it.is_silent))
    }

    /// Says how many voters there are, and how many more of them may fail.
    pub(crate) fn show_tolerance(&self) -> String {
        let (all, up) = (self.voters().count(), self.voters().filter(|it| !it.is_silent).count());
        let voters = if all == 1 { "1 voter".into() } else { format!("{all} voters") };
        let down =
            if up < all { format!(" (down: {})", self.show_silent()) } else { String::new() };
        let more = if up < all { " more" } else { "" };
        match up.saturating_sub(all / 2 + 1) {
            0 => format!("The cluster has {voters}{down}, and stops serving if one{more} fails"),
            spare => format!("The cluster has {voters}{down}, and {spare}{more} of them may fail"),
        }
    }
}

/// Writes members as in `server 1 at db1:7001, server 2 at db2:7001`.
pub(crate) fn show<'a>(members: impl Iterator<Item = &'a Member>) -> String {
    members.map(|it| format!("server {it}")).collect::<Vec<_>>().join(", ")
}

/// Returns the numbers of the new servers that haven't taken their places, each with the reason.
pub(crate) fn obstacles(leader: &Info) -> impl Iterator<Item = (u64, &str)> {
    items(leader, "changes_wait", ';').filter_map(|it| {
        let (id, why) = it.split_once('=')?;
        Some((id.parse().ok()?, why))
    })
}

/// Reads a field that is a list.
fn items<'a>(info: &'a Info, field: &str, separator: char) -> impl Iterator<Item = &'a str> {
    info.get(field).into_iter().flat_map(move |it| it.split(separator))
}

pub(crate) fn infos(states: &[State]) -> impl Iterator<Item = &Info> {
    states.iter().filter_map(|(_, info)| info.as_ref().ok())
}

/// Returns the state of the leader, also if the user hasn't named that server.
pub(crate) fn find_leader(servers: &Servers, states: &[State]) -> Option<Info> {
    let leads = |info: &Info| role(info) == "leader";
    let named = infos(states).filter(|info| leads(info)).max_by_key(|info| number(info, "term"));
    let ask = |info| Some(servers.ask_leader(info)?.0);
    named.cloned().or_else(|| infos(states).filter_map(ask).find(leads))
}
