//! Repeats the steps of a recorded node.

// The functions are inline, so that only programs that replay recordings compile them.

use super::disk::Answers;
use super::{HEADER_BYTES, Input, Item, MAGIC, RecordedDisk, Start, header};
use crate::{
    Context, Disk, Fingerprint, Instant, NodeId, Note, Notes, Persister, Process, Rng, Wire,
};
use labgob::Bytes;
use labgob::internal::{decode_long, decode_long_prefix};
use std::collections::VecDeque;
use std::fmt;
use std::iter::{Flatten, Peekable};
use std::ops::RangeInclusive;

/// The highest valid log index. Higher ones could overflow.
const MAX_INDEX: u64 = u64::MAX >> 1;

/// The latest valid time, in nanoseconds: 292 years. Near `u64::MAX`, each new timer would be due
/// at once.
const MAX_TIME: u64 = u64::MAX >> 1;

/// A recording of a node, from its start to its end.
#[derive(Clone, Debug)]
pub struct Recording<'a> {
    /// The description of the node.
    pub start: Start,
    disk: Disk,
    /// The frames that contain the steps. All are complete and valid.
    frames: Vec<&'a [u8]>,
    /// How many bytes at the end are incomplete. This is normal after a crash.
    pub incomplete_bytes: usize,
}

impl<'a> Recording<'a> {
    /// Reads a recording. The end may be incomplete.
    ///
    /// # Errors
    /// If this isn't a recording, or one of another version, or if its beginning is incomplete.
    #[inline]
    pub fn read(bytes: &'a [u8]) -> Result<Self, String> {
        let mut rest = bytes
            .strip_prefix(MAGIC)
            .ok_or("this isn't a recording, or another version of the program made it")?;
        let mut frames = Vec::new();
        while let Some((frame, after)) = split_frame(rest) {
            frames.push(frame);
            rest = after;
        }
        let mut frames = frames.into_iter().peekable();
        let (mut start, mut disk) = (None, Disk::default());
        while let Some(frame) = frames.next_if(|frame| !is_step(frame)) {
            for item in Items(frame) {
                match item? {
                    Item::Start(it) => start = Some(*it),
                    Item::Part(set, number, part) => disk.save_part(set, number, &part),
                    Item::State(state) => disk.save_state(&state),
                    Item::Snapshot(snapshot) => disk.save_snapshot(&snapshot),
                    Item::LogStart(first) if first <= MAX_INDEX => disk.trim(first),
                    Item::Record(record) => disk.append(disk.log().end, &record),
                    item => return Err(format!("{item:?} is not part of a disk")),
                }
            }
        }
        disk.begin_step();
        let start = start.ok_or("the recording ends before its first step")?;
        Ok(Self { start, disk, frames: frames.collect(), incomplete_bytes: rest.len() })
    }

    /// Returns the disk as it was before the first step.
    #[inline]
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Returns the number of steps, and the times of the first and the last one.
    #[inline]
    pub fn steps(&self) -> (usize, RangeInclusive<Instant>) {
        let (mut count, mut first, mut last) = (0, Instant::ZERO, Instant::ZERO);
        for item in self.frames.iter().flat_map(|frame| Items(frame).map_while(Result::ok)) {
            if let Item::Step(after, _) = item {
                last = Instant::from_nanos(last.as_nanos().saturating_add(after));
                first = if count == 0 { last } else { first };
                count += 1;
            }
        }
        (count, first..=last)
    }

    /// Returns the recording up to where its writes are known to be durable. A crash may have undone
    /// the later writes.
    #[must_use]
    #[inline]
    pub fn without_last_writes(&self) -> Self {
        let (mut last_write, mut begun, mut synced) = (self.frames.len(), 0, None);
        for (number, frame) in self.frames.iter().enumerate() {
            for item in Items(frame).map_while(Result::ok) {
                match item {
                    Item::Written(_) => last_write = number,
                    // Both end their frames.
                    Item::DurableEnd(_) => synced = Some(number + 1),
                    Item::SyncBegins => begun = number + 1,
                    Item::SyncEnds => synced = Some(begun),
                    _ => {}
                }
            }
        }
        Self { frames: self.frames[..synced.unwrap_or(last_write)].to_vec(), ..self.clone() }
    }

    /// Returns the recording up to the beginning of its last sync. If the process takes
    /// [steps during syncs](Process::steps_during_sync), a crash has undone all later writes.
    #[must_use]
    #[inline]
    pub fn up_to_last_sync(&self) -> Self {
        let begins_sync = |frame: &&[u8]| {
            Items(frame).map_while(Result::ok).any(|item| matches!(item, Item::SyncBegins))
        };
        let end = self.frames.iter().rposition(begins_sync).map_or(self.frames.len(), |it| it + 1);
        Self { frames: self.frames[..end].to_vec(), ..self.clone() }
    }

