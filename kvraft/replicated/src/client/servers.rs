//! Keeps the list of servers, and chooses the one that gets the calls for a group.
//!
//! The [`Topology`] knows all servers of a store. This list has only those that the client stays
//! connected to, so that a large store costs an idle client no more connections than a small one.

use super::connection::Connection;
use super::error::{Error, ErrorKind};
use super::report::ServerReport;
use super::route::{GroupId, Target};
use super::server::{REPORT_LIFETIME, Server};
use super::topology::Topology;
use kvraft_host::Sockets;
use labrpc::Instant;
use raft::Members;
use std::collections::{BTreeMap, BTreeSet};

/// How many servers are watched without calls, apart from the user's addresses. The old and the new
/// members of the largest cluster fit.
const MAX_WATCHED: usize = 2 * Members::MAX_SERVERS;

pub(crate) struct Servers {
    /// The user's addresses come first. They are never dropped. The servers beyond the
    /// [watched](Self::watched) ones stay only while their groups have calls.
    pub all: Vec<Server>,
    given: usize,
    /// The places of those further servers in `all`.
    further: BTreeMap<GroupId, Vec<usize>>,
    started_at: Instant,
}

impl Servers {
    pub(crate) fn new(addresses: &[String], now: Instant) -> Self {
        let mut seen = BTreeSet::new();
        let all: Vec<_> =
            addresses.iter().filter(|it| seen.insert(*it)).map(|it| Server::new(it)).collect();
        Self { given: all.len(), all, further: BTreeMap::new(), started_at: now }
    }

    /// Returns how many servers at the start of the list stay without calls.
    fn watched(&self) -> usize {
        self.all.len().min(self.given + MAX_WATCHED)
    }

    /// Iterates over the places of the servers that can get a target's calls. Their number doesn't
    /// grow with the store.
    pub(crate) fn places(&self, target: Target) -> impl Iterator<Item = usize> {
        let own = match target {
            Target::Any => None,
            Target::Group(group) => self.further.get(&group),
        };
        (0..self.watched()).chain(own.into_iter().flatten().copied())
    }

    fn candidates(&self, target: Target) -> impl Iterator<Item = &Server> {
        self.places(target).map(|place| &self.all[place])
    }

    pub(crate) fn find(&mut self, target: Target, address: &str) -> Option<&mut Server> {
        let place = self.places(target).find(|place| self.all[*place].address == address)?;
        Some(&mut self.all[place])
    }

    pub(crate) fn connection(&mut self, link: usize) -> Option<&mut Connection> {
        self.all.iter_mut().filter_map(Server::connection).find(|it| it.link == link)
    }

    fn reports(&self) -> impl Iterator<Item = &ServerReport> {
        self.all.iter().filter_map(Server::report)
    }

    /// Takes what has arrived, and returns whether there is news. Afterwards, all reports are from
    /// the client's store, if it has chosen one.
    pub(crate) fn take_reports(
        &mut self,
        topology: &mut Topology,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) -> bool {
        let mut has_news = topology.cluster.is_none();
        for server in &mut self.all {
            match server.take_report(sockets, now) {
                Ok(is_new) => has_news |= is_new,
                Err(error) => server.fail(error, sockets, now),
            }
        }
        if !has_news {
            return false;
        }
        if topology.cluster.is_none() {
            topology.cluster = self.choose_cluster(topology, now);
        }
        // A later report may name the group of an earlier one, so refusals count only below.
        for report in self.reports() {
            let _ = topology.admit(report);
        }
        // With an id from the user, only a server of that cluster can name the other groups.
        let can_judge = topology.has_groups() || self.has_tried_all(now);
        for server in &mut self.all {
            let Some(report) = server.report() else { continue };
            let may_become_own = topology.may_choose(report)
                && (topology.cluster.is_none() || !can_judge && !server.was_own);
            match topology.admit(report) {
                Ok(()) => {
                    server.group = topology.group_of(report.cluster);
                    server.was_own = true;
                    server.forget_plan();
                }
                Err(_) if may_become_own => {}
                Err(error) => server.fail(error, sockets, now),
            }
        }
        self.find_outdated();
        topology.cluster.is_some()
    }

