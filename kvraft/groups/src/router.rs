//! Splits a client's command into pieces for the groups, and joins their responses.
//!
//! A command takes one or more *rounds*. In each, a group gets at most one piece, and all pieces have the same number in the
//! client's session. The next round begins when all are answered, with the commands whose slots have moved. A second piece
//! under way to the same group could overtake the first, which would then be refused as superseded.

use super::MAX_LEAD;
use super::calls::{Caller, Calls, deadline};
use super::encodings::Outcome;
use super::silence::Silence;
use super::view::View;
use kvraft::rsm::{self, ClientId, Finished, NoAnswer, OnceOp, Seq, SessionId};
use kvraft::slots::{SLOTS, Slot, slot_of};
use kvraft::store::group::{GroupId, GroupOp, Refusal, Route, UNANSWERED, Walked};
use kvraft::store::{Command, Response, Walk};
use labrpc::{Context, Instant};
use litemap::LiteMap;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How long a command waits before it looks again for the owner of its slot.
const PAUSE: Duration = Duration::from_millis(20);

pub(super) struct Router {
    /// The client id of the first session. The others have the next ids.
    first_id: u64,
    /// The number of the last round of each session.
    rounds: Vec<Seq>,
    jobs: BTreeMap<usize, Job>,
    /// When the jobs that have no piece under way go on.
    due: BTreeSet<(Instant, usize)>,
}

/// A client's command.
struct Job {
    parts: Vec<Part>,
    /// Whether the parts are the commands of an `All`.
    is_all: bool,
    once: Option<(SessionId, Seq)>,
    /// All parts before this one have a response.
    first_open: usize,
    /// The calls of this round that are under way, each with its parts.
    pieces: Vec<(u64, Vec<usize>)>,
    /// For a command on all keys: the next slot, and how many keys the earlier ones have.
    walked: (Slot, i64),
    deadline: Instant,
    is_any_done: bool,
    why_unanswered: NoAnswer,
}

struct Part {
    command: Command,
    /// `None` if the command is for all keys.
    slot: Option<Slot>,
    response: Option<Response>,
}

impl Router {
    pub fn new(random: u64) -> Self {
        Self { first_id: random, rounds: Vec::new(), jobs: BTreeMap::new(), due: BTreeSet::new() }
    }

    pub fn start(
        &mut self,
        now: Instant,
        session: usize,
        command: Command,
        once: Option<(SessionId, Seq)>,
    ) {
        let deadline = deadline(now, command.size());
        // A client's own number stands for one request.
        let is_valid = once.is_none() || command.slot().is_some();
        let (commands, is_all) = match command {
            Command::All(commands) => (commands, true),
            command => (vec![command], false),
        };
        let part = |command: Command| {
            let slot = command.slot();
            let is_valid = is_valid && (slot.is_some() || command.is_for_all_keys());
            Part { command, slot, response: (!is_valid).then_some(UNANSWERED) }
        };
        let job = Job {
            parts: commands.into_iter().map(part).collect(),
            is_all,
            once,
            first_open: 0,
            pieces: Vec::new(),
            walked: (0, 0),
            deadline,
            is_any_done: false,
            why_unanswered: NoAnswer::NoMajority,
        };
        let old = self.jobs.insert(session, job);
        assert!(old.is_none(), "session {session} does one command at a time");
        self.due.insert((now, session));
    }

    /// Stops waiting for the command of a session. Returns whether there was one.
    pub fn cancel(&mut self, calls: &mut Calls, session: usize) -> bool {
        let Some(job) = self.jobs.remove(&session) else { return false };
        for (id, _) in job.pieces {
            calls.cancel(id);
        }
        self.due.retain(|(_, due)| *due != session);
        true
    }

