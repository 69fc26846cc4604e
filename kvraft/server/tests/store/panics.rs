//! A service that panics.

use crate::cluster::{ME, gateways, next_finished, start_op};
use crate::purse::{self, Purse};
use crate::scripted_raft::{Action, Actions, ScriptedRaft};
use crate::short_forms::request;
use crate::sum::{Op, Sum};
use kvraft::rsm::{ClientMessage, Outcome, Reads};
use kvraft_engine::{Config, Message, NoAnswer, Server};
use labrpc::{ManualDriver, Process};
use log::{LevelFilter, Log, Metadata, Record};
use raft::Term;
use std::panic::catch_unwind;
use std::sync::Mutex;
use std::time::Duration;

struct Logged(Mutex<Vec<String>>);

static LOGGED: Logged = Logged(Mutex::new(Vec::new()));

impl Log for Logged {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        self.0.lock().unwrap().push(record.args().to_string());
    }

    fn flush(&self) {}
}

/// Lets a server that is alone do a write, in a purse with bugs.
fn write(op: purse::Op) {
    let (mut driver, purse) = (ManualDriver::new(ME), Purse { has_bugs: true, ..Purse::default() });
    let mut cx = driver.cx();
    let mut server = Server::<_, ScriptedRaft>::boot(&mut cx, &[ME], purse, Config::default());
    let lead = Actions(vec![Action::SingleServer, Action::Lead(Term::new(1))]);
    server.on_message(&mut cx, ME, Message::Raft(lead));
    server.on_message(&mut cx, ME, ClientMessage::Request(request(1, 1, op)).into());
}

/// The operation is in the log of all servers, so people must learn which one it was.
#[test]
fn the_log_names_the_operation() {
    log::set_logger(&LOGGED).unwrap();
    log::set_max_level(LevelFilter::Error);
    assert!(catch_unwind(|| write(purse::Op::Take(5))).is_err());
    let logged = LOGGED.0.lock().unwrap().join("\n");
    // Other tests write to the same log.
    assert!(logged.contains("the service panics at entry 2 of the log: Take(5). "), "{logged}");
}

/// A read is in no log. If each leader ended, one read could stop the whole cluster.
#[test]
fn a_read_that_panics_ends_no_server() {
    let config = Config { reads: Reads::Index, ..Config::default() };
    let mut world = gateways::<Sum>(&[ME], &config);
    world.run_for(Duration::from_secs(1));
    let mut call = |op| {
        start_op(&mut world, ME, op);
        world.run_for(Duration::from_secs(5));
        next_finished(&mut world, ME).unwrap().1
    };
    assert_eq!(call(Op::Share(0)), Err(NoAnswer::NoMajority));
    assert_eq!(call(Op::Share(2)), Ok(Outcome::Done(50)));
}
