//! The whole system: the possible events, their results, and the properties that must hold.

use super::bounds::{Bounds, Limit, Rule};
use super::client::{Attempt, Clerk, Pending, Refusal};
use super::group::{Answer, Group, Pin, Request, Route};
use crate::groups::bounds::{MOST_EVENTS, MOST_GROUPS};
use crate::groups::search::{self, Model};
use crate::groups::state::name;
use harness::{Outcome, ensure};

/// The network is the sorted list of all requests that servers have ever passed on.
pub(crate) type State = search::State<Groups, Vec<Request>, Clerk>;

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Groups {
    all: [Group; MOST_GROUPS],
    /// Whether the first group is still a lone cluster.
    is_alone: bool,
    /// The slot's highest number.
    moves: u8,
    /// The slot's owner under each number.
    owners: [u8; MOST_EVENTS as usize + 1],
    /// The sender's count, while the slot is on its way.
    transfer: Option<u8>,
    /// The group that is switched off.
    gone: Option<u8>,
    /// A group, and the state of a server that still believes that it leads this group.
    old_leader: Option<(u8, Group)>,
    /// How often other clients have written.
    others: u8,
    /// A bit for each write that any group has done.
    done: u8,
}

#[derive(Clone, Copy)]
pub(crate) enum Event {
    Join,
    Give {
        to: u8,
    },
    Install {
        count: u8,
    },
    Leave(u8),
    OthersWrite(u8),
    Depose(u8),
    /// The clerk sends a copy. Its server passes the copy on under a route, or refuses it.
    Send {
        attempt: Attempt,
        route: Option<Route>,
        refusal: Option<Refusal>,
    },
    Apply {
        group: u8,
        request: Request,
    },
    AnswerEarly {
        group: u8,
        request: Request,
        answer: Answer,
        is_deposed: bool,
    },
    Hear(usize),
    DropAttempt,
    EndCall,
    Resume(Attempt),
}

/// Returns the state in which the first group has the slot, and the first write begins.
pub(crate) fn first(bounds: Bounds) -> State {
    let mut state = State::default();
    state.groups.all[0].is_serving = true;
    state.groups.is_alone = bounds.first_join;
    state.client.write = 1;
    state
}

impl Model<Bounds> for State {
    type Event = Event;

    fn events(&self, bounds: Bounds) -> Vec<Event> {
        let mut events = self.groups.events(bounds);
        for &request in &self.network {
            self.groups.add_arrivals(bounds, request, &mut events);
        }
        let clerk = &self.client;
        if clerk.write > bounds.writes {
            return events;
        }
        for (index, copy) in clerk.pending.iter().enumerate() {
            if copy.refusal.is_some() {
                events.push(Event::Hear(index));
            }
        }
        let may_send = clerk.copies < bounds.copies;
        if may_send {
            for attempt in self.next_attempts(bounds) {
                self.groups.add_sends(bounds, attempt, &mut events);
            }
        }
        // Ending a call matters only for the next write, or if the caller hears "nothing was done".
        let has_next = may_send && clerk.write < bounds.writes;
        if clerk.copies > 0 && (has_next || clerk.open_attempt().is_none()) {
            events.push(Event::EndCall);
        }
        if let Some(attempt) = clerk.open_attempt() {
            if !bounds.has(Rule::KeepPin) {
                events.push(Event::DropAttempt);
            }
            if !bounds.has(Rule::ResumeCopies) {
                events.push(Event::Resume(Attempt { open: 0, ..attempt }));
            }
            events.extend(clerk.suspended.map(Event::Resume));
        }
        events
    }

    fn after(&self, bounds: Bounds, event: Event) -> Outcome<Self> {
        let mut next = self.clone();
        let Self { groups, network, client: clerk } = &mut next;
        let owner = groups.pin(groups.moves);
        match event {
            Event::Join => groups.is_alone = false,
            Event::Give { to } => {
                groups.get_mut(owner.group).give();
                groups.transfer = Some(groups.get(owner.group).count);
                groups.moves += 1;
                groups.owners[usize::from(groups.moves)] = to;
            }
            Event::Install { count } => {
                groups.transfer = None;
                groups.get_mut(owner.group).install(owner.number, count);
            }
            Event::Leave(group) => groups.gone = Some(group),
            Event::OthersWrite(group) => {
                groups.others += 1;
                groups.get_mut(group).serve_others();
            }
            Event::Depose(group) => groups.old_leader = Some((group, groups.get(group))),
            Event::Send { attempt, route, refusal } => {
                let request = attempt.request(route.unwrap_or(attempt.route()));
                clerk.send(attempt, Pending { request, refusal });
                if route.is_some()
                    && let Err(index) = network.binary_search(&request)
                {
                    network.insert(index, request);
                }
            }
            Event::Apply { group, request } => match groups.get_mut(group).apply(bounds, request) {
                Some(answer) => next.on_answer(bounds, group, request, answer)?,
                None => groups.on_done(request.write)?,
            },
            Event::AnswerEarly { group, request, answer, .. } => {
                next.on_answer(bounds, group, request, answer)?;
            }
            Event::Hear(index) => clerk.hear(bounds, index),
            Event::DropAttempt => clerk.end_attempt(bounds),
            Event::EndCall => clerk.end_call(bounds),
            Event::Resume(attempt) => clerk.resume(attempt),
        }
        let wrong = next.groups.done & next.client.denied;
        ensure!(
            wrong == 0,
            "true refusal",
            "write {} is done, but its caller hears that nothing was done",
            wrong.trailing_zeros()
        );
        Ok(next)
    }

