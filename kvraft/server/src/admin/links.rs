//! Lets commands such as `kvraft join` speak with the groups of a store.

use crate::client::{Client, Info, number, part};
use crate::output::Progress;
use kvraft_groups::admin::{self, NoReply, Overview, Transport};
use kvraft_groups::{Reply, Request};
use kvraft_server::access::Access;
use kvraft_store::DATABASES;
use kvraft_store::group::{GroupId, Layout, Plan, Standing};
use kvraft_store::handover::Phase;
use kvraft_store::slots::{Slot, slot_of_database};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// The time between two looks at the groups while slots move.
const PAUSE: Duration = Duration::from_millis(200);

/// How long to wait for the next slot, in addition to the time for its bytes.
const STALL_LIMIT: Duration = Duration::from_secs(60);

/// How many bytes per second even slow servers move, unless the plan says fewer.
const SLOWEST: u64 = 5_000_000;

pub type Admin = admin::Admin<Links>;

/// Links to servers, by their addresses. Each request blocks the thread.
#[expect(clippy::disallowed_types, reason = "this program waits for others")]
pub struct Links {
    certificates: Option<PathBuf>,
    password: Option<String>,
    open: BTreeMap<String, Client>,
    progress: Progress,
    began: std::time::Instant,
}

impl Links {
    /// Opens another connection, because a link doesn't take `INFO`.
    fn info(&self, server: &str) -> Option<Info> {
        let client =
            Client::connect(server, self.certificates.as_deref(), self.password.as_deref());
        client.ok()?.info().ok()
    }
}

impl Transport for Links {
    async fn ask(&mut self, server: &str, request: Request) -> Result<Reply, NoReply> {
        let mut client = match self.open.remove(server) {
            Some(client) => client,
            None => {
                Client::connect(server, self.certificates.as_deref(), self.password.as_deref())?
                    .into_link()?
            }
        };
        let reply = client.request(&request)?;
        self.open.insert(server.into(), client);
        Ok(reply)
    }

    fn show_progress(&mut self, step: &str, done: u64, all: u64) {
        self.progress.show(&format!("{step}: {} %", done * 100 / all.max(1)));
    }

    fn answered_requests(&mut self, server: &str) -> Option<u64> {
        number(&self.info(server)?, "answered_requests")
    }

    fn database_limits(&mut self, server: &str) -> BTreeMap<u8, u64> {
        let info = self.info(server).unwrap_or_default();
        let limit = |it| Some((it, part(&info, &format!("database{it}"), "limit")?));
        (0..DATABASES).filter_map(limit).collect()
    }

    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    #[expect(clippy::disallowed_methods, reason = "this program waits for others")]
    fn sleep(&mut self, time: Duration) {
        std::thread::sleep(time);
    }
}

#[expect(clippy::disallowed_types, reason = "this program waits for others")]
pub fn connect(access: &Access) -> Result<Admin, String> {
    let (certificates, password) = (access.certificates.clone(), access.password()?);
    let links = Links {
        certificates,
        password,
        open: BTreeMap::new(),
        progress: Progress::default(),
        began: std::time::Instant::now(),
    };
    let seed = getrandom::u64().map_err(|error| format!("no random numbers: {error}"))?;
    Ok(Admin::new(links, seed))
}

/// Runs a function of an [`Admin`] to its end.
pub fn finish<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("links block instead of waiting"),
    }
}

/// Removes the line with the progress of the last function.
pub fn end_progress(admin: &mut Admin) {
    admin.transport.progress = Progress::default();
}

/// Returns the overview of a store that is known to have groups.
pub fn overview(admin: &mut Admin, servers: &[String]) -> Result<Overview, String> {
    finish(admin.overview(servers))?.ok_or_else(|| format!("{} has no groups", servers.join(",")))
}

/// Waits until no slot has to move. Fails if none moves for long, or if a group is given up
/// meanwhile.
#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "this program waits for others"
)]
pub fn wait_for_rest(admin: &mut Admin, servers: &[String]) -> Result<Overview, String> {
    let began = std::time::Instant::now();
    let (mut progress, mut timer) = (Progress::default(), StallTimer::default());
    let mut servers = servers.to_vec();
    let mut first_plan = None;
    loop {
        let overview = overview(admin, &servers)?;
        check_no_loss(first_plan.get_or_insert_with(|| overview.plan.clone()), &overview.plan)?;
        // The named servers may leave meanwhile, and be stopped.
        let mut groups: Vec<_> = overview.plan.living().collect();
        groups.sort_by_key(|it| {
            (overview.membership(it.id).is_none(), it.standing != Standing::Stays)
        });
        servers = groups.iter().flat_map(|it| it.servers.clone()).collect();
        if overview.is_at_rest() {
            return Ok(overview);
        }
        let (slots, bytes) = (misplaced(&overview), bytes_to_move(&overview));
        progress
            .show(&format!("{slots} slots with {:.1} MB still have to move", bytes as f64 / 1e6));
        if let Some(waited) = timer.ends(began.elapsed(), slots, bytes, overview.plan.speed) {
            return Err(format!(
                "no slot has moved for {} s. 'kvraft status' shows what is missing: a group may be \
                 down or full, a database may be written faster than it is copied, or a low \
                 --speed makes a group pause after a large slot. The moves go on as soon as they can",
                waited.as_secs()
            ));
        }
        std::thread::sleep(PAUSE);
    }
}

