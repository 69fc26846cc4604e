//! Makes the steps of a run, and notices a step that never returns.

use super::step;
use crate::cli::watchdog::STEP_TIMEOUT;
use harness::internal::{Action, Listener, ManualCluster, Sent};
use harness::panics::catch_panic;
use harness::raft_cluster::{Applier, RaftImpl, RaftLab, Setup};
use harness::run::Testbed;
use harness::simulation::progress::{Position, ProgressCounter};
use harness::{ENDLESS, Failure, Outcome};
use labrpc::{CrashPoint, Trace};
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

/// A run is stuck when this many checks in a row see no progress. They take half of
/// [`STEP_TIMEOUT`], and a repeat of the run gets the other half.
const CHECKS: u32 = 100;

/// All that decides a run, except its steps.
#[derive(Clone, Copy)]
pub(crate) struct Settings {
    pub raft: RaftImpl,
    pub servers: usize,
    pub seed: u64,
}

/// What a run has found so far. Never call the code under test with the lock: it may hang.
#[derive(Default)]
pub(crate) struct Shared<T>(Mutex<T>);

impl<T> Shared<T> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Settings {
    /// Boots a cluster on another thread, and lets `work` control it. Returns what `work` has
    /// found, even if it panics or hangs. A thread that hangs is left behind.
    pub(crate) fn run<T: Default + Send + 'static>(
        self,
        trace: Trace,
        work: impl FnOnce(RaftLab, Arc<Shared<T>>) -> Outcome + Clone + Send + 'static,
    ) -> (T, Outcome) {
        let first = self.start(trace.clone(), work.clone());
        let mut place = match first.wait() {
            Ok(outcome) => return first.end(outcome),
            Err(place) => place,
        };
        // The machine may have stalled. A call hangs only if a repeat gets stuck meanwhile too.
        let repeat = self.start(trace, work);
        loop {
            if let Ok(outcome) = repeat.wait() {
                return repeat.end(outcome);
            }
            if let Ok(outcome) = first.outcome.try_recv() {
                return first.end(outcome);
            }
            if first.progress.position() == place {
                let facts = format!("a method of the Raft hasn't returned after {STEP_TIMEOUT:?}");
                return first.end(Err(Failure::new(ENDLESS, facts)));
            }
            place = first.progress.position();
        }
    }

    /// Returns when the thread has started.
    fn start<T: Default + Send + 'static>(
        self,
        trace: Trace,
        work: impl FnOnce(RaftLab, Arc<Shared<T>>) -> Outcome + Send + 'static,
    ) -> Attempt<T> {
        let (found, progress) = (Arc::<Shared<T>>::default(), ProgressCounter::default());
        let (shared, counter) = (Arc::clone(&found), progress.clone());
        let (sender, outcome) = mpsc::channel();
        let (has_started, start) = mpsc::channel();
        thread::spawn(move || {
            let _ = has_started.send(());
            sender.send(catch_panic(|| {
                let applier = Applier::Snapshots { every: 10 };
                let setup = Setup { applier, ..Setup::new(self.servers) };
                let lab = RaftLab::new(self.raft, setup, self.seed, trace);
                lab.cluster_mut().simulation_mut().set_progress_counter(counter);
                work(lab, shared)
            }))
        });
        let _ = start.recv();
        Attempt { found, progress, outcome }
    }
}

/// A run on a thread of its own.
struct Attempt<T> {
    found: Arc<Shared<T>>,
    progress: ProgressCounter,
    outcome: mpsc::Receiver<Outcome>,
}

impl<T: Default> Attempt<T> {
    /// Returns the position of the run if it is stuck.
    fn wait(&self) -> Result<Outcome, Position> {
        let mut checks = 0;
        while checks < CHECKS {
            let position = self.progress.position();
            if let Ok(outcome) = self.outcome.recv_timeout(STEP_TIMEOUT / 2 / CHECKS) {
                return Ok(outcome);
            }
            checks = if self.progress.position() == position { checks + 1 } else { 0 };
        }
        Err(self.progress.position())
    }

    fn end(&self, outcome: Outcome) -> (T, Outcome) {
        (std::mem::take(&mut *self.found.lock()), outcome)
    }
}

#[derive(Default)]
struct History {
    sent: RefCell<Vec<Rc<Sent>>>,
    parts: RefCell<Vec<Action>>,
}

impl Listener for History {
    fn on_action(&self, action: Action, _: bool) {
        if !step::is_compound(&action) {
            self.parts.borrow_mut().push(action);
        }
    }

