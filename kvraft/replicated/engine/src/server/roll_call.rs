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
//! The leader keeps each answer for a while, because short messages overtake long ones. Otherwise:
//!
//! 1. During a long script, a follower queues twenty large writes. Their clients give up.
//! 2. The script ends. The leader reads the first write, and asks.
//! 3. The answer arrives before the other writes, which then look new.

use super::{Cx, Server};
use crate::envelope::Envelope;
use crate::requests::Kept;
use crate::{ClientId, Hosted, Message, Seq};
use labrpc::{Instant, NodeId};
use raft::NotLeader;
use raft::beyond::Extensions;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often a leader asks while requests wait.
const INTERVAL: Duration = Duration::from_millis(200);

/// How long it waits for answers after a stall. Versions up to 0.6.0 give none.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);

/// How long it keeps an answer after that has come, or has last dropped a request.
const KEEP_TIME: Duration = Duration::from_secs(1);

/// The body of [`Envelope::WANTED`]. Its fields keep their types and their order.
#[derive(Serialize, Deserialize)]
pub(crate) struct Wanted {
    /// The body of the question: its time by the leader's clock.
    pub asked_at: Duration,
    /// The first request that each session wants: the one under way, or else its next one. Version
    /// 0.7.0 lists only the former.
    pub requests: BTreeSet<(ClientId, Seq)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct RollCall {
    asked_at: Option<Instant>,
    recovery: Option<Recovery>,
    /// The latest answer of each gateway.
    answers: BTreeMap<NodeId, KeptAnswer>,
}

#[derive(Clone, Debug)]
struct KeptAnswer {
    first_wanted: BTreeMap<ClientId, Seq>,
    until: Instant,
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
    /// Returns whether no later step depends on a roll call.
    pub(crate) fn is_over(&self) -> bool {
        self.recovery.is_none() && self.answers.is_empty()
    }

    #[inline]
    pub(crate) fn forget_old_answers(&mut self, now: Instant) {
        if !self.answers.is_empty() {
            self.answers.retain(|_, answer| now < answer.until);
        }
    }

    /// Returns whether a request must be dropped, because its gateway has given it up.
    #[inline]
    pub(crate) fn drops<O>(&mut self, kept: &Kept<O>, now: Instant) -> bool {
        let Some(answer) = self.answers.get_mut(&kept.node) else { return false };
        let first_wanted = answer.first_wanted.get(&kept.request.client);
        let is_given_up = first_wanted.is_some_and(|first| kept.request.seq < *first);
        if is_given_up {
            // More such requests may follow on a slow link.
            answer.until = now + KEEP_TIME;
        }
        is_given_up
    }

    /// Returns whether no kept request may start. If only those of one gateway waited, the long
    /// scripts of another one could keep them out for ever.
    #[inline]
    pub(crate) fn holds_requests(&self) -> bool {
        self.recovery.as_ref().is_some_and(Recovery::lacks_answer)
    }

    /// Notes a request that changes the state, or may take long.
    #[inline]
    pub(crate) fn on_request(&mut self, gateway: NodeId) {
        if let Some(recovery) = &mut self.recovery {
            recovery.gateways.entry(gateway).or_insert(Progress::ToAsk);
        }
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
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
            self.drop_request(cx, &kept);
        }
        let first_wanted = requests.into_iter().collect();
        self.roll_call.answers.insert(from, KeptAnswer { first_wanted, until: cx.now + KEEP_TIME });
        if let Some(recovery) = &mut self.roll_call.recovery
            && asked_at >= recovery.ask_at.since(Instant::ZERO)
        {
            recovery.gateways.insert(from, Progress::Answered);
            return self.end_hold(cx);
        }
        self.after_raft(cx);
    }

    #[cold]
    pub(super) fn drop_request<O>(&self, cx: &mut Cx<'_, S, R>, kept: &Kept<O>) {
        cx.note("drops a request", format_args!("of {:?}", kept.request.client));
        self.decline(cx, kept, NotLeader { leader: None });
    }

    /// Lets the held requests pass the barrier, which they couldn't after the long execution.
    fn end_hold(&mut self, cx: &mut Cx<'_, S, R>) {
        if !self.has_stopped() {
            self.release_held(cx, self.window());
            self.after_raft(cx);
        }
    }
}
