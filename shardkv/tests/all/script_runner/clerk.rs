//! Runs scripts for one clerk. The script takes the place of all other nodes.

use super::{Script, parse_group_answer, parse_op};
use crate::fixtures::{MASTERS, request};
use crate::raft_setup::Msg;
use crate::scripted_raft::Actions;
use goldenscript::Context as Line;
use kvraft::rsm::{self, ClientId, ClientMessage, Seq};
use labrpc::{Context, Instant, ManualDriver, NodeId};
use shardkv::{Clerk, Message, StoreMessage};
use std::error::Error;
use std::fmt::Write;
use std::time::Duration;

/// A command of a script. The master's servers are n1 and n2, those of group 2 are n20 to n22, and
/// so on.
#[derive(goldenscript::Command)]
pub enum Command {
    /// Creates a clerk. The rows are the master's configurations from 1 on: see
    /// [`history`](crate::fixtures::history).
    Clerk { rows: Vec<String> },
    /// Adds configurations to the master.
    Configs { rows: Vec<String> },
    /// Starts an operation of the clerk.
    Start { op: Vec<String> },
    /// Sends an answer of the master to the latest query, or to the query with number `seq`.
    Master {
        answer: String,
        #[arg(key)]
        from: Option<u16>,
        #[arg(key)]
        seq: Option<u64>,
    },
    /// Sends an answer of a group's server to the latest request, or to the request with number
    /// `seq`.
    Answer {
        from: u16,
        answer: Vec<String>,
        #[arg(key)]
        seq: Option<u64>,
    },
    /// Sends the clerk messages that aren't for clerks.
    Unexpected,
    /// Advances the clock, and wakes the clerk at the times that it asks for.
    Wait { ms: u64 },
    /// Prints the state of the clerk.
    Show,
}

const ME: NodeId = NodeId::new(101);

pub struct ScriptRunner {
    clerk: Clerk,
    script: Script,
    now: Instant,
    /// The latest request to a group.
    request: Option<(ClientId, Seq)>,
}

impl Default for ScriptRunner {
    fn default() -> Self {
        let clerk = Clerk::new(&mut ManualDriver::<Msg>::new(ME).cx(), MASTERS.to_vec());
        Self { clerk, script: Script::new(), now: Instant::ZERO, request: None }
    }
}

impl goldenscript::Runner for ScriptRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Line) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Clerk { rows } => {
                *self = Self::default();
                self.script.add_configs(rows);
            }
            Command::Configs { rows } => self.script.add_configs(rows),
            Command::Start { op } => {
                let op = parse_op(op)?;
                self.step(|clerk, cx| clerk.start(cx, op));
            }
            Command::Master { answer, from, seq } => {
                self.deliver(from.unwrap_or(1), self.script.master_reply(answer, *seq)?);
            }
            Command::Answer { from, answer, seq } => {
                let (client, latest) = self.request.ok_or("the clerk has sent no request")?;
                let seq = seq.map_or(latest, Seq::new);
                let answer = parse_group_answer(answer)?;
                let reply = StoreMessage::Reply(rsm::Reply { client, seq, answer });
                self.deliver(*from, Message::Store(reply));
            }
            Command::Unexpected => {
                self.deliver(66, Message::Raft(Actions(Vec::new())));
                let request = request(1, 1, shardmaster::Op::Query { num: None });
                self.deliver(66, Message::Master(ClientMessage::Request(request)));
            }
            Command::Wait { ms } => self.wait(Duration::from_millis(*ms)),
            Command::Show => {
                let clerk = &self.clerk;
                let num = clerk.config().map(|config| config.num);
                let (reply, busy) = (clerk.reply(), clerk.is_busy());
                write!(self.script.out, "{reply:?}, busy: {busy}, config: {num:?}")?;
                writeln!(self.script.out, ", refused: {}", clerk.refused())?;
            }
        }
        Ok(std::mem::take(&mut self.script.out))
    }
}

impl ScriptRunner {
    fn step(&mut self, f: impl FnOnce(&mut Clerk, &mut Context<'_, Msg>)) {
        // Each step gets the same random numbers.
        let mut driver =
            ManualDriver { now: self.now, rng: labrpc::Rng::new(1), ..ManualDriver::new(ME) };
        f(&mut self.clerk, &mut driver.cx());
        for message in self.script.record(&mut driver) {
            let Message::Store(ClientMessage::Request(it)) = message else {
                panic!("a clerk has sent {message:?}")
            };
            self.request = Some((it.client, it.seq));
        }
    }

    fn deliver(&mut self, from: u16, message: Msg) {
        self.step(|clerk, cx| clerk.on_message(cx, NodeId::new(from), message));
    }

    fn wait(&mut self, duration: Duration) {
        let end = self.now + duration;
        for _ in 0..1_000 {
            let Some(due) = self.clerk.next_wakeup().filter(|due| *due <= end) else {
                self.now = end;
                return;
            };
            self.now = self.now.max(due);
            self.step(Clerk::on_wakeup);
        }
        panic!("the clerk keeps waking up");
    }
}
