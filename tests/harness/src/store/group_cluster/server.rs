//! Drives a gateway and its member as the real server does, and runs their clients.

use super::clients::{Call, Clients, ServerInfo};
use super::{ScriptCall, Settings, Shared};
use crate::internal::AnyStoreReplica;
use crate::node::LabServer;
use crate::simulation::{RecordingRaft, Replica};
use kvraft::rsm;
use kvraft_engine::{ChangeOutcome, Gateway, Hosted, NoAnswer, Once, OnceOp, PartMessage, Server};
use kvraft_store::sharding::{Member, Reply, Request};
use kvraft_store::{Command, Store};
use labgob::Bytes;
use labrpc::{Context, Instant, Kind, NodeId, Persister, Process, Wire};
use litemap::LiteMap;
use raft::Raft;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

type StoreGateway = Gateway<Store, RecordingRaft<Raft>>;
type Own = <StoreGateway as Process>::Message;

/// The sender of the script's requests.
const SCRIPT: usize = usize::MAX;

/// How long a client waits if it has no command for its server.
const IDLE: Duration = Duration::from_millis(50);

/// How long a client waits after a command without an answer.
const AFTER_FAILURE: Duration = Duration::from_secs(1);

/// The set of the parts that are messages about the list: see
/// `kvraft/replicated/engine/src/encodings.rs`.
const ABOUT_LIST: u64 = u64::MAX - 1;

/// A message within a group, or between two groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    Own(Own),
    Request(Request),
    Reply(Reply),
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self {
            Self::Own(message) => message.kind(),
            Self::Request(_) => Kind::Request,
            Self::Reply(_) => Kind::Reply,
        }
    }

    fn may_precede_sync(&self) -> bool {
        matches!(self, Self::Own(message) if message.may_precede_sync())
    }
}

/// What waits for the command of a session.
enum Waiter {
    Client(Call),
    Script(u64),
}

/// What a server starts with.
pub(crate) struct Boot {
    /// The servers of its group, with their addresses. A server that is added later knows none.
    pub servers: Vec<(NodeId, String)>,
    pub settings: Settings,
    /// The keys with which its store begins.
    pub keys: Vec<Bytes>,
    pub min_results: usize,
    /// The level of its program.
    pub level: Rc<Cell<u16>>,
    pub shared: Rc<RefCell<Shared>>,
}

pub(crate) struct ServerWithClients {
    gateway: StoreGateway,
    member: Member,
    waiters: LiteMap<usize, Waiter>,
    /// When each of the other sessions sends its next command, and the scan that it continues.
    pauses: Vec<(Instant, usize, Option<Call>)>,
    /// Whether the clients need wake-ups.
    are_active: bool,
    shared: Rc<RefCell<Shared>>,
}

impl ServerWithClients {
    /// Starts a server. It doesn't touch `shared`: monitors boot copies of servers.
    pub(crate) fn boot(cx: &mut Context<'_, Message>, boot: &Boot) -> Self {
        let Boot { servers, settings, keys, min_results, level, shared } = boot;
        let mut store = Store::large(settings.max_data);
        for key in keys {
            store.apply(&Command::Put { key: key.clone(), value: key.clone() });
        }
        let store = Once::with_min_sessions(store, settings.min_sessions)
            .with_min_results(*min_results)
            // An earlier program would refuse the disk.
            .with_max_level(level.get().max(cx.disk.level()));
        let ids: Vec<_> = servers.iter().map(|(id, _)| *id).collect();
        let mut gateway = cx.within(Message::Own, |cx| {
            let server = Server::boot(cx, &ids, store, settings.config.clone());
            Gateway::new(cx, server)
        });
        let parcel_bytes = settings.parcel_bytes * (1 + 2 * (cx.me.index() % ids.len().max(1) % 3));
        let member =
            Member::new(servers.clone(), cx.rng.next_u64()).with_parcel_bytes(parcel_bytes);
        let pauses = (0..settings.workload.clients).map(|_| (cx.now, gateway.open(), None));
        let (pauses, waiters) = (pauses.collect(), LiteMap::new());
        Self { gateway, member, waiters, pauses, are_active: true, shared: Rc::clone(shared) }
    }

