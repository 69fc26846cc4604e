//! The whole system: the possible events, their results, and the properties that must hold.

use super::bounds::{Bounds, MOST_GROUPS, MOST_SLOTS, Rule};
use super::client::Client;
use super::group::{Answer, Group, Request, Transfer};
use super::search::{self, Model};
use harness::{Outcome, ensure};
use kvraft_store::handover::{Install, Phase};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) type State = search::State<Groups, Network, Client>;

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Groups {
    all: [Group; MOST_GROUPS],
    /// A group, and the state of a server that still believes that it leads this group.
    old_leader: Option<(u8, Group)>,
    /// How often other clients have written.
    others: u8,
    /// For each slot, a bit for each write that any group has done.
    done: [u8; MOST_SLOTS],
}

/// Everything that was ever sent. It can arrive at any time, several times or never.
///
/// An answer to the gateway arrives at once or never. A late one would make no difference, because the gateway can wait for
/// any time before it sends its next request.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Network {
    requests: BTreeSet<Request>,
    /// Each transfer, and whether its receiver has confirmed it.
    transfers: BTreeMap<Transfer, bool>,
}

#[derive(Clone, Copy)]
pub(crate) enum Event {
    Give { slot: u8, from: u8, to: u8 },
    Install(Transfer),
    Drop(Transfer),
    OthersWrite(u8),
    Depose(u8),
    HearCount(u8),
    HearRoute { slot: u8, from: u8 },
    Begin { slots: u8 },
    Send(Request),
    TimeOut,
    Apply { request: Request, is_heard: bool },
    OldLeaderAnswers(Request, Answer),
}

impl State {
    /// Returns the state in which the first group has all slots.
    pub(crate) fn first() -> Self {
        let mut state = Self::default();
        for slot in &mut state.groups.all[0].slots {
            slot.place.phase = Some(Phase::Serving);
        }
        state
    }

    fn group(&self, group: u8) -> &Group {
        &self.groups.all[usize::from(group)]
    }
}

impl Model<Bounds> for State {
    type Event = Event;

    fn events(&self, bounds: Bounds) -> Vec<Event> {
        let Self { groups, network, client } = self;
        let mut events = Vec::new();
        for from in 0..bounds.groups {
            for (slot, it) in (0..bounds.slots).zip(self.group(from).slots) {
                events.extend((!bounds.once).then_some(Event::HearRoute { slot, from }));
                if it.is_served() && network.transfers.len() < bounds.moves.into() {
                    let others = (0..bounds.groups).filter(|to| *to != from);
                    events.extend(others.map(|to| Event::Give { slot, from, to }));
                }
            }
            events.push(Event::HearCount(from));
            events.extend((groups.others < bounds.others).then_some(Event::OthersWrite(from)));
            events.extend(
                (bounds.old_leader && groups.old_leader.is_none()).then_some(Event::Depose(from)),
            );
        }
        for (&transfer, &is_confirmed) in &network.transfers {
            events.push(Event::Install(transfer));
            events.extend(
                (is_confirmed || !bounds.has(Rule::DropConfirmed)).then_some(Event::Drop(transfer)),
            );
        }
        if client.writes < bounds.writes {
            events.extend((1..1 << bounds.slots).map(|slots| Event::Begin { slots }));
        }
        events.extend(client.next_request().map(Event::Send));
        for &request in &network.requests {
            events.push(Event::Apply { request, is_heard: false });
        }
        // What a client with a session of its own sends doesn't depend on answers.
        if let Some(request) = client.waits_for.filter(|_| !bounds.once) {
            events.push(Event::Apply { request, is_heard: true });
            events.extend((!bounds.has(Rule::AwaitRefusal)).then_some(Event::TimeOut));
            let old_leader = groups.old_leader.filter(|(group, _)| *group == request.to);
            let answer = old_leader.and_then(|(_, state)| state.known_answer(bounds, request));
            events.extend(answer.map(|answer| Event::OldLeaderAnswers(request, answer)));
        }
        events
    }

    fn after(&self, bounds: Bounds, event: Event) -> Outcome<Self> {
        let Self { mut groups, mut network, mut client } = self.clone();
        match event {
            Event::Give { slot, from, to } => {
                network.transfers.insert(groups.get(from).give(slot, from, to), false);
            }
            Event::Install(transfer) => {
                let install = groups.get(transfer.to).install(bounds, transfer);
                ensure!(
                    install != Install::Invalid,
                    "no message refused",
                    "{} refuses a slot",
                    name(transfer.to)
                );
                network.transfers.insert(transfer, true);
            }
            Event::Drop(transfer) => groups.get(transfer.from).drop_slot(transfer),
            Event::OthersWrite(group) => {
                groups.others += 1;
                groups.get(group).serve_others();
            }
            Event::Depose(group) => groups.old_leader = Some((group, *self.group(group))),
            Event::HearCount(group) => client.hear_count(bounds, self.group(group).count),
            Event::HearRoute { slot, from } => client.hear_route(self.group(from), slot.into()),
            Event::Begin { slots } => client.begin(slots),
            Event::Send(request) => {
                client.on_sent(request);
                let receivers = (0..bounds.groups).filter(|to| bounds.once || *to == request.to);
                for to in receivers {
                    network.requests.insert(Request { to, ..request });
                }
            }
            Event::TimeOut => client.on_answer(Answer::Moved),
            Event::Apply { request, is_heard } => {
                let answer = groups.apply(bounds, request)?;
                groups.check_answer(bounds, request, answer)?;
                if is_heard {
                    client.on_answer(answer);
                }
            }
            Event::OldLeaderAnswers(request, answer) => {
                groups.check_answer(bounds, request, answer)?;
                client.on_answer(answer);
            }
        }
        groups.check_slots()?;
        Ok(Self { groups, network, client })
    }

