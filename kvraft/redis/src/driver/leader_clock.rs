//! Lets a follower use the leader's time of day.
//!
//! `TIME`, scripts and stream ids read the leader's clock. But the client's server turns a time of
//! day into a TTL, and must use the same clock. Otherwise:
//!
//! 1. A follower's clock is 20 s ahead of the leader's.
//! 2. Its client asks for `TIME`, and sets a lock that expires 10 s after that.
//! 3. The follower finds that this time is over, and the lock is gone at once.
//!
//! So a follower asks each new leader for its time, and repeats that. Until a client can have seen
//! the leader's clock, it doesn't ask, because an older leader may not understand the question.

use crate::shared::{ClockOffset, Shared};
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use kvraft_rsm::{Finished, Outcome};
use kvraft_store::internal::calls::{Call, LEVEL, Mode};
use kvraft_store::{Command, Response, Store};
use labrpc::{Instant, NodeId};
use std::time::Duration;

/// How often a follower asks the same leader. Either clock may be set at any time.
const INTERVAL: Duration = Duration::from_secs(5);

/// Clocks that differ by less count as equal, so that synchronised clocks need no correction.
const TOLERANCE: Duration = Duration::from_millis(10);

/// A question that the leader hasn't answered yet.
struct Question {
    session: usize,
    began: Instant,
}

#[derive(Default)]
pub struct LeaderClock {
    /// The leader that was asked last, and when.
    asked: Option<(NodeId, Instant)>,
    question: Option<Question>,
}

impl LeaderClock {
    #[inline]
    pub fn is_asking(&self) -> bool {
        self.question.is_some()
    }

    /// Asks the leader for its time, if that is due.
    #[inline]
    pub fn maybe_ask(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        shared: &Shared,
    ) {
        let Some(leader) = server.leader() else { return };
        if leader == cx.me {
            self.asked = None;
            return shared.clock_offset.set(ClockOffset::None);
        }
        let is_needed = shared.is_time_asked.get() || server.server().disk_level() >= LEVEL;
        let is_known = self.asked.is_some_and(|(of, at)| of == leader && cx.now < at + INTERVAL);
        if !is_needed || is_known || self.is_asking() || !cfg!(feature = "types") {
            return;
        }
        let session = server.open();
        let words = vec!["time".into()];
        let call = Call { words, mode: Mode::Read, is_resp3: false, has_script: false };
        server.start(cx, session, Command::Call(call));
        self.asked = Some((leader, cx.now));
        self.question = Some(Question { session, began: cx.now });
    }

    /// Takes the leader's answer. Returns any other result.
    pub fn on_finished(
        &mut self,
        server: &mut Server<Store>,
        now: Instant,
        shared: &Shared,
        finished: Finished<Response>,
    ) -> Option<Finished<Response>> {
        let (session, result) = &finished;
        let Some(question) = self.question.take_if(|it| it.session == *session) else {
            return Some(finished);
        };
        server.close(question.session);
        if let Ok(Outcome::Done(Response::Value(Some(reply)))) = result
            && let Some(leader_time) = parse_time(reply)
        {
            // The leader has read its clock at some time during the round trip. Change the offset
            // only as far as the answer proves it wrong.
            let error = now.since(question.began) + TOLERANCE;
            let is_possible = |own: Duration| own.abs_diff(leader_time) <= error;
            let own = shared.own_time_of_day();
            if !is_possible(shared.time_of_day()) {
                let offset = ClockOffset::between(own, leader_time);
                shared.clock_offset.set(if is_possible(own) { ClockOffset::None } else { offset });
            }
        }
        None
    }
}

/// Reads the reply to `TIME`: an array with the seconds and the microseconds.
fn parse_time(reply: &[u8]) -> Option<Duration> {
    let lines: Vec<&str> = str::from_utf8(reply).ok()?.lines().collect();
    let ["*2", _, seconds, _, micros] = lines[..] else { return None };
    let seconds = Duration::from_secs(seconds.parse().ok()?);
    seconds.checked_add(Duration::from_micros(micros.parse().ok()?))
}
