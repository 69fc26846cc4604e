//! `kvraft status`: asks all servers for their state.

mod groups;
mod members;
mod slots;
mod table;

use crate::admin::{self, Admin};
use crate::client::{Failure, Info, Servers, State, has_groups, is_cut_off, number, role};
use crate::output::{print_line, warn};
use groups::Groups;
use kvraft::store::group::Group;
use kvraft_groups::admin::Overview;
use serde::Serialize;
use slots::LargeSlot;
use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// The exit status with `--check` or `--wait` if not all servers are up. Clap uses 2 for wrong
/// options.
const MAJORITY_IS_UP: u8 = 3;
const MAJORITY_IS_MISSING: u8 = 4;

pub const EXIT_STATUS: &str = "\
Exit status:
  0  a server has answered; with --check or --wait: all servers are up
  1  no server has answered, or a file can't be read
  2  an option is wrong
  3  with --check or --wait: a majority of the servers is up, but not all
  4  with --check or --wait: fewer are up
A server of the store is up only if its clients can read all keys. With several groups, the servers of all are asked,
and the worst group decides.";

const OUTDATED: &str = "it gets no new data until its program is updated";

const TAKEN_FOR_GROUP: &str =
    "it knows no groups, but the servers of a store take it for one of theirs: see its log";

/// The time between two questions with `--wait`.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(clap::Args)]
pub struct Status {
    #[command(flatten)]
    servers: Servers,
    /// Fail unless all servers are up and follow a leader: see the exit status below
    #[arg(long)]
    check: bool,
    /// Wait until all servers are up, follow a leader and have all data, but not longer than TIME,
    /// such as 30s or 5m
    #[arg(long, value_name = "TIME", value_parser = labrpc::parse_time_option)]
    wait: Option<Duration>,
    /// Also show the largest slots of a store with groups: ten, or as many as in --slots=50
    #[arg(long, value_name = "COUNT", num_args = 0..=1, require_equals = true, default_missing_value = "10")]
    slots: Option<usize>,
    /// Print a JSON document instead of a table
    #[arg(long)]
    json: bool,
}

/// The servers of one cluster, and those of them that aren't up.
struct Cluster {
    /// Its number, if the store has groups.
    group: Option<u32>,
    states: Vec<State>,
    missing: Vec<Missing>,
    /// What its leader says of a list of servers that has changed.
    notes: Vec<String>,
    learners: Vec<String>,
}

/// The last entry that the leader of each group had when it was asked before.
type LastEntries = BTreeMap<Option<u32>, u64>;

impl Status {
    fn is_check(&self) -> bool {
        self.check || self.wait.is_some()
    }

    /// Asks the servers of a cluster.
    fn ask(
        &self,
        servers: &Servers,
        group: Option<u32>,
        lasts: &mut LastEntries,
    ) -> Result<Cluster, String> {
        let mut states = servers.states()?;
        let has_changed = infos(&states).any(members::has_changed);
        let leader = (self.is_check() || has_changed).then(|| leader(servers, &states)).flatten();
        let learners = leader
            .as_ref()
            .and_then(|it| it.get("learners"))
            .into_iter()
            .flat_map(|it| it.split(','))
            .map(String::from)
            .collect();
        let notes = leader.as_ref().map(members::notes).unwrap_or_default();
        if !self.is_check() {
            let unnamed = members::unnamed(&states, leader.as_ref());
            states.extend(Servers::new(unnamed, servers.access.clone()).states()?);
            return Ok(Cluster { group, states, missing: Vec::new(), notes, learners });
        }
        // While clients write, no server has all entries at any moment. So each must have those
        // that the leader had when the servers were asked before. Its commit index isn't enough:
        // after an election, it is too low.
        let next = self.wait.and(leader.as_ref()).and_then(|it| number(it, "last_index"));
        let last = next.map(|next| lasts.insert(group, next).unwrap_or(next));
        let mut missing = missing(&states, leader.as_ref(), last);
        if self.wait.is_some() {
            members::add_unsettled(&mut missing, &states, leader.as_ref());
        }
        Ok(Cluster { group, states, missing, notes, learners })
    }

