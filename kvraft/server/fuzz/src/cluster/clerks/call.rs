//! What a program does with one call, and which results that call may have.

use super::events;
use super::tap::Copies;
use crate::case::{Case, Change, Reach};
use crate::cluster::wires::Wires;
use crate::excuses::Excuse;
use labrpc::{Fault, SimTime};
use replicated::client::{Error, ErrorKind, Value};
use std::sync::mpsc::Receiver;
use std::time::Duration;
use support::appends::Outcome;

/// A call with this timeout outlasts all faults.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(100);

const FULL_STORE: &str = "OOM command not allowed: the store";
const FULL_DISKS: &str = "OOM command not allowed: the disks";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Op {
    Length,
    Append,
    Script,
    /// A script that appends, and then returns this error.
    FailingScript(&'static str),
    /// The read of the final value.
    Value,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Cancel,
    Release,
    Resume,
}

pub(crate) struct Call {
    pub tag: u64,
    pub op: Op,
    pub key: usize,
    /// Its number among the calls for its key.
    pub number: usize,
    pub timeout: Duration,
    /// When it has begun, or was last resumed.
    pub started_at: SimTime,
    /// Whether the program resumes it until it has its result.
    pub persists: bool,
    pub next_action: Option<(SimTime, Action)>,
    pub last_action: Option<Action>,
    pub result: Receiver<Result<Value, Error>>,
}

/// What an error of a clerk says. Unlike an [`Error`], a test can make one up.
pub(crate) struct Claim<'a> {
    kind: ErrorKind,
    message: &'a str,
    may_be_done: bool,
    can_resume: bool,
}

impl<'a> Claim<'a> {
    pub(crate) fn of(error: &'a Error) -> Self {
        let (may_be_done, can_resume) = (error.may_be_done(), error.can_resume());
        Self { kind: error.kind(), message: error.message(), may_be_done, can_resume }
    }

    pub(crate) fn planted(kind: ErrorKind) -> Self {
        Self { kind, message: "", may_be_done: true, can_resume: true }
    }
}

impl Call {
    /// Returns whether the program resumes the call. A full store may never have room again.
    pub(crate) fn resumes_after(&self, error: &Error) -> bool {
        self.persists && error.can_resume() && !error.message().contains(FULL_STORE)
    }

    /// Returns what an error says about the call, and its event. Returns `None` if the error has
    /// no reason. `most_data` is the size of the keys if all appends so far are done.
    pub(crate) fn judge(
        &self,
        claim: &Claim<'_>,
        copies: &Copies,
        most_data: usize,
        case: &Case,
        wires: &mut Wires,
        now: SimTime,
    ) -> Option<(Outcome, &'static str)> {
        let Claim { kind, message, mut may_be_done, can_resume } = *claim;
        let excuse = match (kind, self.op) {
            (ErrorKind::Refused, Op::FailingScript(text)) if message == text => {
                let is_final = may_be_done && !can_resume;
                return is_final.then_some((Outcome::Unknown, events::SCRIPT_ERROR));
            }
            (ErrorKind::Unavailable, _) => {
                let is_due = self.timeout < LONG_TIMEOUT && now >= self.started_at + self.timeout;
                (is_due && can_resume).then_some(Excuse::ClerkTimeout)
            }
            (ErrorKind::Cancelled, _) => match self.last_action {
                Some(Action::Cancel) if can_resume => Some(Excuse::ClerkCancelled),
                Some(Action::Release) => Some(Excuse::ClerkCancelled),
                _ => None,
            },
            (_, Op::Length) => None,
            (ErrorKind::Forgotten, _) => reason_to_forget(copies, case, wires),
            // Only a script may have written before it failed.
            (ErrorKind::Refused, Op::Append) if may_be_done && !can_resume => None,
            (ErrorKind::Refused, _) => reason_to_lack_room(message, most_data, case),
            _ => None,
        }?;
        wires.note(excuse.event());
        // The refusal is about one copy, and the servers don't know of a duplicate.
        if kind == ErrorKind::Refused && !may_be_done && case.repeats_between_servers() {
            wires.note(Excuse::ClerkDuplicate.event());
            may_be_done = true;
        }
        Some(if may_be_done {
            (Outcome::Unknown, events::UNKNOWN)
        } else {
            (Outcome::NotDone, events::NOT_DONE)
        })
    }
}

fn reason_to_forget(copies: &Copies, case: &Case, wires: &Wires) -> Option<Excuse> {
    let is_gone = |group| {
        wires.is_switched_off(case.group(group)[0])
            || copies.was_unreachable && may_be_out_of_reach(group, case)
    };
    let has_lost_reply = copies.in_doubt > 0;
    // A server repeats a request too, if it misses the reply of another server.
    let may_repeat = has_lost_reply || case.may_time_out() || case.repeats_between_servers();
    let limits = case.limits;
    let may_forget = limits.sessions.is_some() || limits.reply_bytes.is_some() && may_repeat;
    if has_lost_reply && copies.group.is_some_and(is_gone) {
        Some(Excuse::ClerkGroupGone)
    } else if copies.is_forgotten && may_forget {
        Some(Excuse::ClerkForgotten)
    } else {
        None
    }
}

/// Servers keep the addresses of a group that has left only in memory. After their restart, a clerk
/// that needs them as forwarders has no way to that group.
fn may_be_out_of_reach(group: u16, case: &Case) -> bool {
    let Some((left_ms, _)) = case.changes.iter().find(|it| it.1 == Change::Leave(group)) else {
        return false;
    };
    let left = SimTime::ZERO + Duration::from_millis(*left_ms);
    let restarts_later = case.faults.0.iter().any(|(at, fault)| match fault {
        Fault::Crash { node, .. } | Fault::Restart { node } => {
            *at >= left && !case.group(group).contains(node)
        }
        _ => false,
    });
    restarts_later && case.clerks.reach != Reach::All
}

fn reason_to_lack_room(error: &str, most_data: usize, case: &Case) -> Option<Excuse> {
    let limits = case.limits;
    if error.contains(FULL_STORE) {
        let quotas = limits.quota.into_iter().flat_map(|it| it.bytes).flatten();
        let may_be_full = quotas.chain(limits.max_data).any(|limit| most_data >= limit);
        return may_be_full.then_some(Excuse::ClerkFullStore);
    }
    // A server that has lost its disk reports no room until it may vote again.
    let takes_room = |it: &Fault| matches!(it, Fault::FillDisk { .. } | Fault::LoseDisk { .. });
    let has_bad_disk = case.faults.0.iter().any(|(_, fault)| takes_room(fault));
    let has_small_disk = limits.disk_bytes.is_some() || limits.log_limit.is_some();
    let is_excused = error.contains(FULL_DISKS) && (has_bad_disk || has_small_disk);
    is_excused.then_some(Excuse::ClerkFullDisk)
}
