//! Keeps a server's waiters and subscribers up to date with the log.
//!
//! A client that waits or subscribes stays at its own server, which may be a follower, or belong to
//! another group than its database. The driver tells the hub what that server's replica has
//! applied, and the hub writes to the mailboxes of the clients. Its parts are:
//!
//! | part | job |
//! |---|---|
//! | [`advance`] | runs the other parts, in the order that they need |
//! | [`waiters`] | the clients in a blocking command, such as `BLPOP` |
//! | [`dry_run`] | runs their commands on this replica, to see which are worth sending |
//! | [`shares`] | leaves some elements to the waiters of other servers |
//! | [`channels`] | joins the next four parts |
//! | [`subscribers`] | which client has subscribed to what |
//! | [`backlog`] | the messages that are applied, but not delivered yet |
//! | [`queries`] | `PUBSUB` and `CLIENT`, which need the clients of all servers |
//! | [`catch_ups`] | finds out when this replica has all that the leader had applied |
//! | [`feeds`], [`archive`] | with groups: bring the messages of a database to any server |
//! | [`visits`] | with groups: what a server asks a server of another group |
//! | [`script_kills`] | takes `SCRIPT KILL` to the busy leader |
//! | [`operations`] | what the server sends for these parts |
//!
//! The hub makes two promises. No client keeps waiting while one of its keys has an element for it.
//! A subscriber gets each message exactly once, from the confirmation of its subscription on. If a
//! server can't keep a promise, it disconnects the client, whose library then reconnects.

mod advance;
mod archive;
mod backlog;
mod catch_ups;
mod channels;
mod dry_run;
mod feeds;
mod operations;
pub(crate) mod queries;
pub(crate) mod script_kills;
mod sentinel;
mod shares;
pub(crate) mod subscribers;
mod visits;
pub(crate) mod waiters;

pub use operations::Router;

use crate::draft::host::{Clock, Receivers};
use crate::draft::lookup::Lookup;
use crate::mailbox::{Blocker, Notifier, SharedMailbox, WaiterId};
use crate::meaning::is_unanswered;
use crate::shared::Shared;
use archive::Archive;
use catch_ups::{MAX_LAG, SubscriptionChange};
use channels::Channels;
use feeds::Feed;
use kvraft::rsm::Outcome;
use kvraft_engine::{Envelope, Finished};
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use kvraft_host::resp::{Copied, ErrorReply};
use kvraft_store::calls::Notifications;
use kvraft_store::{DATABASES, Response, Store};
use labrpc::Instant;
use operations::{Next, Operation, OperationKind, OperationResult, Operations};
use queries::{Kills, Question, is_kill};
use raft::Index;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::iter;
use subscribers::Subscribers;
use waiters::{Blocking, Waiters};

/// The waiters and subscribers of one server.
#[derive(Default)]
pub(crate) struct Hub {
    waiters: Waiters,
    audience: Audience,
    archive: Archive,
    kills: Kills,
    script_kills: script_kills::ScriptKills,
    operations: Operations,
    notifier: Notifier,
    sentinel: sentinel::SentinelClients,
    is_used: bool,
    is_stopping: bool,
}

/// What the hub needs of its server, beside the replica.
#[derive(Clone, Copy)]
pub(crate) struct Environment<'a> {
    pub shared: &'a Shared,
    pub clock: &'a Clock,
    pub lookup: &'a dyn Lookup,
    /// How many servers the cluster has.
    pub servers: usize,
}

/// All subscribers of a server.
#[derive(Default)]
pub(crate) struct Audience {
    /// Follows the server's own log. With groups, only the clients of Sentinel subscribe here.
    own: Channels,
    /// By database.
    feeds: BTreeMap<u8, Feed>,
    has_groups: bool,
}

impl Receivers for Audience {
    fn count_receivers(&self, database: u8, space: u8, channel: &[u8]) -> usize {
        let channels = if self.has_groups {
            self.feeds.get(&database).map(|feed| &feed.channels)
        } else {
            Some(&self.own)
        };
        channels.map_or(0, |it| it.subscribers.count_receivers(database, space, channel))
    }
}

/// An execution borrows the hub only for each count, because the Sentinel port uses it meanwhile.
impl Receivers for RefCell<Hub> {
    fn count_receivers(&self, database: u8, space: u8, channel: &[u8]) -> usize {
        self.borrow().audience.count_receivers(database, space, channel)
    }
}

impl Audience {
    pub(crate) fn subscribers(&self) -> impl Iterator<Item = &Subscribers> {
        self.all().map(|it| &it.subscribers)
    }

    fn all(&self) -> impl Iterator<Item = &Channels> {
        iter::once(&self.own).chain(self.feeds.values().map(|feed| &feed.channels))
    }

    fn all_mut(&mut self) -> impl Iterator<Item = &mut Channels> {
        iter::once(&mut self.own).chain(self.feeds.values_mut().map(|feed| &mut feed.channels))
    }

