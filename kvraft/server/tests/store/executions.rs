//! The requests that a leader keeps until its driver executes them. Each test is that driver, so it
//! decides when an execution happens.

use crate::cluster::{Gateways, SECOND, SERVERS};
use crate::members::{LEADER, cluster, request_change};
use crate::short_forms::{DONE, MISSING, get, ms, put, request, set};
use kvraft::rsm::{Answer, ClientId, ClientMessage, Seq};
use kvraft_engine::{
    ChangeRequest, ExecutionResults, Message, NoAnswer, Once, OnceOp, Server, SessionId,
};
use kvraft_store::calls::{Call, Mode};
use kvraft_store::{Command, Response, Store};
use labrpc::{NodeId, Process};
use raft::{Consensus, Index, Raft};
use std::collections::BTreeMap;
use std::time::Duration;

const FOLLOWERS: [NodeId; 2] = [SERVERS[1], SERVERS[2]];

/// Long enough to commit an entry, or to confirm a read.
const MOMENT: Duration = ms(20);

const TTL: Duration = ms(100);

fn call(key: &str, mode: Mode) -> Command {
    Command::Call(Call { words: vec![key.into()], mode, is_resp3: false, has_script: false })
}

fn read(key: &str) -> Command {
    call(key, Mode::Read)
}

fn write(key: &str) -> Command {
    call(key, Mode::Write)
}

/// A cluster with clients that never repeat a request.
struct Driver {
    world: Gateways<Store>,
    last_client: u64,
    answers: BTreeMap<ClientId, Answer<Result<Response, NoAnswer>>>,
}

impl Driver {
    /// Starts a cluster that has reached the level of calls, and has a key `k` with a TTL.
    fn start() -> Self {
        let mut driver = Self { world: cluster(), last_client: 0, answers: BTreeMap::new() };
        for _ in 0..3 {
            driver.send(write("level"));
            driver.run_for(SECOND);
            driver.execute();
        }
        driver.send(set(0, "k", "1", TTL.as_millis() as u64));
        driver.run_for(MOMENT);
        assert!(driver.has_key("k"));
        driver
    }

    /// Sends a request of a new client to the first leader.
    fn send(&mut self, op: Command) -> ClientId {
        self.last_client += 1;
        let client = ClientId::new(self.last_client);
        let op = OnceOp { session: SessionId { client, since: 0 }, seq: Seq::new(1), op };
        let message = ClientMessage::Request(request(self.last_client, 1, op)).into();
        self.world.poke(LEADER, |gateway, cx| gateway.on_message(cx, LEADER, message));
        self.collect_answers();
        client
    }

    fn collect_answers(&mut self) {
        for (_, message) in self.world.sent() {
            if let Message::Client(ClientMessage::Reply(reply)) = message {
                self.answers.insert(reply.client, reply.answer.clone());
            }
        }
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.world.now() + time;
        while self.world.step_until(end) {
            self.collect_answers();
        }
    }

    /// Returns the reads and then the writes of the next execution, and empty results.
    fn compute(&mut self) -> Option<(Vec<Command>, ExecutionResults<Command, Response>)> {
        let computed = self.world.poke(LEADER, |gateway, cx| {
            let execution = gateway.server().next_execution(cx.now, &*cx.disk)?;
            let done = Command::Done { effects: Vec::new(), reply: DONE, stamp: execution.stamp };
            let results = ExecutionResults {
                reads: vec![DONE; execution.reads.len()],
                writes: vec![Ok(done); execution.writes.len()],
                applied: gateway.server().applied(),
                is_awaited: false,
            };
            Some((execution.reads.into_iter().chain(execution.writes).cloned().collect(), results))
        });
        computed.expect("the leader is up")
    }

    fn finish(&mut self, results: ExecutionResults<Command, Response>) {
        self.world.poke(LEADER, |gateway, cx| gateway.finish_execution(cx, results));
        self.collect_answers();
    }

