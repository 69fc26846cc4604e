//! Gives up groups that are gone for good.
//!
//! If such a group still ran, two groups would serve its slots. Silence alone proves little,
//! because a firewall or a restart looks the same. So all of this must hold:
//!
//! 1. This program gets no answer from a majority of the group, and no server refuses it.
//! 2. Every other group has a majority, and the latest plan.
//! 3. A majority of the servers of every other group gets no answer from the group either.

use super::plans::{find_living, without};
use super::{ATTEMPTS, Admin, Error, ErrorKind, NoReply, Transport};
use crate::group::{Group, Plan, Standing};
use crate::sharding::{Answer, Ask, Reply, Request};

impl<T: Transport> Admin<T> {
    /// Declares that some groups are gone for good. The others serve their slots again, without the
    /// keys that only the lost groups had. If all others are leaving, they stay.
    pub async fn give_up(&mut self, servers: &[String], numbers: &[u32]) -> Result<Plan, Error> {
        let previous = self.expect_groups(servers).await?.plan;
        let lost = find_living(&previous, numbers)?;
        if lost.is_empty() {
            return Ok(previous);
        }
        for group in &lost {
            self.check_no_majority(group, &previous).await?;
            self.check_servers_are_down(group, &previous).await?;
        }
        let others: Vec<_> = previous.living().filter(|it| !lost.contains(it)).collect();
        // A group that is down may have a later plan, or slots from a lost group.
        for other in &others {
            if let Err(why) = self.tell(other, &previous).await {
                let group = other.number;
                let message = format!(
                    "group {group} doesn't answer: {why}. Nothing has changed. Start it, or if it \
                     is gone for good too, name all lost groups"
                );
                let lost = lost.iter().map(|it| it.number).collect();
                return Err(Error::new(ErrorKind::GroupDown { group, lost }, message));
            }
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
        // A lost group may have made plans that no other has seen. A new era is later than those.
        plan.version = previous.next_era();
        self.change(&previous, plan).await
    }

    /// Checks that a group has addresses, and commits nothing there.
    async fn check_no_majority(&mut self, group: &Group, plan: &Plan) -> Result<(), Error> {
        let number = group.number;
        if group.servers.is_empty() {
            return Err(Error::from(format!(
                "the addresses of group {number} aren't known, so it may still run. Restore it, \
                 and let it join again"
            )));
        }
        if self.tell(group, plan).await.is_ok() {
            let message = format!("group {number} has a majority, so it isn't lost");
            return Err(Error::new(ErrorKind::HasMajority, message));
        }
        Ok(())
    }

    /// Checks that at most half of a group's servers run. More could still elect a leader.
    async fn check_servers_are_down(&mut self, group: &Group, plan: &Plan) -> Result<(), String> {
        let number = group.number;
        let mut running = 0;
        for server in &group.servers {
            let request = Request { id: self.rng.next_u64(), to: None, ask: Ask::Survey };
            match self.transport.ask(server, request).await {
                Ok(Reply { answer: Answer::Survey(survey), .. }) => {
                    let may_be_of_group = match survey.membership {
                        Some(it) => it.plan().store == plan.store && it.me() == group.id,
                        // A server that loads its data knows no group yet, even if it has a leader.
                        // It looks like a new cluster.
                        None => true,
                    };
                    running += usize::from(may_be_of_group);
                }
                Err(NoReply::Refusal(why)) => {
                    return Err(format!(
                        "group {number} may not be lost: {server} runs, and refuses this command: \
                         {why}. Correct that, or stop the server. If another service has the \
                         address now, block it in the firewall of this machine"
                    ));
                }
                Ok(_) | Err(NoReply::Silence(_)) => {}
            }
        }
        if 2 * running > group.servers.len() {
            return Err(format!(
                "group {number} isn't lost: {running} of its servers run. They may still load \
                 their data, or not reach each other. If they can't recover, or are a new cluster, \
                 stop them first"
            ));
        }
        Ok(())
    }

    /// Checks that another group gets no answer from a lost one either. A firewall may keep out
    /// only this program, or only one server, so all are asked, and a majority must answer.
    async fn probe(&mut self, other: &Group, lost: &Group, store: u64) -> Result<(), String> {
        let mut why = String::new();
        let mut unanswered = other.servers.clone();
        for _ in 0..ATTEMPTS {
            for server in std::mem::take(&mut unanswered) {
                let reply = self.ask(&server, Some((store, other.id)), Ask::Probe(lost.id)).await;
                match reply.map(|reply| reply.answer) {
                    Ok(Answer::Reached(Err(_))) => {}
                    Ok(_) => {
                        return Err(format!(
                            "group {} isn't lost: {server} reaches its majority, or a server at \
                             its addresses that may still load its data. If that one can't \
                             recover, or is new, stop it first",
                            lost.number
                        ));
                    }
                    Err(error) => {
                        why = error;
                        unanswered.push(server);
                    }
                }
            }
            if 2 * unanswered.len() < other.servers.len() {
                return Ok(());
            }
        }
        Err(format!(
            "group {} can't say whether it reaches group {}: {why}. Nothing has changed. Try again",
            other.number, lost.number
        ))
    }
}
