//! A clerk of the shard controller.
//!
//! In the course, a change has no reply, and an invalid one has no rule. So this clerk asks for the
//! latest configuration after each change, and answers invalid changes itself.

use crate::configs::Controller;
use crate::hints::CHANGED_SKELETON;
use crate::message::Message;
use crate::record::Record;
use crate::remote::{Cx, Remote};
use harness::node::MasterClerk;
use harness::property::Rule;
use harness::{Failure, Outcome, ensure};
use labrpc::{Instant, NodeId, Process};
use shardmaster::{Config, ConfigNum, Gid, Op, Reply, SHARDS};
use std::cell::RefMut;
use std::collections::BTreeMap;

pub(crate) struct Admin {
    remote: Remote,
    /// The lowest server of the controller.
    controller: NodeId,
    reply: Option<Reply>,
}

impl Admin {
    pub(crate) fn new(remote: Remote, servers: &[NodeId]) -> Self {
        let controller = *servers.iter().min().expect("a controller has servers");
        Self { remote, controller, reply: None }
    }

    fn controller(&self) -> RefMut<'_, Controller> {
        RefMut::map(self.remote.run.configs.borrow_mut(), |it| {
            it.entry(self.controller).or_default()
        })
    }

    fn ask(&mut self, cx: &mut Cx<'_>, op: &Op) {
        let answers = self.remote.step(cx, &event_of(op));
        self.handle(cx, &answers);
    }

    fn handle(&mut self, cx: &mut Cx<'_>, answers: &[Record]) {
        for answer in answers.iter().filter(|it| it.name == "result") {
            if answer.fields.is_empty() {
                self.ask(cx, &Op::Query { num: None });
            } else if let Err(failure) = self.on_config(cx.me, answer) {
                self.remote.fail(cx.me, failure);
            }
        }
    }

    fn on_config(&mut self, me: NodeId, answer: &Record) -> Outcome {
        let invalid = |_| {
            Failure::new(
                Rule::Query,
                "got a configuration with a negative number or an unknown server",
            )
        };
        let mut config = config_of(answer).map_err(invalid)?;
        let shards = usize::from(SHARDS);
        if config.groups.is_empty() {
            // `Shards` may be a slice, which is empty at first.
            config.shards.resize(shards, None);
        }
        ensure!(
            config.shards.len() == shards,
            CHANGED_SKELETON,
            "got a configuration whose `Shards` has {} items instead of {shards}; keep the \
             course's `NShards`",
            config.shards.len()
        );
        self.controller().learn(&config)?;
        let has_changed = self.controller().changes.remove(&me).is_some();
        self.reply =
            Some(if has_changed { Reply::Made(config.num) } else { Reply::Config(config) });
        Ok(())
    }
}

fn event_of(op: &Op) -> Record {
    let event = Record::new("op");
    match op {
        Op::Join { groups } => groups.iter().fold(event.with("join"), |event, (gid, servers)| {
            event.with(gid.get()).with_list(servers.iter().map(|id| id.index()))
        }),
        Op::Leave { gids } => event.with("leave").with_list(gids.iter().map(|gid| gid.get())),
        Op::Move { shard, gid } => event.with("move").with(shard.get()).with(gid.get()),
        Op::Query { num: None } => event.with("query").with(-1),
        Op::Query { num: Some(num) } => event.with("query").with(num.get().min(1 << 30)),
    }
}

fn config_of(answer: &Record) -> Result<Config, String> {
    let mut groups = BTreeMap::new();
    for at in (2..answer.fields.len()).step_by(2) {
        let servers = answer.parse_list(at + 1)?.into_iter().map(NodeId::new).collect();
        groups.insert(Gid::new(answer.parse(at)?), servers);
    }
    let mut shards = Vec::new();
    for gid in answer.parse_list::<i64>(1)? {
        // Without groups, the course's tests don't look at the shards.
        shards.push((gid > 0 && !groups.is_empty()).then(|| Gid::new(gid.cast_unsigned())));
    }
    Ok(Config { num: ConfigNum::new(answer.parse(0)?), shards, holders: Vec::new(), groups })
}

impl Process for Admin {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let answers = self.remote.on_message(cx, from, message);
        self.handle(cx, &answers);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        let answers = self.remote.on_wakeup(cx);
        self.handle(cx, &answers);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.remote.next_wakeup()
    }
}

impl MasterClerk for Admin {
    fn start(&mut self, cx: &mut Cx<'_>, op: Op) {
        self.reply = None;
        if !matches!(op, Op::Query { .. }) {
            let reply = self.controller().answer_unspecified(&op);
            if reply.is_some() {
                self.reply = reply;
                return;
            }
            self.controller().changes.insert(cx.me, op.clone());
        }
        self.ask(cx, &op);
    }

    fn reply(&self) -> Option<&Reply> {
        self.reply.as_ref()
    }
}
