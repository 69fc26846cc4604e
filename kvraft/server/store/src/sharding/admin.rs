//! What operators ask for: join, leave, move and balance.
//!
//! Each only changes the [`Plan`], and can be repeated if it was interrupted. The groups then move
//! the slots themselves. The functions are asynchronous, so that the simulator runs the same code
//! as the program `kvraft`.
//!
//! | file | job |
//! |---|---|
//! | `plans` | computes the next plan |
//! | `placement` | places its whole databases by size |
//! | `capacity` | checks that the groups have room for it |
//! | `joining` | checks a new group, and lets it join |
//! | `loss` | checks that a group is gone for good, and gives it up |
//! | `error`, `command_line` | errors for programs, and for users of `kvraft` |

mod capacity;
mod error;
mod joining;
mod loss;
mod placement;
mod plans;

pub use error::{Error, ErrorKind};

use super::encodings::Outcome;
use super::{Answer, Ask, MAX_LEAD, Name, Reply, Request, Survey};
use crate::Response;
use crate::group::{Group, GroupId, GroupOp, Layout, Membership, Plan, Refusal, Standing};
use crate::sharding::view::is_fulfilled_by;
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::slots::Slot;
use kvraft_engine::{OnceOp, SessionId};
use labrpc::Rng;
use plans::{find, find_living, spread, without};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// Why a group without servers can't be asked. After a restore, a plan has no addresses.
const NO_ADDRESSES: &str = "its addresses aren't known: let it join again";

/// How often each server of a group is asked before an operation fails.
const ATTEMPTS: usize = 2;

/// Sends requests to servers.
pub trait Transport {
    /// Sends a request to the server at an address, and returns its reply, or why there is none.
    fn ask(
        &mut self,
        server: &str,
        request: Request,
    ) -> impl Future<Output = Result<Reply, NoReply>>;

    /// Tells the user how far a long step is.
    fn show_progress(&mut self, _step: &str, _done: u64, _all: u64) {}

    /// Returns how many requests of clients a server has answered, or `None` if that isn't known.
    ///
    /// With this method, [`elapsed`](Self::elapsed) and [`sleep`](Self::sleep), the first join
    /// pauses for clients while it indexes the keys.
    fn answered_requests(&mut self, _server: &str) -> Option<u64> {
        None
    }

    /// Returns a server's limit in bytes for each database that has one. No database is moved to a
    /// group whose limit it would exceed.
    fn database_limits(&mut self, _server: &str) -> BTreeMap<u8, u64> {
        BTreeMap::new()
    }

    /// Returns the time since any fixed moment.
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }

    /// Blocks for some time, at most a second.
    fn sleep(&mut self, _time: Duration) {}
}

/// Why a server hasn't replied, in words for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoReply {
    /// Nothing shows that the server runs.
    Silence(String),
    /// The server may run, but this program can't use it: for example, it wants a password.
    Refusal(String),
}

impl From<NoReply> for String {
    fn from((NoReply::Silence(why) | NoReply::Refusal(why)): NoReply) -> Self {
        why
    }
}

/// Looks at a store, and changes its plan.
pub struct Admin<T> {
    /// What sends the requests.
    pub transport: T,
    /// The [speed](Plan::speed) for the plans that it makes. `None` keeps the present one.
    pub speed: Option<u64>,
    /// The layout of a store that gets its first groups by a join.
    pub layout: Layout,
    /// Replaces [`Plan::has_independent_databases`] at a join.
    pub has_independent_databases: Option<bool>,
    rng: Rng,
    client: ClientId,
    seq: Seq,
    /// The highest count of writes that a server has reported. Sessions begin with it.
    writes: u64,
}

/// A store with groups, as its groups describe it.
#[derive(Clone, Debug)]
pub struct Overview {
    /// The latest plan.
    pub plan: Plan,
    /// What each living group of the plan has said, or why it doesn't answer.
    pub surveys: BTreeMap<GroupId, Result<Survey, String>>,
}

impl Overview {
    /// Returns what a group knows of the slots, if it has answered.
    pub fn membership(&self, id: GroupId) -> Option<&Membership> {
        self.surveys.get(&id)?.as_ref().ok()?.membership.as_ref()
    }

    /// Returns whether all slots are where the plan wants them, and no group is left to remove.
    pub fn is_at_rest(&self) -> bool {
        is_fulfilled_by(&self.plan, &|id| self.membership(id))
            && self.plan.groups.iter().all(|it| it.standing == Standing::Stays)
    }
}