    fn describe(&self, bounds: Bounds, event: Event) -> String {
        let Self { groups, client: clerk, .. } = self;
        let owner = name(groups.pin(groups.moves).group);
        match event {
            Event::Join => "the lone cluster becomes group A".into(),
            Event::Give { to } => format!("{owner} gives the slot to {}", name(to)),
            Event::Install { count } => {
                format!("{owner} gets the slot with number {} and count {count}", groups.moves)
            }
            Event::Leave(group) => format!("{} is switched off", name(group)),
            Event::OthersWrite(group) => {
                format!("others write at {}, which forgets the session", name(group))
            }
            Event::Depose(group) => {
                format!("{} has a new leader, and the old one doesn't notice", name(group))
            }
            Event::Send { attempt, route, refusal } => {
                let mut parts =
                    vec![format!("the clerk sends {}", attempt.request(attempt.route()))];
                if let Some(route) = route
                    && route != attempt.route()
                {
                    parts.push(format!("it goes on {route}"));
                }
                if let Some(refusal) = refusal {
                    parts.push(format!("its server sends {refusal}"));
                }
                parts.join("; ")
            }
            Event::Apply { group, request } => match groups.get(group).apply(bounds, request) {
                Some(answer) => format!("{} answers {request} with {answer:?}", name(group)),
                None => format!("{} does {request}", name(group)),
            },
            Event::AnswerEarly { group, request, answer, is_deposed } => {
                let leader = if is_deposed { "old leader" } else { "leader" };
                format!("the {leader} of {} answers {request} with {answer:?}", name(group))
            }
            Event::Hear(index) => {
                let Pending { request, refusal } = clerk.pending[index];
                format!("the clerk gets {} for {request}", refusal.expect("it is on its way"))
            }
            Event::DropAttempt => "the clerk stops waiting, and drops its pin".into(),
            Event::EndCall => format!("the call of write {} ends", clerk.write),
            Event::Resume(attempt) => format!("the caller resumes write {}", attempt.write),
        }
    }
}

impl State {
    /// Returns the attempts to which the next copy can belong.
    fn next_attempts(&self, bounds: Bounds) -> Vec<Attempt> {
        let Self { groups, client: clerk, .. } = self;
        let highest = groups.all.iter().map(|it| it.count).fold(0, u8::max);
        let mut attempts = Vec::new();
        let Some(attempt) = clerk.open_attempt() else {
            let skips_pin = groups.is_alone && !bounds.has(Rule::PinBeforeJoin);
            for since in clerk.count..=highest {
                for number in clerk.number..=groups.moves {
                    attempts.push(clerk.fresh_attempt(since, Some(groups.pin(number))));
                }
                if skips_pin {
                    attempts.push(clerk.fresh_attempt(since, None));
                }
            }
            return attempts;
        };
        attempts.push(attempt);
        if !bounds.has(Rule::KeepCount) {
            attempts.push(Attempt { since: highest, ..attempt });
        }
        if attempt.pin.is_some_and(|pin| groups.gone == Some(pin.group)) {
            let is_excused = !clerk.pending.is_empty();
            attempts.push(Attempt { pin: None, is_excused, ..attempt });
        }
        attempts
    }

