//! Judges the servers of one cluster: which are up, and whether they are a majority of the voters.

use super::roster::{Member, Roster, find_leader, infos, obstacles, show};
use super::{is_outdated, names, scripts};
use crate::admin::client::{Failure, Info, State, has_groups, is_cut_off, number, role};
use crate::cli::client::Servers;
use std::collections::BTreeSet;

const OUTDATED: &str = "it gets no new data until its program is updated";

pub(crate) const TAKEN_FOR_GROUP: &str =
    "it knows no groups, but the servers of a store take it for one of theirs: see its log";

/// A server that isn't up, and the reason.
pub(crate) type Missing = (String, String);

/// The servers of one cluster, and those of them that aren't up.
pub(crate) struct Cluster {
    /// Its number, if the store has groups.
    pub group: Option<u32>,
    /// The servers that were asked, except those in `removed`.
    pub states: Vec<State>,
    /// The named addresses that belong to no member. They count neither as up nor as missing.
    pub removed: Vec<String>,
    /// Empty until the cluster is [checked](Self::check).
    pub missing: Vec<Missing>,
    /// Whether a missing server can never come up, so that waiting doesn't help.
    pub is_hopeless: bool,
    /// `None` if no server has listed the members.
    pub roster: Option<Roster>,
    pub leader: Option<Info>,
    /// How many addresses the user has named.
    named: usize,
}

/// What `--wait` has seen of a cluster so far.
#[derive(Default)]
pub(crate) struct Earlier {
    /// The last entry that the leader had.
    last_index: Option<u64>,
    /// The addresses of the learners.
    learners: BTreeSet<String>,
}

impl Cluster {
    /// Asks some servers, and the other members if the answer needs them.
    pub(crate) fn ask(
        servers: &Servers,
        group: Option<u32>,
        is_check: bool,
    ) -> Result<Self, String> {
        let mut states = scripts::states(servers)?;
        // Each group is a cluster, and has a check of its own for strangers.
        let main = names::main_cluster(&states);
        let is_store = infos(&states).any(|it| has_groups(it) && number(it, "cluster_id") == main);
        let id = if group.is_none() && !is_store { main } else { None };
        let has_strangers = names::reject_strangers(&mut states, id);
        let is_misnamed = has_strangers || !names::repeated(&states).is_empty();
        let named: Vec<_> = states.iter().map(|it| it.0.clone()).collect();
        let mut cluster = Self {
            group,
            states,
            removed: Vec::new(),
            missing: Vec::new(),
            is_hopeless: false,
            roster: None,
            leader: None,
            named: named.len(),
        };
        cluster.find_roster(servers);
        // The members that a server without a leader knows may lead to a later membership.
        for _ in 0..2 {
            let others = cluster.others_to_ask(is_check, is_misnamed);
            if others.is_empty() {
                break;
            }
            cluster.states.extend(scripts::states(&Servers::new(others, servers.access.clone()))?);
            names::reject_strangers(&mut cluster.states, id);
            cluster.find_roster(servers);
        }
        if let Some(roster) = &cluster.roster {
            let removed = cluster.states.extract_if(.., |it| roster.has_removed(it));
            cluster.removed = removed.map(|it| it.0).filter(|it| named.contains(it)).collect();
        }
        Ok(cluster)
    }

    fn find_roster(&mut self, servers: &Servers) {
        if self.leader.is_none() && !self.states.iter().any(scripts::is_busy) {
            self.leader = find_leader(servers, &self.states);
        }
        self.roster = Roster::latest(self.leader.as_ref(), &self.states);
        if let Some(roster) = &self.roster {
            names::resolve_aliases(&mut self.states, roster);
        }
    }

    /// Returns the addresses of the members that should be asked, although they weren't named.
    /// `is_misnamed` says that a named address stands for no further member.
    fn others_to_ask(&self, is_check: bool, is_misnamed: bool) -> Vec<String> {
        let Some(roster) = &self.roster else { return Vec::new() };
        // The plan has the addresses of all groups.
        if self.group.is_none() && infos(&self.states).any(has_groups) {
            return Vec::new();
        }
        let names_all = self.named >= roster.voters().count();
        // The user may have other names for the same servers.
        if names_all && !roster.has_changed && !is_misnamed {
            return Vec::new();
        }
        // A check of single servers, as after a restart, is only about these. But a list for the
        // whole cluster may have a learner or a removed server in the place of a voter.
        let is_stale = self.states.iter().any(|it| roster.has_removed(it));
        if is_check && self.leader.is_some() && !names_all && !is_stale {
            return Vec::new();
        }
        let wanted = roster.members.iter().filter(|it| it.is_voter || !is_check);
        let unasked = wanted.filter(|it| it.state(&self.states).is_none());
        // A replacement can have the address of its predecessor.
        let addresses: BTreeSet<_> = unasked.map(|it| it.address.clone()).collect();
        addresses.into_iter().collect()
    }

