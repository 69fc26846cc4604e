//! Keeps a node in its cluster while it, or another one, does long work.

use super::thaw::FreezeWatch;
use super::{Node, Running};
use crate::clients::Frontend;
use crate::frame::{Kind, write_frame};
use crate::peers::limit_silence;
use crate::pulse::{Pulse, PulseOptions, Target, TimerRule};
use crate::step::Clock;
use crate::stopper::Stopper;
use labrpc::{Instant, Process, Wire};
use std::collections::BTreeMap;

/// Lets a node send pulses while it is busy: see `pulse.rs`.
pub fn send_pulses(node: &mut Node, options: PulseOptions) {
    node.pulses = Some(options);
}

#[derive(Default)]
pub(super) struct Busy {
    pulse: Option<Pulse>,
    /// The frames of a pulse, by the number of their receiver.
    frames: BTreeMap<usize, Vec<u8>>,
    /// The ids of the connections that the pulse knows.
    connections: Vec<u64>,
    /// Whether the connections stay open if the other side reads nothing.
    is_patient: bool,
    /// When the node last asked for events.
    polled_at: Option<Instant>,
    timer: TimerRule,
    pub freezes: Option<FreezeWatch>,
}

impl Busy {
    /// Begins to send pulses for the calling thread, if there are options for them.
    pub fn new(options: Option<PulseOptions>, stopper: &Stopper, clock: Clock) -> Self {
        let Some(options) = options else { return Self::default() };
        let pulse = Pulse::default();
        let (freezes, on_life) = FreezeWatch::new(clock);
        pulse.start(options, stopper.is_busy.clone(), on_life);
        Self { pulse: Some(pulse), freezes: Some(freezes), ..Self::default() }
    }

    pub fn begin_turn(&mut self, now: Instant) {
        self.polled_at = Some(now);
        if let Some(pulse) = &mut self.pulse {
            pulse.begin_turn();
        }
    }

    /// Returns whether a timer that is due must wait for the next turn.
    pub fn puts_off_timer(&mut self, now: Instant) -> bool {
        self.timer.puts_off(now.since(self.polled_at.unwrap_or(now)))
    }

    /// Notes that the loop waits for a sync of this many bytes.
    pub fn begin_sync(&self, bytes: u64) {
        if let Some(pulse) = &self.pulse {
            pulse.begin_sync(bytes);
        }
    }

    pub fn end_sync(&self) {
        if let Some(pulse) = &self.pulse {
            pulse.end_sync();
        }
    }
}

impl<P: Process<Message: Wire>, F: Frontend<P>, B> Running<P, F, B> {
    /// Prepares the pulses of the next turn. Call this after the steps.
    pub(super) fn end_turn(&mut self) {
        let Self { busy, peers, state, .. } = self;
        let Some(pulse) = &mut busy.pulse else { return };
        pulse.end_turn(peers.is_sending_huge());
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
            pulse.set_targets(peers.open_streams().filter_map(target).collect());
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
