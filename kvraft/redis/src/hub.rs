//! Keeps a server's waiters and subscribers up to date with the log.
//!
//! A client that waits or subscribes stays at its own server, which may be a follower. The driver
//! tells the hub what that server's replica has applied, and the hub writes to the mailboxes of the
//! clients. Its parts are:
//!
//! | part | job |
//! |---|---|
//! | [`waiters`] | the clients in a blocking command, such as `BLPOP` |
//! | [`dry_run`] | runs their commands on this replica, to see which are worth sending |
//! | [`shares`] | leaves some elements to the waiters of other servers |
//! | [`subscribers`] | which client has subscribed to what |
//! | [`backlog`] | the messages that are applied, but not delivered yet |
//! | [`queries`] | `PUBSUB` and `CLIENT`, which need the clients of all servers |
//! | [`catch_ups`] | finds out when this replica has all that the leader had applied |
//! | [`operations`] | what the server sends to the leader for these parts |
//!
//! The hub makes two promises. No client keeps waiting while one of its keys has an element for it.
//! A subscriber gets each message exactly once, from the confirmation of its subscription on. If a
//! server can't keep a promise, it disconnects the client, whose library then reconnects.

mod backlog;
mod catch_ups;
mod dry_run;
mod operations;
pub mod queries;
mod shares;
pub mod subscribers;
pub mod waiters;

use crate::draft::host::{Clock, Host};
use crate::mailbox::{Blocker, Notifier, SharedMailbox, WaiterId};
use crate::meaning::is_unanswered;
use crate::shared::Shared;
use backlog::Backlog;
use catch_ups::{CatchUps, SubscriptionChange};
use kvraft::rsm::{Finished, NoAnswer, Outcome};
use kvraft::store::internal::calls::{Message, Mode, Notifications, Published};
use kvraft::store::{Response, Store};
use labrpc::Instant;
use operations::{Next, Operation, OperationKind, OperationResult, Operations, call};
use queries::{Queries, Question};
use raft::Index;
use replicated::host::Server;
use replicated::host::dispatch::Cx;
use replicated::resp::Copied;
use subscribers::{CHANNELS, Subscribers};
use waiters::{Blocking, Waiters};

/// The waiters and subscribers of one server.
#[derive(Default)]
pub struct Hub {
    waiters: Waiters,
    subscribers: Subscribers,
    backlog: Backlog,
    queries: Queries,
    catch_ups: CatchUps,
    operations: Operations,
    notifier: Notifier,
    is_used: bool,
    is_stopping: bool,
}

// For the connections.
impl Hub {
    /// Blocks a client until its command has a reply, or times out.
    pub fn wait(&mut self, client: SharedMailbox, command: Blocking) {
        self.is_used = true;
        self.waiters.add(client, command);
    }

    /// Takes a command that subscribes or unsubscribes. It takes effect after the next catch-up.
    pub fn change_subscriptions(&mut self, client: SharedMailbox, command: Copied) {
        self.is_used = true;
        self.catch_ups.add_change(SubscriptionChange { client, command });
    }

    /// Blocks a client until the servers have answered a question. No other query in the cluster
    /// may have this `id`.
    pub fn query(&mut self, client: SharedMailbox, id: u64, question: Question, shared: &Shared) {
        self.is_used = true;
        self.queries.add(client, id, question, &self.subscribers, shared);
    }

    /// Ends the wait and the subscriptions of a client, and closes its mailbox.
    pub fn leave(&mut self, client: &SharedMailbox) {
        let mut mailbox = client.borrow_mut();
        mailbox.is_closed = true;
        if let Some(Blocker::Waiter(id)) = mailbox.blocked_by {
            self.waiters.leave(id);
        }
        self.subscribers.leave(&mut mailbox);
    }

    pub fn subscribers(&self) -> &Subscribers {
        &self.subscribers
    }
}

// For the driver.
impl Hub {
    /// Returns whether a client or a message has ever needed the hub. Until then, the driver skips
    /// it, so that it costs a store of strings nothing.
    #[inline]
    pub fn is_used(&self) -> bool {
        self.is_used
    }

    #[inline]
    pub fn has_waiters(&self) -> bool {
        !self.waiters.is_empty()
    }

    /// Returns whether any client waits or is subscribed.
    pub fn has_clients(&self) -> bool {
        self.has_waiters() || !self.subscribers.is_empty()
    }

