//! Runs a clerk alone. The script takes the place of the servers, the network and the clock.

use goldenscript::Context as Line;
use kvraft::rsm::{Answer, Clerk, ClientId, ClientMessage, Reply, Request, Seq};
use labrpc::{Context, Instant, ManualDriver, NodeId};
use std::error::Error;
use std::fmt::Write;
use std::time::Duration;

/// A command of a clerk script. The servers are n0, n1, …; the client is c1.
#[derive(goldenscript::Command)]
pub enum Command {
    /// Creates a clerk for this many servers.
    Clerk { servers: u16 },
    /// Starts an operation.
    Start { op: String },
    /// Delivers a reply from a server: `done X`, `refused X`, `not-leader` or `not-leader N`. It
    /// belongs to the latest operation, unless `seq` or `client` say otherwise.
    Reply {
        from: u16,
        answer: String,
        value: Option<String>,
        #[arg(key)]
        seq: Option<u64>,
        #[arg(key)]
        client: Option<u64>,
    },
    /// Tells the clerk that the connection to a node broke.
    Lost { node: u16 },
    /// Lets this many milliseconds pass, and wakes the clerk at the times that it asks for.
    Wait { ms: u64 },
    /// Wakes the clerk now, as an outdated timer would.
    Wakeup,
    /// Retries the operation that was refused or is in progress, after this many milliseconds.
    Retry { pause: u64 },
    /// Replaces the servers. On Windows, the derived parser of a `Vec<u16>` doesn't compile.
    Servers { servers: Vec<u32> },
    /// Takes the outcome and shows it.
    Take,
    /// Shows when the clerk wants to be woken.
    Timer,
}

type Message = ClientMessage<String, String>;

pub struct ScriptRunner {
    clerk: Clerk<String, String>,
    seq: Seq,
    now: Instant,
    out: String,
}

fn clerk(servers: u16) -> Clerk<String, String> {
    Clerk::new(ClientId::new(1), (0..servers).map(NodeId::new).collect())
}

impl Default for ScriptRunner {
    fn default() -> Self {
        Self { clerk: clerk(1), seq: Seq::default(), now: Instant::ZERO, out: String::new() }
    }
}

impl goldenscript::Runner for ScriptRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Line) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Clerk { servers } => self.clerk = clerk(*servers),
            Command::Start { op } => {
                self.seq = self.step(|clerk, cx| clerk.start(cx, op.clone()));
            }
            Command::Reply { from, answer, value, seq, client } => {
                let seq = seq.map_or(self.seq, Seq::new);
                let client = ClientId::new(client.unwrap_or(1));
                let reply = Reply { client, seq, answer: parse_answer(answer, value.as_deref())? };
                self.step(|clerk, cx| clerk.on_reply(cx, NodeId::new(*from), reply));
            }
            Command::Lost { node } => {
                self.step(|clerk, cx| clerk.on_lost(cx, NodeId::new(*node)));
            }
            Command::Wait { ms } => self.wait(Duration::from_millis(*ms)),
            Command::Wakeup => self.step(Clerk::on_wakeup),
            Command::Retry { pause } => {
                self.step(|clerk, cx| clerk.retry(cx, Duration::from_millis(*pause)));
            }
            Command::Servers { servers } => {
                self.clerk.set_servers(servers.iter().map(|&it| NodeId::new(it as u16)).collect());
            }
            Command::Take => {
                let taken = self.clerk.take_reply();
                let refused = if self.clerk.is_refused() { ", refused" } else { "" };
                writeln!(self.out, "{taken:?}, busy: {}{refused}", self.clerk.is_busy())?;
            }
            Command::Timer => match self.clerk.next_wakeup() {
                Some(at) => writeln!(self.out, "at {}ms", at.as_nanos() / 1_000_000)?,
                None => writeln!(self.out, "none")?,
            },
        }
        Ok(std::mem::take(&mut self.out))
    }
}

impl ScriptRunner {
    fn step<T>(
        &mut self,
        f: impl FnOnce(&mut Clerk<String, String>, &mut Context<'_, Message>) -> T,
    ) -> T {
        let mut driver =
            ManualDriver { rng: labrpc::Rng::new(1), ..ManualDriver::new(NodeId::new(9)) };
        driver.now = self.now;
        let result = f(&mut self.clerk, &mut driver.cx());
        for (to, message) in driver.sent {
            let ms = self.now.as_nanos() / 1_000_000;
            let _ = match message {
                ClientMessage::Request(Request { client, seq, op }) => {
                    writeln!(self.out, "{ms}ms: -> {to} {client:?} {seq:?} {op:?}")
                }
                ClientMessage::Reply(reply) => writeln!(self.out, "{ms}ms: -> {to} {reply:?}"),
            };
        }
        result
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
        panic!("the clerk wakes up in an endless loop");
    }
}

fn parse_answer(answer: &str, value: Option<&str>) -> Result<Answer<String>, Box<dyn Error>> {
    let text = value.unwrap_or_default().to_string();
    Ok(match answer {
        "done" => Answer::Done(text),
        "refused" => Answer::Refused(text),
        "not-leader" => {
            Answer::NotLeader { leader: value.map(str::parse).transpose()?.map(NodeId::new) }
        }
        _ => return Err(format!("unknown answer {answer}").into()),
    })
}
