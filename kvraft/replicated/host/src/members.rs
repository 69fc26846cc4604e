//! The membership as people and programs see it, and the command `MEMBERS`.

use crate::addresses::{host_and_port, server_name};
use crate::figures::Figures;
use crate::health::live_leader;
use crate::log_target::LOG;
use crate::protocol::Server;
use crate::view::{ClusterView, Member};
use kvraft_engine::{AddedServer, ChangeOutcome, ChangeRequest, Hosted, is_same_address};
use labrpc::NodeId;
use raft::Members;
use runtime::internal::Roster;
use std::collections::BTreeMap;
use std::fmt;

const USAGE: &str =
    "use MEMBERS [ADD token host:port [number] | REMOVE token number | LEAD token number]";

/// The length of the longest host name, a colon and a port.
const MAX_ADDRESS: usize = 253 + 1 + 5;

/// Returns the servers of a membership. Until the first change, the log has none, and the
/// `founders` are the voters.
pub fn list_members(membership: Option<&Members>, founders: &[String]) -> Vec<Member> {
    let Some(membership) = membership else {
        let voter =
            |(id, address): (_, &String)| Member { id, address: address.clone(), is_voter: true };
        return (1..).zip(founders).map(voter).collect();
    };
    membership.servers.iter().map(|member| Member::of(member, founders)).collect()
}

impl Member {
    fn of(member: &raft::beyond::Member, founders: &[String]) -> Self {
        // The log has the addresses only of servers that were added.
        let address = match AddedServer::of(member) {
            Some(added) => added.address,
            None => founders.get(member.id.index()).cloned().unwrap_or_default(),
        };
        Self { id: number(member.id), address, is_voter: member.is_voter }
    }
}

impl ClusterView {
    /// Returns the view of server `me`, without the id.
    pub fn new<S: Hosted>(server: &Server<S>, me: NodeId, founders: &[String]) -> Self {
        let members = list_members(server.server().members(), founders);
        let leader = live_leader(server).map(number);
        let leader = members.iter().find(|it| Some(it.id) == leader).cloned();
        Self { id: 0, me: number(me), leader, members }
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
#[derive(Default)]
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
    /// The servers whose removal isn't committed yet, so that a new leader may undo it.
    leaving: Vec<usize>,
}

impl Description {
    pub(crate) fn of<S: Hosted>(server: &Server<S>, figures: &Figures) -> Self {
        let (latest, committed) = (server.server().members(), server.server().committed_members());
        let mut replaces = BTreeMap::new();
        for member in latest.iter().flat_map(|it| &it.servers) {
            if let Some(old) = AddedServer::of(member).and_then(|it| it.replaces) {
                replaces.insert(number(member.id), number(old));
            }
        }
        let members = list_members(latest, &figures.servers);
        let mut leaving: Vec<_> =
            list_members(committed, &figures.servers).iter().map(|it| it.id).collect();
        leaving.retain(|id| members.iter().all(|member| member.id != *id));
        Self {
            leaving,
            id: figures.cluster,
            founders: figures.names.clone(),
            members,
            replaces,
            highest: committed.map_or(figures.servers.len(), |it| number(it.highest)),
        }
    }

    /// Returns `None` if the text doesn't name a cluster. Skips lines that a later version adds.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let mut words = lines.next()?.split(' ').skip(1);
        let mut description = Self {
            id: u64::from_str_radix(words.next()?, 16).ok()?,
            founders: words.map(String::from).collect(),
            ..Self::default()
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
            ["leaving", _] => self.leaving.push(id),
            ["highest", _] => self.highest = id,
            _ => {}
        }
    }

    /// Returns whether the removal of a server is committed. Numbers are never given twice.
    pub(crate) fn has_removed(&self, id: usize) -> bool {
        let is_member = self.members.iter().any(|member| member.id == id);
        id <= self.highest && !is_member && !self.leaving.contains(&id)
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
        for id in &self.leaving {
            writeln!(f, "leaving {id}")?;
        }
        writeln!(f, "highest {}", self.highest)
    }
}

/// Returns the number by which people know a server.
fn number(id: NodeId) -> usize {
    id.index() + 1
}