    /// Returns how many clients have found nothing, and wait.
    pub fn blocked_clients(&self) -> usize {
        self.waiters.blocked()
    }

    /// Returns whether the server can end without losing an element.
    pub fn is_idle(&self) -> bool {
        !self.waiters.is_trying() && self.operations.count(OperationKind::PutBack) == 0
    }

    /// Sends the leader a command without arguments, whose reply isn't needed.
    pub fn tell_leader(&mut self, name: &str) {
        self.is_used = true;
        self.operations.add(OperationKind::Notice, call(vec![name.into()], Mode::Read), None);
    }

    /// Delivers a message of this server to its own subscribers.
    pub fn announce(&mut self, channel: &str, text: &str) {
        self.is_used = true;
        let message = Message { space: CHANNELS, channel: channel.into(), payload: text.into() };
        self.backlog.extend(vec![Published { entry: Index::BEFORE_FIRST, database: 0, message }]);
    }

    /// Lets no waiter take another element.
    pub fn stop(&mut self) {
        self.is_stopping = true;
    }

    /// Moves the numbers of the connections with new mail to the end of `clients`.
    #[inline]
    pub fn take_woken(&mut self, clients: &mut Vec<usize>) {
        self.notifier.take_woken(clients);
    }

    /// Notes that the runtime has taken the output of all clients.
    #[inline]
    pub fn on_output(&mut self) {
        self.backlog.begin_turn();
    }

    /// Takes the messages and the changed keys that the replica has applied.
    pub fn on_notifications(&mut self, notifications: Notifications) {
        if notifications.has_gap || self.backlog.is_full() {
            self.drop_messages(
                "it has loaded a snapshot, or can't deliver messages as fast as they come",
            );
            self.waiters.check_all();
        }
        // Also a server without clients answers the queries of others, which come as messages.
        self.is_used |= !notifications.messages.is_empty();
        self.waiters.on_changed(notifications.keys);
        self.backlog.extend(notifications.messages);
    }

    /// Takes the result of one of the hub's own operations. Returns any other result.
    pub fn on_finished(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        finished: Finished<Response>,
    ) -> Option<Finished<Response>> {
        let (gateway_session, result) = finished;
        let Some(operation) = self.operations.take(gateway_session) else {
            return Some((gateway_session, result));
        };
        let next = match operation.kind() {
            OperationKind::Try(id) => self.finish_try(id, &operation, &result, cx.now),
            OperationKind::PutBack => finish_put_back(&operation, &result),
            OperationKind::CatchUp(id) => self.catch_ups.on_result(id, &operation, &result),
            OperationKind::Notice => Next::End,
        };
        match next {
            Next::Repeat => self.operations.repeat(server, cx, gateway_session, operation),
            Next::End => {
                server.close(gateway_session);
            }
        }
        None
    }

    /// Does all that is possible now. The cluster has `servers` servers.
    pub fn advance(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        shared: &Shared,
        clock: &Clock,
        servers: usize,
    ) {
        let replica = server.server();
        self.queries.on_time(cx.now);
        self.deliver_and_confirm(replica.applied(), shared);

        if replica.is_cluster_busy(cx.now) {
            self.catch_ups.restart_deadlines(cx.now);
        }
        if self.catch_ups.is_overdue(cx.now) {
            self.disconnect_after_lag();
        }
        // A replica that loads a snapshot has only some of its keys.
        if self.is_stopping || replica.is_loading() || !replica.has_state() {
            self.waiters.disconnect(&mut self.notifier);
        }

        self.waiters.wake_finished_copies(replica.service(), &mut self.operations);
        let host = Host { shared, clock, subscribers: &self.subscribers, watchdog: None };
        let store = replica.service().service();
        self.waiters.set_servers(servers);
        self.waiters.advance(cx.now, store, &host, &mut self.operations, &mut self.notifier);

        self.queries.advance(cx.now, servers, shared, &mut self.operations, &mut self.notifier);
        self.maybe_catch_up(cx.now, replica.applied());
        self.operations.start_new(server, cx, shared);
    }