    // ---- checks ------------------------------------------------------------------------------

    /// Finds the servers that aren't up.
    pub(crate) fn check(&mut self) {
        self.missing = find_missing(&self.states, self.leader.as_ref(), None);
        self.check_repeated();
    }

    /// Counts a second name of a server as missing, if it takes the place of a voter whose address
    /// is unknown.
    fn check_repeated(&mut self) {
        let voters = self.voter_count();
        if self.roster.is_some() || self.named < voters || self.checked_count() >= voters {
            return;
        }
        for server in names::repeated(&self.states) {
            self.missing.push((server.clone(), "this server is named twice".into()));
        }
    }

    /// Finds the servers that aren't up, lack data, or haven't taken their places. New servers
    /// count also if the user hasn't named them.
    pub(crate) fn check_settled(&mut self, earlier: &mut Earlier) {
        // While clients write, no server has all entries at any moment. So each must have those
        // that the leader had when the servers were asked before. Its commit index isn't enough:
        // after an election, it is too low.
        let next = self.leader.as_ref().and_then(|it| number(it, "last_index"));
        let last = next.map(|next| earlier.last_index.replace(next).unwrap_or(next));
        self.missing = find_missing(&self.states, self.leader.as_ref(), last);
        self.check_repeated();
        self.is_hopeless = self.states.iter().all(|it| matches!(it.1, Err(Failure::Removed)))
            && !self.states.is_empty();

        let (Some(leader), Some(roster)) = (&self.leader, &self.roster) else { return };
        for (id, why) in obstacles(leader) {
            let member = roster.members.iter().find(|it| it.id == id);
            let server = match member.and_then(|it| it.answer(&self.states)) {
                Some((server, _)) => server.clone(),
                None => format!("the new server {id}"),
            };
            self.missing.retain(|it| it.0 != server);
            self.missing.push((server, why.into()));
        }
        for address in earlier.learners.iter().filter(|it| !roster.has_address(it)) {
            self.missing.push((address.clone(), "it was removed before it could vote".into()));
            self.is_hopeless = true;
        }
        let learners = roster.members.iter().filter(|it| !it.is_voter);
        earlier.learners = learners.map(|it| it.address.clone()).collect();
    }

    /// Counts the servers as missing that don't belong to the group with this number.
    pub(crate) fn check_group(&mut self, group: u32) {
        if self.states.is_empty() {
            self.missing.push((format!("group {group}"), "it has to join again".into()));
        }
        let is_stranger = |(server, info): &&State| {
            self.is_up(server)
                && info.as_ref().is_ok_and(|it| number(it, "group") != Some(group.into()))
        };
        let why = format!("it doesn't know that it belongs to group {group}");
        let strangers: Vec<_> =
            self.states.iter().filter(is_stranger).map(|it| (it.0.clone(), why.clone())).collect();
        self.missing.extend(strangers);
    }

    // ---- results -----------------------------------------------------------------------------

    fn is_up(&self, server: &str) -> bool {
        self.missing.iter().all(|it| it.0 != server)
    }

    pub(crate) fn up(&self) -> impl Iterator<Item = &String> {
        self.states.iter().map(|it| &it.0).filter(|it| self.is_up(it))
    }

    pub(crate) fn has_changed(&self) -> bool {
        self.roster.as_ref().is_some_and(|it| it.has_changed)
    }

    /// Returns how many different servers were asked.
    pub(crate) fn checked_count(&self) -> usize {
        self.states.len() - names::repeated(&self.states).len()
    }

    pub(crate) fn voter_count(&self) -> usize {
        match &self.roster {
            Some(roster) => roster.voters().count(),
            None => infos(&self.states).find_map(|it| number(it, "servers")).unwrap_or(0) as usize,
        }
    }

    /// Returns whether a majority of the voters has passed the checks. For the voters that weren't
    /// asked, the leader's word counts.
    pub(crate) fn has_majority(&self) -> bool {
        if self.leader.is_none() {
            return self.waits_for_script();
        }
        let Some(roster) = &self.roster else { return 2 * self.missing.len() < self.voter_count() };
        let is_up = |voter: &&Member| match voter.answer(&self.states) {
            // A new voter counts, although it may still wait for its predecessor's removal.
            Some((server, _)) => self.is_up(server) || self.is_replacing(voter),
            None => voter.state(&self.states).is_none() && !voter.is_silent,
        };
        2 * roster.voters().filter(is_up).count() > self.voter_count()
    }

