//! The list of servers as people and programs see it, and the command `MEMBERS`.

use crate::host::addresses::{host_and_port, server_name};
use crate::host::figures::Figures;
use crate::host::protocol::Server;
use kvraft::rsm::{Newcomer, Service, Verdict, Wish, is_same_address};
use labrpc::NodeId;
use raft::Members;
use runtime::internal::Roster;
use std::collections::BTreeMap;
use std::fmt;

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
}

/// The answer to `MEMBERS` without arguments. Servers have their numbers from 1.
///
/// ```text
/// cluster 00c0ffee00c0ffee db1:17001 db2:17001
/// voter 1 db1:7001
/// voter 2 db2:7001
/// learner 3 db3:7001
/// replaces 3 2
/// highest 3
/// ```
pub(crate) struct Description {
    /// The id of the cluster.
    pub id: u64,
    /// The servers with which the cluster has begun, with their ports for each other.
    pub founders: Vec<String>,
    pub members: Vec<Member>,
    /// For each server that was added as a replacement, the server that it replaces.
    pub replaces: BTreeMap<usize, usize>,
    /// The highest number that a committed membership has given.
    highest: usize,
}

impl Description {
    pub fn of<S: Service>(server: &Server<S>, figures: &Figures) -> Self {
        let (latest, committed) = (server.server().members(), server.server().committed_members());
        let mut replaces = BTreeMap::new();
        for member in latest.iter().flat_map(|it| &it.servers) {
            if let Some(old) = Newcomer::of(member).and_then(|it| it.replaces) {
                replaces.insert(number(member.id), number(old));
            }
        }
        Self {
            id: figures.cluster,
            founders: figures.names.clone(),
            members: Member::all(latest, &figures.servers),
            replaces,
            highest: committed.map_or(figures.servers.len(), |it| number(it.highest)),
        }
    }

    /// Returns `None` if the text doesn't name a cluster. Skips lines that a later version adds.
    pub fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let mut words = lines.next()?.split(' ').skip(1);
        let mut description = Self {
            id: u64::from_str_radix(words.next()?, 16).ok()?,
            founders: words.map(String::from).collect(),
            members: Vec::new(),
            replaces: BTreeMap::new(),
            highest: 0,
        };
        for line in lines {
            description.parse_line(line);
        }
        Some(description)
    }

    fn parse_line(&mut self, line: &str) {
        let words: Vec<_> = line.split(' ').collect();
        let Some(Ok(id)) = words.get(1).map(|it| it.parse()) else { return };
        match words[..] {
            [role @ ("voter" | "learner"), _, address] => {
                self.members.push(Member {
                    id,
                    address: address.into(),
                    is_voter: role == "voter",
                });
            }
            ["replaces", _, old] => {
                if let Ok(old) = old.parse() {
                    self.replaces.insert(id, old);
                }
            }
            ["highest", _] => self.highest = id,
            _ => {}
        }
    }

    /// Returns whether a server was a member once. Numbers are never given twice.
    pub fn has_removed(&self, id: usize) -> bool {
        id <= self.highest && self.members.iter().all(|member| member.id != id)
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cluster {:016x} {}", self.id, self.founders.join(" "))?;
        for Member { id, address, is_voter } in &self.members {
            writeln!(f, "{} {id} {address}", if *is_voter { "voter" } else { "learner" })?;
        }
        for (new, old) in &self.replaces {
            writeln!(f, "replaces {new} {old}")?;
        }
        writeln!(f, "highest {}", self.highest)
    }
}

/// Returns the number by which people know a server.
fn number(id: NodeId) -> usize {
    id.index() + 1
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
            server_name(address).map_err(|error| error.to_string())?;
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
    /// See [`runtime::internal::Extension::new_roster`].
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