    /// Asks the named servers. If their store has groups, asks the servers of all groups too, and
    /// returns these instead.
    fn ask_all(
        &self,
        admin: &mut Admin,
        lasts: &mut LastEntries,
    ) -> Result<(Vec<Cluster>, Option<Store>), String> {
        let named = self.ask(&self.servers, None, lasts)?;
        let known = named.states.iter().filter(|(_, info)| info.as_ref().is_ok_and(has_groups));
        let known: Vec<_> = known.map(|(server, _)| server.clone()).collect();
        if known.is_empty() {
            let mut clusters = vec![named];
            self.check_reads(&mut clusters, &[])?;
            return Ok((clusters, None));
        }
        let overview = admin::overview(admin, &known)?;
        let servers = |list: &[String]| Servers::new(list.to_vec(), self.servers.access.clone());
        let ask = |group: &Group| {
            let mut cluster = self.ask(&servers(&group.servers), Some(group.number), lasts)?;
            if self.is_check() {
                cluster.check_group(group.number);
            }
            Ok(cluster)
        };
        let mut clusters: Vec<_> =
            overview.plan.living().map(ask).collect::<Result<_, String>>()?;
        let has_left =
            |(_, info): &&State| info.as_ref().is_ok_and(|it| number(it, "group") == Some(0));
        let outside: Vec<_> = named.states.iter().filter(has_left).map(|it| it.0.clone()).collect();
        let failing = self.check_reads(&mut clusters, &outside)?;
        Ok((clusters, Some(Store { known, outside, failing, overview })))
    }

    /// Counts the servers of a store as missing whose clients can't read. Returns those of the
    /// `others` whose clients can't.
    fn check_reads(
        &self,
        clusters: &mut [Cluster],
        others: &[String],
    ) -> Result<Vec<Missing>, String> {
        // Other services have no keys. And without a majority in each group, the result is known.
        let may_work = |it: &Cluster| {
            it.has_majority() && infos(&it.states).all(|info| info.contains_key("data_bytes"))
        };
        let mut rest = Vec::new();
        if self.is_check() && clusters.iter().all(may_work) {
            let up = clusters.iter().flat_map(Cluster::up).chain(others).cloned().collect();
            let results = Servers::new(up, self.servers.access.clone())
                .each(|answer| answer?.1.read_all_slots())?;
            for (server, why) in
                results.into_iter().filter_map(|(server, it)| Some((server, it.err()?)))
            {
                let own = clusters.iter_mut().find(|it| it.states.iter().any(|it| it.0 == server));
                own.map_or(&mut rest, |it| &mut it.missing).push((server, why));
            }
        }
        Ok(rest)
    }

    /// Asks the servers. With `--wait`, does so until none is missing, or the time is over.
    fn wait(&self, admin: &mut Admin) -> Result<(Vec<Cluster>, Option<Store>), String> {
        let (start, mut lasts, mut shown) = (Instant::now(), LastEntries::new(), Vec::new());
        loop {
            let found = self.ask_all(admin, &mut lasts);
            let left = self.wait.unwrap_or_default().saturating_sub(start.elapsed());
            let clusters = found.iter().flat_map(|(clusters, _)| clusters);
            let outside = found.iter().flat_map(|(_, store)| store).flat_map(|it| &it.failing);
            let missing: Vec<_> =
                clusters.flat_map(|it| &it.missing).chain(outside).cloned().collect();
            if left.is_zero() || found.is_ok() && missing.is_empty() {
                return found;
            }
            if missing != shown && io::stderr().is_terminal() {
                for (server, why) in &missing {
                    warn(&format!("waits for {server}: {why}"));
                }
                shown = missing;
            }
            #[expect(clippy::disallowed_methods, reason = "this program waits for others")]
            std::thread::sleep(PAUSE.min(left));
        }
    }
}

