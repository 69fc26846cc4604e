//! A command whose client has given up isn't started after a stall. Without this rule:
//!
//! 1. A client sends `SET order open`, times out, and closes its connection.
//! 2. It repeats the command at another server, and later sets the order to `paid`.
//! 3. The stall ends, and the first command starts. The order is open.
//!
//! A server sees only that the input ends, as it does for `nc`, which still reads the answers. So
//! a client counts as gone if its input has ended *and* it is late: it has waited for
//! [`MIN_STALL`], or this server has stalled for that long. The cause doesn't matter.
//!
//! | a late client | what the server does |
//! |---|---|
//! | has no operation under way | closes the connection |
//! | has one | [withdraws](Dispatch::withdraw) it, and closes the connection if it gets no result |
//! | gets a result, as for its own slow command | sends it, and goes on unless a reset comes back |
//! | has unread input, which may hide the end | reads that input before it starts anything |
//!
//! The server reads ahead only up to [`MAX_AHEAD`] and the limits beside it, and the store only
//! while its clients use less than a quarter of `--max-input`. Links between groups have their own
//! limits. If the input ends beyond these limits, a late command can still start.
//!
//! A protocol applies the rule itself where it lets a client wait without an operation.

use super::{Client, GatewayFrontend};
use crate::dispatch::Dispatch;
use crate::log_target::LOG;
use crate::protocol::{Protocol, Server};
use kvraft_engine::{Hosted, NoAnswer};
use labrpc::Instant;
use runtime::internal::{Hangup, MIN_STALL, Stall};
use std::collections::BTreeSet;
use std::mem;
use std::time::Duration;

/// An operation may take this much longer for each MiB, because it has to reach the leader.
const TIME_PER_MIB: Duration = Duration::from_millis(50);

/// How often the server looks at the clients that may have left.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// How long the next bytes of a client's system may take: more input, or a reset.
const ROUND_TRIP: Duration = Duration::from_millis(250);

/// How long a client that keeps sending is held, at most.
const MAX_HOLD: Duration = Duration::from_secs(1);

/// How much input is read ahead, of one client and of all. A client that has closed its connection
/// has left at most the buffers of two sockets.
const MAX_AHEAD: usize = 16 << 20;
const MAX_ALL_AHEAD: usize = 128 << 20;

/// A client that hasn't logged in gets one part in this many. Its login may be in that input.
const PARTS_BEFORE_LOGIN: usize = 16;

/// How long gateways and routers try a request, unless they hear of long work.
const DEADLINE: Duration = Duration::from_secs(3);

const WARNING_PAUSE: Duration = Duration::from_secs(10);

/// The clients that may have left.
#[derive(Default)]
pub(super) struct Departures {
    /// Has each client with a [`Watch`].
    watched: BTreeSet<usize>,
    pub next_look: Option<Instant>,
    warned_at: Option<Instant>,
}

/// What is known of a client whose input has ended, or may have.
#[derive(Default)]
pub(super) struct Watch {
    hangup: Option<Hangup>,
    state: State,
    /// How much input was read ahead: in all, and up to the last look.
    ahead: usize,
    ahead_at_look: usize,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    InTime,
    /// Its operation is late, and the server looks for the end of its input.
    Late,
    Withdrawn,
    /// It starts nothing until its input has paused, or until the limit. Such a hangup, or a worse
    /// one, drops it meanwhile.
    Held {
        until: Instant,
        limit: Instant,
        drop_at: Hangup,
    },
    Dropped,
}

impl State {
    fn held(now: Instant, drop_at: Hangup) -> Self {
        Self::Held { until: now + ROUND_TRIP, limit: now + MAX_HOLD, drop_at }
    }
}

impl Watch {
    /// Returns whether the client's next command must not start.
    pub(crate) fn holds(&self) -> bool {
        matches!(self.state, State::Held { .. } | State::Dropped)
    }

    pub(crate) fn is_dropped(&self) -> bool {
        self.state == State::Dropped
    }

    /// Returns whether to read from the client.
    #[cold]
    pub(crate) fn wants_input<S: Hosted, C: Protocol<S>>(
        &self,
        connection: &C,
        all: &Departures,
    ) -> bool {
        if self.state == State::InTime {
            return connection.wants_input();
        }
        let mut share = MAX_AHEAD.min(MAX_ALL_AHEAD / all.watched.len().max(1));
        if connection.is_stranger() {
            share /= PARTS_BEFORE_LOGIN;
        }
        self.hangup.is_none() && self.ahead < share && (C::HOOKS.may_read_ahead)(connection)
    }

    pub(crate) fn on_input(&mut self, bytes: usize) {
        if self.state != State::InTime {
            self.ahead += bytes;
        }
    }

