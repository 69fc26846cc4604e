//! The clients of all gateways: what they send, and what they got.

use super::Workload;
use super::commands::{expiring_command, random_command, varied_command};
use super::model::{self, Pair, without_time};
use crate::{Failure, Outcome, ensure, fail};
use kvraft::rsm::{self, ClientId, NoAnswer, OnceOp, Seq, SessionId};
use kvraft::store::{self, Command, Expires, Response};
use labgob::Bytes;
use labrpc::{NodeId, Rng, SimTime};
use linearizability::{DEFAULT_LIMIT, History, Operation, OperationId, Verdict, check};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{iter, mem};

/// What a client gets for a command.
pub type Answer = Result<rsm::Outcome<Response>, NoAnswer>;

/// How many clients have sessions of their own.
const REPEATERS: usize = 9;

/// In a [varied](Workload::is_varied) workload, the clients only read a pair of keys after this many writes whose effect is
/// uncertain. Each of them can double the time for the check.
const MAX_UNCERTAIN: usize = 5;

/// In a varied workload, the check of a history ends after this many positions, without a result. Few histories take so
/// long, and there are many others.
const SHORT_LIMIT: u64 = 50_000;

/// Each command uses only one of these pairs, so the history of each pair can be checked alone. The time
/// for a check grows exponentially with the number of writes without an answer.
const KEYS: [[&str; 2]; 5] = [["a", "b"], ["c", "d"], ["e", "f"], ["g", "h"], ["i", "j"]];

/// What all clients have done.
#[derive(Default)]
pub struct Clients {
    workload: Workload,
    stage: Stage,
    history: History<Command, Answer>,
    /// When each call and each return in the history happened. Those of the present step are missing.
    moments: Vec<SimTime>,
    /// How many calls and returns the present step has.
    unobserved: usize,
    repeaters: [Repeater; REPEATERS],
    /// How many writes each server has answered since [`Clients::write_last`] was called.
    last_writes: BTreeMap<NodeId, usize>,
    /// How many commands each server had in progress after its last step.
    in_progress: BTreeMap<NodeId, usize>,
    /// How many keys with a deadline each server had after its last step.
    expiring: BTreeMap<NodeId, usize>,
    asked: Vec<Asked>,
    /// How many histories reached [`SHORT_LIMIT`].
    pub(super) undecided: AtomicU64,
}

/// Which commands clients send.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// Any, but no more than the workload has.
    #[default]
    Random,
    /// Short writes.
    LastWrites,
    /// Only those that have no answer yet.
    Over,
}

/// A client with a session of its own. It repeats a command until it has an answer, and may use several
/// servers at the same time.
#[derive(Default)]
struct Repeater {
    session: Option<SessionId>,
    seq: u64,
    /// The command in progress, and how often it was sent.
    command: Option<(OperationId, Command, u32)>,
}

/// A command of the script. The check of the history leaves it out.
struct Asked {
    server: NodeId,
    /// The command, until the server begins with it.
    command: Option<Command>,
    answer: Option<Answer>,
}

/// A command in progress.
#[derive(Clone, Copy, Debug)]
pub(super) enum Call {
    /// It is sent once.
    Single(OperationId),
    /// The index of a repeater, and its number for the command.
    Repeated(usize, u64),
    /// The index of a command of the script.
    Asked(usize),
}

impl Clients {
    pub(super) fn new(workload: Workload) -> Self {
        Self { workload, ..Self::default() }
    }

    /// Changes what the clients do from now on. Their number and their pauses stay the same.
    pub fn set_workload(&mut self, workload: Workload) {
        self.workload = workload;
    }

    /// From now on, the clients send only short writes.
    pub fn write_last(&mut self) {
        self.stage = Stage::LastWrites;
    }

    /// Returns how many writes a server has answered since [`write_last`](Self::write_last) was called. It
    /// may have refused them because the store has reached its limit, but not for another reason.
    pub fn last_writes(&self, server: NodeId) -> usize {
        self.last_writes.get(&server).copied().unwrap_or_default()
    }

    /// From now on, the clients send only what has no answer yet.
    pub fn stop(&mut self) {
        self.stage = Stage::Over;
    }

