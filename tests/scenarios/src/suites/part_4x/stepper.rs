//! Takes a shard through its moves phase by phase, while clients write to it.
//!
//! A *phase* ends when a message from another group makes a leader's log grow, whether the design
//! pushes or pulls. Each wait has a limit, after which the move goes on by itself. So a design with
//! more messages or entries takes no longer. One that proposes only when a timer fires has a single
//! phase, and meets fewer faults.

use super::random_faults::start_groups;
use super::snapshots::shard;
use crate::courier::Courier;
use crate::suites::generic::token;
use harness::property::NoProgress;
use harness::run::Testbed;
use harness::shard_cluster::{Admin, ShardCluster, ShardLab};
use harness::{Failure, Outcome, fail};
use labrpc::{HeldMessage, NodeId};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// The keys of the shard that moves begin with this one.
pub(crate) const KEY: &str = "0";

/// How often the script carries messages.
pub(crate) const CARRY_MS: u64 = 15;

/// Enough to try each server of a group with the longest timeout that the chapter allows.
pub(crate) const PHASE_MS: u64 = 1_800;

/// Enough for a group to learn of a configuration and to apply it.
const POLL_MS: u64 = 200;

/// What has happened in a phase.
#[derive(Default)]
pub(crate) struct Phase {
    pub messages: Vec<HeldMessage>,
    /// The server whose log has grown, unless the time was up first.
    pub proposer: Option<NodeId>,
}

pub(crate) struct Stepper {
    lab: ShardLab,
    pub admin: Admin,
    /// What the script does at present, for a failure.
    story: Rc<RefCell<String>>,
    /// How many appends each writer has made. It reads its key after every fourth.
    rounds: Rc<[Cell<u64>; 2]>,
}

impl Stepper {
    /// Lets groups join, gives the shard to the first, and starts the writers.
    pub(crate) async fn start(lab: &ShardLab, gids: &[u64]) -> Outcome<Self> {
        let admin = start_groups(lab, gids, gids.len()).await?;
        let stepper = Self { lab: lab.clone(), admin, story: Rc::default(), rounds: Rc::default() };
        stepper.tell("the groups joined".into());
        stepper.give(gids[0]).await?;
        // No client reads or changes this value, so that its loss can be proved.
        lab.put(lab.client(), format!("{KEY} marker"), "this value must survive").await;
        for writer in 0..stepper.rounds.len() {
            stepper.start_writer(writer);
        }
        stepper.check().await?;
        Ok(stepper)
    }

    /// Starts a client with a key of its own. The run fails as soon as it reads a wrong value.
    fn start_writer(&self, writer: usize) {
        let (story, rounds) = (Rc::clone(&self.story), Rc::clone(&self.rounds));
        self.lab.fork(|lab| async move {
            let (client, key) = (lab.client(), format!("{KEY}-{writer}"));
            let mut expected = String::new();
            loop {
                let round = rounds[writer].get();
                let value = token(client.number, round);
                // Most operations are appends, so that one of them waits for the shard.
                lab.append(client, &key, &value).await;
                expected += &value;
                lab.sleep_between(100..300).await;
                rounds[writer].set(round + 1);
                if round % 4 != 3 {
                    continue;
                }
                if let Err(wrong) = lab.check(client, &key, &expected).await {
                    let facts = format!("{}. Now {}", story.borrow(), wrong.facts);
                    return lab.cluster_mut().simulation_mut().fail(Failure { facts, ..wrong });
                }
                lab.put(client, &key, format!("{round}:")).await;
                expected = format!("{round}:");
            }
        });
    }

    pub(crate) fn tell(&self, story: String) {
        self.story.replace(story);
    }

    /// Holds the messages between all groups.
    pub(crate) fn hold(&self) -> Courier<ShardCluster> {
        let groups: Vec<_> = self.lab.groups().into_iter().map(|(_, servers)| servers).collect();
        Courier::between(&self.lab, &groups)
    }

    /// Assigns the shard to a group, and gives all groups the time to learn that.
    pub(crate) async fn give(&self, gid: u64) -> Outcome {
        self.lab.give(self.admin, shard(&self.lab, KEY), gid).await?;
        self.lab.sleep_ms(POLL_MS).await;
        Ok(())
    }

    /// Carries messages until the phase ends. The new entry isn't committed yet.
    pub(crate) async fn end_phase(&self, courier: &Courier<ShardCluster>) -> Phase {
        let mut phase = Phase::default();
        let carry = || {
            for message in courier.take() {
                let last_entry = || self.lab.status(message.receiver()).map(|it| it.last);
                let before = last_entry();
                self.lab.deliver_held(&message);
                if last_entry() != before {
                    phase.proposer = Some(message.receiver());
                }
                phase.messages.push(message);
            }
            phase.proposer.is_some()
        };
        self.lab.poll(CARRY_MS, PHASE_MS, carry).await;
        phase
    }

    /// Waits until the shard is served, and each writer has read its key.
    pub(crate) async fn check(&self) -> Outcome {
        // A new client knows the latest configuration, so its read waits for the shard.
        let read = self.lab.fork(|lab| async move { lab.get(lab.client(), KEY).await });
        let goals = self.rounds.each_ref().map(|it| (it.get() + 1).next_multiple_of(4));
        let have_read = || self.rounds.iter().zip(goals).all(|(it, goal)| it.get() > goal);
        if self.lab.poll(50, 15_000, || read.is_finished() && have_read()).await {
            return Ok(());
        }
        let (story, shard) = (self.story.borrow().clone(), shard(&self.lab, KEY));
        fail!(
            NoProgress::Progress,
            "{story}. Then {shard} wasn't served for 15 s. A group may also be stuck in the move \
             before this one"
        )
    }
}
