//! Repeats the run of real servers from their [recordings](labrpc::recording).
//!
//! A *life* of a server lasts from a start of the program to its end. It may have several recordings. All
//! lives are put on one time line, so that the run can be shown like a simulated one.

mod hidden;
mod safety;
mod timeline;

use crate::monitor::digest;
use crate::panics::catch_panic;
use crate::simulation::RecordingRaft;
use crate::simulation::state_history::{
    Cluster, LogChange, State, StateHistory, StateRecorder, state_of,
};
use crate::{Failure, viewer};
use hidden::Hidden;
use kvraft_engine::recorded::Setup;
use kvraft_engine::{Gateway, Hosted, Once, OnceOp, Server};
use kvraft_store::Store;
use kvraft_store::recorded::program_over;
use labrpc::recording::{Input, Recording, Step};
use labrpc::{
    Context, Disk, Event, Fingerprint, Instant, NodeId, Note, Persister, Process, Record, SimTime,
    Wire,
};
use raft::{Consensus, Index, Raft};
use safety::Observer;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io, mem};
use timeline::{Life, Moment, Sent, Timeline};

/// With this Raft, a replay of the store uses the code that was compiled for the simulated server.
type Replica<S> = Gateway<S, RecordingRaft<Raft>>;
type Message<S> = <Replica<S> as Process>::Message;

/// Runs with more steps are shown only in part, unless the caller chooses a period.
const MANY_STEPS: usize = 50_000;

/// If the clocks of two servers differ by more, a period of the run may be shown with gaps.
const CLOCK_DIFFERENCE: Duration = Duration::from_secs(1);

/// How many entries to show of the log with which a server begins.
const MAX_FIRST_ENTRIES: u64 = 1000;

/// The note at the first step of a recording that begins while the server runs.
const BEGINNING: &str = "the recording begins";

/// The note after the last step of a life that could not be repeated to its end.
const END: &str = "the replay ends";

/// The run of a recorded cluster.
#[derive(Clone, Debug, Default)]
pub struct RecordedRun {
    /// What happened, in the period that was asked for.
    pub trace: Vec<Record>,
    /// One line about each recording, and one about the first violation of a safety property.
    pub lives: Vec<String>,
    /// The number of steps in all recordings.
    pub steps: usize,
    /// What the reader must know, for example that another program recorded the run.
    pub warnings: Vec<String>,
    /// The first violation of a safety property. If there is none, the first difference from the recordings
    /// or panic of a server.
    pub failure: Option<Failure>,
    /// A hash of the disks of all servers.
    fingerprint: Fingerprint,
    duration: Duration,
    states: StateHistory,
}

impl RecordedRun {
    /// Replaces all keys and values by numbers, so that the run can be shown to others. Equal texts get the
    /// same number, and their lengths stay visible.
    pub fn hide_data(&mut self) {
        let mut hidden = Hidden::default();
        self.trace.iter_mut().for_each(|record| hidden.hide_in_event(&mut record.event));
        self.states.commands.iter_mut().for_each(|command| hidden.hide(command));
        if let Some(failure) = &mut self.failure {
            hidden.hide(&mut failure.facts);
        }
    }

    /// Adds a violation of a safety property, found after a step of `node`. `period` is the part of
    /// the run that is shown.
    fn add_violation(&mut self, node: NodeId, mut failure: Failure, period: &Range<Duration>) {
        let (at, time) = (SimTime::from_nanos(failure.nanos), Duration::from_nanos(failure.nanos));
        if !period.contains(&time) {
            let (from, until) = (time.as_secs().saturating_sub(1), time.as_secs() + 1);
            self.warnings.push(format!(
                "the violation is in another part of the run: see --from {from} --until {until}"
            ));
        }
        // The trace doesn't have the first step of a recording that begins while the server runs.
        let is_step = |record: &&Record| record.at <= at && record.node == Some(node);
        failure.event = self.trace.iter().rfind(is_step).map_or(0, |step| step.number);
        self.lives.push(format!(
            "server {}, at {:.6} s: {}: {} (n0 is server 1)",
            node.index() + 1,
            time.as_secs_f64(),
            failure.property,
            failure.facts
        ));
        self.failure = Some(failure);
    }

