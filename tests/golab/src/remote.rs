//! A node whose code runs in another process. It handles what all roles have: calls, the disk, the
//! timer and printed lines.

use crate::child::{Child, MAX_CPU, broken_protocol};
use crate::disk;
use crate::hints::START_UP;
use crate::message::Message;
use crate::record::Record;
use crate::run::Run;
use crate::shown::{IDLE, STATUS, note_of};
use crate::stacks;
use harness::property::NoProgress;
use harness::{Failure, Outcome};
use labrpc::{Context, Instant, NodeId};
use raft::Term;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

pub(crate) type Cx<'a> = Context<'a, Message>;

/// The version of the protocol.
const VERSION: u32 = 1;

/// The clocks of all nodes begin near the start of 2026. In nanoseconds since 1970.
pub(crate) const EPOCH: u64 = 1_767_225_600_000_000_000;

/// Timers fire at most once in this time, as Go's do on an idle Linux.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

/// After this many steps, the CPU time is checked, and what was printed is dropped.
const STEPS_PER_CHECK: u64 = 1024;

/// A start fails if it is blocked at this many looks in a row. They are a second apart.
const MAX_LOOKS: u32 = 2;

/// A call that this node has made.
struct Outgoing {
    /// The program's own number of the call.
    number: u64,
    to: NodeId,
    method: String,
    deadline: Option<Instant>,
}

/// A call that this node works on.
struct Incoming {
    call: u64,
    from: NodeId,
    method: String,
}

pub(crate) struct Remote {
    pub run: Rc<Run>,
    /// `None` after a failure.
    child: Option<Rc<RefCell<Child>>>,
    /// What the process's clock shows when the node's shows 0.
    origin: u64,
    steps: u64,
    timer: Option<Instant>,
    next_call: u64,
    outgoing: BTreeMap<u64, Outgoing>,
    incoming: BTreeMap<u64, Incoming>,
    /// The nodes that the program may call. `None` if configurations name them.
    callees: Option<Vec<NodeId>>,
    /// The first server of the node's cluster.
    cluster: NodeId,
    pub term: Term,
    pub is_leader: bool,
    /// Whether the process has told its term yet.
    has_status: bool,
    /// Whether the process was told that a later term than its own has had a leader.
    is_outdated: bool,
    /// How often in a row the function that makes the node was found blocked.
    blocked_looks: u32,
}

/// The fields of the event `boot`.
pub(crate) struct Boot<'a> {
    pub role: &'a str,
    pub peers: &'a [NodeId],
    /// The entries between two snapshots of a Raft, or the `maxraftstate` of a service.
    pub limit: i64,
    /// The fields that only this role has.
    pub rest: Record,
}

impl Remote {
    /// Starts the process. Returns the answers that only the role understands.
    pub(crate) fn boot(cx: &mut Cx<'_>, boot: Boot<'_>) -> (Self, Vec<Record>) {
        let (run, seed) = (Run::current(), cx.rng.next_u64());
        let number = run.processes.replace(run.processes.get() + 1);
        // Solutions make seeds and IDs from the time, so no two clocks show the same microsecond.
        let origin = EPOCH + cx.rng.below(10_000) + 20_000 * number;
        let mut remote = Self {
            child: None,
            origin,
            steps: 0,
            timer: None,
            next_call: number << 32,
            outgoing: BTreeMap::new(),
            incoming: BTreeMap::new(),
            callees: (boot.role == "raft").then(|| boot.peers.to_vec()),
            term: Term::default(),
            is_leader: false,
            has_status: false,
            is_outdated: false,
            blocked_looks: 0,
            cluster: if boot.peers.contains(&cx.me) { boot.peers[0] } else { cx.me },
            run,
        };
        let trial = &remote.run.trial;
        let time = origin + cx.now.as_nanos();
        let is_traced = remote.run.is_traced;
        match trial.program.start(trial.scratch.path(), seed, time, trial.schedule, is_traced) {
            Ok(child) => remote.child = Some(Rc::new(RefCell::new(child))),
            Err(why) => remote.run.fail(Failure::new(NoProgress::Script, why)),
        }
        if let Some(child) = &remote.child {
            remote.run.children.borrow_mut().insert(cx.me, Rc::clone(child));
        }
        disk::recover(cx.disk);
        let me = boot.peers.iter().position(|id| *id == cx.me).unwrap_or_default();
        let event = Record::new("boot").with(boot.role).with(seed).with(me);
        let event = event.with_list(boot.peers.iter().map(|id| id.index())).with(boot.limit);
        let mut event = event.with_bytes(cx.disk.state()).with_bytes(cx.disk.snapshot());
        event.fields.extend(boot.rest.fields);
        let answers = remote.step(cx, &event);
        (remote, answers)
    }

