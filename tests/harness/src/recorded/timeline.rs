//! Puts the steps of several servers on one time line.
//!
//! The clocks of their machines may differ. No message arrives before it was sent, and no life of a server
//! begins before its previous one has ended. So clocks that contradict this are set forward, as little as
//! possible.

use super::safety::Observer;
use super::{BEGINNING, is_note};
use crate::monitor::digest;
use crate::simulation::state_history::{LogChange, State, StateChange};
use labrpc::{Event, Instant, Loss, NodeId, Note, Record, SimTime, Wire};
use litemap::LiteMap;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// A server counts as ended if it took no step for this long before the end of the run, in
/// nanoseconds. A running server takes several steps a second.
const SILENCE: u64 = 1_000_000_000;

/// A step of a server, and what it changed.
pub(crate) struct Moment {
    pub at: Instant,
    pub event: Event,
    /// A hash of the message, if the step handled one from another server.
    pub received: Option<u64>,
    pub notes: Vec<Note>,
    pub state: Option<(State, Option<LogChange>)>,
}

impl Moment {
    /// An event that isn't a step.
    fn of(event: Event) -> Self {
        Self { at: Instant::ZERO, event, received: None, notes: Vec::new(), state: None }
    }
}

/// A life of a server.
pub(crate) struct Life<M> {
    pub node: NodeId,
    /// The time on the machine's clock when the server's own clock was at zero.
    pub clock: u64,
    /// The times of the first step and the last.
    pub times: (Instant, Instant),
    /// The steps in the period that is shown.
    pub moments: Vec<Moment>,
    pub sent: Vec<Sent<M>>,
    /// One for each recording.
    pub observers: Vec<Observer>,
    /// The number of all steps, shown or not.
    pub steps: usize,
    /// Whether the recording began later than the life.
    pub is_resumed: bool,
}

impl<M> Life<M> {
    /// Adds the next recording of the same life, without the moment that marks its beginning.
    pub(crate) fn extend(&mut self, next: Self) {
        self.times.1 = next.times.1;
        self.moments.extend(next.moments.into_iter().filter(|it| !is_note(&it.event, BEGINNING)));
        self.sent.extend(next.sent);
        self.observers.extend(next.observers);
    }
}

/// A message to another server.
pub(crate) struct Sent<M> {
    at: Instant,
    to: NodeId,
    hash: u64,
    message: M,
}

impl<M: Wire> Sent<M> {
    pub(crate) fn new(at: Instant, to: NodeId, message: M) -> Self {
        Self { at, to, hash: digest(&labgob::encode(&message)), message }
    }
}

/// The sender, the receiver, and the hash of a message.
type Key = (NodeId, NodeId, u64);

/// The lives of all servers, on one time line.
pub(crate) struct Timeline<M> {
    /// Each life, and the time at which the server's clock was at zero.
    lives: Vec<(u64, Life<M>)>,
    end: u64,
}

impl<M: Wire> Timeline<M> {
    /// `lives` has the lives of each server in their order.
    pub(crate) fn of(lives: Vec<Life<M>>) -> Self {
        let clocks = align(&lives);
        let first = |(clock, life): (&u64, &Life<M>)| clock + life.times.0.as_nanos();
        let zero = clocks.iter().zip(&lives).map(first).min().unwrap_or_default();
        let lives: Vec<_> =
            clocks.into_iter().map(|clock| clock.wrapping_sub(zero)).zip(lives).collect();
        let end = lives.iter().map(|(clock, life)| time(*clock, life.times.1));
        Self { end: end.max().unwrap_or_default(), lives }
    }

    /// Returns the time from the first step to the last.
    pub(crate) fn duration(&self) -> Duration {
        Duration::from_nanos(self.end)
    }

    /// Returns what was observed in each recording of a server, with the time at which its clock was at
    /// zero.
    pub(crate) fn observers(&self, node: NodeId) -> impl Iterator<Item = (u64, &Observer)> {
        let lives = self.lives.iter().filter(move |(_, life)| life.node == node);
        lives.flat_map(|(zero, life)| life.observers.iter().map(|observer| (*zero, observer)))
    }

