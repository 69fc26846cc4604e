//! Runs the rounds of a leader, and advances the hub of every server.

use super::Types;
use super::errands::Purpose;
use super::host::Host;
use super::memory::Reclaimer;
use super::watchdog::Watchdog;
use crate::redis::shared::Shared;
use crate::{Server, ServerMessage};
use kvraft::rsm::{Finished, Message, RoundResults};
use kvraft::store::group::UNANSWERED;
use kvraft::store::{Command, Response, Store};
use kvraft_groups::Member;
use labrpc::{Instant, NodeId};
use raft::{AppendEntries, Index, Term};
use replicated::dispatch::Kind::{Counter, Gauge};
use replicated::dispatch::{Cx, Figure, Work, figure};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

/// How often a leader tells the others that it is alive, while it runs a long command.
const HEARTBEAT: Duration = Duration::from_millis(25);

pub(crate) struct Driver {
    shared: Rc<Shared>,
    pub types: Rc<Types>,
    /// With how many servers the cluster has begun.
    founders: usize,
    results: Option<RoundResults<Command, Response>>,
    has_round: bool,
    /// The last applied entry, and the last one whose replies the runtime has taken.
    applied: Index,
    answered: Index,
    /// Results that aren't those of the hub.
    finished: VecDeque<Finished<Response>>,
    rounds: u64,
    longest_round: Duration,
    reclaimer: Reclaimer,
}

/// Returns the append of a leader with an empty log. The network may deliver that at any time, so it needs no step of Raft.
fn heartbeat(term: Term) -> ServerMessage {
    let (prev, entries, commit, round) = Default::default();
    Message::Raft(raft::Message::AppendEntries(AppendEntries {
        term,
        prev,
        entries,
        commit,
        round,
    }))
}

/// Returns whether a request only asks how far the leader has applied its log.
fn is_catch_up(request: &Command) -> bool {
    matches!(request, Command::Call(call) if call.words.is_empty())
}

impl Driver {
    pub fn new(shared: &Rc<Shared>, founders: usize) -> Self {
        let (results, has_round, finished, rounds, longest_round) = Default::default();
        Self {
            shared: shared.clone(),
            types: Rc::new(Types { has_driver: true, ..Types::default() }),
            founders,
            results,
            has_round,
            applied: Index::BEFORE_FIRST,
            answered: Index::BEFORE_FIRST,
            finished,
            rounds,
            longest_round,
            reclaimer: Reclaimer::default(),
        }
    }

    fn servers(&self, server: &Server) -> Vec<NodeId> {
        match server.server().members() {
            Some(list) => list.servers.iter().map(|it| it.id).collect(),
            None => (0..self.founders as u16).map(NodeId::new).collect(),
        }
    }

    /// Runs a round, if there is one.
    pub fn work(&mut self, server: &Server, work: Work<'_, Store>) -> bool {
        let (replica, types) = (server.server(), &self.types);
        let Some(round) = replica.round(work.now, work.disk) else { return false };
        let (store, applied) = (replica.service().service(), replica.applied());
        // The replies of the last round leave first. If they waited for this round and its sync, their clients would miss the next one.
        if !round.writes.is_empty() && self.answered < applied {
            return false;
        }
        if store.membership().is_some() {
            let (reads, writes) =
                (vec![UNANSWERED; round.reads.len()], vec![Err(UNANSWERED); round.writes.len()]);
            self.results = Some(RoundResults { reads, writes, applied, is_awaited: false });
            return true;
        }
        let (began, send) = (types.clock.now(), RefCell::new(work.send));
        let last_sent = Cell::new(began);
        let on_time = |now| {
            if now >= last_sent.get() + HEARTBEAT {
                last_sent.set(now);
                for other in
                    self.servers(server).into_iter().filter(|it| Some(*it) != server.leader())
                {
                    send.borrow_mut()(other, heartbeat(round.stamp.term()));
                }
            }
        };
        let (hub, mut engine) = (types.hub.borrow(), types.engine.borrow_mut());
        let host = Host {
            shared: &self.shared,
            clock: &types.clock,
            subscribers: &hub.subscribers,
            on_time: &on_time,
        };
        types.watchdog.get().map(Watchdog::toggle);
        let (mut reads, writes) =
            (engine.read(store, &round, &host), engine.write(store, &round, &host));
        types.watchdog.get().map(Watchdog::toggle);
        let mut is_awaited = false;
        for (response, _) in reads.iter_mut().zip(round.reads).filter(|it| is_catch_up(it.1)) {
            (*response, is_awaited) = (Response::Integer(applied.get().cast_signed()), true);
        }
        self.results = Some(RoundResults { reads, writes, applied, is_awaited });
        self.rounds += 1;
        self.longest_round = self.longest_round.max(types.clock.now().saturating_sub(began));
        true
    }

