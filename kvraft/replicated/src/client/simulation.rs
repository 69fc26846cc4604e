//! Runs the core of a `Client` against simulated servers, under faults. In half of the runs, a
//! server is replaced, and another cluster takes its address. `CLIENT_SEEDS=0..20000` runs more.
//!
//! The package `redis` does the same for a `Clerk` and the store.

mod server;
mod wires;

use super::calls::OnResult;
use super::internal::{Caller, Effect, Request, Service, Settings};
use super::protocol::USER;
use super::{Error, ErrorKind, Value};
use crate::replica::ops::encode;
use crate::state::cbor;
use kvraft_engine::ChangeRequest;
use labrpc::{
    Chance, Fault, FaultKind, FaultSchedule, Instant, Network, NodeId, Plan, Rng, SimTime, World,
};
use server::{FOUNDERS, Node, PASSWORD, address};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use support::appends::{Appends, Outcome, word};
use wires::Wires;

const TICK: Duration = Duration::from_millis(10);
const START_OF_FAULTS: SimTime = SimTime::from_nanos(1_500_000_000);
const END_OF_FAULTS: SimTime = SimTime::from_nanos(10_000_000_000);

/// A client with this timeout outlasts all faults.
const LONG_TIMEOUT: Duration = Duration::from_secs(45);

/// The server that is replaced, which is the only one that the client is told of.
const OLD: NodeId = NodeId::new(0);

type Finished = (usize, Result<Value, Error>);

#[derive(Debug, Default, PartialEq)]
struct Totals {
    answered: u64,
    not_done: u64,
    unknown: u64,
    resumed: u64,
    replacements: u64,
}

struct Run<'a> {
    world: World<Node>,
    wires: Wires,
    caller: Caller,
    timeout: Duration,
    appends: Appends,
    last_call: u64,
    results: (Sender<Finished>, Receiver<Finished>),
    rng: Rng,
    totals: &'a mut Totals,
}

impl<'a> Run<'a> {
    fn new(seed: u64, totals: &'a mut Totals) -> Self {
        let mut world = World::new(seed, Network::reliable());
        for _ in 0..=FOUNDERS {
            world.add(Node::boot);
        }
        let mut rng = Rng::stream(seed, [2, 0, 0]);
        let timeout = *rng.pick(&[30 * TICK, 300 * TICK, LONG_TIMEOUT, LONG_TIMEOUT]).unwrap();
        let settings = Settings {
            user: Some(USER.into()),
            password: Some(PASSWORD.into()),
            timeout,
            ..Settings::new(Service::Machine, vec![address(OLD.index())])
        };
        Self {
            world,
            wires: Wires::default(),
            caller: Caller::new(settings, seed, Instant::ZERO),
            timeout,
            appends: Appends::default(),
            last_call: 0,
            results: channel(),
            rng,
            totals,
        }
    }

    fn suffer(&mut self) -> Result<(), String> {
        let nodes: Vec<_> = self.world.ids().collect();
        let schedule = FaultSchedule {
            nodes: nodes.clone(),
            during: START_OF_FAULTS..END_OF_FAULTS,
            every: Duration::from_millis(700),
            lasts: Duration::from_millis(50)..Duration::from_secs(3),
            max_down: 2,
            network: Network::reliable(),
            kinds: FaultKind::ALL.into_iter().filter(|it| *it != FaultKind::LoseDisk).collect(),
        };
        let mut faults = Plan::random(&mut self.rng, &schedule).0.into_iter().peekable();
        let (replaces, wire_faults) = (self.rng.chance(1, 2), 10 * self.rng.below(4) as u32);
        while self.world.now() < START_OF_FAULTS {
            self.tick(0)?;
        }
        while self.world.now() < END_OF_FAULTS {
            while let Some((_, mut fault)) = faults.next_if(|(at, _)| *at <= self.world.now()) {
                // TCP makes no duplicates. A refusal is final only for that reason.
                if let Fault::Network(network) = &mut fault {
                    network.duplicate = Chance::NEVER;
                }
                fault.apply(&mut self.world);
            }
            if self.rng.chance(1, 200) {
                self.wires.unreachable = nodes.get(self.rng.below(8) as usize).copied();
            }
            if replaces && self.wires.taken_over.is_none() && self.rng.chance(1, 30) {
                self.go_on_replacing();
            }
            if self.rng.chance(1, 20) {
                self.caller.cancel(self.last_call);
            }
            while self.rng.chance(1, 8) {
                let is_read = self.rng.chance(1, 4);
                self.call(is_read);
            }
            self.tick(wire_faults)?;
        }
        Ok(())
    }

