//! Recordings of a node that runs in real time, and their replay.
//!
//! A process is a function of its inputs. So a [`Recorder`] writes down these inputs while a node
//! runs, and a [`Replay`] repeats every step from them, on any machine. The package `runtime` records
//! real servers.
//!
//! A recording begins with a [description of the node](Start) and the contents of its disk. For
//! each step, it has the [`Input`], the time, and what the process read from the disk, if the
//! replay can't read that from its own disk.
//!
//! ```
//! use labrpc::recording::{Input, Recorder, Recording, Start};
//! use labrpc::{Context, Disk, Instant, NodeId, Notes, Persister, Process, Rng};
//!
//! /// Saves a random number at each wake-up.
//! struct Dice;
//! impl Process for Dice {
//!     type Message = ();
//!     fn on_message(&mut self, _: &mut Context<'_, ()>, _: NodeId, (): ()) {}
//!     fn on_wakeup(&mut self, cx: &mut Context<'_, ()>) {
//!         let number = cx.rng.next_u64();
//!         cx.disk.save_state(&number.to_le_bytes());
//!     }
//!     fn next_wakeup(&self) -> Option<Instant> { None }
//! }
//!
//! let (me, mut disk) = (NodeId::new(0), Disk::default());
//! let (mut rng, mut notes, mut outbox) = (Rng::new(7), Notes::off(), Vec::new());
//! let start = Start { me, seed: 7, ..Start::default() };
//! let mut recorder = Recorder::new(Vec::new(), &start, &disk)?;
//! for (at, input) in [(5, Input::Boot), (9, Input::Wakeup)] {
//!     recorder.begin_step(Instant::from_nanos(at), true, &input);
//!     let mut disk = recorder.disk(&mut disk);
//!     let now = Instant::from_nanos(at);
//!     let mut cx = Context::new(me, now, &mut rng, &mut disk, &mut outbox, &mut notes);
//!     if input == Input::Wakeup {
//!         Dice.on_wakeup(&mut cx);
//!     }
//! }
//! recorder.flush()?;
//!
//! let recording = Recording::read(recorder.get_ref()).unwrap();
//! let mut replay = recording.replay(|_, _| Ok(Dice), |_, _, _| Ok(()));
//! while let Some(step) = replay.next_step() {
//!     step.unwrap();
//! }
//! assert!(*replay.disk() == disk);
//! # Ok::<(), std::io::Error>(())
//! ```

mod disk;
mod replay;
#[cfg(test)]
mod tests;

pub use crate::times;
pub use disk::RecordedDisk;
pub use replay::{Difference, Recording, Replay, Step};

use crate::{Fingerprint, Instant, NodeId, Persister};
use disk::{Answer, Answers};
use labgob::Bytes;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeSet;
use std::io::{self, Write};

/// The first bytes of a recording, with the version of the format.
const MAGIC: &[u8; 8] = b"lab-rec2";

/// The size of the header of each frame: a length and a checksum.
const HEADER_BYTES: usize = 8;

/// The log at the start of a recording is written in frames of about this size.
const FRAME_BYTES: usize = 1 << 20;

/// Describes a node at the start of a recording.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// The node.
    pub me: NodeId,
    /// The id of the node's cluster. Node ids are unique only within a cluster.
    pub cluster: u64,
    /// The seed of the node's random numbers.
    pub seed: u64,
    /// When the node's clock was at zero, by the machine's clock: nanoseconds since 1970, UTC.
    pub clock: u64,
    /// Identifies the program. A different program may behave differently in the replay.
    pub program: String,
    /// The data that the driver needs to boot the process.
    pub setup: Bytes,
}

impl Default for Start {
    fn default() -> Self {
        let (program, setup) = Default::default();
        Self { me: NodeId::new(0), cluster: 0, seed: 0, clock: 0, program, setup }
    }
}

/// The input of a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Input<B = Bytes> {
    /// The process boots.
    Boot,
    /// The recording began while the process was running. This was its memory.
    Resume(B),
    /// A message of another node, encoded.
    Message(NodeId, B),
    /// The oldest unhandled message that the process sent to itself.
    OwnMessage,
    /// The timer is due, or a sync has [ended](crate::Process::on_synced).
    Wakeup,
    /// The connection to this node broke.
    Lost(NodeId),
    /// Calls of methods that are not part of [`Process`](crate::Process), for example for clients.
    Calls(B),
}

/// Borrowed bytes, encoded like [`Bytes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slice<'a>(pub &'a [u8]);

impl Serialize for Slice<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

