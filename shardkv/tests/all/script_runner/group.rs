//! Runs scripts for one server of group 1. The script takes the place of its Raft, the master,
//! other groups and clients.

use super::{Script, parse_group_answer, parse_op};
use crate::fixtures::{SHARDS, request, with_values};
use crate::raft_setup::{Command as Entry, Msg, boot};
use crate::scripted_raft::{Action, Actions, ScriptedRaft};
use goldenscript::Context as Line;
use kvraft::rsm::{self, ClientId, ClientMessage, Seq};
use labrpc::{ManualDriver, NodeId, Process};
use raft::Term;
use shardkv::{Contents, Group, Message, StoreMessage, StoreOp};
use shardmaster::{ConfigNum, Shard};
use std::error::Error;
use std::fmt::Write;
use std::time::Duration;

/// A command of a script. The server is n10. The master's servers are n1 and n2, those of group 2
/// are n20 to n22, and so on. The clerk of client 1 is n101.
#[derive(goldenscript::Command)]
pub enum Command {
    /// Boots the server with an empty disk. The rows are the master's configurations from 1 on: see
    /// [`history`](crate::fixtures::history).
    Group { rows: Vec<String> },
    /// Adds configurations to the master.
    Configs { rows: Vec<String> },
    /// Makes the server's Raft do these actions in one step: see [`ScriptRunner::parse_action`].
    Raft { actions: Vec<String> },
    /// Sends an answer of the master to the latest query, or to the query with number `seq`.
    Master {
        answer: String,
        #[arg(key)]
        from: Option<u16>,
        #[arg(key)]
        seq: Option<u64>,
    },
    /// Sends another group's answer to the latest install request for a shard.
    Answer {
        shard: u16,
        answer: Vec<String>,
        #[arg(key)]
        from: Option<u16>,
        /// The install request to answer instead of the latest one, counted from 0.
        #[arg(key)]
        nth: Option<usize>,
    },
    /// Sends a shard from another group's leader.
    Install {
        shard: u16,
        since: u64,
        values: Vec<String>,
        #[arg(key)]
        client: Option<u64>,
    },
    /// Sends a client's request.
    Ask { client: u64, seq: u64, op: Vec<String> },
    /// Sends a client's request for an operation that only the group may propose: `configure NUM`
    /// or `drop SHARD NUM`.
    Forbidden { op: Vec<String> },
    /// Advances the clock, and wakes the server at the times that it asks for.
    Wait { ms: u64 },
    /// Crashes the server and boots it from its disk.
    Restart,
    /// Prints the state of the server.
    Show,
}

pub struct ScriptRunner {
    server: Group<ScriptedRaft>,
    driver: ManualDriver<Msg>,
    script: Script,
    /// All install requests for each shard.
    installs: [Vec<(ClientId, Seq)>; SHARDS as usize],
}

impl Default for ScriptRunner {
    fn default() -> Self {
        let mut driver =
            ManualDriver { rng: labrpc::Rng::new(1), ..ManualDriver::new(NodeId::new(10)) };
        let server = boot(&mut driver, None);
        Self { server, driver, script: Script::new(), installs: Default::default() }
    }
}

impl goldenscript::Runner for ScriptRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Line) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Group { rows } => {
                *self = Self::default();
                self.script.add_configs(rows);
            }
            Command::Configs { rows } => self.script.add_configs(rows),
            Command::Raft { actions } => {
                let actions = actions.iter().map(|it| self.parse_action(it));
                let actions = actions.collect::<Result<_, _>>()?;
                self.deliver(11, Message::Raft(Actions(actions)));
            }
            Command::Master { answer, from, seq } => {
                self.deliver(from.unwrap_or(1), self.script.master_reply(answer, *seq)?);
            }
            Command::Answer { shard, answer, from, nth } => {
                let installs = &self.installs[usize::from(*shard)];
                let install = nth.map_or(installs.last(), |nth| installs.get(nth));
                let &(client, seq) = install.ok_or("the server has not sent this request")?;
                let answer = parse_group_answer(answer)?;
                let reply = StoreMessage::Reply(rsm::Reply { client, seq, answer });
                self.deliver(from.unwrap_or(20), Message::Store(reply));
            }
            Command::Install { shard, since, values, client } => {
                let client = client.unwrap_or(99);
                let contents = labgob::encode(&parse_contents(values)).into();
                let (since, shard) = (ConfigNum::new(*since), Shard::new(*shard));
                self.request(20, client, 1, StoreOp::Install { since, shard, contents });
            }
            Command::Ask { client, seq, op } => {
                self.request(100 + *client as u16, *client, *seq, StoreOp::Client(parse_op(op)?));
            }
            Command::Forbidden { op } => self.request(66, 66, 1, self.parse_own(op)?),
            Command::Wait { ms } => self.wait(Duration::from_millis(*ms)),
            Command::Restart => self.server = boot(&mut self.driver, None),
            Command::Show => self.show()?,
        }
        self.record();
        Ok(std::mem::take(&mut self.script.out))
    }
}