    fn go_on_replacing(&mut self) {
        let asked = NodeId::new(self.rng.between(1..FOUNDERS.into()) as u16);
        let members = self.world.poke(asked, |node, cx| {
            let address = address(FOUNDERS.into());
            let request = ChangeRequest::Add { address, replaces: Some(OLD), founder: None };
            node.server.request_change(cx, 1, request);
            node.requests.status.members.clone()
        });
        if members.is_some_and(|all| !all.is_empty() && all.iter().all(|it| it.id != 1)) {
            self.totals.replacements += 1;
            self.wires.taken_over = Some(OLD);
            self.world.restart(OLD).unwrap();
        }
    }

    /// Ends the faults, except that the client still doesn't reach one server.
    fn recover(&mut self) -> Result<(), String> {
        self.world.end_faults(Network::reliable());
        self.finish_calls()?;
        let (answered, limit) = (self.totals.answered, self.world.now() + LONG_TIMEOUT);
        while self.totals.answered == answered {
            if self.world.now() > limit {
                return Err("the client doesn't recover".into());
            }
            self.call(false);
            self.finish_calls()?;
        }
        let replicas = self.world.ids().map(|id| self.world.node(id).unwrap().server.server());
        let latest = replicas.max_by_key(|it| it.applied()).unwrap();
        self.appends.check(latest.service().service().machine.0.as_bytes())
    }

    fn finish_calls(&mut self) -> Result<(), String> {
        while !self.caller.is_idle() {
            self.tick(0)?;
        }
        Ok(())
    }

    fn now(&self) -> Instant {
        Instant::from_nanos(self.world.now().as_nanos())
    }

    fn call(&mut self, is_read: bool) {
        let number = self.appends.begin(is_read);
        let (effect, bytes) = if is_read {
            (Effect::Read, encode(&(), 1))
        } else {
            (Effect::Write, encode(&word(number), 1))
        };
        let on_result = self.on_result(number);
        let request = Request::new(effect, &[&bytes.unwrap()[..]]);
        self.last_call = number as u64;
        self.caller.call(self.last_call, request, self.timeout, on_result, self.now());
    }

    fn on_result(&self, number: usize) -> OnResult {
        let sender = self.results.0.clone();
        Box::new(move |result| sender.send((number, result)).unwrap())
    }

    fn tick(&mut self, wire_faults: u32) -> Result<(), String> {
        let end = self.world.now() + TICK;
        while self.world.step_until(end) {}
        assert_eq!(self.world.halted(), None);
        self.wires.carry(&mut self.world, &mut self.rng, wire_faults);
        let now = self.now();
        self.caller.advance(&mut self.wires, now);
        let has_reason = |error: &Error| match error.kind() {
            ErrorKind::Unavailable | ErrorKind::Busy => self.timeout < LONG_TIMEOUT,
            ErrorKind::Cancelled => true,
            _ => error.message().starts_with("OOM"),
        };
        for (number, result) in self.results.1.try_iter() {
            let (outcome, count) = match result {
                Ok(Value::Bytes(bytes)) => {
                    (Outcome::Length(cbor::decode(&bytes, 1).unwrap()), &mut self.totals.answered)
                }
                Err(error) if has_reason(&error) && error.can_resume() && self.rng.chance(1, 2) => {
                    self.totals.resumed += 1;
                    self.caller.resume(number as u64, self.on_result(number), now);
                    continue;
                }
                Err(error) if has_reason(&error) && error.may_be_done() => {
                    (Outcome::Unknown, &mut self.totals.unknown)
                }
                Err(error) if has_reason(&error) => (Outcome::NotDone, &mut self.totals.not_done),
                other => return Err(format!("a call gets {other:?}")),
            };
            *count += 1;
            self.caller.release(number as u64);
            self.appends.end(number, outcome);
        }
        Ok(())
    }
}

/// Returns the fingerprint.
fn run(seed: u64, totals: &mut Totals) -> u64 {
    let mut run = Run::new(seed, totals);
    if let Err(why) = run.suffer().and_then(|()| run.recover()) {
        panic!("seed {seed}: {why}");
    }
    run.world.fingerprint()
}

#[test]
fn a_client_does_each_call_once_and_never_guesses() {
    let seeds = std::env::var("CLIENT_SEEDS").map_or(0..support::long::cases(100).max(8), |text| {
        let (first, end) = text.split_once("..").expect("CLIENT_SEEDS is a range, such as 0..100");
        first.parse().unwrap()..end.parse().unwrap()
    });
    let mut totals = Totals::default();
    for seed in seeds {
        run(seed, &mut totals);
    }
    println!("{totals:?}");
    assert!(totals.not_done > 0 && totals.unknown > 0 && totals.replacements > 0);
    assert!(totals.resumed > 0);
}

#[test]
fn a_seed_gives_the_same_run() {
    assert_eq!(run(1, &mut Totals::default()), run(1, &mut Totals::default()));
}