/// An item of a recording. Each frame contains one or more items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Item<B, I> {
    Start(Box<Start>),
    /// A part that was on the disk at the start: its set, its number and its content.
    Part(u64, u32, B),
    /// The state on the disk at the start.
    State(B),
    Snapshot(B),
    /// The index of the first record.
    LogStart(u64),
    Record(B),
    /// The nanoseconds since the previous step, and the input of this step.
    Step(u64, I),
    /// What the disk answered in this step.
    Answer(Answer),
    /// Whether the disk has room from now on.
    HasRoom(bool),
    /// A hash of all writes so far.
    Written(u32),
    /// The process takes steps during syncs from here on, and this is its disk's durable end.
    DurableEnd(u64),
    /// A sync of all writes so far begins.
    SyncBegins,
    /// That sync has ended. The next step is a wake-up that stands for `Process::on_synced`.
    SyncEnds,
}

/// Records the steps of a node.
///
/// If writing fails, the recording is incomplete: drop the recorder.
pub struct Recorder<W: Write> {
    file: Frames<W>,
    /// The next recording, if it is prepared.
    next: Option<Next<W>>,
    /// The time of the step that was recorded last.
    last: Instant,
    /// The time of the present step.
    now: Instant,
    has_room: bool,
    answers: Answers,
    /// How many bytes of the recording are copies of what was on the disk before.
    copied: u64,
    /// The hash of all writes that was recorded last.
    written: Fingerprint,
}

/// A prepared recording, which has not begun.
struct Next<W> {
    file: Frames<W>,
    /// The sets and numbers of the parts that it already contains.
    parts: BTreeSet<(u64, u32)>,
}

/// Writes items in frames.
struct Frames<W> {
    out: W,
    written: u64,
    frame: Vec<u8>,
}

impl<W: Write> Frames<W> {
    fn new(mut out: W) -> io::Result<Self> {
        out.write_all(MAGIC)?;
        Ok(Self { out, written: MAGIC.len() as u64, frame: vec![0; HEADER_BYTES] })
    }

    fn add(&mut self, item: &Item<Slice<'_>, &Input<Slice<'_>>>) {
        labgob::encode_into(item, &mut self.frame);
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.frame.len() > HEADER_BYTES {
            let header = header(&self.frame[HEADER_BYTES..]);
            self.frame[..HEADER_BYTES].copy_from_slice(&header);
            self.out.write_all(&self.frame)?;
            self.written += self.frame.len() as u64;
            self.frame.truncate(HEADER_BYTES);
            self.frame.shrink_to(FRAME_BYTES);
        }
        Ok(())
    }
}

impl<W: Write> Recorder<W> {
    /// Begins a recording of a node that hasn't booted yet.
    pub fn new(out: W, start: &Start, disk: &dyn Persister) -> io::Result<Self> {
        Self::begin(Frames::new(out)?, start, disk, Answers::default())
    }

    fn begin(
        mut file: Frames<W>,
        start: &Start,
        disk: &dyn Persister,
        answers: Answers,
    ) -> io::Result<Self> {
        file.add(&Item::Start(Box::new(start.clone())));
        file.add(&Item::State(Slice(disk.state())));
        file.add(&Item::Snapshot(Slice(disk.snapshot())));
        file.add(&Item::LogStart(disk.log().start));
        for index in disk.log() {
            file.add(&Item::Record(Slice(disk.record(index))));
            if file.frame.len() >= FRAME_BYTES {
                file.flush()?;
            }
        }
        file.flush()?;
        Ok(Self {
            copied: file.written,
            file,
            next: None,
            last: Instant::ZERO,
            now: Instant::ZERO,
            has_room: true,
            answers,
            written: Fingerprint::default(),
        })
    }

    /// Returns the destination of the recording.
    pub fn get_ref(&self) -> &W {
        &self.file.out
    }

    /// Returns the size of the steps, without copies of what was on the disk before the recording.
    pub fn step_bytes(&self) -> u64 {
        self.file.written.saturating_sub(self.copied)
    }

    /// Returns how many bytes wait for the next [`flush`](Self::flush).
    pub fn unflushed_bytes(&self) -> usize {
        self.file.frame.len() - HEADER_BYTES
    }

    /// Returns the destination of the recording. Don't write to it.
    pub fn get_mut(&mut self) -> &mut W {
        &mut self.file.out
    }

    /// Prepares the next recording, which will begin while the node runs.
    pub fn prepare_next(&mut self, out: W) -> io::Result<()> {
        self.next = Some(Next { file: Frames::new(out)?, parts: BTreeSet::new() });
        Ok(())
    }

    /// Drops the prepared recording, if there is one.
    pub fn cancel_next(&mut self) {
        self.next = None;
    }

