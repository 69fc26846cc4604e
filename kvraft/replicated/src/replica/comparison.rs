//! Exchanges [digests](super::digests) with the other servers, and finds the differences.

use super::difference::{Difference, DifferenceKind, name_servers};
use super::digests::{MAX_REPLIES, MAX_STATES, OwnDigests};
use super::machine::Machine;
use super::service::MachineService;
use crate::state::digest::Shapes;
use kvraft_engine::{Envelope, Message};
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use labrpc::{Instant, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub(crate) const LOG: &str = "replicated::comparison";

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A server reports early when it has this many new replies.
const REPLIES_PER_REPORT: u64 = MAX_REPLIES as u64 / 16;

/// For this long after a report, its sender counts as running this version of the library.
const REPORT_LIFETIME: Duration = Duration::from_secs(2);

/// The pause between two pieces of [work](MachineService::work).
const WORK_INTERVAL: Duration = Duration::from_millis(2);

/// How many of its first differences from another server a server keeps, and how many in all.
const FIRST_DISSENTS: usize = 3;
const MAX_DISSENTS: usize = FIRST_DISSENTS + MAX_STATES;

/// The body of an [`Envelope::REPORT`]. Later versions may append to it.
#[derive(Serialize, Deserialize)]
struct Report {
    /// A random number that changes when the sender restarts.
    run: u64,
    /// The level of the sender's program.
    level: u16,
    wants_format_2: bool,
    initial: Option<u64>,
    /// The latest ones, each with its index.
    states: Vec<(u64, u64)>,
    /// Those since the last report.
    replies: Vec<(u64, u32)>,
    shapes: Shapes,
}

/// A digest of another server that contradicts this server's.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Dissent {
    index: u64,
    kind: DifferenceKind,
    digest: u64,
}

/// What is known of another server since it has started.
struct Peer {
    run: u64,
    level: u16,
    heard_at: Instant,
    wants_format_2: bool,
    states: Vec<(u64, u64)>,
    /// The replies to entries that this server hasn't applied yet.
    ahead: VecDeque<(u64, u32)>,
    shapes: Shapes,
    dissents: Vec<Dissent>,
}

#[derive(Default)]
pub(crate) struct Comparison {
    run: Option<u64>,
    peers: BTreeMap<NodeId, Peer>,
    /// `None` while there is no other server.
    report_at: Option<Instant>,
    /// The counts of this server's digests, when replies were last sent and states last compared.
    sent_replies: u64,
    compared_states: u64,
    /// The index of the state at the last report that was due.
    last_index: Option<u64>,
    /// No idle state is hashed before this time.
    hash_at: Option<Instant>,
    work_at: Option<Instant>,
    /// The servers of which the log says that they lack this program's level.
    outdated: Vec<usize>,
    pub difference: Option<Difference>,
    /// The last index at which this server's state was compared with another one's.
    pub compared_up_to: u64,
}

impl Comparison {
    /// `wants_format_2` goes into this server's reports.
    pub(crate) fn advance<M: Machine>(
        &mut self,
        server: &mut Server<MachineService<M>>,
        cx: &mut Cx<'_, MachineService<M>>,
        wants_format_2: bool,
    ) {
        let mut has_news = false;
        for (from, envelope) in server.take_reports() {
            if let Ok((report, _)) = labgob::decode_prefix(&envelope.body) {
                self.on_report(from, report, used_initial_state(server), cx.now);
                has_news = true;
            }
        }
        let replica = server.server();
        let members = replica.members().map_or(0, |it| it.servers.len());
        let has_others = members > 1 || !replica.other_voters().is_empty();
        let service = server.unrecorded_service();
        service.digests.is_on = has_others;
        self.report_at = has_others.then(|| self.report_at.unwrap_or(cx.now));
        let is_due = self.report_at.is_some_and(|at| at <= cx.now);
        if is_due {
            self.report_at = Some(cx.now + REPORT_INTERVAL);
            self.hash_if_idle(service, cx.now);
            self.log_outdated(M::LEVEL, cx.now);
        }
        self.work(service, cx.now);
        has_news |= self.compared_states != service.digests.state_count;
        let is_full = service.digests.reply_count >= self.sent_replies + REPLIES_PER_REPORT;
        let has_differed = self.difference.is_some();
        if has_news || is_due || is_full {
            self.compare(server);
        }
        // A server in the minority may stop now, and the others must learn why.
        let is_urgent = !has_differed && self.difference.is_some();
        if is_due || is_full || is_urgent {
            self.send_report(server, cx, wants_format_2);
        }
    }

