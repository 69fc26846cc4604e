//! Drives the [`Member`] of a server with real connections, so that its cluster can be one of
//! several groups.

mod broadcasts;
mod incoming;
mod invalid;

use super::link::{MAX_FRAME, MAX_LONG_FRAME, MAX_OVERHEAD, write_frame};
use super::outgoing::{LinkEvent, Outgoing};
use broadcasts::Broadcasts;
use incoming::Incoming;
use kvraft::rsm::Seq;
use kvraft_engine::{Envelope, Finished, NoAnswer, SessionId};
use kvraft_host::dispatch::Cx;
use kvraft_host::health::{Health, SERVES};
use kvraft_host::metrics::Kind::{Counter, Gauge, Text};
use kvraft_host::metrics::{Metric, metric};
use kvraft_host::{Links, Sockets};
use kvraft_redis::{Router, Shared};
use kvraft_store::group::Layout;
use kvraft_store::handover::Phase;
use kvraft_store::sharding::{Answer, Ask, Member, membership};
use kvraft_store::sharding::{Condition, Invalid, Visit};
use kvraft_store::{Command, Response, Store, group};
use labrpc::{Instant, NodeId};
use raft::{Consensus, Index};
use runtime::Output;
use runtime::internal::Reserve;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;

type Server = kvraft_host::Server<Store>;

/// How much the unread input of all links can exceed `--max-input`. A parcel must arrive whatever
/// that limit is: no group serves its slots meanwhile.
const SPARE_INPUT: usize = 4 * MAX_FRAME;

/// How many links are reserved beside one for each server of the store: for commands, and for
/// groups that have left.
const SPARE_LINKS: usize = 32;

/// Takes the commands of a server's clients to the groups that have their keys.
pub(crate) struct Groups {
    pub member: Member,
    shared: Rc<Shared>,
    outgoing: Outgoing,
    broadcasts: Broadcasts,
    /// Links that others have opened. Unlike the number of a connection, their number is never used
    /// again, so a late reply can't reach the next one.
    incoming: BTreeMap<usize, Incoming>,
    by_client: BTreeMap<usize, usize>,
    last_link: usize,
    /// Links with new input.
    with_input: Vec<usize>,
    /// Links with new output.
    with_output: Vec<usize>,
    /// See [`Links::hold_until`].
    held_until: Option<Instant>,
    /// When to let the groups forget the results that this server has received.
    forget_at: Option<Instant>,
    /// Whether a link has ended since the links were last read.
    has_lost_link: bool,
    /// Whether this server has found out if the store has groups.
    is_informed: bool,
    /// How many servers the store has, if it has groups.
    servers: usize,
    /// Why this server serves no client.
    invalid: Option<Invalid>,
    /// The file by which a restarted server knows that it was taken for a group.
    marker: Option<PathBuf>,
    now: Instant,
}

impl Groups {
    /// Creates the state for a server that has just started. `servers` are the addresses of its
    /// cluster.
    pub(crate) fn new(
        shared: Rc<Shared>,
        links: impl Sockets + 'static,
        servers: Vec<String>,
    ) -> Self {
        let servers = (0..).map(NodeId::new).zip(servers).collect();
        Self {
            member: Member::new(servers, shared.new_client().get()).with_reliable_links(),
            outgoing: Outgoing::new(Box::new(links), Box::new(shared.password())),
            shared,
            broadcasts: Broadcasts::default(),
            incoming: BTreeMap::new(),
            by_client: BTreeMap::new(),
            last_link: 0,
            with_input: Vec::new(),
            with_output: Vec::new(),
            held_until: None,
            forget_at: None,
            has_lost_link: false,
            is_informed: false,
            servers: 0,
            invalid: None,
            marker: None,
            now: Instant::ZERO,
        }
    }

    /// Notes whether the store has groups. After a start, a server whose folder is marked for them
    /// learns that only from its log.
    fn look_at(&mut self, server: &Server) {
        let replica = server.server();
        let has_caught_up = || {
            let commit = Consensus::status(replica.raft()).commit;
            server.leader().is_some() && commit > Index::BEFORE_FIRST && replica.applied() >= commit
        };
        if let Some(group) = membership(server) {
            self.shared.use_groups(group.plan());
            self.servers = group.plan().living().map(|it| it.servers.len().max(1)).sum();
        }
        let is_unmarked = replica.has_state() && replica.disk_level() < group::LEVEL;
        self.is_informed =
            self.is_informed || self.shared.has_groups() || is_unmarked || has_caught_up();
    }