    /// Copies a part from the disk to the prepared recording, if any. Copying all parts could take
    /// too long for one step. Returns whether the prepared recording has all parts, and so can
    /// [begin](Self::begin_next).
    ///
    /// # Errors
    /// If writing fails. The present recording continues, and the prepared one is dropped.
    pub fn copy_part(&mut self, disk: &dyn Persister) -> io::Result<bool> {
        let Some(Next { file, parts }) = &mut self.next else { return Ok(false) };
        for &set in self.answers.used.get_mut().iter() {
            let number = parts.range((set, 0)..=(set, u32::MAX)).count() as u32;
            if let Some(part) = disk.part(set, number) {
                file.add(&Item::Part(set, number, Slice(&part)));
                parts.insert((set, number));
                return file.flush().map(|()| false).inspect_err(|_| self.next = None);
            }
        }
        Ok(true)
    }

    /// Ends this recording and begins the prepared one. Call this between two steps, and not
    /// during a sync. `memory` is the encoded state of the process, and `disk` is its disk.
    ///
    /// # Errors
    /// If writing fails. The present recording continues, and the prepared one is dropped.
    ///
    /// # Panics
    /// If no recording is [prepared](Self::prepare_next).
    pub fn begin_next(
        &mut self,
        start: &Start,
        now: Instant,
        memory: &[u8],
        disk: &dyn Persister,
    ) -> io::Result<()> {
        let Next { file, parts } = self.next.take().expect("the next recording is prepared");
        self.flush()?;
        let mut next = Self::begin(file, start, disk, self.answers.for_next(parts))?;
        next.begin_step(now, disk.has_room(), &Input::Resume(Slice(memory)));
        next.add_durable_end(disk);
        next.flush()?;
        *self = next;
        Ok(())
    }

    /// Records the input of a step. Call this before the step, so that the recording has the step
    /// even if it panics.
    pub fn begin_step(&mut self, now: Instant, has_room: bool, input: &Input<Slice<'_>>) {
        self.prepare_step(now, has_room);
        self.add_step(input);
    }

    /// Prepares a step in which the driver calls methods that are not part of
    /// [`Process`](crate::Process). Record these [calls](Self::add_calls) after the step.
    pub fn prepare_step(&mut self, now: Instant, has_room: bool) {
        self.add_answers();
        self.now = now;
        if self.has_room != has_room {
            self.has_room = has_room;
            self.file.add(&Item::HasRoom(has_room));
        }
    }

    /// Records the calls of the present step, if there were any.
    pub fn add_calls(&mut self, calls: &[u8]) {
        if !calls.is_empty() {
            self.add_step(&Input::Calls(Slice(calls)));
        }
    }

    fn add_step(&mut self, input: &Input<Slice<'_>>) {
        let after = self.now.since(self.last).as_nanos() as u64;
        self.last = self.now;
        self.file.add(&Item::Step(after, input));
    }

    fn add_answers(&mut self) {
        for answer in self.answers.take() {
            if let Answer::OldPart(part) = &answer {
                self.copied += part.len() as u64;
            }
            self.file.add(&Item::Answer(answer));
        }
    }

    /// Returns the disk for the present step.
    pub fn disk<'a>(&'a mut self, disk: &'a mut dyn Persister) -> RecordedDisk<'a> {
        RecordedDisk { disk, answers: &mut self.answers }
    }

    /// Writes all steps since the last call. Call this before the writes of these steps become
    /// durable.
    pub fn flush(&mut self) -> io::Result<()> {
        self.add_written();
        self.file.flush()
    }

    fn add_written(&mut self) {
        self.add_answers();
        if self.written != self.answers.written {
            self.written = self.answers.written;
            self.file.add(&Item::Written(self.written.value() as u32));
        }
    }

    // ---- steps during syncs ------------------------------------------------------------------

    /// Records the disk's [durable end](Persister::durable_end), if it has one. Call this when the
    /// process begins to take steps during syncs. The next two methods are only for such a process.
    pub fn add_durable_end(&mut self, disk: &dyn Persister) {
        if let Some(end) = disk.durable_end() {
            self.add_answers();
            self.file.add(&Item::DurableEnd(end));
        }
    }

    /// Records that a sync of all writes so far begins. [Flush](Self::flush) right after this.
    pub fn begin_sync(&mut self) {
        self.add_written();
        self.file.add(&Item::SyncBegins);
    }

    /// Records that this sync has ended. The next step must call
    /// [`on_synced`](crate::Process::on_synced), with the input [`Input::Wakeup`].
    pub fn end_sync(&mut self) {
        self.add_answers();
        self.file.add(&Item::SyncEnds);
    }
}

fn header(content: &[u8]) -> [u8; HEADER_BYTES] {
    let mut hash = Fingerprint::default();
    hash.bytes(content);
    let mut header = [0; HEADER_BYTES];
    header[..4].copy_from_slice(&(content.len() as u32).to_le_bytes());
    header[4..].copy_from_slice(&(hash.value() as u32).to_le_bytes());
    header
}