    /// Returns whether all commands of these servers' clients have an answer.
    pub fn are_answered(&self, servers: &[NodeId]) -> bool {
        let is_idle = |server: &NodeId| self.in_progress.get(server).is_none_or(|it| *it == 0);
        servers.iter().all(is_idle) && !self.has_unanswered()
    }

    fn has_unanswered(&self) -> bool {
        self.repeaters.iter().any(|it| it.command.is_some())
    }

    /// Returns whether the clients send nothing new.
    pub(super) fn must_repeat(&self) -> bool {
        match self.stage {
            Stage::Random => self.calls() >= self.workload.commands,
            Stage::LastWrites => false,
            Stage::Over => true,
        }
    }

    /// Lets a new client of a server do a command, and returns the index of the command.
    pub(super) fn ask(&mut self, server: NodeId, command: Command) -> usize {
        self.asked.push(Asked { server, command: Some(command), answer: None });
        self.asked.len() - 1
    }

    /// Returns the next command of the script for a server.
    pub(super) fn next_asked(&mut self, server: NodeId) -> Option<(Call, Command)> {
        let waits = |it: &Asked| it.server == server && it.command.is_some();
        let number = self.asked.iter().position(waits)?;
        Some((Call::Asked(number), self.asked[number].command.take()?))
    }

    /// Returns the answer to a command of the script.
    pub(super) fn answer(&self, number: usize) -> Option<&Answer> {
        self.asked[number].answer.as_ref()
    }

    /// Returns whether there is nothing to send.
    pub(super) fn is_done(&self) -> bool {
        self.must_repeat() && !self.has_unanswered()
    }

    /// Notes how many commands a server has in progress after a step, and how many of its keys have a deadline.
    pub(super) fn after_step(&mut self, server: NodeId, in_progress: usize, expiring: usize) {
        self.in_progress.insert(server, in_progress);
        self.expiring.insert(server, expiring);
    }

    /// Returns how many keys on a server have a deadline and haven't expired.
    pub fn expiring(&self, server: NodeId) -> usize {
        self.expiring.get(&server).copied().unwrap_or_default()
    }

    /// Notes the time of the step that a server has just made.
    pub(super) fn set_time(&mut self, now: SimTime) {
        self.moments.extend(iter::repeat_n(now, mem::take(&mut self.unobserved)));
    }

    /// Returns the number of commands.
    pub fn calls(&self) -> usize {
        self.history.operations().len()
    }

    /// Returns how many commands were done that need space.
    pub fn writes(&self) -> usize {
        let needs_space = |command: &Command| {
            use Command::{All, Delete, Expire, When};
            !command.is_read()
                && !matches!(command, All(_) | When { .. } | Delete { .. } | Expire { .. })
        };
        let is_done = |answer: Option<&Answer>| matches!(answer, Some(Ok(rsm::Outcome::Done(_))));
        let all = self.history.operations().iter();
        all.filter(|it| needs_space(&it.op) && is_done(it.ret())).count()
    }

    fn begin(&mut self, command: Command) -> OperationId {
        self.unobserved += 1;
        // A command without an answer stays open, so each one has a client of its own.
        self.history.call(self.calls() as u64, command)
    }

    /// Returns a new command. Few of them are writes, because writes without an answer make the history
    /// hard to check. `level` is that of the client's program.
    pub(super) fn call(&mut self, rng: &mut Rng, level: u16) -> (Call, Command) {
        let command = loop {
            let command = self.next_command(rng, level);
            if command.is_read() || self.stage == Stage::LastWrites || rng.chance(1, 10) {
                break command;
            }
        };
        (Call::Single(self.begin(command.clone())), command)
    }