    /// Passes on what servers have replied to `ROUTES`. Returns whether any has.
    pub(crate) fn take_routes(&mut self, topology: &mut Topology) -> bool {
        let mut has_any = false;
        for server in self.all.iter_mut().filter(|it| it.was_own) {
            for run in std::mem::take(&mut server.new_routes) {
                topology.learn_route(run);
                has_any = true;
            }
        }
        has_any
    }

    fn find_outdated(&mut self) {
        let mut terms = BTreeMap::new();
        for report in self.reports().filter(|it| it.trouble.is_none()) {
            let term = terms.entry(report.cluster).or_insert(0);
            *term = report.term.max(*term);
        }
        for server in &mut self.all {
            let Some(report) = server.report() else { continue };
            let has_missed_election = Some(&report.term) < terms.get(&report.cluster);
            server.is_outdated = has_missed_election;
        }
    }

    /// Returns the cluster of more than half of the user's addresses. An address that doesn't
    /// answer in time doesn't count.
    fn choose_cluster(&self, topology: &Topology, now: Instant) -> Option<u64> {
        let candidates = || self.reports().filter(|it| topology.may_choose(it));
        let denying = self.all.iter().filter(|it| it.refusal() == Some(ErrorKind::Denied));
        let answering = candidates().count() + denying.count();
        let voters = if self.has_tried_all(now) { answering } else { self.given };
        let votes =
            |report: &ServerReport| candidates().filter(|it| report.vouches_for(it)).count();
        Some(candidates().find(|it| 2 * votes(it) > voters)?.cluster)
    }

    fn has_tried_all(&self, now: Instant) -> bool {
        now >= self.started_at + REPORT_LIFETIME || !self.all.iter().any(Server::is_untried)
    }

    /// Adds new members. Drops old ones only on a leader's word, since followers can be behind. A
    /// group that has left stays while it is `in_use`: only it can answer the writes pinned to it.
    /// [`follow_calls`](Self::follow_calls) must come next.
    pub(crate) fn follow_members(
        &mut self,
        topology: &Topology,
        in_use: impl Fn(GroupId) -> bool,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) {
        let mut members = BTreeMap::new();
        let is_wanted = |group| !topology.has_left(group) || in_use(group);
        for (group, address) in topology.addresses().filter(|it| is_wanted(it.0)) {
            members.insert(address.clone(), Some(group));
        }
        for server in self.all.iter().filter(|it| it.was_own && it.group.is_none_or(is_wanted)) {
            for address in server.report().iter().flat_map(|it| &it.members) {
                members.insert(address.clone(), server.group);
            }
        }
        if self.all.iter().any(|it| it.is_usable(now) && it.leads(Target::Any)) {
            let is_old = |it: &mut Server| !members.contains_key(&it.address);
            for mut old in self.all.extract_if(self.given.., is_old) {
                old.close(sockets);
            }
        }
        for server in &mut self.all {
            if let Some(group) = members.remove(&server.address)
                && server.report().is_none()
            {
                server.group = group;
            }
        }
        let room = self.given + MAX_WATCHED - self.watched();
        for (address, group) in members.into_iter().take(room) {
            self.add(&address, group);
        }
    }

    fn add(&mut self, address: &str, group: Option<GroupId>) {
        let mut server = Server::new(address);
        server.group = group;
        self.all.push(server);
    }

