//! How a leader changes the list. All that is left to do is in the list, so the next leader goes on.
//!
//! Raft keeps the log safe. These rules keep the cluster able to serve:
//!
//! - The first list waits until a majority, and each voter that answers, has sent a report. Programs without lists would refuse it
//!   and all later entries, but keep the leader in office.
//! - A learner votes only when it has its state and room, and reaches all voters that keep up. Otherwise a firewall would show only
//!   when the leader dies.
//! - A replacement promotes first. If too few voters keep up for that, it removes first.
//! - No change ends a majority that has room, or that is ready for the log's level.
//! - A service with [fixed addresses](Service::fixed_addresses) only replaces servers at these.

use super::{Control, Cx, Report, Server, number};
use crate::rsm::message::CommandRef;
use crate::rsm::{Newcomer, Service, Verdict, Wish, is_same_address};
use labrpc::{Instant, NodeId};
use raft::{Change, ChangeError, Consensus, Member, Members};
use std::time::Duration;

/// How often a leader looks at a list that has work left.
const INTERVAL: Duration = Duration::from_millis(100);

const UNCOMMITTED: &str = "no majority has stored the change yet";

const FIXED: &str = "a group keeps its addresses, and only replaces a server by one at the same address. To take it to other \
    machines, use 'kvraft join' and 'kvraft leave'";

impl<S: Service, R: Consensus> Server<S, R> {
    /// Returns when to call [`steer`](Self::steer).
    pub(in crate::rsm) fn next_steering(&self) -> Option<Instant> {
        self.changes.next_at.filter(|_| self.leading_term.is_some())
    }

    /// Takes the next step for each new server.
    pub(in crate::rsm) fn steer(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.continue_hand_over(cx) {
            return;
        }
        let list = self.list(cx.me);
        self.changes.next_at = Some(cx.now + INTERVAL);
        self.changes.obstacles.clear();
        for (member, note) in newcomers(&list) {
            if let Some(why) = self.settle(cx, &list, member, &note) {
                self.changes.obstacles.insert(member.id, why);
            }
        }
        if self.changes.obstacles.is_empty() {
            self.changes.next_at = None;
        } else {
            self.probe(cx, &list);
        }
    }

    /// Takes the next step towards a wish.
    pub(super) fn pursue(&mut self, cx: &mut Cx<'_, S, R>, token: u64, wish: &Wish) -> Verdict {
        let list = self.list(cx.me);
        self.probe(cx, &list);
        Verdict::Waits(match *wish {
            Wish::Add { ref address, replaces, founder } => {
                let note = Newcomer { address: address.clone(), replaces, token };
                return self.add(cx, &list, note, founder).unwrap_or_else(Verdict::Refused);
            }
            Wish::Remove(id) if self.committed_members().is_some_and(|it| it.has_removed(id)) => {
                return Verdict::Done(id);
            }
            Wish::Remove(id) if list.has_removed(id) => UNCOMMITTED.into(),
            Wish::Remove(id) | Wish::Lead(id) if list.get(id).is_none() => {
                return Verdict::Refused(no_voter(&list, id));
            }
            Wish::Remove(id) if list.get(id).is_some_and(|it| self.is_fixed(it)) => {
                return Verdict::Refused(FIXED.into());
            }
            Wish::Remove(id) if id == cx.me && self.room.others().is_empty() => {
                return Verdict::Refused(format!(
                    "server {} is the last voter: add another one first",
                    number(id)
                ));
            }
            Wish::Remove(id) => self.remove(cx, &list, id),
            Wish::Lead(id) if id == cx.me => return Verdict::Done(id),
            Wish::Lead(id) if list.is_voter(id) => self.hand_over(cx, Some(id)),
            Wish::Lead(id) => format!("server {} is still a learner", number(id)),
            Wish::StepDown(id) if id == cx.me => self.hand_over(cx, None),
            Wish::StepDown(id) => return Verdict::Done(id),
        })
    }

    fn list(&self, me: NodeId) -> Members {
        self.members()
            .cloned()
            .unwrap_or_else(|| Members::first(&[self.room.others(), &[me]].concat()))
    }

    fn probe(&self, cx: &mut Cx<'_, S, R>, list: &Members) {
        let (me, commit) = (cx.me, self.raft.status().commit);
        for member in list.servers.iter().filter(|it| it.id != me) {
            let pass_to = if member.is_voter { Vec::new() } else { self.room.others().to_vec() };
            Self::tell(cx, member.id, &Control::Probe { commit, pass_to });
        }
    }

