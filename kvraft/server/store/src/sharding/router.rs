//! Splits a client's command into pieces for the groups, and joins their responses.
//!
//! A command takes one or more *passes*. In each pass, a group gets at most one piece, and all
//! pieces have the same number in the client's session. The next pass begins when all are answered,
//! with the commands whose slots have moved. A second piece under way to the same group could
//! overtake the first, which would then be refused as superseded.
//!
//! A command for a whole database has one slot, so it is never split.

use super::delivered::Delivered;
use super::encodings::Outcome;
use super::failure_detector::FailureDetector;
use super::rpcs::{Caller, Ended, Rpcs, deadline, put_off};
use super::view::View;
use crate::group::{GroupId, GroupOp, Refusal, Route, UNANSWERED};
use crate::{Command, DATABASES, Response, Store};
use crate::{Walk, Walked};
use kvraft::rsm::{self as rsm, ClientId, Seq};
use kvraft_engine::slots::{SLOTS, Slot, slot_of, slot_of_database};
use kvraft_engine::{Envelope, Finished, NoAnswer, Once, OnceOp, SessionId};
use labrpc::{Context, Instant};
use litemap::LiteMap;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How long a command waits before it looks again for the owner of its slot.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Default)]
pub(super) struct Router {
    /// The client id of the first session. The others have the next ids.
    first_id: u64,
    /// The number of the last pass of each session.
    passes: Vec<Seq>,
    jobs: BTreeMap<usize, Box<Job>>,
    /// When the jobs that have no piece under way go on.
    due: BTreeSet<(Instant, usize)>,
    /// The [kept](Sender::Server) jobs that have ended without an answer.
    unanswered: BTreeMap<usize, Box<Job>>,
    pub delivered: Delivered,
}

/// Who has started a command.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    Client,
    /// The router keeps the command if it gets no answer, so that it can be
    /// [repeated](Router::repeat).
    Server,
    /// The command is being repeated. It also waits for a silent group.
    ServerAgain,
}

/// A client's command.
struct Job {
    parts: Vec<Part>,
    /// Whether the parts are the commands of an `All`.
    is_all: bool,
    once: Option<(SessionId, Seq)>,
    /// All parts before this one have a response.
    first_open: usize,
    /// The RPCs of this pass that are under way, each with its parts.
    pieces: Vec<(u64, Vec<usize>)>,
    /// How far the first open part is, if it is a command for all keys.
    cursor: Cursor,
    deadline: Instant,
    is_any_done: bool,
    /// Whether it begins no further pass.
    is_withdrawn: bool,
    why_unanswered: NoAnswer,
    sender: Sender,
    /// The latest piece of a kept job, unless it is known not to be done.
    in_doubt: Option<(GroupId, OnceOp<Command>)>,
}

#[derive(Default)]
struct Cursor {
    next_slot: Slot,
    /// How many keys a `Count` has found in the earlier slots.
    keys: i64,
}

/// One command of an `All`, or the whole command.
struct Part {
    command: Command,
    /// `None` if the command is for all keys.
    slot: Option<Slot>,
    response: Option<Response>,
}

impl Router {
    pub(crate) fn new(random: u64) -> Self {
        Self { first_id: random, ..Self::default() }
    }

    pub(crate) fn start(
        &mut self,
        now: Instant,
        session: usize,
        command: Command,
        once: Option<(SessionId, Seq)>,
        sender: Sender,
    ) {
        let deadline = deadline(now, size(&command));
        // A client's own number stands for one request.
        let is_valid = once.is_none() || slot_of_command(&command).is_some();
        let (commands, is_all) = match command {
            Command::All(commands) => (commands, true),
            command => (vec![command], false),
        };
        let part = |command: Command| {
            let slot = slot_of_command(&command);
            let is_valid = is_valid && (slot.is_some() || command.is_for_all_keys());
            Part { command, slot, response: (!is_valid).then_some(UNANSWERED) }
        };
        let job = Job {
            parts: commands.into_iter().map(part).collect(),
            is_all,
            once,
            first_open: 0,
            pieces: Vec::new(),
            cursor: Cursor::default(),
            deadline,
            is_any_done: false,
            is_withdrawn: false,
            why_unanswered: NoAnswer::NoMajority,
            sender,
            in_doubt: None,
        };
        let old = self.jobs.insert(session, Box::new(job));
        assert!(old.is_none(), "session {session} does one command at a time");
        self.due.insert((now, session));
    }