    fn feed(&mut self, database: u8) -> &mut Feed {
        self.feeds.entry(database).or_insert_with(|| Feed::new(database))
    }

    fn channels(&mut self, feed: Option<u8>) -> &mut Channels {
        match feed {
            Some(database) => &mut self.feed(database).channels,
            None => &mut self.own,
        }
    }
}

// For the connections.
impl Hub {
    /// Blocks a client until its command has a reply, or times out.
    pub(crate) fn wait(&mut self, client: SharedMailbox, command: Blocking) {
        self.is_used = true;
        self.waiters.add(client, command);
    }

    /// Takes a command that subscribes or unsubscribes. It takes effect after the next catch-up.
    pub(crate) fn change_subscriptions(&mut self, client: SharedMailbox, command: Copied) {
        self.is_used = true;
        let feed = client.borrow().feed;
        let catch_ups = &mut self.audience.channels(feed).catch_ups;
        catch_ups.new_changes.push(SubscriptionChange { client, command });
    }

    /// Blocks a client until the servers have answered a question: those that follow a feed, or
    /// those of this cluster. With groups, a question about clients goes to all servers. No other
    /// query in the store may have this `id`.
    pub(crate) fn query(
        &mut self,
        client: SharedMailbox,
        (feed, id): (Option<u8>, u64),
        question: Question,
        shared: &Shared,
    ) {
        self.is_used = true;
        if feed.is_some() && matches!(question, Question::Clients(..)) {
            return self.kills.add(client, id, question, shared);
        }
        let Channels { queries, subscribers, .. } = self.audience.channels(feed);
        queries.add(client, id, question, subscribers, shared);
    }

    /// Ends the wait and the subscriptions of a client, and closes its mailbox.
    pub(crate) fn leave(&mut self, client: &SharedMailbox) {
        let mut mailbox = client.borrow_mut();
        mailbox.is_closed = true;
        if let Some(Blocker::Waiter(id)) = mailbox.blocked_by {
            self.waiters.leave(id);
        }
        if mailbox.is_at_sentinel_port {
            return self.sentinel.at_port.leave(&mut mailbox);
        }
        self.audience.channels(mailbox.feed).subscribers.leave(&mut mailbox);
    }

    pub(crate) fn audience(&self) -> &Audience {
        &self.audience
    }
}

// For the driver.
impl Hub {
    /// Returns whether a client or a message has ever needed the hub. Until then, the driver skips
    /// it, so that it costs a store of strings nothing.
    #[inline]
    pub(crate) fn is_used(&self) -> bool {
        self.is_used
    }

    #[inline]
    pub(crate) fn has_waiters(&self) -> bool {
        !self.waiters.is_empty()
    }

    /// Returns how many clients have found nothing, and wait.
    pub(crate) fn blocked_clients(&self) -> usize {
        self.waiters.blocked()
    }

    /// Returns how many clients wait or are subscribed in database 0.
    pub(crate) fn clients_in_database_0(&self) -> usize {
        self.waiters.count_in(0) + self.audience.own.subscribers.count_in(0)
    }

    /// Returns whether the server can end without losing an element.
    pub(crate) fn is_idle(&self) -> bool {
        !self.waiters.is_trying() && self.operations.count(OperationKind::PutBack) == 0
    }

    /// Notes that the store has groups. Channels belong to their databases from then on.
    #[inline]
    pub(crate) fn use_groups(&mut self) {
        if !self.audience.has_groups {
            self.audience.has_groups = true;
            self.audience.own.drop_messages("the store has got groups", &mut self.notifier);
            self.audience.own.catch_ups.drop_changes(&mut self.notifier);
            self.waiters.check_all();
        }
    }

    /// Lets no waiter take another element.
    pub(crate) fn stop(&mut self) {
        self.is_stopping = true;
    }

    /// Moves the numbers of the connections with new mail to the end of `clients`.
    #[inline]
    pub(crate) fn take_woken(&mut self, clients: &mut Vec<usize>) {
        self.notifier.take_woken(clients);
    }

    /// Notes that the runtime has taken the output of all clients.
    #[inline]
    pub(crate) fn on_output(&mut self) {
        for channels in self.audience.all_mut() {
            channels.backlog.begin_turn();
        }
    }

    /// Takes the messages and the changed keys that the replica has applied.
    ///
    /// `last_at_start` is the last entry that the log had when the server started. A `CLIENT KILL`
    /// up to there may have its reply already, and must not hit this server's new clients.
    pub(crate) fn on_notifications(
        &mut self,
        notifications: Notifications,
        last_at_start: Index,
        now: Instant,
    ) {
        let own = &mut self.audience.own;
        let has_gap = notifications.has_gap || own.backlog.is_full();
        if has_gap {
            let why =
                "this server has loaded a snapshot, or can't deliver them as fast as they come";
            own.drop_messages(why, &mut self.notifier);
        }
        if has_gap || notifications.has_move {
            self.waiters.check_all();
            self.archive.has_news = true;
        }
        // Also a server without clients answers the queries of others, which come as messages.
        self.is_used |= !notifications.messages.is_empty();
        self.waiters.on_changed(notifications.keys);
        for published in notifications.messages {
            match published.number {
                Some(number) => {
                    self.archive.add((published.database, number), published.message, now);
                }
                None if published.entry <= last_at_start && is_kill(&published.message) => {}
                None => own.backlog.add(published),
            }
        }
    }