    /// Checks a group's answer, or sends it to the clerk if it is a refusal.
    fn on_answer(
        &mut self,
        bounds: Bounds,
        group: u8,
        request: Request,
        answer: Answer,
    ) -> Outcome {
        let Self { groups, client: clerk, .. } = self;
        let write = request.write;
        match answer {
            Answer::Done => {
                let is_done = groups.done >> write & 1 == 1;
                ensure!(is_done, "exactly once", "write {write} is answered, but not done");
            }
            Answer::Moved => clerk.post(request, Refusal::Reroute),
            Answer::NeedsRoute => clerk.post(request, Refusal::OfCopy),
            Answer::NotYet => {
                if !bounds.has(Rule::RerouteHigher) {
                    clerk.post(request, Refusal::Reroute);
                } else if !bounds.has(Rule::FinalRefusal) {
                    clerk.post(request, Refusal::OfCopy);
                }
            }
            Answer::Superseded | Answer::Forgotten | Answer::OldSession => {
                let Some(attempt) = clerk.attempt_of(request) else { return Ok(()) };
                let has_reason = match answer {
                    Answer::Forgotten => groups.get(group).dropped > request.since,
                    Answer::OldSession => attempt.is_excused,
                    _ => false,
                };
                ensure!(
                    has_reason || bounds.unknown == Limit::Always,
                    "known outcome",
                    "write {write} ends as unknown, outside the limit"
                );
            }
        }
        Ok(())
    }
}

impl Groups {
    fn get(&self, group: u8) -> Group {
        self.all[usize::from(group)]
    }

    fn get_mut(&mut self, group: u8) -> &mut Group {
        &mut self.all[usize::from(group)]
    }

    fn pin(&self, number: u8) -> Pin {
        Pin { number, group: self.owners[usize::from(number)] }
    }

    fn running(&self, bounds: Bounds) -> impl Iterator<Item = u8> {
        let groups = if self.is_alone { 1 } else { bounds.groups };
        (0..groups).filter(|it| self.gone != Some(*it))
    }

    /// Returns the events in which the clerk has no part.
    fn events(&self, bounds: Bounds) -> Vec<Event> {
        let mut events = Vec::new();
        if self.is_alone {
            events.push(Event::Join);
        }
        if let Some(count) = self.transfer {
            events.push(Event::Install { count });
        }
        for group in self.running(bounds) {
            if self.transfer.is_none() && !self.get(group).is_serving {
                if self.moves < bounds.moves {
                    events.push(Event::Give { to: group });
                }
                if bounds.leave && self.gone.is_none() {
                    events.push(Event::Leave(group));
                }
            }
            if self.others < bounds.others {
                events.push(Event::OthersWrite(group));
            }
            if bounds.old_leader && self.old_leader.is_none() {
                events.push(Event::Depose(group));
            }
        }
        events
    }

    /// Adds all that a server can do with a new copy.
    fn add_sends(&self, bounds: Bounds, attempt: Attempt, events: &mut Vec<Event>) {
        let mut add = |route, refusal| events.push(Event::Send { attempt, route, refusal });
        add(None, Some(Refusal::OfCopy));
        // A copy from before the first join can reach its server after the join.
        add(Some(attempt.route()), None);
        if bounds.first_join && attempt.pin.is_none_or(|it| it.number == 0) {
            add(Some(Route::Unrouted), None);
        }
        if !bounds.has(Rule::OneDelivery) {
            add(Some(attempt.route()), Some(Refusal::OfCopy));
        }
        if attempt.pin.is_some_and(|it| it.number < self.moves) {
            if !bounds.has(Rule::OwnRefusal) {
                add(None, Some(Refusal::Reroute));
            }
            if !bounds.has(Rule::ForwardUnchanged) {
                add(Some(Route::Pinned(self.pin(self.moves))), None);
            }
        }
    }

    /// Adds all ways in which a request can reach a group.
    fn add_arrivals(&self, bounds: Bounds, request: Request, events: &mut Vec<Event>) {
        for group in self.running(bounds) {
            let state = self.get(group);
            let arrives = match request.route {
                Route::Unrouted if group > 0 => false,
                // Counts only grow, so this covers an earlier check by the clerk or by the server.
                Route::Unrouted => request.since <= state.count || !bounds.has(Rule::UnroutedCount),
                _ if self.is_alone => false,
                Route::Pinned(pin) => pin.group == group,
                Route::Once => true,
            };
            if !arrives {
                continue;
            }
            if let Some((of, old)) = self.old_leader
                && of == group
                && let Some(answer) = old.early_answer(bounds, request)
            {
                events.push(Event::AnswerEarly { group, request, answer, is_deposed: true });
            }
            if let Some(answer) = state.early_answer(bounds, request) {
                events.push(Event::AnswerEarly { group, request, answer, is_deposed: false });
            }
            // The leader may have accepted the request before the slot moved.
            events.push(Event::Apply { group, request });
        }
    }

    fn on_done(&mut self, write: u8) -> Outcome {
        let later = self.done >> write;
        ensure!(later & 1 == 0, "exactly once", "write {write} is done twice");
        ensure!(later == 0, "order of writes", "write {write} is done after a later one");
        self.done |= 1 << write;
        Ok(())
    }
}
