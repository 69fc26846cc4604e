//! What a waiter does with the result of a try.

use super::Waiters;
use super::waiter::{Race, State, Waiter};
use crate::answer::{Answer, describe};
use crate::draft::reply::is_null;
use crate::hub::operations::{Next, OperationKind, Operations, call};
use crate::mailbox::{Notifier, WaiterId};
use crate::repeated;
use crate::shared::Shared;
use kvraft::rsm::Outcome;
use kvraft_engine::NoAnswer;
use kvraft_host::resp::{ErrorReply, Writer};
use kvraft_store::Response;
use kvraft_store::calls::Mode;
use labrpc::Instant;

const STAYS: &str = "a waiter stays during its try";

impl Waiter {
    /// Returns whether the client gets null if the try with this outcome has found nothing.
    fn is_last_try(&self, outcome: &Outcome<Response>, now: Instant) -> bool {
        if self.once.is_some() {
            // The store refuses each attempt that finds nothing, except the last. That attempt
            // uses up the sequence number of `ONCE`.
            matches!(outcome, Outcome::Done(_))
        } else {
            self.deadline.is_some_and(|deadline| deadline <= now)
        }
    }

    /// Returns to the store what a try has popped for a client that has left. Closing one side of
    /// the connection counts as leaving. The element is lost if a join has just split its database,
    /// or if its group is given up.
    fn put_back(&self, reply: &[u8], deadlines: &[u8], operations: &mut Operations) {
        if self.may_put_back()
            && let Some(words) = self.wait.put_back(reply, deadlines)
        {
            let command = call(words, Mode::PutBack);
            operations.add(OperationKind::PutBack, Some(self.database), command, None);
        }
    }
}

/// Returns the deadlines that a try has asked for, and the response to its pop.
fn split_response(response: &Response) -> (&[u8], &Response) {
    let Response::All(both) = response else { return (&[], response) };
    match &both[..] {
        [Response::Value(Some(deadlines)), pop] => (deadlines, pop),
        _ => (&[], both.last().unwrap_or(response)),
    }
}

impl Waiters {
    /// Takes the leader's answer to a try.
    ///
    /// The other waiters of its keys look at the replica again. Otherwise:
    ///
    /// 1. A list gets an element. The first waiter tries, and the second leaves the element to it.
    /// 2. The try fails, or takes from another of its keys. So the list doesn't change.
    /// 3. The second waiter sleeps beside the element.
    pub(crate) fn on_outcome(
        &mut self,
        id: WaiterId,
        outcome: &Outcome<Response>,
        now: Instant,
        shared: &Shared,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        let waiter = self.all.get_mut(&id).expect(STAYS);
        let (deadlines, response) = split_response(outcome.reply());
        if !waiter.call.mode.is_read() {
            self.changed.extend(waiter.places().filter(|it| self.by_key.contains_key(it)));
        }
        if let Some(Race { queue, began }) = waiter.race.take() {
            match response {
                Response::Value(Some(reply)) if !is_null(reply) => {
                    self.shares.on_won(queue, now.since(began), now);
                }
                _ => self.shares.on_lost(&queue, now),
            }
        }
        // A subscriber in RESP3 can wait too, and may just have been disconnected.
        if waiter.client.as_ref().is_some_and(|client| client.borrow().is_closed) {
            waiter.client = None;
        }
        match response {
            Response::Value(Some(reply)) if waiter.client.is_none() => {
                waiter.put_back(reply, deadlines, operations);
                self.remove(id);
            }
            Response::Value(Some(reply)) if is_null(reply) => {
                if waiter.is_last_try(outcome, now) {
                    self.answer(id, notifier, Writer::null_array);
                } else {
                    // A replica that lags would still show the element, and cause try after try.
                    waiter.state = State::CatchingUp;
                    self.behind.push(id);
                }
            }
            // A refusal says that nothing was done, but the stray copy may yet take an element.
            _ if waiter.has_duplicate_in_flight && matches!(outcome, Outcome::Refused(_)) => {
                self.answer(id, notifier, |writer| writer.error(ErrorReply::UnknownOutcome.text()));
            }
            Response::Failed(failure) => {
                shared.select(Some(waiter.database));
                let error = describe(*failure, shared);
                shared.select(None);
                self.answer(id, notifier, |writer| writer.error(&error));
            }
            response if waiter.once.is_some() => {
                let words = waiter.call.words.clone();
                self.answer(id, notifier, |writer| {
                    let start = writer.output.len();
                    Answer::write_reply(response, writer);
                    repeated::translate(&words, writer, start);
                });
            }
            response => self.answer(id, notifier, |writer| Answer::write_reply(response, writer)),
        }
    }

    /// Notes that the gateway has hidden the refusal of a try, and returns whether to repeat it.
    ///
    /// With `ONCE`, the store refuses each empty try, so this happens without any fault:
    ///
    /// 1. The leader is slow to answer a try, and the gateway sends it a second time.
    /// 2. The leader refuses one copy. The other may still be done, so the gateway has no answer.
    /// 3. Without a repetition, the client would get `UNKNOWN outcome` instead of waiting.
    pub(crate) fn on_hidden_refusal(&mut self, id: WaiterId) -> bool {
        let waiter = self.all.get_mut(&id).expect(STAYS);
        waiter.has_duplicate_in_flight = true;
        waiter.once.is_some() && waiter.client.is_some()
    }

    /// Tells the client that its try has no result, and decides whether to repeat the try.
    pub(crate) fn on_no_answer(
        &mut self,
        id: WaiterId,
        why: NoAnswer,
        may_repeat: bool,
        notifier: &mut Notifier,
    ) -> Next {
        let error = match why {
            _ if self.all.get(&id).expect(STAYS).call.mode.is_read() => {
                ErrorReply::NoMajority.text()
            }
            NoAnswer::NoMajority => ErrorReply::UnknownOutcome.text(),
            NoAnswer::Superseded => ErrorReply::Superseded.text(),
            NoAnswer::Forgotten => ErrorReply::Forgotten.text(),
        };
        self.fail(id, error, may_repeat, notifier)
    }

    /// Answers the client with an error, and decides whether to repeat its try.
    ///
    /// A pop goes on without its client, so that its element can be put back. Otherwise:
    ///
    /// 1. A try is committed, but the leader dies before it answers.
    /// 2. The client gets an error. The element has left the list, and no client has it.
    pub(crate) fn fail(
        &mut self,
        id: WaiterId,
        error: &str,
        may_repeat: bool,
        notifier: &mut Notifier,
    ) -> Next {
        let waiter = self.all.get_mut(&id).expect(STAYS);
        if let Some(client) = waiter.client.take() {
            notifier.answer(&client, |writer| writer.error(error));
        }
        if may_repeat && waiter.may_put_back() {
            return Next::Repeat;
        }
        self.remove(id);
        // Other waiters may have left an element to this try.
        self.check_all();
        Next::End
    }
}
