//! What people ask for: join, leave, move and balance.
//!
//! Each only changes the [`Plan`], and can be repeated if it was interrupted. The groups then move the slots themselves. The
//! functions are asynchronous, so that the simulator runs the same code as the program `kvraft`.

mod loss;
mod newcomer;
mod room;

use super::encodings::Outcome;
use super::{Answer, Ask, MAX_LEAD, Name, Reply, Request, Survey};
use crate::view::is_fulfilled_by;
use kvraft::balance::balance;
use kvraft::rsm::{ClientId, OnceOp, Seq, SessionId};
use kvraft::slots::{BySlot, SLOTS, Slot};
use kvraft::store::Response;
use kvraft::store::group::{
    Group, GroupId, GroupOp, IndexProgress, Membership, Plan, Refusal, Standing,
};
use labrpc::Rng;
use newcomer::{check_newcomer, check_no_copy};
use std::collections::BTreeMap;
use std::ops::Range;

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

/// Looks at a store, and changes its plan. All errors are texts for the user.
pub struct Admin<T> {
    /// What sends the requests.
    pub transport: T,
    /// The [speed](Plan::speed) for the plans that it makes. `None` keeps the present one.
    pub speed: Option<u64>,
    rng: Rng,
    client: ClientId,
    seq: Seq,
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
        Self { transport, speed: None, rng, client, seq: Seq::default(), writes: 0 }
    }

    async fn ask(&mut self, server: &str, to: Option<Name>, ask: Ask) -> Result<Reply, String> {
        let request = Request { id: self.rng.next_u64(), to, ask };
        let reply = self.transport.ask(server, request).await;
        self.accept(server, reply)
    }

    fn accept(&mut self, server: &str, reply: Result<Reply, NoReply>) -> Result<Reply, String> {
        let reply = reply.map_err(|why| format!("{server}: {}", String::from(why)))?;
        if reply.answer.is_from_stranger() {
            return Err(format!("{server}: it belongs to another cluster, or has no data yet"));
        }
        self.writes = self.writes.max(reply.writes);
        Ok(reply)
    }

    /// Returns the survey of a cluster, if possible that of its leader.
    pub async fn survey(&mut self, servers: &[String], to: Option<Name>) -> Result<Survey, String> {
        let mut result = Err("its addresses aren't known: let it join again".to_string());
        for server in servers {
            match self.ask(server, to, Ask::Survey).await {
                Ok(Reply { answer: Answer::Survey(survey), leader, .. }) => {
                    let leader = leader.and_then(|it| survey.servers.get(usize::from(it)));
                    match leader.filter(|leader| *leader != server).cloned() {
                        Some(other) => match self.ask(&other, to, Ask::Survey).await {
                            Ok(Reply { answer: Answer::Survey(it), .. }) => return Ok(*it),
                            _ => result = Ok(*survey),
                        },
                        None if leader.is_some() => return Ok(*survey),
                        None => result = result.or(Ok(*survey)),
                    }
                }
                Ok(_) => {}
                Err(why) => result = result.or(Err(why)),
            }
        }
        result
    }

    /// Asks all groups of the store to which some servers belong. Returns `None` if their cluster is on its own.
    pub async fn overview(&mut self, servers: &[String]) -> Result<Option<Overview>, String> {
        let first = self.survey(servers, None).await?;
        let Some(own) = &first.membership else { return Ok(None) };
        let mut plan = own.plan().clone();
        let mut surveys = BTreeMap::from([(own.me(), Ok(first))]);
        loop {
            let next = plan.living().find(|it| !surveys.contains_key(&it.id)).cloned();
            let Some(group) = next else { break };
            let survey = self.survey(&group.servers, Some((plan.store, group.id))).await;
            let other = survey.as_ref().ok().and_then(|it| it.membership.as_ref());
            if let Some(later) = other.map(Membership::plan).filter(|it| it.version > plan.version)
            {
                plan = later.clone();
                // The addresses may have changed.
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

    /// Does an operation in the log of a cluster.
    async fn call(
        &mut self,
        servers: &[String],
        to: Option<Name>,
        op: GroupOp,
    ) -> Result<Response, String> {
        let mut why = "its addresses aren't known: let it join again".to_string();
        // The count of a restored cluster is too far ahead for one that hasn't heard of it yet.
        let mut limit = u64::MAX;
        for server in servers.iter().cycle().take(ATTEMPTS * servers.len()) {
            // All these operations can be done twice.
            self.seq = self.seq.next();
            let session = SessionId { client: self.client, since: self.writes.min(limit) };
            let op = OnceOp { session, seq: self.seq, op: op.clone().into() };
            let reply = self.ask(server, to, Ask::Do(op)).await;
            limit = reply.as_ref().map_or(limit, |it| it.writes.saturating_add(MAX_LEAD));
            why = match reply.map(|reply| Outcome::of(reply.answer)) {
                Ok(Some(Outcome::Done(response))) => return Ok(response),
                Ok(Some(Outcome::Refused(Refusal::Because(why)))) => {
                    return Err(format!("{server}: {why}"));
                }
                Ok(Some(Outcome::Refused(_) | Outcome::Full(_))) => {
                    format!("{server}: it isn't ready. Try again")
                }
                Ok(_) => format!(
                    "{server}: no majority of its cluster answered, or a server there has an earlier version, or can't \
                     write to its data folder"
                ),
                Err(why) => why,
            };
        }
        Err(why)
    }

    /// Lets a group store a plan, unless it has a later one. That needs its majority.
    async fn tell(&mut self, group: &Group, plan: &Plan) -> Result<(), String> {
        let adopt = GroupOp::Adopt(plan.clone());
        self.call(&group.servers, Some((plan.store, group.id)), adopt).await.map(drop)
    }

    /// Adds the cluster of the servers `new` to the store of the servers `store`, and gives it its share of the slots. Returns
    /// the plan, and the name of the group. A group of this store gets its addresses back, for example after a restore.
    /// If it is leaving, it stays.
    pub async fn join(
        &mut self,
        store: &[String],
        new: &[String],
    ) -> Result<(Plan, GroupId), String> {
        let (old, new) = (self.survey(store, None).await?, self.survey_one(new).await?);
        if old.servers == new.servers && !new.membership.as_ref().is_some_and(Membership::is_living)
        {
            return Err(
                "these servers belong to one cluster: a new group needs servers of its own".into(),
            );
        }
        let overview = self.overview(&old.servers).await?;
        let known = check_newcomer(&new, overview.as_ref().map(|it| &it.plan))?;
        if let Some((Overview { plan, .. }, own)) = overview.as_ref().zip(new.membership.as_ref()) {
            check_no_copy(&new, plan)?;
            check_no_copy(&old, plan)?;
            check_no_copy(&old, own.plan())?;
        }
        self.check_links(&old.servers, &new.servers).await?;
        match &overview {
            Some(now) => {
                // The new group has no name yet.
                let plan = with_group(&now.plan, known.unwrap_or_default(), &new.servers);
                self.check_room(now, &plan).await?;
            }
            // The sizes of slots are known only after the first change.
            None => self.check_size("the new group", &new.servers, old.bytes / 2).await?,
        }
        let previous = match overview {
            Some(Overview { plan, surveys }) => {
                // A dead group must not keep others from joining.
                for other in surveys.values().flatten() {
                    if ![&old.servers, &new.servers].contains(&&other.servers) {
                        self.check_links(&other.servers, &new.servers).await?;
                    }
                }
                plan
            }
            None => self.found(&old, &new.servers).await?,
        };
        let id = if let Some(id) = known { id } else { self.enter(&new, &previous).await? };
        let plan = self.change(&previous, with_group(&previous, id, &new.servers)).await?;
        // A restored group can't fetch the plan: its own lacks addresses.
        let lacks_addresses =
            |own: &&Membership| own.plan().living().any(|it| it.servers.is_empty());
        let restored = [&old, &new].into_iter().filter_map(|it| it.membership.as_ref());
        for group in restored.filter(lacks_addresses).filter_map(|own| plan.group(own.me())) {
            self.tell(group, &plan).await?;
        }
        Ok((plan, id))
    }

    /// Returns the survey of a cluster, and checks that all these servers belong to it.
    async fn survey_one(&mut self, servers: &[String]) -> Result<Survey, String> {
        let survey = self.survey(servers, None).await?;
        for server in servers.iter().filter(|it| !survey.servers.contains(it)) {
            if self.survey(std::slice::from_ref(server), None).await?.servers != survey.servers {
                return Err(format!(
                    "{server} belongs to another cluster: let one join after the other"
                ));
            }
        }
        Ok(survey)
    }

    /// Makes a cluster the first group of a store, if the cluster `new` has room for its share. Returns the plan.
    async fn found(&mut self, first: &Survey, new: &[String]) -> Result<Plan, String> {
        let mut done = 0;
        while IndexProgress::of(&self.call(&first.servers, None, GroupOp::Index).await?)
            == IndexProgress::Partial
        {
            done += kvraft::store::group::KEYS_AT_ONCE as u64;
            self.transport.show_progress("sorts the keys by slot", done, first.keys.max(done));
        }
        // Sorting many keys takes long enough for a replacement.
        if done > 0 {
            self.check_addresses(&first.servers).await?;
            self.check_addresses(new).await?;
        }
        let plan = Plan::new(GroupId::new(self.rng.next_u64()), first.servers.clone());
        self.check_first_share(&plan, new).await?;
        self.call(&first.servers, None, GroupOp::Found(plan.clone())).await?;
        Ok(plan)
    }

    /// Makes a cluster a group without slots, and returns its name.
    async fn enter(&mut self, new: &Survey, plan: &Plan) -> Result<GroupId, String> {
        let me = GroupId::new(self.rng.next_u64());
        self.call(&new.servers, None, GroupOp::Enter { me, plan: plan.clone() }).await?;
        // Another program may have given it a name first.
        let adopt = GroupOp::Adopt(plan.clone());
        self.call(&new.servers, Some((plan.store, me)), adopt).await.map(|_| me)
    }

    /// Lets the first group make the next plan, and tells the others.
    async fn change(&mut self, previous: &Plan, mut plan: Plan) -> Result<Plan, String> {
        plan.speed = self.speed.unwrap_or(plan.speed);
        if plan == *previous {
            return Ok(plan);
        }
        plan.version = plan.version.max(previous.version + 1);
        let first = plan.living().next().ok_or("no group would be left")?;
        let failed = |why| {
            format!(
                "group {} keeps the plan, and hasn't confirmed the change: {why}. The command can be repeated",
                first.number
            )
        };
        self.tell(first, previous).await.map_err(failed)?;
        let change = GroupOp::Change { previous: previous.version, plan: plan.clone() };
        self.call(&first.servers, Some((plan.store, first.id)), change).await.map_err(failed)?;
        for group in plan.living().skip(1) {
            // Otherwise, it gets the plan from another group.
            self.tell(group, &plan).await.ok();
        }
        Ok(plan)
    }

    /// Makes the next plan, if the groups have room for it.
    async fn change_if_room(&mut self, now: &Overview, plan: Plan) -> Result<Plan, String> {
        self.check_room(now, &plan).await?;
        self.change(&now.plan, plan).await
    }

    async fn store(&mut self, servers: &[String]) -> Result<Overview, String> {
        let overview = self.overview(servers).await?;
        Ok(overview.ok_or("this cluster has no groups: 'kvraft join' adds a second one")?)
    }

    /// Lets some groups give all their slots away. They are removed from the plan then.
    pub async fn leave(&mut self, servers: &[String], numbers: &[u32]) -> Result<Plan, String> {
        let now = self.store(servers).await?;
        let leaving = find_living(&now.plan, numbers)?;
        if leaving.is_empty() {
            return Ok(now.plan);
        }
        let plan = without(&now.plan, &leaving, Standing::Leaves)?;
        self.change_if_room(&now, plan).await
    }

    /// Moves some slots to a group.
    pub async fn move_slots(
        &mut self,
        servers: &[String],
        slots: &[Range<Slot>],
        number: u32,
    ) -> Result<Plan, String> {
        let now = self.store(servers).await?;
        let (group, mut plan) = (find(&now.plan, number)?, now.plan.clone());
        if group.standing != Standing::Stays {
            return Err(format!(
                "group {number} leaves the store, so it takes no slots. 'kvraft join' lets it stay"
            ));
        }
        for slots in slots {
            plan.wishes.set(slots.clone(), group.id);
        }
        self.change_if_room(&now, plan).await
    }

    /// Gives each group the same number of slots.
    pub async fn balance(&mut self, servers: &[String]) -> Result<Plan, String> {
        let now = self.store(servers).await?;
        let mut plan = now.plan.clone();
        spread(&mut plan);
        self.change_if_room(&now, plan).await
    }
}

fn show_numbers<'a>(groups: impl Iterator<Item = &'a Group>, separator: &str) -> String {
    groups.map(|it| it.number.to_string()).collect::<Vec<_>>().join(separator)
}

fn find(plan: &Plan, number: u32) -> Result<&Group, String> {
    plan.groups.iter().find(|it| it.number == number).ok_or_else(|| {
        format!("there is no group {number}, but only {}", show_numbers(plan.groups.iter(), ", "))
    })
}

/// Returns the groups with these numbers, except those that have left or are lost. Fails if no group ever had one of them.
fn find_living<'a>(plan: &'a Plan, numbers: &[u32]) -> Result<Vec<&'a Group>, String> {
    for number in numbers.iter().filter(|it| !(1..=plan.last_number).contains(it)) {
        find(plan, *number)?;
    }
    Ok(plan.living().filter(|it| numbers.contains(&it.number)).collect())
}

