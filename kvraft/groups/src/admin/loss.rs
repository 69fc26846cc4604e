//! Gives up groups that are gone for good. If such a group still ran, two groups would serve its slots.

use super::{ATTEMPTS, Admin, NoReply, Transport, find_living, show_numbers, without};
use crate::{Answer, Ask, Reply, Request};
use kvraft::store::group::{Group, Plan, Standing};

impl<T: Transport> Admin<T> {
    /// Declares that some groups are gone for good. The others serve their slots again, without the keys that only they had.
    /// If all others are leaving, they stay.
    pub async fn give_up(&mut self, servers: &[String], numbers: &[u32]) -> Result<Plan, String> {
        let previous = self.store(servers).await?.plan;
        let lost = find_living(&previous, numbers)?;
        if lost.is_empty() {
            return Ok(previous);
        }
        for group in &lost {
            self.check_silence(group, &previous).await?;
        }
        let others: Vec<_> = previous.living().filter(|it| !lost.contains(it)).collect();
        // One that is down may have a later plan, or slots from a lost group.
        for other in &others {
            self.tell(other, &previous).await.map_err(|why| {
                format!(
                    "group {0} doesn't answer: {why}. Nothing has changed. Start it, or if it is gone for good too, name \
                     all lost groups, as in 'kvraft leave {1},{0} --lost'",
                    other.number,
                    show_numbers(lost.iter().copied(), ",")
                )
            })?;
        }
        for other in &others {
            for group in &lost {
                self.probe(other, group, previous.store).await?;
            }
        }
        // The slots need a group. No other one could join first, if a lost group keeps the plan.
        let mut rest = previous.clone();
        if others.iter().all(|it| it.standing != Standing::Stays) {
            for group in rest.groups.iter_mut().filter(|it| it.standing == Standing::Leaves) {
                group.standing = Standing::Stays;
            }
        }
        let mut plan = without(&rest, &lost, Standing::Lost)?;
        plan.version = previous.next_era();
        self.change(&previous, plan).await
    }

    /// Checks that this program can ask a group, and gets no sign of a majority.
    async fn check_silence(&mut self, group: &Group, plan: &Plan) -> Result<(), String> {
        let number = group.number;
        if group.servers.is_empty() {
            return Err(format!(
                "the addresses of group {number} aren't known, so it may still run. Restore it, and let it join again"
            ));
        }
        if self.tell(group, plan).await.is_ok() {
            return Err(format!(
                "group {number} has a majority, so it isn't lost. Without --lost, it gives its keys to the others"
            ));
        }
        let mut running = 0;
        for server in &group.servers {
            let request = Request { id: self.rng.next_u64(), to: None, ask: Ask::Survey };
            match self.transport.ask(server, request).await {
                Ok(Reply { answer: Answer::Survey(survey), .. }) => {
                    // A server that loads its data knows no group yet, even if it has a leader. It looks like a new cluster.
                    let me = survey.membership.map(|it| (it.plan().store, it.me()));
                    running += usize::from(me.is_none_or(|it| it == (plan.store, group.id)));
                }
                Err(NoReply::Refusal(why)) => {
                    return Err(format!(
                        "group {number} may not be lost: {server} runs, and refuses this command: {why}. Correct that, or stop \
                         the server. If another service has the address now, block it in the firewall of this machine"
                    ));
                }
                _ => {}
            }
        }
        if 2 * running > group.servers.len() {
            return Err(format!(
                "group {number} isn't lost: {running} of its servers run. They may still load their data, or not reach each \
                 other. If they can't recover, or are a new cluster, stop them first"
            ));
        }
        Ok(())
    }

    /// Checks that another group gets no answer from a lost one either. A firewall may keep out only this program, or
    /// only one server, so all are asked, and a majority must answer.
    async fn probe(&mut self, other: &Group, lost: &Group, store: u64) -> Result<(), String> {
        let (mut why, mut unasked) = (String::new(), other.servers.clone());
        for _ in 0..ATTEMPTS {
            for server in std::mem::take(&mut unasked) {
                let reply = self.ask(&server, Some((store, other.id)), Ask::Probe(lost.id)).await;
                match reply.map(|reply| reply.answer) {
                    Ok(Answer::Reached(Err(_))) => {}
                    Ok(_) => {
                        return Err(format!(
                            "group {} isn't lost: {server} reaches its majority, or a server at its addresses that may still \
                             load its data. If that one can't recover, or is new, stop it first",
                            lost.number
                        ));
                    }
                    Err(error) => {
                        why = error;
                        unasked.push(server);
                    }
                }
            }
            if 2 * unasked.len() < other.servers.len() {
                return Ok(());
            }
        }
        Err(format!(
            "group {} can't say whether it reaches group {}: {why}. Nothing has changed. Try again",
            other.number, lost.number
        ))
    }
}