impl<T: Transport> Admin<T> {
    /// Creates an admin. `seed` must differ each time.
    pub fn new(transport: T, seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let client = ClientId::random(&mut rng);
        let layout = Layout::Strings;
        Self {
            transport,
            speed: None,
            layout,
            has_independent_databases: None,
            rng,
            client,
            seq: Seq::default(),
            writes: 0,
        }
    }

    async fn ask(&mut self, server: &str, to: Option<Name>, ask: Ask) -> Result<Reply, String> {
        let request = Request { id: self.rng.next_u64(), to, ask };
        let reply = self.transport.ask(server, request).await;
        self.accept(server, reply)
    }

    /// Checks that a reply comes from the right group, and notes its count of writes.
    fn accept(&mut self, server: &str, reply: Result<Reply, NoReply>) -> Result<Reply, String> {
        let reply = reply.map_err(|why| format!("{server}: {}", String::from(why)))?;
        if reply.answer.is_from_foreign_server() {
            return Err(format!("{server}: it belongs to another cluster, or has no data yet"));
        }
        self.writes = self.writes.max(reply.writes);
        Ok(reply)
    }

    /// Returns the survey of a cluster, if possible that of its leader.
    pub async fn survey(&mut self, servers: &[String], to: Option<Name>) -> Result<Survey, String> {
        // The survey of a follower may be behind, but is better than none.
        let mut of_follower = None;
        let mut error = NO_ADDRESSES.to_string();
        for server in servers {
            let (survey, leader) = match self.ask(server, to, Ask::Survey).await {
                Ok(Reply { answer: Answer::Survey(survey), leader, .. }) => (*survey, leader),
                Ok(_) => continue,
                Err(why) => {
                    error = why;
                    continue;
                }
            };
            let Some(leader) = leader.and_then(|it| survey.servers.get(usize::from(it))) else {
                of_follower.get_or_insert(survey);
                continue;
            };
            if leader == server {
                return Ok(survey);
            }
            let reply = self.ask(leader, to, Ask::Survey).await;
            if let Ok(Reply { answer: Answer::Survey(of_leader), .. }) = reply {
                return Ok(*of_leader);
            }
            // A follower that knows a leader is probably less behind than one that doesn't.
            of_follower = Some(survey);
        }
        of_follower.ok_or(error)
    }

    /// Asks all groups of the store to which some servers belong. Returns `None` if their cluster
    /// is on its own.
    pub async fn overview(&mut self, servers: &[String]) -> Result<Option<Overview>, String> {
        let first = self.survey(servers, None).await?;
        let Some(own) = &first.membership else { return Ok(None) };
        let mut plan = own.plan().clone();
        let mut surveys = BTreeMap::from([(own.me(), Ok(first))]);
        // Any group may have a later plan, which names further groups.
        loop {
            let unasked = plan.living().find(|it| !surveys.contains_key(&it.id)).cloned();
            let Some(group) = unasked else { break };
            let survey = self.survey(&group.servers, Some((plan.store, group.id))).await;
            if let Ok(Survey { membership: Some(other), .. }) = &survey
                && other.plan().version > plan.version
            {
                plan = other.plan().clone();
                // The addresses may have changed, so ask again where there was no answer.
                surveys.retain(|_, survey| survey.is_ok());
            }
            surveys.insert(group.id, survey);
        }
        surveys.retain(|id, _| plan.group(*id).is_some());
        // After a restore, only a group's own servers know its addresses.
        for group in plan.groups.iter_mut().filter(|it| it.servers.is_empty()) {
            if let Some(Ok(survey)) = surveys.get(&group.id) {
                group.servers.clone_from(&survey.servers);
            }
        }
        Ok(Some(Overview { plan, surveys }))
    }

