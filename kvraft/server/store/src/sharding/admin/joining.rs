//! Lets a cluster join a store.
//!
//! A cluster that has become a group can't go back. So all checks that are possible come first:
//!
//! 1. Check that the new cluster may join, that all servers reach each other, and that it has room.
//! 2. If the old cluster is on its own, it *founds* the store. Unless database 0 stays whole, it
//!    sorts its keys by slot first.
//! 3. The new cluster *enters*: it gets a name, but has no slots.
//! 4. The next plan gives it its share.
//!
//! A repeated command sees from the surveys which steps are done, and skips them.

use super::plans::with_group;
use super::{Admin, Error, ErrorKind, NoReply, Overview, Transport};
use crate::IndexProgress;
use crate::group::{Group, GroupId, GroupOp, KEYS_AT_ONCE, Layout, Membership, Plan, Standing};
use crate::sharding::mover::pace::Pace;
use crate::sharding::{Answer, Ask, Reply, Request, Survey};
use labrpc::Instant;

/// What the runtime's links say while a lookup is under way.
const SLOW_LOOKUP: &str = "the name server has not answered yet";

/// How often a join repeats a question after that answer.
const MAX_REPEATS: u32 = 10;

impl<T: Transport> Admin<T> {
    /// Adds the cluster of the servers `new` to the store of the servers `store`, and gives it its
    /// share of the slots. Whole databases are placed by size. Returns the plan, and the name of
    /// the group.
    ///
    /// A group of this store gets its addresses back, for example after a restore. If it is
    /// leaving, it stays.
    pub async fn join(
        &mut self,
        store: &[String],
        new: &[String],
    ) -> Result<(Plan, GroupId), Error> {
        let old = self.survey(store, None).await.map_err(Error::unavailable)?;
        let new = self.survey_one_cluster(new).await?;
        let is_group = new.membership.as_ref().is_some_and(Membership::is_living);
        if old.servers == new.servers && !is_group {
            let why = "these servers belong to one cluster: a new group needs servers of its own";
            return Err(Error::new(ErrorKind::Invalid, why));
        }
        let overview = self.overview(&old.servers).await.map_err(Error::unavailable)?;
        let known_id = check_new_group(&new, overview.as_ref().map(|it| &it.plan))?;
        if let (Some(Overview { plan, .. }), Some(own)) = (&overview, &new.membership) {
            check_no_copy(&new, plan)?;
            check_no_copy(&old, plan)?;
            check_no_copy(&old, own.plan())?;
        }
        self.check_links(&old.servers, &new.servers).await?;

        let (previous, placed) = if let Some(now) = overview {
            // If the new group has no name yet, the default stands for it.
            let plan = with_group(&now.plan, known_id.unwrap_or_default(), &new.servers);
            let placed = self.fit(&now, plan).await?;
            // Only groups that answer are checked: a dead one must not keep others from joining.
            for other in now.surveys.values().flatten() {
                if other.servers != old.servers && other.servers != new.servers {
                    self.check_links(&other.servers, &new.servers).await?;
                }
            }
            (now.plan, placed)
        } else {
            if self.layout != Layout::Whole {
                // The sizes of slots are known only after the keys are sorted. Assume half.
                let half = self.size_to_split(&old).await / 2;
                self.check_size("the new group", &new.servers, half).await?;
            }
            self.found(&old, &new.servers).await?
        };
        let id = match known_id {
            Some(id) => id,
            None => self.enter(&new, &previous).await?,
        };
        let mut plan = with_group(&previous, id, &new.servers);
        plan.wishes = placed.wishes.map(|it| if *it == GroupId::default() { id } else { *it });
        self.choose_independence(&mut plan);
        let plan = self.change(&previous, plan).await?;
        self.tell_if_restored(&old, &plan).await?;
        self.tell_if_restored(&new, &plan).await?;
        Ok((plan, id))
    }

    fn choose_independence(&self, plan: &mut Plan) {
        if let Some(choice) = self.has_independent_databases {
            plan.has_independent_databases = choice;
        }
    }

    /// Gives the plan to a group whose own plan lacks addresses, because it comes from a backup.
    /// Such a group can't fetch the plan from the others.
    async fn tell_if_restored(&mut self, survey: &Survey, plan: &Plan) -> Result<(), Error> {
        let Some(own) = &survey.membership else { return Ok(()) };
        let lacks_addresses = own.plan().living().any(|it| it.servers.is_empty());
        match plan.group(own.me()) {
            Some(group) if lacks_addresses => self.tell(group, plan).await,
            _ => Ok(()),
        }
    }

    /// Returns the survey of a cluster, and checks that all these servers belong to it.
    async fn survey_one_cluster(&mut self, servers: &[String]) -> Result<Survey, Error> {
        let survey = self.survey(servers, None).await.map_err(Error::unavailable)?;
        // An address that the cluster doesn't list may be another name for one of its servers.
        for server in servers.iter().filter(|it| !survey.servers.contains(it)) {
            let other = self.survey(std::slice::from_ref(server), None).await;
            if other.map_err(Error::unavailable)?.servers != survey.servers {
                let why =
                    format!("{server} belongs to another cluster: let one join after the other");
                return Err(Error::new(ErrorKind::Invalid, why));
            }
        }
        Ok(survey)
    }

