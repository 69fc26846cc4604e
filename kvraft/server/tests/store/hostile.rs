//! Invalid input from clients, servers and Raft: it never causes a panic, and the server counts
//! what it can recognise as invalid.
//!
//! Valid but false input is out of scope. A client that uses the id of another can act in that
//! client's name, and a Raft that delivers wrong commands leads to a wrong state.

use crate::purse::{Op, Purse};
use crate::scripted_raft::{Action, Actions};
use crate::scripted_server::{PurseMessage, ScriptedServer};
use crate::short_forms;
use kvraft::rsm::Command;
use kvraft::rsm::{Answer, Clerk, ClientId, ClientMessage, Reads, Reply, Request, Seq};
use kvraft_engine::{Config, Hosted, Message};
use labgob::Bytes;
use labrpc::{ManualDriver, NodeId, Process};
use proptest::collection::vec;
use proptest::prelude::*;
use raft::{Index, LogId, Term};
use std::time::Duration;
use support::{one_of, properties};

/// One input of the server.
#[derive(Clone, Debug)]
enum Input {
    Message(u16, PurseMessage),
    Internal(Op),
    Wakeup,
    Restart,
}

// ---- random input ------------------------------------------------------------------------------

fn number() -> impl Strategy<Value = u64> {
    one_of![10 => 0..6_u64, 1 => any::<u64>(), 1 => Just(u64::MAX)]
}

fn op() -> impl Strategy<Value = Op> {
    one_of![
        number().prop_map(Op::Put),
        number().prop_map(Op::Take),
        number().prop_map(Op::Gift),
        Just(Op::Count),
    ]
}

fn request() -> impl Strategy<Value = Request<Op>> {
    (0..3_u64, number(), op()).prop_map(|(client, seq, op)| short_forms::request(client, seq, op))
}

fn answer() -> impl Strategy<Value = Answer<u64>> {
    one_of![
        1 => number().prop_map(Answer::Done),
        1 => number().prop_map(Answer::Refused),
        4 => prop::option::of(0..6_u16)
            .prop_map(|leader| Answer::NotLeader { leader: leader.map(NodeId::new) }),
    ]
}

fn reply() -> impl Strategy<Value = Reply<u64>> {
    (1..3_u64, number(), answer())
        .prop_map(|(client, seq, answer)| short_forms::reply(client, seq, answer))
}

fn command() -> impl Strategy<Value = Bytes> {
    let valid = one_of![
        Just(Command::NoOp),
        request().prop_map(Command::Client),
        op().prop_map(Command::Internal),
    ];
    one_of![
        6 => valid.prop_map(|command| Bytes::from(labgob::encode(&command))),
        1 => vec(any::<u8>(), 0..8).prop_map(Bytes::from),
    ]
}

fn state() -> impl Strategy<Value = Bytes> {
    let sessions = vec(prop::option::of((number(), number())), 3);
    let valid = (number(), sessions).prop_map(|(coins, sessions)| {
        let mut purse = Purse { coins, ..Purse::default() };
        for (client, (seq, coins)) in
            (0..).zip(sessions).filter_map(|(client, it)| Some((client, it?)))
        {
            purse.sessions.remember(ClientId::new(client), Seq::new(seq), coins);
        }
        Bytes::from(purse.save())
    });
    one_of![12 => valid, 1 => vec(any::<u8>(), 0..8).prop_map(Bytes::from)]
}

/// Generates log ids. The highest index is `u64::MAX / 4`, because Raft refuses messages with
/// higher ones.
fn id() -> impl Strategy<Value = LogId> {
    let index = one_of![12 => 0..6_u64, 1 => 0..=u64::MAX / 4];
    (0..5_u64, index).prop_map(|(term, index)| LogId::new(term, index))
}

fn action() -> impl Strategy<Value = Action> {
    let leader = || prop::option::of((0..4_u16).prop_map(NodeId::new));
    one_of![
        4 => (0..5_u64).prop_map(|term| Action::Lead(Term::new(term))),
        2 => leader().prop_map(Action::Follow),
        6 => (id(), prop::option::weighted(0.5, command()))
            .prop_map(|(id, command)| Action::Commit(id, command)),
        1 => (id(), state()).prop_map(|(last, state)| Action::Install(last, state)),
        3 => (number(), number()).prop_map(|(id, index)| Action::Confirm(id, Index::new(index))),
        1 => (number(), leader()).prop_map(|(id, leader)| Action::Cancel(id, leader)),
        1 => any::<bool>().prop_map(Action::SupportReads),
    ]
}

fn message() -> impl Strategy<Value = PurseMessage> {
    one_of![
        6 => vec(action(), 0..4).prop_map(|actions| Message::Raft(Actions(actions))),
        4 => request().prop_map(|request| ClientMessage::Request(request).into()),
        1 => reply().prop_map(|reply| ClientMessage::Reply(reply).into()),
    ]
}

fn input() -> impl Strategy<Value = Input> {
    one_of![
        23 => (0..6_u16, message()).prop_map(|(from, message)| Input::Message(from, message)),
        2 => op().prop_map(Input::Internal),
        1 => Just(Input::Wakeup),
        1 => Just(Input::Restart),
    ]
}

