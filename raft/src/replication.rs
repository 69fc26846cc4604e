//! Log replication, the leader's side (lab 2B; sections 5.3 and 5.4.2). The follower's side is in
//! `append`.
//!
//! For each follower the leader keeps a [`Progress`]: `matchIndex`, the index up to which the logs
//! are known to agree, and one of three states, which replace `nextIndex`:
//!
//! | from | event | to |
//! |---|---|---|
//! | Probing | the follower has the entry `prev` | Streaming |
//! | Probing | the follower reports a conflict | Probing further back; Streaming if the logs are known to agree there; Installing if the leader has discarded that part of its log |
//! | Streaming | no reply to an append, nor to its repetition; or the connection broke | Probing from the last entry sent |
//! | Streaming | the leader has discarded the next entries | Installing |
//! | Installing | the follower has the snapshot | Streaming |
//! | Installing | no reply in time, or the connection broke | Probing from the start of the log |
//!
//! - **Probing** searches for the last entry on which the logs agree, with appends (`AppendEntries`
//!   requests) that carry no entries. If the follower has a different entry at the probed index, it
//!   replies with that entry's term, and with the index of its first entry of this term. So each
//!   probe skips a whole term. A new leader first probes the end of its log.
//! - **Streaming** sends entries: at most `Config::max_entries` and `Config::max_append_bytes` in
//!   one append, and at most `Config::max_in_flight` appends without a reply. Commands that are
//!   proposed while the leader waits for a reply share the next append. If there is no reply within
//!   `Config::retry`, the leader sends the entries once more, then probes. Probes are no more
//!   frequent than heartbeats, so a follower that is cut off costs little.
//! - **Installing** waits for the reply to a snapshot. The leader sends its snapshot if it has
//!   discarded the entries that the follower needs. With a `Config::snapshot_tail` above 0, this is
//!   rare.
//!
//! Two timers belong to each follower: the next message is due at `resend`, and the leader stops
//! waiting for a reply at `give_up`. If an append with entries is lost:
//!
//! 1. Until `give_up`, the leader sends only heartbeats. The entries may still be on their way.
//! 2. It then sends the entries again, and notes that in `resent`.
//! 3. If the next `give_up` passes too, it goes back to probing.
//!
//! Large entries and snapshots can be on their way for seconds. Meanwhile, heartbeats tell the
//! follower that the leader is alive. The leader waits longer for the reply, and sends no further
//! entries while more than `IN_FLIGHT_LIMIT` bytes of them are on their way.
//!
//! If a leader has no entries to send, it sends a heartbeat every `Config::heartbeat`: an append
//! without entries at `matchIndex`, which also carries the commit index. The reply to a heartbeat
//! tells the leader nothing new and triggers no further message.

pub(crate) mod progress;
mod proposals;
mod rounds;

use crate::beyond::changes::last_for;
use crate::beyond::transfer::Transfer;
use crate::message::{AppendEntries, AppendEntriesReply, AppendOutcome, Entries, Message};
use crate::node::{Cx, NEVER, Node, Timers};
use crate::read::Reads;
use crate::types::{COMMAND_LIMIT, Config, Index, LogId, Term};
use crate::validation::InvalidMessage;
use labrpc::Instant;
use progress::{Append, Progress, ProgressState, total_bytes};
use proposals::Proposals;
use serde::{Deserialize, Serialize};

/// The state of a leader in its current term.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Leader {
    /// The leader's knowledge about each follower, by slot.
    pub followers: Vec<Progress>,
    pub reads: Reads,
    /// Only a cache: the leader sends the same without it.
    #[serde(skip)]
    proposals: Proposals,
    #[serde(skip)]
    pub transfer: Option<Transfer>,
    /// Until when no transfer may stop the commands again.
    #[serde(skip)]
    pub serves_until: Option<Instant>,
}

