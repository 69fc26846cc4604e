//! A server: puts requests into Raft's log, applies the committed ones once, and takes snapshots.
//!
//! A server has two kinds of state. The `Store` is replicated: only committed entries change it,
//! so it is the same on all servers, and a snapshot contains all of it. The rest says which clerks
//! wait for this server. A crash may lose that, because clerks retry.

use crate::common::{Message, Reply, Request, RequestId};
use crate::kv::Op;
use crate::rsm::{ClientId, Config, Seq};
use labrpc::{Context, Instant, NodeId, Process};
use raft::{Applied, Consensus, Index, Term};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

// ---- The replicated state ----------------------------------------------------------------------

/// A command in Raft's log.
#[derive(Debug, Serialize, Deserialize)]
enum Command {
    /// The first entry of a leader. It changes nothing.
    NoOp,
    /// A clerk's operation. The log can contain the same request several times.
    Request(Request),
}

/// The state that results from applying the log.
#[derive(Default, Serialize, Deserialize)]
struct Store {
    values: BTreeMap<String, String>,
    /// These belong in the snapshot too. Without them, a server that starts from a snapshot would
    /// apply a retry again, and the other servers wouldn't.
    sessions: BTreeMap<ClientId, Session>,
}

/// A clerk's latest applied operation (section 8 of the paper). A clerk starts an operation only
/// after the previous one has returned, so it never needs an earlier result again.
#[derive(Serialize, Deserialize)]
struct Session {
    seq: Seq,
    result: String,
}

impl Store {
    /// Returns whether an operation has taken effect.
    fn has_applied(&self, id: RequestId) -> bool {
        // Not `==`: a copy of a request can arrive after later requests of its clerk.
        self.sessions.get(&id.client).is_some_and(|session| id.seq <= session.seq)
    }

    /// Returns the result of an operation, if it is the latest applied one of its clerk.
    fn result(&self, id: RequestId) -> Option<&str> {
        let session = self.sessions.get(&id.client)?;
        if session.seq == id.seq { Some(&session.result) } else { None }
    }

    /// Applies a committed request, unless it was applied before.
    ///
    /// The check in [`Server::on_request`] isn't enough:
    ///
    /// 1. The leader n0 replicates an append, and crashes before it commits the entry.
    /// 2. n1 becomes the leader. It has the entry, but hasn't applied it yet.
    /// 3. The clerk retries. n1 finds nothing in the session, and proposes the append again.
    /// 4. Both entries are committed.
    fn apply(&mut self, Request { id, op }: Request) {
        if self.has_applied(id) {
            return;
        }
        let result = match op {
            Op::Get { key } => self.values.get(&key).cloned().unwrap_or_default(),
            Op::Put { key, value } => {
                self.values.insert(key, value);
                String::new()
            }
            Op::Append { key, value } => {
                self.values.entry(key).or_default().push_str(&value);
                String::new()
            }
        };
        self.sessions.insert(id.client, Session { seq: id.seq, result });
    }
}

// ---- The server --------------------------------------------------------------------------------

/// One server of the key/value store. `R` is [`raft::Raft`], which the tests wrap to watch it.
#[doc(alias = "KVServer")]
pub struct Server<R> {
    raft: R,
    store: Store,
    /// The last entry that `store` reflects.
    last_applied: Index,
    /// The last entry that the snapshot covers.
    last_included: Index,
    /// The size of the Raft state, in bytes, at which to take a snapshot. `None` means never.
    max_raft_state: Option<usize>,
    /// The current term, if this server is its leader.
    leading: Option<Term>,
    /// The requests that this server has proposed in the term `leading`, and not applied yet.
    ///
    /// The key isn't the log index that `propose` returns. Another leader may commit another
    /// command at that index, and its result would then go to the wrong clerk.
    waiting: BTreeMap<ClientId, Waiter>,
}

/// A clerk that waits for a reply.
struct Waiter {
    clerk: NodeId,
    id: RequestId,
}

impl<R: Consensus<Message = raft::Message>> Server<R> {
    /// Starts a server from its disk, which is empty the first time.
    #[doc(alias = "StartKVServer")]
    pub fn boot(cx: &mut Context<'_, Message>, servers: &[NodeId], config: &Config) -> Self {
        let raft = cx.within(Message::Raft, |cx| R::boot(cx, servers, config.raft.clone()));
        let mut server = Self {
            raft,
            store: Store::default(),
            last_applied: Index::BEFORE_FIRST,
            last_included: Index::BEFORE_FIRST,
            max_raft_state: config.max_raft_state,
            leading: None,
            waiting: BTreeMap::new(),
        };
        // The server saves nothing itself. Raft returns the snapshot now, and the entries after it
        // when it learns that they are committed.
        server.after_raft(cx);
        server
    }

    /// Handles a request from a clerk.
    fn on_request(&mut self, cx: &mut Context<'_, Message>, clerk: NodeId, request: Request) {
        let id = request.id;
        if self.store.has_applied(id) {
            // Even a follower may repeat a result. The operation took effect after the clerk had
            // started it, and the clerk still waits.
            cx.note("repeated request", format_args!("{id:?}"));
            self.reply(cx, clerk, id);
            return;
        }
        // A leader never removes entries from its log. So while this server leads, one entry for
        // a request is enough. Otherwise retries would fill the log of a leader that is cut off.
        if self.waiting.get(&id.client).is_some_and(|waiter| id.seq <= waiter.id.seq) {
            return;
        }
        // Gets go through the log too. This server may have been replaced without knowing it, and
        // its store may be stale. Only a commit proves that a majority still follows it.
        if self.propose(cx, &Command::Request(request)) {
            self.waiting.insert(id.client, Waiter { clerk, id });
        } else {
            cx.send(clerk, Message::Reply(Reply::NotLeader { id }));
        }
        self.after_raft(cx);
    }