    /// Sends an event. Returns the answers that only the role understands.
    pub(crate) fn step(&mut self, cx: &mut Cx<'_>, event: &Record) -> Vec<Record> {
        self.try_step(cx, event).unwrap_or_else(|failure| {
            self.fail(cx.me, failure);
            Vec::new()
        })
    }

    /// Tells Go's scheduler whether the server is outdated, if that has changed.
    fn tell_terms(&mut self, child: &mut Child) {
        let trial = &self.run.trial;
        let is_outdated = self.run.led_terms.borrow().get(&self.cluster) > Some(&self.term);
        let is_parked = trial.schedule.park_one_in > 0 && trial.program.is_go();
        if is_parked && is_outdated != self.is_outdated {
            self.is_outdated = is_outdated;
            child.tell(&Record::new("outdated").with(is_outdated));
        }
    }

    /// Ends the process and the run. It puts the node's name before the facts.
    pub(crate) fn fail(&mut self, me: NodeId, failure: Failure) {
        self.run.fail(Failure { facts: format!("{me} {}", failure.facts), ..failure });
        self.run.children.borrow_mut().remove(&me);
        self.end_process();
    }

    pub(crate) fn is_up(&self) -> bool {
        self.child.is_some()
    }

    fn end_process(&mut self) {
        self.timer = None;
        if let Some(child) = self.child.take() {
            let cpu = &self.run.trial.cpu;
            cpu.set(cpu.get() + child.borrow().cpu_time());
        }
    }

    fn try_step(&mut self, cx: &mut Cx<'_>, event: &Record) -> Outcome<Vec<Record>> {
        let Some(child) = self.child.clone() else { return Ok(Vec::new()) };
        let mut child = child.borrow_mut();
        self.steps += 1;
        if self.steps.is_multiple_of(STEPS_PER_CHECK) {
            child.forget_printed();
            if child.cpu_time() > MAX_CPU {
                let facts = format!("has used more than {MAX_CPU:?} of CPU time");
                return Err(Failure::new(NoProgress::TimeLimit, facts));
            }
        }
        self.tell_terms(&mut child);
        let answers = child.step(self.origin + cx.now.as_nanos(), event);
        if self.run.is_traced {
            let printed = child.take_printed();
            // The failure has the stack of a panic, without its addresses.
            let printed = if answers.is_ok() { &printed } else { stacks::before_stacks(&printed) };
            for line in printed.lines().filter(|line| !line.is_empty()) {
                let (what, detail) = note_of(line);
                cx.note(what, format_args!("{detail}"));
                self.run.trial.hints.add_if_of_labgob(line);
            }
        }
        let mut answers = answers?;
        if self.steps == 1 {
            check_version(&answers.remove(0))?;
        }
        let is_idle = answers.iter().all(|it| it.name == "status" || it.name == "done");
        let (before, mut rest) = ((self.term, self.is_leader), Vec::new());
        for answer in answers {
            if answer.name == "starting" {
                self.check_start(cx.me, answer.bytes(0).map_err(broken_protocol)?);
            } else if !self.on_answer(cx, &answer).map_err(broken_protocol)? {
                rest.push(answer);
            }
        }
        if event.name == "wake" && is_idle && before == (self.term, self.is_leader) {
            cx.note(IDLE, format_args!(""));
        }
        Ok(rest)
    }

    /// Looks at the stacks of a node whose start takes long, and ends the run if it is stuck.
    fn check_start(&mut self, me: NodeId, dump: &[u8]) {
        let dump = String::from_utf8_lossy(dump);
        let place = stacks::unreturned(&dump, self.run.trial.program.sources());
        // The sharded store may ask the controller first, which may be out of reach for long.
        let Some(place) = place.filter(|it| !it.contains("(*Clerk).Query")) else {
            self.blocked_looks = 0;
            return;
        };
        self.blocked_looks += 1;
        if self.blocked_looks == MAX_LOOKS {
            let place = place.replacen(" hasn't", &format!(" of {me} hasn't"), 1);
            let facts = format!(
                "{place}\nThe tests go on only when it has returned. Start each loop with `go`, \
                 and send on applyCh only from such a goroutine"
            );
            self.run.fail(Failure::new(START_UP, facts));
        }
    }

