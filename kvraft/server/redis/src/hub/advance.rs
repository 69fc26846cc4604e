//! Runs the parts of the hub after a step of the server.

use super::channels::Channels;
use super::operations::Router;
use super::{Environment, Hub};
use crate::draft::host::Host;
use crate::shared::Shared;
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use kvraft_store::Store;
use labrpc::Instant;
use raft::Index;

impl Hub {
    /// Does all that is possible now, in this order:
    ///
    /// 1. Delivers messages, and ends the catch-ups that the replica has reached. Step 2 must not
    ///    take these for overdue, and step 3 goes on with their waiters.
    /// 2. Disconnects the clients that this replica can't serve, before they take an element.
    /// 3. Lets each waiter try its command, sleep or time out.
    /// 4. With groups, lets the feeds read the archive, before the archive drops old messages.
    /// 5. Advances the queries, whose answers have come as messages in step 1.
    /// 6. Begins one catch-up for all clients that need it, including the waiters of step 3.
    /// 7. Sends the operations that the earlier steps have queued. Only this changes the server, so
    ///    they all see the same state of the replica.
    pub(crate) fn advance(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        router: &mut dyn Router,
        environment: Environment<'_>,
    ) {
        let Environment { shared, servers, .. } = environment;
        let (now, applied) = (cx.now, server.server().applied());
        self.deliver(now, applied, shared);
        self.disconnect_unserved(now, server);
        self.advance_waiters(now, server, environment);
        self.advance_feeds(now, server, router, shared);
        let queries = &mut self.audience.own.queries;
        queries.advance(now, servers, shared, &mut self.operations, &mut self.notifier);
        self.kills.advance(cx, router, shared, &mut self.notifier);
        self.maybe_catch_up(now, applied);
        self.operations.start_new(server, cx, router, shared);
        if !self.waiters.to_withdraw.is_empty() {
            self.operations.withdraw_tries(server, router, &self.waiters.to_withdraw);
            self.waiters.to_withdraw.clear();
        }
    }

    fn deliver(&mut self, now: Instant, applied: Index, shared: &Shared) {
        let Self { waiters, audience, operations, notifier, .. } = self;
        audience.own.queries.on_time(now);
        let caught_up = audience.own.deliver_and_confirm(applied, shared, operations, notifier);
        waiters.on_caught_up(caught_up);
    }

    fn disconnect_unserved(&mut self, now: Instant, server: &Server<Store>) {
        let Self { waiters, audience, operations, notifier, .. } = self;
        let replica = server.server();
        if replica.is_cluster_busy(now) {
            audience.all_mut().for_each(|it| it.catch_ups.restart_deadlines(now));
        }
        if audience.own.catch_ups.is_overdue(now) {
            let why = "this server hasn't caught up with a leader for ten seconds";
            audience.own.disconnect(why, notifier);
            waiters.disconnect(operations, notifier);
        }
        // A replica that loads a snapshot has only some of its keys.
        if self.is_stopping || replica.is_loading() || !replica.has_state() {
            waiters.disconnect(operations, notifier);
        }
    }

    fn advance_waiters(
        &mut self,
        now: Instant,
        server: &Server<Store>,
        Environment { shared, clock, lookup, servers }: Environment<'_>,
    ) {
        let Self { waiters, audience, operations, notifier, .. } = self;
        let replica = server.server();
        waiters.wake_finished_copies(replica.service(), operations);
        let host = Host { shared, clock, audience, lookup, watchdog: None, interrupt: None };
        waiters.set_servers(servers);
        waiters.advance(now, replica.service().service(), &host, operations, notifier);
    }

    fn advance_feeds(
        &mut self,
        now: Instant,
        server: &Server<Store>,
        router: &dyn Router,
        shared: &Shared,
    ) {
        let Self { audience, archive, operations, notifier, .. } = self;
        let store = server.server().service().service();
        if audience.has_groups && router.is_delayed(now, None) {
            archive.restart_ages(now);
        }
        for (database, feed) in &mut audience.feeds {
            if router.is_delayed(now, Some(*database)) {
                feed.channels.catch_ups.restart_deadlines(now);
            }
            feed.follow_era(router.era_of(server, *database), notifier);
            feed.advance(now, (store, archive), shared, operations, notifier);
        }
        archive.advance(now, store, server.leader().is_some(), operations);
    }

    /// Begins a catch-up if a client needs one, or if the periodic check is due.
    fn maybe_catch_up(&mut self, now: Instant, applied: Index) {
        let Channels { catch_ups, subscribers, .. } = &mut self.audience.own;
        let is_check = catch_ups.take_due_check(now);
        if is_check {
            // Notifications omit deleted and expired keys, but those can end a wait too.
            self.waiters.check_all();
        }
        if !self.waiters.is_empty() || !subscribers.is_empty() {
            catch_ups.schedule_check(now);
        }
        let is_requested = catch_ups.has_new_changes() || self.waiters.needs_catch_up();
        let begins_for_clients = is_requested && catch_ups.has_room();
        // Any catch-up under way serves as the check.
        let begins_for_check = is_check && catch_ups.is_empty();
        if begins_for_clients || begins_for_check {
            catch_ups.begin(now, applied, self.waiters.take_behind(), &mut self.operations);
        }
    }
}
