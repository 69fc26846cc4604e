//! The moves between clients, operators and groups: they lose, delay and repeat messages.

use super::{Mover, REPLY_MS};
use crate::adversary::executor::{CLIENTS, Executor};
use crate::adversary::load::Kind;
use crate::adversary::step::LinkState::{Cut, Holding, Open};
use crate::adversary::step::{Links, Speed, Step};
use crate::adversary::tap::Sent;
use crate::random::pick;
use harness::run::Testbed;

/// What happens while a message of a change is held back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Harm {
    Repeat,
    Call,
    Restart,
    Lose,
}

const HARMS: [Harm; 6] =
    [Harm::Repeat, Harm::Repeat, Harm::Repeat, Harm::Call, Harm::Restart, Harm::Lose];

impl<C: Testbed> Mover<'_, C> {
    pub(super) async fn lossy(&mut self) {
        self.step(Step::Lossy(true)).await;
        self.meanwhile(2, 3).await;
        self.step(Step::Lossy(false)).await;
    }

    /// Delivers old messages: those that were held back, and copies of those between two parties.
    pub(super) async fn repeat(&mut self) {
        if let Some(links) = self.held.pop() {
            self.step(Step::Release(links)).await;
        }
        let layout = &self.executor.layout;
        let only_moves = !layout.duplicates || layout.has_shards() && self.rng.chance(1, 2);
        self.duplicate(only_moves).await;
    }

    /// Repeats messages that have moved shards, or else those of one party.
    async fn duplicate(&mut self, only_moves: bool) {
        let Executor { tap, layout, callers, .. } = &*self.executor;
        let is_group = |node| tap.party(node) < Some(layout.groups.len());
        let is_operator = |node| callers[CLIENTS..].iter().any(|it| it.id == node);
        let moves_shards = |from, to| is_group(to) && (is_group(from) || is_operator(from));
        let party = match &layout.configurations {
            Some(_) if self.rng.chance(1, 6) => Some(layout.groups.len()),
            _ => tap.party(callers[self.rng.below(3) as usize].id),
        };
        let mut leaders = Vec::new();
        for (_, servers) in &layout.groups {
            leaders.push(self.executor.leader(servers));
        }
        let mut old = Vec::new();
        for &Sent { id, .. } in tap.messages.borrow().iter() {
            let is_chosen = if only_moves {
                moves_shards(id.from, id.to)
            } else {
                tap.party(id.from) == party || tap.party(id.to) == party
            };
            // A follower would only refuse.
            if is_chosen && (!is_group(id.to) || leaders.contains(&Some(id.to))) {
                old.push(id);
            }
        }
        while old.len() > if only_moves { 24 } else { 10 } {
            old.remove(self.rng.below(old.len() as u64) as usize);
        }
        if self.rng.chance(1, 2) {
            self.rng.shuffle(&mut old);
        }
        if !only_moves && self.rng.chance(1, 3) {
            self.call(None, 0).await;
        }
        for id in old {
            self.step(Step::Repeat(id)).await;
        }
        self.wait(20, 40).await;
    }

    /// Loses or delays the requests or the replies of one operation.
    pub(super) async fn stall_client(&mut self) {
        let Some(caller) = self.idle(false) else { return self.wait(100, 500).await };
        let (id, mut servers) = ([self.executor.callers[caller].id], self.all_groups());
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
        self.stall(caller, &all).await;
        if self.rng.chance(1, 2) {
            self.call_by(caller, None, REPLY_MS).await;
        }
    }

    /// Begins a change of the configuration. Returns its operator, some links that it needs, and
    /// about how many messages these carry.
    async fn begin_change(&mut self) -> Option<(usize, Links, u64)> {
        let caller = self.call(Some(Kind::Change), 0).await?;
        let (group, mut others) = (self.group(), self.all_groups());
        let (layout, id) = (&self.executor.layout, [self.executor.callers[caller].id]);
        let configurations = &layout.configurations.as_ref()?.1;
        Some(match (layout.has_controllers, self.rng.below(5)) {
            (true, 0..2) => (caller, Links::between(&id, configurations), 16),
            (true, _) => (caller, Links::between(&id, &others), 9),
            (false, 0) => (caller, Links::between(&group, configurations), 6),
            (false, _) => {
                others.retain(|it| !group.contains(it));
                (caller, Links::between(&group, &others), 8)
            }
        })
    }

    /// Interrupts a change of the configuration after any of its messages.
    pub(super) async fn stall_change(&mut self) {
        let Some((caller, links, messages)) = self.begin_change().await else { return };
        let passing = self.rng.below(messages);
        self.step(Step::Catch { links: links.clone(), passing, quiet_ms: 300 }).await;
        self.held.push(links.clone());
        self.set(&links, Cut).await;
        self.stall(caller, &links).await;
    }

    /// Ends a controller for good, after any message of its change.
    pub(super) async fn kill_controller(&mut self) {
        let Some((caller, links, messages)) = self.begin_change().await else { return };
        let passing = self.rng.below(messages);
        self.step(Step::Catch { links, passing, quiet_ms: 300 }).await;
        self.step(Step::Kill(self.executor.callers[caller].id)).await;
    }

    /// Holds back one message of a change after the other, and does the same harm each time.
    pub(super) async fn walk_change(&mut self) {
        let Some((caller, links, messages)) = self.begin_change().await else { return };
        let harm = pick(&mut self.rng, &HARMS);
        let loses = harm == Harm::Lose || self.rng.chance(1, 2);
        let mut quiet_ms = 300;
        self.stalled.push(caller);
        for _ in 0..messages * 3 / 2 {
            let held = self.executor.late.len();
            self.step(Step::Catch { links: links.clone(), passing: 0, quiet_ms }).await;
            let Some(message) = self.executor.late.get(held) else { break };
            let (from, to) = (message.sender(), message.receiver());
            let groups = &self.executor.layout.groups;
            let senders = groups.iter().find(|it| it.1.contains(&from)).map(|it| it.1.clone());
            let is_from_leader = senders.is_some() && self.executor.leader(&[from]).is_some();
            let is_retry = quiet_ms == REPLY_MS;
            match (harm, senders) {
                (Harm::Repeat, _) if is_from_leader => self.duplicate(true).await,
                (Harm::Call, _) => _ = self.call(None, 0).await,
                (Harm::Restart, Some(servers)) if is_from_leader && self.rng.chance(1, 2) => {
                    self.step(Step::Restart(servers)).await;
                    self.step(Step::Elect(from)).await;
                }
                _ => {}
            }
            if loses && !is_retry && self.rng.chance(1, 2) {
                quiet_ms = REPLY_MS;
            } else {
                quiet_ms = 200;
                self.step(Step::Release(Links::one_way(&[from], &[to]))).await;
            }
        }
        self.stalled.pop();
        self.step(Step::AwaitReply { caller, most_ms: REPLY_MS }).await;
    }

    /// Makes other moves while a caller waits. Then opens its links, and waits for it.
    async fn stall(&mut self, caller: usize, links: &Links) {
        let id = self.executor.callers[caller].id;
        let stops_clock = links.from == [id] && self.rng.chance(3, 4);
        if stops_clock {
            if self.rng.chance(1, 8) {
                // The caller runs out of any attempts, but can still read a configuration.
                let times = if self.executor.layout.has_shards() { 9 } else { 40 };
                self.set(links, Cut).await;
                self.clock(id, Speed::Times(times)).await;
                self.wait(1_000, if times > 9 { 3_000 } else { 7_000 }).await;
            }
            self.clock(id, Speed::Stopped).await;
            self.set(links, Open).await;
        }
        self.stalled.push(caller);
        if self.rng.chance(1, 2) {
            if caller < CLIENTS { self.calls().await } else { self.change().await }
        }
        self.meanwhile(1, 2).await;
        self.stalled.pop();
        if stops_clock {
            self.clock(id, Speed::Normal).await;
        } else {
            self.set(links, Open).await;
        }
        if self.rng.chance(1, 4) {
            self.step(Step::Release(links.clone())).await;
        }
        self.step(Step::AwaitReply { caller, most_ms: 2 * REPLY_MS }).await;
    }
}
