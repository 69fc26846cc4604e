//! A service that panics.

use crate::cluster::{ME, gateways, next_finished, start_op};
use crate::sum::{Op, Sum};
use kvraft::rsm::{
    ClientId, ClientMessage, Config, NoAnswer, Outcome, Reads, Request, Seq, Server,
};
use labrpc::{Network, NodeId, Process, World};
use log::{LevelFilter, Log, Metadata, Record};
use raft::Raft;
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

/// Lets a server that is alone do a write.
fn write(op: Op) {
    let me = NodeId::new(0);
    let mut world = World::new(1, Network::reliable());
    world.add(move |cx| Server::<Sum, Raft>::boot(cx, &[me], Sum::default(), Config::default()));
    world.run_for(Duration::from_secs(1));
    let request = Request { client: ClientId::new(1), seq: Seq::new(1), op };
    world.poke(me, |server, cx| server.on_message(cx, me, ClientMessage::Request(request).into()));
}

#[test]
#[should_panic(expected = "Reset was done without a session")]
fn the_first_write_without_a_session_panics() {
    write(Op::Reset);
}

/// The operation is in the log of all servers, so people must learn which one it was.
#[test]
fn the_log_names_the_operation() {
    log::set_logger(&LOGGED).unwrap();
    log::set_max_level(LevelFilter::Error);
    assert!(catch_unwind(|| write(Op::Divide(0))).is_err());
    let logged = LOGGED.0.lock().unwrap().join("\n");
    assert!(
        logged.starts_with("the service panics at entry 2 of the log: Divide(0). "),
        "{logged}"
    );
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
