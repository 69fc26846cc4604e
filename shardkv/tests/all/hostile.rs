//! Random hostile input from clients, groups, masters and Rafts. The tests check that no node
//! panics or wakes up in an endless loop, that nodes count and note the input that they recognise
//! as invalid, and that a group can load its own state.
//!
//! Not all hostile input can be recognised. A node that knows the id of a client can act in that
//! client's name, and a group accepts an awaited shard from any sender.

use crate::fixtures::{self, MASTERS, SHARDS, history};
use crate::raft_setup::{Command, Msg, boot};
use crate::scripted_raft::{Action, Actions, ScriptedRaft};
use kvraft::kv;
use kvraft::rsm::{
    self, Answer, ClientId, ClientMessage, Config as RsmConfig, Request, Seq, Service,
};
use labgob::Bytes;
use labrpc::{ManualDriver, NodeId, Process};
use proptest::collection::vec;
use proptest::prelude::*;
use raft::Term;
use shardkv::{Clerk, Failure, Group, MasterServer, Message, Store, StoreOp, StoreReply};
use shardmaster::{Config, ConfigNum, Gid, Master, Shard};
use std::assert_matches;
use std::time::Duration;
use support::{one_of, properties};

#[derive(Clone, Debug)]
enum Input {
    Message(u16, Msg),
    /// The master's answer to the latest query.
    FromMaster(Answer<shardmaster::Reply>),
    /// Another group's answer to the latest install request.
    FromGroup(Answer<StoreReply>),
    Wait(u64),
    Restart,
}

// ---- hostile input -----------------------------------------------------------------------------

fn number() -> impl Strategy<Value = u64> {
    one_of![12 => 0..5_u64, 1 => any::<u64>(), 1 => Just(u64::MAX)]
}

fn shard() -> impl Strategy<Value = Shard> {
    one_of![8 => 0..SHARDS, 1 => any::<u16>()].prop_map(Shard::new)
}

/// Parses the pattern once. A `&str` as a strategy parses it for each value.
fn matching(pattern: &str) -> impl Strategy<Value = String> + use<> {
    prop::string::string_regex(pattern).unwrap()
}

fn text() -> impl Strategy<Value = String> {
    one_of![matching("[0-5]"), Just(String::new()), matching("[xy]{1,2}")]
}

fn kv_op() -> impl Strategy<Value = kv::Op> {
    one_of![
        text().prop_map(|key| kv::Op::Get { key }),
        (text(), text()).prop_map(|(key, value)| kv::Op::Append { key, value }),
    ]
}

/// A valid configuration, or one with a single error.
fn config() -> impl Strategy<Value = Config> {
    const ROWS: [&str; 5] = ["1 1 2 2", "2 1 2 1", "- - 2 1", "1 2 2 -", "1 1 1 1"];
    let gid = || prop::option::of((0..4_u64).prop_map(Gid::new));
    let errors = (0..8_usize, 0..6_usize, gid(), number());
    (1..5_usize, prop::option::weighted(0.3, errors)).prop_map(|(num, error)| {
        let mut config = history(&ROWS[..num]).pop().expect("history is never empty");
        if let Some((kind, place, gid, num)) = error {
            match kind {
                0 => config.shards.truncate(place),
                1 => config.holders.truncate(place),
                2 => config.shards.resize(place, gid),
                3 => config.shards.iter_mut().skip(place).for_each(|owner| *owner = gid),
                4 => config.holders.iter_mut().skip(place).for_each(|holder| *holder = gid),
                5 => config.num = ConfigNum::new(num),
                6 => config.groups.clear(),
                _ => drop(config.groups.insert(gid.unwrap_or(Gid::new(0)), Vec::new())),
            }
        }
        config
    })
}

fn contents() -> impl Strategy<Value = Bytes> {
    let valid = vec((matching("[0-5]"), matching("[xy]")), 0..3).prop_map(|values| {
        let values = values.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        Bytes::from(labgob::encode(&fixtures::with_values(values)))
    });
    let garbage = vec(any::<u8>(), 0..6).prop_map(Bytes::from);
    one_of![3 => Just(Bytes::from(&[0, 0])), 6 => valid, 2 => garbage]
}

fn op() -> impl Strategy<Value = StoreOp> {
    let install = (number(), shard(), contents()).prop_map(|(since, shard, contents)| {
        StoreOp::Install { since: ConfigNum::new(since), shard, contents }
    });
    let dropped = (number(), shard())
        .prop_map(|(since, shard)| StoreOp::Drop { since: ConfigNum::new(since), shard });
    one_of![
        4 => kv_op().prop_map(StoreOp::Client),
        3 => config().prop_map(StoreOp::Configure),
        6 => install,
        2 => dropped,
    ]
}

