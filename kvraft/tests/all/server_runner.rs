//! Runs a server alone over a scripted Raft. The script controls the Raft and sends the clients'
//! requests. The tests of `kvraft-store` include this file, with their own `scripted_server`.

use crate::purse::{Op, Purse};
use crate::scripted_raft::{Action, Actions};
use crate::scripted_server::{Config, Message, ScriptedServer};
use goldenscript::Context as Line;
use kvraft::rsm::{Answer, ClientId, ClientMessage, Command as Entry, Reads, Reply, Request, Seq};
use labgob::Bytes;
use labrpc::{NodeId, Persister};
use raft::{Index, LogId, Term};
use std::error::Error;
use std::fmt::Write;

/// Defines the tests that both lab 3's server and the engine must pass.
#[macro_export]
macro_rules! scripts_of_any_server {
    ($folder:literal) => {
        support::scripts! { $crate::server_runner::ScriptRunner, $folder, every_script_is_run:
            replies_when_the_command_is_applied
            a_deposed_leader_tells_its_clients_to_retry
            a_new_term_of_the_same_leader_means_retry
            a_follower_names_the_leader
            an_operation_in_progress_is_not_proposed_again
            a_retry_after_completion_gets_the_stored_result
            a_stale_request_is_dropped
            a_later_request_replaces_an_earlier_one
            a_leader_proposes_one_no_op_per_term
            a_refusal_is_not_recorded
            an_early_refusal_costs_no_log_entry
            a_late_copy_can_execute_a_refused_operation
            internal_operations_have_no_session
            an_operation_without_a_session_is_done_each_time
            a_snapshot_is_taken_when_the_log_is_too_large
            without_a_limit_there_are_no_snapshots
            a_limit_of_one_byte_means_a_snapshot_whenever_entries_are_applied
            a_restart_without_a_snapshot_applies_the_log_again
            a_snapshot_from_the_leader_replaces_the_state
            a_logged_read_leaves_no_session
            a_confirmed_read_waits_for_the_read_index
            a_read_waits_for_confirmation
            confirmed_reads_are_served_in_order
            losing_leadership_cancels_reads
            a_deposed_leader_still_serves_confirmed_reads
            reads_use_the_log_if_raft_does_not_support_them
            a_server_refuses_replies
        }
    };
}

/// A command of a server script. The server is n0. The clerk of client 1 is n11, of client 2 n12, …
#[derive(goldenscript::Command)]
pub enum Command {
    /// Boots a server with an empty disk.
    Server {
        /// `index` or `log`
        #[arg(key)]
        reads: Option<String>,
        /// `max_raft_state` in bytes
        #[arg(key)]
        max: Option<usize>,
    },
    /// Crashes the server and boots it from its disk.
    Restart,
    /// Lets Raft perform these actions in one step. [`parse_action`] has their syntax.
    Raft { actions: Vec<String> },
    /// Delivers a client's request. It comes from the client's own clerk, unless `from` names
    /// another node.
    Request {
        client: u64,
        seq: u64,
        op: Vec<String>,
        #[arg(key)]
        from: Option<u16>,
    },
    /// Proposes an internal operation of the service.
    Internal { op: Vec<String> },
    /// Delivers a reply, which no correct node sends to a server.
    Reply { from: u16 },
    /// Shows the state of the server.
    Show,
}

#[derive(Default)]
pub struct ScriptRunner(Option<ScriptedServer>);

impl goldenscript::Runner for ScriptRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Line) -> Result<String, Box<dyn Error>> {
        if let Command::Server { reads, max } = command {
            let reads = match reads.as_deref() {
                None | Some("log") => Reads::Log,
                Some("index") => Reads::Index,
                Some(other) => return Err(format!("unknown kind of reads {other}").into()),
            };
            self.0 = Some(ScriptedServer::new(Config {
                max_raft_state: *max,
                reads,
                ..Config::default()
            }));
        }
        let node = self.0.as_mut().ok_or("a script must begin with `server`")?;
        let mut not_leader = None;
        match command {
            Command::Server { .. } => {}
            Command::Restart => node.restart(),
            Command::Raft { actions } => {
                let actions =
                    actions.iter().map(|it| parse_action(it)).collect::<Result<_, _>>()?;
                node.deliver(1, Message::Raft(Actions(actions)));
            }
            Command::Request { client, seq, op, from } => {
                let request = ClientMessage::Request(request(*client, *seq, parse_op(op)?));
                node.deliver(from.unwrap_or(10 + *client as u16), request.into());
            }
            Command::Internal { op } => {
                not_leader =
                    node.server.propose_internal(&mut node.driver.cx(), parse_op(op)?).err();
            }
            Command::Reply { from } => {
                let reply =
                    Reply { client: ClientId::new(1), seq: Seq::new(1), answer: Answer::Done(1) };
                node.deliver(*from, ClientMessage::Reply(reply).into());
            }
            Command::Show => return show(node),
        }
        let mut out = String::new();
        // The replies themselves follow.
        for note in node.driver.notes.drain().filter(|note| note.what != "replied") {
            writeln!(out, "{}: {}", note.what, note.detail)?;
        }
        for (to, message) in node.driver.sent.drain(..) {
            match message {
                Message::Client(ClientMessage::Reply(Reply { client, seq, answer })) => {
                    writeln!(out, "-> {to} {client:?} {seq:?} {answer:?}")?;
                }
                other => writeln!(out, "-> {to} {other:?}")?,
            }
        }
        if let Some(not_leader) = not_leader {
            writeln!(out, "{not_leader:?}")?;
        }
        Ok(out)
    }
}