    /// Appends a command to the log. Returns false if this server isn't the leader.
    fn propose(&mut self, cx: &mut Context<'_, Message>, command: &Command) -> bool {
        let command = labgob::encode(command);
        cx.within(Message::Raft, |cx| self.raft.propose(cx, &command)).is_ok()
    }

    /// Sends the result of an applied operation, unless the clerk has gone on to a later one.
    fn reply(&self, cx: &mut Context<'_, Message>, clerk: NodeId, id: RequestId) {
        if let Some(value) = self.store.result(id) {
            cx.note("replied", format_args!("{id:?}"));
            cx.send(clerk, Message::Reply(Reply::Done { id, value: value.to_string() }));
        }
    }

    /// Reacts to a call of Raft, which may have changed the leader or committed entries.
    fn after_raft(&mut self, cx: &mut Context<'_, Message>) {
        self.check_leadership(cx);
        self.apply(cx);
        self.maybe_snapshot(cx);
    }

    /// Notices when this server has become the leader, or has lost that role.
    fn check_leadership(&mut self, cx: &mut Context<'_, Message>) {
        let status = self.raft.status();
        let leading = status.is_leader.then_some(status.term);
        if leading == self.leading {
            return;
        }
        self.leading = leading;
        // The next leader may commit the entries of these clerks, or overwrite them. A retry is
        // right in both cases. If the clerks stayed in `waiting`, and this server led again, it
        // would ignore their retries and wait for entries that were overwritten.
        for Waiter { clerk, id } in std::mem::take(&mut self.waiting).into_values() {
            cx.send(clerk, Message::Reply(Reply::NotLeader { id }));
        }
        // A leader commits entries of earlier terms only together with one of its own term
        // (section 5.4.2). Without a no-op, they would wait for the next request.
        if status.is_leader {
            self.propose(cx, &Command::NoOp);
        }
    }

    /// Applies the entries that have been committed since the last call.
    fn apply(&mut self, cx: &mut Context<'_, Message>) {
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            match applied {
                // Some Rafts append a no-op themselves.
                Applied::Command { id, command: [] } => self.last_applied = id.index,
                Applied::Command { id, command } => {
                    self.last_applied = id.index;
                    match labgob::decode(command).expect("`propose` has encoded a command") {
                        Command::NoOp => {}
                        Command::Request(request) => self.apply_request(cx, request),
                    }
                }
                // No clerk waits here: a snapshot comes at boot, or to a follower.
                Applied::Snapshot { last, state } => {
                    self.store = labgob::decode(state).expect("a snapshot is an encoded store");
                    self.last_applied = last.index;
                    self.last_included = last.index;
                }
            }
        }
    }

    /// Applies a committed request, and replies if its clerk waits for this server.
    fn apply_request(&mut self, cx: &mut Context<'_, Message>, request: Request) {
        let id = request.id;
        self.store.apply(request);
        // The entry may be an old request of a clerk that now waits for a later one.
        if let Some(waiter) = self.waiting.get(&id.client)
            && waiter.id == id
        {
            self.reply(cx, waiter.clerk, id);
            self.waiting.remove(&id.client);
        }
    }

    /// Takes a snapshot if the log is too long. Followers do that too: each server trims its own
    /// log (section 7).
    fn maybe_snapshot(&mut self, cx: &mut Context<'_, Message>) {
        let Some(limit) = self.max_raft_state else { return };
        // Uncommitted entries can keep the log over the limit. A snapshot can't remove them.
        if cx.disk.raft_state_bytes() < limit || self.last_applied == self.last_included {
            return;
        }
        // The index must be exactly that of the state. With a higher one, such as the last in the
        // log, a restart would skip operations.
        let state = self.encode_state();
        cx.within(Message::Raft, |cx| self.raft.snapshot(cx, self.last_applied, &state));
        self.last_included = self.last_applied;
    }
}

// ---- Connects the server to the simulator ------------------------------------------------------

impl<R: Consensus<Message = raft::Message>> Process for Server<R> {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        match message {
            Message::Raft(message) => {
                cx.within(Message::Raft, |cx| self.raft.on_message(cx, from, message));
                self.after_raft(cx);
            }
            Message::Request(request) => self.on_request(cx, from, request),
            Message::Reply(_) => {}
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        cx.within(Message::Raft, |cx| self.raft.on_wakeup(cx));
        self.after_raft(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }
}

impl<R> Server<R> {
    /// Returns the server's Raft.
    pub fn raft(&self) -> &R {
        &self.raft
    }

    /// Encodes the replicated state. Servers that have applied the same entries have equal bytes.
    pub fn encode_state(&self) -> Vec<u8> {
        labgob::encode(&self.store)
    }
}

/// Describes a command of the log, for traces. Returns `None` if it can't be decoded.
pub fn describe(command: &[u8]) -> Option<String> {
    let command: Command = labgob::decode(command).ok()?;
    Some(format!("{command:?}"))
}
