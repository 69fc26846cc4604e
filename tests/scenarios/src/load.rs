//! Measures what it costs Raft to commit commands that arrive at a fixed rate.
//!
//! The cost is counted in messages, bytes and steps of the simulation, which are the same on every
//! machine, and in CPU time.

use cpu_time::ThreadTime;
use harness::Outcome;
use harness::raft_cluster::{RaftImpl, RaftLab, Retry, Setup};
use harness::run::Testbed;
use harness::script::Script;
use harness::simulation::Limits;
use labrpc::{Network, Totals, Trace};
use raft::Config;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// A cluster, and the rate and the size of the commands that it gets.
#[derive(Clone, Debug)]
pub struct Load {
    /// The cluster.
    pub setup: Setup,
    /// The number of commands per second of simulated time.
    pub per_second: u64,
    /// The length of a command in bytes, at least 8.
    pub bytes: usize,
    /// Whether one follower is cut off from the other servers.
    pub one_cut_off: bool,
}

impl Load {
    /// Returns a load of a thousand 16-byte commands per second, for five servers on an unreliable
    /// network.
    pub fn standard(config: Config) -> Self {
        let setup = Setup {
            network: Network::unreliable(),
            config,
            limits: Limits {
                time: Duration::from_secs(1_000_000),
                steps: u64::MAX,
                rate: u64::MAX,
            },
            ..Setup::new(5)
        };
        Self { setup, per_second: 1_000, bytes: 16, one_cut_off: false }
    }
}

/// The cost of committing some commands.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// The number of committed commands.
    pub commands: u64,
    /// The number of messages, including lost ones.
    pub messages: u64,
    /// The number of bytes in all requests sent and all replies delivered, as in the labs.
    pub bytes: u64,
    /// How many times the simulator called a server, for example with a message.
    pub steps: u64,
    /// The CPU time of the thread that ran the simulation.
    pub cpu: Duration,
}

impl Cost {
    /// Returns the commands per second of CPU time.
    pub fn commands_per_cpu_second(&self) -> f64 {
        self.commands as f64 / self.cpu.as_secs_f64()
    }

    /// Returns the messages per second of CPU time.
    pub fn messages_per_cpu_second(&self) -> f64 {
        self.messages as f64 / self.cpu.as_secs_f64()
    }

    /// Returns the messages per command.
    pub fn messages_per_command(&self) -> f64 {
        self.messages as f64 / self.commands as f64
    }

    /// Returns the bytes per command.
    pub fn bytes_per_command(&self) -> f64 {
        self.bytes as f64 / self.commands as f64
    }
}

/// Runs a load until the last log index in `marks` is applied. The indexes must be in ascending
/// order. Returns one [`Cost`] for each index, which covers the commands since the previous index.
///
/// # Errors
/// If a monitor finds a violation.
pub fn run(raft: RaftImpl, load: &Load, seed: u64, marks: &[u64]) -> Outcome<Vec<Cost>> {
    let lab = RaftLab::new(raft, load.setup.clone(), seed, Trace::off());
    let (load, marks) = (load.clone(), marks.to_vec());
    result_of(&lab, |lab| async move { feed(lab, &load, &marks).await })
}

/// Runs a script, and returns its result.
pub(crate) fn result_of<C: Testbed, T: 'static, F: Future<Output = Outcome<T>> + 'static>(
    lab: &Script<C>,
    script: impl FnOnce(Script<C>) -> F,
) -> Outcome<T> {
    let result = Rc::new(Cell::new(None));
    let (sink, script) = (Rc::clone(&result), script(lab.clone()));
    lab.run(|_| async move { script.await.map(|value| sink.set(Some(value))) })?;
    Ok(result.take().expect("a script that passes has a result"))
}

async fn feed(lab: RaftLab, load: &Load, marks: &[u64]) -> Outcome<Vec<Cost>> {
    let n = lab.servers();
    lab.one("the first", n, Retry::Yes).await?;
    let mut leader = lab.check_one_leader().await?;
    if load.one_cut_off {
        lab.disconnect((leader + 1) % n);
    }
    let gap = Duration::from_nanos(1_000_000_000 / load.per_second);
    let (mut costs, mut sent) = (Vec::new(), 0_u64);
    let mut command = vec![b'.'; load.bytes.max(8)];
    let (mut before, mut clock) = (figures(&lab), ThreadTime::now());
    for &mark in marks {
        while lab.cluster().highest_applied() < mark {
            sent += 1;
            command[..8].copy_from_slice(&sent.to_be_bytes());
            if lab.start(leader, &command).is_none() {
                leader = (leader + 1) % n;
            }
            lab.sleep(gap).await;
        }
        let now = figures(&lab);
        costs.push(Cost {
            commands: now.0 - before.0,
            messages: messages(&now.1) - messages(&before.1),
            bytes: now.1.bytes - before.1.bytes,
            steps: now.1.steps - before.1.steps,
            cpu: clock.elapsed(),
        });
        (before, clock) = (now, ThreadTime::now());
    }
    Ok(costs)
}

fn messages(totals: &Totals) -> u64 {
    totals.delivered + totals.dropped
}

fn figures(lab: &RaftLab) -> (u64, Totals) {
    let cluster = lab.cluster();
    (cluster.highest_applied(), cluster.totals())
}
