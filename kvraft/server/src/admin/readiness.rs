//! Finds out whether the clients of all servers of a store would agree that a change is done.

use super::client::{Client, is_cut_off, number, role};
use super::operator::Operator;
use kvraft_store::group::Plan;
use std::time::{Duration, Instant};

/// Servers ask each other for news once a second.
const SPREAD_TIME: Duration = Duration::from_millis(1_500);

/// How long servers may take to hear of a plan, before that counts as a reason to wait.
const HEARING_LIMIT: Duration = Duration::from_secs(3);

const PAUSE: Duration = Duration::from_millis(50);

/// Waits until each server that is up has a plan. The error names a server that has none.
pub(crate) fn wait_until_heard(operator: &Operator, plan: &Plan) -> Result<(), String> {
    wait(operator, plan, Duration::ZERO, |_| Ok(()))
}

/// Waits until each server that is up knows where a fulfilled plan has the slots, and reaches all
/// of them.
pub(super) fn wait_until_served(operator: &Operator, plan: &Plan) -> Result<(), String> {
    wait(operator, plan, operator.timeout, |client| {
        // On the way, the server learns of most moves.
        client.read_all_slots()?;
        let info = client.info()?;
        // Under a later plan, slots may be on their way again.
        let is_outdated = number(&info, "plan_version") == Some(plan.version)
            && number(&info, "misrouted_slots") > Some(0);
        if is_outdated { Err("it hasn't heard of all moves".into()) } else { Ok(()) }
    })
}

/// Waits until the servers of groups that have left know the latest plan. They can't be asked: no
/// plan has their addresses.
pub(super) fn wait_for_former_groups() {
    std::thread::sleep(SPREAD_TIME);
}

/// Waits until all servers that are up have a plan, and pass a test.
fn wait(
    operator: &Operator,
    plan: &Plan,
    timeout: Duration,
    test: impl Fn(&mut Client) -> Result<(), String> + Sync,
) -> Result<(), String> {
    let servers: Vec<_> = plan.living().flat_map(|group| group.servers.clone()).collect();
    let end = operator.deadline.unwrap_or(Instant::now() + HEARING_LIMIT);
    let retry = operator.retry(timeout);
    // Each round begins anew, so short waits would never succeed if the deadline ended a round.
    let operator = Operator { deadline: None, ..operator.clone() };
    loop {
        let results = operator.each(&servers, |answer| {
            let (info, mut client) = answer.ok().filter(|(info, _)| {
                matches!(role(info), "leader" | "follower") && !is_cut_off(info)
            })?;
            let has_heard = number(&info, "plan_version") >= Some(plan.version);
            Some(if has_heard {
                test(&mut client)
            } else {
                Err("it hasn't heard of the plan".into())
            })
        });
        let mut up =
            results.into_iter().filter_map(|(server, result)| Some((server, result?))).peekable();
        let why = match up.peek() {
            None => Some("no server is up".to_string()),
            Some(_) => up.find_map(|(server, result)| Some(format!("{server}: {}", result.err()?))),
        };
        match why {
            None => return Ok(()),
            Some(why) if Instant::now() >= end => retry.wait(&why)?,
            Some(_) => std::thread::sleep(PAUSE),
        }
    }
}
