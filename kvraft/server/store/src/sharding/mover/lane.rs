//! The operations that a leader sends to one group, and what their outcomes mean.

use super::own::Run;
use super::transfer::Transfer;
use crate::group::{GroupId, Refusal};
use crate::sharding::encodings::Outcome;
use crate::{Failure, Receipt, Response, Store};
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::slots::slot_of_database;
use labgob::Bytes;
use labrpc::{Context, Instant};
use std::time::Duration;

/// How long a lane waits when there is nothing to do, or after a refusal.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// How long it waits after a receiver has refused a database. Each new copy is an entry in its log.
const PAUSE_OF_COPIES: Duration = Duration::from_secs(1);

/// For how long a copy waits for room on the receiver's disks, before it frees what it has taken
/// there. If it began again at once, it might never end:
///
/// 1. A large parcel makes the receiver's log too long.
/// 2. Until its snapshot is saved, the receiver refuses the next step.
/// 3. The new copy has the same parcel.
const SPACE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Lane {
    pub client: ClientId,
    pub seq: Seq,
    pub step: Step,
    pub is_busy: bool,
    pub resume_at: Instant,
    /// When the operation under way began, if its time counts towards the next pause.
    pub works_since: Option<Instant>,
    /// How many groups share the time of the leader that does this operation.
    pub senders: u32,
    /// The version of the latest plan that the group has confirmed.
    pub told: u64,
    pub transfer: Option<Transfer>,
    /// Whether the group has had no room for the latest slots without a database.
    pub is_full: bool,
    /// Since when the group's disks have had no room for any step.
    no_space_since: Option<Instant>,
}

/// The [state of the move](super#the-states-of-a-move) in a lane.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    /// Has nothing to remember. An operation at its own group may be under way.
    Idle,
    /// Sends the plan with this version.
    Tell(u64),
    /// Asks whether the receiver has room for the lane's database.
    AskForSpace,
    /// Sends a parcel of that database.
    Copy,
    /// The receiver has refused the copy.
    Abandon,
    /// Asks whether the receiver is ready.
    Ask(Run),
    /// The receiver is ready.
    Give(Run),
    /// Sends the keys that follow `after`.
    Send { run: Run, after: Option<Bytes> },
    /// The receiver has committed all keys.
    Forget(Run),
}

impl Lane {
    pub(crate) fn new(client: ClientId, now: Instant) -> Self {
        Self {
            client,
            seq: Seq::default(),
            step: Step::Idle,
            is_busy: false,
            resume_at: now,
            works_since: None,
            senders: 1,
            told: 0,
            transfer: None,
            is_full: false,
            no_space_since: None,
        }
    }

    /// Takes the response to a step, and returns the step that must follow.
    pub(crate) fn on_done<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        to: GroupId,
        step: Step,
        receipt: Option<Receipt>,
    ) -> Step {
        self.no_space_since = None;
        match (step, receipt, &mut self.transfer) {
            (Step::Tell(version), ..) => self.told = version,
            (Step::AskForSpace, _, Some(transfer)) => transfer.on_free_space(),
            (Step::Copy, Some(receipt), Some(transfer)) => {
                transfer.on_receipt(&receipt);
                if transfer.is_complete() {
                    let (database, _) = transfer.copy.target();
                    cx.note("database is copied", format_args!("{database} to {to}"));
                }
            }
            (Step::Ask(run), ..) => return Step::Give(run),
            (Step::Send { run, .. }, Some(Receipt::ContinueAfter(after)), _) => {
                return Step::Send { run, after };
            }
            (Step::Send { run, .. }, Some(Receipt::Complete), _) => {
                cx.note("slots have arrived", format_args!("{:?} at {to}", run.slots));
                return Step::Forget(run);
            }
            _ => {}
        }
        Step::Idle
    }

    /// Pauses after a step that wasn't done, and returns the step that must follow.
    pub(crate) fn on_failure<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        to: GroupId,
        step: &Step,
        outcome: &Outcome,
    ) -> Step {
        let waits_for_space = matches!(outcome, Outcome::Full(Response::Failed(Failure::NoRoom)))
            && cx.now < *self.no_space_since.get_or_insert(cx.now) + SPACE_TIMEOUT;
        let pause_of_copy = match (step, outcome) {
            _ if self.transfer.is_none() || waits_for_space => None,
            (Step::Copy | Step::AskForSpace | Step::Ask(..), Outcome::Full(_)) => {
                Some(PAUSE_OF_COPIES)
            }
            (Step::Copy, Outcome::Refused(Refusal::Because(_))) => Some(PAUSE),
            _ => None,
        };
        if let Some(pause) = pause_of_copy {
            cx.note("copy begins again", format_args!("at {to}: {outcome:?}"));
            self.resume_at = cx.now + pause;
            return Step::Abandon;
        }
        cx.note("move waits", format_args!("{step:?} to {to}: {outcome:?}"));
        // The whole parcel travels again.
        let repeats_parcel = waits_for_space && *step == Step::Copy;
        self.resume_at = cx.now + if repeats_parcel { PAUSE_OF_COPIES } else { PAUSE };
        Step::Idle
    }

    /// Ends the copy, if there is one. The answer to its last operation then means nothing.
    pub(crate) fn end_transfer(&mut self, store: &mut Store) {
        let Some(transfer) = self.transfer.take() else { return };
        transfer.copy.end(store);
        // A slot that is given without its copy would wait for a whole new one.
        if !matches!(self.step, Step::Send { .. } | Step::Forget(..)) {
            self.step = Step::Idle;
        }
    }

    /// Panics unless the [invariants](super#invariants) hold.
    pub(crate) fn check_invariants(&self, to: GroupId) {
        let Self { step, is_busy, .. } = self;
        let copy = self.transfer.as_ref().map(|it| it.copy.target());
        let fits_copy = |run: &Run| {
            copy.is_none_or(|(database, next_number)| {
                let slot = slot_of_database(database);
                run.slots == (slot..slot + 1) && run.number.checked_add(1) == Some(next_number)
            })
        };
        let is_valid = match step {
            Step::Idle | Step::Send { .. } => true,
            Step::Tell(_) => *is_busy,
            Step::Copy | Step::AskForSpace => *is_busy && copy.is_some(),
            Step::Abandon => false,
            Step::Ask(run) => *is_busy && fits_copy(run),
            Step::Give(run) => !is_busy && fits_copy(run),
            Step::Forget(_) => !is_busy,
        };
        assert!(is_valid, "the lane to {to} is in {step:?}; busy: {is_busy}, copy: {copy:?}");
    }
}