    fn step(
        &mut self,
        cx: &mut Context<'_, Message>,
        event: impl FnOnce(&mut Self, &mut Context<'_, Own>, &Shared),
    ) {
        let shared = Rc::clone(&self.shared);
        let shared = &mut *shared.borrow_mut();
        shared.unsynced.retain(|(server, _)| *server != cx.me);
        cx.within(Message::Own, |cx| {
            event(self, cx, shared);
            self.run_script_calls(cx, shared);
            self.run_clients(cx, shared);
            self.member.advance(&mut self.gateway, cx);
            self.take_answers(cx, shared);
        });
        let expiring = self.gateway.server().service().service().values().expiring();
        shared.clients.set_progress(cx.me, self.waiters.len(), expiring);
        while let Some((address, request)) = self.member.next_request() {
            let to = shared.server_at(&address).expect("plans have only addresses of servers");
            cx.send(to, Message::Request(request));
        }
        while let Some((to, reply)) = self.member.next_reply() {
            match to {
                SCRIPT => shared.unsynced.push((cx.me, reply)),
                to => cx.send(NodeId::new(to as u16), Message::Reply(reply)),
            }
        }
    }

    fn run_script_calls(&mut self, cx: &mut Context<'_, Own>, shared: &mut Shared) {
        let me = cx.me;
        for (_, number, call) in shared.script_calls.extract_if(.., |(server, ..)| *server == me) {
            match call {
                ScriptCall::Command(command, once) => {
                    let session = self.gateway.open();
                    self.member.start(&mut self.gateway, cx, session, command, once);
                    self.waiters.insert(session, Waiter::Script(number));
                }
                ScriptCall::Request(request) => {
                    self.member.on_request(&mut self.gateway, cx, SCRIPT, request);
                }
                ScriptCall::Change(token, change) => {
                    match self.gateway.change_outcome(token).cloned() {
                        Some(last @ (ChangeOutcome::Done(_) | ChangeOutcome::Refused(_))) => {
                            _ = shared.change_outcomes.insert(token, last);
                        }
                        waits => {
                            shared.change_outcomes.extend(waits.map(|it| (token, it)));
                            self.gateway.request_change(cx, token, change);
                        }
                    }
                }
                ScriptCall::Condition => shared.condition = Some(self.member.condition(cx.now)),
            }
        }
    }

    fn run_clients(&mut self, cx: &mut Context<'_, Own>, shared: &mut Shared) {
        // Until it is a group, a later cluster is another store.
        let group = shared.servers[cx.me.index()].0;
        self.are_active =
            shared.clients.are_active() && (group == 0 || shared.slots.group(group).is_some());
        self.are_active |= self.is_left_alone();
        while self.are_active
            && let Some(due) = self.pauses.iter().position(|(at, ..)| *at <= cx.now)
        {
            let (_, session, scan) = self.pauses.swap_remove(due);
            let service = self.gateway.server().service();
            let info = ServerInfo {
                writes: self.member.writes(&self.gateway),
                level: service.level(),
                has_groups: service.service().membership().is_some(),
            };
            let Some(call) = scan.or_else(|| shared.clients.call(cx.rng, info)) else {
                self.pauses.push((cx.now + IDLE, session, None));
                continue;
            };
            cx.note("client calls", format_args!("{:?} {:?}", call.command, call.once));
            self.member.start(&mut self.gateway, cx, session, call.command.clone(), call.once);
            self.waiters.insert(session, Waiter::Client(call));
            if shared.clients.leaves(cx.rng) {
                self.leave(cx, &shared.clients);
            }
        }
    }

    /// Returns whether all other servers were removed. Without heartbeats, this one must poll for new commands of the script.
    fn is_left_alone(&self) -> bool {
        self.gateway.server().members().is_some_and(|it| it.servers.len() == 1)
    }

    /// Lets a client leave while it waits for an answer. Another one takes over its session at once.
    fn leave(&mut self, cx: &mut Context<'_, Own>, clients: &Clients) {
        let may_leave =
            |it: &Waiter| matches!(it, Waiter::Client(call) if clients.may_abandon(call));
        if let Some((&session, _)) = self.waiters.iter().find(|(_, it)| may_leave(it)) {
            cx.note("client leaves", format_args!("session {session}"));
            self.waiters.remove(&session);
            self.member.close(&mut self.gateway, session);
            self.pauses.push((cx.now, self.gateway.open(), None));
        }
    }

    fn take_answers(&mut self, cx: &mut Context<'_, Own>, shared: &mut Shared) {
        while let Some((mut session, answer)) = self.member.next_finished() {
            match self.waiters.remove(&session).expect("the session has sent a command") {
                Waiter::Client(call) => {
                    let what = match &answer {
                        Ok(rsm::Outcome::Done(_)) => "client gets",
                        Ok(rsm::Outcome::Refused(_)) => "client is refused",
                        Err(NoAnswer::Forgotten) => "session forgotten",
                        Err(_) => "client gets no answer",
                    };
                    cx.note(what, format_args!("{:?} {answer:?}", call.command));
                    // Commands for a silent group fail at once, and too many unknown outcomes can't be checked.
                    let delay = if answer.is_err() { AFTER_FAILURE } else { Duration::ZERO };
                    let scan = shared.clients.finish(cx.me, call, answer);
                    if shared.clients.leaves_when_answered(cx.rng) {
                        self.member.close(&mut self.gateway, session);
                        session = self.gateway.open();
                    }
                    let longest = if scan.is_some() { 5 } else { shared.clients.workload.pause_ms };
                    let pause = Duration::from_millis(cx.rng.below(longest + 1));
                    self.pauses.push((cx.now + delay + pause, session, scan));
                }
                Waiter::Script(number) => {
                    shared.answers.insert(number, answer);
                    self.member.close(&mut self.gateway, session);
                }
            }
        }
    }
}

impl Process for ServerWithClients {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        self.step(cx, |Self { gateway, member, .. }, cx, shared| match message {
            Message::Own(kvraft_engine::Message::Part(PartMessage::Part {
                set: ABOUT_LIST,
                ..
            })) if shared.ignorant == Some(cx.me) => {}
            Message::Own(message) => gateway.on_message(cx, from, message),
            Message::Request(request) => member.on_request(gateway, cx, from.index(), request),
            Message::Reply(reply) => {
                member.on_reply(cx.now, &shared.servers[from.index()].1, reply);
            }
        });
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.step(cx, |server, cx, _| server.gateway.on_wakeup(cx));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let pauses = self.pauses.iter().filter(|_| self.are_active).map(|(at, ..)| *at);
        pauses.chain(self.gateway.next_wakeup()).chain(self.member.next_wakeup()).min()
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Message>, peer: NodeId) {
        self.step(cx, |server, cx, shared| match &shared.servers[peer.index()] {
            (group, _) if *group == shared.servers[cx.me.index()].0 => {
                server.gateway.on_lost(cx, peer);
            }
            (_, address) => server.member.on_lost(cx.now, address),
        });
    }

    /// A program of level 0 stands for an earlier version.
    fn steps_during_sync(&self) -> bool {
        self.gateway.server().service().level() > 0
    }

    fn may_leave(&self, message: &Message, disk: &dyn Persister) -> bool {
        match message {
            Message::Own(message) => self.gateway.may_leave(message, disk),
            Message::Request(_) | Message::Reply(_) => true,
        }
    }

    fn on_synced(&mut self, cx: &mut Context<'_, Message>) {
        self.step(cx, |server, cx, _| server.gateway.on_synced(cx));
    }
}

impl LabServer for ServerWithClients {
    fn is_leader(&self) -> bool {
        self.gateway.server().status().is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self.gateway.server())
    }

    fn state(&self) -> Option<Vec<u8>> {
        let replica = self.gateway.server();
        (!replica.is_loading()).then(|| replica.state())
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        kvraft_engine::describe::<OnceOp<Command>>(command)
    }

    fn store_replica(&self) -> Option<&dyn AnyStoreReplica> {
        Some(self.gateway.server())
    }
}
