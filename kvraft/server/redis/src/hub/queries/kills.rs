//! `CLIENT KILL USER` in a store with groups. They have no log in common, so the question goes to
//! each server as a [visit](crate::hub::visits).

use super::question::{ClientAction, Counts, Question};
use super::{MAX_RETURNED, Query, TIMEOUT};
use crate::hub::operations::Router;
use crate::hub::subscribers::Subscribers;
use crate::hub::visits::{self, Answer};
use crate::mailbox::{Blocker, Notifier, SharedMailbox};
use crate::shared::Shared;
use kvraft_engine::Envelope;
use kvraft_host::dispatch::Cx;
use kvraft_store::Store;
use labgob::Bytes;
use labrpc::Instant;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Kills {
    /// Each query has the number of servers that were asked, including this server.
    by_id: BTreeMap<u64, (Query, usize)>,
}

impl Kills {
    /// Kills the selected clients of this server, and blocks the asker until the others answer.
    pub(crate) fn add(
        &mut self,
        client: SharedMailbox,
        id: u64,
        question: Question,
        shared: &Shared,
    ) {
        client.borrow_mut().blocked_by = Some(Blocker::Query);
        let counts = question.answer(&Subscribers::default(), shared, MAX_RETURNED);
        self.by_id.insert(id, (Query { client, question, counts, answers: 1, deadline: None }, 1));
    }

    /// Kills the clients that another server has selected.
    pub(crate) fn answer(space: u8, payload: &[u8], shared: &Shared) -> Option<Answer> {
        let question = Question::decode(space, payload)?;
        let Question::Clients(mut selection, ClientAction::Kill) = question else { return None };
        // Each group has its own clock, and a client here may have the same id as the asker.
        selection.asked_at = shared.time_of_day();
        selection.skips_asker = false;
        let selected = shared.select_clients(&selection);
        shared.kill(&selected);
        Some(Answer::Killed(selected.len()))
    }

    /// Asks the other servers, and answers the clients whose queries are over.
    pub(crate) fn advance(
        &mut self,
        cx: &Cx<'_, Store>,
        router: &mut dyn Router,
        shared: &Shared,
        notifier: &mut Notifier,
    ) {
        while let Some((id, answer)) = router.next_answer() {
            if let Some((query, _)) = self.by_id.get_mut(&id)
                && let Ok(Answer::Killed(count)) = answer.open()
            {
                query.add_answer(Some(Counts::from([(Bytes::default(), count)])));
            }
        }
        self.by_id.retain(|id, (query, servers)| {
            if query.deadline.is_none() {
                query.deadline = Some(cx.now + TIMEOUT);
                let (space, payload) = query.question.encode();
                let question = visits::Question::Kill { space, payload };
                *servers += router.visit_all(cx, *id, Envelope::new(Envelope::VISIT, &question));
            }
            if !query.is_over(cx.now, *servers) {
                return true;
            }
            notifier.answer(&query.client, |writer| {
                query.finish(*servers, shared, writer);
            });
            false
        });
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.by_id.values().filter_map(|(query, _)| query.deadline).min()
    }
}
