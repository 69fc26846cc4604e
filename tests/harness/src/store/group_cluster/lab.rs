//! The functions that scripts call.

use super::clients::Stage;
use super::{ANSWER_LIMIT, Answer, GroupCluster, ScriptCall, Shared};
use crate::node::Node;
use crate::script::Script;
use crate::{Outcome, ensure, fail};
use kvraft::rsm::{self, Seq};
use kvraft_engine::slots::{Slot, slot_of};
use kvraft_engine::{NoAnswer, SessionId};
use kvraft_store::group::{Membership, Plan, Standing, UNANSWERED};
use kvraft_store::handover::Phase;
use kvraft_store::sharding::Condition;
use kvraft_store::sharding::admin::{self, Admin, NoReply, Transport};
use kvraft_store::sharding::{self as groups, Ask, Reply, Request, is_fulfilled};
use kvraft_store::{Command, Response, Store};
use labrpc::{NodeId, Process};
use std::ops::Range;
use std::time::Duration;

/// The handle with which a script controls its groups.
pub type GroupLab = Script<GroupCluster>;

/// A script waits this long for anything but an answer.
const LIMIT: Duration = Duration::from_secs(60);

/// What a person asks of a store. The numbers are those of groups in the [cluster](GroupCluster), not in the plan.
#[derive(Clone, Debug)]
pub enum Order {
    /// See [`Admin::join`].
    Join(usize),
    /// See [`Admin::leave`].
    Leave(usize),
    /// See [`Admin::give_up`].
    GiveUp(usize),
    /// See [`Admin::move_slots`].
    Move(Range<Slot>, usize),
    /// See [`Admin::balance`].
    Balance,
}

/// A person reaches every server that is up. Replies get lost as often as in the network.
impl Transport for GroupLab {
    async fn ask(&mut self, server: &str, request: Request) -> Result<Reply, NoReply> {
        let silence = || NoReply::Silence("no reply".into());
        let server_at = |address| self.shared(|it| it.server_at(address)).ok_or_else(silence);
        let server = server_at(server)?;
        if let Ask::Reach(other) = &request.ask {
            let other = server_at(other)?;
            let is_cut = self.simulation().world().links().is_cut(server, other);
            let works = self.is_up(server) && self.is_up(other) && !is_cut;
            let answer = groups::Answer::Reached(works.then_some(()).ok_or("no connection".into()));
            return Ok(Reply { id: request.id, writes: 0, leader: None, answer });
        }
        let loss = self.simulation().world().network().reply_loss;
        let reply = self.request(server, request).await;
        reply.filter(|_| !self.chance(loss.num, loss.den)).ok_or_else(silence)
    }
}

impl GroupLab {
    fn shared<T>(&self, f: impl FnOnce(&mut Shared) -> T) -> T {
        f(&mut self.cluster().shared.borrow_mut())
    }

    /// Returns the servers of a group.
    pub fn servers(&self, group: usize) -> Vec<NodeId> {
        self.cluster().servers(group)
    }

    /// Returns the latest state of a group, or `None` while its cluster is on its own.
    pub fn membership(&self, group: usize) -> Option<Membership> {
        self.shared(|it| it.slots.group(group).cloned())
    }

    /// Returns whether a slot has this phase at a group.
    pub fn has(&self, group: usize, slot: Slot, phase: Phase) -> bool {
        self.shared(|it| it.slots.group(group).is_some_and(|it| it.slots().get(slot).is(phase)))
    }

    /// Returns the latest plan of the groups that aren't destroyed.
    pub fn plan(&self) -> Option<Plan> {
        self.shared(|it| it.slots.plan().cloned())
    }

    /// Returns the groups of the latest plan that aren't destroyed.
    pub fn members(&self) -> Vec<usize> {
        self.shared(|Shared { slots, .. }| {
            let Some(plan) = slots.plan() else { return vec![0] };
            slots.groups().filter(|(_, it)| plan.group(it.me()).is_some()).map(|it| it.0).collect()
        })
    }

    /// Lets the clients send no new commands, or lets them go on.
    pub fn stop_clients(&self, stop: bool) {
        self.shared(|it| it.clients.stage = if stop { Stage::Over } else { Stage::Random });
    }

    /// Destroys all machines of a group.
    pub fn destroy(&self, group: usize) {
        for server in self.servers(group) {
            self.world(|world| world.lose_disk(server));
        }
        self.shared(|shared| {
            shared.slots.destroyed.push(group);
            shared.clients.on_loss(shared.slots.only_at(group));
        });
    }