    /// Returns a page that shows the run. `command` is the command that made it.
    pub fn html(&self, command: &str) -> String {
        let mut page = ::viewer::Page {
            title: "Recorded run".to_string(),
            about: "what real servers did".to_string(),
            fingerprint: self.fingerprint.value(),
            command: Some(command.to_string()),
            duration: self.duration,
            ..viewer::page(&self.trace, &self.states, self.failure.as_ref())
        };
        // Users count servers from 1.
        for (number, lane) in (1..).zip(&mut page.lanes) {
            lane.name = format!("server {number}");
        }
        page.html()
    }
}

/// Returns the recordings in a folder and in the folders below it, down to `depth` levels. A depth of 1 means
/// the folder alone. Recordings of the same folder are in the order in which they were made.
///
/// # Errors
/// If a folder can't be read.
pub fn find(folder: &Path, depth: usize) -> io::Result<Vec<PathBuf>> {
    let mut entries: Vec<(bool, Option<u64>, PathBuf)> = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let (name, path) = (entry.file_name(), entry.path());
        let number = name.to_str().and_then(|name| name.strip_prefix("recording-")?.parse().ok());
        if number.is_some() || depth > 1 && entry.file_type()?.is_dir() {
            entries.push((number.is_none(), number, path));
        }
    }
    entries.sort_unstable();
    let mut found = Vec::new();
    for (is_folder, _, path) in entries {
        found.append(&mut if is_folder { find(&path, depth - 1)? } else { vec![path] });
    }
    Ok(found)
}

/// Returns the store with which a server of the program `kvraft` has begun.
pub fn store_of(setup: &Setup) -> Store {
    Store::with_executor(setup.max_data).with_recorded_limits(setup.service_flags())
}

/// Repeats the run of a cluster. `recordings` has the recordings of each server in the order in which
/// they were made, each with its name. `service` returns the service in its initial state. `period` is the
/// part of the run to show, since the start of the first server. By default, the whole run is shown. Of a
/// long run, only the end is shown, or the part with a violation of a safety property.
///
/// # Errors
/// If no recording can be read, or if they belong to several clusters.
pub fn replay<S: Hosted>(
    recordings: &[(String, Vec<u8>)],
    service: impl Fn(&Setup) -> S,
    period: Option<Range<Duration>>,
) -> Result<RecordedRun, String> {
    let (mut run, files) = (RecordedRun::default(), recordings);
    let recordings = read_all::<S>(files)?;
    let readable = recordings.iter().filter_map(|(_, recording)| recording.as_ref().ok());
    let (whole, steps) = whole_run(readable.map(|(recording, _)| recording));
    let length = Duration::from_nanos(whole.end - whole.start);
    let part = (period.is_none() && steps > MANY_STEPS)
        .then(|| length.mul_f64(MANY_STEPS as f64 / steps as f64));
    if let Some(part) = part {
        run.warnings.push(format!(
            "the run took {:.1} s, and only the last {:.1} s are shown. To see another part, use --from \
             and --until",
            length.as_secs_f64(),
            part.as_secs_f64()
        ));
    }
    let start = part.map_or(Duration::ZERO, |part| length.saturating_sub(part));
    let period = period.unwrap_or(start..Duration::MAX);
    let nanos = |time: Duration| time.as_nanos().min(u128::from(u64::MAX)) as u64;
    let shown = whole.start.saturating_add(nanos(period.start.saturating_sub(CLOCK_DIFFERENCE)))
        ..whole.start.saturating_add(nanos(period.end.saturating_add(CLOCK_DIFFERENCE)));
    let mut states = StateRecorder::default();
    let (lives, is_other_program) =
        replay_lives(recordings, &service, &mut states, &shown, &mut run);
    if lives.is_empty() {
        return Err(run.lives.join("\n"));
    }
    let servers = lives.iter().map(|life| life.node.index() as u16 + 1).max();
    let servers: Vec<_> = (0..servers.unwrap_or_default()).map(NodeId::new).collect();
    let timeline = Timeline::of(lives);
    let violation =
        if is_other_program { None } else { safety::first_violation(&timeline, servers.len()) };
    if let (Some(part), Some((_, failure))) = (part, &violation)
        && let at = Duration::from_nanos(failure.nanos)
        && at < period.start
    {
        drop((run, states, timeline));
        let end = at + part / 10;
        let mut run = replay(files, service, Some(end.saturating_sub(part)..end))?;
        run.warnings.push(format!(
            "the run took {:.1} s, and only {:.1} s with a violation are shown",
            length.as_secs_f64(),
            part.as_secs_f64()
        ));
        return Ok(run);
    }
    run.states = states.history().clone();
    run.states.clusters = vec![Cluster { name: "servers".into(), servers }];
    run.duration = timeline.duration().min(period.end);
    (run.trace, run.states.changes) = timeline.into_records(&period);
    let end = run.trace.iter().find(|record| is_note(&record.event, END));
    if let (Some(failure), Some(end)) = (&mut run.failure, end) {
        (failure.event, failure.nanos) = (end.number, end.at.as_nanos());
    }
    if let Some((node, failure)) = violation {
        run.add_violation(node, failure, &period);
    }
    Ok(run)
}