    /// Returns the trace of a period, and the states of the servers.
    pub(crate) fn into_records(self, period: &Range<Duration>) -> (Vec<Record>, Vec<StateChange>) {
        let period =
            period.start.as_nanos() as u64..period.end.as_nanos().min(u64::MAX.into()) as u64;
        let mut unread: BTreeMap<Key, Vec<(u64, M)>> = BTreeMap::new();
        let mut moments: Vec<(u64, NodeId, Moment)> = Vec::new();
        let mut up: LiteMap<NodeId, Vec<Range<u64>>> = LiteMap::new();
        for (clock, Life { node, times: (first, last), moments: own, sent, .. }) in self.lives {
            for Sent { at, to, hash, message } in sent {
                unread.entry((node, to, hash)).or_default().push((time(clock, at), message));
            }
            up.entry(node).or_default().push(time(clock, first)..time(clock, last));
            moments.extend(own.into_iter().map(|moment| (time(clock, moment.at), node, moment)));
        }
        for (node, lives) in &up {
            for (number, life) in lives.iter().enumerate() {
                let restarts = number + 1 < lives.len();
                if restarts || life.end + SILENCE < self.end {
                    let event = Event::Crash { point: "the process ended".into() };
                    moments.push((life.end, *node, Moment::of(event)));
                }
            }
        }
        sort_by_time(&mut moments);
        find_senders(&mut moments, &mut unread);
        for ((from, to, _), messages) in unread {
            let lives = up.get(&to).map_or_default(Vec::as_slice);
            for (at, message) in messages {
                let is_up = lives.iter().any(|life| life.contains(&at));
                // Nothing is known of a server without a recording, or after its end.
                if lives.last().is_none_or(|life| life.end <= at && at + SILENCE > self.end) {
                    continue;
                }
                let why = if is_up { Loss::CutWhenSent } else { Loss::ReceiverDown };
                let (sent, message) = (SimTime::from_nanos(at), format!("{message:?}"));
                moments.push((at, to, Moment::of(Event::Drop { from, sent, why, message })));
            }
        }
        sort_by_time(&mut moments);
        records(moments, &period)
    }
}

fn sort_by_time(moments: &mut [(u64, NodeId, Moment)]) {
    moments.sort_by_key(|(at, ..)| *at);
}

fn time(clock: u64, at: Instant) -> u64 {
    // The clock may have been at zero before the time line begins.
    clock.wrapping_add(at.as_nanos())
}

/// Returns when the clock of each life was at zero.
fn align<M>(lives: &[Life<M>]) -> Vec<u64> {
    // Only a message that was sent once can be matched with its arrival.
    let mut sent: BTreeMap<Key, Vec<(usize, u64)>> = BTreeMap::new();
    let mut received = sent.clone();
    for (number, life) in lives.iter().enumerate() {
        for it in &life.sent {
            let at = life.clock.saturating_add(it.at.as_nanos());
            sent.entry((life.node, it.to, it.hash)).or_default().push((number, at));
        }
        for moment in &life.moments {
            if let (Event::Deliver { from, .. }, Some(hash)) = (&moment.event, moment.received) {
                let at = life.clock.saturating_add(moment.at.as_nanos());
                received.entry((*from, life.node, hash)).or_default().push((number, at));
            }
        }
    }
    // How much further the second clock must be set forward than the first.
    let mut behind: LiteMap<(usize, usize), i64> = LiteMap::new();
    let mut add = |from: usize, to: usize, by: i64| {
        let most = behind.entry((from, to)).or_insert(by);
        *most = by.max(*most);
    };
    for (key, sent) in &sent {
        if let ([(from, sent)], Some([(to, arrived)])) =
            (&sent[..], received.get(key).map(|it| &it[..]))
        {
            add(*from, *to, sent.wrapping_sub(*arrived).cast_signed());
        }
    }
    for (number, pair) in lives.windows(2).enumerate() {
        if let [one, two] = pair
            && one.node == two.node
        {
            let end = one.clock.saturating_add(one.times.1.as_nanos());
            let start = two.clock.saturating_add(two.times.0.as_nanos());
            add(number, number + 1, end.wrapping_sub(start).cast_signed());
        }
    }
    // In some lives, too few messages arrived to tell how far the clock is behind. So each machine has one
    // correction. A life has another one only if the machine's clock was set in the meantime.
    let machine = |life: usize| lives[life].node.index();
    let machines = lives.iter().map(|life| life.node.index() + 1).max().unwrap_or_default();
    let of_machines = set_forward(machines, &behind, machine);
    for ((from, to), by) in &mut behind {
        let difference = of_machines[machine(*to)].saturating_sub(of_machines[machine(*from)]);
        *by = by.saturating_sub(difference);
    }
    let of_lives = set_forward(lives.len(), &behind, |life| life);
    let forward = |life: usize| of_machines[machine(life)].saturating_add(of_lives[life]);
    (0..lives.len()).map(|life| lives[life].clock.saturating_add_signed(forward(life))).collect()
}

