//! Executes the adversary's steps on a cluster, and checks the cluster afterwards.

mod clocks;
mod stretch;

use super::load::{Kind, Load, Request};
use super::service::{Caller, Layout, Service};
use super::step::{LinkState, Links, Numbered, Step};
use super::story::Story;
use super::tap::{MessageId, Observer, Tap};
use harness::internal::names;
use harness::node::Node;
use harness::property::NoProgress;
use harness::run::Testbed;
use harness::script::{Script, Task};
use harness::{Outcome, ensure};
use kvsrv::Pending;
use labrpc::{CrashPoint, HeldMessage, Network, NodeId, Persister};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

/// The number of clients. The callers after them change the configuration.
pub(crate) const CLIENTS: usize = 5;
const OPERATORS: usize = 3;

/// How long a client may wait once all faults have ended.
const RECOVERY_MS: u64 = 30_000;

/// How long a message takes.
const IN_FLIGHT: Range<Duration> = Network::reliable().delay;

/// How many late messages of one link arrive in a step. A client can have sent hundreds.
const MAX_RELEASED: usize = 12;

/// Executes steps on a cluster.
pub(crate) struct Executor<C> {
    pub lab: Script<C>,
    pub load: Rc<Load>,
    pub layout: Layout,
    pub tap: Rc<Tap>,
    pub callers: Vec<Caller>,
    service: Rc<dyn Service>,
    story: Rc<Story>,
    /// The latest operation of each caller, and then those of stretches.
    tasks: Vec<Option<Task<()>>>,
    /// The messages that links have held back before their latest change.
    pub late: Vec<HeldMessage>,
    /// The keys that only the clients of stretches use.
    new_keys: Vec<usize>,
    /// [`RECOVERY_MS`], plus the time for the work that stretches have piled up.
    recovery_ms: u64,
}

impl<C: Testbed> Executor<C> {
    /// Adds the callers, and waits until the service is ready.
    pub(crate) async fn start(
        lab: Script<C>,
        service: Rc<dyn Service>,
        load: Rc<Load>,
        story: Rc<Story>,
    ) -> Outcome<Self> {
        let layout = service.layout();
        let mut callers: Vec<Caller> = (0..CLIENTS).map(|_| service.client()).collect();
        callers.extend((0..OPERATORS).filter_map(|_| service.operator()));
        let mut parties = Vec::new();
        for (name, servers) in layout.groups.iter().chain(&layout.configurations) {
            story.introduce(name, servers);
            parties.push(servers.clone());
        }
        parties.extend(callers.iter().map(|caller| vec![caller.id]));
        let tap = Rc::new(Tap::new(&parties));
        lab.cluster_mut().simulation_mut().add_observer(Box::new(Observer(Rc::clone(&tap))));
        let tasks = callers.iter().map(|_| None).collect();
        let mut executor = Self {
            lab,
            load,
            layout,
            tap,
            callers,
            service,
            story,
            tasks,
            late: Vec::new(),
            new_keys: Vec::new(),
            recovery_ms: RECOVERY_MS,
        };
        executor.complete(executor.service.start()).await?;
        Ok(executor)
    }

    /// Ends all faults. Then all operations must end, and a new client reads each key.
    pub(crate) async fn finish(mut self) -> Outcome {
        self.tell("from here on, there is no fault".to_string());
        self.lab.end_faults(Network::reliable());
        self.replace_crashed_operators();
        self.await_all().await?;
        self.callers[0] = self.service.client();
        self.read_keys().await?;
        if self.layout.has_shards() {
            // A group that is stuck in an earlier move may still serve its shards.
            self.call(CLIENTS, Request { kind: Kind::Change, key: 0, number: 0 });
            self.await_all().await?;
            self.read_keys().await?;
        }
        self.read_new_keys().await;
        self.await_all().await?;
        self.complete(self.service.check()).await
    }

    /// A crashed controller can leave shards frozen until another one recovers.
    fn replace_crashed_operators(&mut self) {
        for position in CLIENTS..self.callers.len() {
            if !self.lab.is_up(self.callers[position].id) {
                self.callers[position] = self.service.operator().expect("it has had operators");
                self.tasks[position] = None;
                self.call(position, Request { kind: Kind::Change, key: 0, number: 0 });
            }
        }
    }

    async fn read_keys(&mut self) -> Outcome {
        for key in 0..self.load.keys.len() {
            self.call(0, Request { kind: Kind::Get, key, number: 0 });
            self.await_all().await?;
        }
        Ok(())
    }

    async fn complete(&mut self, work: Pending<'static, Outcome>) -> Outcome {
        self.start_task(work);
        self.await_all().await
    }

