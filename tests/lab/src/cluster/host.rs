//! A server and some clerks of a solution, as one process for the runtime.
//!
//! The runtime connects only servers. So each message travels in an envelope that names its real
//! sender and receiver, and the solution sees the same nodes as in the simulator.

use super::admin;
use super::layout::{Layout, first_servers};
use super::solution::{Clerk, Op, Reply, Server, Service, Solution};
use kvraft::rsm::Config;
use labrpc::{Context, Disk, Instant, Kind, NodeId, Notes, Process, Wire};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A message of the solution, between servers or clerks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Envelope<M> {
    from: NodeId,
    to: NodeId,
    message: M,
}

/// A message between processes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Packet<M> {
    Envelope(Envelope<M>),
    /// Asks for a report. Each process numbers its surveys.
    Survey(u64),
    Report(Report),
}

/// A server's line in the reply to `SERVERS`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    survey: u64,
    text: String,
}

impl<M: Wire> Wire for Packet<M> {
    fn kind(&self) -> Kind {
        match self {
            Self::Envelope(envelope) => envelope.message.kind(),
            Self::Survey(_) => Kind::Request,
            Self::Report(_) => Kind::Reply,
        }
    }

    fn may_precede_sync(&self) -> bool {
        matches!(self, Self::Envelope(envelope) if envelope.message.may_precede_sync())
    }
}

/// The context of a step of a [`Host`].
pub(crate) type Cx<'a, M> = Context<'a, Packet<M>>;

/// All nodes of one process.
pub(crate) struct Host<M> {
    solution: Solution<M>,
    pub server: Server<M>,
    clerks: BTreeMap<NodeId, HostedClerk<M>>,
    post: Post<M>,
    latest_survey: u64,
    /// The latest report of each server.
    reports: BTreeMap<NodeId, Report>,
}

struct HostedClerk<M> {
    clerk: Clerk<M>,
    /// In memory, because a clerk never restarts. It must not see the disk of the server.
    disk: Disk,
}

/// Runs the steps of nodes, and sends their messages.
struct Post<M> {
    layout: Layout,
    /// The nodes that have sent a message to a group: for a clerk, in its latest operation.
    senders_to_groups: BTreeSet<NodeId>,
    /// Messages within this process, for the next wake-up. The runtime would deliver them without
    /// a break, so a clerk that retries at once could keep the server from its other messages.
    local: Vec<Envelope<M>>,
}

