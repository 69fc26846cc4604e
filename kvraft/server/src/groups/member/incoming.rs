//! A link that another server or a command has opened.

use crate::groups::link::Frames;
use kvraft_store::Command;
use kvraft_store::sharding::{Ask, Request};
use kvraft_store::sharding::{as_visit, as_withdrawal};
use labrpc::Instant;
use std::collections::VecDeque;

/// How many requests of a link that may have long replies are under way together. The next ones
/// wait until the other side has read the replies: some bytes of reads could otherwise take
/// gigabytes.
const MAX_LONG: usize = 64;

/// Each this many bytes of a request count as one such request.
const LONG_BYTES: usize = 256 << 10;

/// While requests wait, a link is read on up to these limits, because withdrawals may follow.
const MAX_QUEUED: usize = 10_000;
const MAX_QUEUED_BYTES: usize = 8 << 20;

#[derive(Default)]
pub(crate) struct Incoming {
    pub client: usize,
    pub input: Frames,
    /// How much this link adds to the input of all clients.
    pub counted: usize,
    pub heard_at: Option<Instant>,
    /// The requests that haven't started, each with its size.
    queue: VecDeque<(Request, usize)>,
    queued_bytes: usize,
    /// The ids of its requests under way that are long or [may have long replies](MAX_LONG), and
    /// how much each counts.
    long: Vec<(u64, usize)>,
    /// The version of the users with which it has logged in.
    pub users_version: u64,
    pub output: Vec<u8>,
    pub is_closing: bool,
}

impl Incoming {
    pub(crate) fn new(client: usize, users_version: u64, output: Vec<u8>) -> Self {
        Self { client, users_version, output, ..Self::default() }
    }

    pub(crate) fn close(&mut self, why: &str) {
        log::warn!("closed a link from another group: {why}");
        self.is_closing = true;
        self.input = Frames::default();
        self.queue.clear();
    }

    pub(crate) fn wants_input(&self) -> bool {
        self.queue.len() < MAX_QUEUED && self.queued_bytes < MAX_QUEUED_BYTES
    }

    pub(crate) fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Queues the requests that have arrived. Returns the ids of those that are withdrawn.
    pub(crate) fn read(&mut self, max_frame: usize) -> Vec<u64> {
        let mut withdrawn = Vec::new();
        while !self.is_closing {
            let unread = self.input.unread();
            match self.input.next(max_frame) {
                Ok(None) => break,
                Ok(Some(request)) => {
                    let bytes = unread - self.input.unread();
                    if let Some(id) = as_withdrawal(&request) {
                        withdrawn.push(id);
                    } else {
                        self.queued_bytes += bytes;
                        self.queue.push_back((request, bytes));
                    }
                }
                Err(why) => self.close(&why),
            }
        }
        withdrawn
    }

    /// Removes a request that hasn't started. Returns whether there was one with this id.
    pub(crate) fn remove(&mut self, id: u64) -> bool {
        let at = self.queue.iter().position(|(request, _)| request.id == id);
        let Some((_, bytes)) = at.and_then(|at| self.queue.remove(at)) else { return false };
        self.queued_bytes -= bytes;
        true
    }

    /// Returns the next request, unless it must wait for those under way.
    pub(crate) fn next_request(&mut self) -> Option<Request> {
        if self.long.iter().map(|(_, weight)| weight).sum::<usize>() >= MAX_LONG {
            return None;
        }
        let (request, bytes) = self.queue.pop_front()?;
        self.queued_bytes -= bytes;
        let is_short = match &request.ask {
            Ask::Do(op) => has_short_response(&op.op),
            ask => matches!(ask, Ask::Reach(_)),
        };
        let weight = usize::from(!is_short) + bytes / LONG_BYTES;
        if weight > 0 {
            self.long.push((request.id, weight));
        }
        Some(request)
    }

    pub(crate) fn on_answered(&mut self, id: u64) {
        if let Some(at) = self.long.iter().position(|(of, _)| *of == id) {
            self.long.swap_remove(at);
        }
    }
}

fn has_short_response(command: &Command) -> bool {
    match command {
        Command::Put { .. }
        | Command::Append { .. }
        | Command::Add { .. }
        | Command::Delete { .. } => true,
        Command::All(commands) => commands.iter().all(has_short_response),
        // Visits wait. If 64 of them kept a link from being read, the push that wakes them couldn't
        // arrive.
        Command::Group { .. } if as_visit(command).is_some() => true,
        Command::Group { op, .. } => op.command().is_none_or(has_short_response),
        Command::In { command, .. } => has_short_response(command),
        // These count as long. That only limits how many are under way together.
        Command::Get { .. }
        | Command::Set { .. }
        | Command::SetFor { .. }
        | Command::Scan { .. }
        | Command::When { .. }
        | Command::AddFloat { .. }
        | Command::Write { .. }
        | Command::Exists { .. }
        | Command::Length { .. }
        | Command::Count
        | Command::Tick(_)
        | Command::TimeOfDay { .. }
        | Command::Expire { .. }
        | Command::TimeLeft { .. }
        | Command::Clear
        | Command::Call(_)
        | Command::Done { .. }
        | Command::Large(_)
        | Command::Watch { .. } => false,
    }
}
