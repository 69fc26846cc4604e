//! Keeps a node in its cluster while it, or another one, does long work.

use super::stalls::StallWatch;
use super::{Node, Running};
use crate::clients::Frontend;
use crate::frame::{Kind, write_frame};
use crate::keepalive::{Keepalive, KeepaliveOptions, Target, TimerRule};
use crate::peers::limit_silence;
use crate::step::Clock;
use crate::stopper::Stopper;
use labrpc::{Instant, Process, Wire};
use std::collections::BTreeMap;
use std::time::Duration;

/// Lets a node send keepalives while it is busy: see `keepalive.rs`.
pub fn send_keepalives(node: &mut Node, options: KeepaliveOptions) {
    node.keepalives = Some(options);
}

#[derive(Default)]
pub(super) struct Busy {
    keepalive: Option<Keepalive>,
    /// The time between two of its looks.
    interval: Duration,
    /// The frames of a keepalive, by the number of their receiver.
    frames: BTreeMap<usize, Vec<u8>>,
    /// The ids of the connections that the keepalive knows.
    connections: Vec<u64>,
    /// Whether the connections stay open if the other side reads nothing.
    is_patient: bool,
    /// When the node last asked for events.
    polled_at: Option<Instant>,
    timer: TimerRule,
    pub stalls: Option<StallWatch>,
}

impl Busy {
    /// Begins to send keepalives for the calling thread, if there are options for them.
    pub(crate) fn new(
        options: Option<KeepaliveOptions>,
        stopper: &Stopper,
        clock: Clock,
    ) -> Result<Self, String> {
        let Some(options) = options else { return Ok(Self::default()) };
        let keepalive = Keepalive::default();
        let (stalls, on_life) = StallWatch::new(clock);
        let started = keepalive.start(options, stopper.is_busy.clone(), on_life);
        started.map_err(|error| format!("can't send keepalives: {error}"))?;
        Ok(Self {
            keepalive: Some(keepalive),
            interval: options.interval,
            stalls: Some(stalls),
            ..Self::default()
        })
    }

    /// Notes that the loop is about to wait for events.
    pub(crate) fn begin_wait(&mut self) {
        if let Some(stalls) = &mut self.stalls {
            stalls.on_wait();
        }
    }

    pub(crate) fn begin_turn(&mut self, now: Instant) {
        self.polled_at = Some(now);
        if let Some(stalls) = &mut self.stalls {
            stalls.on_events(now);
        }
        if let Some(keepalive) = &mut self.keepalive {
            keepalive.begin_turn();
        }
    }

    /// Returns whether a timer that is due must wait for the next turn.
    pub(crate) fn puts_off_timer(&mut self, now: Instant) -> bool {
        self.timer.puts_off(now.since(self.polled_at.unwrap_or(now)))
    }

    /// Notes that the loop waits for a sync of this many bytes.
    pub(crate) fn begin_sync(&self, bytes: u64) {
        if let Some(keepalive) = &self.keepalive {
            keepalive.begin_sync(bytes);
        }
    }

    pub(crate) fn looks(&self) -> u32 {
        self.keepalive.as_ref().map_or(0, Keepalive::looks)
    }

    /// Returns about how long the process has run since it had this many looks, at most.
    pub(crate) fn time_awake_since(&self, looks: u32) -> Option<Duration> {
        let looks = self.keepalive.as_ref()?.looks().wrapping_sub(looks);
        Some(self.interval.saturating_mul(looks.saturating_add(1)))
    }

    pub(crate) fn end_sync(&self) {
        if let Some(keepalive) = &self.keepalive {
            keepalive.end_sync();
        }
    }
}

impl<P: Process<Message: Wire>, F: Frontend<P>, B> Running<P, F, B> {
    /// Prepares the keepalives of the next turn. Call this after the steps.
    pub(super) fn end_turn(&mut self) {
        let Self { busy, peers, state, .. } = self;
        let Some(keepalive) = &mut busy.keepalive else { return };
        keepalive.end_turn(peers.is_sending_huge());
        let (Some(process), Some(extension)) = (&self.process, self.frontend.extension()) else {
            return;
        };

        let messages = extension.new_keepalives(process);
        if let Some(messages) = &messages {
            busy.frames.clear();
            for (to, message) in messages {
                let frames = busy.frames.entry(to.index()).or_default();
                write_frame(Kind::Message, frames, |bytes| (state.codec.encode)(message, bytes));
            }
        }
        let connections = || peers.open_streams().map(|(_, id, _)| id);
        let has_new_connections = !connections().eq(busy.connections.iter().copied());
        if messages.is_some() || has_new_connections {
            busy.connections = connections().collect();
            let target =
                |(number, _, stream)| Some(Target::new(stream, busy.frames.get(&number)?.clone()));
            keepalive.set_targets(peers.open_streams().filter_map(target).collect());
        }

        let is_patient = busy.polled_at.is_some_and(|now| extension.has_busy_server(process, now));
        if is_patient != busy.is_patient || has_new_connections {
            busy.is_patient = is_patient;
            for (_, _, stream) in peers.open_streams() {
                limit_silence(&mut stream.lock(), !is_patient);
            }
        }
    }
}