impl ScriptRunner {
    /// Prints what the server has done since the last call.
    fn record(&mut self) {
        for message in self.script.record(&mut self.driver) {
            let Message::Store(ClientMessage::Request(it)) = message else { continue };
            let StoreOp::Install { shard, .. } = it.op else { panic!("a group has sent {it:?}") };
            let installs = &mut self.installs[shard.index()];
            if installs.last() != Some(&(it.client, it.seq)) {
                installs.push((it.client, it.seq));
            }
        }
    }

    fn deliver(&mut self, from: u16, message: Msg) {
        self.server.on_message(&mut self.driver.cx(), NodeId::new(from), message);
    }

    fn request(&mut self, from: u16, client: u64, seq: u64, op: StoreOp) {
        self.deliver(from, Message::Store(ClientMessage::Request(request(client, seq, op))));
    }

    fn wait(&mut self, duration: Duration) {
        let end = self.driver.now + duration;
        for _ in 0..1_000 {
            let Some(due) = self.server.next_wakeup().filter(|due| *due <= end) else {
                self.driver.now = end;
                return;
            };
            self.driver.now = self.driver.now.max(due);
            self.server.on_wakeup(&mut self.driver.cx());
            self.record();
        }
        panic!("the server keeps waking up");
    }

    fn show(&mut self) -> Result<(), Box<dyn Error>> {
        let (server, out) = (&self.server, &mut self.script.out);
        let store = server.server().service();
        let (num, settled) = (store.config().num, store.is_settled());
        let phases: Vec<String> =
            store.shards().iter().map(|(shard, it)| format!("{shard} {:?}", it.phase())).collect();
        write!(out, "{num}, {}", phases.join(", "))?;
        writeln!(out, "; settled: {settled}, refused: {}", server.refused())?;
        match server.next_wakeup() {
            Some(at) => writeln!(out, "next wakeup at {}ms", at.as_nanos() / 1_000_000)?,
            None => writeln!(out, "no wakeup")?,
        }
        Ok(())
    }

    /// Parses `configure NUM` or `drop SHARD NUM`.
    fn parse_own(&self, words: &[String]) -> Result<StoreOp, Box<dyn Error>> {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        Ok(match words[..] {
            ["configure", num] => {
                StoreOp::Configure(self.script.history[num.parse::<usize>()?].clone())
            }
            ["drop", shard, num] => StoreOp::Drop {
                since: ConfigNum::new(num.parse()?),
                shard: Shard::new(shard.parse()?),
            },
            _ => return Err(format!("unknown operation {words:?}").into()),
        })
    }

    /// Parses an [`Action`]: `lead TERM`, `follow`, `hold`, `commit`, `replace configure NUM` or
    /// `replace drop SHARD NUM`.
    fn parse_action(&self, text: &str) -> Result<Action, Box<dyn Error>> {
        let words: Vec<String> = text.split(' ').map(String::from).collect();
        Ok(match words[0].as_str() {
            "lead" => Action::Lead(Term::new(words[1].parse()?)),
            "follow" => Action::Follow(None),
            "hold" => Action::Hold(true),
            "commit" => Action::CommitAll,
            "replace" => {
                Action::Replace(labgob::encode(&Entry::Own(self.parse_own(&words[1..])?)).into())
            }
            _ => return Err(format!("unknown action {text}").into()),
        })
    }
}

/// Parses the values of a shard, each as `key=value`.
fn parse_contents(values: &[String]) -> Contents {
    with_values(values.iter().map(|text| text.split_once('=').expect("a value is KEY=VALUE")))
}