/// Replays all lives of the servers. Returns them, and whether another version of the program has recorded one.
fn replay_lives<S: Hosted>(
    recordings: Vec<Named<'_>>,
    service: &impl Fn(&Setup) -> S,
    states: &mut StateRecorder,
    shown: &Range<u64>,
    run: &mut RecordedRun,
) -> (Vec<Life<Message<S>>>, bool) {
    let mut lives: Vec<Life<Message<S>>> = Vec::new();
    let (mut last, mut is_other_program) = (None, false);
    let program = program_over::<RecordingRaft<Raft>>();
    for (name, recording) in recordings {
        let (recording, setup) = match recording {
            Ok(contents) => contents,
            Err(why) => {
                run.lives.push(format!("{name}: can't be replayed: {why}"));
                continue;
            }
        };
        let (life, disk, failure) = replay_life(&recording, &setup, service, states, shown);
        let recorded_by = &recording.start.program;
        // An earlier program with the same hash does the same, except in rare situations: a later one may ask it to mark its disk.
        let has_same_hash = program.split(',').next() == recorded_by.split(',').next();
        let is_earlier = has_same_hash && program.starts_with(recorded_by.as_str());
        let is_same = *recorded_by == program || is_earlier && failure.is_none();
        if !is_same && !mem::replace(&mut is_other_program, true) {
            run.warnings.push(format!(
                "{name} was recorded by another version of the program ({recorded_by}; this one is \
                 {program}), which may have done something else. So the safety of the cluster isn't checked"
            ));
        }
        let mut line = describe(name, &recording, &life, failure.as_ref());
        if failure.is_none()
            && let Some((before, setup, disk)) = &last
            && !continues(before, setup, disk, &recording, service)
        {
            line += ". Before its start, it wrote something that isn't recorded";
        }
        run.lives.push(line);
        run.steps += life.steps;
        run.fingerprint.word(hash(&disk));
        run.failure = run.failure.take().or(failure);
        match lives.last_mut() {
            Some(before) if before.node == life.node && life.is_resumed => before.extend(life),
            _ => lives.push(life),
        }
        last = Some((recording, setup, disk));
    }
    (lives, is_other_program)
}

/// Says which steps a recording has, and whether the replay did the same.
fn describe<M>(
    name: &str,
    recording: &Recording<'_>,
    life: &Life<M>,
    failure: Option<&Failure>,
) -> String {
    let result = match failure {
        None if life.steps == 0 => "nothing recorded",
        None => "wrote the same to its disk",
        Some(failure) => failure.facts.as_str(),
    };
    let line = format!("{name}: server {}, {} steps: {result}", life.node.index() + 1, life.steps);
    match recording.incomplete_bytes {
        0 => line,
        bytes => format!("{line}; the last {bytes} bytes can't be read"),
    }
}

