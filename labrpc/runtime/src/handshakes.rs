//! Keeps TLS handshakes from delaying the clients that are connected.
//!
//! A step of a handshake can take milliseconds. In one queue, a request would wait for all of them
//! when thousands of clients connect together.

use crate::stream::Stream;
use std::collections::VecDeque;

/// How many handshakes take a step in one turn.
pub(crate) const PER_TURN: usize = 16;

/// The connections to serve next.
#[derive(Default)]
pub(crate) struct Queues {
    connected: VecDeque<usize>,
    handshakes: VecDeque<usize>,
    /// The place of the last handshake in `connected`, from 1. No more join until it has left.
    left_in_round: usize,
}

impl Queues {
    #[inline]
    pub(crate) fn push(&mut self, number: usize, stream: &Stream) {
        if stream.is_handshaking() && stream.has_bytes() {
            self.handshakes.push_back(number);
        } else {
            self.connected.push_back(number);
        }
    }

    /// Lets some handshakes queue with the other connections, so that neither kind starves.
    #[inline]
    pub(crate) fn begin_turn(&mut self) {
        if !self.handshakes.is_empty() && self.left_in_round == 0 {
            self.connected.extend(self.handshakes.drain(..self.handshakes.len().min(PER_TURN)));
            self.left_in_round = self.connected.len();
        }
    }

    #[inline]
    pub(crate) fn pop(&mut self) -> Option<usize> {
        self.left_in_round = self.left_in_round.saturating_sub(1);
        self.connected.pop_front()
    }

    /// Returns how many connections [`pop`](Self::pop) has for this turn.
    pub(crate) fn ready(&self) -> usize {
        self.connected.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.connected.is_empty() && self.handshakes.is_empty()
    }
}