    pub fn finish_round(&mut self, server: &mut Server, cx: &mut Cx<'_, Store>) {
        if let Some(results) = self.results.take() {
            server.finish_round(cx, results);
        }
    }

    /// Frees memory, and advances the hub. `member` has the results of the gateway.
    pub fn advance(&mut self, server: &mut Server, cx: &mut Cx<'_, Store>, member: &mut Member) {
        self.reclaimer.advance(server, cx);
        (self.has_round, self.applied) = (server.server().has_round(), server.server().applied());
        let mut hub = self.types.hub.borrow_mut();
        if let Some(news) = server.unrecorded_service().take_news(!hub.waiters.is_empty()) {
            hub.on_news(*news);
        }
        if hub.is_used {
            while let Some(finished) = member.next_finished() {
                self.finished.extend(hub.on_finished(server, cx, finished));
            }
            let servers = server.server().members().map_or(self.founders, |it| it.servers.len());
            hub.advance(server, cx, &self.shared, &self.types.clock, servers);
        }
    }

    pub fn next_finished(&mut self) -> Option<Finished<Response>> {
        self.finished.pop_front()
    }

    pub fn take_woken(&mut self, clients: &mut Vec<usize>) {
        clients.append(&mut self.types.hub.borrow_mut().errands.woken);
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        if self.has_round {
            Some(Instant::ZERO)
        } else {
            let hub = self.types.hub.borrow().next_wakeup();
            hub.into_iter().chain(self.reclaimer.next_wakeup()).min()
        }
    }

    /// Notes that the runtime has taken the output of all clients.
    pub fn on_output(&mut self) {
        self.types.hub.borrow_mut().delivered = 0;
        self.types.spent.take();
        self.answered = self.applied;
    }

    /// Lets no waiter take another element.
    pub fn stop(&mut self) {
        self.types.hub.borrow_mut().is_stopping = true;
    }

    /// Returns whether the server can end without losing an element.
    pub fn is_idle(&self) -> bool {
        let hub = self.types.hub.borrow();
        !hub.waiters.is_trying() && hub.errands.count(Purpose::PutBack) == 0
    }

    #[rustfmt::skip]
    pub fn figures(&self, server: &Server) -> Vec<Figure> {
        let hub = self.types.hub.borrow();
        let [channels, shards, patterns] = &hub.subscribers.tables;
        vec![
            figure("blocked_clients", Gauge, hub.waiters.blocked(), "Clients of this server that wait in a blocking command."),
            figure("pubsub_channels", Gauge, channels.len(), "Channels with subscribers at this server."),
            figure("pubsubshard_channels", Gauge, shards.len(), "Shard channels with subscribers at this server."),
            figure("pubsub_patterns", Gauge, patterns.len(), "Patterns with subscribers at this server."),
            figure("collections", Gauge, server.server().service().service().values().collections(), "Keys with hashes, lists, sets, sorted sets or streams."),
            figure("rounds", Counter, self.rounds, "Times that this server has run commands for collections, or scripts, as the leader."),
            figure("round_longest_seconds", Gauge, self.longest_round.as_secs_f64(), "The longest of these times. Other clients wait meanwhile."),
        ]
    }
}
