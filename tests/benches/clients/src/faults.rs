//! Lets clients append while servers fail, and prints what became of their appends.

use crate::Result;
use crate::appenders::{Appender, RedisRs, Replicated};
use crate::cluster::{self, Cluster, Service};
use crate::groups::{self, Layout, Mover};
use crate::history::{History, TAG, Totals};
use replicated::{Clerk, Client};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use support::appends::Outcome;

const CLIENTS: usize = 16;

/// With groups, the faults go on until the keys have moved this often.
const MIN_MOVES: usize = 100;

/// For how long a move is ordered again, if faults make its command fail.
const MOVE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    Store,
    Groups(Layout),
    Machine,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Kill,
    Freeze,
    CutFromServers,
    CutFromAll,
    Replace,
}

const FAULTS: [Fault; 5] =
    [Fault::Kill, Fault::Freeze, Fault::CutFromServers, Fault::CutFromAll, Fault::Replace];

#[derive(Default)]
struct FaultCount {
    all: usize,
    at_leader: usize,
    new_leaders: usize,
}

struct Servers {
    mode: Mode,
    /// Clients get the addresses of the first group.
    groups: Vec<Cluster>,
}

pub fn measure(kvraft: &str, mode: Mode, time: Duration) -> Result {
    let mut servers = Servers::start(kvraft, mode)?;
    let mover = match mode {
        Mode::Groups(layout) => Some(Mover::new(kvraft, &servers.groups[0], layout, TAG)?),
        Mode::Store | Mode::Machine => None,
    };
    let members = &Mutex::new(servers.groups[0].addresses());
    let runtime =
        &tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let ours = Mutex::new(History::new(if mode == Mode::Machine { "Client" } else { "Clerk" }));
    let mut others = Vec::new();
    if mode != Mode::Machine {
        others.push((Mutex::new(History::new("redis-rs")), false));
        others.push((Mutex::new(History::new("redis-rs, retry loop")), true));
    }
    let clients = (0..CLIENTS).map(|_| servers.connect()).collect::<Result<Vec<_>>>()?;
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        for (turn, client) in clients.into_iter().enumerate() {
            scope.spawn(|| append_until(&stop, client, &ours));
            for &(ref history, retries) in &others {
                let client = RedisRs { runtime, members, retries, turn, connection: None };
                scope.spawn(|| append_until(&stop, client, history));
            }
        }
        let result = if let Some(mover) = &mover {
            servers.inject_faults_and_moves(time, members, mover, &ours)
        } else {
            servers.inject_faults(members, |elapsed| elapsed >= time)
        };
        stop.store(true, Relaxed);
        result
    })?;

    let reader = servers.connect()?;
    println!("\n{:22}answered  doubled  lost  not done  unknown  but done  longest wait", "client");
    let totals = print_row(&ours.into_inner()?, &reader)?;
    for (history, _) in others {
        print_row(&history.into_inner()?, &reader)?;
    }
    if let Some(violation) = totals.violation {
        return Err(violation.into());
    }
    if totals.unknown > 0 {
        return Err(format!("{} outcomes are unknown", totals.unknown).into());
    }
    if totals.answered == 0 {
        return Err("no append was answered".into());
    }
    Ok(())
}

fn append_until(stop: &AtomicBool, mut client: impl Appender, history: &Mutex<History>) {
    // An error doesn't end a wait, or a client that fails at once would look best.
    let mut waits_since = None;
    while !stop.load(Relaxed) {
        sleep(Duration::from_millis(fastrand::u64(0..=120)));
        let call = history.lock().unwrap().begin();
        let began = *waits_since.get_or_insert_with(Instant::now);
        let outcome = client.append(&call);
        let mut history = history.lock().unwrap();
        history.end(&call, outcome);
        history.longest_wait = history.longest_wait.max(began.elapsed());
        if let Outcome::Length(_) = outcome {
            waits_since = None;
        }
    }
}

/// Moves the keys between groups 1 and 2, and counts the completed moves.
fn move_until(
    stop: &AtomicBool,
    mover: &Mover,
    history: &Mutex<History>,
    count: &AtomicUsize,
) -> Result {
    let ended_calls = || history.lock().unwrap().ended_calls;
    for group in [2, 1].into_iter().cycle() {
        // A move would show nothing if the clerks hadn't used the keys since the last move.
        let enough = ended_calls() + CLIENTS;
        while ended_calls() < enough {
            sleep(Duration::from_millis(10));
        }
        if stop.load(Relaxed) {
            break;
        }
        let began = Instant::now();
        while let Err(error) = mover.move_to(group) {
            if began.elapsed() > MOVE_TIMEOUT {
                return Err(error);
            }
            eprintln!("ordering a move again: {}", error.to_string().trim_end());
            sleep(Duration::from_millis(200));
        }
        count.fetch_add(1, Relaxed);
    }
    Ok(())
}

