//! What is pending during a trip: requests, replies, and copies of old messages.

use super::{Mover, REPLY_MS};
use crate::adversary::executor::{CLIENTS, Executor};
use crate::adversary::step::LinkState::{Cut, Holding, Open};
use crate::adversary::step::{Links, Speed, Step};
use crate::adversary::tap::{MessageId, Sent};
use crate::random::pick;
use harness::run::Testbed;
use labrpc::Rng;
use std::collections::BTreeSet;

/// How many messages of moves, and how many others, the network repeats at a boundary.
const MAX_REPEATED: usize = 12;

/// Messages that are held back, and the caller that may wait for them.
pub(super) struct Hold {
    links: Links,
    caller: Option<usize>,
}

impl<C: Testbed> Mover<'_, C> {
    /// Loses or delays the requests or the replies of one operation.
    pub(super) async fn hold_client(&mut self) {
        let Some(caller) = self.idle(false) else { return };
        let (id, mut servers) =
            ([self.executor.callers[caller].id], self.executor.layout.servers());
        if self.rng.chance(1, 2) {
            // The first attempt of the next call goes to the leader.
            self.call_by(caller, None, REPLY_MS).await;
        }
        let all = Links::between(&id, &servers);
        let group = self.group();
        let first = if self.rng.chance(2, 3) {
            // Followers can still send the client on.
            servers.retain(|it| !group.contains(it));
            servers.extend(self.executor.leader(&group));
            Links::one_way(&servers, &id)
        } else {
            Links::one_way(&id, &servers)
        };
        let state = pick(&mut self.rng, &[Cut, Holding, Holding]);
        self.set(&first, state).await;
        self.call_by(caller, None, 70).await;
        if state == Holding && self.rng.chance(1, 4) {
            // The client tries again, and goes on to other operations.
            self.set(&first, Open).await;
            self.step(Step::AwaitReply { caller, most_ms: REPLY_MS }).await;
            self.holds.push(Hold { links: all, caller: None });
        } else {
            self.stall(caller, all).await;
        }
    }

    /// Interrupts a change of the configuration before any of its messages.
    pub(super) async fn hold_change(&mut self) {
        let Some((caller, links, messages)) = self.begin_change().await else { return };
        let passing = self.rng.below(messages);
        self.step(Step::Catch { links: links.clone(), passing, quiet_ms: 300 }).await;
        self.set(&links, Holding).await;
        self.stall(caller, links).await;
        // Both groups learn of the change.
        self.wait(0, 200).await;
    }

    /// Keeps a caller waiting: its links stay as they are, or its clock stops.
    async fn stall(&mut self, caller: usize, links: Links) {
        let id = self.executor.callers[caller].id;
        if links.from == [id] && self.rng.chance(3, 4) {
            if self.rng.chance(1, 10) {
                // The caller runs out of any attempts, but can still read a configuration.
                let times = if self.executor.layout.has_shards() { 9 } else { 40 };
                self.set(&links, Cut).await;
                self.clock(id, Speed::Times(times)).await;
                self.wait(1_000, if times > 9 { 3_000 } else { 7_000 }).await;
            }
            self.clock(id, Speed::Stopped).await;
            self.set(&links, Open).await;
        }
        self.stalled.push(caller);
        self.holds.push(Hold { links, caller: Some(caller) });
    }

    /// May release what is pending, and may repeat old messages.
    pub(super) async fn boundary(&mut self) {
        for hold in std::mem::take(&mut self.holds) {
            if self.rng.chance(1, 3) {
                self.release(hold).await;
                continue;
            }
            // One group may get only some of the shards that another sends at once.
            if self.has_late_messages && hold.links.from.len() > 1 && self.rng.chance(1, 3) {
                self.step(Step::Trickle(hold.links.clone())).await;
                self.wait(20, 40).await;
            }
            self.holds.push(hold);
        }
        if self.rng.chance(1, 2) {
            self.repeat().await;
        }
    }

    pub(super) async fn release_all(&mut self) {
        while let Some(hold) = self.holds.pop() {
            self.release(hold).await;
        }
    }

    async fn release(&mut self, Hold { links, caller }: Hold) {
        if let Some(caller) = caller {
            self.stalled.retain(|it| *it != caller);
            self.clock(self.executor.callers[caller].id, Speed::Normal).await;
            self.set(&links, Open).await;
        }
        if self.has_late_messages && self.rng.chance(5, 6) {
            self.step(Step::Release(links)).await;
            self.wait(20, 40).await;
        }
    }

    /// Releases all that is still pending, and waits for all callers.
    pub(super) async fn end_round(&mut self) {
        self.release_all().await;
        self.await_callers().await;
        if self.rng.chance(1, 3) {
            self.work().await;
        }
        self.repeat().await;
        self.read().await;
        self.await_callers().await;
    }

    async fn await_callers(&mut self) {
        for caller in 0..self.executor.callers.len() {
            if !self.executor.is_idle(caller) {
                self.step(Step::AwaitReply { caller, most_ms: 4 * REPLY_MS }).await;
            }
        }
    }

    /// Repeats some messages of this round, of the last two, or of the whole run.
    pub(super) async fn repeat(&mut self) {
        if self.has_late_messages {
            let start = pick(&mut self.rng, &[self.round_start, self.previous_start, 0]);
            self.repeat_since(start).await;
        }
    }

    /// Repeats some of the messages from this position of the tap on.
    pub(super) async fn repeat_since(&mut self, start: usize) {
        let mut old = self.old_messages(start);
        if self.rng.chance(1, 2) {
            self.rng.shuffle(&mut old);
        }
        for &id in &old {
            self.step(Step::Repeat(id)).await;
        }
        if !old.is_empty() {
            self.wait(20, 40).await;
        }
    }

    fn old_messages(&mut self, start: usize) -> Vec<MessageId> {
        let (with_followers, with_master) = (self.rng.chance(1, 4), self.rng.chance(1, 6));
        let Executor { tap, layout, callers, .. } = &*self.executor;
        let (mut of_moves, mut others) = (Vec::new(), Vec::new());
        let messages = tap.messages.borrow();
        for sent in &messages[start..] {
            let id = sent.id;
            let caller = callers.iter().position(|it| it.id == id.from || it.id == id.to);
            let is_to_group = layout.group_of(id.to).is_some();
            let is_from_group = layout.group_of(id.from).is_some();
            // An idle caller would only drop the message, and a follower most often refuse it.
            let is_heard = match caller {
                Some(caller) if callers[caller].id == id.to => !self.executor.is_idle(caller),
                _ => with_followers || self.executor.leads(id.to),
            };
            if !is_heard {
                continue;
            }
            if is_to_group && (is_from_group || caller >= Some(CLIENTS)) {
                of_moves.push(sent);
            } else if layout.duplicates {
                let is_of_client = caller.is_some() && (is_to_group || is_from_group);
                if is_of_client || with_master {
                    others.push(sent);
                }
            }
        }
        let mut old = sample(&mut self.rng, of_moves);
        old.append(&mut sample(&mut self.rng, others));
        old
    }
}

/// Chooses messages that differ from each other, and returns them in the order of their sending.
fn sample(rng: &mut Rng, mut messages: Vec<&Sent>) -> Vec<MessageId> {
    rng.shuffle(&mut messages);
    let (mut chosen, mut seen) = (Vec::new(), BTreeSet::new());
    for sent in messages {
        if chosen.len() < MAX_REPEATED && seen.insert((sent.id.to, sent.message.encoded())) {
            chosen.push(sent);
        }
    }
    chosen.sort_by_key(|sent| sent.at);
    chosen.iter().map(|sent| sent.id).collect()
}