/// Parses the arguments of `MEMBERS`. Returns the token by which the client repeats its request,
/// and the request. An error is the reason for the answer `refused`.
pub(crate) fn parse_request(
    words: &[&str],
    founders: &[String],
) -> Result<(u64, ChangeRequest), String> {
    let [verb, token, rest @ ..] = words else { return Err(USAGE.into()) };
    let request = match (verb.to_ascii_lowercase().as_str(), rest) {
        ("add", [address]) => parse_add(address, None, founders)?,
        ("add", [address, replaces]) => parse_add(address, Some(replaces), founders)?,
        ("remove", [server]) => ChangeRequest::Remove(parse_number(server)?),
        ("lead", [server]) => ChangeRequest::Lead(parse_number(server)?),
        _ => return Err(USAGE.into()),
    };
    Ok((token.parse().map_err(|_| USAGE)?, request))
}

fn parse_add(
    address: &str,
    replaces: Option<&str>,
    founders: &[String],
) -> Result<ChangeRequest, String> {
    if address.len() > MAX_ADDRESS || !address.is_ascii() || host_and_port(address).is_err() {
        return Err(USAGE.into());
    }
    server_name(address).map_err(|error| error.to_string())?;
    // The leader finds the addresses of added servers in its log, but not those of the founders.
    let founder = founders.iter().position(|it| is_same_address(it, address));
    Ok(ChangeRequest::Add {
        address: address.into(),
        replaces: replaces.map(parse_number).transpose()?,
        founder: founder.map(|index| NodeId::new(index as u16)),
    })
}

fn parse_number(text: &str) -> Result<NodeId, &'static str> {
    match text.parse::<u16>() {
        Ok(number @ 1..) => Ok(NodeId::new(number - 1)),
        _ => Err("the number of a server is from 1 to 65535"),
    }
}

/// Returns the answer to `MEMBERS` with a request.
pub(crate) fn describe_outcome<S: Hosted>(
    outcome: Option<&ChangeOutcome>,
    server: &Server<S>,
) -> String {
    match outcome {
        Some(ChangeOutcome::Done(id)) => format!("done {}", number(*id)),
        Some(ChangeOutcome::Refused(reason)) => format!("refused {}", reason.encode()),
        // The reason of a leader that is gone would hide that there is no majority.
        Some(ChangeOutcome::Waits(reason)) if live_leader(server).is_some() => {
            format!("waits {}", reason.encode())
        }
        _ => "unanswered".into(),
    }
}

/// The memberships of which the runtime was last told.
#[derive(Default)]
pub(crate) struct KnownMembers {
    /// The runtime connects to these servers, because Raft uses a membership before it is
    /// committed.
    latest: Option<Members>,
    /// Only this membership may tell a server that it is removed. The latest can be overwritten.
    committed: Option<Members>,
}

impl KnownMembers {
    /// Returns a roster for the runtime if one of the two memberships has changed.
    pub(crate) fn update(
        &mut self,
        latest: Option<&Members>,
        committed: Option<&Members>,
        founders: &[String],
    ) -> Option<Roster> {
        let has_new_servers = latest != self.latest.as_ref();
        if !has_new_servers && committed == self.committed.as_ref() {
            return None;
        }
        self.latest = latest.cloned();
        self.committed = committed.cloned();
        let members = list_members(latest, founders);
        if has_new_servers {
            log_members(&members);
        }
        let mut roster = Roster::default();
        for member in &members {
            let name = server_name(&member.address).unwrap_or_default();
            roster.members.push(((member.id - 1) as u16, name));
        }
        if let Some(committed) = committed {
            roster.committed = committed.servers.iter().map(|it| it.id.index() as u16).collect();
            roster.highest = Some(committed.highest.index() as u16);
        }
        Some(roster)
    }
}

fn log_members(members: &[Member]) {
    let describe = |Member { id, address, is_voter }: &Member| {
        let role = if *is_voter { "" } else { " (learner)" };
        format!("{id} at {address}{role}")
    };
    let servers: Vec<_> = members.iter().map(describe).collect();
    log::info!(target: LOG, "the servers are {}", servers.join(", "));
}

#[test]
fn a_removal_counts_only_when_it_is_committed() {
    let text = "cluster 0000000000000007 a:1\nvoter 1 a:1\nleaving 3\nhighest 3\n";
    let description = Description::parse(text).unwrap();
    assert_eq!([1, 2, 3, 4].map(|id| description.has_removed(id)), [false, true, false, false]);
    assert_eq!(description.to_string(), text);
}