/// The name of a recording, and its contents.
type Named<'a> = (&'a String, Result<(Recording<'a>, Setup), String>);

/// Reads all recordings. Refuses recordings of several clusters, because their servers have the
/// same numbers.
fn read_all<S: Hosted>(files: &[(String, Vec<u8>)]) -> Result<Vec<Named<'_>>, String> {
    let recordings: Vec<_> = files.iter().map(|(name, it)| (name, read::<S>(it))).collect();
    let mut clusters = recordings.iter().filter_map(|(name, recording)| {
        recording.as_ref().ok().map(|(recording, _)| (*name, recording.start.cluster))
    });
    if let Some((first, cluster)) = clusters.next()
        && let Some((other, _)) = clusters.find(|(_, other)| *other != cluster)
    {
        return Err(format!(
            "{first} and {other} belong to different clusters: replay the folder of one cluster only"
        ));
    }
    drop(clusters);
    Ok(recordings)
}

/// Returns the time of the whole run by the clocks of the machines, and the number of its steps.
fn whole_run<'a>(recordings: impl Iterator<Item = &'a Recording<'a>>) -> (Range<u64>, usize) {
    let (mut start, mut end, mut all_steps) = (u64::MAX, 0, 0);
    for recording in recordings {
        let (steps, times) = recording.steps();
        let time = |at: &Instant| recording.start.clock.saturating_add(at.as_nanos());
        (start, end) = (start.min(time(times.start())), end.max(time(times.end())));
        all_steps += steps;
    }
    (start.min(end)..end, all_steps)
}

fn read<S: Hosted>(bytes: &[u8]) -> Result<(Recording<'_>, Setup), String> {
    let recording = Recording::read(bytes)?;
    let setup: Setup =
        labgob::decode(&recording.start.setup).map_err(|error| format!("its setup: {error}"))?;
    if recording.start.me.index() >= u16::MAX.into() {
        return Err(format!("it is of {}, which no cluster has", recording.start.me));
    }
    match setup.other_service::<S>() {
        Some(other) => Err(format!("this is the recording of another service, {other}")),
        None => Ok((recording, setup)),
    }
}

/// Returns whether a server began the recording `next` with the disk that it had at the end of
/// `before`. After a crash, the last writes may be lost.
fn continues<S: Hosted>(
    before: &Recording<'_>,
    setup: &Setup,
    disk: &Disk,
    next: &Recording<'_>,
    service: &impl Fn(&Setup) -> S,
) -> bool {
    let is_start = |disk: &Disk| hash(disk) == hash(next.disk());
    let leads_to_start = |steps: Recording<'_>| {
        is_start(&replay_life(&steps, setup, service, &mut StateRecorder::default(), &(0..0)).1)
    };
    before.start.me != next.start.me
        || is_start(disk)
        || leads_to_start(before.without_last_writes())
        || leads_to_start(before.up_to_last_sync())
}

/// Returns a hash of everything on a disk but the parts of large states.
fn hash(disk: &Disk) -> u64 {
    let mut hash = Fingerprint::default();
    hash.bytes(disk.state());
    hash.bytes(disk.snapshot());
    hash.word(disk.log().start);
    disk.log().for_each(|index| hash.bytes(disk.record(index)));
    hash.value()
}