impl Leader {
    /// "Upon election: send initial empty `AppendEntries` RPCs (heartbeat) to each server" (figure
    /// 2). What the leader knew about its followers in an earlier term may no longer be true.
    pub(crate) fn new(node: &mut Node, cx: &mut Cx<'_>) -> Self {
        let mut leader = Self {
            followers: vec![Progress::UNKNOWN; node.peers.len()],
            reads: Reads::new(node.peers.len()),
            proposals: Proposals::default(),
            transfer: None,
            serves_until: None,
        };
        node.timers.replied.fill(cx.now);
        node.timers.lags.clear();
        for slot in 0..node.peers.len() {
            if node.configurations.is_member(slot) {
                // "`nextIndex`: initialized to leader last log index + 1" (figure 2).
                leader.probe(node, cx, slot, node.log.last().index);
            } else {
                node.timers.resend[slot] = NEVER;
            }
        }
        leader
    }

    /// "If command received from client: append entry to local log" (figure 2).
    pub(crate) fn on_proposal(
        &mut self,
        node: &mut Node,
        cx: &mut Cx<'_>,
        command: &[u8],
    ) -> LogId {
        let bytes = command.len();
        assert!(
            bytes <= COMMAND_LIMIT,
            "command of {bytes} bytes, but {COMMAND_LIMIT} is the most"
        );
        let id = node.log.push(node.term());
        let record = self.proposals.push(id, command);
        cx.disk.append(id.index.get(), record);
        self.proposals.clear_if_large();
        cx.note("proposed", format_args!("{id}, {bytes} bytes"));
        // A single server is a majority by itself. A real server's earlier entries may also have
        // become durable since a follower acknowledged them: see `Node::last_durable`.
        if node.quorum() == 1 || self.followers.iter().any(|it| it.match_index > node.commit_index)
        {
            self.maybe_commit(node, cx);
        }
        if !node.config.batching {
            self.send_batch(node, cx);
        }
        id
    }

    // ---- sending -----------------------------------------------------------------------------

    /// Returns whether commands or reads wait for the next wake-up: see `Config::batching`.
    pub(crate) fn has_batch(&self, node: &Node) -> bool {
        let has_unsent = |(slot, follower): (_, &Progress)| follower.has_unsent(node, slot);
        // A commit lets entries go to learners.
        (node.config.batching || node.configurations.non_voters > 0)
            && (self.reads.needs_round() || self.followers.iter().enumerate().any(has_unsent))
    }

    /// Returns the commit index and the round that each append carries.
    #[inline]
    fn news(&self, node: &Node) -> (Index, u64) {
        // In the labs, that is `commit_index`.
        (self.announced_commit(node), self.reads.round())
    }

    /// Sends new commands, and starts a round for new reads.
    pub(crate) fn send_batch(&mut self, node: &mut Node, cx: &mut Cx<'_>) {
        for slot in 0..self.followers.len() {
            self.maybe_append(node, cx, slot);
        }
        self.proposals.clear();
        self.maybe_start_round(node, cx);
    }

    /// Sends the entries that the follower lacks, as far as `Config::max_in_flight` allows.
    fn maybe_append(&mut self, node: &mut Node, cx: &mut Cx<'_>, slot: usize) {
        while self.followers[slot].has_unsent(node, slot) {
            let news = self.news(node);
            let Progress { match_index, state } = &mut self.followers[slot];
            let ProgressState::Streaming { in_flight, .. } = state else { return };
            let prev = in_flight.back().map_or(*match_index, |append| append.last);
            let Some(prev) = node.log.id_at(prev) else {
                // The next entries are no longer in the log.
                return self.install(node, cx, slot);
            };
            let entries = next_entries(node, cx, slot, prev.index, &self.proposals);
            in_flight.push_back(send_append(node, cx, slot, prev, entries, news));
            node.await_reply(cx, slot, node.config.retry, total_bytes(in_flight));
        }
    }

    /// Asks whether the logs agree up to `prev`, or up to the earliest known entry if the leader
    /// has discarded `prev`.
    pub(crate) fn probe(&mut self, node: &mut Node, cx: &mut Cx<'_>, slot: usize, prev: Index) {
        let prev = node.log.id_at(prev).unwrap_or_else(|| node.log.earliest());
        send_append(node, cx, slot, prev, Entries::default(), self.news(node));
        self.followers[slot].state = ProgressState::Probing { prev: prev.index };
    }

    fn install(&mut self, node: &mut Node, cx: &mut Cx<'_>, slot: usize) {
        node.send_snapshot(cx, slot);
        self.followers[slot].state = ProgressState::Installing;
    }

