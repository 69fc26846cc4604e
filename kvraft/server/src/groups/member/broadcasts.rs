//! Questions for all servers of a store.
//!
//! A question is repeated if its link fails. Otherwise:
//!
//! 1. An operator removes a leaked password, and sends `CLIENT KILL USER`.
//! 2. The users have changed, so a server closes an idle link when the question arrives on it.

use crate::groups::outgoing::{Outgoing, PAUSE};
use kvraft_engine::Envelope;
use kvraft_store::sharding::{Answer, Reply, Request};
use labrpc::Instant;
use std::time::Duration;

/// For how long a question is repeated.
const MAX_AGE: Duration = Duration::from_secs(5);

struct Unanswered {
    address: String,
    request: Request,
    /// `None` while the request is under way.
    send_at: Option<Instant>,
    until: Instant,
}

#[derive(Default)]
pub(crate) struct Broadcasts {
    unanswered: Vec<Unanswered>,
    /// Each answer follows the id of its question.
    pub answers: Vec<(u64, Envelope)>,
}

impl Broadcasts {
    pub(crate) fn add(&mut self, now: Instant, address: String, request: Request) {
        let until = now + MAX_AGE;
        self.unanswered.push(Unanswered { address, request, send_at: Some(now), until });
    }

    /// Takes the reply to a question. Returns false for any other reply.
    pub(crate) fn on_reply(&mut self, now: Instant, from: &str, reply: &Reply) -> bool {
        let is_asked = |it: &Unanswered| it.request.id == reply.id && it.address == from;
        let Some(at) = self.unanswered.iter().position(is_asked) else { return false };
        // The server is overloaded, or still loads its data. It may have clients nevertheless.
        if matches!(reply.answer, Answer::None(_) | Answer::NoGroup) {
            self.unanswered[at].send_at = Some(now + PAUSE);
            return true;
        }
        self.unanswered.swap_remove(at);
        if let Answer::Done(response) = &reply.answer {
            self.answers.extend(Envelope::try_from(response).ok().map(|answer| (reply.id, answer)));
        }
        true
    }

    pub(crate) fn on_failed_link(&mut self, now: Instant, address: &str) {
        for question in self.unanswered.iter_mut().filter(|it| it.address == address) {
            question.send_at.get_or_insert(now + PAUSE);
        }
    }

    /// Sends the questions that are due, and forgets old questions.
    #[inline]
    pub(crate) fn advance(&mut self, now: Instant, outgoing: &mut Outgoing) {
        self.unanswered.retain_mut(|it| {
            if it.send_at.take_if(|at| *at <= now).is_some() {
                outgoing.add(now, it.address.clone(), &it.request);
            }
            now < it.until
        });
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.unanswered.iter().filter_map(|it| it.send_at).min()
    }
}

#[test]
fn a_server_that_cannot_answer_yet_is_asked_again() {
    let (mut broadcasts, now) = (Broadcasts::default(), Instant::ZERO);
    broadcasts.add(
        now,
        "a:1".into(),
        Request { id: 7, to: None, ask: kvraft_store::sharding::Ask::Survey },
    );
    let reply = Reply { id: 7, writes: 0, leader: None, answer: Answer::NoGroup };
    assert!(broadcasts.on_reply(now, "a:1", &reply));
    assert_eq!(broadcasts.next_wakeup(), Some(now + PAUSE));
}