    /// Returns the command that a repeater has in progress, or its next one. `writes` is the number of
    /// writes that the server has done. Returns `None` if a program of this level doesn't know the command.
    pub(super) fn repeat(
        &mut self,
        rng: &mut Rng,
        writes: u64,
        level: u16,
    ) -> Option<(Call, OnceOp<Command>)> {
        let mut index = rng.below(REPEATERS as u64) as usize;
        let is_known = |it: &Repeater| {
            it.command.as_ref().is_none_or(|(_, command, _)| command.level() <= level)
        };
        if self.must_repeat() {
            index = self.repeaters.iter().position(|it| it.command.is_some() && is_known(it))?;
        }
        if !is_known(&self.repeaters[index]) {
            return None;
        }
        if self.repeaters[index].command.is_none() {
            let command = self.next_command(rng, level);
            let id = self.begin(command.clone());
            self.repeaters[index].seq += 1;
            self.repeaters[index].command = Some((id, command, 0));
        }
        let Repeater { session, seq, command } = &mut self.repeaters[index];
        let (_, command, sent) = command.as_mut().expect("a command is in progress");
        *sent += 1;
        let new = || SessionId { client: ClientId::random(rng), since: writes };
        let session = *session.get_or_insert_with(new);
        let op = OnceOp { session, seq: Seq::new(*seq), op: command.clone() };
        Some((Call::Repeated(index, *seq), op))
    }

    fn next_command(&self, rng: &mut Rng, level: u16) -> Command {
        let (number, keys) = (self.calls(), self.keys_of(self.calls()));
        if self.stage == Stage::LastWrites {
            // With equal values, it hardly matters for the check which of them took effect.
            return Command::Put { key: keys[0].into(), value: "last".into() };
        }
        if self.workload.is_varied && self.uncertain_writes(keys) >= MAX_UNCERTAIN {
            return Command::All(keys.map(|key| Command::Get { key: key.into() }).into());
        }
        if self.workload.keys_expire && level > 0 && rng.chance(1, 3) {
            return expiring_command(rng, number, keys);
        }
        if self.workload.is_varied && rng.chance(1, 4) {
            return varied_command(rng, number, keys);
        }
        random_command(rng, number, keys)
    }

    /// Returns how many writes to a pair of keys have no answer, or none that says whether they took effect.
    fn uncertain_writes(&self, keys: [&str; 2]) -> usize {
        let all = self.history.operations().iter();
        let is_uncertain = |it: &&Operation<Command, Answer>| {
            !it.op.is_read() && it.ret().is_none_or(Result::is_err)
        };
        all.filter(|it| self.keys_of(it.client as usize) == keys).filter(is_uncertain).count()
    }

    /// Returns the keys of a command.
    fn keys_of(&self, number: usize) -> [&'static str; 2] {
        KEYS[number % self.workload.pairs]
    }

    /// Records the answer to a command.
    pub(super) fn finish(&mut self, server: NodeId, call: Call, answer: Answer) {
        let no_room = rsm::Outcome::Refused(Response::Failed(store::Failure::NoRoom));
        if self.stage == Stage::LastWrites && answer.as_ref().is_ok_and(|it| *it != no_room) {
            *self.last_writes.entry(server).or_default() += 1;
        }
        match call {
            // The command may still take effect.
            Call::Single(_) if answer.as_ref().is_err_and(|why| *why != NoAnswer::Forgotten) => {}
            Call::Single(id) => self.finish_operation(id, answer),
            Call::Asked(number) => self.asked[number].answer = Some(answer),
            Call::Repeated(index, number) => {
                let Repeater { session, seq, command } = &mut self.repeaters[index];
                // Another server may have answered before.
                let Some((id, _, sent)) = command.as_ref().filter(|_| *seq == number) else {
                    return;
                };
                match answer {
                    Err(NoAnswer::NoMajority) => return,
                    // An earlier request may still take effect.
                    Ok(rsm::Outcome::Refused(_)) if *sent > 1 => {
                        if self.stage == Stage::Over {
                            *command = None;
                        }
                        return;
                    }
                    Err(NoAnswer::Superseded) => panic!("{seq} is the latest number"),
                    Err(NoAnswer::Forgotten) => *session = None,
                    Ok(_) => {}
                }
                let id = *id;
                *command = None;
                self.finish_operation(id, answer);
            }
        }
    }

    fn finish_operation(&mut self, id: OperationId, answer: Answer) {
        self.unobserved += 1;
        self.history.finish(id, answer);
    }