    /// Does an operation in the log of a cluster. Tries each server [`ATTEMPTS`] times.
    async fn submit(
        &mut self,
        servers: &[String],
        to: Option<Name>,
        op: GroupOp,
    ) -> Result<Response, Error> {
        let mut why = NO_ADDRESSES.to_string();
        // A server refuses a session that is more than `MAX_LEAD` ahead of its count of writes. The
        // count of a restored cluster is that far ahead, so the next attempt stays within the lead.
        let mut max_since = u64::MAX;
        for server in servers.iter().cycle().take(ATTEMPTS * servers.len()) {
            // All these operations can be done twice, so each attempt may have a new number.
            self.seq = self.seq.next();
            let session = SessionId { client: self.client, since: self.writes.min(max_since) };
            let op = OnceOp { session, seq: self.seq, op: op.clone().into() };
            let reply = match self.ask(server, to, Ask::Do(op)).await {
                Ok(reply) => reply,
                Err(error) => {
                    why = error;
                    continue;
                }
            };
            max_since = reply.writes.saturating_add(MAX_LEAD);
            why = match Outcome::of(reply.answer) {
                Some(Outcome::Done(response)) => return Ok(response),
                Some(Outcome::Refused(Refusal::Because(why))) => {
                    return Err(format!("{server}: {why}").into());
                }
                Some(Outcome::Refused(_) | Outcome::Full(_)) => {
                    format!("{server}: it isn't ready. Try again")
                }
                _ => format!(
                    "{server}: no majority of its cluster answered, or a server there has an \
                     earlier version, or can't write to its data directory"
                ),
            };
        }
        Err(Error::unavailable(why))
    }

    /// Lets a group store a plan, unless it has a later one. That needs its majority.
    async fn tell(&mut self, group: &Group, plan: &Plan) -> Result<(), Error> {
        let adopt = GroupOp::Adopt(plan.clone());
        self.submit(&group.servers, Some((plan.store, group.id)), adopt).await.map(drop)
    }

    /// Lets the first group make the next plan, and tells the others.
    async fn change(&mut self, previous: &Plan, mut plan: Plan) -> Result<Plan, Error> {
        plan.speed = self.speed.unwrap_or(plan.speed);
        if plan == *previous {
            return Ok(plan);
        }
        plan.version = plan.version.max(previous.version + 1);
        let first = plan.living().next().ok_or_else(|| "no group would be left".to_string())?;
        // A refusal means that another change was faster, so a repetition helps there too.
        let failed = |why: Error| {
            Error::unavailable(format!(
                "group {} keeps the plan, and hasn't confirmed the change: {why}. The command can \
                 be repeated",
                first.number
            ))
        };
        // The group changes the plan only if it has the previous version, so that of two operators
        // at the same time only one succeeds. A group that has just become the first may lack it.
        self.tell(first, previous).await.map_err(failed)?;
        let change = GroupOp::Change { previous: previous.version, plan: plan.clone() };
        self.submit(&first.servers, Some((plan.store, first.id)), change).await.map_err(failed)?;
        for group in plan.living().skip(1) {
            // A group that doesn't answer gets the plan from another group later.
            self.tell(group, &plan).await.ok();
        }
        Ok(plan)
    }

    /// Returns the overview of a store that must have groups.
    async fn expect_groups(&mut self, servers: &[String]) -> Result<Overview, Error> {
        let overview = self.overview(servers).await.map_err(Error::unavailable)?;
        overview.ok_or_else(|| Error::new(ErrorKind::NoGroups, "this cluster has no groups"))
    }

    /// Lets some groups give all their slots away. They are removed from the plan then.
    pub async fn leave(&mut self, servers: &[String], numbers: &[u32]) -> Result<Plan, Error> {
        let now = self.expect_groups(servers).await?;
        let leaving = find_living(&now.plan, numbers)?;
        if leaving.is_empty() {
            return Ok(now.plan);
        }
        let plan = without(&now.plan, &leaving, Standing::Leaves)?;
        let plan = self.fit(&now, plan).await?;
        self.change(&now.plan, plan).await
    }

    /// Moves some slots to a group, with the [databases](kvraft_engine::slots::slot_of_database) in them.
    pub async fn move_slots(
        &mut self,
        servers: &[String],
        slots: &[Range<Slot>],
        number: u32,
    ) -> Result<Plan, Error> {
        let now = self.expect_groups(servers).await?;
        let group = find(&now.plan, number)?;
        if group.standing != Standing::Stays {
            let message = format!("group {number} leaves the store, so it takes no slots");
            return Err(Error::new(ErrorKind::GroupLeaves, message));
        }
        let mut plan = now.plan.clone();
        for slots in slots {
            plan.wishes.set(slots.clone(), group.id);
        }
        self.change_if_it_fits(&now, plan).await
    }

    /// Gives each group the same number of slots.
    pub async fn balance(&mut self, servers: &[String]) -> Result<Plan, Error> {
        let now = self.expect_groups(servers).await?;
        let mut plan = now.plan.clone();
        spread(&mut plan);
        self.change_if_it_fits(&now, plan).await
    }
}