    fn describe(&self, bounds: Bounds, event: Event) -> String {
        match event {
            Event::Give { slot, from, to } => {
                format!("{} gives slot {slot} to {}", name(from), name(to))
            }
            Event::Install(it) => {
                format!("{} gets slot {} with number {}", name(it.to), it.slot, it.number)
            }
            Event::Drop(it) => {
                format!("{} drops slot {} with number {}", name(it.from), it.slot, it.number)
            }
            Event::OthersWrite(group) => {
                format!("others write at {}, which forgets the session", name(group))
            }
            Event::Depose(group) => {
                format!("{} has a new leader, and the old one doesn't notice", name(group))
            }
            Event::HearCount(group) => format!("the gateway hears the count of {}", name(group)),
            Event::HearRoute { slot, from } => {
                format!("the gateway hears from {} where slot {slot} is", name(from))
            }
            Event::Begin { .. } => format!("the client begins write {}", self.client.writes + 1),
            Event::Send(request @ Request { to, seq, since, .. }) => {
                let slot = |(slot, number)| {
                    if bounds.once {
                        format!("slot {slot}")
                    } else {
                        format!("slot {slot} with number {number}")
                    }
                };
                let slots = request.slots().map(slot).collect::<Vec<_>>().join(" and ");
                let to = if bounds.once { "any group".into() } else { name(to).to_string() };
                format!("request {seq} goes to {to}: {slots}, count {since}")
            }
            Event::TimeOut => "the gateway stops waiting".into(),
            Event::Apply { request, is_heard } => {
                let (group, seq) = (name(request.to), request.seq);
                let heard = if is_heard { ", and the gateway hears that" } else { "" };
                match self.group(request.to).known_answer(bounds, request) {
                    None => format!("{group} does request {seq}{heard}"),
                    Some(answer) => format!("{group} answers request {seq} with {answer:?}{heard}"),
                }
            }
            Event::OldLeaderAnswers(request, answer) => {
                format!("the old leader answers request {} with {answer:?}", request.seq)
            }
        }
    }
}

impl Groups {
    fn get(&mut self, group: u8) -> &mut Group {
        &mut self.all[usize::from(group)]
    }

    fn apply(&mut self, bounds: Bounds, request: Request) -> Outcome<Answer> {
        if let Some(answer) = self.get(request.to).known_answer(bounds, request) {
            return Ok(answer);
        }
        let write = request.write;
        for (slot, _) in request.slots() {
            let later = self.done[slot] >> write;
            ensure!(later & 1 == 0, "exactly once", "write {write} is done twice in slot {slot}");
            ensure!(
                later == 0,
                "order of writes",
                "write {write} is done after a later one in slot {slot}"
            );
            self.done[slot] |= 1 << write;
        }
        self.get(request.to).write(request);
        Ok(Answer::Done)
    }

    fn check_answer(&self, bounds: Bounds, request: Request, answer: Answer) -> Outcome {
        let (group, write) = (&self.all[usize::from(request.to)], request.write);
        let is_done = request.slots().all(|(slot, _)| self.done[slot] >> write & 1 == 1);
        ensure!(
            is_done || answer != Answer::Done,
            "exactly once",
            "write {write} is answered, but not done"
        );
        let has_moved = request.slots().any(|(slot, _)| group.slots[slot].moved_at > request.since);
        let has_reason = group.dropped > request.since || bounds.once && has_moved;
        ensure!(
            has_reason || answer != Answer::Unknown,
            "known outcome",
            "{} has forgotten nothing, but doesn't know whether write {write} is new",
            name(request.to)
        );
        Ok(())
    }

    fn check_slots(&self) -> Outcome {
        for (slot, done) in self.done.into_iter().enumerate() {
            let copies = || {
                self.all.iter().map(|group| group.slots[slot]).filter(|it| it.place.phase.is_some())
            };
            let owners = copies().filter(|it| it.is_served()).count();
            ensure!(owners <= 1, "one group per slot", "{owners} groups serve slot {slot}");
            let latest = copies().max_by_key(|it| (it.is_served(), it.place.number));
            let is_complete = latest.is_some_and(|it| it.contents == done);
            ensure!(is_complete, "nothing is lost", "slot {slot} is gone, or lacks a write");
        }
        Ok(())
    }
}

pub(crate) fn name(group: u8) -> char {
    (b'A' + group).into()
}
