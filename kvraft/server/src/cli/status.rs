//! `kvraft status`: asks all servers for their state.

mod cluster;
mod databases;
mod groups;
mod limits;
mod names;
mod roster;
mod scripts;
mod slots;
mod table;
mod users;

pub(crate) use roster::Roster;

use crate::admin::client::{Failure, Info, State, has_groups, number};
use crate::admin::links::{self, Admin};
use crate::cli::admin;
use crate::cli::client::Servers;
use crate::cli::output::{print_line, warn};
use cluster::{Cluster, Earlier, Missing, TAKEN_FOR_GROUP};
use groups::Groups;
use kvraft_store::group::Group;
use kvraft_store::sharding::admin::Overview;
use roster::infos;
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

pub(crate) const EXIT_STATUS: &str = "\
Exit status:
  0  a server has answered; with --check or --wait: all servers are up
  1  no server has answered, or a file can't be read
  2  an option is wrong
  3  with --check or --wait: a majority of the voters is up, but not all servers;
     with --check also: the store, a database or too many disks are full, a server is at
     --max-clients or --max-sentinel-clients, the users of the servers differ, or a users
     file is invalid
  4  with --check or --wait: no majority of the voters is up
A learner isn't up until it votes. A removed server doesn't count.
A server of the store is up only if its clients can read all keys. With several groups, the servers of all are asked,
and the worst group decides.";

/// The time between two questions with `--wait`.
const PAUSE: Duration = Duration::from_millis(200);

/// After this time, the reasons to wait are also shown if there is no terminal.
const QUIET: Duration = Duration::from_secs(3);

#[derive(clap::Args)]
pub(crate) struct Status {
    #[command(flatten)]
    servers: Servers,
    /// Fail unless all servers are up, vote and follow a leader: see the exit status below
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

/// What `--wait` remembers of each group, or of a cluster without groups.
type Memory = BTreeMap<Option<u32>, Earlier>;

impl Status {
    fn is_check(&self) -> bool {
        self.check || self.wait.is_some()
    }

    /// Asks the servers of a cluster.
    fn ask(
        &self,
        servers: &Servers,
        group: Option<u32>,
        memory: &mut Memory,
    ) -> Result<Cluster, String> {
        let mut cluster = Cluster::ask(servers, group, self.is_check())?;
        if self.wait.is_some() {
            cluster.check_settled(memory.entry(group).or_default());
        } else if self.check {
            cluster.check();
        }
        Ok(cluster)
    }