    /// Makes a cluster the first group of a store, if the cluster `new` has room for its share.
    /// Returns its plan, and the plan with that share.
    async fn found(&mut self, first: &Survey, new: &[String]) -> Result<(Plan, Plan), Error> {
        let done = if self.layout == Layout::Whole { 0 } else { self.index(first).await? };
        // Sorting many keys takes so long that a server can be replaced meanwhile.
        if done > 0 {
            self.check_addresses(&first.servers).await?;
            self.check_addresses(new).await?;
        }
        let plan = Plan::new(GroupId::new(self.rng.next_u64()), first.servers.clone());
        let mut plan = plan.with_layout(self.layout);
        self.choose_independence(&mut plan);
        let placed = self.fit_first_share(&plan, new).await?;
        let found = plan.guard(GroupOp::Found(plan.clone()));
        let Err(error) = self.submit(&first.servers, None, found).await else {
            return Ok((plan, placed));
        };
        // If another join has founded the store meanwhile, a repetition joins that store.
        let is_founded = *error.kind() == ErrorKind::Other
            && self.survey(&first.servers, None).await.is_ok_and(|it| it.membership.is_some());
        Err(if is_founded { Error::unavailable(error.to_string()) } else { error })
    }

    /// Lets a cluster sort its keys by slot, with pauses under load. Returns how many keys it has
    /// sorted before the last portion.
    async fn index(&mut self, cluster: &Survey) -> Result<u64, Error> {
        let mut pace = Pace::new();
        let mut counted = cluster.servers.clone();
        let mut done = 0;
        loop {
            let began = self.now();
            // A frozen server at the head of the list would cost a timeout for each portion.
            let mut servers = cluster.servers.clone();
            servers.sort_by_key(|it| !counted.contains(it));
            let response = self.submit(&servers, None, GroupOp::Index).await?;
            if IndexProgress::of(&response) == IndexProgress::Complete {
                return Ok(done);
            }
            done += KEYS_AT_ONCE as u64;
            self.transport.show_progress("sorts the keys by slot", done, cluster.keys.max(done));
            let now = self.now();
            pace.discount(1);
            if pace.needs_count(now) {
                pace.on_count(now, self.count_requests(&mut counted));
            }
            pace.on_work(began, now, 1);
            if now < pace.resume_at() {
                self.transport.sleep(pace.resume_at().since(now));
            }
        }
    }

    fn now(&self) -> Instant {
        Instant::ZERO + self.transport.elapsed()
    }

    /// Returns how many requests some servers have answered. Removes the servers that don't tell,
    /// because each further question might cost a timeout.
    fn count_requests(&mut self, servers: &mut Vec<String>) -> u64 {
        let mut sum = 0_u64;
        for server in std::mem::take(servers) {
            if let Some(count) = self.transport.answered_requests(&server) {
                sum = sum.saturating_add(count);
                servers.push(server);
            }
        }
        sum
    }

    /// Makes a cluster a group without slots, and returns its name.
    async fn enter(&mut self, new: &Survey, plan: &Plan) -> Result<GroupId, Error> {
        let me = GroupId::new(self.rng.next_u64());
        let enter = plan.guard(GroupOp::Enter { me, plan: plan.clone() });
        self.submit(&new.servers, None, enter).await?;
        // Another program may have given it a name first. Then this request fails, since it names
        // the group.
        let adopt = GroupOp::Adopt(plan.clone());
        self.submit(&new.servers, Some((plan.store, me)), adopt).await?;
        Ok(me)
    }

    /// Checks that each server of two clusters reaches each server of the other one. A minority of
    /// the `old` cluster may be dead, so that its keys can move to other machines.
    async fn check_links(&mut self, old: &[String], new: &[String]) -> Result<(), Error> {
        let mut dead = Vec::new();
        // The old servers come first, so the dead ones are known before others try to reach them.
        for (from, to) in pairs(old, new).into_iter().chain(pairs(new, old)) {
            if dead.contains(&from) || dead.contains(&to) {
                continue;
            }
            let reply = self.ask_to_reach(from, to).await;
            let may_be_dead = old.contains(from) && 2 * (dead.len() + 1) < old.len();
            if may_be_dead && matches!(reply, Err(NoReply::Silence(_))) {
                dead.push(from);
                continue;
            }
            match self.accept(from, reply).map_err(Error::unavailable)?.answer {
                Answer::Reached(Ok(())) => {}
                Answer::Reached(Err(why)) => {
                    return Err(Error::unavailable(format!("{from} can't reach {to}: {why}")));
                }
                _ => return Err(format!("{from} can't say whether it reaches {to}").into()),
            }
        }
        Ok(())
    }

    /// Asks a server whether it reaches another one. Asks again while it waits for a slow name
    /// server, which takes it 3 s each time.
    async fn ask_to_reach(&mut self, from: &str, to: &str) -> Result<Reply, NoReply> {
        let mut repeats = 0;
        loop {
            let request = Request { id: self.rng.next_u64(), to: None, ask: Ask::Reach(to.into()) };
            let reply = self.transport.ask(from, request).await?;
            match &reply.answer {
                Answer::Reached(Err(why)) if why.contains(SLOW_LOOKUP) && repeats < MAX_REPEATS => {
                    repeats += 1;
                }
                _ => return Ok(reply),
            }
        }
    }

