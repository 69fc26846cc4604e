//! A server of the Raft lab: a Raft in another process, and the service of the course's tests.

use crate::child::broken_protocol;
use crate::commands::Commands;
use crate::hints::APPLY_ORDER;
use crate::message::Message;
use crate::record::Record;
use crate::remote::{Boot, Cx, Remote};
use crate::run::Run;
use harness::node::{LabServer, RaftServer};
use harness::property::{Rule, Unsafe};
use harness::raft_cluster::{Applier, Setup};
use harness::simulation::{ApplyRecords, Replica};
use harness::{Failure, Outcome, ensure};
use labgob::Bytes;
use labrpc::{Instant, NodeId, Process};
use raft::{Index, LogId, NotLeader, Status, View};
use std::collections::VecDeque;
use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

/// `Start` may wait this long for a lock or a channel. Then the script goes on without its result.
const START_TIME: Duration = Duration::from_secs(1);

pub(crate) struct Server {
    remote: Remote,
    /// The entries between two snapshots; 0 for no snapshots.
    every: u64,
    /// The commands that the service has applied, from index 1 on.
    history: Vec<Bytes>,
    /// The length of `history` at the latest snapshot.
    in_snapshot: usize,
    records: ApplyRecords,
    /// The last entry of the log, if the program reports it or its saved state shows it.
    last_saved: LogId,
    /// The latest command that this server has accepted as the leader.
    last_started: LogId,
    /// The command of the latest `Start` that has returned, and its result.
    started: Option<(Vec<u8>, Option<LogId>)>,
}

impl Server {
    pub(crate) fn boot(cx: &mut Cx<'_>, peers: &[NodeId], setup: &Setup) -> Self {
        let every = match setup.applier {
            Applier::Plain => 0,
            Applier::Snapshots { every } => every,
        };
        let mut rest = Record::default();
        if let Some(course) = &Run::current().trial.program.course {
            rest = rest.with(course.has_conditional_install).with(course.year > 2020);
        }
        crate::disk::recover(cx.disk);
        let snapshot = cx.disk.snapshot().to_vec();
        let boot = Boot { role: "raft", peers, limit: every.cast_signed(), rest };
        let (remote, answers) = Remote::boot(cx, boot);
        let last_saved = remote.run.commands.borrow().last_in(cx.disk.state()).unwrap_or_default();
        let mut server = Self {
            remote,
            every,
            history: Vec::new(),
            in_snapshot: 0,
            records: ApplyRecords::default(),
            last_saved,
            last_started: LogId::BEFORE_FIRST,
            started: None,
        };
        // As in the course, the service itself reads the snapshot from the Persister.
        if every > 0
            && !snapshot.is_empty()
            && let Err(failure) = server.install(None, &snapshot)
        {
            server.remote.fail(cx.me, failure);
        }
        server.handle(cx, answers);
        server
    }

    fn handle(&mut self, cx: &mut Cx<'_>, answers: Vec<Record>) {
        let mut answers = VecDeque::from(answers);
        while let Some(answer) = answers.pop_front() {
            match self.on_answer(cx, &answer) {
                Ok(more) => answers.extend(more),
                Err(failure) => return self.remote.fail(cx.me, failure),
            }
        }
    }