    /// Adds a learner, or returns why it is refused.
    fn add(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        list: &Members,
        mut note: Newcomer,
        founder: Option<NodeId>,
    ) -> Result<Verdict, String> {
        if let Some((own, _)) = newcomers(list).find(|it| it.1.token == note.token) {
            // The id of an entry that is overwritten is given again, so two folders would have it.
            let is_committed = self.committed_members().is_some_and(|it| it.get(own.id).is_some());
            return Ok(if is_committed {
                Verdict::Done(own.id)
            } else {
                Verdict::Waits(UNCOMMITTED.into())
            });
        }
        if let Some(id) = note.replaces.filter(|it| !list.is_voter(*it)) {
            return Err(no_voter(list, id));
        }
        let address = &note.address;
        let (mut there, mut voter_there) = (founder.filter(|it| list.is_voter(*it)), founder);
        let mut inherited = None;
        for (other, its) in newcomers(list).filter(|it| is_same_address(&it.1.address, address)) {
            there = Some(other.id);
            if other.is_voter {
                voter_there = there;
            } else {
                inherited = its.replaces;
            }
        }
        let voter_there = voter_there.filter(|it| list.is_voter(*it));
        note.replaces = note.replaces.or(voter_there).or(inherited.filter(|it| list.is_voter(*it)));
        if let Some(id) = voter_there.filter(|it| note.replaces != Some(*it)) {
            return Err(format!(
                "{address} is the address of server {}, so it can replace only that one",
                number(id)
            ));
        }
        // A group that has left, or was restored, has no addresses in its plan. It keeps those of its servers.
        let moves =
            |fixed: &[String]| note.replaces != voter_there || fixed.is_empty() && there.is_none();
        if !self.may_use(address) || self.service.fixed_addresses().is_some_and(moves) {
            return Err(FIXED.into());
        }
        if let Some(id) = there.filter(|it| *it == cx.me || self.room.is_heard(*it, cx.now)) {
            return Ok(Verdict::Waits(format!(
                "server {} has just answered at {address}. If it still runs, stop it, or choose another address",
                number(id)
            )));
        }
        let change = Change::AddLearner { note: labgob::encode(&note).into() };
        list.after(&change).map_err(|why| why.to_string())?;
        Ok(Verdict::Waits(self.change(cx, list, &change)))
    }

    fn is_fixed(&self, member: &Member) -> bool {
        member.is_voter
            && self.service.fixed_addresses().is_some()
            && Newcomer::of(member).is_none_or(|it| self.may_use(&it.address))
    }

    fn may_use(&self, address: &str) -> bool {
        self.service
            .fixed_addresses()
            .is_none_or(|all| all.is_empty() || all.iter().any(|it| is_same_address(it, address)))
    }

    /// Takes the next step for a server that was added. Returns what it waits for, unless it has taken its place.
    fn settle(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        list: &Members,
        member: &Member,
        note: &Newcomer,
    ) -> Option<String> {
        let (id, old) = (member.id, note.replaces.filter(|it| list.is_voter(*it)));
        if member.is_voter {
            let Some(old) = old else {
                let is_done = |it: &Members| {
                    it.is_voter(id) && note.replaces.is_none_or(|old| it.has_removed(old))
                };
                return (!self.committed_members().is_some_and(is_done))
                    .then(|| UNCOMMITTED.into());
            };
            if !self.may_use(&note.address) {
                return Some(FIXED.into());
            }
            let unfit = self.fit_report(cx, id).err().filter(|_| id != cx.me);
            return Some(unfit.unwrap_or_else(|| self.remove(cx, list, old)));
        }
        let takes_its_place = |it: &Newcomer| {
            is_same_address(&it.address, &note.address)
                || it.replaces.is_some() && it.replaces == note.replaces
        };
        if newcomers(list).any(|(later, its)| later.id > id && takes_its_place(&its)) {
            return Some(self.remove(cx, list, id));
        }
        if !self.may_use(&note.address) {
            return Some(FIXED.into());
        }
        if let Err(why) = self.check_learner(cx, list, id) {
            return Some(why);
        }
        let promotion = Change::Promote(id);
        Some(match old {
            Some(old) if self.check_majority(cx, list, &promotion).is_err() => {
                self.remove(cx, list, old)
            }
            _ => self.change(cx, list, &promotion),
        })
    }

    /// Returns the report of another server, if that could serve.
    pub(super) fn fit_report(&self, cx: &Cx<'_, S, R>, id: NodeId) -> Result<&Report, String> {
        let why = match self.changes.report(id, cx.now) {
            None => "doesn't answer: start it, update it, or see its log".into(),
            Some(_) if !self.is_ready(id, self.sent_level()) => {
                "needs a later version of the program".into()
            }
            Some(Report { has_room: false, .. }) => "has a full disk".into(),
            Some(Report { has_state: false, lacks, .. }) => {
                format!("fetches or loads the state, and lacks {lacks} entries")
            }
            Some(report) => return Ok(report),
        };
        Err(format!("server {} {why}", number(id)))
    }