    /// Prepares to repeat the steps. `boot` creates the process from its disk or, if there is one,
    /// from its [saved memory](Input::Resume). `call` repeats the recorded [calls](Input::Calls).
    pub fn replay<P: Process, B, C>(&self, boot: B, call: C) -> Replay<'a, P, B, C>
    where
        B: FnOnce(&mut Context<'_, P::Message>, Option<&[u8]>) -> Result<P, String>,
        C: FnMut(&mut P, &mut Context<'_, P::Message>, &[u8]) -> Result<(), String>,
    {
        let frames: Vec<_> = self.frames.iter().copied().map(Items).collect();
        Replay {
            me: self.start.me,
            now: Instant::ZERO,
            rng: Rng::new(self.start.seed),
            disk: self.disk.clone(),
            answers: Answers::for_replay(),
            notes: Notes::on(),
            loopback: VecDeque::new(),
            process: None,
            boot: Some(boot),
            call,
            items: frames.into_iter().flatten().peekable(),
            steps: 0,
            confirmed: 0,
            synced: Fingerprint::default(),
            syncing: (Fingerprint::default(), 0),
        }
    }
}

/// Returns the content of the first frame and the bytes after the frame, if it is complete and
/// valid.
#[inline]
fn split_frame(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
    let content = bytes.get(HEADER_BYTES..HEADER_BYTES.checked_add(length)?)?;
    (header(content) == bytes[..HEADER_BYTES]).then(|| (content, &bytes[HEADER_BYTES + length..]))
}

/// Returns whether a frame contains steps, instead of contents of the disk.
#[inline]
fn is_step(frame: &[u8]) -> bool {
    let Some(Ok(first)) = Items(frame).next() else { return false };
    !matches!(
        first,
        Item::Start(_)
            | Item::Part(..)
            | Item::State(_)
            | Item::Snapshot(_)
            | Item::LogStart(_)
            | Item::Record(_)
    )
}

/// The items in a frame. After an invalid one, the iterator repeats the error.
struct Items<'a>(&'a [u8]);

impl Iterator for Items<'_> {
    type Item = Result<Item<Bytes, Input>, String>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        (!self.0.is_empty()).then(|| {
            let (item, rest) =
                decode_long_prefix(self.0).map_err(|error| format!("invalid contents: {error}"))?;
            self.0 = rest;
            Ok(item)
        })
    }
}

/// A step that was repeated.
#[derive(Clone, Debug)]
pub struct Step<M> {
    /// When the step was taken, by the clock of the node.
    pub at: Instant,
    /// Its input.
    pub input: Input,
    /// The message that it handled.
    pub message: Option<M>,
    /// What the process noted.
    pub notes: Vec<Note>,
    /// The messages that it sent, also those to itself.
    pub sent: Vec<(NodeId, M)>,
}

/// Why a replay ends early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// In a step since the last sync, the process wrote something else to its disk than the
    /// recorded process.
    Writes,
    /// The recording can't be decoded or repeated.
    Invalid(String),
}

impl fmt::Display for Difference {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Writes => f.write_str("the replay writes something else to the disk"),
            Self::Invalid(why) => write!(f, "the recording is invalid: {why}"),
        }
    }
}

/// Repeats the steps of a recorded node, one by one.
pub struct Replay<'a, P: Process, B, C> {
    me: NodeId,
    now: Instant,
    rng: Rng,
    disk: Disk,
    answers: Answers,
    notes: Notes,
    loopback: VecDeque<P::Message>,
    process: Option<P>,
    boot: Option<B>,
    call: C,
    items: Peekable<Flatten<std::vec::IntoIter<Items<'a>>>>,
    steps: usize,
    confirmed: usize,
    /// The hash of all writes that are durable.
    synced: Fingerprint,
    /// What `synced` and `confirmed` become at the end of the running sync.
    syncing: (Fingerprint, usize),
}

