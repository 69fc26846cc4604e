//! The list of servers as people and programs see it, and the command `MEMBERS`.

use crate::host::addresses::{host_and_port, server_name};
use crate::host::figures::Figures;
use crate::host::protocol::Server;
use kvraft::rsm::{Newcomer, Service, Verdict, Wish, is_same_address};
use labrpc::NodeId;
use raft::Members;
use runtime::Roster;
use std::fmt::Write;

/// The log target, by which users filter.
const LOG: &str = "replicated::members";

const USAGE: &str =
    "use MEMBERS [ADD token host:port [number] | REMOVE token number | LEAD token number]";

/// A server of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// Its number, from 1. Numbers are never used again.
    pub id: usize,
    /// Its `host:port`.
    pub address: String,
    /// False for a new server that hasn't caught up yet. It counts in no majority.
    pub is_voter: bool,
}

impl Member {
    /// Returns the servers of a list, or the `founders` if there is none.
    pub(crate) fn all(list: Option<&Members>, founders: &[String]) -> Vec<Self> {
        let Some(list) = list else {
            return (1..)
                .zip(founders.iter().cloned())
                .map(|(id, address)| Self { id, address, is_voter: true })
                .collect();
        };
        let member = |it: &raft::Member| {
            let address = Newcomer::of(it)
                .map(|it| it.address)
                .or_else(|| founders.get(it.id.index()).cloned());
            Self {
                id: it.id.index() + 1,
                address: address.unwrap_or_default(),
                is_voter: it.is_voter,
            }
        };
        list.servers.iter().map(member).collect()
    }

    /// Reads a line of the answer to `MEMBERS`.
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let [role @ ("voter" | "learner"), id, address] = line.split(' ').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        Some(Self { id: id.parse().ok()?, address: address.into(), is_voter: role == "voter" })
    }
}

/// Returns the answer to `MEMBERS` without arguments.
pub fn describe<S: Service>(server: &Server<S>, figures: &Figures) -> String {
    let mut text = format!("cluster {:016x} {}\n", figures.cluster, figures.names.join(" "));
    for Member { id, address, is_voter } in Member::all(server.server().members(), &figures.servers)
    {
        let _ = writeln!(text, "{} {id} {address}", if is_voter { "voter" } else { "learner" });
    }
    for member in server.server().members().iter().flat_map(|it| &it.servers) {
        if let Some(old) = Newcomer::of(member).and_then(|it| it.replaces) {
            let _ = writeln!(text, "replaces {} {}", member.id.index() + 1, old.index() + 1);
        }
    }
    let highest = server
        .server()
        .committed_members()
        .map_or(figures.servers.len(), |it| it.highest.index() + 1);
    format!("{text}highest {highest}\n")
}

/// Reads the arguments of `MEMBERS`, and returns the wish with its token.
pub fn parse_wish(words: &[&str], founders: &[String]) -> Result<(u64, Wish), String> {
    let [verb, token, rest @ ..] = words else { return Err(USAGE.into()) };
    let id = |text: &&str| {
        let id = text.parse::<u16>().ok().and_then(|it| it.checked_sub(1));
        id.map(NodeId::new).ok_or("the number of a server is from 1 to 65535")
    };
    let wish = match (verb.to_ascii_lowercase().as_str(), rest) {
        ("add", [address, replaces @ ..])
            if replaces.len() < 2
                && address.len() < 260
                && address.is_ascii()
                && host_and_port(address).is_ok() =>
        {
            server_name(address)?;
            let founder = founders
                .iter()
                .position(|it| is_same_address(it, address))
                .map(|it| NodeId::new(it as u16));
            Wish::Add {
                address: address.to_string(),
                replaces: replaces.first().map(id).transpose()?,
                founder,
            }
        }
        ("remove", [number]) => Wish::Remove(id(number)?),
        ("lead", [number]) => Wish::Lead(id(number)?),
        _ => return Err(USAGE.into()),
    };
    Ok((token.parse().map_err(|_| USAGE)?, wish))
}

/// Returns the answer to `MEMBERS` with a wish.
pub fn describe_verdict(verdict: Option<&Verdict>) -> String {
    match verdict {
        Some(Verdict::Done(id)) => format!("done {}", id.index() + 1),
        Some(Verdict::Refused(why)) => format!("refused {why}"),
        Some(Verdict::Waits(why)) => format!("waits {why}"),
        None => "unanswered".into(),
    }
}

/// The latest list and the committed one, as the runtime knows them.
#[derive(Default)]
pub struct KnownLists([Option<Members>; 2]);

impl KnownLists {
    /// See [`runtime::Frontend::new_roster`].
    pub fn update(&mut self, lists: [Option<&Members>; 2], founders: &[String]) -> Option<Roster> {
        if lists == self.0.each_ref().map(Option::as_ref) {
            return None;
        }
        let [latest, committed] = lists;
        let members = Member::all(latest, founders);
        if latest != self.0[0].as_ref() {
            let text = |it: &Member| {
                format!(
                    "{} at {}{}",
                    it.id,
                    it.address,
                    if it.is_voter { "" } else { " (learner)" }
                )
            };
            log::info!(target: LOG,
                "the servers are {}",
                members.iter().map(text).collect::<Vec<_>>().join(", ")
            );
        }
        self.0 = lists.map(Option::<&_>::cloned);
        Some(Roster {
            members: members
                .iter()
                .map(|it| (it.id as u16 - 1, server_name(&it.address).unwrap_or_default()))
                .collect(),
            committed: committed
                .iter()
                .flat_map(|it| &it.servers)
                .map(|it| it.id.index() as u16)
                .collect(),
            highest: committed.map(|it| it.highest.index() as u16),
        })
    }
}