    /// Sends an append without entries, which also carries the current round of `read`. It replaces
    /// the next heartbeat or probe, but doesn't delay the retry of entries or of a snapshot.
    pub(crate) fn send_heartbeat(&mut self, node: &mut Node, cx: &mut Cx<'_>, slot: usize) {
        let follower = &self.followers[slot];
        match follower.state {
            ProgressState::Probing { prev } => return self.probe(node, cx, slot, prev),
            ProgressState::Outside => return,
            _ => {}
        }
        let is_idle = follower.is_idle();
        let prev = node.log.id_at(follower.match_index).unwrap_or_else(|| node.log.earliest());
        send_append(node, cx, slot, prev, Entries::default(), self.news(node));
        if !is_idle {
            let Timers { resend, give_up, .. } = &mut node.timers;
            resend[slot] = resend[slot].min(give_up[slot]);
        }
    }

    pub(crate) fn match_index(&self, slot: usize) -> Option<Index> {
        self.followers.get(slot).map(|follower| follower.match_index)
    }

    /// Returns whether a follower hasn't acknowledged this entry. A removed server keeps its slot,
    /// but doesn't count. Only real servers ask.
    pub(crate) fn has_follower_before(&self, index: Index) -> bool {
        self.followers.iter().any(|it| it.state != ProgressState::Outside && it.match_index < index)
    }

    /// Sends an append without entries behind those that are on their way. It changes no timer.
    /// Only real servers do that: in the labs, the next append has the commit index.
    pub(crate) fn announce_commit(&self, node: &mut Node, cx: &mut Cx<'_>) {
        for (slot, follower) in self.followers.iter().enumerate() {
            let ProgressState::Streaming { in_flight, .. } = &follower.state else { continue };
            let sent = in_flight.back().map_or(follower.match_index, |append| append.last);
            let Some(prev) = node.log.id_at(sent) else { continue };
            let resend = node.timers.resend[slot];
            send_append(node, cx, slot, prev, Entries::default(), self.news(node));
            node.timers.resend[slot] = resend;
        }
    }

    /// Sends new commands, a round for new reads, and the heartbeats that are due. Resends messages
    /// that got no reply.
    pub(crate) fn on_wakeup(&mut self, node: &mut Node, cx: &mut Cx<'_>) {
        self.maybe_give_up_transfer(node, cx);
        self.send_batch(node, cx);
        self.maybe_resend_heartbeat(node, cx);
        for slot in 0..self.followers.len() {
            if node.timers.resend[slot] <= cx.now {
                self.resend(node, cx, slot);
            }
        }
    }

    fn resend(&mut self, node: &mut Node, cx: &mut Cx<'_>, slot: usize) {
        if node.timers.give_up[slot] > cx.now {
            // Entries or a snapshot may still be on their way.
            return self.send_heartbeat(node, cx, slot);
        }
        let Progress { match_index, state } = &mut self.followers[slot];
        let match_index = *match_index;
        match state {
            &mut ProgressState::Probing { prev } => self.probe(node, cx, slot, prev),
            ProgressState::Outside => {}
            ProgressState::Installing => self.probe(node, cx, slot, match_index),
            ProgressState::Streaming { in_flight, resent } => match in_flight.back() {
                None => {
                    let prev =
                        node.log.id_at(match_index).expect("an idle follower has all entries");
                    send_append(node, cx, slot, prev, Entries::default(), self.news(node));
                }
                Some(_) if !*resent => {
                    cx.note("resent entries", format_args!("to {}", node.peers[slot]));
                    in_flight.clear();
                    *resent = true;
                    self.maybe_append(node, cx, slot);
                }
                Some(&Append { last, .. }) => {
                    // Perhaps the entries arrived and only the replies were lost, so ask before
                    // sending them again.
                    cx.note("fell back to probing", format_args!("{}", node.peers[slot]));
                    self.probe(node, cx, slot, last);
                }
            },
        }
    }

