//! Lets commands speak with the groups of a store, and writes plans for people.

use crate::access::Access;
use crate::admin::links::{self, Admin};
use crate::admin::operator::{Console, Operator};
use crate::admin::rest;
use crate::admin::retry::Retry;
use crate::cli::output::{Progress, warn};
use kvraft_engine::slots::{Slot, slot_of_database};
use kvraft_store::group::{GroupId, Layout, Plan};
use kvraft_store::sharding::admin::{Error, Overview};
use std::ops::Range;
use std::time::Duration;

const CONSOLE: Console = Console {
    warn,
    progress: || {
        let mut line = Progress::default();
        Box::new(move |text| line.show(text))
    },
};

/// Fails if the password can't be read.
pub(crate) fn operator(access: &Access) -> Result<Operator, String> {
    Ok(Operator {
        certificates: access.certificates.clone(),
        password: access.password()?,
        allows_plain: true,
        console: Some(CONSOLE),
        ..Operator::default()
    })
}

/// Returns the wait for one step, which shows its reasons on standard error.
pub(crate) fn retry(timeout: Duration) -> Retry {
    Retry::new(timeout, Some(warn))
}

pub(crate) fn connect(access: &Access) -> Result<Admin, String> {
    links::connect(operator(access)?)
}

pub(crate) fn wait_for_rest(admin: &mut Admin, servers: &[String]) -> Result<Overview, String> {
    rest::wait_for_rest(admin, servers).map_err(Error::for_command_line)
}

/// Returns the number of the group in which a plan wants a whole database.
pub(crate) fn planned_group(plan: &Plan, database: u8) -> Option<u32> {
    if database == 0 && plan.layout() != Layout::Whole {
        return None;
    }
    Some(plan.group(*plan.wishes.get(slot_of_database(database)))?.number)
}

/// Returns the slots that a group should have, as people write them.
pub(crate) fn target_slots(plan: &Plan, id: GroupId) -> String {
    show_slots(plan.wishes.runs().filter(|(_, wish)| **wish == id).map(|(slots, _)| slots))
}

/// Writes slots as in `0-99,200`, or as `none`.
pub(crate) fn show_slots(slots: impl Iterator<Item = Range<Slot>>) -> String {
    let show = |run: Range<Slot>| match run.len() {
        1 => run.start.to_string(),
        _ => format!("{}-{}", run.start, run.end - 1),
    };
    let runs: Vec<_> = slots.map(show).collect();
    if runs.is_empty() { "none".into() } else { runs.join(",") }
}

/// Writes addresses as in `127.0.0.1:7001 7002 7003`: a host that is repeated stands once.
pub(crate) fn show_servers(servers: &[String]) -> String {
    let mut last = None;
    let mut show = |server| {
        let (host, port) = str::rsplit_once(server, ':').unwrap_or_default();
        if last.replace(host) == Some(host) { port } else { server }
    };
    servers.iter().map(|server| show(server)).collect::<Vec<_>>().join(" ")
}