fn print_row(history: &History, reader: &Replicated) -> Result<Totals> {
    let totals = history.check(|key| reader.read(key))?;
    let Totals { answered, doubled, lost, not_done, unknown, unknown_but_done, .. } = totals;
    let (name, wait) = (history.name, history.longest_wait.as_secs_f64());
    print!("{name:20}{answered:10}{doubled:9}{lost:6}{not_done:10}");
    println!("{unknown:9}{unknown_but_done:10}{wait:12.2} s");
    Ok(totals)
}

impl Servers {
    fn start(kvraft: &str, mode: Mode) -> Result<Self> {
        cluster::prepare_cuts()?;
        let groups = match mode {
            Mode::Store => vec![Cluster::start(Service::Store { kvraft }, 7001, 3)?],
            Mode::Groups(layout) => groups::start(kvraft, 2, 3, layout)?,
            Mode::Machine => vec![Cluster::start(Service::Machine, 7001, 3)?],
        };
        Ok(Self { mode, groups })
    }

    fn connect(&self) -> Result<Replicated> {
        let addresses = self.groups[0].addresses();
        Ok(match self.mode {
            Mode::Machine => Replicated::Client(Client::connect(addresses)?),
            Mode::Store | Mode::Groups(_) => Replicated::Clerk(Clerk::connect(addresses)?),
        })
    }

    /// Moves the keys back and forth beside the faults, so a fault can hit any step of a move.
    fn inject_faults_and_moves(
        &mut self,
        time: Duration,
        members: &Mutex<Vec<String>>,
        mover: &Mover,
        history: &Mutex<History>,
    ) -> Result {
        mover.move_to(1)?;
        let count = AtomicUsize::new(0);
        let stop = AtomicBool::new(false);
        thread::scope(|scope| {
            let moving = scope.spawn(|| move_until(&stop, mover, history, &count));
            let result = self.inject_faults(members, |elapsed| {
                let is_enough = elapsed >= time && count.load(Relaxed) >= MIN_MOVES;
                is_enough || moving.is_finished()
            });
            stop.store(true, Relaxed);
            result.and(moving.join().expect("moves don't panic"))
        })?;
        println!("{:15}{:6}", "Move", count.into_inner());
        Ok(())
    }

    /// Injects one fault after the other, and prints their counts.
    fn inject_faults(
        &mut self,
        members: &Mutex<Vec<String>>,
        is_over: impl Fn(Duration) -> bool,
    ) -> Result {
        let began = Instant::now();
        let mut counts = BTreeMap::<Fault, FaultCount>::new();
        let mut rounds = 0;
        while !is_over(began.elapsed()) {
            let fault = FAULTS[rounds % FAULTS.len()];
            rounds += 1;

            let group = fastrand::choice(&mut self.groups).expect("there is a group");
            let leader = group.settle()?;
            let id = if fastrand::bool() { leader } else { group.ids()[fastrand::usize(..3)] };
            let role = if id == leader { "leader" } else { "follower" };
            eprintln!("{:4} s: {fault:?}, {role} {}", began.elapsed().as_secs(), group.port(id));
            inject(fault, group, id)?;
            let count = counts.entry(fault).or_default();
            count.all += 1;
            count.at_leader += usize::from(id == leader);
            count.new_leaders += usize::from(group.settle()? != leader);

            *members.lock().unwrap() = self.groups[0].addresses();
            sleep(Duration::from_secs(2));
        }
        println!("fault           count  at a leader  new leaders");
        for (fault, FaultCount { all, at_leader, new_leaders }) in counts {
            println!("{:15}{all:6}{at_leader:13}{new_leaders:13}", format!("{fault:?}"));
        }
        Ok(())
    }
}

fn inject(fault: Fault, group: &mut Cluster, id: u16) -> Result {
    let time = Duration::from_millis(fastrand::u64(1000..=6000));
    match fault {
        Fault::Kill => {
            group.kill(id);
            sleep(time);
            group.spawn(id)
        }
        Fault::Freeze => group.freeze(id, time),
        Fault::CutFromServers => group.cut(id, false, time),
        Fault::CutFromAll => group.cut(id, true, time),
        Fault::Replace => group.replace(id),
    }
}