/// Fails if a group was given up between two plans. The slots then come to rest as after a move,
/// but without their keys.
pub fn check_no_loss(earlier: &Plan, later: &Plan) -> Result<(), String> {
    if later.era() <= earlier.era() {
        return Ok(());
    }
    // A lost group is soon dropped from the plan, like one that has left.
    let gone = earlier.living().filter(|it| later.group(it.id).is_none());
    let numbers: Vec<_> = gone.map(|it| it.number.to_string()).collect();
    let gone = if numbers.is_empty() {
        String::new()
    } else {
        format!(" (not in the store any more: group {})", numbers.join(", "))
    };
    Err(format!(
        "another command has given up a group with --lost meanwhile{gone}. The keys that only the \
         lost group had are LOST, and clients find them missing. Never start its servers again, \
         but keep their data directories. See 'kvraft status' before you stop any other server"
    ))
}

/// Decides how long to wait for the next slot.
#[derive(Default)]
struct StallTimer {
    /// How many slots have to move, and the fewest bytes that they have had.
    left: (usize, u64),
    /// When either has last changed. A large database is a single slot.
    since: Duration,
    /// The most bytes that had to move. All may be in one slot, after which its group pauses.
    bytes: u64,
}

impl StallTimer {
    /// Takes what has to move now. Returns for how long no slot has moved, if that is too long.
    fn ends(&mut self, now: Duration, slots: usize, bytes: u64, speed: u64) -> Option<Duration> {
        if slots != self.left.0 || bytes < self.left.1 {
            self.left = (slots, bytes);
            self.since = now;
        }
        self.bytes = self.bytes.max(bytes);
        let limit =
            STALL_LIMIT.saturating_add(Duration::from_secs(self.bytes / speed.clamp(1, SLOWEST)));
        Some(now.saturating_sub(self.since)).filter(|waited| *waited >= limit)
    }
}

/// Returns how many slots aren't known to be served by the group that should have them.
pub fn misplaced(overview: &Overview) -> usize {
    let missing = |(slots, id): (Range<Slot>, &GroupId)| {
        let Some(group) = overview.membership(*id) else { return slots.len() };
        group
            .slots()
            .within(slots)
            .filter(|(_, it)| !it.is(Phase::Serving))
            .map(|(run, _)| run.len())
            .sum()
    };
    overview.plan.wishes.runs().map(missing).sum()
}

pub fn bytes_to_move(overview: &Overview) -> u64 {
    overview.surveys.values().flatten().map(|survey| survey.bytes_to_give).sum()
}

/// Returns the number of the group in which a plan wants a whole database.
pub fn planned_group(plan: &Plan, database: u8) -> Option<u32> {
    if database == 0 && plan.layout() != Layout::Whole {
        return None;
    }
    Some(plan.group(*plan.wishes.get(slot_of_database(database)))?.number)
}

/// Returns the slots that a group should have, as people write them.
pub fn target_slots(plan: &Plan, id: GroupId) -> String {
    show_slots(plan.wishes.runs().filter(|(_, wish)| **wish == id).map(|(slots, _)| slots))
}

/// Writes slots as in `0-99,200`, or as `none`.
pub fn show_slots(slots: impl Iterator<Item = Range<Slot>>) -> String {
    let show = |run: Range<Slot>| match run.len() {
        1 => run.start.to_string(),
        _ => format!("{}-{}", run.start, run.end - 1),
    };
    let runs: Vec<_> = slots.map(show).collect();
    if runs.is_empty() { "none".into() } else { runs.join(",") }
}

/// Writes addresses as in `127.0.0.1:7001 7002 7003`: a host that is repeated stands once.
pub fn show_servers(servers: &[String]) -> String {
    let mut last = None;
    let mut show = |server| {
        let (host, port) = str::rsplit_once(server, ':').unwrap_or_default();
        if last.replace(host) == Some(host) { port } else { server }
    };
    servers.iter().map(|server| show(server)).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_outlasts_the_pause_after_a_large_slot() {
        let mut timer = StallTimer::default();
        let mut ends = |seconds, slots, bytes| {
            timer.ends(Duration::from_secs(seconds), slots, bytes, 30_000).map(|it| it.as_secs())
        };
        assert_eq!(ends(0, 9, 3_000_000), None);
        assert_eq!(ends(1, 8, 0), None);
        assert_eq!(ends(160, 8, 0), None, "the pause takes 100 s");
        assert_eq!(ends(161, 8, 0), Some(160));
    }

    #[test]
    fn a_wait_goes_on_while_a_database_is_copied() {
        let mut timer = StallTimer::default();
        for seconds in 0..1_000 {
            assert_eq!(timer.ends(Duration::from_secs(seconds), 1, 1_000 - seconds, 1_000), None);
        }
    }
}
