//! Keeps a leader from starting requests whose clients have given up.
//!
//! Only a request's gateway knows its client. So while requests wait for long, the leader asks
//! their gateways which ones they still want, and declines the others.
//!
//! After a stall, the leader also waits for these answers. Otherwise:
//!
//! 1. During a long script, a follower forwards a pop. Its client gives up.
//! 2. The script ends. The leader reads the pop, which looks new, and starts it.
//!
//! A gateway's answer follows all its earlier requests, so the later ones are really new.

use super::{Cx, Server};
use crate::envelope::Envelope;
use crate::{ClientId, Message, Seq, Service};
use labrpc::{Instant, NodeId};
use raft::{Consensus, NotLeader};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often a leader asks while requests wait.
const INTERVAL: Duration = Duration::from_millis(200);

/// How long it waits for answers after a stall. Versions up to 0.6.0 give none.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);

/// The body of [`Envelope::WANTED`]. Its fields keep their types and their order.
#[derive(Serialize, Deserialize)]
pub(crate) struct Wanted {
    /// The body of the question: its time by the leader's clock.
    pub asked_at: Duration,
    pub requests: BTreeSet<(ClientId, Seq)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct RollCall {
    asked_at: Option<Instant>,
    recovery: Option<Recovery>,
}

/// The time after a stall.
#[derive(Clone, Debug)]
struct Recovery {
    ask_at: Instant,
    /// The gateways whose requests have waited, or have come since.
    gateways: BTreeMap<NodeId, Progress>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    ToAsk,
    Asked,
    Answered,
}

impl Recovery {
    #[cold]
    fn lacks_answer(&self) -> bool {
        self.gateways.values().any(|it| *it != Progress::Answered)
    }

    #[cold]
    fn next_step(&self) -> Instant {
        let must_ask = self.gateways.values().any(|it| *it == Progress::ToAsk);
        if must_ask { self.ask_at } else { self.ask_at + ANSWER_LIMIT }
    }
}

impl RollCall {
    pub fn is_recovering(&self) -> bool {
        self.recovery.is_some()
    }

    /// Returns whether no kept request may start. If only those of one gateway waited, the long
    /// scripts of another one could keep them out for ever.
    #[inline]
    pub fn holds_requests(&self) -> bool {
        self.recovery.as_ref().is_some_and(Recovery::lacks_answer)
    }

    /// Notes a request that changes the state, or may take long.
    #[inline]
    pub fn on_request(&mut self, gateway: NodeId) {
        if let Some(recovery) = &mut self.recovery {
            recovery.gateways.entry(gateway).or_insert(Progress::ToAsk);
        }
    }
}

impl<S: Service, R: Consensus> Server<S, R> {
    /// Lets requests wait for a roll call at this time, if this server leads.
    pub(crate) fn begin_recovery(&mut self, ask_at: Instant) {
        if self.leading_term.is_some() {
            let gateways = self.requests.gateways().into_iter().map(|it| (it, Progress::ToAsk));
            self.roll_call.recovery = Some(Recovery { ask_at, gateways: gateways.collect() });
        }
    }

    /// Returns when to call [`call_roll`](Self::call_roll).
    #[inline]
    pub(crate) fn next_roll_call(&self, now: Instant) -> Option<Instant> {
        if let Some(recovery) = &self.roll_call.recovery {
            return Some(recovery.next_step());
        }
        if self.requests.keeps_nothing() || !self.requests.has_old(now) {
            return None;
        }
        Some(self.roll_call.asked_at.map_or(now, |at| at + INTERVAL))
    }

    /// Asks the gateways that are due, or stops waiting for their answers.
    pub(crate) fn call_roll(&mut self, cx: &mut Cx<'_, S, R>) {
        let mut due = BTreeSet::new();
        match &mut self.roll_call.recovery {
            Some(recovery) if cx.now >= recovery.ask_at + ANSWER_LIMIT => {
                self.roll_call.recovery = None;
                return self.end_hold(cx);
            }
            Some(recovery) => {
                for (gateway, progress) in &mut recovery.gateways {
                    if *progress == Progress::ToAsk {
                        *progress = Progress::Asked;
                        due.insert(*gateway);
                    }
                }
            }
            None => due = self.requests.gateways(),
        }
        self.roll_call.asked_at = Some(cx.now);
        let question = Envelope::new(Envelope::ROLL_CALL, &cx.now.since(Instant::ZERO));
        for gateway in due {
            cx.send(gateway, Message::Part(question.clone().into_message()));
        }
    }

    pub(super) fn on_wanted(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, answer: &Envelope) {
        let Ok(Wanted { asked_at, requests }) = answer.open() else {
            self.refused += 1;
            return;
        };
        // If a new request has overtaken the answer, its gateway repeats it.
        for kept in self.requests.take_unwanted(from, &requests, cx.now) {
            cx.note("drops a request", format_args!("of {:?}", kept.request.client));
            self.decline(cx, &kept, NotLeader { leader: None });
        }
        if let Some(recovery) = &mut self.roll_call.recovery
            && asked_at >= recovery.ask_at.since(Instant::ZERO)
        {
            recovery.gateways.insert(from, Progress::Answered);
            return self.end_hold(cx);
        }
        self.after_raft(cx);
    }

    /// Lets the held requests pass the barrier, which they couldn't after the long execution.
    fn end_hold(&mut self, cx: &mut Cx<'_, S, R>) {
        if !self.has_stopped() {
            self.release_held(cx, self.window());
            self.after_raft(cx);
        }
    }
}