impl<P, B, C> Replay<'_, P, B, C>
where
    P: Process,
    P::Message: Wire,
    B: FnOnce(&mut Context<'_, P::Message>, Option<&[u8]>) -> Result<P, String>,
    C: FnMut(&mut P, &mut Context<'_, P::Message>, &[u8]) -> Result<(), String>,
{
    /// Returns the process, once it has booted.
    pub fn process(&self) -> Option<&P> {
        self.process.as_ref()
    }

    /// Returns the disk after the last step.
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Returns the number of steps whose writes are known to be durable and the same as in the
    /// replay. A crash may have undone later steps before their messages left the node.
    pub fn confirmed_steps(&self) -> usize {
        self.confirmed
    }

    /// Repeats the next step. Returns `None` at the end. Stop after an error.
    pub fn next_step(&mut self) -> Option<Result<Step<P::Message>, Difference>> {
        self.try_next_step().transpose()
    }

    fn try_next_step(&mut self) -> Result<Option<Step<P::Message>>, Difference> {
        let (mut is_synced, mut is_end_of_sync) = (false, false);
        let (after, input) = loop {
            match self.items.next().transpose().map_err(Difference::Invalid)? {
                None => return Ok(None),
                Some(Item::Step(after, input)) => break (after, input),
                Some(Item::HasRoom(has_room)) => self.disk.set_full(!has_room),
                Some(Item::Written(hash)) if hash == self.answers.written.value() as u32 => {
                    is_synced = self.disk.durable_end().is_none();
                }
                Some(Item::Written(_)) => return Err(Difference::Writes),
                Some(Item::DurableEnd(end)) => self.disk.set_durable_end(end),
                Some(Item::SyncBegins) => {
                    self.disk.begin_sync();
                    self.syncing = (self.answers.written, self.steps);
                }
                Some(Item::SyncEnds) => {
                    self.disk.end_sync();
                    (self.synced, self.confirmed) = self.syncing;
                    is_end_of_sync = true;
                }
                Some(item) => return Err(Difference::Invalid(format!("an unexpected {item:?}"))),
            }
        };
        if is_synced {
            // The node took no step during the sync.
            (self.synced, self.confirmed) = (self.answers.written, self.steps);
        }
        self.answers.take();
        // An invalid item may be an answer, without which the step can't be repeated.
        while let Some(item) = self.items.next_if(|it| matches!(it, Ok(Item::Answer(_)) | Err(_))) {
            if let Item::Answer(answer) = item.map_err(Difference::Invalid)? {
                self.answers.push(answer);
            }
        }
        let now = self.now.as_nanos().checked_add(after).filter(|now| *now <= MAX_TIME);
        self.now = Instant::from_nanos(
            now.ok_or_else(|| Difference::Invalid("a step centuries later".into()))?,
        );
        self.disk.begin_step();
        let step = self.take_step(input, is_end_of_sync).map_err(Difference::Invalid)?;
        self.steps += 1;
        if self.answers.written == self.synced {
            self.confirmed = self.steps;
        }
        Ok(Some(step))
    }

    fn take_step(
        &mut self,
        input: Input,
        is_end_of_sync: bool,
    ) -> Result<Step<P::Message>, String> {
        let mut sent = Vec::new();
        let mut disk = RecordedDisk { disk: &mut self.disk, answers: &mut self.answers };
        let (me, at) = (self.me, self.now);
        let mut cx = Context::new(me, at, &mut self.rng, &mut disk, &mut sent, &mut self.notes);
        let mut message = None;
        match (&input, &mut self.process) {
            (Input::Boot, process) => {
                let boot = self.boot.take().ok_or("the process boots twice")?;
                *process = Some(boot(&mut cx, None)?);
            }
            (Input::Resume(memory), process) => {
                let boot = self.boot.take().ok_or("the process boots twice")?;
                // Uses the replay's own disk: for a resuming process, there are no recorded
                // answers.
                let disk = &mut self.disk;
                let mut cx = Context::new(me, at, &mut self.rng, disk, &mut sent, &mut self.notes);
                *process = Some(boot(&mut cx, Some(memory))?);
                self.notes.drain().for_each(drop);
            }
            (_, None) => return Err("a step before the process boots".into()),
            (Input::Message(from, content), Some(process)) => {
                let content: P::Message =
                    decode_long(content).map_err(|error| format!("a message: {error}"))?;
                message = Some(content.clone());
                process.on_message(&mut cx, *from, content);
            }
            (Input::OwnMessage, Some(process)) => {
                let own = self.loopback.pop_front().ok_or("a message that was never sent")?;
                message = Some(own.clone());
                process.on_message(&mut cx, me, own);
            }
            (Input::Wakeup, Some(process)) if is_end_of_sync => process.on_synced(&mut cx),
            (Input::Wakeup, Some(process)) => process.on_wakeup(&mut cx),
            (Input::Lost(peer), Some(process)) => process.on_lost(&mut cx, *peer),
            (Input::Calls(calls), Some(process)) => (self.call)(process, &mut cx, calls)?,
        }
        let own = sent.iter().filter(|(to, _)| *to == me);
        self.loopback.extend(own.map(|(_, message)| message.clone()));
        Ok(Step { at, input, message, notes: self.notes.drain().collect(), sent })
    }
}