    /// Returns when to call [`advance`](Self::advance) at the latest.
    pub fn next_wakeup(&self) -> Option<Instant> {
        if self.backlog.is_paused() {
            return Some(Instant::ZERO);
        }
        let deadlines = [
            self.catch_ups.next_deadline(),
            self.waiters.next_deadline(),
            self.queries.next_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    fn finish_try(
        &mut self,
        id: WaiterId,
        operation: &Operation,
        result: &OperationResult,
        now: Instant,
    ) -> Next {
        match result {
            // The store has got groups, which run no such command. A repetition would be useless.
            Ok(outcome) if is_unanswered(outcome.reply()) => {
                self.waiters.on_no_answer(id, NoAnswer::NoMajority, false, &mut self.notifier)
            }
            Ok(outcome) => {
                self.waiters.on_outcome(id, outcome, now, &mut self.operations, &mut self.notifier);
                Next::End
            }
            Err(why) => {
                let may_repeat = operation.may_repeat(result);
                let is_hidden_refusal = may_repeat && operation.has_ended_early(now);
                if is_hidden_refusal && self.waiters.on_hidden_refusal(id) {
                    return Next::Repeat;
                }
                self.waiters.on_no_answer(id, *why, may_repeat, &mut self.notifier)
            }
        }
    }

    /// Delivers messages and changes subscriptions, in the order of the log.
    ///
    /// A subscription begins or ends at the entry of its catch-up. So the messages up to that entry
    /// go to the old subscribers, then the change is confirmed, and then the later messages follow.
    fn deliver_and_confirm(&mut self, applied: Index, shared: &Shared) {
        loop {
            self.backlog.deliver(
                self.catch_ups.last_entry_to_deliver(applied),
                &self.subscribers,
                &mut self.notifier,
                |message| {
                    let operations = &mut self.operations;
                    self.queries.on_message(message, &self.subscribers, shared, operations)
                },
            );
            let Some(done) = self.catch_ups.pop_done(applied, self.backlog.is_paused()) else {
                return;
            };
            self.waiters.on_caught_up(done.waiters);
            for SubscriptionChange { client, command } in done.changes {
                self.subscribers.change(&client, command.arguments(), &mut self.notifier);
            }
        }
    }

    /// Begins a catch-up if a client needs one, or if the periodic check is due.
    fn maybe_catch_up(&mut self, now: Instant, applied: Index) {
        let is_check = self.catch_ups.take_due_check(now);
        if is_check {
            // Notifications omit deleted and expired keys, but those can end a wait too.
            self.waiters.check_all();
        }
        if self.has_clients() {
            self.catch_ups.schedule_check(now);
        }
        let is_requested = self.catch_ups.has_new_changes() || self.waiters.needs_catch_up();
        let begins_for_clients = is_requested && self.catch_ups.has_room();
        // Any catch-up under way serves as the check.
        let begins_for_check = is_check && self.catch_ups.is_empty();
        if begins_for_clients || begins_for_check {
            self.catch_ups.begin(now, applied, self.waiters.take_behind(), &mut self.operations);
        }
    }

    /// Disconnects the clients of a replica that gets no entries.
    fn disconnect_after_lag(&mut self) {
        self.drop_messages("it hasn't caught up with a leader for ten seconds");
        self.catch_ups.abandon(&mut self.notifier);
        self.waiters.disconnect(&mut self.notifier);
    }

    /// Drops the messages that aren't delivered yet, and disconnects all subscribers.
    fn drop_messages(&mut self, why: &str) {
        if !self.subscribers.is_empty() {
            log::warn!(
                "disconnected the subscribers of this server, because they would miss messages: \
                 {why}"
            );
        }
        self.subscribers.disconnect(&mut self.notifier);
        self.backlog.clear();
    }
}

/// Takes the result of putting back what was popped for a client that has left.
fn finish_put_back(operation: &Operation, result: &OperationResult) -> Next {
    if has_integer_reply(result) {
        return Next::End;
    }
    if operation.may_repeat(result) {
        return Next::Repeat;
    }
    log::warn!(
        "what was popped for a client that has left may be lost, as it can't be put back: \
         {result:?}"
    );
    Next::End
}

/// Returns whether a command was done, and its reply is an integer in RESP. `LPUSH`, `RPUSH` and
/// `ZADD` reply with an integer unless they fail.
fn has_integer_reply(result: &OperationResult) -> bool {
    matches!(result, Ok(Outcome::Done(Response::Value(Some(reply)))) if reply.starts_with(b":"))
}