    /// Starts work that isn't a caller's, and returns the position of its task.
    fn start_task(&mut self, work: Pending<'static, Outcome>) -> usize {
        self.tasks.push(Some(self.spawn(work)));
        self.tasks.len() - 1
    }

    async fn await_all(&self) -> Outcome {
        for task in 0..self.tasks.len() {
            ensure!(
                self.await_task(task, self.recovery_ms).await,
                NoProgress::Progress,
                "{} has no result after {} s without faults",
                self.callers.get(task).map_or("a call".to_string(), Caller::name),
                self.recovery_ms / 1_000
            );
        }
        Ok(())
    }

    /// Waits for a task, and returns whether it has ended.
    async fn await_task(&self, task: usize, most_ms: u64) -> bool {
        let mut waited = 0;
        while !self.is_idle(task) && waited < most_ms {
            let pause = (most_ms - waited).min(25 + waited / 4);
            self.lab.sleep_ms(pause).await;
            waited += pause;
        }
        self.is_idle(task)
    }

    pub(crate) fn is_idle(&self, caller: usize) -> bool {
        self.tasks[caller].as_ref().is_none_or(Task::is_finished)
    }

    pub(crate) fn are_all_idle(&self) -> bool {
        (0..self.tasks.len()).all(|task| self.is_idle(task))
    }