    fn on_sent(&self, sent: &Rc<Sent>) {
        self.sent.borrow_mut().push(Rc::clone(sent));
    }
}

/// A cluster that makes one step at a time.
pub(crate) struct Player {
    pub lab: RaftLab,
    /// `None` after [`Action::Release`].
    cluster: Option<ManualCluster>,
    history: Rc<History>,
}

impl Player {
    pub(crate) fn new(lab: RaftLab) -> Self {
        let history = Rc::new(History::default());
        ManualCluster::listen(&lab, history.clone());
        Self { cluster: Some(ManualCluster::new(&lab)), lab, history }
    }

    /// Returns the messages from this number on.
    pub(crate) fn sent_since(&self, number: usize) -> Vec<Rc<Sent>> {
        self.history.sent.borrow()[number..].to_vec()
    }

    /// Returns the simple steps that were made since the last call.
    pub(crate) fn take_parts(&self) -> Vec<Action> {
        self.history.parts.take()
    }

    pub(crate) fn time_to_timer(&self, server: usize) -> Option<Duration> {
        self.cluster.as_ref()?.time_to_timer(server)
    }

    /// Says why a step is impossible now, or would blame a correct Raft.
    pub(crate) fn check(&self, step: &Action) -> Result<(), String> {
        let cluster = self.cluster.as_ref().ok_or("the run has ended")?;
        let mut needed = step::servers(step);
        if let Some(number) = step::message(step) {
            let all = self.history.sent.borrow();
            let sent = all.get(number).ok_or("its message hasn't been sent")?;
            needed.push(sent.to());
            if step::is_compound(step) {
                needed.push(sent.from());
            }
        }
        if matches!(step, Action::Restart(_) | Action::Drop(_)) {
            return Ok(());
        }
        if let Some(server) = needed.iter().find(|it| !self.lab.is_up(**it)) {
            return Err(format!("n{server} is down"));
        }
        match *step {
            Action::Propose(a) | Action::AwaitMessage(a, _) | Action::RepeatLatest(a, _)
                if !cluster.status(a).is_leader =>
            {
                Err(format!("n{a} doesn't lead"))
            }
            Action::RepeatLatest(a, b) if cluster.status(b).term > cluster.status(a).term => {
                Err(format!("n{b} has a later term than n{a}"))
            }
            Action::Timer(a) if cluster.time_to_timer(a).is_none() => {
                Err(format!("n{a} has no timer"))
            }
            _ => Ok(()),
        }
    }

    /// Makes a step that has passed the [check](Self::check).
    pub(crate) fn step(&mut self, step: &Action) -> Outcome {
        catch_panic(|| self.dispatch(step))
    }

    fn dispatch(&mut self, step: &Action) -> Outcome {
        let cluster = self.cluster.as_mut().expect("the step is checked");
        let sent = |number: usize| Rc::clone(&self.history.sent.borrow()[number]);
        match *step {
            Action::Deliver(number) => cluster.deliver(&sent(number))?,
            Action::Drop(_) => {}
            Action::Propose(a) => cluster.propose(a, 1)?,
            Action::Snapshot(a) => cluster.take_snapshot(a)?,
            Action::Crash(a) => self.lab.crash_at(a, CrashPoint::Now),
            Action::Restart(a) => cluster.restart(a)?,
            Action::PlanCrash(a, writes) => cluster.plan_crash(a, writes),
            Action::CancelCrash(a) => cluster.cancel_crash(a),
            Action::Timer(a) => {
                cluster.let_time_pass(a, cluster.time_to_timer(a).unwrap_or_default())?;
            }
            Action::Wait(a, time) => cluster.let_time_pass(a, time)?,
            Action::Campaign(a) => cluster.campaign(a)?,
            Action::AwaitMessage(a, b) => cluster.await_message(a, b)?,
            Action::DeliverWithAnswers(number) => cluster.deliver_with_answers(&sent(number))?,
            Action::RepeatLatest(a, b) => cluster.repeat_latest(a, b)?,
            Action::Exchange(a, b, times) => cluster.exchange(a, b, times)?,
            Action::Commit(a, ref others) => _ = cluster.try_commit(a, others)?,
            Action::Elect(a, ref others) => _ = cluster.try_elect(a, others)?,
            Action::Release => {
                let cluster = self.cluster.take().expect("the step is checked");
                self.lab.run(|_| async move { cluster.release_and_agree().await })?;
            }
        }
        self.lab.simulation().outcome()
    }
}