    /// Does the next execution, and returns its requests. Returns `None` if there is none.
    fn execute(&mut self) -> Option<Vec<Command>> {
        let (requests, results) = self.compute()?;
        self.finish(results);
        Some(requests)
    }

    fn server(&self) -> &Server<Once<Store>, Raft> {
        self.world.node(LEADER).expect("the leader is up").server()
    }

    fn last_entry(&self) -> Index {
        self.server().raft().status().last.index
    }

    fn has_key(&self, key: &str) -> bool {
        self.server().service().service().values().get(key.as_bytes()).is_some()
    }

    fn must_retry(&self, client: ClientId) -> bool {
        matches!(self.answers.get(&client), Some(Answer::NotLeader { .. }))
    }

    /// Lets the leader keep a read and a write, and hold back a plain write.
    fn keep_requests(&mut self) -> [ClientId; 3] {
        let clients = [read("a"), write("b"), put("c", "1")].map(|op| self.send(op));
        self.run_for(MOMENT);
        assert!(clients.iter().all(|client| !self.answers.contains_key(client)));
        clients
    }

    /// Lets the leader step down for lack of a majority.
    fn end_term(&mut self) {
        self.world.isolate(LEADER);
        self.world.cut(FOLLOWERS[0], FOLLOWERS[1]);
        self.run_for(2 * SECOND);
        assert_eq!(self.server().leading_term(), None);
    }
}

#[test]
fn a_read_of_an_expired_key_runs_only_when_its_tick_is_applied() {
    let mut driver = Driver::start();
    driver.send(read("other"));
    driver.run_for(MOMENT);

    // The followers confirm the read. The leader hears that after the deadline.
    driver.send(read("k"));
    driver.world.pause(LEADER);
    driver.run_for(TTL);
    for follower in FOLLOWERS {
        driver.world.pause(follower);
    }
    driver.world.resume(LEADER);
    driver.run_for(MOMENT);
    assert!(driver.has_key("k"), "no tick is committed");
    assert_eq!(driver.execute(), Some(vec![read("other")]));
    assert_eq!(driver.execute(), None, "a driver would spin");

    for follower in FOLLOWERS {
        driver.world.resume(follower);
    }
    driver.run_for(MOMENT);
    assert!(!driver.has_key("k"));
    assert_eq!(driver.execute(), Some(vec![read("k")]));
}

#[test]
fn a_read_of_an_expired_key_must_retry_if_no_tick_can_be_proposed() {
    let mut driver = Driver::start();
    // A leader proposes nothing during a transfer. The first request only asks for reports.
    let transfer = ChangeRequest::Lead(FOLLOWERS[0]);
    request_change(&mut driver.world, 1, &transfer);
    driver.world.pause(FOLLOWERS[0]);
    request_change(&mut driver.world, 1, &transfer);
    driver.run_for(TTL);
    assert!(driver.has_key("k"), "no tick is committed");

    let reader = driver.send(read("k"));
    driver.run_for(MOMENT);
    assert_eq!(driver.execute(), None);
    assert!(driver.must_retry(reader));
}

#[test]
fn an_execution_for_reads_runs_no_write_before_the_log_is_applied() {
    let mut driver = Driver::start();
    driver.send(read("a"));
    driver.run_for(MOMENT);
    driver.send(put("b", "1"));
    driver.send(write("b"));
    assert_eq!(driver.execute(), Some(vec![read("a")]));
    driver.run_for(MOMENT);
    assert_eq!(driver.execute(), Some(vec![write("b")]));
}

#[test]
fn ticks_and_the_reads_that_need_them_wait_behind_a_kept_write() {
    let mut driver = Driver::start();
    let last_entry = driver.last_entry();
    driver.send(write("a"));
    driver.run_for(TTL);
    let reader = driver.send(get("k"));
    driver.send(read("k"));
    driver.run_for(MOMENT);
    assert_eq!(driver.last_entry(), last_entry, "the log grows, so the write could starve");

    assert_eq!(driver.execute(), Some(vec![write("a")]));
    driver.run_for(MOMENT);
    assert_eq!(driver.answers.get(&reader), Some(&Answer::Done(Ok(MISSING))));
    assert_eq!(driver.execute(), Some(vec![read("k")]));
}