    pub fn on_outcome<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        view: &mut View,
        (session, id): (usize, u64),
        outcome: Outcome,
    ) {
        let Some(job) = self.jobs.get_mut(&session) else { return };
        let Some(piece) = job.pieces.iter().position(|(it, _)| *it == id) else { return };
        let (_, parts) = job.pieces.swap_remove(piece);
        match outcome {
            Outcome::Done(response) => {
                job.is_any_done = true;
                job.deadline = job.deadline.max(deadline(cx.now, 0));
                match parts[..] {
                    [part] if job.parts[part].slot.is_none() => job.on_walked(part, response),
                    _ => job.respond(&parts, response),
                }
            }
            Outcome::Full(response) => job.respond(&parts, response),
            Outcome::Refused(Refusal::Moved(routes)) => {
                cx.note("slot has moved", format_args!("{routes:?}"));
                for (slots, number, owner) in routes {
                    view.learn_route(slots, (number, owner));
                }
            }
            Outcome::Misrouted => {
                cx.note("command turns to another group", format_args!("session {session}"));
            }
            Outcome::Refused(Refusal::OldSession) => job.give_up(&parts, NoAnswer::Forgotten),
            Outcome::Refused(_) | Outcome::NoGroup => job.give_up(&parts, NoAnswer::NoMajority),
            Outcome::Unknown(why) => job.give_up(&parts, why),
        }
        if job.pieces.is_empty() {
            self.due.insert((cx.now, session));
        }
    }

    /// Begins the rounds that are due, and ends the commands that need no more.
    pub fn advance(
        &mut self,
        now: Instant,
        view: &mut View,
        calls: &mut Calls,
        silence: &Silence,
        finished: &mut VecDeque<Finished<Response>>,
    ) {
        while let Some(&(at, session)) = self.due.first()
            && at <= now
        {
            self.due.pop_first();
            let job = self.jobs.get_mut(&session).expect("a job is due");
            while job.parts.get(job.first_open).is_some_and(|part| part.response.is_some()) {
                (job.first_open, job.walked) = (job.first_open + 1, (0, 0));
            }
            if job.first_open == job.parts.len() || now >= job.deadline {
                let job = self.jobs.remove(&session).expect("it was there");
                finished.push_back((session, job.into_outcome()));
            } else if job.give_up_silent(view, silence) {
                self.due.insert((now, session));
            } else {
                self.begin_round(now, view, calls, session);
            }
        }
    }

    fn begin_round(&mut self, now: Instant, view: &mut View, calls: &mut Calls, session: usize) {
        let job = self.jobs.get_mut(&session).expect("a job is due");
        if self.rounds.len() <= session {
            self.rounds.resize(session + 1, Seq::default());
        }
        self.rounds[session] = self.rounds[session].next();
        let client = ClientId::new(self.first_id.wrapping_add(session as u64));
        let own = (SessionId { client, since: view.writes }, self.rounds[session]);
        let (of, seq) = job.once.unwrap_or(own);
        for (group, (parts, mut slots)) in job.split(view) {
            if of.since > view.writes.saturating_add(MAX_LEAD) {
                job.give_up(&parts, NoAnswer::Forgotten);
                self.due.insert((now, session));
                return;
            }
            slots.sort_unstable();
            slots.dedup();
            let route = Route { slots, own_since: job.once.map(|_| of.since) };
            let op = GroupOp::Client { route, command: job.command(&parts) }.into();
            let op = OnceOp { session: of, seq, op };
            job.pieces.push((calls.start(Caller::Client(session), group, op, job.deadline), parts));
        }
        if job.pieces.is_empty() {
            view.is_urgent = true;
            self.due.insert((now + PAUSE, session));
        }
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }
}

/// The parts for a group, and their slots with the numbers.
type Piece = (Vec<usize>, Vec<(Slot, u64)>);

impl Job {
    /// Iterates over the parts that the next round can have, with their slots. A command for all keys has its rounds alone, after
    /// all earlier parts.
    fn next_parts(&self) -> impl Iterator<Item = (usize, Slot)> {
        let begins_with_walk = self.parts[self.first_open].slot.is_none();
        let open = self.parts.iter().enumerate().skip(self.first_open);
        open.filter(|(_, part)| part.response.is_none()).map_while(move |(number, part)| {
            let slot = match (part.slot, part.command.walk()) {
                (Some(slot), _) if !begins_with_walk => slot,
                _ if number > self.first_open => return None,
                (_, Some(Walk::Scan { after: Some(key), .. })) => slot_of(key).max(self.walked.0),
                (_, Some(Walk::Scan { .. } | Walk::Count | Walk::Clear) | None) => self.walked.0,
            };
            Some((number, slot))
        })
    }

