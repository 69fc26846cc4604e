//! Puts operations into the log: at once, when their level is ready, or piece by piece.

use super::requests::Entrance;
use super::{Cx, Server};
use crate::long_entries::Cutter;
use crate::mark::Mark;
use crate::message::CommandRef;
use crate::requests::{Kept, Proposal, Stage};
use crate::waiting::{WaitingClient, WaitsFor};
use crate::{Answer, Hosted, Reads, Request, window};
use labrpc::Instant;
use raft::beyond::Extensions;
use raft::{Index, LogId, NotLeader};
use std::time::Duration;

/// How long effects wait until the servers are ready for their level. All writes wait meanwhile. A
/// server that has just died holds up a level for 3.5 seconds.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(5);

impl<S: Hosted, R: Extensions> Server<S, R> {
    // ---- one entry ---------------------------------------------------------------------------

    /// Proposes an operation on behalf of the service itself, not of a client. The operation has no
    /// session, so it must be safe to apply twice.
    ///
    /// # Errors
    /// If this server is not the leader, is loading a snapshot, or [has
    /// stopped](Server::has_stopped).
    pub fn propose_internal(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        mut op: S::Op,
    ) -> Result<LogId, NotLeader> {
        if self.has_stopped() || self.parts.is_loading() {
            return Err(NotLeader { leader: None });
        }
        self.stamp(cx.now, &mut op);
        let id = self.propose(cx, &CommandRef::Internal(&op));
        self.after_raft(cx);
        id
    }

    /// Lets the service add this leader's clock reading to an operation; see [`Hosted::stamp`].
    pub(super) fn stamp(&self, now: Instant, op: &mut S::Op) {
        if let Some(stamp) = self.present_stamp(now) {
            self.service.stamp(op, stamp);
        }
    }

    /// Proposes a command. If it is too long for Raft, or for a full disk, refuses it as if this
    /// server didn't lead.
    pub(super) fn propose(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        command: &CommandRef<'_, S::Op>,
    ) -> Result<LogId, NotLeader> {
        let level = match command {
            CommandRef::NoOp | CommandRef::Piece(_) => 0,
            CommandRef::Client(request) => S::needs(&request.op),
            CommandRef::Internal(op) => S::needs(op),
        };
        if self.is_transferring(cx.now) || !self.may_propose(cx, level) {
            return Err(NotLeader { leader: None });
        }
        self.propose_entry(cx, command, level)
    }

    #[inline]
    fn propose_entry(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        command: &CommandRef<'_, S::Op>,
        level: u16,
    ) -> Result<LogId, NotLeader> {
        self.command_buffer.clear();
        Mark::ENTRY.write(level, &mut self.command_buffer);
        labgob::encode_into(command, &mut self.command_buffer);
        let bytes = self.command_buffer.len();
        if bytes > raft::COMMAND_LIMIT {
            self.refused += 1;
            cx.note("refused", format_args!("a command of {bytes} bytes: it is too long"));
            return Err(NotLeader { leader: None });
        }
        // A new leader's first entry needs hardly any space.
        if bytes > cx.disk.space() && !matches!(command, CommandRef::NoOp) {
            cx.note("no space on the disk", format_args!("for a command of {bytes} bytes"));
            return Err(NotLeader { leader: None });
        }
        let id = self.raft.propose(&mut cx.nested(&mut self.outbox), &self.command_buffer)?;
        self.unapplied.bytes += bytes;
        if level > 0 {
            self.expect_ticks(id.index);
        }
        Ok(id)
    }

    // ---- requests ----------------------------------------------------------------------------

    /// Proposes a request, and returns its entry. Returns `None` if it is declined, or has become
    /// a [`Proposal`] with this `refusal`.
    pub(super) fn propose_kept(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        kept: Kept<S::Op>,
        refusal: Option<S::Reply>,
    ) -> Option<Index> {
        assert!(!self.requests.has_proposal(), "{:?} overtakes a proposal", kept.request.client);
        let earlier = if self.unapplied.bytes > 0 { self.unapplied.growth } else { 0 };
        let growth = self.service.growth(&kept.request.op);
        self.unapplied.growth = earlier.saturating_add(growth);
        let is_large = S::may_span_entries(&kept.request.op);
        if is_large && let Some(cutter) = self.cut_if_long(cx, &kept.request) {
            let (kept, _) = kept.with_op(());
            self.requests.set_proposal(Proposal { kept, stage: Stage::Pieces(cutter), refusal });
            return None;
        }
        match self.propose(cx, &CommandRef::Client(&kept.request)) {
            Ok(id) => {
                if is_large {
                    self.unapplied.last_large = id.index;
                }
                self.wait_for_entry(&kept, id);
                Some(id.index)
            }
            Err(why) => {
                self.decline(cx, &kept, why);
                None
            }
        }
    }

