//! What the steps of a process need and produce.

use crate::clients::Frontend;
use crate::journal::Journal;
use crate::options::{Options, Status};
use crate::peers::{Peers, WaitsFor};
use crate::recording::{Recording, RecordingOptions};
use crate::stopper::Stopper;
use labrpc::recording::{Input, Slice, Start};
use labrpc::{Codec, Context, Instant, NodeId, Notes, Persister, Process, Rng, Wire};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

#[expect(clippy::disallowed_types, reason = "this is where the time of processes comes from")]
type SystemClock = std::time::Instant;

#[expect(clippy::disallowed_types, reason = "recordings of several nodes share a time line")]
type WallClock = std::time::SystemTime;

/// The clock of a node: the time since it started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock(SystemClock);

impl Clock {
    pub(crate) fn now(self) -> Instant {
        Instant::ZERO + self.0.elapsed()
    }

    /// Returns when the node started, in nanoseconds since 1970.
    fn origin(self) -> u64 {
        let time = WallClock::UNIX_EPOCH.elapsed().unwrap_or_default();
        time.saturating_sub(self.0.elapsed()).as_nanos() as u64
    }
}

/// Everything that a step of the process needs or produces.
pub(crate) struct StepState<M> {
    pub me: NodeId,
    /// Describes this node in the latest file of the recording. Its random numbers must come from
    /// this seed.
    start: Start,
    pub clock: Clock,
    pub rng: Rng,
    pub journal: Journal,
    pub recording: Recording,
    /// How the frontend has changed the process in this step, for the recording.
    calls: Vec<u8>,
    outbox: Vec<(NodeId, M)>,
    /// Messages of the process to itself. They wait for no sync: if the node crashes, both the
    /// writes and these messages are lost.
    pub loopback: VecDeque<M>,
    notes: Notes,
    pub codec: Codec<M>,
    /// How long the longest step has taken.
    pub longest: Duration,
    /// When the latest step has ended.
    pub stepped_at: Instant,
}

impl<M: Wire> StepState<M> {
    /// Starts the clock of the process.
    pub(crate) fn new(me: u16, rng: Rng, journal: Journal) -> Self {
        Self {
            me: NodeId::new(me),
            start: Start::default(),
            clock: Clock(SystemClock::now()),
            rng,
            journal,
            recording: Recording::default(),
            calls: Vec::new(),
            outbox: Vec::new(),
            loopback: VecDeque::new(),
            notes: Notes::off(),
            codec: Codec::of(),
            longest: Duration::ZERO,
            stepped_at: Instant::ZERO,
        }
    }