fn request() -> impl Strategy<Value = Request<StoreOp>> {
    (0..4_u64, number(), op()).prop_map(|(client, seq, op)| fixtures::request(client, seq, op))
}

fn leader() -> impl Strategy<Value = Option<NodeId>> {
    prop::option::of((0..30_u16).prop_map(NodeId::new))
}

fn from_master() -> impl Strategy<Value = Answer<shardmaster::Reply>> {
    let num = || number().prop_map(ConfigNum::new);
    one_of![
        8 => config().prop_map(|config| Answer::Done(shardmaster::Reply::Config(config))),
        1 => num().prop_map(|num| Answer::Done(shardmaster::Reply::Made(num))),
        1 => num().prop_map(|num| Answer::Refused(shardmaster::Reply::Unchanged(num))),
        1 => leader().prop_map(|leader| Answer::NotLeader { leader }),
    ]
}

fn from_group() -> impl Strategy<Value = Answer<StoreReply>> {
    let reply = one_of![
        4 => Just(StoreReply::Installed),
        1 => Just(StoreReply::Behind),
        1 => Just(StoreReply::Invalid),
        1 => Just(StoreReply::Applied),
        2 => Just(StoreReply::NotYet),
        3 => number().prop_map(|num| StoreReply::WrongGroup(ConfigNum::new(num))),
        1 => Just(StoreReply::Client(kv::Reply::Stored)),
        1 => Just(StoreReply::Failed(Failure::Full)),
        1 => text().prop_map(|value| StoreReply::Client(kv::Reply::Value(Some(value)))),
    ];
    (reply, 0..5, leader()).prop_map(|(reply, which, leader)| match which {
        0 | 1 => Answer::Done(reply),
        2 | 3 => Answer::Refused(reply),
        _ => Answer::NotLeader { leader },
    })
}

fn action() -> impl Strategy<Value = Action> {
    let command = one_of![
        1 => Just(Command::NoOp),
        3 => request().prop_map(Command::Client),
        4 => op().prop_map(Command::Own),
    ];
    let command = command.prop_map(|command| Bytes::from(labgob::encode(&command)));
    let garbage = vec(any::<u8>(), 0..8).prop_map(Bytes::from);
    let state = {
        let gid = one_of![8 => Just(1_u64), 1 => 0..3_u64].prop_map(Gid::new);
        // This has the same encoding as a `Store`.
        let shards = vec((shard(), one_of![Just(0_u8), Just(3)]), 0..5);
        (gid, config(), shards).prop_map(|(gid, config, shards)| {
            let shards: std::collections::BTreeMap<Shard, (u8, [u8; 2])> =
                shards.into_iter().map(|(shard, phase)| (shard, (phase, [0, 0]))).collect();
            Bytes::from(labgob::encode(&(gid, config, shards)))
        })
    };
    one_of![
        4 => (1..5_u64).prop_map(|term| Action::Lead(Term::new(term))),
        1 => Just(Action::Follow(None)),
        1 => any::<bool>().prop_map(Action::Hold),
        2 => Just(Action::CommitAll),
        4 => command.prop_map(Action::Replace),
        1 => garbage.prop_map(Action::Replace),
        1 => state.prop_map(Action::InstallAll),
    ]
}

fn message() -> impl Strategy<Value = Msg> {
    let id = || (0..3_u64, number()).prop_map(|(c, s)| (ClientId::new(c), Seq::new(s)));
    let query = number().prop_map(|num| shardmaster::Op::Query { num: Some(ConfigNum::new(num)) });
    one_of![
        4 => vec(action(), 0..4).prop_map(|actions| Message::Raft(Actions(actions))),
        6 => request().prop_map(|request| Message::Store(ClientMessage::Request(request))),
        1 => (id(), from_group()).prop_map(|((client, seq), answer)| {
            Message::Store(ClientMessage::Reply(rsm::Reply { client, seq, answer }))
        }),
        1 => (id(), from_master()).prop_map(|((client, seq), answer)| {
            Message::Master(ClientMessage::Reply(rsm::Reply { client, seq, answer }))
        }),
        1 => (id(), query).prop_map(|((client, seq), op)| {
            Message::Master(ClientMessage::Request(Request { client, seq, op }))
        }),
    ]
}