/// Returns a plan in which a group has these servers, and stays.
fn with_group(previous: &Plan, id: GroupId, servers: &[String]) -> Plan {
    let mut plan = previous.clone();
    for group in plan.groups.iter_mut().filter(|it| it.id == id) {
        (group.servers, group.standing) = (servers.to_vec(), Standing::Stays);
    }
    if plan.group(id).is_none() {
        plan.add(id, servers.to_vec());
    }
    if previous.group(id).is_none_or(|it| it.standing != Standing::Stays) {
        spread(&mut plan);
    }
    plan
}

/// Returns a plan in which some groups have no slots.
fn without(previous: &Plan, groups: &[&Group], standing: Standing) -> Result<Plan, String> {
    let mut plan = previous.clone();
    for group in plan.groups.iter_mut().filter(|it| groups.iter().any(|gone| gone.id == it.id)) {
        group.standing = standing;
    }
    if plan.groups.iter().all(|it| it.standing != Standing::Stays) {
        return Err("no group would stay: let another one join first".into());
    }
    spread(&mut plan);
    Ok(plan)
}

/// Gives each group that stays the same number of slots, with as few moves as possible.
fn spread(plan: &mut Plan) {
    let staying = plan.groups.iter().filter(|it| it.standing == Standing::Stays);
    // The numbers decide between groups with equal shares.
    let groups: Vec<_> = staying.map(|it| (it.number, it.id)).collect();
    let gids = plan.wishes.map(|id| groups.iter().copied().find(|(_, it)| it == id));
    let mut before = Vec::with_capacity(SLOTS.into());
    for (slots, gid) in gids.runs() {
        before.resize(slots.end.into(), *gid);
    }
    let (mut wishes, mut start) = (BySlot::default(), 0);
    for run in balance(&before, &groups.into_iter().collect()).chunk_by(PartialEq::eq) {
        let end = start + run.len() as Slot;
        wishes.set(start..end, run[0].map(|(_, id)| id).unwrap_or_default());
        start = end;
    }
    plan.wishes = wishes;
}
