//! Lets deleted data leave the disk: saves a snapshot, and erases what that replaces.
//!
//! A server can't tell cheaply which writes delete something, so each change begins a *round*:
//!
//! 1. When the writes pause, the gateway lets the cluster forget the results that it has delivered.
//! 2. After [`QUIET`] without a change, or after [`MAX_WAIT`], the server saves its state. A large
//!    state waits longer, so that these snapshots cost about a megabyte a second at most.
//! 3. The server drops the log and the parts before that snapshot, and the disk erases them.
//!
//! A [request](Eraser::request) skips the waiting. A server that starts with a snapshot erases
//! once, because a crash may have interrupted that. After a round, an idle server writes nothing.

use crate::dispatch::Cx;
use crate::protocol::Server;
use kvraft_engine::Hosted;
use labrpc::{Instant, NodeId};
use raft::{Consensus, Index};
use std::mem;
use std::time::Duration;

/// The pause between two looks at the server during a round.
const INTERVAL: Duration = Duration::from_millis(250);

/// A server is idle when its state hasn't changed for this long.
const QUIET: Duration = Duration::from_secs(1);

/// A state that changes all the time is saved after this time.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// The shortest time from a change to its snapshot, for each byte of the state.
const PAUSE_PER_BYTE_US: u64 = 1;

/// The same for a service that doesn't tell its size. It may encode its whole state in one step.
const PAUSE_PER_SAVED_BYTE_US: u64 = 10;

/// How long a leader keeps entries for a follower. After that, the follower needs the snapshot.
const FOLLOWER_TIME: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Eraser {
    /// The last entry that the rounds so far have dealt with.
    done_up_to: Index,
    round: Option<Round>,
}

struct Round {
    began: Instant,
    next_look: Instant,
    /// The last change that a look has seen, and the time of that look.
    seen: (Index, Instant),
    /// What the server had applied when it last looked for delivered results. A server that lags
    /// still has those that the cluster has forgotten, and must not fill the log with requests.
    searched_at: Index,
    stage: Stage,
}

#[derive(Clone, Copy)]
enum Stage {
    /// The snapshot isn't due yet.
    Waiting,
    /// The server needs a snapshot that covers this entry.
    Due(Index),
    /// It has begun that snapshot.
    Saving(Index),
    /// It has had the snapshot since this time.
    Saved(Instant),
}

impl Round {
    fn new(now: Instant, last_change: Index) -> Self {
        Self {
            began: now,
            next_look: now + INTERVAL,
            seen: (last_change, now),
            searched_at: Index::BEFORE_FIRST,
            stage: Stage::Waiting,
        }
    }

    fn forget_delivered<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let applied = server.server().applied();
        if mem::replace(&mut self.searched_at, applied) != applied {
            server.forget_delivered(cx);
        }
    }

    fn is_due<S: Hosted>(&self, server: &Server<S>, now: Instant) -> bool {
        let replica = server.server();
        let is_time = now >= self.seen.1 + QUIET || now >= self.began + MAX_WAIT;
        let is_saved = replica.last_change() <= replica.last_saved();
        let saved_bytes = replica.saved_state().map_or(0, |(manifest, _)| manifest.bytes);
        let pause_us = match replica.service().state_bytes() {
            Some(bytes) => (bytes as u64).saturating_mul(PAUSE_PER_BYTE_US),
            None => saved_bytes.saturating_mul(PAUSE_PER_SAVED_BYTE_US),
        };
        is_time && (is_saved || now.since(self.began) >= Duration::from_micros(pause_us))
    }
}

impl Eraser {
    /// Saves the state for a client, and erases all that has been deleted so far.
    pub(crate) fn request<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        server.save(cx);
        server.forget_delivered(cx);
        let last_change = server.server().last_change();
        // Frequent requests must not keep a round from its next look.
        let round = self.round.get_or_insert(Round::new(cx.now, last_change));
        round.stage = Stage::Due(last_change);
    }

    /// Call this after each step.
    #[inline]
    pub(crate) fn advance<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let replica = server.server();
        match &self.round {
            Some(round) if round.next_look <= cx.now => self.look(server, cx),
            None if replica.last_change().max(replica.last_saved()) > self.done_up_to => {
                self.round = Some(Round::new(cx.now, replica.last_change()));
            }
            _ => {}
        }
    }

    #[cold]
    fn look<S: Hosted>(&mut self, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        let Some(round) = &mut self.round else { return };
        round.next_look = cx.now + INTERVAL;
        let last_change = server.server().last_change();
        if last_change == round.seen.0 {
            round.forget_delivered(server, cx);
        } else {
            round.seen = (last_change, cx.now);
        }
        // Without a leader, the disk may have the parts of a fetch that will go on.
        if server.leader().is_none() || !server.server().can_erase() {
            return;
        }
        if matches!(round.stage, Stage::Waiting) && round.is_due(server, cx.now) {
            round.forget_delivered(server, cx);
            round.stage = Stage::Due(last_change);
        }
        let last_saved = server.server().last_saved();
        match round.stage {
            Stage::Due(index) | Stage::Saving(index) if index <= last_saved => {
                round.stage = Stage::Saved(cx.now);
            }
            Stage::Due(index) if server.server().can_save(cx.now, &*cx.disk) => {
                server.save(cx);
                round.stage = Stage::Saving(index);
            }
            // The state can't be saved. That may be different after the next change.
            Stage::Saving(index) => return self.end_round(index, server, cx),
            _ => {}
        }
        if let Stage::Saved(at) = round.stage
            && (cx.now >= at + FOLLOWER_TIME || !has_follower_before(server, cx.me, last_saved))
        {
            server.erase(cx);
            self.end_round(last_saved, server, cx);
        }
    }

    fn end_round<S: Hosted>(&mut self, up_to: Index, server: &mut Server<S>, cx: &mut Cx<'_, S>) {
        *self = Self { done_up_to: up_to, round: None };
        // No further step may come, although the state has changed meanwhile.
        self.advance(server, cx);
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.round.as_ref().map(|round| round.next_look)
    }
}

/// Returns whether this server leads, and another one may lack an entry.
fn has_follower_before<S: Hosted>(server: &Server<S>, me: NodeId, index: Index) -> bool {
    let Some(raft) = server.server().raft().view() else { return false };
    let lacks_entry = |other| raft.match_index(other).is_some_and(|matched| matched < index);
    server.server().other_servers(me).into_iter().any(lacks_entry)
}