    /// Waits until a condition holds. It is checked every `every_ms` milliseconds.
    pub async fn wait(&self, what: &str, every_ms: u64, holds: impl Fn() -> bool) -> Outcome {
        let holds = self.poll(every_ms, LIMIT.as_millis() as u64, holds).await;
        ensure!(holds, "progress", "waited {LIMIT:?} until {what}{}", self.describe());
        Ok(())
    }

    fn describe(&self) -> String {
        self.shared(|Shared { slots, .. }| {
            let groups = slots.groups().map(|(group, it)| {
                let runs = it.slots().runs().filter(|(_, it)| it.place.phase.is_some());
                let (me, version, runs) = (it.me(), it.plan().version, runs.collect::<Vec<_>>());
                format!("; group {group} ({me}) has plan {version} and {runs:?}")
            });
            groups.chain(slots.plan().map(|plan| format!("; {plan:?}"))).collect()
        })
    }

    /// Lets a server do a call, and waits until `take` has its result, or the server is down.
    async fn submit<T>(
        &self,
        server: NodeId,
        call: ScriptCall,
        take: impl Fn(&mut Shared, u64) -> Option<T>,
    ) -> Option<T> {
        let (number, end) = (self.shared(|it| it.enqueue(server, call)), self.now() + ANSWER_LIMIT);
        self.world(|world| world.poke(server, Node::on_wakeup));
        loop {
            self.sleep_ms(4).await;
            let result = self.shared(|it| take(it, number));
            if result.is_some() || self.now() >= end || !self.is_up(server) {
                self.shared(|it| it.script_calls.retain(|(_, of, _)| *of != number));
                return result;
            }
        }
    }

    /// Sends a request to a server, as other groups do.
    pub async fn request(&self, server: NodeId, request: Request) -> Option<Reply> {
        let id = request.id;
        self.submit(server, ScriptCall::Request(request), |it, _| it.replies.remove(&id)).await
    }

    /// Returns what `/health` of a server is made from, or `None` if the server is down.
    pub async fn condition(&self, server: NodeId) -> Option<Condition> {
        self.submit(server, ScriptCall::Condition, |it, _| it.condition.take()).await
    }

    /// Lets a client of a server do a command, perhaps in a session of its own. The command is in no history.
    pub async fn send(
        &self,
        server: NodeId,
        command: Command,
        once: Option<(SessionId, Seq)>,
    ) -> Answer {
        let call = ScriptCall::Command(command, once);
        let answer = self.submit(server, call, |it, number| it.answers.remove(&number)).await;
        answer.unwrap_or(Err(NoAnswer::NoMajority))
    }

    /// Repeats a command at a server until all of it is answered. It may be done several times.
    pub async fn call(&self, server: NodeId, command: Command) -> Outcome<Response> {
        let end = self.now() + LIMIT;
        loop {
            let answer = self.send(server, command.clone(), None).await;
            match answer {
                Ok(rsm::Outcome::Done(Response::All(ref all))) if all.contains(&UNANSWERED) => {}
                Ok(rsm::Outcome::Done(response)) => return Ok(response),
                _ => {}
            }
            ensure!(
                self.now() < end,
                "progress",
                "after {LIMIT:?}, {server} still answers {command:?} with {answer:?}{}",
                self.describe()
            );
            self.sleep_ms(50).await;
        }
    }

    /// Returns what runs the orders of a person.
    pub fn admin(&self) -> Admin<Self> {
        let mut admin = Admin::new(self.clone(), self.rng(labrpc::Rng::next_u64));
        admin.speed = self.cluster().settings.speed;
        admin
    }

    /// Gives an order once, through any group of the store. It may take effect although it fails.
    pub async fn give_order(&self, order: &Order) -> Result<(), admin::Error> {
        let mut members = self.members();
        members.retain(|it| !matches!(order, Order::Join(new) if new == it));
        let through = self.rng(|rng| rng.pick(&members).copied());
        let through = through.ok_or("it is the only group".to_string())?;
        let (mut admin, store) = (self.admin(), self.cluster().addresses(through));
        let number = |group| {
            let (id, plan) = (self.membership(group)?.me(), self.plan()?);
            plan.groups.iter().find(|it| it.id == id).map(|it| it.number)
        };
        match *order {
            Order::Join(group) => {
                let new = self.cluster().addresses(group);
                admin.join(&store, &new).await.map(drop)
            }
            Order::Leave(group) | Order::GiveUp(group) => match (order, number(group)) {
                (_, None) => Ok(()),
                (Order::Leave(_), Some(number)) => admin.leave(&store, &[number]).await.map(drop),
                (_, Some(number)) => admin.give_up(&store, &[number]).await.map(drop),
            },
            Order::Move(ref slots, group) => {
                let number = number(group).ok_or("the group isn't in the plan".to_string())?;
                admin.move_slots(&store, std::slice::from_ref(slots), number).await.map(drop)
            }
            Order::Balance => admin.balance(&store).await.map(drop),
        }
    }

