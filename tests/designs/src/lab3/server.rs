//! A server whose log entries are batches of requests.

use super::mistakes::{
    GET_SETS_NUMBER, MISSING_KEY_WITHOUT_LOG, SKIPS_ONLY_LAST_NUMBER, SNAPSHOT_CONFIRMS_WAITERS,
};
use super::{Cx, Message, Request};
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::Config;
use lab::labrpc::{Instant, NodeId, Process};
use lab::raft::{Applied, Consensus, Index, LogId, Raft, Term};
use lab::{LabServer, RecordingRaft, labgob};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::mem;

#[derive(Default, Serialize, Deserialize)]
struct Store {
    values: BTreeMap<String, String>,
    /// The number of each client's last write.
    sessions: BTreeMap<u64, u64>,
}

impl Store {
    fn apply(&mut self, Request { client, seq, op }: Request) {
        let last = self.sessions.get(&client).copied().unwrap_or_default();
        let is_new = if SKIPS_ONLY_LAST_NUMBER.is_active() { seq != last } else { seq > last };
        match op {
            Op::Put { key, value } if is_new => _ = self.values.insert(key, value),
            Op::Append { key, value } if is_new => {
                self.values.entry(key).or_default().push_str(&value);
            }
            Op::Get { .. } if GET_SETS_NUMBER.is_active() => {}
            _ => return,
        }
        self.sessions.insert(client, seq);
    }

    /// Returns the reply to an applied request. A get takes effect at the end of its batch.
    fn reply(&self, request: &Request) -> Message {
        let value = match &request.op {
            Op::Get { key } => self.values.get(key).cloned().unwrap_or_default(),
            Op::Put { .. } | Op::Append { .. } => String::new(),
        };
        Message::Done { seq: request.seq, value }
    }
}

/// Requests by their clerk and number, so that retries don't lengthen a batch.
type Batch = BTreeMap<(NodeId, u64), Request>;

fn refuse(cx: &mut Cx<'_>, batch: Batch) {
    for (clerk, seq) in batch.into_keys() {
        cx.send(clerk, Message::NotLeader { seq });
    }
}

pub(super) struct Server {
    raft: RecordingRaft<Raft>,
    max_raft_state: Option<usize>,
    store: Store,
    /// The requests for the next entry.
    queued: Batch,
    /// The last entry that this server has proposed, until its index is applied.
    proposed: Option<(LogId, Batch)>,
    /// The last term in which this server has proposed an entry.
    led: Option<Term>,
}

impl Server {
    pub(crate) fn boot(cx: &mut Cx<'_>, servers: &[NodeId], config: &Config) -> Self {
        let raft =
            cx.within(Message::Raft, |cx| RecordingRaft::boot(cx, servers, config.raft.clone()));
        let mut server = Self {
            raft,
            max_raft_state: config.max_raft_state,
            store: Store::default(),
            queued: Batch::new(),
            proposed: None,
            led: None,
        };
        server.advance(cx);
        server
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, clerk: NodeId, request: Request) {
        let reads_missing_key =
            matches!(&request.op, Op::Get { key } if !self.store.values.contains_key(key));
        if MISSING_KEY_WITHOUT_LOG.is_active() && reads_missing_key && self.is_leader() {
            cx.send(clerk, self.store.reply(&request));
        } else {
            self.queued.insert((clerk, request.seq), request);
        }
    }

    fn advance(&mut self, cx: &mut Cx<'_>) {
        self.apply(cx);
        let status = self.raft.status();
        let is_batch_ready = self.proposed.is_none() && !self.queued.is_empty();
        if !status.is_leader {
            refuse(cx, mem::take(&mut self.queued));
        } else if is_batch_ready || self.led != Some(status.term) {
            // The first batch of a term may be empty. It commits the entries of earlier terms.
            self.propose(cx);
            // A server that is alone in its cluster has committed the entry already.
            self.apply(cx);
        }
    }

    fn propose(&mut self, cx: &mut Cx<'_>) {
        let batch = mem::take(&mut self.queued);
        let command = labgob::encode(&batch.values().collect::<Vec<_>>());
        let proposal = cx.within(Message::Raft, |cx| self.raft.propose(cx, &command));
        let id = proposal.expect("only a leader proposes");
        self.led = Some(id.term);
        if let Some((_, of_earlier_term)) = self.proposed.replace((id, batch)) {
            refuse(cx, of_earlier_term);
        }
    }

    fn apply(&mut self, cx: &mut Cx<'_>) {
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            let (last, is_snapshot) = match applied {
                Applied::Command { id, command } => {
                    let batch: Vec<Request> = labgob::decode(command).expect("entries are batches");
                    for request in batch {
                        self.store.apply(request);
                    }
                    self.maybe_snapshot(cx, id.index);
                    (id, false)
                }
                Applied::Snapshot { last, state } => {
                    self.store = labgob::decode(state).expect("a snapshot is a store");
                    (last, true)
                }
            };
            if let Some((id, batch)) = self.proposed.take_if(|(id, _)| id.index <= last.index) {
                if id == last || (is_snapshot && SNAPSHOT_CONFIRMS_WAITERS.is_active()) {
                    for ((clerk, _), request) in batch {
                        cx.send(clerk, self.store.reply(&request));
                    }
                } else {
                    refuse(cx, batch);
                }
            }
        }
    }

    fn maybe_snapshot(&mut self, cx: &mut Cx<'_>, applied: Index) {
        if self.max_raft_state.is_some_and(|limit| cx.disk.raft_state_bytes() > limit / 10 * 9) {
            let state = labgob::encode(&self.store);
            cx.within(Message::Raft, |cx| self.raft.snapshot(cx, applied, &state));
        }
    }
}

impl Process for Server {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Raft(message) => {
                cx.within(Message::Raft, |cx| self.raft.on_message(cx, from, message));
            }
            Message::Request(request) => self.on_request(cx, from, request),
            Message::Done { .. } | Message::NotLeader { .. } => {}
        }
        self.advance(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        cx.within(Message::Raft, |cx| self.raft.on_wakeup(cx));
        self.advance(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }
}

// Like the skeleton, this leaves out the optional `state`. So a mistake must show in a reply.
impl LabServer for Server {
    fn is_leader(&self) -> bool {
        self.raft.status().is_leader
    }

    fn replica(&self) -> Option<&dyn lab::Replica> {
        Some(&self.raft)
    }
}
