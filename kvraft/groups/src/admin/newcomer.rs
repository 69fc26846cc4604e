//! Checks that a cluster may join a store.

use super::{Admin, NoReply, Transport};
use crate::{Answer, Ask, Request, Survey};
use kvraft::store::group::{Group, GroupId, Membership, Plan, Standing};

impl<T: Transport> Admin<T> {
    /// Checks that each server of two clusters reaches each server of the other one. A minority of the `old` one may be dead, so that
    /// it can move to other machines.
    pub(super) async fn check_links(
        &mut self,
        old: &[String],
        new: &[String],
    ) -> Result<(), String> {
        let mut dead = Vec::new();
        for (sources, targets) in [(old, new), (new, old)] {
            for (from, to) in
                sources.iter().flat_map(|from| targets.iter().map(move |to| (from, to)))
            {
                if dead.contains(&from) || dead.contains(&to) {
                    continue;
                }
                let request =
                    Request { id: self.rng.next_u64(), to: None, ask: Ask::Reach(to.clone()) };
                let reply = self.transport.ask(from, request).await;
                let is_silent = matches!(reply, Err(NoReply::Silence(_)));
                match self.accept(from, reply).map(|it| it.answer) {
                    Ok(Answer::Reached(Err(why))) => {
                        return Err(format!("{from} can't reach {to}: {why}"));
                    }
                    Ok(Answer::Reached(Ok(()))) => {}
                    Ok(_) => return Err(format!("{from} can't say whether it reaches {to}")),
                    Err(_)
                        if old.contains(from) && 2 * (dead.len() + 1) < old.len() && is_silent =>
                    {
                        dead.push(from);
                    }
                    Err(why) => return Err(why),
                }
            }
        }
        Ok(())
    }

    /// Checks that a cluster still has these servers. A plan keeps its addresses for good.
    pub(super) async fn check_addresses(&mut self, servers: &[String]) -> Result<(), String> {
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

/// Checks that a cluster can join a store. Returns its name if it has one there already.
pub(super) fn check_newcomer(new: &Survey, plan: Option<&Plan>) -> Result<Option<GroupId>, String> {
    let name = new.servers.join(",");
    let Some(own) = &new.membership else {
        let at_address = plan.and_then(|plan| {
            plan.groups.iter().find(|it| it.servers.iter().any(|it| new.servers.contains(it)))
        });
        if let Some(Group { number, .. }) = at_address {
            return Err(format!(
                "group {number} was at {name}, and these servers know no group. If they still load their data, try again \
                 later. If they are a new cluster, stop them, run 'kvraft leave {number} --lost', and start them again"
            ));
        }
        return match new.keys {
            0 => Ok(None),
            keys => Err(format!(
                "{name} has {keys} keys, but only an empty cluster can join. Check which is the new one"
            )),
        };
    };
    let Some(plan) = plan.filter(|plan| plan.store == own.plan().store) else {
        return Err(format!(
            "{name} belongs to another store, or was restored from another backup"
        ));
    };
    let has_slots = own.slots().runs().any(|(_, it)| it.place.phase.is_some());
    match plan.groups.iter().find(|it| it.id == own.me()) {
        Some(group) if group.standing != Standing::Lost => Ok(Some(own.me())),
        Some(group) => Err(format!("group {} was given up: wait until it has left", group.number)),
        None if has_slots => Err(format!(
            "{name} isn't in the store, but still has slots. If it has just left, try again. Otherwise, the store has gone \
             on without these keys: keep its folders if you need them, and let a new cluster join"
        )),
        // It may know higher numbers than the heir of a lost group's slots, and would become a second heir.
        None if plan.living().count() < plan.groups.len() => Err(format!(
            "{name} can join again when the slots of the lost group are served: try again"
        )),
        None => Ok(Some(own.me())),
    }
}

/// Checks that a plan has no other addresses for a group. A backup can be restored twice, and both copies would serve its slots.
pub(super) fn check_no_copy(group: &Survey, plan: &Plan) -> Result<(), String> {
    let me = group.membership.as_ref().map(Membership::me);
    match plan.groups.iter().find(|it| Some(it.id) == me) {
        Some(Group { servers, number, .. }) if !servers.is_empty() && *servers != group.servers => {
            Err(format!(
                "{} is a copy of group {number}, which is at {}. Restore all groups, and let them join each other",
                group.servers.join(","),
                servers.join(",")
            ))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Reply;
    use kvraft::store::Response;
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
        assert!(matches!(result, Poll::Ready(Err(why)) if why.contains("a,b have changed to a,c")));
    }
}