    /// Takes a visit of a server, whose answer goes to the [`Router`].
    pub(crate) fn on_visit(
        &mut self,
        visit: u64,
        database: u8,
        question: &Envelope,
        lookup: &dyn Lookup,
        shared: &Shared,
        now: Instant,
    ) {
        self.is_used = true;
        match question.open() {
            _ if database >= DATABASES => self.operations.answer(visit, None),
            Ok(visits::Question::Wait { call, timeout, has_tried, once }) => {
                let Some((run, wait)) = lookup.blocking(&call.words) else {
                    // The leader says what is wrong with it.
                    return self.operations.answer(visit, Some(visits::Answer::Try(call.words)));
                };
                let command = Blocking { database, call, run, wait, once };
                self.waiters.add_guest(visit, command, timeout, has_tried);
            }
            Ok(visits::Question::Messages { after }) => {
                self.archive.add_fetch(visit, (database, after), now);
            }
            Ok(visits::Question::Kill { space, payload }) => {
                self.operations.answer(visit, Kills::answer(space, &payload, shared));
            }
            Err(_) => self.operations.answer(visit, None),
        }
    }

    /// Takes the result of one of the hub's own operations. Returns any other result.
    pub(crate) fn on_finished(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        router: &mut dyn Router,
        shared: &Shared,
        finished: Finished<Response>,
    ) -> Option<Finished<Response>> {
        let (gateway_session, result) = finished;
        let Some(operation) = self.operations.take(gateway_session) else {
            return Some((gateway_session, result));
        };
        if operation.needs_route(&result, server.server().service().service()) {
            router.close(server, gateway_session);
            self.operations.add_again(operation);
            return None;
        }
        let next = match operation.kind() {
            OperationKind::Try(id) => self.finish_try(id, &operation, &result, cx.now, shared),
            OperationKind::Visit(id) => self.finish_visit(id, &operation, &result, cx.now),
            OperationKind::PutBack => finish_put_back(&operation, &result),
            OperationKind::CatchUp { feed, id } => {
                self.audience.channels(feed).catch_ups.on_result(id, &operation, &result)
            }
            OperationKind::Fetch { database, after } => {
                let feed = self.audience.feed(database);
                if operation.may_repeat(&result) && feed.is_at(after) {
                    Next::Repeat
                } else {
                    feed.on_fetched(after, visits::Answer::of(&result), &mut self.notifier);
                    Next::End
                }
            }
            OperationKind::Notice => Next::End,
        };
        match next {
            Next::Repeat => self.operations.repeat(server, cx, router, gateway_session, operation),
            Next::End => {
                if let Some((session, seq)) = operation.own_number() {
                    server.note_delivered(session.client, seq);
                }
                router.close(server, gateway_session);
            }
        }
        None
    }

    /// Returns when to call [`advance`](Self::advance) at the latest.
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        let of_channels = self.audience.all().filter_map(Channels::next_wakeup);
        let others = [
            self.waiters.next_deadline(),
            self.archive.next_deadline(),
            self.kills.next_deadline(),
        ];
        of_channels.chain(others.into_iter().flatten()).min()
    }

    fn finish_visit(
        &mut self,
        id: WaiterId,
        operation: &Operation,
        result: &OperationResult,
        now: Instant,
    ) -> Next {
        let Self { waiters, operations, notifier, .. } = self;
        let Some(answer) = visits::Answer::of(result) else {
            let may_repeat = operation.may_repeat(result) && operation.age(now) < MAX_LAG;
            return waiters.on_failed_visit(id, may_repeat, operations, notifier);
        };
        waiters.on_visited(id, answer, now, operations, notifier);
        Next::End
    }

    fn finish_try(
        &mut self,
        id: WaiterId,
        operation: &Operation,
        result: &OperationResult,
        now: Instant,
        shared: &Shared,
    ) -> Next {
        match result {
            // The store has got groups, which split the database. A repetition would be useless.
            Ok(outcome) if is_unanswered(outcome.reply()) => {
                self.waiters.fail(id, ErrorReply::JustJoined.text(), false, &mut self.notifier)
            }
            Ok(outcome) => {
                let Self { waiters, operations, notifier, .. } = self;
                waiters.on_outcome(id, outcome, now, shared, operations, notifier);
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
}

/// Takes the result of putting back what was popped for a client that has left.
fn finish_put_back(operation: &Operation, result: &OperationResult) -> Next {
    // `LPUSH`, `RPUSH` and `ZADD` reply with an integer unless they fail.
    if matches!(result, Ok(Outcome::Done(Response::Value(Some(it)))) if it.starts_with(b":")) {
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