    /// Checks that a cluster still has these servers. A plan keeps its addresses for good.
    async fn check_addresses(&mut self, servers: &[String]) -> Result<(), String> {
        let now = self.survey(servers, None).await?.servers;
        if now == servers {
            return Ok(());
        }
        Err(format!(
            "the servers {} have changed to {} meanwhile: repeat this command",
            servers.join(","),
            now.join(",")
        ))
    }
}

/// Returns each source with each target.
fn pairs<'a>(sources: &'a [String], targets: &'a [String]) -> Vec<(&'a String, &'a String)> {
    sources.iter().flat_map(|from| targets.iter().map(move |to| (from, to))).collect()
}

/// Checks that a cluster can join a store. Returns its name if it has one there already. `plan` is
/// `None` if the store's only cluster is still on its own.
fn check_new_group(new: &Survey, plan: Option<&Plan>) -> Result<Option<GroupId>, Error> {
    if let Some(own) = &new.membership {
        check_returning_group(&new.servers.join(","), own, plan)?;
        return Ok(Some(own.me()));
    }
    let name = new.servers.join(",");
    let shares_address = |group: &&Group| group.servers.iter().any(|it| new.servers.contains(it));
    if let Some(Group { number, .. }) = plan.and_then(|it| it.groups.iter().find(shares_address)) {
        let message = format!(
            "group {number} was at {name}, and these servers know no group. If they still load \
             their data, try again later. If they are a new cluster, stop them"
        );
        return Err(Error::new(ErrorKind::AddressesInUse(*number), message));
    }
    if new.keys > 0 {
        return Err(Error::from(format!(
            "{name} has {} keys, but only an empty cluster can join. Check which is the new one",
            new.keys
        )));
    }
    Ok(None)
}

/// Checks that a cluster which is a group already can join: it was restored, has left, or its join
/// was interrupted.
fn check_returning_group(name: &str, own: &Membership, plan: Option<&Plan>) -> Result<(), String> {
    let Some(plan) = plan.filter(|plan| plan.store == own.plan().store) else {
        return Err(format!(
            "{name} belongs to another store, or was restored from another backup"
        ));
    };
    if let Some(group) = plan.groups.iter().find(|it| it.id == own.me()) {
        if group.standing == Standing::Lost {
            return Err(format!("group {} was given up: wait until it has left", group.number));
        }
        return Ok(());
    }
    let has_slots = own.slots().runs().any(|(_, it)| it.place.phase.is_some());
    if has_slots {
        return Err(format!(
            "{name} isn't in the store, but still has slots. If it has just left, try again. \
             Otherwise, the store has gone on without these keys: keep its directories if you need \
             them, and let a new cluster join"
        ));
    }
    // It may know higher numbers than the group that takes over the slots of a lost group. Then
    // both would take them over.
    let has_lost_group = plan.living().count() < plan.groups.len();
    if has_lost_group {
        return Err(format!(
            "{name} can join again when the slots of the lost group are served: try again"
        ));
    }
    Ok(())
}

/// Checks that a plan has no other addresses for a group. A backup can be restored twice, and both
/// copies would serve its slots.
fn check_no_copy(survey: &Survey, plan: &Plan) -> Result<(), String> {
    let me = survey.membership.as_ref().map(Membership::me);
    let Some(planned) = plan.groups.iter().find(|it| Some(it.id) == me) else { return Ok(()) };
    if planned.servers.is_empty() || planned.servers == survey.servers {
        return Ok(());
    }
    Err(format!(
        "{} is a copy of group {}, which is at {}. Restore all groups, and let them join each \
         other",
        survey.servers.join(","),
        planned.number,
        planned.servers.join(",")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Response;
    use crate::sharding::Reply;
    use std::task::{Context, Poll, Waker};

    /// The answers in reverse order.
    impl Transport for Vec<Answer> {
        async fn ask(&mut self, _: &str, request: Request) -> Result<Reply, NoReply> {
            Ok(Reply { id: request.id, writes: 0, leader: Some(0), answer: self.pop().unwrap() })
        }
    }

    #[test]
    fn a_cluster_that_changes_while_it_sorts_its_keys_founds_no_store() {
        let [before, after] = [["a", "b"], ["a", "c"]].map(|it| Survey {
            servers: it.map(String::from).into(),
            membership: None,
            keys: 0,
            bytes: 0,
            bytes_to_give: 0,
        });
        let [partial, complete] = [0, 1].map(|it| Answer::Done(Response::Integer(it)));
        let mut admin = Admin::new(vec![Answer::Survey(after.into()), complete, partial], 0);
        let result =
            std::pin::pin!(admin.found(&before, &[])).poll(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(Err(why)) = result else { panic!("{result:?}") };
        assert!(why.to_string().contains("a,b have changed to a,c"), "{why}");
    }
}
