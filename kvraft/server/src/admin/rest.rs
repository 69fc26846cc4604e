//! Waits until the slots are where the plan wants them.

use super::links::{Admin, overview};
use kvraft_engine::slots::Slot;
use kvraft_store::group::{GroupId, Plan, Standing};
use kvraft_store::handover::Phase;
use kvraft_store::sharding::admin::{Error, ErrorKind, Overview};
use std::ops::Range;
use std::time::{Duration, Instant};

/// The time between two looks at the groups while slots move.
const PAUSE: Duration = Duration::from_millis(200);

/// How long to wait for the next slot, in addition to the time for its bytes.
const STALL_LIMIT: Duration = Duration::from_secs(60);

/// After this time without a moved slot, the user is told.
const STALL_NOTICE: Duration = Duration::from_secs(3);

/// How many bytes per second even slow servers move, unless the plan says fewer.
const SLOWEST: u64 = 5_000_000;

/// Waits until no slot has to move. Fails if a group is given up meanwhile, and at the deadline.
/// Without a deadline, it fails if no slot moves for long.
pub(crate) fn wait_for_rest(admin: &mut Admin, servers: &[String]) -> Result<Overview, Error> {
    let began = Instant::now();
    let (mut progress, mut timer) = (admin.transport.operator.progress(), StallTimer::default());
    let mut servers = servers.to_vec();
    let mut first_plan = None;
    let operator = admin.transport.operator.clone();
    let mut retry = operator.retry(operator.timeout);
    // The caller repeats a wait that has a deadline.
    let if_silent = operator.deadline.map_or(ErrorKind::StillMoving, |_| ErrorKind::Unavailable);
    loop {
        let overview = match overview(admin, &servers) {
            Ok(overview) => overview,
            Err(why) => {
                // Later, the failure of one server must not end the wait for a move.
                if first_plan.is_none()
                    && let Some(lasting) = admin.transport.lasting_failure.take()
                {
                    return Err(lasting);
                }
                retry.wait(&why).map_err(|why| Error::new(if_silent.clone(), why))?;
                continue;
            }
        };
        retry.on_progress();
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
        let left = format!("{slots} slots with {:.1} MB still have to move", bytes as f64 / 1e6);
        progress(&left);
        if let Some(deadline) = operator.deadline {
            // The slots of a group that refuses the login would seem to move forever.
            if let Some(lasting) = admin.transport.lasting_failure.take()
                && overview.surveys.values().any(Result::is_err)
            {
                return Err(lasting);
            }
            if Instant::now() + PAUSE >= deadline {
                return Err(Error::new(ErrorKind::StillMoving, format!("{left}. Wait again")));
            }
        } else if let Some(waited) = timer.ends(began.elapsed(), slots, bytes, overview.plan.speed)
        {
            let message = format!(
                "no slot has moved for {} s. 'kvraft status' shows what is missing: a group may be \
                 down or full, a database may be written faster than it is copied, or a low \
                 --speed makes a group pause after a large slot. The moves go on as soon as they \
                 can",
                waited.as_secs()
            );
            return Err(Error::new(ErrorKind::StillMoving, message));
        } else if began.elapsed() >= timer.since + STALL_NOTICE {
            let why = format!("{left}, but none does: see 'kvraft status'");
            operator.retry(timer.limit(overview.plan.speed)).show(&why);
        }
        std::thread::sleep(PAUSE);
    }
}

/// Fails if a group was given up between two plans. The slots then come to rest as after a move,
/// but without their keys.
pub(super) fn check_no_loss(earlier: &Plan, later: &Plan) -> Result<(), Error> {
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
    let message = format!(
        "another command has given up a group with --lost meanwhile{gone}. The keys that only the \
         lost group had are LOST, and clients find them missing. Never start its servers again, \
         but keep their data directories. See 'kvraft status' before you stop any other server"
    );
    Err(Error::new(ErrorKind::GroupLost, message))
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
        Some(now.saturating_sub(self.since)).filter(|waited| *waited >= self.limit(speed))
    }

    fn limit(&self, speed: u64) -> Duration {
        STALL_LIMIT.saturating_add(Duration::from_secs(self.bytes / speed.clamp(1, SLOWEST)))
    }
}

/// Returns how many slots aren't known to be served by the group that should have them.
pub(crate) fn misplaced(overview: &Overview) -> usize {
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

pub(crate) fn bytes_to_move(overview: &Overview) -> u64 {
    overview.surveys.values().flatten().map(|survey| survey.bytes_to_give).sum()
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