    /// Handles a broken connection. If the leader was waiting for the reply to something large, it
    /// soon asks the follower what has arrived.
    pub(crate) fn on_lost(&mut self, node: &mut Node, cx: &mut Cx<'_>, slot: usize) {
        if node.timers.give_up[slot] > cx.now + node.config.heartbeat {
            node.timers.give_up[slot] = cx.now;
            if let ProgressState::Streaming { resent, .. } = &mut self.followers[slot].state {
                *resent = true;
            }
        }
    }

    // ---- replies -----------------------------------------------------------------------------

    /// Handles a reply of the current term to an append.
    pub(crate) fn on_append_reply(
        &mut self,
        node: &mut Node,
        cx: &mut Cx<'_>,
        slot: usize,
        reply: &AppendEntriesReply,
    ) -> Result<(), InvalidMessage> {
        // A stale reply answers an append that this server sent as leader of an earlier term. The
        // round in the reply belongs to that term too, so it doesn't count.
        let is_stale = reply.outcome == AppendOutcome::Stale;
        let counts_for_round = !is_stale && self.reads.is_current(reply.round)?;
        match reply.outcome {
            AppendOutcome::Matched(index) => {
                self.on_matched(node, cx, slot, index)?;
                node.acknowledged.add(slot, index.min(node.commit_index));
            }
            AppendOutcome::Conflict { term, first } => {
                if term.is_none() {
                    node.acknowledged.check(slot, first);
                }
                self.on_conflict(node, cx, slot, reply.prev, term, first);
            }
            AppendOutcome::Stale => {
                cx.note("reply to an earlier term", format_args!("from {}", node.peers[slot]));
            }
        }
        if counts_for_round {
            self.reads.on_reply(slot, reply.round);
            self.reads.maybe_confirm(node);
            self.maybe_start_round(node, cx);
        }
        self.advance_transfer(node, cx, slot);
        Ok(())
    }

    /// "If successful: update nextIndex and matchIndex for follower" (figure 2). A reply that
    /// arrives after a newer one changes nothing.
    pub(crate) fn on_matched(
        &mut self,
        node: &mut Node,
        cx: &mut Cx<'_>,
        slot: usize,
        index: Index,
    ) -> Result<(), InvalidMessage> {
        if index > node.log.last().index {
            return Err(InvalidMessage::ImpossibleReply);
        }
        node.measure_lag(slot, index, cx.now);
        let follower = &mut self.followers[slot];
        match &mut follower.state {
            ProgressState::Outside => return Ok(()),
            ProgressState::Probing { .. } | ProgressState::Installing => {
                follower.start_streaming(index);
            }
            ProgressState::Streaming { in_flight, resent } => {
                while in_flight.front().is_some_and(|append| append.last <= index) {
                    in_flight.pop_front();
                    *resent = false;
                }
                if index <= follower.match_index {
                    if index < follower.match_index {
                        cx.note("outdated append reply", format_args!("from {}", node.peers[slot]));
                    }
                    return Ok(());
                }
                follower.match_index = index;
            }
        }
        if index > node.commit_index {
            self.maybe_commit(node, cx);
        }
        if self.followers[slot].is_idle() {
            node.timers.resend[slot] = cx.now + node.config.heartbeat;
        }
        self.maybe_append(node, cx, slot);
        Ok(())
    }

    /// "If `AppendEntries` fails because of log inconsistency: decrement nextIndex and retry"
    /// (figure 2), but by a whole term at a time (end of section 5.3).
    fn on_conflict(
        &mut self,
        node: &mut Node,
        cx: &mut Cx<'_>,
        slot: usize,
        prev: Index,
        term: Option<Term>,
        first: Index,
    ) {
        let follower = &mut self.followers[slot];
        let match_index = follower.match_index;
        // Only the reply to the latest probe counts. A conflict at or below `match_index` is the
        // reply to an old probe: by now the logs agree there.
        if follower.state != (ProgressState::Probing { prev }) || prev <= match_index {
            return;
        }
        // If the leader also has entries of the conflicting term, the logs may agree up to the
        // leader's last entry of that term. Otherwise they can't agree anywhere in that term.
        let ours = term.and_then(|term| node.log.last_of_term(term)).filter(|&last| last < prev);
        let next = ours.unwrap_or_else(|| first.prev()).max(match_index);
        assert!(next < prev, "backing up from {prev} must not lead to {next}");
        let why = match (term, ours) {
            (None, _) => "backed up to a shorter log",
            (Some(_), None) => "backed up past an unknown term",
            (Some(_), Some(_)) => "backed up into a shared term",
        };
        cx.note(why, format_args!("from {prev} to {next}, for {}", node.peers[slot]));
        if node.log.id_at(next).is_none() {
            self.install(node, cx, slot);
        } else if next == match_index {
            // The logs are known to agree up to `match_index`, so no other probe is needed.
            follower.start_streaming(match_index);
            self.maybe_append(node, cx, slot);
        } else {
            self.probe(node, cx, slot, next);
        }
    }