    fn on_report(&mut self, from: NodeId, report: Report, own_initial: Option<u64>, now: Instant) {
        let Report { run, level, wants_format_2, initial, mut states, replies, shapes } = report;
        states.truncate(MAX_STATES);
        let known = self.peers.remove(&from).filter(|peer| peer.run == run);
        let (ahead, dissents) = known.map_or_default(|it| (it.ahead, it.dissents));
        let mut peer =
            Peer { run, level, heard_at: now, wants_format_2, states, ahead, shapes, dissents };
        if let (Some(digest), Some(own)) = (initial, own_initial)
            && digest != own
        {
            peer.add_dissent(Dissent { index: 0, kind: DifferenceKind::InitialState, digest });
        }
        peer.ahead.extend(replies);
        peer.ahead.drain(..peer.ahead.len().saturating_sub(MAX_REPLIES));
        self.peers.insert(from, peer);
    }

    /// Hashes the state if no entry has followed since the last report that was due.
    fn hash_if_idle<M: Machine>(&mut self, service: &mut MachineService<M>, now: Instant) {
        let index = service.now().index;
        let is_idle = self.last_index.replace(index) == Some(index);
        let is_new = index > 0 && !service.digests.has_state(index);
        if is_idle && is_new && self.hash_at.is_none_or(|at| at <= now) {
            service.hash_state();
            self.hash_at = Some(now + service.digests.pause());
        }
    }

    fn log_outdated(&mut self, level: u16, now: Instant) {
        let running = self.peers.iter().filter(|(id, _)| self.has_reported(**id, now));
        let outdated = running.filter(|(_, peer)| peer.level < level).map(|(id, _)| id.index() + 1);
        let outdated: Vec<_> = outdated.collect();
        if outdated != self.outdated && !outdated.is_empty() {
            let servers = name_servers(&outdated);
            log::info!(target: LOG, "operations of level {level} wait for the upgrade of {servers}");
        }
        self.outdated = outdated;
    }

    fn work<M: Machine>(&mut self, service: &mut MachineService<M>, now: Instant) {
        if !service.has_work() {
            self.work_at = None;
        } else if self.work_at.is_none_or(|at| at <= now) {
            service.work();
            self.work_at = Some(now + WORK_INTERVAL);
        }
    }

    fn compare<M: Machine>(&mut self, server: &Server<MachineService<M>>) {
        let replica = server.server();
        let service = replica.service().service();
        if let Some(members) = replica.members() {
            // A server that is behind doesn't know the latest members yet.
            let is_member =
                |id| id > members.highest || members.servers.iter().any(|it| it.id == id);
            self.peers.retain(|id, _| is_member(*id));
        }
        self.compared_states = service.digests.state_count;
        for peer in self.peers.values_mut() {
            peer.compare_replies(&service.digests, service.now().index);
            self.compared_up_to = self.compared_up_to.max(peer.compare_states(&service.digests));
        }
        self.difference = self.find_difference(replica.other_voters());
    }

    fn find_difference(&self, other_voters: &[NodeId]) -> Option<Difference> {
        let all = self.peers.values().flat_map(|peer| &peer.dissents);
        let first = all.clone().min_by_key(|dissent| dissent.index)?;
        let has_majority = |dissent: &Dissent| {
            let voters = other_voters.iter().filter_map(|id| self.peers.get(id));
            2 * voters.filter(|peer| peer.dissents.contains(dissent)).count()
                > other_voters.len() + 1
        };
        let differing = self.peers.iter().filter(|(_, peer)| !peer.dissents.is_empty());
        Some(Difference {
            index: first.index,
            kind: first.kind,
            servers: differing.map(|(id, _)| id.index() + 1).collect(),
            is_in_minority: all.into_iter().any(has_majority),
        })
    }