fn replay_life<S: Hosted>(
    recording: &Recording<'_>,
    setup: &Setup,
    service: &impl Fn(&Setup) -> S,
    states: &mut StateRecorder,
    shown: &Range<u64>,
) -> (Life<Message<S>>, Disk, Option<Failure>) {
    // Unlike `Setup::replay`, this uses a Raft that the monitors can watch.
    let boot = |cx: &mut Context<'_, _>, memory: Option<&[u8]>| {
        let (service, config) = (Once::new(service(setup)), setup.config.clone());
        if let Some(memory) = memory {
            return Gateway::resume(cx, memory, service, config);
        }
        let founders = if cx.me.index() < setup.servers.into() { setup.servers } else { 0 };
        let servers: Vec<NodeId> = (0..founders).map(NodeId::new).collect();
        let server = Server::boot(cx, &servers, service, config);
        Ok(Gateway::new(cx, server))
    };
    let mut replay = recording.replay(boot, Gateway::repeat);
    let start = &recording.start;
    let mut life = Life {
        node: start.me,
        clock: start.clock,
        times: (Instant::ZERO, Instant::ZERO),
        steps: 0,
        moments: Vec::new(),
        sent: Vec::new(),
        observers: Vec::new(),
        is_resumed: false,
    };
    let mut observer = Observer::default();
    let mut state = None;
    let result = catch_panic(|| {
        while let Some(step) = replay.next_step() {
            let step =
                step.map_err(|difference| Failure::new("same run", difference.to_string()))?;
            life.times = (if life.steps == 0 { step.at } else { life.times.0 }, step.at);
            life.steps += 1;
            let (Some(gateway), disk) = (replay.process(), replay.disk()) else { continue };
            observer.add(life.steps - 1, step.at, gateway, disk);
            observer.confirmed = replay.confirmed_steps();
            if !shown.contains(&start.clock.saturating_add(step.at.as_nanos())) {
                state = None;
                if matches!(step.input, Input::Boot | Input::Resume(_)) {
                    add_step(&mut life, step, None);
                }
                continue;
            }
            let (raft, applied) = (gateway.server().raft(), gateway.server().applied());
            let now = state_of(raft.view(), &raft.status(), start.me, raft.leader(), applied);
            let log = log_change(gateway, disk, state.is_none(), states);
            let change = (state != Some(now) || log.is_some()).then_some((now, log));
            state = Some(now);
            add_step(&mut life, step, change);
        }
        Ok(())
    });
    let failure = result.err();
    if let (Some(failure), Some(last)) = (&failure, life.moments.last_mut()) {
        last.notes.push(Note { what: END, detail: failure.facts.clone() });
    }
    life.observers.push(observer);
    (life, replay.disk().clone(), failure)
}

fn add_step<M: Wire>(life: &mut Life<M>, step: Step<M>, state: Option<(State, Option<LogChange>)>) {
    let Step { at, input, message, notes, sent } = step;
    let deliver = |from| Event::Deliver {
        from,
        sent: SimTime::ZERO, // `Timeline` finds it
        message: message.as_ref().map_or_default(|it| format!("{it:?}")),
    };
    let mut received = None;
    let event = match input {
        Input::Boot => Event::Boot { life: 0 },
        Input::Resume(_) => {
            life.is_resumed = true;
            Event::Note { what: BEGINNING.to_string(), detail: String::new() }
        }
        Input::Message(from, content) => {
            received = Some(digest(&content));
            deliver(from)
        }
        Input::OwnMessage => deliver(life.node),
        Input::Wakeup => Event::Wake,
        Input::Lost(peer) => Event::Lost { peer },
        Input::Calls(_) => Event::Poke,
    };
    let others = sent.into_iter().filter(|(to, _)| *to != life.node);
    life.sent.extend(others.map(|(to, message)| Sent::new(at, to, message)));
    life.moments.push(Moment { at, event, received, notes, state });
}

fn is_note(event: &Event, note: &str) -> bool {
    matches!(event, Event::Note { what, .. } if what == note)
}

/// Returns how the last step changed the log.
fn log_change<S: Hosted>(
    gateway: &Replica<S>,
    disk: &Disk,
    is_first: bool,
    states: &mut StateRecorder,
) -> Option<LogChange> {
    let raft = gateway.server().raft().view()?;
    let log = raft.log();
    let from = if is_first {
        Index::new(log.end.get().saturating_sub(MAX_FIRST_ENTRIES))
    } else {
        Index::new(disk.writes().log_from?)
    };
    let from = from.max(log.start);
    // The quotes let `Hidden` replace commands of another version.
    let describe = |bytes: &[u8]| {
        let known = kvraft_engine::describe::<OnceOp<S::Op>>(bytes);
        known.or_else(|| Some(format!("\"{}\"", bytes.escape_ascii())))
    };
    let entries = Index::span(from, log.end.prev()).map_while(|index| {
        let (term, command) = raft.entry(disk, index)?;
        Some((term, states.command(0, command, &describe)))
    });
    Some(LogChange { from, entries: entries.collect() })
}
