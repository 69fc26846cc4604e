//! `kvraft status`: asks all servers for their state.

mod groups;

use crate::admin;
use crate::client::{Info, Servers, State, has_groups, number};
use crate::output::{print_line, warn};
use groups::Groups;
use kvraft::store::group::Group;
use serde::Serialize;
use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// The exit status with `--check` or `--wait` if not all servers are up. Clap uses 2 for wrong options.
const MAJORITY_IS_UP: u8 = 3;
const MAJORITY_IS_MISSING: u8 = 4;

pub const EXIT_STATUS: &str = "\
Exit status:
  0  a server has answered; with --check or --wait: all servers are up
  1  no server has answered, or a file can't be read
  2  an option is wrong
  3  with --check or --wait: a majority of the servers is up, but not all
  4  with --check or --wait: fewer are up
With several groups, the servers of all are asked, and the worst group decides.";

const OUTDATED: &str = "it gets no new data until its program is updated";

/// The time between two questions with `--wait`.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(clap::Args)]
pub struct Status {
    #[command(flatten)]
    servers: Servers,
    /// Fail unless all servers are up and follow a leader: see the exit status below
    #[arg(long)]
    check: bool,
    /// Wait until all servers are up, follow a leader and have all data, but not longer than TIME, such as 30s or 5m
    #[arg(long, value_name = "TIME", value_parser = labrpc::parse_time_option)]
    wait: Option<Duration>,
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
}

impl Status {
    /// Asks the servers of a cluster. `start` is when the program began to wait.
    fn ask(
        &self,
        servers: &Servers,
        group: Option<u32>,
        start: Instant,
    ) -> Result<Cluster, String> {
        let (states, missing) = if let Some(limit) = self.wait {
            wait(servers, limit.saturating_sub(start.elapsed()))?
        } else {
            let states = servers.states()?;
            let check = || missing(&states, leader(servers, &states).as_ref(), None);
            let missing = if self.check { check() } else { Vec::new() };
            (states, missing)
        };
        Ok(Cluster { group, states, missing })
    }

    /// Asks the named servers. If their store has groups, asks the servers of all groups instead.
    fn ask_all(&self) -> Result<(Vec<Cluster>, Option<Groups>), String> {
        let (start, access) = (Instant::now(), &self.servers.access);
        let named = self.ask(&self.servers, None, start)?;
        let known = named.states.iter().filter(|(_, info)| info.as_ref().is_ok_and(has_groups));
        let known: Vec<_> = known.map(|(server, _)| server.clone()).collect();
        if known.is_empty() {
            return Ok((vec![named], None));
        }
        let mut admin = admin::connect(access)?;
        let overview = admin::overview(&mut admin, &known)?;
        let ask = |group: &Group| {
            let servers = Servers::new(group.servers.clone(), access.clone());
            let mut cluster = self.ask(&servers, Some(group.number), start)?;
            if cluster.states.is_empty() && (self.check || self.wait.is_some()) {
                cluster
                    .missing
                    .push((format!("group {}", group.number), "it has to join again".into()));
            }
            Ok(cluster)
        };
        let clusters = overview.plan.living().map(ask).collect::<Result<_, String>>()?;
        for (server, info) in &named.states {
            if info.as_ref().is_ok_and(|info| number(info, "group") == Some(0)) {
                warn(&format!(
                    "kvraft: {server} belongs to no group of the store. It only passes commands on"
                ));
            }
        }
        Ok((clusters, Some(Groups::new(&mut admin, &known)?)))
    }
}

