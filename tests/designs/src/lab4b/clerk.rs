//! A clerk of the store. It keeps trying the known owner while it asks the master for a newer one.

use super::master::MasterClerk;
use super::{Cx, Message, Reply};
use crate::harmless::NUMBERS_REQUESTS;
use crate::lab4a::{RequestId, retry::Retry};
use lab::KvClerk;
use lab::kvraft::kv::Op;
use lab::labrpc::{Instant, NodeId, Process};
use lab::shardkv::shard_of;
use lab::shardmaster::{Config, Gid};
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between queries while the key has no owner.
const QUERY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Clerk {
    id: RequestId,
    master: MasterClerk,
    config: Option<Config>,
    groups: BTreeMap<Gid, Retry>,
    /// The group that gets the current operation.
    target: Option<Gid>,
    next_query: Instant,
    op: Option<Op>,
    reply: Option<String>,
}

impl Clerk {
    pub(crate) fn new(cx: &mut Cx<'_>, masters: &[NodeId]) -> Self {
        Self {
            id: RequestId::of_new_clerk(cx.rng),
            master: MasterClerk::new(cx, masters),
            config: None,
            groups: BTreeMap::new(),
            target: None,
            next_query: cx.now,
            op: None,
            reply: None,
        }
    }

    fn maybe_send(&mut self, cx: &mut Cx<'_>) {
        let Some(op) = &self.op else { return };
        let previous = self.target.take();
        if let Some(config) = &self.config
            && let Some(gid) = config.owner(shard_of(op.key(), config.shards.len()))
        {
            self.target = Some(gid);
            let retry = self.groups.entry(gid).or_insert_with(|| Retry::new(&config.groups[&gid]));
            if self.target != previous {
                retry.start(cx.now);
            }
            if let Some(server) = retry.poll(cx.now) {
                if NUMBERS_REQUESTS.is_active() {
                    cx.send(server, Message::Numbered(config.num, self.id, op.clone()));
                } else {
                    cx.send(server, Message::Request(self.id, op.clone()));
                }
                // A group that has left may never reply.
                if retry.ends_round() {
                    self.master.maybe_query(cx, None);
                }
            }
        } else if self.next_query <= cx.now {
            self.next_query = cx.now + QUERY_INTERVAL;
            self.master.maybe_query(cx, None);
        }
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, from: NodeId, reply: Reply) {
        let Some(retry) = self.target.and_then(|gid| self.groups.get_mut(&gid)) else { return };
        match reply {
            Reply::Done(value) => {
                retry.on_answer(from);
                self.target = None;
                self.op = None;
                self.reply = Some(value);
            }
            Reply::NotLeader => retry.on_refusal(cx.now, from),
            Reply::WrongGroup => {
                // A deposed leader may not know that the shard has arrived.
                retry.on_refusal(cx.now, from);
                self.master.maybe_query(cx, None);
            }
        }
    }
}

impl KvClerk for Clerk {
    fn start(&mut self, cx: &mut Cx<'_>, op: Op) {
        self.id.seq = self.id.seq.next();
        self.op = Some(op);
        self.reply = None;
        self.maybe_send(cx);
    }

    fn reply(&self) -> Option<&str> {
        self.reply.as_deref()
    }
}

impl Process for Clerk {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Reply(id, reply) if id == self.id => self.on_reply(cx, from, reply),
            Message::Master(_) => self.master.on_message(cx, from, message),
            _ => {}
        }
        if let Some(config) = self.master.take_config() {
            self.config = Some(config);
        }
        self.maybe_send(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.master.on_wakeup(cx);
        self.maybe_send(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let own = match self.target {
            Some(gid) => self.groups[&gid].due,
            None if self.op.is_some() => Some(self.next_query),
            None => None,
        };
        own.into_iter().chain(self.master.next_wakeup()).min()
    }
}