    /// Returns all nodes but the clients of stretches.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.layout.servers();
        nodes.extend(self.layout.configurations.iter().flat_map(|it| &it.1));
        nodes.extend(self.callers.iter().map(|it| it.id));
        nodes
    }

    /// Returns the size of a server's Raft state, which changes with each entry.
    pub(crate) fn log_bytes(&self, server: NodeId) -> usize {
        self.lab.simulation().world().disk(server).raft_state_bytes()
    }

    /// Returns the server that leads the latest term, as far as servers show their terms.
    pub(crate) fn leader(&self, servers: &[NodeId]) -> Option<NodeId> {
        let leaders = servers.iter().copied().filter(|&server| self.leads(server));
        leaders.max_by_key(|&server| self.lab.status(server).map(|status| status.term))
    }

    pub(crate) fn leads(&self, server: NodeId) -> bool {
        self.lab.simulation().world().node(server).is_some_and(Node::is_leader)
    }

    pub(crate) async fn execute(&mut self, step: Numbered) {
        self.story.record(&step);
        let (number, step) = step;
        self.tap.begin_step(number);
        match step {
            Step::Call { caller, kind, key, wait_ms } => {
                self.call(caller, Request { kind, key, number });
                self.await_task(caller, wait_ms).await;
            }
            Step::Stretch { dimension, scale } => self.stretch(dimension, scale).await,
            Step::Wait { ms } => self.lab.sleep_ms(ms).await,
            Step::AwaitReply { caller, most_ms } => _ = self.await_task(caller, most_ms).await,
            Step::AwaitEntry { server, most_ms } => self.await_entry(server, most_ms).await,
            Step::Catch { links, passing, quiet_ms } => self.catch(&links, passing, quiet_ms).await,
            Step::Set { links, state } => self.set(&links, state),
            Step::Release(links) => {
                self.tell(format!("the messages that were held back {} arrive", links.text()));
                for message in self.take_late(&links) {
                    self.lab.deliver_held(&message);
                }
            }
            Step::Trickle(links) => {
                self.tell(format!("some messages that were held back {} arrive", links.text()));
                let mut rng = self.load.rng(number);
                for message in self.take_late(&links) {
                    if rng.chance(1, 2) {
                        self.lab.deliver_held(&message);
                    }
                }
            }
            Step::Repeat(id) => self.repeat(id).await,
            Step::Clock { node, speed } => self.set_speed(node, speed),
            Step::Jump(node) => self.jump(node).await,
            Step::Elect(server) => self.elect(server).await,
            Step::Tear { server, writes } => {
                self.tell(format!("{server} will crash in a step, after {writes} of its writes"));
                self.lab.world(|world| world.crash(server, CrashPoint::AfterWrites(writes)));
            }
            Step::Kill(node) => {
                self.tell(format!("controller {node} crashes, and never returns"));
                self.lab.world(|world| world.lose_disk(node));
            }
            Step::Restart(servers) => {
                self.tell(format!("restart of {}", names(&servers)));
                for server in servers {
                    self.lab.world(|world| world.restart(server)).expect("no disk is lost");
                }
            }
        }
    }

    fn tell(&self, text: String) -> usize {
        self.story.tell(self.lab.simulation().world(), text)
    }

    /// Starts work whose failure ends the run at once.
    fn spawn(&self, work: Pending<'static, Outcome>) -> Task<()> {
        self.lab.fork(|lab| async move {
            if let Err(failure) = work.await {
                lab.cluster_mut().simulation_mut().fail(failure);
            }
        })
    }

    fn call(&mut self, position: usize, request: Request) {
        if !self.is_idle(position) {
            return;
        }
        let caller = &self.callers[position];
        let call = (caller.call)(request);
        let line = self.tell(format!("{} {}", caller.name(), call.text));
        let (lab, story, id) = (self.lab.clone(), Rc::clone(&self.story), caller.id);
        self.tasks[position] = Some(self.spawn(Box::pin(async move {
            let end = call.end.await?;
            story.tell_end(lab.simulation().world(), line, id, &end);
            Ok(())
        })));
    }

    /// Returns before the entry can have reached a follower.
    async fn await_entry(&self, server: NodeId, most_ms: u64) {
        let mut before = self.log_bytes(server);
        let has_grown = || {
            let now = self.log_bytes(server);
            now > std::mem::replace(&mut before, now)
        };
        if self.lab.poll(2, most_ms, has_grown).await {
            self.tell(format!("{server} adds an entry to its log"));
        }
    }

    async fn catch(&mut self, links: &Links, mut passing: u64, quiet_ms: u64) {
        let now = self.lab.now();
        let mut next = self.tap.messages.borrow().partition_point(|it| it.at < now);
        let (mut waited, mut passed) = (0, None);
        while waited < quiet_ms {
            let Some((id, at)) = self.tap.messages.borrow().get(next).map(|it| (it.id, it.at))
            else {
                self.lab.sleep(IN_FLIGHT.start).await;
                waited += IN_FLIGHT.start.as_millis() as u64;
                continue;
            };
            if links.contains(id.from, id.to) && passed != Some((id.from, at)) {
                if passing == 0 {
                    return self.take_sent(id.from, links).await;
                }
                (passing, waited, passed) = (passing - 1, 0, Some((id.from, at)));
            }
            next += 1;
        }
    }

    /// Takes the messages that a node has just sent on these links out of the network.
    async fn take_sent(&mut self, from: NodeId, links: &Links) {
        let mut pairs = links.pairs();
        pairs.retain(|&(sender, to)| {
            sender == from && !self.lab.simulation().world().links().is_clogged(from, to)
        });
        for &(from, to) in &pairs {
            self.lab.world(|world| world.clog(from, to));
        }
        self.lab.sleep(IN_FLIGHT.end).await;
        let mut held = Vec::new();
        for (from, to) in pairs {
            held.append(&mut self.lab.world(|world| world.take_held(from, to)));
            self.lab.world(|world| world.unclog(from, to));
        }
        if let Some(first) = held.first()
            && let Some(message) = self.lab.world(|world| world.read_held(first))
        {
            let more = if held.len() > 1 { ", and those sent with it" } else { "" };
            let to = first.receiver();
            let text = format!("a message from {from} to {to} is held back{more}");
            self.story.tell_message(self.lab.simulation().world(), text, message);
        }
        self.late.extend(held);
    }

    fn set(&mut self, links: &Links, state: LinkState) {
        let what = match state {
            LinkState::Open => "arrive again",
            LinkState::Cut => "are lost",
            LinkState::Holding => "are held back",
        };
        let mut text = format!("new messages {} {what}", links.text());
        for &node in links.from.iter().chain(&links.to) {
            if state != LinkState::Open && self.leads(node) {
                text = format!("{text}; {node} leads");
            }
        }
        self.tell(text);
        self.lab.world(|world| {
            for (from, to) in links.pairs() {
                self.late.append(&mut world.take_held(from, to));
                if state == LinkState::Holding {
                    world.clog(from, to);
                } else {
                    world.unclog(from, to);
                }
                if state == LinkState::Cut { world.cut(from, to) } else { world.mend(from, to) }
            }
        });
    }

    /// Removes the messages that these links have held back, and returns the oldest of each link.
    fn take_late(&mut self, links: &Links) -> Vec<HeldMessage> {
        let mut oldest = Vec::new();
        for (from, to) in links.pairs() {
            let is_of_link = |it: &mut HeldMessage| (it.sender(), it.receiver()) == (from, to);
            let mut messages: Vec<_> = self.late.extract_if(.., is_of_link).collect();
            messages.append(&mut self.lab.world(|world| world.take_held(from, to)));
            messages.truncate(MAX_RELEASED);
            oldest.append(&mut messages);
        }
        oldest
    }

    async fn repeat(&self, id: MessageId) {
        let MessageId { from, to, .. } = id;
        let Some(message) = self.tap.find(id) else { return };
        let text = format!("the network repeats a message from {from} to {to}");
        self.story.tell_message(self.lab.simulation().world(), text, message.clone());
        if self.lab.world(|world| world.poke(from, |_, cx| cx.send(to, message))).is_some() {
            self.tap.messages.borrow_mut().pop();
        }
        self.lab.sleep_ms(2).await;
    }
}