/// A store with groups.
struct Store {
    /// The named servers that know it, and those of them whose group has left.
    known: Vec<String>,
    outside: Vec<String>,
    /// Those of the latter whose clients can't read.
    failing: Vec<Missing>,
    overview: Overview,
}

impl Cluster {
    fn has_majority(&self) -> bool {
        let is_voter = |server: &String| {
            !self.learners.contains(server) && self.states.iter().any(|it| it.0 == *server)
        };
        let voters = self.states.iter().filter(|it| is_voter(&it.0)).count();
        self.missing.is_empty() && !self.states.is_empty()
            || 2 * self.missing.iter().filter(|it| is_voter(&it.0)).count() < voters
    }

    fn up(&self) -> impl Iterator<Item = &String> {
        let servers = self.states.iter().map(|(server, _)| server);
        servers.filter(|server| self.missing.iter().all(|(it, _)| it != *server))
    }

    /// Counts the servers as missing that don't belong to the group with this number.
    fn check_group(&mut self, group: u32) {
        if self.states.is_empty() {
            self.missing.push((format!("group {group}"), "it has to join again".into()));
        }
        let is_stranger = |(server, info): &&State| {
            self.up().any(|it| it == server)
                && info.as_ref().is_ok_and(|it| number(it, "group") != Some(group.into()))
        };
        let why = format!("it doesn't know that it belongs to group {group}");
        let strangers: Vec<_> =
            self.states.iter().filter(is_stranger).map(|it| (it.0.clone(), why.clone())).collect();
        self.missing.extend(strangers);
    }
}

/// Warns of what the table doesn't show.
fn warn_of_groups(clusters: &[Cluster], store: Option<&Store>) {
    for note in clusters.iter().flat_map(|it| &it.notes) {
        warn(&format!("kvraft: {note}"));
    }
    for server in store.iter().flat_map(|it| &it.outside) {
        warn(&format!(
            "kvraft: {server} belongs to no group of the store. It only passes commands on"
        ));
    }
    for (server, info) in clusters.iter().flat_map(|it| &it.states) {
        let is_set = |key| info.as_ref().is_ok_and(|info| number(info, key) > Some(0));
        if is_set("taken_for_group") {
            warn(&format!("kvraft: {server}: {TAKEN_FOR_GROUP}"));
        } else if is_set("unreachable_groups") {
            warn(&format!(
                "kvraft: {server} gets no answer from another group, so some commands of its clients fail"
            ));
        }
    }
}

pub fn run(arguments: &Status) -> Result<ExitCode, String> {
    let mut admin = admin::connect(&arguments.servers.access)?;
    let (clusters, store) = arguments.wait(&mut admin)?;
    let groups = store
        .as_ref()
        .map(|it| Groups::new(&mut admin, &it.known, it.overview.clone()))
        .transpose()?;
    let largest = |(count, store): (_, &Store)| slots::largest(&mut admin, &store.overview, count);
    let largest_slots = arguments.slots.zip(store.as_ref()).map(largest);
    let rows: Vec<_> = clusters.iter().flat_map(|it| table::rows(it.group, &it.states)).collect();
    if arguments.json {
        let document =
            serde_json::to_string_pretty(&Document { servers: &rows, groups, largest_slots });
        print_line!("{}", document.map_err(|error| error.to_string())?)?;
    } else {
        table::print(&rows)?;
        if let Some(groups) = groups {
            print_line!("")?;
            groups.print()?;
        }
        if let Some(slots) = largest_slots {
            print_line!("")?;
            slots::print(&slots)?;
        }
    }
    warn_of_groups(&clusters, store.as_ref());
    if arguments.slots.is_some() && store.is_none() {
        warn("kvraft: --slots: only a store with groups knows the sizes of its slots");
    }
    let mut status = 0;
    for (server, why) in store.iter().flat_map(|it| &it.failing) {
        warn(&format!("kvraft: {server}: {why}"));
        status = MAJORITY_IS_UP;
    }
    for cluster @ Cluster { states, missing, .. } in &clusters {
        if !missing.is_empty() {
            let servers: Vec<_> = missing.iter().map(|(it, why)| format!("{it} ({why})")).collect();
            warn(&format!("kvraft: not all servers are up: {}", servers.join(", ")));
            status = status.max(if cluster.has_majority() {
                MAJORITY_IS_UP
            } else {
                MAJORITY_IS_MISSING
            });
        }
        let all = infos(states).find_map(|info| number(info, "servers")).unwrap_or(0);
        // After a change, people wait for the new server alone.
        let awaits_change = arguments.wait.is_some()
            && states.len() == 1
            && infos(states).any(members::has_changed);
        if arguments.is_check() && !awaits_change && all > states.len() as u64 {
            warn(&format!(
                "kvraft: only {} of {all} servers checked: name the others too",
                states.len()
            ));
        }
    }
    if let [Cluster { group: None, states, .. }] = &clusters[..] {
        check_answered(states)?;
    }
    Ok(status.into())
}