    /// Returns whether the leader runs a long script, and nothing shows that it lacks a majority.
    fn waits_for_script(&self) -> bool {
        let followers = infos(&self.states).filter(|it| role(it) == "follower");
        let followers: BTreeSet<_> = followers.map(|it| number(it, "server_id")).collect();
        let voters = if followers.is_empty() { self.checked_count() } else { self.voter_count() };
        self.states.iter().any(scripts::is_busy) && 2 * (followers.len() + 1) > voters
    }

    fn is_replacing(&self, voter: &Member) -> bool {
        self.leader.iter().flat_map(obstacles).any(|(id, _)| id == voter.id)
    }

    /// Returns whether any server leads or hears a leader. A leader steps down without a majority.
    pub(crate) fn serves(&self) -> bool {
        let has_leader = |info: &Info| number(info, "leader_id") > Some(0) && !is_cut_off(info);
        self.leader.iter().chain(infos(&self.states)).any(has_leader) || self.waits_for_script()
    }

    // ---- words -------------------------------------------------------------------------------

    /// Returns what the table doesn't show: the progress of catch-ups, and the membership.
    pub(crate) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for (server, info) in &self.states {
            notes.extend(info.as_ref().ok().and_then(|info| describe_catch_up(server, info)));
        }
        let Some(roster) = &self.roster else { return notes };
        let all_named_answer = infos(&self.states).count() == self.named;
        if roster.has_changed || !all_named_answer || self.states.len() > self.named {
            let members: Vec<_> = roster.members.iter().map(Member::to_string).collect();
            let group = self.group.map_or_default(|it| format!(" of group {it}"));
            notes.push(format!("the servers{group} are {}", members.join(", ")));
        }
        for (id, why) in self.leader.iter().flat_map(obstacles) {
            notes.push(format!("the new server {id} waits: {why}"));
        }
        // A proxy or a forwarded port gives a member an address that no lookup reveals.
        let is_any_down = roster.voters().any(|it| it.answer(&self.states).is_none());
        let doubt = if is_any_down { " It may lead to a member that doesn't answer." } else { "" };
        for server in &self.removed {
            notes.push(format!(
                "{server} isn't the address of a member, so it doesn't count.{doubt} If its server \
                 was removed, stop it, and take it out of your clients and your monitoring"
            ));
        }
        notes
    }

    /// Returns what missing voters mean for clients, and the next step.
    pub(crate) fn advice(&self) -> Option<String> {
        if self.leader.is_none() && self.waits_for_script() {
            return Some(scripts::ADVICE.into());
        }
        if !self.serves() {
            return self.advice_without_majority();
        }
        let roster = self.roster.as_ref()?;
        let silent = roster.voters().find(|it| it.is_silent)?;
        Some(format!(
            "{}. Start what is down, or replace it: 'kvraft add --replaces {}'",
            roster.show_tolerance(),
            silent.id
        ))
    }

    fn advice_without_majority(&self) -> Option<String> {
        const PROBLEM: &str = "no majority (quorum), so clients get errors for reads and writes";
        let give_up = self.group.map(|it| format!("give up its keys: 'kvraft leave {it} --lost'"));
        if infos(&self.states).next().is_none() {
            let is_silent = |it: &State| matches!(it.1, Err(Failure::Silence(_)));
            if self.states.is_empty() || !self.states.iter().all(is_silent) {
                return None;
            }
            return Some(format!(
                "no server answers, so commands for its slots fail. Start a majority (quorum) of \
                 its servers. If they are gone for good, restore a backup, or {}",
                give_up?
            ));
        }
        let can_vote = |info: &Info| !matches!(role(info), "stopped" | "rejoins" | "learner");
        let ids = infos(&self.states).filter(|it| can_vote(it)).map(|it| number(it, "server_id"));
        let (running, voters) = (ids.collect::<BTreeSet<_>>().len(), self.voter_count());
        if 2 * running > voters {
            return Some(format!(
                "{PROBLEM}. {running} of {voters} voters answer, but haven't finished an election. \
                 If that lasts, check the network between them, and see their logs"
            ));
        }
        let is_down =
            |voter: &&Member| !voter.answer(&self.states).is_some_and(|(_, info)| can_vote(info));
        let down = match &self.roster {
            Some(roster) => show(roster.voters().filter(is_down)),
            None => "the others".into(),
        };
        let give_up = give_up.map_or_default(|it| format!(", or {it}"));
        Some(format!(
            "{PROBLEM}. Voters that answer: {running} of {voters}, and {} are needed. Start \
             {down}. If they were replaced, name a new server too. If they are gone for good, \
             make a new cluster with 'kvraft backup --folder' and 'kvraft restore'{give_up}",
            voters / 2 + 1
        ))
    }
}