pub fn run(arguments: &Status) -> Result<ExitCode, String> {
    let (clusters, groups) = arguments.ask_all()?;
    let rows = clusters.iter().flat_map(|Cluster { group, states, .. }| {
        let commit = last_commit(states);
        states.iter().map(move |(server, info)| {
            let figures = info.as_ref().ok().map(|info| Figures::new(info, commit));
            Row { group: *group, server, error: info.as_ref().err(), figures }
        })
    });
    let rows: Vec<_> = rows.collect();
    if arguments.json {
        let document = serde_json::to_string_pretty(&Document { servers: &rows, groups });
        print_line!("{}", document.map_err(|error| error.to_string())?)?;
    } else {
        print_table(&rows)?;
        if let Some(groups) = groups {
            print_line!("")?;
            groups.print()?;
        }
    }
    let mut status = 0;
    for Cluster { states, missing, .. } in &clusters {
        if !missing.is_empty() {
            let servers: Vec<_> = missing.iter().map(|(it, why)| format!("{it} ({why})")).collect();
            warn(&format!("kvraft: not all servers are up: {}", servers.join(", ")));
            let has_majority = 2 * missing.len() < states.len();
            status = status.max(if has_majority { MAJORITY_IS_UP } else { MAJORITY_IS_MISSING });
        }
        let all = infos(states).find_map(|info| number(info, "servers")).unwrap_or(0);
        if (arguments.check || arguments.wait.is_some()) && all > states.len() as u64 {
            warn(&format!(
                "kvraft: only {} of {all} servers checked: name the others too",
                states.len()
            ));
        }
    }
    if matches!(&clusters[..], [Cluster { group: None, states, .. }] if infos(states).next().is_none())
    {
        return Err("no server has shown its state. Start a cluster with 'kvraft', or name its \
                    servers, as in 'kvraft status 127.0.0.1:8001'"
            .into());
    }
    Ok(status.into())
}

/// Asks the servers until none is missing, but not longer than `limit`. Returns their last states, and those that are
/// still missing.
fn wait(servers: &Servers, limit: Duration) -> Result<(Vec<State>, Vec<Missing>), String> {
    let start = Instant::now();
    let (mut last, mut shown) = (None, Vec::new());
    loop {
        let states = servers.states()?;
        // While clients write, no server has all entries at any moment. So each must have those that the leader had when the
        // servers were asked before. Its commit index isn't enough: after an election, it is too low.
        let leader = leader(servers, &states);
        let next = leader.as_ref().and_then(|it| number(it, "last_index"));
        let missing = missing(&states, leader.as_ref(), last.or(next));
        last = next;
        // Servers of several groups have different leaders. Each group is asked again by itself.
        let groups: BTreeSet<_> = infos(&states).filter_map(|info| number(info, "group")).collect();
        if missing.is_empty() || start.elapsed() >= limit || groups.len() > 1 {
            return Ok((states, missing));
        }
        if missing != shown && io::stderr().is_terminal() {
            for (server, why) in &missing {
                warn(&format!("waits for {server}: {why}"));
            }
            shown = missing;
        }
        #[expect(clippy::disallowed_methods, reason = "this program waits for others")]
        std::thread::sleep(PAUSE.min(limit.saturating_sub(start.elapsed())));
    }
}

/// A server that isn't up, and the reason.
type Missing = (String, String);

/// Returns the servers that aren't up, or haven't applied the entry `last` yet.
fn missing(states: &[State], leader: Option<&Info>, last: Option<u64>) -> Vec<Missing> {
    let last_term = infos(states).filter_map(|info| number(info, "term")).max();
    let find = |(server, info): &State| {
        let why = match info {
            Err(why) => why,
            Ok(info) => match role(info) {
                "stopped" => "it has stopped: see its log",
                _ if leader.is_some_and(|leader| is_outdated(info, leader)) => OUTDATED,
                "rejoins" => "it can't vote yet",
                "?" => "it knows no leader",
                _ if number(info, "term") != last_term => "it follows an earlier leader",
                _ if leader.is_none() => "its leader doesn't answer",
                _ if number(info, "applied_index") < last => "it hasn't got all data yet",
                _ => return None,
            },
        };
        Some((server.clone(), why.to_string()))
    };
    states.iter().filter_map(find).collect()
}

