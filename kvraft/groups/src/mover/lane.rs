//! The operations that a leader sends to one group, and what their outcomes mean.

use super::transfer::Transfer;
use crate::encodings::Outcome;
use kvraft::rsm::{ClientId, Seq};
use kvraft::slots::Slot;
use kvraft::store::Store;
use kvraft::store::group::{GroupId, Refusal};
use kvraft::store::internal::Receipt;
use labgob::Bytes;
use labrpc::{Context, Instant};
use std::ops::Range;
use std::time::Duration;

/// How long a lane waits when there is nothing to do, or after a refusal.
pub const PAUSE: Duration = Duration::from_millis(100);

/// How long it waits after a receiver has refused a database. Each new copy is an entry in its log.
const PAUSE_OF_COPIES: Duration = Duration::from_secs(1);

pub struct Lane {
    pub client: ClientId,
    pub seq: Seq,
    pub step: Step,
    pub is_busy: bool,
    pub resume_at: Instant,
    /// The version of the latest plan that the group has confirmed.
    pub told: u64,
    pub transfer: Option<Transfer>,
    /// Whether the group has had no room for the latest slots without a database.
    pub is_full: bool,
}

/// The current or the last operation of a lane. Those with a range of slots also have the number of
/// these slots.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Idle,
    /// Sends the plan with this version.
    Tell(u64),
    /// Asks whether the receiver has room for the lane's database.
    AskForRoom,
    /// Sends a parcel of that database.
    Copy,
    /// The receiver has refused the copy.
    Abandon,
    /// Asks whether the receiver is ready. The number is the present one.
    Ask(Range<Slot>, u64),
    Give(Range<Slot>, u64),
    /// Sends the keys after this one.
    Send(Range<Slot>, u64, Option<Bytes>),
    Forget(Range<Slot>, u64),
}

impl Lane {
    pub fn new(client: ClientId, now: Instant) -> Self {
        Self {
            client,
            seq: Seq::default(),
            step: Step::Idle,
            is_busy: false,
            resume_at: now,
            told: 0,
            transfer: None,
            is_full: false,
        }
    }

    /// Takes the response to a step, and returns the step that must follow.
    pub fn on_done<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        to: GroupId,
        step: Step,
        receipt: Option<Receipt>,
    ) -> Step {
        match (step, receipt, &mut self.transfer) {
            (Step::Tell(version), ..) => self.told = version,
            (Step::AskForRoom, _, Some(transfer)) => transfer.on_room(),
            (Step::Copy, Some(receipt), Some(transfer)) => {
                transfer.on_receipt(&receipt);
                if transfer.is_complete() {
                    let (database, _) = transfer.copy.target();
                    cx.note("database is copied", format_args!("{database} to {to}"));
                }
            }
            (Step::Ask(slots, number), ..) => return Step::Give(slots, number),
            (Step::Send(slots, number, _), Some(Receipt::ContinueAfter(key)), _) => {
                return Step::Send(slots, number, key);
            }
            (Step::Send(slots, number, _), Some(Receipt::Complete), _) => {
                cx.note("slots have arrived", format_args!("{slots:?} at {to}"));
                return Step::Forget(slots, number);
            }
            _ => {}
        }
        Step::Idle
    }

    /// Pauses after a step that wasn't done, and returns the step that must follow.
    pub fn on_failure<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        to: GroupId,
        step: &Step,
        outcome: &Outcome,
    ) -> Step {
        let pause_of_copy = match (step, outcome) {
            _ if self.transfer.is_none() => None,
            (Step::Copy | Step::AskForRoom | Step::Ask(..), Outcome::Full(_)) => {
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
        self.resume_at = cx.now + PAUSE;
        Step::Idle
    }

    /// Ends the copy, if there is one. The answer to its last operation then means nothing.
    pub fn end_transfer(&mut self, store: &mut Store) {
        let Some(transfer) = self.transfer.take() else { return };
        transfer.copy.end(store);
        // A slot that is given without its copy would wait for a whole new one.
        if !matches!(self.step, Step::Send(..) | Step::Forget(..)) {
            self.step = Step::Idle;
        }
    }
}