    #[inline]
    fn wait_for_entry<O>(&mut self, kept: &Kept<O>, id: LogId) {
        let Kept { node, request: Request { client, seq, .. }, .. } = *kept;
        let waiting = WaitingClient { node, client, seq, read: None };
        self.requests.at_raft.add(WaitsFor::Entry(id), waiting);
    }

    /// Proposes the effects of a write, and returns whether they are in the log. They wait if their
    /// level isn't ready: only the execution shows which level a script needs, and running it again
    /// could take seconds.
    pub(super) fn propose_effects(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        write: Kept<S::Op>,
        refusal: Option<S::Reply>,
    ) -> bool {
        if !self.may_propose(cx, S::needs(&write.request.op)) {
            let (kept, effects) = write.with_op(());
            let stage = Stage::Level { effects, deadline: cx.now + LEVEL_TIMEOUT };
            self.requests.set_proposal(Proposal { kept, stage, refusal });
            return false;
        }
        let Some(index) = self.propose_kept(cx, write, refusal) else { return false };
        self.executions.on_proposed(index);
        true
    }

    /// Refuses a write, and those of its copies that are on their way.
    pub(super) fn refuse_after_run<O>(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        write: &Kept<O>,
        why: S::Reply,
    ) {
        self.requests.on_answered(write, Some(&why), cx.now);
        Self::answer(cx, write, Answer::Refused(why));
    }

    /// Goes on with the proposal, or with the held requests. Returns whether that has changed the
    /// log or these requests.
    #[inline]
    pub(super) fn advance_writes(&mut self, cx: &mut Cx<'_, S, R>) -> bool {
        if self.requests.has_proposal() {
            return self.is_still_leader() && self.advance_proposal(cx);
        }
        let may_release = self.requests.has_held() && !self.must_hold() && self.is_still_leader();
        if may_release {
            self.release_held(cx, self.window());
        }
        may_release
    }

    /// Returns false if Raft has left the term to which the kept requests belong.
    /// `update_leadership` cancels them in the same step.
    pub(super) fn is_still_leader(&self) -> bool {
        let status = self.raft.status();
        status.is_leader && self.leading_term == Some(status.term)
    }

    #[cold]
    fn advance_proposal(&mut self, cx: &mut Cx<'_, S, R>) -> bool {
        let log_end = self.raft.status().last;
        let Proposal { kept, stage, refusal } = self.requests.take_proposal().expect("it is there");
        match stage {
            Stage::Pieces(cutter) => self.propose_pieces(cx, kept, cutter, refusal),
            Stage::Level { effects, .. } if self.may_propose(cx, S::needs(&effects)) => {
                self.propose_effects(cx, kept.with_op(effects).0, refusal);
                self.pass_barrier(cx);
                return true;
            }
            Stage::Level { deadline, .. } if cx.now >= deadline => {
                // Two servers that fail one after the other use up the time, although no server
                // lacks the level. Clients must not be told that their values are too large.
                if !self.room.voters(self.leading_since, cx.now).has_recent_failure() {
                    self.executions.on_level_failed(cx.now);
                }
                self.decline(cx, &kept, NotLeader { leader: None });
            }
            Stage::Level { .. } => {
                // Gateways wait for a level only until it has failed once.
                if !self.executions.has_level_failed(cx.now) {
                    self.announce_progress(cx);
                }
                self.requests.set_proposal(Proposal { kept, stage, refusal });
            }
        }
        let has_ended = !self.requests.has_proposal();
        self.pass_barrier(cx);
        has_ended || self.raft.status().last != log_end
    }

    // ---- pieces ------------------------------------------------------------------------------

    /// Returns `None` if one entry can take the request, or if it can't be proposed.
    #[cold]
    fn cut_if_long(&mut self, cx: &mut Cx<'_, S, R>, request: &Request<S::Op>) -> Option<Cutter> {
        let (piece_bytes, level) = (self.service.piece_bytes()?, S::needs(&request.op));
        if !self.is_still_leader() || !self.may_propose(cx, level) {
            return None;
        }
        let whole = labgob::encode(&CommandRef::Client(request));
        (whole.len() > piece_bytes).then(|| Cutter::new(whole, piece_bytes, level))
    }

    /// Fills the window with pieces. If some are left, the request stays a proposal.
    fn propose_pieces(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        kept: Kept<()>,
        mut cutter: Cutter,
        refusal: Option<S::Reply>,
    ) {
        // What the service doesn't refuse on full disks may take half of their reserve.
        let windows = if refusal.is_some() { 1 } else { 2 };
        let may_fit = cutter.total() <= windows * self.window() || self.has_room_for(cx, &cutter);
        while !self.is_window_full() && !self.is_transferring(cx.now) {
            if !may_fit {
                return self.abandon(cx, &kept, &cutter, refusal);
            }
            let piece = CommandRef::Piece(cutter.piece_after(self.raft.status().last.index));
            let Ok(id) = self.propose_entry(cx, &piece, cutter.level) else {
                return self.abandon(cx, &kept, &cutter, refusal);
            };
            if cutter.on_proposed(id.index) {
                self.unapplied.last_large = id.index;
                self.executions.on_proposed(id.index);
                return self.wait_for_entry(&kept, id);
            }
        }
        self.requests.set_proposal(Proposal { kept, stage: Stage::Pieces(cutter), refusal });
    }