    /// Adds the missing servers of the groups that have calls, and drops those of other groups
    /// unless they are watched.
    pub(crate) fn follow_calls(
        &mut self,
        topology: &Topology,
        groups: impl Iterator<Item = GroupId>,
        sockets: &mut dyn Sockets,
    ) {
        let mut needed = BTreeMap::new();
        for group in groups {
            needed.extend(topology.addresses_of(group).iter().map(|address| (address, group)));
        }
        let watched = self.watched();
        for mut unused in self.all.extract_if(watched.., |it| !needed.contains_key(&it.address)) {
            unused.close(sockets);
        }
        for server in &self.all {
            needed.remove(&server.address);
        }
        for (address, group) in needed {
            self.add(address, Some(group));
        }
        self.further.clear();
        let watched = self.watched();
        for (place, server) in self.all.iter_mut().enumerate() {
            server.has_left = server.group.is_some_and(|it| topology.has_left(it));
            if let Some(group) = server.group
                && place >= watched
            {
                self.further.entry(group).or_default().push(place);
            }
        }
    }

    pub(crate) fn is_usable(&self, target: Target, address: &str, now: Instant) -> bool {
        self.candidates(target).any(|it| it.address == address && it.is_usable(now))
    }

    pub(crate) fn is_any_usable(&self, now: Instant) -> bool {
        self.all.iter().any(|it| it.is_usable(now))
    }

    /// Returns the server for new calls: the group's leader, another one of its servers, or else a
    /// server that forwards them. Those that have `failed_at` some time come last.
    pub(crate) fn best(
        &self,
        target: Target,
        failed_at: &BTreeMap<String, Instant>,
        now: Instant,
    ) -> Option<&Server> {
        let own = || self.candidates(target).filter(move |it| it.belongs_to(target));
        let best = self.candidates(target).filter(|it| it.is_usable(now)).min_by_key(|it| {
            let detours = (!it.belongs_to(target), it.has_left, !it.leads(target));
            (failed_at.get(&it.address), detours)
        })?;
        if best.leads(target) {
            return Some(best);
        }
        // The leader has the best count of writes, so it is worth a short wait.
        let may_find_leader = own().any(|it| it.is_untried() && !it.is_late(now));
        // If most of its servers say that they can't serve, a detour doesn't help.
        let is_starting = 2 * own().filter(|it| it.answers(now)).count() > own().count()
            && !own().any(|it| it.is_usable(now));
        (!may_find_leader && !is_starting).then_some(best)
    }

    /// Returns an error if no server can be used, and waiting doesn't help.
    pub(crate) fn refusal(&self, topology: &Topology, now: Instant) -> Option<Error> {
        let is_undecided = topology.cluster.is_none() && self.has_tried_all(now);
        let refusals: Vec<_> = self.all.iter().filter_map(Server::refusal).collect();
        if is_undecided && refusals.contains(&ErrorKind::Denied) {
            return Some(Error::new(ErrorKind::Denied, self.describe(Target::Any, now)));
        }
        if is_undecided && self.reports().next().is_some() {
            let describe =
                |it: &Server| Some(format!("{} has the id {}", it.address, it.report()?.cluster));
            let ids: Vec<_> = self.all.iter().filter_map(describe).collect();
            let message = format!(
                "the addresses belong to different clusters or groups: {}. Name the servers of one",
                ids.join(", ")
            );
            return Some(Error::new(ErrorKind::WrongServer, message));
        }
        // Servers that are down must not hide that the others have been restored.
        let own = || self.all.iter().filter(|it| it.was_own);
        let most_refuse = 2 * own().filter_map(Server::refusal).count() > own().count();
        let is_final =
            refusals.len() == self.all.len() || most_refuse && self.reports().next().is_none();
        let kind = *refusals.first()?;
        is_final.then(|| Error::new(kind, self.describe(Target::Any, now)))
    }

    /// Describes the servers of a group, or all if none of them is known.
    pub(crate) fn describe(&self, target: Target, now: Instant) -> String {
        let is_known = self.candidates(target).any(|it| it.belongs_to(target));
        let servers = self
            .candidates(target)
            .filter(|it| !is_known || it.belongs_to(target) || it.may_be_balancer());
        servers.map(|it| it.describe(now)).collect::<Vec<_>>().join("; ")
    }
}