fn input() -> impl Strategy<Value = Input> {
    let from = one_of![1..3_u16, 10..13_u16, 20..23_u16];
    one_of![
        14 => (from, message()).prop_map(|(from, message)| Input::Message(from, message)),
        8 => from_master().prop_map(Input::FromMaster),
        5 => from_group().prop_map(Input::FromGroup),
        3 => (0..200_u64).prop_map(Input::Wait),
        1 => Just(Input::Restart),
    ]
}

// ---- the output of a node ----------------------------------------------------------------------

/// The receiver, the client id and the sequence number of a request that a node has sent.
type Sent = Option<(NodeId, ClientId, Seq)>;

/// The latest requests that a node has sent to the master and to a group.
#[derive(Default)]
struct Latest {
    query: Sent,
    request: Sent,
}

impl Latest {
    /// Panics unless the message is a request.
    fn remember(&mut self, to: NodeId, message: Msg) {
        match message {
            Message::Master(ClientMessage::Request(it)) => {
                self.query = Some((to, it.client, it.seq));
            }
            Message::Store(ClientMessage::Request(it)) => {
                self.request = Some((to, it.client, it.seq));
            }
            other => panic!("{other:?}"),
        }
    }

    /// Returns the message that an input stands for, if any, with its sender.
    fn message(&self, input: Input) -> Option<(NodeId, Msg)> {
        match input {
            Input::Message(from, message) => Some((NodeId::new(from), message)),
            Input::FromMaster(answer) => self.query.map(|(from, client, seq)| {
                (from, Message::Master(ClientMessage::Reply(rsm::Reply { client, seq, answer })))
            }),
            Input::FromGroup(answer) => self.request.map(|(from, client, seq)| {
                (from, Message::Store(ClientMessage::Reply(rsm::Reply { client, seq, answer })))
            }),
            Input::Wait(_) | Input::Restart => None,
        }
    }
}

/// Returns the number of refusals in the trace since the last call.
fn noted_refusals(driver: &mut ManualDriver<Msg>) -> u64 {
    driver.notes.drain().filter(|note| note.what == "refused").count() as u64
}

// ---- a group -----------------------------------------------------------------------------------

/// The leader of group 1.
struct TestServer {
    group: Group<ScriptedRaft>,
    driver: ManualDriver<Msg>,
    latest: Latest,
}

impl TestServer {
    const MAX_RAFT_STATE: Option<usize> = Some(200);

    fn new() -> Self {
        let mut driver = ManualDriver::new(NodeId::new(10));
        let group = boot(&mut driver, Self::MAX_RAFT_STATE);
        let mut server = Self { group, driver, latest: Latest::default() };
        server.handle(Input::Message(11, Message::Raft(Actions(vec![Action::Lead(Term::new(1))]))));
        server
    }

    /// Handles a message, or a wakeup if there is none, and checks the state after it. Returns whether the server has
    /// sent a message.
    fn step(&mut self, message: Option<(NodeId, Msg)>) -> bool {
        let before = self.group.refused();
        match message {
            Some((from, message)) => self.group.on_message(&mut self.driver.cx(), from, message),
            None => self.group.on_wakeup(&mut self.driver.cx()),
        }
        let counted = self.group.refused() - before;
        assert_eq!(counted, noted_refusals(&mut self.driver), "each refusal is counted and noted");
        let has_sent = !self.driver.sent.is_empty();
        for (to, message) in self.driver.sent.drain(..) {
            match &message {
                Message::Store(ClientMessage::Reply(_)) => continue,
                Message::Store(ClientMessage::Request(it)) => {
                    assert_matches!(it.op, StoreOp::Install { .. }, "{it:?}");
                }
                _ => {}
            }
            self.latest.remember(to, message);
        }
        let server = self.group.server();
        let mut other = Store::new(Gid::new(1), SHARDS);
        assert_eq!(other.load(&server.service().save()), Ok(()), "{:?}", server.service());
        assert!(!server.has_stopped() || server.leading_term().is_none());
        has_sent
    }

    fn handle(&mut self, input: Input) {
        match input {
            Input::Wait(ms) => self.wait(Duration::from_millis(ms)),
            Input::Restart => {
                self.group = boot(&mut self.driver, Self::MAX_RAFT_STATE);
                // `step` compares the notes only with the refusals of its own step.
                noted_refusals(&mut self.driver);
            }
            input => {
                if let Some(message) = self.latest.message(input) {
                    self.step(Some(message));
                }
            }
        }
    }