    /// Repeats an order until it succeeds.
    pub async fn order(&self, order: Order) -> Outcome {
        let end = self.now() + LIMIT;
        while let Err(why) = self.give_order(&order).await {
            ensure!(self.now() < end, "progress", "after {LIMIT:?}, {order:?} still fails: {why}");
            self.sleep_ms(100).await;
        }
        Ok(())
    }

    /// Waits until all slots are where the plan wants them, and no group is left to remove.
    pub async fn rest(&self) -> Outcome {
        let is_at_rest = |Shared { slots, .. }: &mut Shared| {
            slots.plan().is_none_or(|plan| {
                let groups = || slots.groups().map(|(_, it)| (it.me(), it.clone())).collect();
                plan.groups.iter().all(|it| it.standing == Standing::Stays)
                    && is_fulfilled(plan, &groups())
            })
        };
        self.wait("the plan is fulfilled", 50, || self.shared(is_at_rest)).await
    }

    /// Stops the clients, and checks the end of a run in which these servers have no faults any more: the plan is fulfilled, each
    /// server of the store answers writes, and each key is at its owner, and only there.
    pub async fn settle(&self, healthy: &[NodeId]) -> Outcome {
        self.stop_clients(true);
        self.rest().await?;
        let members: Vec<_> = self.members().into_iter().flat_map(|it| self.servers(it)).collect();
        let (members, others): (Vec<_>, Vec<_>) =
            healthy.iter().partition(|it| members.contains(it));
        let writes = (b'a'..b'i').map(|key| Command::Delete { key: vec![key].into() });
        let writes = Command::All(writes.collect());
        let write = |&server: &NodeId| {
            let writes = writes.clone();
            self.fork(|lab| async move { lab.call(server, writes).await })
        };
        for task in members.iter().map(write).collect::<Vec<_>>() {
            task.await?;
        }
        let read = self.shared(|it| it.clients.read_all());
        let response = self.call(members[0], read.command.clone()).await?;
        self.shared(|it| it.clients.finish(members[0], read, Ok(rsm::Outcome::Done(response))));
        // A group that has left may know only addresses of destroyed ones.
        let has_losses = self.shared(|it| !it.slots.destroyed.is_empty());
        for &server in members.iter().chain(others.iter().filter(|_| !has_losses)) {
            let what = format!("{server} has only keys of its slots, and none with a deadline");
            self.wait(&what, 50, || self.look_at(server, is_tidy) == Some(true)).await?;
        }
        members.into_iter().try_for_each(|server| self.check_first_keys(server))
    }

    fn look_at<T>(&self, server: NodeId, f: impl FnOnce(&Store) -> T) -> Option<T> {
        let simulation = self.simulation();
        Some(f(simulation.world().node(server)?.store_replica()?.service().service()))
    }

    fn check_first_keys(&self, server: NodeId) -> Outcome {
        let settings = self.cluster().settings.clone();
        let lost = self.look_at(server, |store| {
            settings.first_keys().into_iter().find(|key| {
                let is_lost = || self.shared(|it| it.clients.is_lost(key));
                serves(store, key) && store.values().get(key) != Some(key) && !is_lost()
            })
        });
        let Some(key) = lost.flatten().filter(|_| !settings.workload.clears) else { return Ok(()) };
        fail!("no key is lost", "{server} serves the slot of {key:?} without it")
    }
}

fn serves(store: &Store, key: &[u8]) -> bool {
    store.membership().is_none_or(|it| it.slots().get(slot_of(key)).is(Phase::Serving))
}

fn is_tidy(store: &Store) -> bool {
    let mut runs = store.membership().into_iter().flat_map(|it| it.slots().runs());
    runs.all(|(_, it)| !it.is(Phase::Leaving) && !it.is(Phase::Awaited))
        && store.values().expiring() == 0
        && store.values().keys().all(|key| serves(store, key))
}
