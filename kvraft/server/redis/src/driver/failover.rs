//! Leads clients to a server that can serve them.
//!
//! | this server | names as the master |
//! |---|---|
//! | hears a leader | the leader's [choice](crate::sentinel::Choice) |
//! | has just lost its leader | none: clients wait for the election |
//! | is cut off | another voter, because many libraries ask only one Sentinel |
//!
//! Clients look for another server only when their connection breaks, or at an announcement. A
//! server that is cut off would keep them, and answer with errors until the network heals. So it
//! disconnects all that have used keys, if Sentinel is in use or the operator has asked for that.

use super::Driver;
use crate::hub::Hub;
use crate::internal_names::CHOOSE_MASTER;
use crate::sentinel::{Choice, MASTER_DOWN, SWITCH_MASTER, Sentinel, ip_and_port, other_voters};
use crate::shared::Shared;
use kvraft::rsm::Outcome;
use kvraft_engine::Finished;
use kvraft_host::dispatch::Cx;
use kvraft_host::health::{Health, live_leader};
use kvraft_host::{ClusterView, Member, Server};
use kvraft_store::calls::{Call, Mode};
use kvraft_store::{Command, Response, Store};
use labrpc::{Instant, NodeId};
use std::time::Duration;

/// A server without a leader counts as cut off after this time. An election takes less.
const MAX_WITHOUT_LEADER: Duration = Duration::from_millis(1_500);

/// How often a server looks at its condition, and reports it to the leader. Clients wait at most
/// this long for the first choice of a leader, which may be busy.
const INTERVAL: Duration = Duration::from_millis(250);

/// For how many seconds a server that is cut off names the same voter, if it has to guess.
const GUESS_SECONDS: u64 = 3;

#[derive(Default)]
pub(crate) struct Failover {
    /// Whether to disconnect clients even if Sentinel isn't in use.
    pub always_disconnects: bool,
    /// `None` until the first look.
    next_look: Option<Instant>,
    /// The leader that this server hears.
    leader: Option<NodeId>,
    /// When it has begun to look for a master under this leader, or without one.
    since: Option<Instant>,
    /// The latest choice of this leader.
    choice: Option<usize>,
    /// The session of the report under way, and the leader for which it is.
    report: Option<(usize, NodeId)>,
    next_report: Option<Instant>,
    /// The latest master that this server has named, and the leader at that time.
    named: Option<(Member, Option<NodeId>)>,
    /// Why this server can't serve the keys of other groups.
    trouble: Option<&'static str>,
    disconnect_at: Option<Instant>,
}

impl Driver {
    /// Lets a server that is cut off disconnect its clients, even if none uses Sentinel.
    pub fn disconnect_when_cut_off(&mut self) {
        self.failover.always_disconnects = true;
    }

    /// Sets the number of clients at which Sentinels send new clients to another server.
    pub fn redirect_clients_at(&self, count: usize) {
        self.shared.sentinel.borrow_mut().max_clients = Some(count);
    }

    /// Asks whether the server reaches the other groups, if that is due.
    #[inline]
    pub fn maybe_check_groups(&mut self, now: Instant, health: impl FnOnce() -> Health) {
        if self.failover.next_look.is_some_and(|at| at <= now) {
            self.failover.trouble = health().err();
        }
    }
}

impl Failover {
    pub(crate) fn advance(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        founders: &[String],
        shared: &Shared,
        hub: &mut Hub,
    ) {
        let (leader, now) = (live_leader(server), cx.now);
        if leader != self.leader {
            self.leader = leader;
            self.since = None;
            self.choice = None;
            self.next_report = None;
        } else if self.next_look.is_some_and(|at| now < at) {
            return;
        }
        self.next_look = Some(self.next_report.filter(|at| now < *at).unwrap_or(now + INTERVAL));
        self.maybe_disconnect(now, shared);

        let sentinel = &mut *shared.sentinel.borrow_mut();
        if !sentinel.is_used {
            return;
        }
        let replica = server.server();
        let is_ready = replica.has_state() && replica.may_vote() && !replica.has_stopped();
        sentinel.is_unable = !is_ready || self.trouble.is_some();
        let report = sentinel.report(shared.clients.borrow().count(), now);
        if leader == Some(cx.me) {
            let choice = sentinel.reports.choose(report, now);
            self.choice = Some(sentinel.follow(&choice));
        } else if let Some(leader) = leader {
            self.maybe_report(server, cx, leader, labgob::encode(&report));
        }

        let cluster = ClusterView::new(server, cx.me, founders);
        if self.named.is_none() {
            // A listener may have its master from another server, and must hear if that fails now.
            let last = server.leader().map(|it| it.index() + 1);
            let member = cluster.members.iter().find(|it| Some(it.id) == last);
            self.named = member.map(|it| (it.clone(), server.leader()));
        }
        sentinel.master = self.find_master(&cluster, now);
        let Some(master) = sentinel.master else { return };
        hub.on_master(sentinel, &cluster);
        if let Some(master) = cluster.members.iter().find(|it| it.id == master) {
            self.maybe_announce(master, &cluster, sentinel, hub);
        }
    }

