//! The arguments and replies of the commands that only a sharded cluster has.

use super::layout::{GROUPS, servers_of};
use super::resp::{self, Request, quoted, usage};
use super::solution;
use crate::LabServer;
use labrpc::Wire;
use shardkv::{Phase, shard_of};
use shardmaster::{Config, ConfigNum, Gid, Op, Problem, Reply, SHARDS, Shard};
use std::str::FromStr;

/// Interprets a command that lab 3 lacks.
pub(crate) fn interpret(name: &[u8], arguments: &[&[u8]]) -> Result<Request, String> {
    let op = match (name.to_ascii_uppercase().as_slice(), arguments) {
        (b"JOIN", [_, ..]) => {
            let gids = parse_groups(arguments)?;
            Op::Join { groups: gids.into_iter().map(|gid| (gid, servers_of(gid))).collect() }
        }
        (b"LEAVE", [_, ..]) => Op::Leave { gids: parse_groups(arguments)? },
        (b"MOVE", [shard, gid]) => Op::Move { shard: parse_shard(shard)?, gid: parse_group(gid)? },
        // The Go labs ask for the latest configuration with -1.
        (b"QUERY", [] | [b"-1"]) => Op::Query { num: None },
        (b"QUERY", [num]) => Op::Query { num: Some(parse_config_num(num)?) },
        (b"SHARD", [key]) => {
            let shard = shard_of(key, SHARDS.into()).get();
            return Ok(Request::Answered(format!(":{shard}\r\n").into()));
        }
        (b"SERVERS", []) => return Ok(Request::Survey),
        (b"JOIN", _) => return usage("JOIN group [group ...]"),
        (b"LEAVE", _) => return usage("LEAVE group [group ...]"),
        (b"MOVE", _) => return usage("MOVE shard group"),
        (b"QUERY", _) => return usage("QUERY [number]"),
        (b"SHARD", _) => return usage("SHARD key"),
        (b"SERVERS", _) => return usage("SERVERS"),
        _ => {
            return Err(format!(
                "unknown command {}: use GET, SET, APPEND, JOIN, LEAVE, MOVE, QUERY, SHARD, \
                 SERVERS or PING",
                quoted(name)
            ));
        }
    };
    Ok(Request::Op(solution::Op::Master(op)))
}

fn parse_number<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

/// Refuses a group without processes. The master would accept it, and its shards would be stuck.
fn parse_group(word: &[u8]) -> Result<Gid, String> {
    parse_number(word).map(Gid::new).filter(|gid| GROUPS.contains(gid)).ok_or_else(|| {
        let [first, .., last] = GROUPS.map(Gid::get);
        format!("there is no group {}: use {first} to {last}", quoted(word))
    })
}

fn parse_groups(words: &[&[u8]]) -> Result<Vec<Gid>, String> {
    words.iter().copied().map(parse_group).collect()
}

fn parse_shard(word: &[u8]) -> Result<Shard, String> {
    match parse_number(word) {
        Some(number) if number < SHARDS => Ok(Shard::new(number)),
        _ => Err(format!(
            "there is no shard {}: use 0 to {}. SHARD key shows the shard of a key",
            quoted(word),
            SHARDS - 1
        )),
    }
}

fn parse_config_num(word: &[u8]) -> Result<ConfigNum, String> {
    parse_number(word).map(ConfigNum::new).ok_or_else(|| {
        format!("invalid configuration {}: use a number, or none for the latest", quoted(word))
    })
}

/// Encodes the master's reply to an operation.
pub(crate) fn encode_reply(op: &Op, reply: &Reply) -> Vec<u8> {
    match reply {
        Reply::Made(num) => format!("+OK configuration {}\r\n", num.get()).into(),
        Reply::Unchanged(num) => format!("+OK still configuration {}\r\n", num.get()).into(),
        Reply::Config(config) => resp::lines(&describe_config(config)),
        Reply::Invalid(problem) => resp::error(&format!("ERR {}", explain(op, *problem))),
    }
}

fn explain(op: &Op, problem: Problem) -> String {
    let gids = match op {
        Op::Join { groups } => groups.keys().copied().collect(),
        Op::Leave { gids } => gids.clone(),
        Op::Move { gid, .. } => vec![*gid],
        Op::Query { .. } => Vec::new(),
    };
    let group = gids.iter().map(|gid| gid.get().to_string()).collect::<Vec<_>>().join(" or ");
    match problem {
        Problem::AlreadyJoined => {
            format!("group {group} has already joined: QUERY shows the groups")
        }
        Problem::NoSuchGroup => {
            format!("group {group} hasn't joined, or has left: QUERY shows the groups")
        }
        _ => format!("the master refuses the valid request {op:?}: {problem}. Test your lab 4A"),
    }
}

fn describe_config(config: &Config) -> Vec<String> {
    let mut lines = vec![format!("configuration {}", config.num.get())];
    for gid in GROUPS {
        let state = match list(config.shards_of(gid)) {
            Some(shards) => format!("shards {shards}"),
            None if config.groups.contains_key(&gid) => "no shards".into(),
            None => "not joined".into(),
        };
        lines.push(format!("group {}: {state}", gid.get()));
    }
    lines
}

/// Describes the server of this process: its role, and its shards if it shows them.
pub(crate) fn describe_server<M: Wire>(server: &dyn LabServer<Message = M>) -> String {
    let role = if server.is_leader() { "leader" } else { "follower" };
    let mut facts = vec![format!("process {}", std::process::id()), role.into()];
    if let Some(status) = server.group_status() {
        facts.push(format!("configuration {}", status.config.num.get()));
        for (phase, verb) in [
            (Phase::Serving, "serves"),
            (Phase::Awaited, "waits for"),
            (Phase::Leaving, "hands over"),
            (Phase::Parked, "keeps"),
        ] {
            if let Some(shards) = list(status.all(phase)) {
                facts.push(format!("{verb} {shards}"));
            }
        }
    }
    facts.join(", ")
}

/// Returns the numbers of the shards, unless there are none.
fn list(shards: impl Iterator<Item = Shard>) -> Option<String> {
    let numbers: Vec<String> = shards.map(|shard| shard.get().to_string()).collect();
    if numbers.is_empty() { None } else { Some(numbers.join(" ")) }
}