    /// Asks the named servers. If their store has groups, asks the servers of all groups too, and
    /// returns these instead.
    fn ask_all(
        &self,
        admin: &mut Admin,
        memory: &mut Memory,
    ) -> Result<(Vec<Cluster>, Option<Store>), String> {
        let named = self.ask(&self.servers, None, memory)?;
        let known = named.states.iter().filter(|(_, info)| info.as_ref().is_ok_and(has_groups));
        let known: Vec<_> = known.map(|(server, _)| server.clone()).collect();
        if known.is_empty() {
            let mut clusters = vec![named];
            self.check_reads(&mut clusters, &[])?;
            return Ok((clusters, None));
        }
        let overview = links::overview(admin, &known)?;
        let servers = |list: &[String]| Servers::new(list.to_vec(), self.servers.access.clone());
        let ask = |group: &Group| {
            let mut cluster = self.ask(&servers(&group.servers), Some(group.number), memory)?;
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
        let mut failing = self.check_reads(&mut clusters, &outside)?;
        if self.is_check() {
            failing.extend(names::strangers_to_groups(&named.states, &clusters));
        }
        Ok((clusters, Some(Store { known, outside, failing, overview })))
    }

    /// Counts the servers of a store as missing whose clients can't read. Returns those of the
    /// `others` whose clients can't.
    fn check_reads(
        &self,
        clusters: &mut [Cluster],
        others: &[String],
    ) -> Result<Vec<Missing>, String> {
        // Other services have no keys. And without a majority in each group, or during a long
        // script, the result is known.
        let may_work = |it: &Cluster| {
            it.has_majority()
                && !it.states.iter().any(scripts::is_busy)
                && infos(&it.states).all(|info| info.contains_key("data_bytes"))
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
        let (start, mut memory, mut shown) = (Instant::now(), Memory::new(), Vec::new());
        loop {
            let found = self.ask_all(admin, &mut memory);
            let left = self.wait.unwrap_or_default().saturating_sub(start.elapsed());
            let clusters = found.iter().flat_map(|(clusters, _)| clusters);
            let is_hopeless = clusters.clone().any(|it| it.is_hopeless);
            let outside = found.iter().flat_map(|(_, store)| store).flat_map(|it| &it.failing);
            let missing: Vec<_> =
                clusters.flat_map(|it| &it.missing).chain(outside).cloned().collect();
            if left.is_zero() || is_hopeless || found.is_ok() && missing.is_empty() {
                return found;
            }
            if missing != shown && (io::stderr().is_terminal() || start.elapsed() >= QUIET) {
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
    /// Those of the latter whose clients can't read, and the named servers of other clusters.
    failing: Vec<Missing>,
    overview: Overview,
}

/// Warns of what the table doesn't show.
fn warn_of_servers(clusters: &[Cluster], store: Option<&Store>) {
    for note in clusters.iter().flat_map(Cluster::notes) {
        warn(&format!("kvraft: {note}"));
    }
    for server in store.iter().flat_map(|it| &it.outside) {
        warn(&format!(
            "kvraft: {server} belongs to no group of the store. It only passes commands on"
        ));
    }
    for (server, info) in clusters.iter().flat_map(|it| &it.states) {
        let is_set = |key| info.as_ref().is_ok_and(|info| number(info, key) > Some(0));
        if is_set("disk_hangs") {
            warn(&format!(
                "kvraft: {server}: its disk hangs, so it stores nothing. Check the disk"
            ));
        } else if is_set("taken_for_group") {
            warn(&format!("kvraft: {server}: {TAKEN_FOR_GROUP}"));
        } else if is_set("unreachable_groups") {
            warn(&format!(
                "kvraft: {server} gets no answer from another group, so some commands of its clients fail"
            ));
        }
        if info.as_ref().is_ok_and(|it| number(it, "disk_has_room") == Some(0)) {
            warn(&format!("kvraft: {server}: its disk is nearly full. Free some space"));
        }
        if let Some(numbers) = info.as_ref().ok().and_then(|it| it.get("outrun_database_numbers")) {
            warn(&format!(
                "kvraft: {server} can't move database {numbers}: clients write faster than it is \
                 copied. It keeps trying. Write less, repeat the move with a higher --speed, or \
                 move the database back"
            ));
        }
    }
}

/// Names the servers that refuse new clients. Returns whether there are any.
fn warn_of_full_servers(clusters: &[Cluster]) -> bool {
    let mut is_any_full = false;
    for (server, info) in clusters.iter().flat_map(|it| &it.states) {
        let Ok(info) = info else { continue };
        if let (Some(1), Some(limit)) = (number(info, "clients_full"), number(info, "maxclients")) {
            is_any_full = true;
            warn(&format!(
                "kvraft: {server} has reached its limit of {limit} clients, and refuses new ones. \
                 Close some with CLIENT KILL, or raise --max-clients and 'ulimit -n'"
            ));
        }
        if number(info, "sentinel_clients_full") == Some(1) {
            is_any_full = true;
            warn(&format!(
                "kvraft: the Sentinel port of {server} is full, and refuses new clients. Close \
                 some with CLIENT KILL, or raise --max-sentinel-clients and 'ulimit -n'"
            ));
        }
    }
    is_any_full
}

pub(crate) fn run(arguments: &Status) -> Result<ExitCode, String> {
    let mut admin = admin::connect(&arguments.servers.access)?;
    let (clusters, store) = arguments.wait(&mut admin)?;
    let groups = store
        .as_ref()
        .map(|it| Groups::new(&mut admin, &it.known, it.overview.clone()))
        .transpose()?;
    let largest = |(count, store): (_, &Store)| slots::largest(&mut admin, &store.overview, count);
    let largest_slots = arguments.slots.zip(store.as_ref()).map(largest);
    let rows: Vec<_> = clusters.iter().flat_map(table::rows).collect();
    let databases = databases::of(&clusters, store.as_ref().map(|it| &it.overview.plan));
    if arguments.json {
        let has_majority = clusters.iter().all(Cluster::serves);
        let document = Document { servers: &rows, has_majority, databases, groups, largest_slots };
        let document = serde_json::to_string_pretty(&document);
        print_line!("{}", document.map_err(|error| error.to_string())?)?;
    } else {
        table::print(&rows)?;
        databases::print(&databases)?;
        if let Some(groups) = groups {
            print_line!("")?;
            groups.print()?;
        }
        if let Some(slots) = largest_slots {
            print_line!("")?;
            slots::print(&slots)?;
        }
    }
    warn_of_servers(&clusters, store.as_ref());
    if arguments.slots.is_some() && store.is_none() {
        warn("kvraft: --slots: only a store with groups knows the sizes of its slots");
    }
    let mut status = 0;
    for (server, why) in store.iter().flat_map(|it| &it.failing) {
        warn(&format!("kvraft: {server}: {why}"));
        status = MAJORITY_IS_UP;
    }
    if warn_of_full_servers(&clusters) && arguments.check {
        status = MAJORITY_IS_UP;
    }
    if limits::warn_of_limits(&clusters) && arguments.check {
        status = MAJORITY_IS_UP;
    }
    for problem in users::problems(&clusters, &arguments.servers.access)? {
        warn(&format!("kvraft: {problem}"));
        // A rolling restart with `--wait` may be what makes the users equal.
        if arguments.check {
            status = MAJORITY_IS_UP;
        }
    }
    for cluster in &clusters {
        status = status.max(report(cluster, arguments));
    }
    if let [Cluster { group: None, states, .. }] = &clusters[..] {
        check_answered(states)?;
    }
    Ok(status.into())
}

/// Says what is missing in a cluster, and what to do. Returns the exit status.
fn report(cluster: &Cluster, arguments: &Status) -> u8 {
    let missing = &cluster.missing;
    let mut status = 0;
    if !missing.is_empty() {
        let servers: Vec<_> = missing.iter().map(|(it, why)| format!("{it} ({why})")).collect();
        warn(&format!("kvraft: not all servers are up: {}", servers.join(", ")));
        status = if cluster.has_majority() { MAJORITY_IS_UP } else { MAJORITY_IS_MISSING };
    }
    if let Some(advice) = cluster.advice() {
        let group = cluster.group.map_or_default(|it| format!("group {it}: "));
        warn(&format!("kvraft: {group}{advice}"));
    }
    let (checked, all) = (cluster.checked_count(), cluster.voter_count());
    // After a change, people wait for the new server alone.
    let awaits_change = arguments.wait.is_some() && checked == 1 && cluster.has_changed();
    if arguments.is_check() && !awaits_change && all > checked {
        warn(&format!("kvraft: only {checked} of {all} servers checked: name the others too"));
    }
    status
}

fn check_answered(states: &[State]) -> Result<(), &'static str> {
    if infos(states).next().is_some() || states.iter().any(scripts::is_busy) {
        Ok(())
    } else if states.iter().any(|it| matches!(it.1, Err(Failure::Removed))) {
        Err("no server has shown its state. Name one that hasn't been removed")
    } else if states.iter().any(|it| {
        matches!(it.1, Err(Failure::Refusal(_) | Failure::Unusable(_) | Failure::Denied { .. }))
    }) {
        Err("no server has shown its state, but one seems to run: see the reason at its address")
    } else {
        Err("no server has shown its state. Start a cluster with 'kvraft', or name its \
             servers, as in 'kvraft status 127.0.0.1:8001'. A new or restored cluster refuses \
             connections until all its servers run")
    }
}

#[derive(Serialize)]
struct Document<'a> {
    servers: &'a [table::Row<'a>],
    /// False if the clients of a cluster, or of any group, get no answers.
    has_majority: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    databases: Vec<databases::Database>,
    #[serde(flatten)]
    groups: Option<Groups>,
    #[serde(skip_serializing_if = "Option::is_none")]
    largest_slots: Option<Vec<LargeSlot>>,
}

/// Returns whether the program of a server is too old for the data of another one. The first
/// release shows no levels.
pub(crate) fn is_outdated(info: &Info, other: &Info) -> bool {
    number(info, "program_level").unwrap_or(0) < number(other, "folder_level").unwrap_or(0)
}