/// Returns by how much each of `count` clocks must be set forward, where `clock` returns the number of a
/// life's clock.
fn set_forward(
    count: usize,
    behind: &LiteMap<(usize, usize), i64>,
    clock: impl Fn(usize) -> usize,
) -> Vec<i64> {
    let mut forward = vec![0_i64; count];
    for _ in 0..count {
        for (&(from, to), by) in behind {
            let (from, to) = (clock(from), clock(to));
            if from != to {
                forward[to] = forward[to].max(forward[from].saturating_add(*by));
            }
        }
    }
    forward
}

/// Notes when each message was sent, and removes it from `unread`.
fn find_senders<M>(
    moments: &mut [(u64, NodeId, Moment)],
    unread: &mut BTreeMap<Key, Vec<(u64, M)>>,
) {
    let mut lost: Vec<(Key, u64, M)> = Vec::new();
    // Heartbeats are often equal. On a connection, messages arrive in order, and only the last ones can be
    // lost. So the last copy that arrived is the latest one that was sent before.
    for (at, node, moment) in moments.iter_mut().rev() {
        let Event::Deliver { from, sent, .. } = &mut moment.event else { continue };
        *sent = SimTime::from_nanos(*at);
        let Some(key) = moment.received.map(|hash| (*from, *node, hash)) else { continue };
        let Some(copies) = unread.get_mut(&key) else { continue };
        while let Some((time, message)) = copies.pop() {
            if time <= *at {
                *sent = SimTime::from_nanos(time);
                break;
            }
            lost.push((key, time, message));
        }
    }
    for (key, time, message) in lost {
        unread.entry(key).or_default().push((time, message));
    }
}

fn records(
    moments: Vec<(u64, NodeId, Moment)>,
    period: &Range<u64>,
) -> (Vec<Record>, Vec<StateChange>) {
    let (mut records, mut changes) = (Vec::new(), Vec::new());
    let mut lives: LiteMap<NodeId, u32> = LiteMap::new();
    for (number, (at, node, moment)) in (1..).zip(moments) {
        let Moment { mut event, notes, state, .. } = moment;
        if let Event::Boot { life } = &mut event {
            let next = lives.entry(node).or_default();
            *life = *next;
            *next += 1;
        }
        if let Some((state, log)) = state {
            changes.push(StateChange { event: number, node, state, log });
        }
        if period.contains(&at) {
            let record =
                |event| Record { number, at: SimTime::from_nanos(at), node: Some(node), event };
            records.push(record(event));
            let notes = notes
                .into_iter()
                .map(|note| Event::Note { what: note.what.into(), detail: note.detail });
            records.extend(notes.map(record));
        }
    }
    (records, changes)
}