    /// Gives a result to the connection, and returns how many requests it answers.
    #[cold]
    pub(crate) fn finish<S: Hosted>(
        &mut self,
        connection: &mut impl Protocol<S>,
        result: Result<S::Reply, NoAnswer>,
        now: Instant,
    ) -> usize {
        let is_done = result.is_ok();
        let is_void = self.state == State::Withdrawn && matches!(result, Err(NoAnswer::Superseded));
        let requests = if is_void { 0 } else { connection.finish(result) };
        if self.state != State::InTime {
            // Only output makes the system of a client that has gone send a reset.
            let is_probed = is_done && !connection.output().is_empty();
            self.state =
                State::held(now, if is_probed { Hangup::Reset } else { Hangup::InputEnds });
        }
        requests
    }

    /// Returns the state that the client has by now.
    fn next_state(&mut self, is_late: bool, now: Instant) -> State {
        let has_sent = mem::replace(&mut self.ahead_at_look, self.ahead) < self.ahead;
        match self.state {
            State::InTime | State::Late if is_late && self.hangup.is_some() => State::Withdrawn,
            State::InTime if is_late => State::Late,
            State::Held { drop_at, .. } if self.hangup >= Some(drop_at) => State::Dropped,
            State::Held { limit, drop_at, .. } if has_sent && now < limit => {
                State::Held { until: now + ROUND_TRIP, limit, drop_at }
            }
            State::Held { until, .. } if now >= until => State::InTime,
            state => state,
        }
    }
}

impl Departures {
    fn maybe_warn(&mut self, now: Instant) {
        if self.warned_at.is_none_or(|at| now >= at + WARNING_PAUSE) {
            self.warned_at = Some(now);
            log::warn!(target: LOG,
                "a client has closed its connection during a long wait, so any commands that it \
                 has left are dropped"
            );
        }
    }
}

impl<C, D> GatewayFrontend<C, D> {
    /// Begins to watch a client, unless it has left or is a link.
    #[cold]
    pub(super) fn watch(&mut self, client: usize) -> Option<&mut Watch> {
        let watch = self.clients.get_mut(client)?.as_mut()?.watch.get_or_insert_default();
        self.departures.watched.insert(client);
        self.departures.next_look = Some(Instant::ZERO);
        Some(watch)
    }

    pub(super) fn note_hangup(&mut self, client: usize, hangup: Hangup) {
        if let Some(watch) = self.watch(client) {
            watch.hangup = watch.hangup.max(Some(hangup));
        }
    }

    /// Takes all input for late, because the server can't know when in the stall it has come.
    pub(super) fn recover<S: Hosted>(&mut self, server: &mut Server<S>, now: Instant, stall: &Stall)
    where
        D: Dispatch<S>,
    {
        for client in &stall.full {
            self.watch(*client);
        }
        for client in &self.departures.watched {
            if let Some(Client { started: None, watch: Some(watch), .. }) =
                &mut self.clients[*client]
                && !watch.holds()
            {
                watch.state = State::held(now, Hangup::InputEnds);
            }
        }
        // Requests from before the stall wait at this server, and only unread input can tell that
        // their clients have left.
        let mut delay = if stall.full.is_empty() { Duration::ZERO } else { ROUND_TRIP };
        if let Some(links) = self.dispatch.links_mut().filter(|it| it.reserve().used > 0) {
            delay = delay.max(LOOK_INTERVAL);
            links.hold_until(now + delay);
        }
        server.recover(now, delay);
        if stall.frozen_for >= DEADLINE {
            server.expire_writes();
            self.dispatch.expire_writes(server, now);
        }
    }

    /// Applies the rule to the watched clients.
    #[cold]
    pub(super) fn look_for_departures<S: Hosted>(&mut self, server: &mut Server<S>, now: Instant)
    where
        C: Protocol<S>,
        D: Dispatch<S>,
    {
        for number in mem::take(&mut self.departures.watched) {
            let Some(client) = &mut self.clients[number] else { continue };
            let Some(watch) = &mut client.watch else { continue };
            let bound = MIN_STALL + TIME_PER_MIB * (client.operation_bytes >> 20) as u32;
            let state = watch.next_state(client.started.is_some_and(|at| now >= at + bound), now);
            if mem::replace(&mut watch.state, state) != state {
                match (state, client.session) {
                    (State::Withdrawn, Some(session)) => self.dispatch.withdraw(server, session),
                    (State::InTime, _) => self.touched.push(number),
                    (State::Dropped, _) => {
                        client.connection.end_input();
                        self.departures.maybe_warn(now);
                    }
                    _ => {}
                }
                // The runtime then asks again whether to read from the connection, or to close it.
                self.with_output.push(number);
            } else if watch.hangup == Some(Hangup::Reset)
                && client.started.is_none()
                && !client.connection.wants_input()
            {
                // Otherwise unread input would hide the end from a request that waits for ever.
                client.connection.end_input();
                self.with_output.push(number);
            } else if state == State::InTime
                && watch.hangup.is_none()
                && client.connection.wants_input()
            {
                client.watch = None;
                continue;
            }
            self.departures.watched.insert(number);
        }
        let is_watching = !self.departures.watched.is_empty();
        self.departures.next_look = is_watching.then(|| now + LOOK_INTERVAL);
    }
}