    fn read_links(&mut self, server: &mut Server, cx: &mut Cx<'_, Store>) {
        let max_frame = if self.shared.has_groups() { MAX_LONG_FRAME } else { MAX_FRAME };
        if self.held_until.take_if(|at| *at <= cx.now).is_some() {
            self.with_input.extend(self.incoming.keys());
        }
        let mut withdrawn = BTreeSet::new();
        for number in std::mem::take(&mut self.with_input) {
            let Some(link) = self.incoming.get_mut(&number) else { continue };
            link.heard_at = Some(cx.now);
            for id in link.read(max_frame) {
                if link.remove(id) {
                    self.member.reply(server, number, id, Answer::None(NoAnswer::Superseded));
                } else {
                    withdrawn.insert((number, id));
                }
            }
            if link.is_closing {
                self.with_output.push(number);
            }
            while self.held_until.is_none()
                && let Some(request) = link.next_request()
            {
                if let Ask::Reach(address) = &request.ask {
                    self.outgoing.try_to_reach(cx.now, address, (number, request.id));
                } else {
                    self.member.on_request(server, cx, number, request);
                }
            }
            let unread = link.input.unread();
            self.shared.count_input(std::mem::replace(&mut link.counted, unread), unread);
            if unread > MAX_OVERHEAD {
                self.limit_input();
            }
        }
        // The other side of a lost link repeats what its clients still wait for.
        if std::mem::take(&mut self.has_lost_link) || !withdrawn.is_empty() {
            self.member.withdraw_forwarded(server, |link, id| {
                withdrawn.contains(&(link, id)) || !self.incoming.contains_key(&link)
            });
        }
    }

    /// Closes links with long input while all together have too much. The one that has been silent
    /// longest goes first. The last one stays, because the parcel of a database can have any size.
    fn limit_input(&mut self) {
        let limit = self.shared.max_input().saturating_add(SPARE_INPUT);
        while self.incoming.values().map(|it| it.counted).sum::<usize>() > limit {
            let mut long: Vec<_> =
                self.incoming.iter_mut().filter(|(_, it)| it.counted > MAX_OVERHEAD).collect();
            long.sort_by_key(|(_, it)| it.heard_at);
            let [(number, link), _, ..] = &mut long[..] else { break };
            link.close("the links have sent too much at a time for --max-input");
            self.shared.count_input(std::mem::take(&mut link.counted), 0);
            self.with_output.push(**number);
        }
    }
}

/// The methods of `StoreDispatch` with the same names pass on to these.
impl Groups {
    pub(crate) fn advance(&mut self, server: &mut Server, cx: &mut Cx<'_, Store>) {
        self.now = cx.now;
        self.look_at(server);
        if !self.with_input.is_empty() || self.has_lost_link || self.held_until.is_some() {
            self.read_links(server, cx);
        }
        self.outgoing.read(cx.now, |event| match event {
            LinkEvent::Reply(from, reply) => {
                if !self.broadcasts.on_reply(cx.now, from, &reply) {
                    self.member.on_reply(cx.now, from, reply);
                }
            }
            LinkEvent::Lost(address) => {
                self.broadcasts.on_failed_link(cx.now, address);
                self.member.on_lost(cx.now, address);
            }
            LinkEvent::Refused(address) => {
                self.broadcasts.on_failed_link(cx.now, address);
                self.member.on_refused(cx.now, address);
            }
            LinkEvent::Progress(address) => self.member.on_progress(cx.now, address),
            LinkEvent::Reached((link, id), result) => {
                self.member.reply(server, link, id, Answer::Reached(result));
            }
        });
        self.member.advance(server, cx);
        let invalid = self.member.invalid(server, cx.now);
        if invalid != self.invalid {
            self.set_invalid(invalid);
        }
        self.forget_at = self.member.forget_delivered(server, cx);
        self.broadcasts.advance(cx.now, &mut self.outgoing);
        while let Some((address, request)) = self.member.next_request() {
            self.outgoing.add(cx.now, address, &request);
        }
        while let Some((number, reply)) = self.member.next_reply() {
            let Some(link) = self.incoming.get_mut(&number) else { continue };
            self.with_output.extend(link.output.is_empty().then_some(number));
            write_frame(&reply, &mut link.output);
            if reply.answer != Answer::Busy {
                link.on_answered(reply.id);
            }
        }
    }

    /// Returns whether there is something to do since the last [`advance`](Self::advance).
    #[inline]
    pub(crate) fn has_work(&self, now: Instant) -> bool {
        self.shared.has_groups() && self.member.has_work(now)
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        if self.has_work(self.now) {
            return Some(self.now);
        }
        let times = [
            self.outgoing.next_wakeup(self.now),
            self.broadcasts.next_wakeup(),
            self.held_until,
            self.forget_at,
        ];
        times.into_iter().flatten().chain(self.member.next_wakeup()).min()
    }