    fn maybe_report(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        leader: NodeId,
        report: Vec<u8>,
    ) {
        let is_due = self.next_report.is_none_or(|at| at <= cx.now);
        if !is_due || self.is_asking() || !cfg!(feature = "types") {
            return;
        }
        let session = server.open();
        let words = vec![CHOOSE_MASTER.into(), report.into()];
        let call = Call { words, mode: Mode::Read, is_resp3: false, has_script: false };
        server.start(cx, session, Command::Call(call));
        self.report = Some((session, leader));
        self.next_report = Some(cx.now + INTERVAL);
    }

    #[inline]
    pub(crate) fn is_asking(&self) -> bool {
        self.report.is_some()
    }

    /// Takes the leader's choice. Returns any other result.
    #[inline]
    pub(crate) fn on_finished(
        &mut self,
        server: &mut Server<Store>,
        shared: &Shared,
        finished: Finished<Response>,
    ) -> Option<Finished<Response>> {
        let Some((session, asked)) = self.report.take_if(|(own, _)| *own == finished.0) else {
            return Some(finished);
        };
        server.close(session);
        self.next_look = Some(Instant::ZERO);
        if let Ok(Outcome::Done(response) | Outcome::Refused(response)) = &finished.1
            && Some(asked) == self.leader
            && let Some(choice) = parse_choice(response)
        {
            self.choice = Some(shared.sentinel.borrow_mut().follow(&choice));
        }
        None
    }

    /// Returns the number of the server to name, or `None` if clients should wait.
    fn find_master(&mut self, cluster: &ClusterView, now: Instant) -> Option<usize> {
        let waited = now.since(*self.since.get_or_insert(now));
        if let Some(leader) = &cluster.leader {
            return self.choice.or((waited >= INTERVAL).then_some(leader.id));
        }
        let cut_off_for = waited.checked_sub(MAX_WITHOUT_LEADER)?;
        let others: Vec<usize> = other_voters(cluster).map(|it| it.id).collect();
        if others.len() > 3 {
            // Some of them may be down or cut off too, so a client that retries must get each.
            return Some(others[(cut_off_for.as_secs() / GUESS_SECONDS) as usize % others.len()]);
        }
        // A majority without this server has all the others.
        let last = self.named.as_ref().map(|(it, _)| it.id).filter(|it| others.contains(it));
        Some(last.or(others.first().copied()).unwrap_or(cluster.me))
    }

    fn maybe_announce(
        &mut self,
        master: &Member,
        cluster: &ClusterView,
        sentinel: &Sentinel,
        hub: &mut Hub,
    ) {
        let Some((old, old_leader)) = self.named.replace((master.clone(), self.leader)) else {
            return;
        };
        // The clients of a full server must stay there, or they would fill the next server. Nor is
        // one guess better than the one before it.
        let is_up = |leader: &Member| leader.id == old.id || sentinel.alive.contains(&old.id);
        let may_stay = old_leader == self.leader && cluster.leader.as_ref().is_none_or(is_up);
        if old.id == master.id || may_stay {
            return;
        }
        let [old, new] = [&old, master].map(|it| ip_and_port(&it.address).join(" "));
        for name in &sentinel.names {
            hub.announce(MASTER_DOWN, &format!("master {name} {old}"));
            hub.announce(SWITCH_MASTER, &format!("{name} {old} {new}"));
        }
    }

    fn maybe_disconnect(&mut self, now: Instant, shared: &Shared) {
        let no_leader = self.leader.is_none().then_some("this server hears no leader");
        let Some(why) = no_leader.or(self.trouble) else {
            self.disconnect_at = None;
            return;
        };
        if now < *self.disconnect_at.get_or_insert(now + MAX_WITHOUT_LEADER) {
            return;
        }
        self.disconnect_at = Some(now + MAX_WITHOUT_LEADER);
        let clients = shared.clients.borrow().users_of_store();
        if !clients.is_empty() {
            let count = clients.len();
            log::warn!("disconnected {count} clients, so that they look for another server: {why}");
            shared.kill(&clients);
        }
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.next_look
    }
}

/// Reads the reply to a report, which is a bulk string.
fn parse_choice(response: &Response) -> Option<Choice> {
    let Response::Value(Some(reply)) = response else { return None };
    let bulk = reply.strip_prefix(b"$")?.strip_suffix(b"\r\n")?;
    labgob::decode(bulk.splitn(2, |byte| *byte == b'\n').nth(1)?).ok()
}