    /// Handles an answer. Returns those of a further step, if it has led to one.
    fn on_answer(&mut self, cx: &mut Cx<'_>, answer: &Record) -> Outcome<Vec<Record>> {
        let number = |at| answer.parse::<i64>(at).map_err(broken_protocol);
        let bytes = |at| answer.bytes(at).map_err(broken_protocol);
        let place = |at| {
            let (index, term) = (number(at)?.max(0), number(at + 1)?.max(0));
            Outcome::Ok(LogId::new(term.cast_unsigned(), index.cast_unsigned()))
        };
        match answer.name.as_str() {
            "apply" => return self.apply(cx, number(0)?, bytes(1)?),
            "install" => {
                cx.note("installed snapshot", format_args!("up to entry {}", number(0)?));
                self.install(Some(number(0)?), bytes(1)?)?;
            }
            "started" => {
                let (command, id) = (bytes(0)?, place(1)?);
                ensure!(
                    number(1)? >= 0,
                    Rule::Index,
                    "claims to lead, but its `Start` returned index {} for the command {}. A \
                     leader returns the index of the new entry, and any other server false",
                    number(1)?,
                    shown(command)
                );
                self.remote.run.commands.borrow_mut().accept(command, id);
                self.last_started = id;
                self.started = Some((command.to_vec(), Some(id)));
            }
            "refused" => self.started = Some((bytes(0)?.to_vec(), None)),
            "invalid" => {
                let fields = String::from_utf8_lossy(bytes(0)?);
                cx.note("invalid ApplyMsg", format_args!("it has {fields}"));
                let hint = format!(
                    "{} sent a message on applyCh with {fields}. An entry needs CommandValid, and \
                     a snapshot SnapshotValid",
                    cx.me
                );
                self.remote.run.trial.hints.add("ApplyMsg", hint);
            }
            "last" => self.last_saved = place(0)?,
            "save" if self.remote.run.trial.program.is_go() => {
                let last = self.remote.run.commands.borrow().last_in(bytes(0)?);
                self.last_saved = last.unwrap_or_default();
            }
            "save" | "stalled" => {}
            other => return Err(broken_protocol(format!("`{other:.40}` is no answer"))),
        }
        Ok(Vec::new())
    }

    fn apply(&mut self, cx: &mut Cx<'_>, index: i64, command: &[u8]) -> Outcome<Vec<Record>> {
        cx.note("applied", format_args!("entry {index}: {}", shown(command)));
        self.compare_with_start(cx.me, index, command);
        let next = i64::try_from(self.history.len() + 1).unwrap_or(i64::MAX);
        // The course's tests accept a repeated entry without snapshots, and in 2021 also with them.
        let course = self.remote.run.trial.program.course.as_ref();
        let may_repeat = self.every == 0 || course.is_some_and(|it| it.year == 2021);
        ensure!(
            index == next || index < next && may_repeat,
            APPLY_ORDER,
            "applied entry {index}, but its service needs entry {next}"
        );
        let Ok(at) = usize::try_from(index.saturating_sub(1)) else {
            // Some logs begin with a placeholder.
            return Ok(Vec::new());
        };
        if self.history.get(at).is_some_and(|it| **it == *command) {
            return Ok(Vec::new());
        }
        let id = LogId { index: Index::new(index.cast_unsigned()), ..self.place(command) };
        self.records.push(id, false, Commands::original(command));
        if index < next {
            return Ok(Vec::new());
        }
        self.history.push(command.into());
        let is_due = self.every > 0 && (id.index.get() + 1).is_multiple_of(self.every);
        Ok(if is_due { self.snapshot(cx) } else { Vec::new() })
    }

    /// Adds a hint if a command is applied at another index than `Start` has returned.
    fn compare_with_start(&self, me: NodeId, index: i64, command: &[u8]) {
        let (commands, hints) = (self.remote.run.commands.borrow(), &self.remote.run.trial.hints);
        let Some(promised) = commands.place(command).map(|it| it.index.get()) else { return };
        let text = shown(command);
        if u64::try_from(index) != Ok(promised) && !commands.unanswered.contains(command) {
            let hint = format!(
                "`Start` returned index {promised} for the command {text}, but {me} applied it at \
                 index {index}"
            );
            hints.add("index", hint);
        } else if index == 0 {
            let hint = format!("{me} applied the command {text} at index 0; the first index is 1");
            hints.add("index", hint);
        }
    }

    /// Returns the place of a command. One that no script has started is a no-op of a leader.
    fn place(&self, command: &[u8]) -> LogId {
        let place = self.remote.run.commands.borrow().place(command);
        place.unwrap_or(LogId { term: self.remote.term, index: Index::BEFORE_FIRST })
    }

    fn last_applied(&self) -> LogId {
        let Some(command) = self.history.last() else { return LogId::BEFORE_FIRST };
        LogId { index: Index::new(self.history.len() as u64), ..self.place(command) }
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>) -> Vec<Record> {
        self.in_snapshot = self.history.len();
        cx.note("took snapshot", format_args!("up to entry {}", self.in_snapshot));
        let event = Record::new("snapshot").with(self.in_snapshot);
        self.remote.step(cx, &event.with_bytes(labgob::encode(&self.history)))
    }