    /// Runs the first step, and hands its messages to the connections.
    pub(crate) fn boot<P: Process<Message = M>>(
        &mut self,
        peers: &mut Peers,
        boot: impl FnOnce(&mut Context<'_, M>) -> P,
    ) -> P {
        let process = self.run(Some(Input::Boot), boot);
        self.send(peers, &process);
        process
    }

    /// Runs a step, and hands its messages to the connections. `input` is what the step handles. It
    /// is `None` for a step of the frontend, which reports its calls afterwards.
    pub(crate) fn step<P: Process<Message = M>>(
        &mut self,
        peers: &mut Peers,
        process: &mut P,
        input: Option<Input<Slice<'_>>>,
        f: impl FnOnce(&mut P, &mut Context<'_, M>),
    ) {
        self.run(input, |cx| f(process, cx));
        self.send(peers, process);
    }

    fn run<T>(
        &mut self,
        input: Option<Input<Slice<'_>>>,
        f: impl FnOnce(&mut Context<'_, M>) -> T,
    ) -> T {
        let Self { me, clock, rng, journal, recording, outbox, notes, .. } = self;
        let now = clock.now();
        let result = if let Some(recorder) = recording.recorder() {
            let has_room = journal.has_room();
            match input {
                Some(input) => recorder.begin_step(now, has_room, &input),
                None => recorder.prepare_step(now, has_room),
            }
            f(&mut Context::new(*me, now, rng, &mut recorder.disk(journal), outbox, notes))
        } else {
            f(&mut Context::new(*me, now, rng, journal, outbox, notes))
        };
        self.stepped_at = self.clock.now();
        self.longest = self.longest.max(self.stepped_at.since(now));
        result
    }

    fn send(&mut self, peers: &mut Peers, process: &impl Process<Message = M>) {
        let (journal, steps_during_sync) = (&self.journal, self.steps_during_sync());
        for (to, message) in self.outbox.drain(..) {
            if to == self.me {
                self.loopback.push_back(message);
                continue;
            }
            let is_early = message.may_precede_sync()
                || steps_during_sync && process.may_leave(&message, journal);
            let waits_for = if is_early {
                WaitsFor::Nothing
            } else if !steps_during_sync || journal.is_dirty() {
                WaitsFor::OpenBatch
            } else if journal.is_syncing() {
                WaitsFor::RunningBatch
            } else {
                WaitsFor::Nothing
            };
            peers.send(to.index(), &message, self.codec, waits_for);
        }
    }

    /// Returns whether the process takes [steps during syncs](Process::steps_during_sync).
    pub(crate) fn steps_during_sync(&self) -> bool {
        self.journal.durable_end().is_some()
    }

    /// Lets the process take steps during syncs from now on. All writes must be durable.
    pub(crate) fn allow_steps_during_sync(&mut self) {
        self.journal.track_syncs();
        if let Some(recorder) = self.recording.recorder() {
            recorder.add_durable_end(&self.journal);
        }
        self.recording.flush();
    }

    /// Begins to record all steps, if the user wants that. `cluster` is the id of the cluster.
    pub(crate) fn begin_recording(&mut self, options: &Options, cluster: u64, stopper: &Stopper) {
        let Some(RecordingOptions { limit, program, setup }) = &options.recording else { return };
        let (seed, clock) = (self.rng.next_u64(), self.clock.origin());
        self.rng = Rng::new(seed);
        let (program, setup) = (program.clone(), setup.as_slice().into());
        self.start = Start { me: self.me, cluster, seed, clock, program, setup };
        let begin = || Recording::begin(&options.folder, *limit, &self.start, &self.journal);
        let recording = self.journal.shortages().wait(|_| stopper.is_stopping(), begin);
        self.recording = recording.unwrap_or_default();
    }

    /// Goes on with the recording in another file if the present one is long, so that old files can
    /// be deleted. No sync may be running.
    pub(crate) fn continue_recording<P: Process>(
        &mut self,
        frontend: &impl Frontend<P>,
        process: &P,
    ) {
        if !self.recording.is_next_ready(&self.journal) || !self.loopback.is_empty() {
            return;
        }
        // A replay takes the term and the vote at the start of a file for durable.
        if self.steps_during_sync() && !self.journal.is_state_durable() {
            return;
        }
        let Some(memory) = frontend.memory(process) else { return };
        (self.start.seed, self.start.clock) = (self.rng.clone().next_u64(), self.clock.origin());
        if self.recording.begin_next(&self.start, self.clock.now(), &memory, &self.journal) {
            self.rng = Rng::new(self.start.seed);
        }
    }

    /// Runs a step of the frontend, and records how it has changed the process. It does so after a
    /// panic too, so that a replay repeats the panic.
    pub(crate) fn advance_frontend<P: Process<Message = M>>(
        &mut self,
        peers: &mut Peers,
        process: &mut P,
        frontend: &mut impl Frontend<P>,
        status: &Status,
    ) {
        let step = || self.step(peers, process, None, |it, cx| frontend.advance(it, cx, status));
        let result = catch_unwind(AssertUnwindSafe(step));
        self.record_calls(frontend);
        if let Err(panic) = result {
            resume_unwind(panic);
        }
    }

    /// Records how the frontend has changed the process in the last step.
    pub(crate) fn record_calls<P: Process>(&mut self, frontend: &mut impl Frontend<P>) {
        // Take the calls even if the recording has ended: the frontend doesn't know that.
        self.calls.clear();
        frontend.take_calls(&mut self.calls);
        if let Some(recorder) = self.recording.recorder() {
            recorder.add_calls(&self.calls);
        }
    }
}