    /// Ends the next parts that need a silent group. Returns whether there were any.
    fn give_up_silent(&mut self, view: &View, silence: &Silence) -> bool {
        if silence.groups().next().is_none() {
            return false;
        }
        let is_stuck = |slot| silence.groups().any(|group| view.depends_on(slot, group));
        let stuck: Vec<_> = self.next_parts().filter(|it| is_stuck(it.1)).map(|it| it.0).collect();
        if !stuck.is_empty() {
            self.give_up(&stuck, NoAnswer::NoMajority);
        }
        !stuck.is_empty()
    }

    /// Returns the pieces of the next round. A piece waits for all its slots. So slots that may be on their way come after the others.
    fn split(&self, view: &View) -> impl Iterator<Item = (GroupId, Piece)> + use<> {
        let mut pieces = LiteMap::<GroupId, [Piece; 2]>::new();
        for (number, slot) in self.next_parts() {
            if let Some((slot_number, owner)) = view.route(slot) {
                let is_late = self.is_all && !view.has_arrived(slot);
                let (parts, slots) = &mut pieces.entry(owner).or_default()[usize::from(is_late)];
                parts.push(number);
                slots.push((slot, slot_number));
            }
        }
        pieces
            .into_iter()
            .map(|(group, [first, late])| (group, if first.0.is_empty() { late } else { first }))
    }

    fn command(&self, parts: &[usize]) -> Command {
        let mut commands = parts.iter().map(|part| self.parts[*part].command.clone());
        if self.is_all && self.parts[parts[0]].slot.is_some() {
            Command::All(commands.collect())
        } else {
            commands.next().expect("a piece has a part")
        }
    }

    fn respond(&mut self, parts: &[usize], response: Response) {
        let responses = match response {
            Response::All(all) if self.is_all && all.len() == parts.len() => all,
            // The piece has failed as a whole, or is a single command.
            response => vec![response; parts.len()],
        };
        for (part, response) in parts.iter().zip(responses) {
            self.parts[*part].response = Some(response);
        }
    }

    fn give_up(&mut self, parts: &[usize], why: NoAnswer) {
        self.why_unanswered = why;
        self.respond(parts, UNANSWERED);
    }

    /// Takes what a group has done of a command for all keys. Each slot counts once, wherever it is at its turn.
    fn on_walked(&mut self, part: usize, response: Response) {
        let Some(Walked { result, next }) = Walked::of(response) else {
            return self.respond(&[part], UNANSWERED);
        };
        self.walked.0 = next;
        let is_last = self.walked.0 >= SLOTS;
        let part = &mut self.parts[part];
        part.response = match result {
            Response::Integer(count) => {
                self.walked.1 = self.walked.1.saturating_add(count);
                is_last.then_some(Response::Integer(self.walked.1))
            }
            // The last key of a page says where the next one begins, so only the last page may be empty.
            Response::Keys { ref keys, .. } => {
                let wants_none = matches!(part.command, Command::Scan { limit: 0, .. });
                (is_last || wants_none || !keys.is_empty()).then_some(result)
            }
            result => is_last.then_some(result),
        };
    }

    fn into_outcome(self) -> Result<rsm::Outcome<Response>, NoAnswer> {
        let responses = self.parts.into_iter().map(|part| part.response.unwrap_or(UNANSWERED));
        let mut responses: Vec<_> = responses.collect();
        if !responses.is_empty() && responses.iter().all(|it| *it == UNANSWERED) {
            return Err(self.why_unanswered);
        }
        let is_done = self.is_any_done || responses.is_empty();
        let response = if self.is_all { Response::All(responses) } else { responses.remove(0) };
        Ok(if is_done { rsm::Outcome::Done(response) } else { rsm::Outcome::Refused(response) })
    }
}