    /// "If there exists an N such that N > `commitIndex`, a majority of `matchIndex[i]` ≥ N, and
    /// `log[N].term` == `currentTerm`: set `commitIndex` = N" (figure 2). Without the last
    /// condition an entry of an earlier term could be committed and then overwritten (section
    /// 5.4.2, figure 8).
    pub(crate) fn maybe_commit(&mut self, node: &mut Node, cx: &mut Cx<'_>) {
        let own = node.last_durable(cx.disk);
        let matches = || self.followers.iter().map(|f| f.match_index).chain([own]);
        let on_majority = |n: &Index| {
            let followers = node.count_voters(|slot| self.followers[slot].match_index >= *n);
            followers + usize::from(own >= *n) >= node.quorum()
        };
        let uncommitted = matches().filter(|index| *index > node.commit_index);
        let Some(by_majority) = uncommitted.filter(on_majority).max() else { return };
        if node.log.term_at(by_majority) == Some(node.term()) {
            if own < by_majority {
                cx.note("committed without own disk", format_args!("which has up to {own}"));
            }
            node.commit_up_to(cx, by_majority);
            self.reads.on_commit(node);
        } else {
            cx.note(
                "cannot commit yet",
                format_args!("entry {by_majority} is from an earlier term"),
            );
        }
    }

    pub(crate) fn check(&self, node: &Node) {
        let last = node.log.last().index;
        for (peer, follower) in node.peers.iter().zip(&self.followers) {
            let Progress { match_index, state } = follower;
            assert!(*match_index <= last, "matchIndex of {peer}: {match_index} > {last}");
            if let ProgressState::Streaming { in_flight, .. } = state {
                assert!(in_flight.len() <= node.config.max_in_flight, "{peer}: {in_flight:?}");
            }
        }
        self.reads.check(node);
    }
}

/// Returns the entries after `prev` for one append: at most `Config::max_entries`, and fewer if
/// they exceed `Config::max_append_bytes`.
fn next_entries(node: &Node, cx: &Cx<'_>, slot: usize, prev: Index, cache: &Proposals) -> Entries {
    let Config { max_entries, max_append_bytes, .. } = node.config;
    // In the labs, `last_for` is the last index of the log.
    let last = last_for(node, slot).min(Index::new(prev.get() + max_entries as u64));
    if cache.are_exactly(prev, last) && cache.entries.size_with(&[]) <= max_append_bytes {
        return cache.entries.clone();
    }
    let mut entries = Entries::default();
    for index in Index::span(prev.next(), last) {
        let record = cx.disk.record(index.get());
        if entries.is_empty() {
            let expected = (record.len() + 2) * (last.get() - prev.get()) as usize;
            entries.reserve(expected.min(max_append_bytes));
        } else if entries.size_with(record) > max_append_bytes {
            break;
        }
        entries.push_record(record);
    }
    entries
}

/// Sends the entries that follow `prev`. The next heartbeat or probe is due after the usual
/// interval. If there are entries, the caller changes that.
fn send_append(
    node: &mut Node,
    cx: &mut Cx<'_>,
    slot: usize,
    prev: LogId,
    entries: Entries,
    (commit, round): (Index, u64),
) -> Append {
    node.timers.resend[slot] = cx.now + node.config.heartbeat;
    let last = Index::new(prev.index.get() + entries.len() as u64);
    let bytes = entries.size_with(&[]);
    let request = AppendEntries { term: node.term(), prev, entries, commit, round };
    cx.send(node.peers[slot], Message::AppendEntries(request));
    Append { last, bytes }
}