    fn check_learner(
        &mut self,
        cx: &Cx<'_, S, R>,
        list: &Members,
        id: NodeId,
    ) -> Result<(), String> {
        let keeping_up = self.raft.keeping_up(cx.now);
        let Report { lacks, hears, .. } = self.fit_report(cx, id)?;
        if !keeping_up.contains(&id) {
            return Err(format!("server {} catches up, and lacks {lacks} entries", number(id)));
        }
        match keeping_up
            .iter()
            .find(|it| **it != cx.me && list.is_voter(**it) && !hears.contains(it))
        {
            Some(other) => Err(format!(
                "server {} gets no answer from server {}: see their logs",
                number(id),
                number(*other)
            )),
            None => Ok(()),
        }
    }

    /// Checks that the cluster could serve after a change of its voters, also if the new one died.
    fn check_majority(
        &mut self,
        cx: &Cx<'_, S, R>,
        list: &Members,
        change: &Change,
    ) -> Result<(), String> {
        let (next, keeping_up) =
            (list.after(change).map_err(|why| why.to_string())?, self.raft.keeping_up(cx.now));
        let report = |id| self.changes.report(id, cx.now);
        let is_up = |id| {
            id == cx.me
                || keeping_up.contains(&id)
                    && report(id).is_some()
                    && self.is_ready(id, self.sent_level())
        };
        let has_room = |id| {
            if id == cx.me { cx.disk.has_room() } else { report(id).is_some_and(|it| it.has_room) }
        };
        if !self.room.others().is_empty() && !next.is_majority(&|id| list.is_voter(id) && is_up(id))
        {
            let missing = numbers(self.room.others().iter().copied().filter(|it| !is_up(*it)));
            return Err(format!(
                "too few voters would be up. First start, replace or remove those that are down or behind: server {missing}"
            ));
        }
        if list.is_majority(&has_room) && !next.is_majority(&has_room) {
            return Err("too few voters would have room on their disks".into());
        }
        Ok(())
    }

    /// Removes a server if that is possible. Returns what this leader waits for.
    fn remove(&mut self, cx: &mut Cx<'_, S, R>, list: &Members, id: NodeId) -> String {
        if id != cx.me {
            return self.change(cx, list, &Change::Remove(id));
        }
        self.check_majority(cx, list, &Change::Remove(id))
            .err()
            .unwrap_or_else(|| self.hand_over(cx, None))
    }

    /// Makes a change if that is possible. Returns what this leader waits for.
    fn change(&mut self, cx: &mut Cx<'_, S, R>, list: &Members, change: &Change) -> String {
        let has_lists = |id| self.changes.report(id, cx.now).is_some();
        if self.members().is_none() && !self.are_enough(cx.now, has_lists) {
            let silent = numbers(self.room.others().iter().copied().filter(|it| !has_lists(*it)));
            return format!(
                "no answer from server {silent}. If it is down, this takes a few seconds. If it runs, update its program"
            );
        }
        let is_of_voter = matches!(*change, Change::Promote(_))
            || matches!(*change, Change::Remove(id) if list.is_voter(id));
        if is_of_voter && let Err(why) = self.check_majority(cx, list, change) {
            return why;
        }
        // The state says which addresses are fixed.
        if self.hands_over(cx.now) || self.is_loading() || self.apply_at.is_some() {
            return "the leader hands over, or loads its state".into();
        }
        let no_op = labgob::encode(&CommandRef::<S::Op>::NoOp);
        let result =
            self.raft.change(&mut cx.nested(&mut self.outbox), list.version, change, &no_op);
        self.after_raft(cx);
        match result {
            Ok(_) | Err(ChangeError::Uncommitted) => UNCOMMITTED.into(),
            Err(why) => why.to_string(),
        }
    }
}

fn newcomers(list: &Members) -> impl Iterator<Item = (&Member, Newcomer)> {
    list.servers.iter().filter_map(|it| Some((it, Newcomer::of(it)?)))
}

fn numbers(ids: impl Iterator<Item = NodeId>) -> String {
    ids.map(|it| number(it).to_string()).collect::<Vec<_>>().join(", ")
}

fn no_voter(list: &Members, id: NodeId) -> String {
    let voters = numbers(list.servers.iter().filter(|it| it.is_voter).map(|it| it.id));
    format!("the cluster has no voter {}, but only {voters}", number(id))
}