    /// Replaces the service's state. As in the course, this may set the service back.
    fn install(&mut self, index: Option<i64>, snapshot: &[u8]) -> Outcome {
        let source = if index.is_some() { "applied" } else { "has saved" };
        let Ok(history) = labgob::decode::<Vec<Bytes>>(snapshot) else {
            let facts =
                format!("{source} a snapshot of {} bytes that no service took", snapshot.len());
            return Err(Failure::new(Unsafe::SnapshotContent, facts));
        };
        ensure!(
            index.is_none_or(|it| usize::try_from(it) == Ok(history.len())),
            Unsafe::SnapshotContent,
            "applied a snapshot with SnapshotIndex {}, but the service took it at entry {}",
            index.unwrap_or_default(),
            history.len()
        );
        (self.in_snapshot, self.history) = (history.len(), history);
        self.records.push(self.last_applied(), true, snapshot);
        Ok(())
    }
}

fn shown(command: &[u8]) -> impl Display {
    command[..command.len().min(60)].escape_ascii()
}

impl Process for Server {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.records.clear();
        let answers = self.remote.on_message(cx, from, message);
        self.handle(cx, answers);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.records.clear();
        let answers = self.remote.on_wakeup(cx);
        self.handle(cx, answers);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.remote.next_wakeup()
    }
}

impl RaftServer for Server {
    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        let command = self.remote.run.commands.borrow().unique(command);
        let (run, me, term) = (Rc::clone(&self.remote.run), cx.me, self.remote.term);
        let mut answers = Some(self.remote.step(cx, &Record::new("start").with_bytes(&*command)));
        let (mut budget, text) = (START_TIME, command.escape_ascii());
        self.started = None;
        while let Some(some) = answers {
            // `Start` itself may be the goroutine that stalls. Then messages arrive meanwhile.
            if some.iter().any(|it| it.name == "stalled") {
                budget = Duration::ZERO;
            }
            self.handle(cx, some);
            let Some((_, result)) = self.started.take_if(|(returned, _)| *returned == command)
            else {
                // A script can't wait, so the server's own time passes until `Start` returns.
                answers = self.remote.skip_to_timer(cx, &mut budget);
                continue;
            };
            let Some(id) = result else {
                cx.note("rejected command", format_args!("\"{text}\""));
                return Err(NotLeader { leader: None });
            };
            cx.note("accepted command", format_args!("{id}: \"{text}\""));
            if self.remote.is_leader && self.remote.term == term && id.term != term {
                let (wrong, right) = (id.term.get(), term.get());
                let hint = format!("`Start` of {me} returned term {wrong}, but `GetState` {right}");
                run.trial.hints.add("term", hint);
            }
            return Ok(id);
        }
        cx.note("Start hasn't returned", format_args!("\"{text}\""));
        // A stall of `Start`, or of the `Make` that it waits for, isn't the solution's fault.
        if !run.trial.schedule.may_stall && self.remote.is_up() {
            let hint = format!(
                "`Start` of {me} hasn't returned within {START_TIME:?}. It must return at once, \
                 without waiting for other servers"
            );
            run.trial.hints.add("Start", hint);
        }
        run.commands.borrow_mut().unanswered.insert(command);
        Err(NotLeader { leader: None })
    }

    fn take_snapshot(&mut self, cx: &mut Cx<'_>) {
        if self.every > 0 && self.history.len() > self.in_snapshot {
            let answers = self.snapshot(cx);
            self.handle(cx, answers);
        }
    }
}

impl LabServer for Server {
    fn is_leader(&self) -> bool {
        self.remote.is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self)
    }
}

impl Replica for Server {
    fn status(&self) -> Status {
        let Remote { term, is_leader, .. } = self.remote;
        let (applied, mut last) = (self.last_applied(), self.last_saved);
        // A leader may save its own entries late.
        if is_leader && self.last_started.term == term {
            last = last.max(self.last_started);
        }
        if applied.index > last.index {
            last = applied;
        }
        Status { term, is_leader, last, commit: applied.index, refused: 0 }
    }

    fn view(&self) -> Option<&dyn View> {
        None
    }

    fn apply_records(&self) -> &ApplyRecords {
        &self.records
    }

    fn commands_in(&self, snapshot: &[u8]) -> Option<Vec<Vec<u8>>> {
        let history: Vec<Bytes> = labgob::decode(snapshot).ok()?;
        Some(history.iter().map(|it| Commands::original(it).to_vec()).collect())
    }
}
