//! What the driver of a [`Member`] can ask and tell it, beside requests and replies.

use crate::group::{GroupOp, Membership, Route};
use crate::sharding::condition::{Condition, Invalid};
use crate::sharding::contacts::Trouble;
use crate::sharding::encodings::TRY_AGAIN;
use crate::sharding::router::Sender;
use crate::sharding::visits::{Visit, Visitor};
use crate::sharding::{Answer, Ask, Cx, Member, Request, membership, routed_form};
use crate::{Command, Response, Store, describe_route};
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::slots::slot_of_database;
use kvraft_engine::{Envelope, Gateway, Once, OnceOp, SessionId};
use labrpc::{Instant, NodeId};
use raft::beyond::Extensions;
use std::time::Duration;

impl Member {
    /// Returns what the clients of this server can expect.
    pub fn condition(&self, now: Instant) -> Condition {
        self.health.condition(now, &self.view, &self.detector)
    }

    /// Returns why this server must serve no client, if it knows that its replica is wrong.
    #[inline]
    pub fn invalid<R: Extensions>(
        &self,
        gateway: &Gateway<Store, R>,
        now: Instant,
    ) -> Option<Invalid> {
        self.health.invalid(now, membership(gateway), &self.view)
    }

    /// Notes that this server was [taken for a group](Invalid::TakenForGroup) before its start.
    pub fn set_taken_for_group(&mut self) {
        self.health.is_taken_for_group = true;
    }

    /// Returns a [line](describe_route) for each run of slots whose owner this server knows.
    pub fn routes(&self) -> String {
        let runs = self.view.known_routes();
        runs.map(|(slots, &(number, owner))| describe_route(slots, number, owner) + "\n").collect()
    }

    /// Returns a number that changes whenever the [routes](Self::routes) do.
    pub fn routes_version(&self) -> u64 {
        // Numbers only grow.
        let mut sum = 0_u64;
        for (slots, (number, _)) in self.view.known_routes() {
            sum = sum.wrapping_add(number.wrapping_add(1).wrapping_mul(slots.len() as u64));
        }
        sum
    }

    /// Promises that a link delivers each request and reply, or [reports](Member::on_lost) that it
    /// broke. Fewer requests are repeated then.
    #[must_use]
    pub fn with_reliable_links(mut self) -> Self {
        self.rpcs.are_links_reliable = true;
        self
    }

    /// Handles the news that a part of a long request or reply has passed a
    /// [reliable link](Self::with_reliable_links).
    pub fn on_progress(&mut self, now: Instant, address: &str) {
        if self.rpcs.are_links_reliable {
            self.view.contacts.on_progress(now, address);
        }
    }

    /// Does what [`on_lost`](Member::on_lost) does, if no request has left since the last loss.
    pub fn on_refused(&mut self, now: Instant, address: &str) {
        self.view.avoid(address, Trouble::Lost);
        self.rpcs.on_lost(now, address, false, &mut self.view);
    }

    /// Starts a command of the server itself, in a whole database of a store with groups. If it
    /// gets no answer, it can be [repeated](Self::repeat) until its session is closed.
    pub fn start_own<R: Extensions>(
        &mut self,
        gateway: &Gateway<Store, R>,
        now: Instant,
        session: usize,
        command: Command,
        once: Option<(SessionId, Seq)>,
    ) {
        self.router.start(now, session, routed_form(gateway, command), once, Sender::Server);
    }

    /// Sends such a command again. It still takes effect at most once.
    pub fn repeat(&mut self, now: Instant, session: usize) {
        self.router.repeat(now, &self.view, &mut self.rpcs, session);
    }

    /// Does what [`Gateway::withdraw`] does, at whichever group the command waits.
    pub fn withdraw<R: Extensions>(&mut self, gateway: &mut Gateway<Store, R>, session: usize) {
        gateway.withdraw(session);
        for id in self.router.withdraw(session).into_iter().chain(self.pins.rpc(session)) {
            self.rpcs.withdraw(gateway, id);
        }
    }

    /// Withdraws the requests of other servers that pass a test of their sender and their id.
    pub fn withdraw_forwarded<R: Extensions>(
        &self,
        gateway: &mut Gateway<Store, R>,
        is_meant: impl Fn(usize, u64) -> bool,
    ) {
        for (session, request) in &self.requests {
            if is_meant(request.sender, request.id) {
                gateway.withdraw(*session);
            }
        }
    }

    /// Ends the writes under way without an answer, because a freeze has outlasted their deadline.
    pub fn expire_writes<R: Extensions>(&mut self, gateway: &mut Gateway<Store, R>, now: Instant) {
        self.router.expire_writes(now, &mut self.rpcs);
        self.pins.expire(&mut self.rpcs, &mut self.finished);
        self.rpcs.close_abandoned(gateway);
    }