// ---- the server --------------------------------------------------------------------------------

/// Returns the number of replies that the server has sent since the last call, and the number of refusals that it has
/// noted in the trace.
fn take_output(driver: &mut ManualDriver<PurseMessage>) -> (usize, u64) {
    for (_, message) in &driver.sent {
        let is_reply = matches!(message, Message::Client(ClientMessage::Reply(_)));
        assert!(is_reply, "the server sends only replies to clients here, not {message:?}");
    }
    let refused = driver.notes.drain().filter(|note| note.what == "refused").count();
    (std::mem::take(&mut driver.sent).len(), refused as u64)
}

fn handle(node: &mut ScriptedServer, input: Input) {
    // This is the output of a boot, if there is any.
    take_output(&mut node.driver);
    let before = node.server.clone();
    match input {
        Input::Restart => return node.restart(),
        Input::Message(from, message) => node.deliver(from, message),
        Input::Internal(op) => _ = node.server.propose_internal(&mut node.driver.cx(), op),
        Input::Wakeup => node.server.on_wakeup(&mut node.driver.cx()),
    }
    let (after, (replies, refused)) = (&node.server, take_output(&mut node.driver));
    assert_eq!(after.refused() - before.refused(), refused, "each refusal is noted");
    if before.has_stopped() {
        assert!(replies == 0 && after.has_stopped(), "a stopped server does nothing");
        assert_eq!((after.service(), after.applied()), (before.service(), before.applied()));
    }
    if after.has_stopped() {
        assert_eq!((after.waiting(), after.next_wakeup(), after.leading_term()), (0, None, None));
    }
}

properties! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn invalid_input_never_makes_a_server_panic(
        max_raft_state in prop::option::of(one_of![Just(1_usize), 2..40_usize]),
        index in any::<bool>(),
        is_single in any::<bool>(),
        inputs in vec(input(), 1..40),
    ) {
        let reads = if index { Reads::Index } else { Reads::Log };
        let mut node = ScriptedServer::new(Config { max_raft_state, reads, ..Config::default() });
        let mut actions = vec![Action::Lead(Term::new(1))];
        actions.extend(is_single.then_some(Action::SingleServer));
        handle(&mut node, Input::Message(1, Message::Raft(Actions(actions))));
        for input in inputs {
            handle(&mut node, input);
        }
    }
}

// ---- the clerk ---------------------------------------------------------------------------------

#[derive(Clone, Debug)]
enum ClerkInput {
    Reply(u16, Reply<u64>),
    /// An answer for the operation in progress.
    Matching(u16, Answer<u64>),
    Wait(u64),
}

fn clerk_input() -> impl Strategy<Value = ClerkInput> {
    one_of![
        2 => (0..6_u16, reply()).prop_map(|(from, reply)| ClerkInput::Reply(from, reply)),
        6 => (0..6_u16, answer()).prop_map(|(from, answer)| ClerkInput::Matching(from, answer)),
        3 => (0..200_u64).prop_map(ClerkInput::Wait),
    ]
}

properties! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    /// Also checks that the clerk doesn't send requests without end, and that it asks for a wakeup
    /// while an operation is in progress.
    #[test]
    fn invalid_replies_never_make_a_clerk_panic_or_loop(
        servers in 1..5_u16, inputs in vec(clerk_input(), 1..60),
    ) {
        let client = ClientId::new(1);
        let mut clerk = Clerk::<Op, u64>::new(client, (0..servers).map(NodeId::new).collect());
        let mut driver = ManualDriver::new(NodeId::new(9));
        let (mut seq, mut sent_since) = (Seq::default(), 0);
        for input in inputs {
            if let ClerkInput::Wait(ms) = input {
                driver.now = driver.now + Duration::from_millis(ms);
                sent_since = 0;
            }
            let mut cx = driver.cx();
            if clerk.is_busy() {
                match input {
                    ClerkInput::Reply(from, reply) => {
                        clerk.on_reply(&mut cx, NodeId::new(from), reply);
                    }
                    ClerkInput::Matching(from, answer) => {
                        let reply = Reply { client, seq, answer };
                        clerk.on_reply(&mut cx, NodeId::new(from), reply);
                    }
                    ClerkInput::Wait(_) => clerk.on_wakeup(&mut cx),
                }
            } else {
                clerk.take_reply();
                seq = clerk.start(&mut cx, Op::Count);
                sent_since = 0;
            }
            let sent = std::mem::take(&mut driver.sent);
            prop_assert!(sent.len() <= 1, "{sent:?}");
            sent_since += sent.len();
            prop_assert!(sent_since <= usize::from(servers), "too many requests without a pause");
            let fits = |message: &ClientMessage<Op, u64>| match message {
                ClientMessage::Request(it) => (it.client, it.seq) == (client, seq),
                ClientMessage::Reply(_) => false,
            };
            prop_assert!(sent.iter().all(|(to, it)| to.index() < 5 && fits(it)), "{sent:?}");
            prop_assert_eq!(clerk.is_busy(), clerk.next_wakeup().is_some());
            prop_assert_eq!(clerk.is_busy(), clerk.reply().is_none());
            prop_assert!(clerk.next_wakeup() <= Some(driver.now + Duration::from_millis(750)));
        }
    }
}