    /// Checks that the commands are linearizable, that refused ones had no effect, and that no key expired too early.
    pub(super) fn check_linearizable(&self) -> Outcome {
        for keys in &KEYS[..self.workload.pairs] {
            let model = Pair { keys: *keys, is_certain: self.workload.is_varied };
            let all = self.history.operations().iter();
            let can_matter = |it: &Operation<Command, Answer>| match it.ret() {
                Some(Ok(answer)) => matches!(answer, rsm::Outcome::Done(_)),
                Some(Err(_)) | None => !it.op.is_read(),
            };
            let mut history = Vec::new();
            for operation in all.filter(|it| can_matter(it)) {
                let operation = match operation.op {
                    Command::Scan { .. } => scan_of_pair(operation, *keys)?,
                    _ if self.keys_of(operation.client as usize) == *keys => operation.clone(),
                    _ => continue,
                };
                history.extend(self.expirations(&operation));
                let Operation { client, op, call, end } = operation;
                let end = end.filter(|(_, answer)| !model.is_certain || answer.is_ok());
                let end = end.map(|(at, answer)| (at, without_time(&op, answer)));
                history.push(Operation { client, op: model::Op::Command(client, op), call, end });
            }
            let limit = if self.workload.is_varied { SHORT_LIMIT } else { DEFAULT_LIMIT };
            match check(&model, &history, limit).verdict {
                Verdict::Linearizable => {}
                Verdict::Undecided(_) if self.workload.is_varied => {
                    self.undecided.fetch_add(1, Ordering::Relaxed);
                }
                Verdict::NotLinearizable(violation) => fail!("linearizability", "{violation}"),
                Verdict::Undecided(undecided) => return Err(Failure::undecided(&undecided)),
            }
        }
        Ok(())
    }

    /// Returns an operation for each key that a command lets expire. It can take effect from the earliest possible
    /// deadline on.
    fn expirations(
        &self,
        operation: &Operation<Command, Answer>,
    ) -> Vec<Operation<model::Op, Answer>> {
        let sent = self.moments[operation.call as usize - 1];
        let expire = |(key, after): (Bytes, Duration)| {
            let deadline = sent + after * 1_000_000 / (1_000_000 + self.workload.max_drift_ppm);
            let before = self.moments.partition_point(|moment| *moment < deadline);
            let op = model::Op::Expire(key, operation.client);
            // Only the order of the times matters. The first one is 1.
            Operation::open(operation.client, op, before as u64 + 1)
        };
        times_to_live(&operation.op).into_iter().map(expire).collect()
    }
}

/// Returns the keys that a command lets expire, and after what time.
fn times_to_live(command: &Command) -> Vec<(Bytes, Duration)> {
    match command {
        Command::SetFor { key, expires: Expires::In(after), .. }
        | Command::Expire { key, expires: Expires::In(after), .. } => vec![(key.clone(), *after)],
        Command::All(commands) | Command::When { then: commands, .. } => {
            commands.iter().flat_map(times_to_live).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns what a scan says about a pair of keys: whether each of them exists. Nothing is known of a key behind the
/// page.
fn scan_of_pair(
    scan: &Operation<Command, Answer>,
    pair: [&str; 2],
) -> Result<Operation<Command, Answer>, Failure> {
    let (Command::Scan { after, limit }, Some(Ok(rsm::Outcome::Done(response)))) =
        (&scan.op, scan.ret())
    else {
        unreachable!("only scans with an answer can matter");
    };
    let Response::Keys { keys, is_last } = response else {
        fail!("scan", "{:?} returned {response:?}", scan.op);
    };
    let is_page = keys.is_sorted_by(|a, b| a < b)
        && keys.first().is_none_or(|first| after.as_ref().is_none_or(|after| after < first))
        && (keys.len() == *limit as usize || *is_last && keys.len() < *limit as usize);
    ensure!(is_page, "scan", "{:?} returned {response:?}", scan.op);
    let is_seen = |key: &Bytes| {
        let is_before_end = *is_last || keys.last().is_some_and(|last| key <= last);
        is_before_end && after.as_ref().is_none_or(|after| after < key)
    };
    let seen: Vec<Bytes> = pair.map(Bytes::from).into_iter().filter(is_seen).collect();
    let exists = |key: &Bytes| Response::Integer(keys.contains(key).into());
    let answer = Ok(rsm::Outcome::Done(Response::All(seen.iter().map(exists).collect())));
    let op = Command::All(seen.into_iter().map(|key| Command::Exists { key }).collect());
    Ok(Operation { op, end: scan.end.as_ref().map(|(at, _)| (*at, answer)), ..scan.clone() })
}