/// Returns whether the program of a server is too old for the data of another one. The first release shows no levels.
pub fn is_outdated(info: &Info, other: &Info) -> bool {
    number(info, "program_level").unwrap_or(0) < number(other, "folder_level").unwrap_or(0)
}

fn infos(states: &[State]) -> impl Iterator<Item = &Info> {
    states.iter().filter_map(|(_, info)| info.as_ref().ok())
}

/// Returns the last entry that a server knows to be committed.
fn last_commit(states: &[State]) -> u64 {
    infos(states).filter_map(|info| number(info, "commit_index")).max().unwrap_or_default()
}

/// Returns the state of the leader, also if the user hasn't named that server.
fn leader(servers: &Servers, states: &[State]) -> Option<Info> {
    let leads = |info: &Info| role(info) == "leader";
    let named = infos(states).filter(|info| leads(info)).max_by_key(|info| number(info, "term"));
    let ask = |info| Some(servers.ask_leader(info).ok()?.0);
    named.cloned().or_else(|| infos(states).filter_map(ask).find(leads))
}

#[derive(Serialize)]
struct Document<'a> {
    servers: &'a [Row<'a>],
    #[serde(flatten)]
    groups: Option<Groups>,
}

/// What the document shows about a server.
#[derive(Serialize)]
struct Row<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<u32>,
    server: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a String>,
    #[serde(flatten)]
    figures: Option<Figures<'a>>,
}

/// The figures of a server. Those that `INFO` has too keep their names.
#[derive(Serialize)]
struct Figures<'a> {
    role: &'static str,
    term: u64,
    commit_index: u64,
    applied_index: u64,
    lag: u64,
    /// Only the key/value store knows its size.
    data_bytes: Option<u64>,
    log_bytes: u64,
    version: &'a str,
}

impl<'a> Figures<'a> {
    /// `commit` is the last entry that any server knows to be committed.
    fn new(info: &'a Info, commit: u64) -> Self {
        let field = |key: &str| number(info, key).unwrap_or_default();
        let applied_index = field("applied_index");
        Self {
            role: role(info),
            term: field("term"),
            commit_index: field("commit_index"),
            applied_index,
            lag: commit.saturating_sub(applied_index),
            data_bytes: number(info, "data_bytes"),
            log_bytes: field("log_bytes"),
            version: info.get("kvraft_version").map_or("?", String::as_str),
        }
    }
}

fn print_table(rows: &[Row<'_>]) -> Result<(), String> {
    let group = if rows.iter().any(|it| it.group.is_some()) { "group  " } else { "" };
    print_line!(
        "{group}server                 role       term    committed      applied      lag       data        log  version"
    )?;
    for Row { group, server, error, figures } in rows {
        let group = group.map(|number| format!("{number:<7}")).unwrap_or_default();
        let Some(it) = figures else {
            print_line!("{group}{server:<22} {}", error.map_or("", String::as_str))?;
            continue;
        };
        print_line!(
            "{group}{server:<22} {:<8} {:>6} {:>12} {:>12} {:>8} {:>8.1} M {:>8.1} M  {}",
            it.role,
            it.term,
            it.commit_index,
            it.applied_index,
            it.lag,
            it.data_bytes.unwrap_or_default() as f64 / 1e6,
            it.log_bytes as f64 / 1e6,
            it.version,
        )?;
    }
    Ok(())
}

/// Returns the role of a server: `leader`, `follower`, `stopped` if it has left the cluster after
/// an error, `rejoins` if it has lost its folder and can't vote yet, or `?` if it knows no leader.
pub fn role(info: &Info) -> &'static str {
    match info.get("leader_id") {
        _ if info.get("stopped").is_some_and(|it| it == "1") => "stopped",
        _ if info.get("rejoining").is_some_and(|it| it == "1") => "rejoins",
        Some(leader) if leader == "0" => "?",
        leader if leader == info.get("server_id") => "leader",
        _ => "follower",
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
            assert_eq!(missing(&states, Some(&info(4)), None), expected);
        }
    }
}