    fn send_report<M: Machine>(
        &mut self,
        server: &Server<MachineService<M>>,
        cx: &mut Cx<'_, MachineService<M>>,
        wants_format_2: bool,
    ) {
        let replica = server.server();
        let own = &replica.service().service().digests;
        let unsent = (own.reply_count - self.sent_replies).min(own.replies.len() as u64) as usize;
        self.sent_replies = own.reply_count;
        let report = Report {
            run: *self.run.get_or_insert_with(|| cx.rng.next_u64()),
            level: M::LEVEL,
            wants_format_2,
            initial: used_initial_state(server),
            states: own.states.iter().copied().collect(),
            shapes: own.shapes.clone(),
            replies: own.replies.range(own.replies.len() - unsent..).copied().collect(),
        };
        let message = Envelope::new(Envelope::REPORT, &report).into_message();
        for to in replica.other_servers(cx.me) {
            cx.send(to, Message::Part(message.clone()));
        }
    }

    /// Returns whether a server has sent a report lately.
    pub(crate) fn has_reported(&self, server: NodeId, now: Instant) -> bool {
        self.peers.get(&server).is_some_and(|peer| now < peer.heard_at + REPORT_LIFETIME)
    }

    /// Returns the lowest level of the running servers' programs.
    pub(crate) fn lowest_level(&self, own: u16, now: Instant) -> u16 {
        let running = self.peers.iter().filter(|(id, _)| self.has_reported(**id, now));
        running.map(|(_, peer)| peer.level).fold(own, u16::min)
    }

    pub(crate) fn does_peer_want_format_2(&self, now: Instant) -> bool {
        self.peers.iter().any(|(id, peer)| peer.wants_format_2 && self.has_reported(*id, now))
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.report_at.into_iter().chain(self.work_at).min()
    }
}

/// Returns the digest of the initial state, if the server has applied its log to that. Until then,
/// a snapshot may replace it.
fn used_initial_state<M: Machine>(server: &Server<MachineService<M>>) -> Option<u64> {
    let replica = server.server();
    if replica.applied().get() == 0 { None } else { replica.service().service().digests.initial }
}

impl Peer {
    /// Compares and forgets the replies up to the entry `applied`.
    fn compare_replies(&mut self, own: &OwnDigests, applied: u64) {
        let Some(&(first, _)) = self.ahead.front() else { return };
        let start = own.replies.partition_point(|(index, _)| *index < first);
        let mut own_replies = own.replies.range(start..).peekable();
        let known = self.ahead.partition_point(|(index, _)| *index <= applied);
        let mismatch = self.ahead.drain(..known).find(|&(index, theirs)| {
            while own_replies.next_if(|(earlier, _)| *earlier < index).is_some() {}
            own_replies.peek().is_some_and(|&&(at, own)| at == index && own != theirs)
        });
        // Later replies mostly differ because of the first one, and would displace the states.
        if let Some((index, digest)) = mismatch
            && self.dissents.iter().all(|it| it.kind != DifferenceKind::Reply)
            && self.shapes.agree(&own.shapes)
        {
            self.add_dissent(Dissent { index, kind: DifferenceKind::Reply, digest: digest.into() });
        }
    }

    /// Returns the last index for which both servers have a digest, or 0.
    fn compare_states(&mut self, own: &OwnDigests) -> u64 {
        let mut last = 0;
        for &(index, own) in &own.states {
            let Some(&(_, digest)) = self.states.iter().find(|(at, _)| *at == index) else {
                continue;
            };
            last = index;
            if digest != own {
                self.add_dissent(Dissent { index, kind: DifferenceKind::State, digest });
            }
        }
        last
    }

    fn add_dissent(&mut self, dissent: Dissent) {
        if !self.dissents.contains(&dissent) {
            self.dissents.push(dissent);
        }
        if self.dissents.len() > MAX_DISSENTS {
            self.dissents.remove(FIRST_DISSENTS);
        }
    }
}