fn check_answered(states: &[State]) -> Result<(), &'static str> {
    if infos(states).next().is_some() {
        Ok(())
    } else if states.iter().any(|it| matches!(it.1, Err(Failure::Removed))) {
        Err("no server has shown its state. Name one that hasn't been removed")
    } else {
        Err("no server has shown its state. Start a cluster with 'kvraft', or name its \
             servers, as in 'kvraft status 127.0.0.1:8001'")
    }
}

#[derive(Serialize)]
struct Document<'a> {
    servers: &'a [table::Row<'a>],
    #[serde(flatten)]
    groups: Option<Groups>,
    #[serde(skip_serializing_if = "Option::is_none")]
    largest_slots: Option<Vec<LargeSlot>>,
}

/// A server that isn't up, and the reason.
type Missing = (String, String);

/// Returns the servers that aren't up, or haven't applied the entry `last` yet.
fn missing(states: &[State], leader: Option<&Info>, last: Option<u64>) -> Vec<Missing> {
    let last_term = infos(states).filter_map(|info| number(info, "term")).max();
    let find = |(server, info): &State| {
        let why = match info {
            Err(why) => why.text(),
            Ok(info) => match role(info) {
                "stopped" => "it has stopped: see its log",
                _ if leader.is_some_and(|leader| is_outdated(info, leader)) => OUTDATED,
                _ if number(info, "taken_for_group") > Some(0) => TAKEN_FOR_GROUP,
                "learner" if number(info, "loading") == Some(1) => "it is new, and has no data yet",
                "rejoins" => "it can't vote yet",
                "?" => "it knows no leader",
                _ if number(info, "term") != last_term => "it follows an earlier leader",
                _ if leader.is_none() => "its leader doesn't answer",
                _ if is_cut_off(info) => "it reaches no majority",
                _ if number(info, "applied_index") < last => "it hasn't got all data yet",
                _ => return None,
            },
        };
        Some((server.clone(), why.to_string()))
    };
    states.iter().filter_map(find).collect()
}

/// Returns whether the program of a server is too old for the data of another one. The first
/// release shows no levels.
pub fn is_outdated(info: &Info, other: &Info) -> bool {
    number(info, "program_level").unwrap_or(0) < number(other, "folder_level").unwrap_or(0)
}

fn infos(states: &[State]) -> impl Iterator<Item = &Info> {
    states.iter().filter_map(|(_, info)| info.as_ref().ok())
}

/// Returns the state of the leader, also if the user hasn't named that server.
fn leader(servers: &Servers, states: &[State]) -> Option<Info> {
    let leads = |info: &Info| role(info) == "leader";
    let named = infos(states).filter(|info| leads(info)).max_by_key(|info| number(info, "term"));
    let ask = |info| Some(servers.ask_leader(info)?.0);
    named.cloned().or_else(|| infos(states).filter_map(ask).find(leads))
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
            assert_eq!(missing(&states, Some(&info(4)), None), expected);
        }
    }
}