    /// Lets the groups forget the results that this server has received, if that is due. Returns
    /// when to call this again.
    #[inline]
    pub fn forget_delivered<R: Extensions>(
        &mut self,
        gateway: &mut Gateway<Store, R>,
        cx: &mut Cx<'_, R>,
    ) -> Option<Instant> {
        if self.router.delivered.next_wakeup()? <= cx.now {
            let me = membership(gateway).map(Membership::me);
            for ((group, client), seq) in self.router.delivered.take(cx.now) {
                if Some(group) == me {
                    gateway.forget_result(cx, client, seq);
                } else if let Some(op) = Once::<Store>::forget(client, seq) {
                    self.rpcs.tell(&self.view, group, op);
                }
            }
        }
        self.router.delivered.next_wakeup()
    }

    /// Returns whether the calls since the last [`advance`](Member::advance) have left something to
    /// send or to take.
    pub fn has_work(&self, now: Instant) -> bool {
        self.router.next_wakeup().is_some_and(|at| at <= now)
            || self.rpcs.has_work()
            || !self.rpcs.requests.is_empty()
            || !self.replies.is_empty()
            || !self.visits.new.is_empty()
    }

    /// Returns whether long work or a long message delays a database. With `None`, returns whether
    /// any group does long work.
    pub fn is_delayed(&self, now: Instant, database: Option<u8>) -> bool {
        match database.map(slot_of_database) {
            Some(slot) => {
                self.view.is_delayed(now, slot) || self.view.is_behind_transfer(now, slot)
            }
            None => self.view.contacts.busy_groups(now).next().is_some(),
        }
    }

    /// Returns a number that grows when a database is served again after the loss of its group.
    /// It may be 0 while the database has no known group.
    pub fn era_of<R: Extensions>(&self, gateway: &Gateway<Store, R>, database: u8) -> u64 {
        let slot = slot_of_database(database);
        let routed = self.view.route(slot).map_or(0, |(number, _)| number);
        // The view can lag behind this server's own replica.
        let own = membership(gateway).map_or(0, |it| it.slots().get(slot).place.number);
        // The lower half of a slot's number counts its moves: see `Plan::era`.
        routed.max(own) >> u32::BITS
    }

    /// Returns a visit for each voter of each group but `me`, with its address. The driver sends
    /// these requests, and takes their replies.
    pub fn visits_to_all(&self, me: NodeId, id: u64, question: Envelope) -> Vec<(String, Request)> {
        let Some(plan) = &self.view.plan else { return Vec::new() };
        let command = Command::In { database: 0, command: Box::new(Command::from(question)) };
        let route = Route { slots: Vec::new(), own_since: None };
        let session = SessionId { client: ClientId::new(id), since: 0 };
        let op = Command::from(GroupOp::Client { route, command });
        let ask = Ask::Do(OnceOp { session, seq: Seq::new(1), op });
        let own = self.voters.servers.iter().find(|it| it.0 == me).map(|it| &it.1);
        let mut visits = Vec::new();
        for group in plan.living() {
            for address in group.servers.iter().filter(|it| Some(*it) != own) {
                let to = Some((plan.store, group.id));
                visits.push((address.clone(), Request { id, to, ask: ask.clone() }));
            }
        }
        visits
    }

    /// Returns the next visit, which the driver must [end](Self::end_visit).
    #[inline]
    pub fn next_visit(&mut self) -> Option<Visit> {
        self.visits.new.pop_front()
    }

    /// Answers a visit. Without an answer, the visitor tries again where the database is by now.
    pub fn end_visit<R: Extensions>(
        &mut self,
        gateway: &Gateway<Store, R>,
        now: Instant,
        id: u64,
        answer: Option<Envelope>,
    ) {
        let Some((visitor, op)) = self.visits.end(id) else { return };
        let store = gateway.server().service().service();
        let answer = match answer {
            Some(answer) => Answer::Done(Response::from(answer)),
            None => store.refuses_to_run(&op).map_or(TRY_AGAIN, Answer::Refused),
        };
        match visitor {
            Visitor::Other(sender, id) => self.reply(gateway, sender, id, answer),
            Visitor::Own(id) => self.rpcs.on_answer(now, id, None, answer),
        }
    }

    /// Returns how many databases this server copies to other groups, as their leader.
    pub fn copies(&self) -> usize {
        self.mover.copies()
    }

    /// Returns for how long the latest database that this server has moved wasn't served.
    pub fn last_pause(&self) -> Option<Duration> {
        self.mover.last_pause
    }

    /// Returns the databases that stay here because clients write faster than they are copied.
    pub fn outrun_databases(&self) -> Vec<u8> {
        self.mover.outrun.iter().copied().collect()
    }
}
