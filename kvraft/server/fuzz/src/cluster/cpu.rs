//! Lets each request take the same time at its server, one after the other.

use super::wires::{Content, Host, Packet};
use crate::reply::Reply;
use labrpc::Instant;
use std::collections::VecDeque;
use std::time::Duration;

pub(crate) struct Cpu<T> {
    request_time: Duration,
    /// The events that wait, each with the end of its work.
    queue: VecDeque<(Instant, T)>,
}

impl<T> Cpu<T> {
    pub(crate) fn new(request_micros: u32) -> Self {
        Self { request_time: Duration::from_micros(request_micros.into()), queue: VecDeque::new() }
    }

    pub(crate) fn push(&mut self, now: Instant, requests: u32, event: T) {
        let start = self.queue.back().map_or(now, |(end, _)| now.max(*end));
        self.queue.push_back((start + self.request_time * requests, event));
    }

    pub(crate) fn pop(&mut self, now: Instant) -> Option<T> {
        if self.next_wakeup()? > now {
            return None;
        }
        self.queue.pop_front().map(|(_, event)| event)
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.queue.front().map(|(end, _)| *end)
    }
}

/// Returns how many commands or requests of other groups a packet has. It must not be cut.
pub(crate) fn requests(packet: &Packet) -> u32 {
    let (Content::Data(bytes), false) = (&packet.content, packet.is_reply) else { return 0 };
    let mut rest = &bytes[..];
    let mut count = 0;
    if matches!(packet.stream.opener, Host::Server(_) | Host::Admin) {
        while let Some((length, frames)) = rest.split_first_chunk() {
            rest = frames.get(u32::from_le_bytes(*length) as usize..).unwrap_or_default();
            count += 1;
        }
    } else {
        while let Ok(Some(_)) = Reply::parse(&mut rest, &mut Vec::new()) {
            count += 1;
        }
    }
    count
}