    /// Returns whether this leader and a majority have room for further pieces. A server that
    /// doesn't store them has none, whatever it says. Otherwise:
    ///
    /// 1. The disk of follower A is nearly full. Another disk, perhaps the leader's, hangs.
    /// 2. The pieces are committed with A, until they have taken its whole reserve.
    /// 3. No later entry can be committed, not even a deletion.
    fn has_room_for(&self, cx: &Cx<'_, S, R>, cutter: &Cutter) -> bool {
        let is_too_long = !cutter.has_begun() && cutter.total() as u64 > self.max_command(cx.now);
        if is_too_long || !cx.disk.has_room() {
            return false;
        }
        let is_recent = |stored| cutter.bytes_after(stored) < 2 * self.window();
        let durable = cx.disk.durable_end().map(|end| Index::new(end.saturating_sub(1)));
        let has_own_room = durable.is_none_or(is_recent);
        let keeps_up = |follower| {
            let matched = self.raft.view().and_then(|raft| raft.match_index(follower));
            matched.is_none_or(is_recent)
        };
        !self.config.shares_room || self.room.majority_can_store(cx.now, has_own_room, keeps_up)
    }

    /// Gives up a long operation for lack of room. Its last piece is in no log, so it has no effect.
    fn abandon(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        kept: &Kept<()>,
        cutter: &Cutter,
        refusal: Option<S::Reply>,
    ) {
        if cutter.has_begun() {
            cx.note("abandons pieces", format_args!("of a command of {} bytes", cutter.total()));
            // A log that ends with a piece is never wholly applied, so no write would run again.
            let ended = self.propose_entry(cx, &CommandRef::NoOp, 0);
            assert!(ended.is_ok(), "a leader's Raft has refused a no-op");
        }
        match refusal {
            Some(why) => self.refuse_after_run(cx, kept, why),
            None => self.decline(cx, kept, NotLeader { leader: None }),
        }
    }

    // ---- held requests -----------------------------------------------------------------------

    #[inline]
    pub(super) fn window(&self) -> usize {
        let piece_bytes = self.service.piece_bytes();
        piece_bytes.map_or(usize::MAX, |bytes| window::size(self.config.max_raft_state, bytes))
    }

    #[inline]
    pub(super) fn is_window_full(&self) -> bool {
        self.unapplied.bytes >= self.window()
    }

    /// Returns whether a new request must stay out of the log.
    #[inline]
    pub(super) fn must_hold(&self) -> bool {
        self.requests.has_barrier()
            || self.is_window_full()
            || self.roll_call.holds_requests()
            || self.ticks.wait.holds_requests()
            || self.may_be_filling()
    }

    /// Returns whether the unapplied entries may take the state to its limit. Only the state after
    /// them can tell whether to refuse the next write. Otherwise:
    ///
    /// 1. The state is empty, and has a limit of 4 MB.
    /// 2. Sixty writes of 500 kB arrive before the first one is applied.
    /// 3. Each finds the state empty, and is accepted.
    #[inline]
    fn may_be_filling(&self) -> bool {
        self.unapplied.bytes > 0 && self.service.would_fill(self.unapplied.growth)
    }

    /// Lets a window of held requests follow the effects of an execution, even if more writes wait.
    /// Otherwise a steady stream of such writes would keep out all other operations.
    pub(super) fn pass_barrier(&mut self, cx: &mut Cx<'_, S, R>) {
        if !self.requests.has_proposal() {
            self.tick_if_overdue(cx);
            self.release_held(cx, self.unapplied.bytes.saturating_add(self.window()));
        }
    }

    /// Starts held requests, until this many bytes are unapplied.
    pub(super) fn release_held(&mut self, cx: &mut Cx<'_, S, R>, limit: usize) {
        if self.requests.has_held() && self.requests.has_old(cx.now) {
            self.announce_progress(cx);
        }
        while self.unapplied.bytes < limit
            && !self.requests.has_proposal()
            && !self.roll_call.holds_requests()
            && !self.ticks.wait.holds_requests()
            && let Some(kept) = self.requests.take_held()
        {
            if self.config.reads == Reads::Index && S::is_read(&kept.request.op) {
                self.read_after_tick(cx, kept);
            } else {
                self.take_request(cx, kept, Entrance::WasHeld);
            }
            // The first request always starts, or executions near the limit could keep all out.
            if self.may_be_filling() {
                break;
            }
        }
    }
}