    /// Returns whether the answer is one that all roles have.
    fn on_answer(&mut self, cx: &mut Cx<'_>, answer: &Record) -> Result<bool, String> {
        match answer.name.as_str() {
            "call" => self.on_call(cx, answer)?,
            "reply" => {
                let number = answer.parse(0)?;
                let Some(Incoming { call, from, method }) = self.incoming.remove(&number) else {
                    return Err(format!("there is no open request {number}"));
                };
                cx.send(from, Message::Reply { call, method, reply: answer.bytes(1)?.into() });
            }
            "save" => {
                disk::save(cx.disk, answer.bytes(0)?, answer.bytes(1).ok());
                // The Raft's role looks for commands in the state.
                return Ok(false);
            }
            "status" => {
                // A solution may begin in term -1.
                let term = Term::new(answer.parse::<i64>(0)?.max(0).cast_unsigned());
                let is_leader = answer.parse(1)?;
                if is_leader && !(self.is_leader && self.term == term) {
                    cx.note("became leader", format_args!("{term}"));
                    let mut terms = self.run.led_terms.borrow_mut();
                    let latest = terms.entry(self.cluster).or_default();
                    *latest = term.max(*latest);
                }
                if !self.has_status || (self.term, self.is_leader) != (term, is_leader) {
                    cx.note(STATUS, format_args!("{} {is_leader}", term.get()));
                }
                (self.term, self.is_leader, self.has_status) = (term, is_leader, true);
            }
            "unsaved" => self.run.trial.hints.add_unsaved_field(&answer.parse::<String>(0)?),
            "done" if answer.fields.is_empty() => self.timer = None,
            "done" => {
                let at = Instant::from_nanos(answer.parse::<u64>(0)?.saturating_sub(self.origin));
                self.timer = Some(at.max(cx.now + TIMER_RESOLUTION));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn on_call(&mut self, cx: &mut Cx<'_>, answer: &Record) -> Result<(), String> {
        let (number, to) = (answer.parse(0)?, NodeId::new(answer.parse(1)?));
        if self.callees.as_ref().is_some_and(|it| !it.contains(&to)) {
            return Err(format!("there is no server {}", to.index()));
        }
        let (method, call): (String, u64) = (answer.parse(2)?, self.next_call);
        self.next_call += 1;
        let arguments = answer.bytes(3)?.into();
        cx.send(to, Message::Request { call, method: method.clone(), arguments });
        let deadline = self.run.trial.call_timeout.map(|timeout| cx.now + timeout);
        self.outgoing.insert(call, Outgoing { number, to, method, deadline });
        Ok(())
    }

    pub(crate) fn on_message(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        message: Message,
    ) -> Vec<Record> {
        let event = match message {
            Message::Request { call, method, arguments } => {
                let is_first = self.run.spent_calls.borrow_mut().insert(call);
                if !is_first && !self.run.trial.repeats_requests {
                    cx.note("ignored", format_args!("the course's network wouldn't deliver this"));
                    return Vec::new();
                }
                let event =
                    Record::new("request").with(self.steps).with(from.index()).with(&method);
                self.incoming.insert(self.steps, Incoming { call, from, method });
                event.with_bytes(&*arguments)
            }
            Message::Reply { call, reply, .. } => match self.outgoing.remove(&call) {
                Some(Outgoing { number, .. }) => {
                    Record::new("reply").with(number).with_bytes(&*reply)
                }
                None => return Vec::new(),
            },
            Message::Failed { call } => return self.fail_call(cx, call),
        };
        self.step(cx, &event)
    }

    fn fail_call(&mut self, cx: &mut Cx<'_>, call: u64) -> Vec<Record> {
        let Some(Outgoing { number, to, method, .. }) = self.outgoing.remove(&call) else {
            return Vec::new();
        };
        self.run.spent_calls.borrow_mut().insert(call);
        cx.note("Call returns false", format_args!("{method} to {to}"));
        self.step(cx, &Record::new("fail").with(number))
    }

    /// Returns the oldest call and its deadline.
    fn next_deadline(&self) -> Option<(u64, Instant)> {
        let (call, outgoing) = self.outgoing.first_key_value()?;
        Some((*call, outgoing.deadline?))
    }

    pub(crate) fn on_wakeup(&mut self, cx: &mut Cx<'_>) -> Vec<Record> {
        let mut answers = Vec::new();
        while let Some((call, _)) = self.next_deadline().filter(|(_, at)| *at <= cx.now) {
            answers.extend(self.fail_call(cx, call));
        }
        if self.timer.is_some_and(|at| at <= cx.now) {
            answers.extend(self.step(cx, &Record::new("wake")));
        }
        answers
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.timer.into_iter().chain(self.next_deadline().map(|(_, at)| at)).min()
    }

    /// Sets the process's clock forward to its next timer, and lets that fire. Returns `None` if
    /// that is further off than `budget`, from which it subtracts the time.
    pub(crate) fn skip_to_timer(
        &mut self,
        cx: &mut Cx<'_>,
        budget: &mut Duration,
    ) -> Option<Vec<Record>> {
        let wait = self.timer?.since(cx.now);
        *budget = budget.checked_sub(wait)?;
        self.origin += wait.as_nanos() as u64;
        Some(self.step(cx, &Record::new("wake")))
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        self.end_process();
    }
}

fn check_version(first: &Record) -> Outcome {
    if first.name == "protocol" && first.parse(0) == Ok(VERSION) {
        return Ok(());
    }
    Err(broken_protocol(format!("its first line must be `protocol {VERSION}`")))
}