    /// Goes on with a kept command that has got no answer. It still takes effect at most once,
    /// because only the group that may have done it can send it elsewhere. If that group is lost,
    /// the outcome is forgotten.
    pub(crate) fn repeat(&mut self, now: Instant, view: &View, rpcs: &mut Rpcs, session: usize) {
        let mut job = self.unanswered.remove(&session).expect("the command has got no answer");
        job.sender = Sender::ServerAgain;
        job.deadline = deadline(now, size(&job.parts[0].command));
        job.first_open = 0;
        match job.in_doubt.clone() {
            Some((group, _)) if view.is_lost(group) => job.give_up(&[0], NoAnswer::Forgotten),
            Some((group, op)) => {
                let id = rpcs.restart(Caller::Client(session), group, op, job.deadline);
                job.pieces.push((id, vec![0]));
            }
            None => {}
        }
        if job.pieces.is_empty() {
            self.due.insert((now, session));
        }
        self.jobs.insert(session, job);
    }

    /// Stops waiting for the command of a session. Returns whether there was one.
    pub(crate) fn cancel(&mut self, rpcs: &mut Rpcs, session: usize) -> bool {
        self.unanswered.remove(&session);
        let Some(job) = self.jobs.remove(&session) else { return false };
        for (id, _) in job.pieces {
            rpcs.cancel(id);
        }
        self.due.retain(|(_, due)| *due != session);
        true
    }

    /// Lets a command begin no further pass. Returns its RPCs under way.
    pub(crate) fn withdraw(&mut self, session: usize) -> Vec<u64> {
        let Some(job) = self.jobs.get_mut(&session) else { return Vec::new() };
        job.is_withdrawn = true;
        job.pieces.iter().map(|(id, _)| *id).collect()
    }