    /// Advances the clock. At each wakeup, the server must send a message or ask for a later
    /// wakeup.
    fn wait(&mut self, duration: Duration) {
        let end = self.driver.now + duration;
        while let Some(due) = self.group.next_wakeup().filter(|due| *due <= end) {
            self.driver.now = self.driver.now.max(due);
            let has_sent = self.step(None);
            let next = self.group.next_wakeup();
            assert!(has_sent || next.is_none_or(|next| next > self.driver.now), "the server spins");
        }
        self.driver.now = end;
    }
}

properties! {
    #![proptest_config(ProptestConfig::with_cases(800))]

    #[test]
    fn hostile_input_does_not_panic_a_group(inputs in vec(input(), 1..60)) {
        let mut server = TestServer::new();
        for input in inputs {
            server.handle(input);
        }
    }

    #[test]
    fn hostile_input_does_not_panic_a_master(messages in vec(message(), 1..30)) {
        let me = NodeId::new(1);
        let mut driver = ManualDriver::new(me);
        let mut cx = driver.cx();
        let (master, config) = (Master::new(4), RsmConfig::default());
        let mut server = MasterServer::<ScriptedRaft>::boot(&mut cx, &[me], master, config);
        let actions = Actions(vec![Action::Lead(Term::new(1))]);
        server.on_message(&mut cx, me, Message::Raft(actions));
        for message in messages {
            // The generated Raft messages contain log entries and snapshots of a group, not of a
            // master.
            if !matches!(message, Message::Raft(_)) {
                server.on_message(&mut cx, NodeId::new(20), message);
            }
        }
        prop_assert_eq!(server.refused(), noted_refusals(&mut driver));
        prop_assert_eq!(server.server().service().configs().len(), 1);
    }
}

/// Forbidden and unexpected operations change nothing and add no log entry.
#[test]
fn clients_cannot_duplicate_or_delete_a_shard() {
    let all = history(&["1 1 1 1", "2 1 1 1", "1 1 1 1"]);
    let mut server = TestServer::new();
    for config in &all[1..3] {
        let reply = shardmaster::Reply::Config(config.clone());
        server.handle(Input::FromMaster(Answer::Done(reply)));
    }
    let before = server.group.server().service().clone();
    let (applied, since) = (server.group.server().applied(), ConfigNum::new(2));
    let ops = [
        StoreOp::Configure(all[3].clone()),
        StoreOp::Drop { since, shard: Shard::new(0) },
        // The group doesn't await these shards.
        StoreOp::Install { since, shard: Shard::new(0), contents: fixtures::contents(&[]) },
        StoreOp::Install { since, shard: Shard::new(1), contents: fixtures::contents(&[]) },
        StoreOp::Install { since, shard: Shard::new(4), contents: fixtures::contents(&[]) },
    ];
    for (seq, op) in (1..).zip(ops) {
        let request = ClientMessage::Request(fixtures::request(66, seq, op));
        server.handle(Input::Message(66, Message::Store(request)));
        assert_eq!(*server.group.server().service(), before);
        assert_eq!(server.group.server().applied(), applied, "a new log entry");
    }
    assert_eq!(server.group.refused(), 3);
}

// ---- a clerk -----------------------------------------------------------------------------------

properties! {
    #![proptest_config(ProptestConfig::with_cases(800))]

    /// While an operation is in progress, the clerk must ask to be woken.
    #[test]
    fn hostile_input_does_not_panic_or_block_a_clerk(inputs in vec(input(), 1..60)) {
        let mut driver = ManualDriver::new(NodeId::new(99));
        let mut clerk = Clerk::new(&mut driver.cx(), MASTERS.to_vec());
        let mut latest = Latest::default();
        for input in inputs {
            if let Input::Wait(ms) = input {
                driver.now = driver.now + Duration::from_millis(ms);
            }
            let (before, mut cx) = (clerk.refused(), driver.cx());
            if !clerk.is_busy() {
                clerk.start(&mut cx, fixtures::append("1", "x"));
            }
            if matches!(input, Input::Wait(_) | Input::Restart) {
                clerk.on_wakeup(&mut cx);
            } else if let Some((from, message)) = latest.message(input) {
                clerk.on_message(&mut cx, from, message);
            }
            prop_assert_eq!(clerk.refused() - before, noted_refusals(&mut driver));
            prop_assert!(driver.sent.len() <= 4, "the clerk spins: {:?}", driver.sent);
            prop_assert_eq!(clerk.is_busy(), clerk.reply().is_none());
            prop_assert!(!clerk.is_busy() || clerk.next_wakeup().is_some(), "the clerk sets no wakeup");
            prop_assert!(clerk.config().is_none_or(Config::is_valid));
            for (to, message) in driver.sent.drain(..) {
                latest.remember(to, message);
            }
        }
    }
}