impl<M> Post<M> {
    fn server_step<T>(
        &mut self,
        cx: &mut Cx<'_, M>,
        step: impl FnOnce(&mut Context<'_, M>) -> T,
    ) -> T {
        let (me, mut outbox) = (cx.me, Vec::new());
        let result = step(&mut cx.nested(&mut outbox));
        self.send(cx, me, outbox);
        result
    }

    fn clerk_step<T>(
        &mut self,
        cx: &mut Cx<'_, M>,
        id: NodeId,
        disk: &mut Disk,
        step: impl FnOnce(&mut Context<'_, M>) -> T,
    ) -> T {
        let (mut outbox, mut notes) = (Vec::new(), Notes::off());
        // The runtime seeds `cx.rng` anew at each start, so random client IDs don't repeat.
        let result = step(&mut Context::new(id, cx.now, cx.rng, disk, &mut outbox, &mut notes));
        self.send(cx, id, outbox);
        result
    }

    fn send(&mut self, cx: &mut Cx<'_, M>, from: NodeId, outbox: Vec<(NodeId, M)>) {
        for (to, message) in outbox {
            if self.layout.group_of(to).is_some() {
                self.senders_to_groups.insert(from);
            }
            let host = self.layout.host_of(to);
            let envelope = Envelope { from, to, message };
            if host == cx.me {
                self.local.push(envelope);
            } else {
                cx.send(host, Packet::Envelope(envelope));
            }
        }
    }
}

impl<M: Wire> Host<M> {
    /// Starts the server from its disk.
    pub(crate) fn boot(cx: &mut Cx<'_, M>, solution: Solution<M>, config: &Config) -> Self {
        let mut post =
            Post { layout: solution.layout, senders_to_groups: BTreeSet::new(), local: Vec::new() };
        let server = post.server_step(cx, |cx| (solution.server)(cx, config));
        Self {
            solution,
            server,
            clerks: BTreeMap::new(),
            post,
            latest_survey: 0,
            reports: BTreeMap::new(),
        }
    }

    pub(crate) fn layout(&self) -> Layout {
        self.solution.layout
    }

    pub(crate) fn add_clerk(&mut self, cx: &mut Cx<'_, M>, id: NodeId, service: Service) {
        let (mut servers, mut disk) = (first_servers(), Disk::default());
        cx.rng.shuffle(&mut servers);
        let boot = self.solution.clerk;
        let clerk = self.post.clerk_step(cx, id, &mut disk, |cx| boot(cx, service, &servers));
        self.clerks.insert(id, HostedClerk { clerk, disk });
    }

    /// Ends a clerk, like a crash of its client. Messages to it are dropped from now on.
    pub(crate) fn remove_clerk(&mut self, id: NodeId) {
        self.clerks.remove(&id);
        self.post.senders_to_groups.remove(&id);
    }

    /// Starts an operation of a clerk that has none in progress.
    pub(crate) fn start(&mut self, cx: &mut Cx<'_, M>, id: NodeId, op: Op) {
        let HostedClerk { clerk, disk } = self.clerks.get_mut(&id).expect("the clerk was added");
        self.post.senders_to_groups.remove(&id);
        self.post.clerk_step(cx, id, disk, |cx| clerk.start(cx, op));
    }

    /// Returns the result of a clerk's latest operation, once there is one.
    pub(crate) fn reply(&self, id: NodeId) -> Option<Reply<'_>> {
        self.clerks[&id].clerk.reply()
    }

    /// Returns whether a clerk has sent anything to a group during its latest operation.
    pub(crate) fn has_asked_group(&self, id: NodeId) -> bool {
        self.post.senders_to_groups.contains(&id)
    }

    /// Asks all servers for a report. Returns the number of this survey.
    pub(crate) fn start_survey(&mut self, cx: &mut Cx<'_, M>) -> u64 {
        self.latest_survey += 1;
        for server in 0..self.layout().servers() {
            cx.send(NodeId::new(server), Packet::Survey(self.latest_survey));
        }
        self.latest_survey
    }

    /// Returns what a server has reported to this survey or a later one.
    pub(crate) fn report(&self, server: NodeId, survey: u64) -> Option<&str> {
        let report = self.reports.get(&server)?;
        // A higher number is from before a restart of this process.
        (survey..=self.latest_survey).contains(&report.survey).then_some(&report.text)
    }

    fn deliver(&mut self, cx: &mut Cx<'_, M>, envelope: Envelope<M>) {
        let Envelope { from, to, message } = envelope;
        if to == cx.me {
            self.post.server_step(cx, |cx| self.server.on_message(cx, from, message));
        } else if let Some(HostedClerk { clerk, disk }) = self.clerks.get_mut(&to) {
            self.post
                .clerk_step(cx, to, disk, |cx| clerk.process_mut().on_message(cx, from, message));
        }
    }
}

fn is_due<M: Wire>(process: &dyn Process<Message = M>, now: Instant) -> bool {
    process.next_wakeup().is_some_and(|at| at <= now)
}

impl<M: Wire> Process for Host<M> {
    type Message = Packet<M>;

    fn on_message(&mut self, cx: &mut Cx<'_, M>, host: NodeId, packet: Packet<M>) {
        match packet {
            Packet::Envelope(envelope) => self.deliver(cx, envelope),
            Packet::Survey(survey) => {
                let text = admin::describe_server(&*self.server);
                cx.send(host, Packet::Report(Report { survey, text }));
            }
            Packet::Report(report) => _ = self.reports.insert(host, report),
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_, M>) {
        for envelope in std::mem::take(&mut self.post.local) {
            self.deliver(cx, envelope);
        }
        if is_due(&*self.server, cx.now) {
            self.post.server_step(cx, |cx| self.server.on_wakeup(cx));
        }
        for (id, HostedClerk { clerk, disk }) in &mut self.clerks {
            if is_due(clerk.process(), cx.now) {
                self.post.clerk_step(cx, *id, disk, |cx| clerk.process_mut().on_wakeup(cx));
            }
        }
    }

    fn on_lost(&mut self, cx: &mut Cx<'_, M>, peer: NodeId) {
        self.post.server_step(cx, |cx| self.server.on_lost(cx, peer));
        for (id, HostedClerk { clerk, disk }) in &mut self.clerks {
            self.post.clerk_step(cx, *id, disk, |cx| clerk.process_mut().on_lost(cx, peer));
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        if !self.post.local.is_empty() {
            return Some(Instant::ZERO);
        }
        let clerks = self.clerks.values().filter_map(|hosted| hosted.clerk.process().next_wakeup());
        clerks.chain(self.server.next_wakeup()).min()
    }
}