    pub(crate) fn expire_writes(&mut self, server: &mut Server, now: Instant) {
        for (number, link) in &mut self.incoming {
            link.close("this server was frozen, so the link's requests are past their deadline");
            self.with_output.push(*number);
        }
        self.outgoing.drop_unsent();
        self.member.expire_writes(server, now);
    }

    pub(crate) fn is_ready(&self, server: &Server) -> bool {
        self.invalid.is_none() && (self.is_informed || server.server().disk_level() < group::LEVEL)
    }

    pub(crate) fn is_atomic(&self, server: &Server, command: &Command) -> bool {
        if let Some(group) = membership(server) {
            self.shared.use_groups(group.plan());
        }
        command.is_for_all_keys() || self.shared.is_atomic(command)
    }

    /// A group that is down for all servers fails no check. Otherwise, a load balancer would take
    /// the other groups away too.
    pub(crate) fn health(&self, server: &Server) -> Health {
        let Condition { is_cut_off, silent, .. } = self.member.condition(self.now);
        let serves_nothing = membership(server)
            .is_some_and(|it| it.plan().wishes.runs().all(|(_, id)| silent.contains(id)));
        if let Some(why) = self.invalid {
            Err(invalid::explain(why))
        } else if is_cut_off {
            Err("this server doesn't reach a group that other servers reach: see its log")
        } else if serves_nothing {
            Err("no group that has slots answers")
        } else if silent.is_empty() {
            Ok(SERVES)
        } else {
            Ok("this server can serve clients, but not for all keys: a group doesn't answer")
        }
    }

    #[rustfmt::skip]
    pub(crate) fn metrics(&self, server: &Server) -> Vec<Metric> {
        let (count, ago) = self.shared.cross_slot_commands();
        let condition = self.member.condition(self.now);
        let mut figures = vec![
            metric("groups", Gauge, membership(server).map_or(1, |it| it.plan().living().count()), "Groups of the store."),
            metric("routes_version", Text, self.member.routes_version(), "Changes with the reply to ROUTES."),
            metric("taken_for_group", Gauge, u8::from(self.invalid == Some(Invalid::TakenForGroup)), "1 if this cluster knows no groups, but the servers of a store take it for one of theirs."),
            metric("cross_slot_commands", Counter, count, "Commands in database 0 that need keys of several slots at one moment. It refuses them once it is split."),
        ];
        figures.extend(ago.map(|ago| metric("cross_slot_seconds_ago", Gauge, ago.as_secs(), "Time since the last such command.")));
        if let Some(group) = membership(server) {
            let slots = |phase| group.slots().runs().filter(|(_, it)| it.is(phase)).map(|(run, _)| run.len()).sum::<usize>();
            let outrun = self.member.outrun_databases();
            let servers = group.plan().living().flat_map(|it| it.servers.iter().map(|address| format!("{}={address}", it.id)));
            figures.extend([
                metric("store_id", Text, group.plan().store, "A number that all groups share."),
                metric("group_id", Text, group.me(), "Name of this server's group among the groups."),
                metric("group_servers", Text, servers.collect::<Vec<_>>().join(","), "The servers of all groups, for clerks."),
                metric("group", Gauge, group.plan().group(group.me()).map_or(0, |it| it.number), "Number of this server's group; 0 if it isn't in the store."),
                metric("plan_version", Gauge, group.plan().version, "Grows when groups join or leave, or slots should move."),
                metric("served_slots", Gauge, slots(Phase::Serving), "Slots that this group serves."),
                metric("leaving_slots", Gauge, slots(Phase::Leaving), "Slots on their way from this group to another. No group serves them."),
                metric("misrouted_slots", Gauge, condition.misrouted_slots, "Slots that this server doesn't know to be where the plan wants them."),
                metric("unreachable_groups", Gauge, condition.silent.iter().filter(|id| **id != group.me()).count(), "Other groups from which this server gets no answer."),
                metric("forwarded_requests", Counter, self.member.forwarded(), "Requests that this server has sent to other groups."),
                metric("database_0", Text, if group.plan().layout() == Layout::Whole { "whole" } else { "split" }, "Whether database 0 lives in one group, or is split over all."),
                metric("copied_databases", Gauge, self.member.copies(), "Databases that this leader copies to other groups, while it serves them."),
                metric("outrun_databases", Gauge, outrun.len(), "Databases that should move, but stay here because clients write faster than this leader copies."),
            ]);
            if let Some(pause) = self.member.last_pause() {
                figures.push(metric("last_move_pause_seconds", Gauge, pause.as_secs_f64(), "For how long the latest database that this server has moved wasn't served."));
            }
            if !outrun.is_empty() {
                let numbers: Vec<_> = outrun.iter().map(u8::to_string).collect();
                figures.push(metric("outrun_database_numbers", Text, numbers.join(","), "Their numbers."));
            }
        }
        figures
    }

