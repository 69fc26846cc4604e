//! The trip of a shard to another group and back, with faults at each message or entry of a move.

use super::{Mover, REPLY_MS};
use crate::adversary::load::{Dimension, Kind};
use crate::adversary::step::{Links, Step};
use crate::random::pick;
use harness::run::Testbed;

/// What happens while a message of a move is held back.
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
    pub(super) async fn shard_trip(&mut self) {
        self.move_shard().await;
        // Without this pause, the shard is called back before it has arrived.
        if self.rng.chance(5, 6) {
            self.meanwhile().await;
        }
        self.move_shard().await;
        self.boundary().await;
        self.work().await;
    }

    async fn move_shard(&mut self) {
        // Only a controller can complete a move that another operator has begun.
        let is_stuck = !self.executor.layout.has_controllers && self.is_change_stalled();
        match self.rng.below(4) {
            0 if !is_stuck => self.walk_messages().await,
            1 if !is_stuck => self.walk_entries().await,
            _ => {
                self.change(REPLY_MS).await;
                self.wait(0, 250).await;
            }
        }
    }

    /// Begins a change of the configuration. Returns its operator, some links that it needs, and
    /// about how often these carry messages.
    pub(super) async fn begin_change(&mut self) -> Option<(usize, Links, u64)> {
        let caller = self.change(0).await?;
        let (group, mut others) = (self.group(), self.executor.layout.servers());
        let (layout, id) = (&self.executor.layout, [self.executor.callers[caller].id]);
        let configurations = &layout.configurations.as_ref()?.1;
        Some(match (layout.has_controllers, self.rng.below(6)) {
            (true, 0..3) => (caller, Links::between(&id, configurations), 16),
            (true, _) => (caller, Links::between(&id, &others), 9),
            (false, 0) => (caller, Links::between(&group, configurations), 6),
            (false, 1) => (caller, Links::between(&id, configurations), 8),
            (false, _) => {
                others.retain(|it| !group.contains(it));
                (caller, Links::between(&group, &others), pick(&mut self.rng, &[2, 6]))
            }
        })
    }

    /// Changes the configuration many times, perhaps during a stalled move. Then lets the groups
    /// catch up.
    pub(super) async fn stretch_configurations(&mut self, scale: u64) {
        let client_holds = std::mem::take(&mut self.holds);
        if self.rng.chance(1, 2) {
            self.hold_change().await;
        }
        self.step(Step::Stretch { dimension: Dimension::Configurations, scale }).await;
        self.release_all().await;
        self.holds = client_holds;
        if !self.executor.layout.has_controllers {
            // The groups fall quiet when they have caught up. The count only bounds the wait.
            let servers = self.executor.layout.servers();
            let links = Links::between(&servers, &servers);
            self.step(Step::Catch { links, passing: 10 * scale, quiet_ms: 600 }).await;
        }
    }

    /// Ends a controller for good, after any message of its change.
    pub(super) async fn kill_controller(&mut self) {
        let Some((caller, links, messages)) = self.begin_change().await else { return };
        let passing = self.rng.below(messages);
        self.step(Step::Catch { links, passing, quiet_ms: 300 }).await;
        self.step(Step::Kill(self.executor.callers[caller].id)).await;
    }

    /// Holds back one message of a move after the other, and does the same harm each time.
    async fn walk_messages(&mut self) {
        let Some((caller, links, messages)) = self.begin_change().await else { return };
        let harm = pick(&mut self.rng, &HARMS);
        let loses = harm == Harm::Lose || self.rng.chance(1, 2);
        let mut quiet_ms = 300;
        self.stalled.push(caller);
        for _ in 0..messages.max(8) * 3 / 2 {
            let held = self.executor.late.len();
            self.step(Step::Catch { links: links.clone(), passing: 0, quiet_ms }).await;
            let Some(message) = self.executor.late.get(held) else { break };
            let from = message.sender();
            let senders = self.executor.layout.group_of(from).map(<[_]>::to_vec);
            let is_from_leader = senders.is_some() && self.executor.leads(from);
            let is_retry = quiet_ms == REPLY_MS;
            match (harm, senders) {
                (Harm::Repeat, _) if is_from_leader => self.repeat_since(0).await,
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
                self.step(Step::Release(links.of_sender(from))).await;
            }
        }
        self.stalled.retain(|it| *it != caller);
        self.step(Step::AwaitReply { caller, most_ms: REPLY_MS }).await;
    }

    /// Loses any of the entries that one group proposes during a move.
    async fn walk_entries(&mut self) {
        let servers = self.group();
        let Some(caller) = self.change(0).await else { return };
        for _ in 0..4 {
            let Some((leader, followers)) = self.whole_group(&servers).await else { break };
            let logged = self.executor.log_bytes(leader);
            self.step(Step::AwaitEntry { server: leader, most_ms: 400 }).await;
            if self.executor.log_bytes(leader) == logged {
                break;
            }
            if self.rng.chance(1, 2) {
                self.lose_entry(leader, &followers).await;
                // The entry that is proposed again may pass.
                if self.rng.chance(1, 2) {
                    self.step(Step::AwaitEntry { server: leader, most_ms: 200 }).await;
                }
            }
        }
        self.step(Step::AwaitReply { caller, most_ms: REPLY_MS }).await;
        self.call(Some(Kind::Get), REPLY_MS).await;
    }
}