#[test]
fn keys_expire_although_a_write_is_left_after_each_execution() {
    let mut driver = Driver::start();
    driver.send(write("a"));
    driver.send(write("b"));
    driver.run_for(TTL);
    let (_, mut results) = driver.compute().unwrap();
    // A refused write has no entry that could tell the time.
    results.writes = vec![Err(MISSING)];
    driver.finish(results);
    driver.run_for(MOMENT);
    assert!(!driver.has_key("k"));
    assert_eq!(driver.execute(), Some(vec![write("b")]));
}

#[test]
fn results_from_an_earlier_state_are_dropped() {
    let mut driver = Driver::start();
    let reader = driver.send(read("a"));
    driver.run_for(MOMENT);
    let (_, results) = driver.compute().unwrap();
    driver.send(put("a", "1"));
    driver.run_for(MOMENT);
    driver.finish(results);
    assert_eq!(driver.answers.get(&reader), None);
    assert_eq!(driver.execute(), Some(vec![read("a")]));
}

#[test]
fn requests_whose_gateways_have_given_up_are_not_kept() {
    let mut driver = Driver::start();
    for op in [read("first"), read("old"), write("old")] {
        driver.send(op);
    }
    driver.run_for(4 * SECOND);
    driver.send(read("new"));
    driver.send(write("new"));
    driver.run_for(MOMENT);

    // The execution has time for only one read.
    let (requests, mut results) = driver.compute().unwrap();
    assert!(!requests.contains(&write("old")), "{requests:?}");
    results.reads.truncate(1);
    driver.finish(results);
    assert_eq!(driver.execute(), Some(vec![read("new")]));
}

#[test]
fn a_leader_that_steps_down_tells_the_clients_of_kept_requests_to_retry() {
    let mut driver = Driver::start();
    let clients = driver.keep_requests();
    driver.end_term();
    assert_eq!(clients.map(|client| driver.must_retry(client)), [true; 3]);
}

#[test]
fn no_kept_request_runs_in_a_later_term() {
    let mut driver = Driver::start();
    driver.keep_requests();
    driver.end_term();
    // The followers don't reach each other, and wait long after a start. So the same server wins.
    for follower in FOLLOWERS {
        driver.world.restart(follower).expect("it has a disk");
    }
    driver.world.rejoin(LEADER);
    driver.run_for(2 * SECOND);
    assert!(driver.server().leading_term().is_some());
    assert_eq!(driver.execute(), None);

    driver.send(write("new"));
    assert_eq!(driver.execute(), Some(vec![write("new")]));
    driver.run_for(MOMENT);
    assert!(!driver.has_key("c"));
}

#[test]
fn a_leader_with_a_full_disk_tells_the_clients_of_kept_requests_to_retry() {
    let mut driver = Driver::start();
    let clients = driver.keep_requests();
    driver.world.set_disk_full(LEADER, true);
    driver.run_for(ms(150));
    assert!(driver.server().leading_term().is_some(), "it still waits for a successor");
    assert_eq!(clients.map(|client| driver.must_retry(client)), [true; 3]);
}

#[test]
fn followers_apply_a_long_entry_while_the_next_write_waits_for_its_execution() {
    for (bytes, is_announced) in [(10, false), (20_000, true)] {
        let mut driver = Driver::start();
        driver.send(write("a"));
        let (_, mut results) = driver.compute().unwrap();
        results.writes = vec![Ok(put("a", vec![0; bytes]))];
        driver.finish(results);
        driver.send(write("b"));
        driver.run_for(MOMENT);
        let last = driver.last_entry();
        assert_eq!(driver.server().applied(), last);
        let applied = driver.world.node(FOLLOWERS[0]).unwrap().server().applied();
        assert_eq!(applied == last, is_announced, "with {bytes} bytes");
    }
}