    pub(crate) fn next_output(&mut self) -> Option<Output<'_>> {
        self.outgoing.flush();
        while let Some(number) = self.with_output.pop() {
            if self.incoming.contains_key(&number) {
                let link = self.incoming.get_mut(&number)?;
                let (client, close, has_more) = (link.client, link.is_closing, link.has_queued());
                return Some(Output { client, bytes: &mut link.output, close, has_more });
            }
        }
        None
    }
}

impl Links for Groups {
    fn reserve(&self) -> Reserve {
        let links = if self.servers > 0 { self.servers + SPARE_LINKS } else { 0 };
        Reserve { links, used: self.incoming.len() }
    }

    fn add_link(&mut self, client: usize, output: Vec<u8>) {
        self.last_link += 1;
        self.by_client.insert(client, self.last_link);
        let link = Incoming::new(client, self.shared.users_version(), output);
        self.incoming.insert(self.last_link, link);
        self.with_output.push(self.last_link);
    }

    fn receive(&mut self, client: usize, bytes: &[u8]) {
        if let Some(number) = self.by_client.get(&client) {
            let link = self.incoming.get_mut(number).expect("a link is in both tables");
            if link.users_version != self.shared.users_version() && !link.is_closing {
                link.close("the users have changed, so it must log in again");
                self.with_output.push(*number);
            }
            link.input.receive(if link.is_closing { &[] } else { bytes });
            self.with_input.push(*number);
        }
    }

    fn wants_input(&self, client: usize) -> bool {
        self.by_client.get(&client).is_some_and(|number| self.incoming[number].wants_input())
    }

    fn hold_until(&mut self, time: Instant) {
        // Otherwise one stall after another could hold the links for ever.
        self.held_until.get_or_insert(time);
    }

    fn remove_link(&mut self, client: usize) {
        if let Some(link) = self.by_client.remove(&client).and_then(|it| self.incoming.remove(&it))
        {
            self.shared.count_input(link.counted, 0);
            self.has_lost_link = true;
        }
    }
}

impl Router for Groups {
    #[inline]
    fn next_finished(&mut self) -> Option<Finished<Response>> {
        self.member.next_finished()
    }

    fn start(
        &mut self,
        server: &Server,
        now: Instant,
        session: usize,
        command: Command,
        once: Option<(SessionId, Seq)>,
    ) {
        self.member.start_own(server, now, session, command, once);
    }

    fn repeat(&mut self, now: Instant, session: usize) {
        self.member.repeat(now, session);
    }

    fn close(&mut self, server: &mut Server, session: usize) {
        self.member.close(server, session);
    }

    fn withdraw(&mut self, server: &mut Server, session: usize) {
        self.member.withdraw(server, session);
    }

    fn is_delayed(&self, now: Instant, database: Option<u8>) -> bool {
        self.member.is_delayed(now, database)
    }

    fn era_of(&self, server: &Server, database: u8) -> u64 {
        self.member.era_of(server, database)
    }

    fn visit_all(&mut self, cx: &Cx<'_, Store>, id: u64, question: Envelope) -> usize {
        let visits = self.member.visits_to_all(cx.me, id, question);
        let count = visits.len();
        for (address, request) in visits {
            self.broadcasts.add(cx.now, address, request);
        }
        count
    }

    fn ask_as_user(&mut self, now: Instant, id: u64, address: String, request: Vec<u8>) {
        self.outgoing.ask_as_user(now, id, address, request);
    }

    fn next_user_reply(&mut self) -> Option<(u64, String, Result<String, String>)> {
        self.outgoing.user_requests.results.pop()
    }

    fn next_answer(&mut self) -> Option<(u64, Envelope)> {
        self.broadcasts.answers.pop()
    }

    fn next_visit(&mut self) -> Option<(u64, u8, Envelope)> {
        let Visit { id, database, question } = self.member.next_visit()?;
        Some((id, database, question))
    }

    fn end_visit(&mut self, server: &Server, now: Instant, id: u64, answer: Option<Envelope>) {
        self.member.end_visit(server, now, id, answer);
    }
}