    pub(crate) fn on_outcome<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        view: &mut View,
        (session, id): (usize, u64),
        outcome: Outcome,
    ) {
        let Some(job) = self.jobs.get_mut(&session) else { return };
        let Some(piece) = job.pieces.iter().position(|(it, _)| *it == id) else { return };
        let (_, parts) = job.pieces.swap_remove(piece);
        if matches!(outcome, Outcome::Refused(Refusal::Moved(_)) | Outcome::Misrouted) {
            job.in_doubt = None;
        }
        match outcome {
            Outcome::Done(response) => {
                job.is_any_done = true;
                job.deadline = job.deadline.max(deadline(cx.now, 0));
                match parts[..] {
                    [part] if job.parts[part].slot.is_none() => job.on_walked(part, response),
                    // A repeated command gets its first response, which may have other parts.
                    _ if job.once.is_some() && parts.len() == job.parts.len() => {
                        job.respond_to_whole(response);
                    }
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

    /// Notes the result of a write, unless a client can ask for it again in a session of its own.
    pub(crate) fn note_result(&mut self, now: Instant, ended: &Ended) {
        let Ended { caller, group, outcome, write, .. } = ended;
        if let (Caller::Client(session), Some((client, seq))) = (*caller, *write)
            && client.get() == self.first_id.wrapping_add(session as u64)
            && matches!(outcome, Outcome::Done(it) if Once::<Store>::can_have_data(it))
        {
            self.delivered.add(now, *group, client, seq);
        }
    }

    /// Lets the command of a session last as long as its RPC could have.
    pub(crate) fn extend(&mut self, session: usize, deadline: Instant) {
        if let Some(job) = self.jobs.get_mut(&session) {
            job.deadline = job.deadline.max(deadline);
        }
    }

    /// See [`Rpcs::skip_time`].
    pub(crate) fn skip_time(&mut self, time: Duration, now: Instant) {
        for job in self.jobs.values_mut() {
            job.deadline = put_off(job.deadline, time, now);
        }
    }

    /// Gives up the commands that still have something to write.
    pub(crate) fn expire_writes(&mut self, now: Instant, rpcs: &mut Rpcs) {
        for (session, job) in &mut self.jobs {
            let is_open = |part: &usize| job.parts[*part].response.is_none();
            let open: Vec<_> = (0..job.parts.len()).filter(is_open).collect();
            if open.iter().all(|part| job.parts[*part].command.is_read()) {
                continue;
            }
            job.give_up(&open, NoAnswer::NoMajority);
            // A job without pieces is due already.
            for (id, _) in job.pieces.drain(..) {
                rpcs.cancel(id);
                self.due.insert((now, *session));
            }
        }
    }

    /// Begins the passes that are due, and ends the commands that need no more.
    pub(crate) fn advance(
        &mut self,
        now: Instant,
        view: &mut View,
        rpcs: &mut Rpcs,
        detector: &FailureDetector,
        finished: &mut VecDeque<Finished<Response>>,
    ) {
        while let Some(&(at, session)) = self.due.first()
            && at <= now
        {
            self.due.pop_first();
            let job = self.jobs.get_mut(&session).expect("a job is due");
            while job.parts.get(job.first_open).is_some_and(|part| part.response.is_some()) {
                job.first_open += 1;
                job.cursor = Cursor::default();
            }
            if job.first_open == job.parts.len() || now >= job.deadline {
                let mut job = self.jobs.remove(&session).expect("it was there");
                let outcome = job.take_outcome();
                if job.sender != Sender::Client && outcome.is_err() {
                    self.unanswered.insert(session, job);
                }
                finished.push_back((session, outcome));
            } else if job.is_withdrawn {
                job.give_up(&[job.first_open], NoAnswer::Superseded);
                self.due.insert((now, session));
            } else if job.sender != Sender::ServerAgain && job.give_up_silent(view, detector) {
                self.due.insert((now, session));
            } else {
                self.begin_pass(now, view, rpcs, session);
            }
        }
    }

    fn begin_pass(&mut self, now: Instant, view: &mut View, rpcs: &mut Rpcs, session: usize) {
        let job = self.jobs.get_mut(&session).expect("a job is due");
        if self.passes.len() <= session {
            self.passes.resize(session + 1, Seq::default());
        }
        self.passes[session] = self.passes[session].next();
        let client = ClientId::new(self.first_id.wrapping_add(session as u64));
        let own = (SessionId { client, since: view.writes }, self.passes[session]);
        let (of, seq) = job.once.unwrap_or(own);
        for (group, Piece { parts, mut slots }) in job.split(view) {
            if view.is_far_ahead(of) {
                job.give_up(&parts, NoAnswer::Forgotten);
                self.due.insert((now, session));
                return;
            }
            slots.sort_unstable();
            slots.dedup();
            let route = Route { slots, own_since: job.once.map(|_| of.since) };
            let op = Command::from(GroupOp::Client { route, command: job.command(&parts) });
            let op = OnceOp { session: of, seq, op };
            // With a session of its own, a command can be repeated anywhere.
            if job.sender != Sender::Client && job.once.is_none() && !op.op.is_read() {
                job.in_doubt = Some((group, op.clone()));
            }
            job.pieces.push((rpcs.start(Caller::Client(session), group, op, job.deadline), parts));
        }
        if job.pieces.is_empty() {
            view.is_urgent = true;
            self.due.insert((now + PAUSE, session));
        }
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }
}

/// Returns the slot that a command needs, if that is a single one.
pub(super) fn slot_of_command(command: &Command) -> Option<Slot> {
    match command {
        Command::In { database, .. } => Some(slot_of_database(*database % DATABASES)),
        // `DATABASES ENABLE` creates database 1.
        _ if Envelope::try_from(command).is_ok_and(|it| it.kind == Envelope::HAS_DATABASES) => {
            Some(slot_of_database(1))
        }
        _ => command.slot(),
    }
}

/// Returns about how many bytes a command has. Its own size leaves out the words of calls.
pub(super) fn size(command: &Command) -> usize {
    if command.has_call() { labgob::encoded_len(command) } else { command.size() }
}

/// What one group gets in a pass.
#[derive(Default)]
struct Piece {
    parts: Vec<usize>,
    /// The slots of these parts, each with its number.
    slots: Vec<(Slot, u64)>,
}

impl Job {
    /// Iterates over the parts that the next pass can have, with their slots. A command for all
    /// keys has its passes alone, after all earlier parts.
    fn next_parts(&self) -> impl Iterator<Item = (usize, Slot)> {
        let begins_with_walk = self.parts[self.first_open].slot.is_none();
        let open = self.parts.iter().enumerate().skip(self.first_open);
        open.filter(|(_, part)| part.response.is_none()).map_while(move |(number, part)| {
            let slot = match (part.slot, part.command.walk()) {
                (Some(slot), _) if !begins_with_walk => slot,
                _ if number > self.first_open => return None,
                (_, Some(Walk::Scan { after: Some(key), .. })) => {
                    slot_of(key).max(self.cursor.next_slot)
                }
                (_, Some(Walk::Scan { .. } | Walk::Count | Walk::Clear) | None) => {
                    self.cursor.next_slot
                }
            };
            Some((number, slot))
        })
    }

    /// Ends the next parts that need a silent group. Returns whether there were any.
    fn give_up_silent(&mut self, view: &View, detector: &FailureDetector) -> bool {
        if detector.groups().next().is_none() {
            return false;
        }
        let is_stuck = |slot| detector.groups().any(|group| view.depends_on(slot, group));
        let stuck: Vec<_> = self.next_parts().filter(|it| is_stuck(it.1)).map(|it| it.0).collect();
        if !stuck.is_empty() {
            self.give_up(&stuck, NoAnswer::NoMajority);
        }
        !stuck.is_empty()
    }

    /// Returns the pieces of the next pass. A piece waits for all its slots. So slots that may
    /// still be on their way to a group get a later pass than those that have arrived there.
    fn split(&self, view: &View) -> impl Iterator<Item = (GroupId, Piece)> + use<> {
        let mut pieces = LiteMap::<GroupId, (Piece, Piece)>::new();
        for (number, slot) in self.next_parts() {
            let Some((slot_number, owner)) = view.route(slot) else { continue };
            let (arrived, moving) = pieces.entry(owner).or_default();
            let piece = if self.is_all && !view.has_arrived(slot) { moving } else { arrived };
            piece.parts.push(number);
            piece.slots.push((slot, slot_number));
        }
        pieces.into_iter().map(|(group, (arrived, moving))| {
            (group, if arrived.parts.is_empty() { moving } else { arrived })
        })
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

    fn respond_to_whole(&mut self, response: Response) {
        self.is_all = false;
        self.parts.truncate(1);
        self.respond(&[0], response);
    }

    fn give_up(&mut self, parts: &[usize], why: NoAnswer) {
        self.why_unanswered = why;
        self.respond(parts, UNANSWERED);
    }

    /// Takes what a group has done of a command for all keys. Each slot counts once, wherever it is
    /// at its turn.
    fn on_walked(&mut self, part: usize, response: Response) {
        let Some(Walked { result, next }) = Walked::of(response) else {
            return self.respond(&[part], UNANSWERED);
        };
        self.cursor.next_slot = next;
        let is_last = self.cursor.next_slot >= SLOTS;
        let part = &mut self.parts[part];
        part.response = match result {
            Response::Integer(count) => {
                self.cursor.keys = self.cursor.keys.saturating_add(count);
                is_last.then_some(Response::Integer(self.cursor.keys))
            }
            // The last key of a page says where the next one begins, so only the last page may be
            // empty.
            Response::Keys { ref keys, .. } => {
                let wants_none = matches!(part.command, Command::Scan { limit: 0, .. });
                (is_last || wants_none || !keys.is_empty()).then_some(result)
            }
            result => is_last.then_some(result),
        };
    }

    fn take_outcome(&mut self) -> Result<rsm::Outcome<Response>, NoAnswer> {
        let responses = self.parts.iter_mut().map(|it| it.response.take().unwrap_or(UNANSWERED));
        let mut responses: Vec<_> = responses.collect();
        if !responses.is_empty() && responses.iter().all(|it| *it == UNANSWERED) {
            return Err(self.why_unanswered);
        }
        if self.is_withdrawn && self.why_unanswered == NoAnswer::Superseded {
            return Err(NoAnswer::Superseded);
        }
        let is_done = self.is_any_done || responses.is_empty();
        let response = if self.is_all { Response::All(responses) } else { responses.remove(0) };
        Ok(if is_done { rsm::Outcome::Done(response) } else { rsm::Outcome::Refused(response) })
    }
}

#[test]
fn a_command_is_not_repeated_at_a_lost_group() {
    use crate::group::{Plan, Standing};
    let (now, group) = (Instant::ZERO, GroupId::new(1));
    let (mut router, mut view, mut rpcs) = (Router::new(0), View::default(), Rpcs::new(0));
    let (detector, mut finished) = (FailureDetector::default(), VecDeque::new());
    let op = Command::Delete { key: "a".into() };
    router.start(now, 0, op.clone(), None, Sender::Server);
    let (job, session) = (router.jobs.remove(&0).unwrap(), "0-1".parse().unwrap());
    let in_doubt = Some((group, OnceOp { session, seq: Seq::new(1), op }));
    router.unanswered.insert(0, Box::new(Job { in_doubt, ..*job }));
    router.due.clear();

    view.plan.insert(Plan::new(group, Vec::new())).groups[0].standing = Standing::Lost;
    router.repeat(now, &view, &mut rpcs, 0);
    router.advance(now, &mut view, &mut rpcs, &detector, &mut finished);
    assert_eq!(finished, [(0, Err(NoAnswer::Forgotten))]);
}