/// Returns the servers that aren't up, or haven't applied the entry `last` yet.
fn find_missing(states: &[State], leader: Option<&Info>, last: Option<u64>) -> Vec<Missing> {
    let last_term = infos(states).filter_map(|info| number(info, "term")).max();
    let is_leader_busy = states.iter().any(scripts::is_busy);
    let find = |(server, info): &State| {
        let why = match info {
            Err(why) => why.text(),
            Ok(info) => match role(info) {
                "stopped" => "it has stopped: see its log",
                _ if leader.is_some_and(|leader| is_outdated(info, leader)) => OUTDATED,
                _ if number(info, "taken_for_group") > Some(0) => TAKEN_FOR_GROUP,
                _ if number(info, "disk_hangs") > Some(0) => "its disk hangs",
                _ if number(info, "differing_servers") > Some(0) => {
                    "it differs from another server: see its log"
                }
                "learner" if number(info, "loading") == Some(1) => "it is new, and has no data yet",
                "learner" => "it is still a learner, and can't vote",
                "rejoins" => "it can't vote yet",
                "?" => "it knows no leader",
                _ if number(info, "term") != last_term => "it follows an earlier leader",
                _ if leader.is_none() && !is_leader_busy => "its leader doesn't answer",
                _ if is_cut_off(info) => "it reaches no majority",
                _ if number(info, "applied_index") < last => "it hasn't got all data yet",
                _ => return None,
            },
        };
        Some((server.clone(), why.to_string()))
    };
    states.iter().filter_map(find).collect()
}

/// Returns the progress of a server that catches up with its leader.
fn describe_catch_up(server: &str, info: &Info) -> Option<String> {
    let note = format!("{server} catches up, and {}", info.get("catch_up")?);
    match number(info, "catch_up_snapshots") {
        Some(count @ 2..) => Some(format!(
            "{note}. It has begun {count} snapshots. If that number keeps growing, clients write \
             faster than it gets the data: give it a faster link or disk, or write less"
        )),
        _ => Some(note),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_of_the_first_release_is_missing_once_others_need_a_later_one() {
        for (level, expected) in [("0", vec![]), ("1", vec![("old".into(), OUTDATED.into())])] {
            let fields = [
                ("leader_id", "1"),
                ("applied_index", "1"),
                ("program_level", "1"),
                ("folder_level", level),
            ];
            let info =
                |count| fields[..count].iter().map(|it| (it.0.into(), it.1.into())).collect();
            let states = [("old".into(), Ok(info(2)))];
            assert_eq!(find_missing(&states, Some(&info(4)), None), expected);
        }
    }

    /// Returns a cluster of which only the leader was asked. `fields` are added to its `INFO`.
    fn led_with(fields: &str) -> Cluster {
        let text = format!("server_id:1\nleader_id:1\nlearner:0\n{fields}");
        let leader = crate::admin::client::parse_info(text.as_bytes());
        Cluster {
            group: None,
            states: vec![("a:1".into(), Ok(leader.clone()))],
            removed: Vec::new(),
            missing: Vec::new(),
            is_hopeless: false,
            roster: Roster::latest(Some(&leader), &[]),
            leader: Some(leader),
            named: 1,
        }
    }

    #[test]
    fn a_wait_fails_if_its_learner_is_removed() {
        for (later, is_removed) in [("members:1=a:1,2=b:1", false), ("members:1=a:1", true)] {
            let mut earlier = Earlier::default();
            led_with("members:1=a:1,2=b:1\nlearners:b:1").check_settled(&mut earlier);
            let mut cluster = led_with(later);
            cluster.check_settled(&mut earlier);
            assert_eq!(
                (cluster.is_hopeless, cluster.missing.is_empty()),
                (is_removed, !is_removed)
            );
        }
    }

    #[test]
    fn a_server_that_lists_no_members_does_not_count_twice() {
        let mut cluster = Cluster { named: 2, ..led_with("servers:2") };
        cluster.states.push(("alias:1".into(), Ok(cluster.leader.clone().unwrap())));
        cluster.check();
        assert_eq!(cluster.missing, [("alias:1".into(), "this server is named twice".into())]);
    }

    #[test]
    fn a_learner_at_the_address_of_a_voter_is_told_from_it() {
        let cluster = led_with("members:1=a:1,2=b:1,3=b:1\nlearners:b:1\nmissing_voter_ids:2");
        let voters: Vec<_> =
            cluster.roster.iter().flat_map(Roster::voters).map(|it| it.id).collect();
        assert_eq!(voters, [1, 2]);
        assert!(!cluster.has_majority());
    }
}