fn show(ScriptedServer { server, driver, .. }: &ScriptedServer) -> Result<String, Box<dyn Error>> {
    let (Purse { coins, sessions, .. }, mut out) = (server.service(), String::new());
    writeln!(out, "applied {}: {coins} coins, {sessions:?}", server.applied())?;
    writeln!(out, "waiting {}, refused {}", server.waiting(), server.refused())?;
    writeln!(out, "log {:?}, {} bytes", driver.disk.log(), driver.disk.raft_state_bytes())?;
    Ok(out)
}

fn request(client: u64, seq: u64, op: Op) -> Request<Op> {
    Request { client: ClientId::new(client), seq: Seq::new(seq), op }
}

fn parse_op(words: &[impl AsRef<str>]) -> Result<Op, Box<dyn Error>> {
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    Ok(match words[..] {
        ["put", n] => Op::Put(n.parse()?),
        ["take", n] => Op::Take(n.parse()?),
        ["gift", n] => Op::Gift(n.parse()?),
        ["count"] => Op::Count,
        _ => return Err(format!("unknown operation {words:?}").into()),
    })
}

/// Parses an action of the scripted Raft:
///
/// - `lead TERM`, `follow`, `follow N`
/// - `commit INDEX@TERM` for the entry on the disk; followed by `no-op`, `internal OP`,
///   `CLIENT SEQ OP` or `garbage` for a new entry
/// - `install INDEX@TERM COINS`, `install INDEX@TERM garbage`
/// - `confirm READ INDEX`, `cancel READ`, `cancel READ N`
/// - `no-reads`, `single-server`
fn parse_action(text: &str) -> Result<Action, Box<dyn Error>> {
    let node = |text: &str| Ok::<_, Box<dyn Error>>(Some(NodeId::new(text.parse()?)));
    let words: Vec<&str> = text.split(' ').collect();
    Ok(match words[..] {
        ["lead", term] => Action::Lead(Term::new(term.parse()?)),
        ["follow"] => Action::Follow(None),
        ["follow", leader] => Action::Follow(node(leader)?),
        ["commit", id] => Action::Commit(parse_id(id)?, None),
        ["commit", id, "garbage"] => Action::Commit(parse_id(id)?, Some(Bytes::from(&[99]))),
        ["commit", id, ref entry @ ..] => {
            let entry = match entry {
                ["no-op"] => Entry::NoOp,
                ["internal", op @ ..] => Entry::Internal(parse_op(op)?),
                [client, seq, op @ ..] => {
                    Entry::Client(request(client.parse()?, seq.parse()?, parse_op(op)?))
                }
                _ => return Err(format!("unknown entry {entry:?}").into()),
            };
            Action::Commit(parse_id(id)?, Some(labgob::encode(&entry).into()))
        }
        ["install", id, "garbage"] => Action::Install(parse_id(id)?, Bytes::from(&[255; 3])),
        ["install", id, coins] => {
            let purse = Purse { coins: coins.parse()?, ..Purse::default() };
            Action::Install(parse_id(id)?, labgob::encode(&purse).into())
        }
        ["confirm", read, index] => Action::Confirm(read.parse()?, Index::new(index.parse()?)),
        ["cancel", read] => Action::Cancel(read.parse()?, None),
        ["cancel", read, leader] => Action::Cancel(read.parse()?, node(leader)?),
        ["no-reads"] => Action::SupportReads(false),
        ["single-server"] => Action::SingleServer,
        _ => return Err(format!("unknown action {text}").into()),
    })
}

fn parse_id(text: &str) -> Result<LogId, Box<dyn Error>> {
    let (index, term) = text.split_once('@').ok_or("expected INDEX@TERM")?;
    Ok(LogId::new(term.parse()?, index.parse()?))
}
