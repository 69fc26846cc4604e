//! Sends, delays, loses and delivers messages.

use super::{QueuedEvent, World};
use crate::calls::{CHECK_INTERVAL, Calls, draw_delay};
use crate::id::NodeId;
use crate::process::{Codec, Kind, Process};
use crate::rng::Rng;
use crate::time::{SimTime, duration_text, nanos};
use crate::trace::{Event, EventCode, Fingerprint, Loss};
use std::fmt;
use std::time::Duration;

/// An encoded message in transit.
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they don't depend on each other")]
pub(super) struct InFlight {
    pub from: NodeId,
    pub to: NodeId,
    pub kind: Kind,
    /// Its number on its link. News has none.
    pub number: Option<u64>,
    /// Whether a simulation has [claimed](World::claim) the message.
    pub is_claimed: bool,
    /// Whether the network has duplicated the message, and the other one arrives first.
    pub is_copy: bool,
    /// Whether the message counts as an RPC. Requests do, and so do replies that answer no request.
    pub is_rpc: bool,
    pub sent: SimTime,
    /// The sender's [life](World::life) when the message was sent.
    pub from_life: u32,
    /// The receiver's [life](World::life) when the message was sent.
    pub to_life: u32,
    /// Whether the message survives crashes of its sender and receiver.
    pub across_lives: bool,
    /// Whether this is a reply that survives a cut of its link and a crash of its sender while it
    /// is in transit.
    pub ignores_changes: bool,
    /// Whether this isn't a message, but the news that the connection to `from` broke. With
    /// `bytes`, it is the news that a call to `from` has failed.
    pub is_news: bool,
    /// Whether its sender has crashed before the message could leave.
    pub is_withdrawn: bool,
    pub bytes: Vec<u8>,
    pub digest: u64,
}

pub(super) fn debug_text<M: fmt::Debug>(codec: Codec<M>, bytes: &[u8]) -> String {
    match (codec.decode)(bytes) {
        Ok(message) => format!("{message:?}"),
        Err(error) => format!("{} bytes that can't be decoded: {error}", bytes.len()),
    }
}

impl<P: Process> World<P> {
    pub(super) fn send(&mut self, from: NodeId, to: NodeId, message: &P::Message) {
        assert!(
            to.index() < self.nodes.len(),
            "{from} sent a message to {to}, which doesn't exist"
        );
        let mut bytes = self.spare_buffers.pop().unwrap_or_default();
        bytes.clear();
        (self.codec.encode)(message, &mut bytes);
        if self.trace.is_on()
            && let Some(simulated) = &mut self.simulated
            && (self.codec.decode)(&bytes).is_err()
        {
            simulated.originals.push((bytes.clone(), format!("{message:?}")));
        }
        let kind = (self.codec.kind)(message);
        if let (Some(calls), Kind::Reply) = (&mut self.calls, kind) {
            calls.close(message);
        }
        self.send_bytes(from, to, kind, bytes);
    }

    /// Sets how long it takes until a node is told that another one is down ([`Process::on_lost`]),
    /// as with TCP on one machine. When a node crashes, all nodes that have exchanged messages with
    /// it are told. Later, a node is told each time that it sends a message to a node that is down.
    /// Over a cut link, no node is told. With the default, `None`, nodes are never told.
    pub fn set_crash_notice(&mut self, after: Option<Duration>) {
        self.crash_notice = after;
        let text = || after.map_or("never".to_string(), duration_text);
        self.record(EventCode::Tune, None, 3, after.map_or(u64::MAX, nanos), || Event::Tune {
            now: format!("crashes are noticed: {}", text()),
        });
    }

    /// From now on, tells a caller when its call fails, as the network of the Go labs does. A call
    /// fails at once if its request or reply is lost at random. It fails after a while if its link
    /// is cut or its callee is down, also while the callee works on it. A caller may get several
    /// results of one call, and should use the first.
    pub fn track_calls(&mut self, calls: Calls<P::Message>) {
        self.calls = Some(Box::new(calls));
    }

    /// Fails the call of a lost message.
    #[cold]
    fn fail_lost_call(&mut self, lost: &InFlight, why: Loss) {
        let (Some(calls), Ok(message)) = (&self.calls, (self.codec.decode)(&lost.bytes)) else {
            return;
        };
        let longest = match (why, lost.kind) {
            (Loss::CutWhenSent | Loss::ReceiverDown, Kind::Request) => calls.dead_link_delay,
            _ => Duration::ZERO,
        };
        let call = (calls.number)(&message);
        match lost.kind {
            Kind::Request => self.fail_call(call, lost.from, lost.to, longest),
            Kind::Reply => self.fail_call(call, lost.to, lost.from, longest),
        }
    }

    /// Fails the calls that a callee works on, if their caller and callee are `broken`.
    pub(super) fn fail_open_calls(&mut self, broken: &dyn Fn(NodeId, NodeId) -> bool) {
        let Some(calls) = &mut self.calls else { return };
        for (call, (caller, callee)) in calls.take_open(broken) {
            self.fail_call(call, caller, callee, CHECK_INTERVAL);
        }
    }

    fn fail_call(&mut self, call: u64, caller: NodeId, callee: NodeId, longest: Duration) {
        let Some(calls) = &self.calls else { return };
        let mut bytes = Vec::new();
        (self.codec.encode)(&(calls.failure)(call), &mut bytes);
        let slot = self.store_news(caller, callee);
        self.in_flight[slot as usize].as_mut().expect("it was just stored").bytes = bytes;
        // Even a reliable network takes time. Otherwise, retries would stop the clock.
        let delay = self.network.delay.start + draw_delay(self.seed, call, longest);
        self.schedule(self.now + delay, QueuedEvent::Arrival(slot));
    }

    /// Sends raw bytes as a request from `from`, to test hostile input. If they can't be decoded,
    /// they are counted in [`Totals::garbled`](crate::Totals::garbled) when they arrive.
    ///
    /// ```
    /// use labrpc::{Network, World};
    /// use std::time::Duration;
    /// let mut world = World::new(1, Network::reliable());
    /// let (a, b) = (world.add(|_| ()), world.add(|_| ()));
    /// world.inject(a, b, b"not a ()");
    /// world.run_for(Duration::from_secs(1));
    /// assert_eq!((world.totals().garbled, world.totals().delivered), (1, 0));
    /// ```
    pub fn inject(&mut self, from: NodeId, to: NodeId, bytes: &[u8]) {
        if let Some(simulated) = &mut self.simulated {
            simulated.injected.push(bytes.to_vec());
        }
        self.send_bytes(from, to, Kind::Request, bytes.to_vec());
    }

    fn send_bytes(&mut self, from: NodeId, to: NodeId, kind: Kind, bytes: Vec<u8>) {
        let mut digest = Fingerprint::default();
        digest.bytes(&bytes);
        let answers = kind == Kind::Reply && self.links.at(to, from).unanswered > 0;
        if answers {
            self.links.at_mut(to, from).unanswered -= 1;
        }
        let cut = self.links.is_cut(from, to);
        let is_ordered = self.links.are_ordered;
        let link = self.links.at_mut(from, to);
        let number = link.sent;
        link.sent += 1;
        let network = link.network.as_deref().unwrap_or(&self.network);
        let mut flight = InFlight {
            from,
            to,
            kind,
            number: Some(number),
            is_claimed: false,
            is_copy: false,
            is_rpc: !answers,
            sent: self.now,
            from_life: self.nodes[from.index()].life,
            to_life: self.nodes[to.index()].life,
            across_lives: network.across_lives && !is_ordered,
            ignores_changes: is_ordered || kind == Kind::Reply && network.reorder.num > 0,
            is_news: false,
            is_withdrawn: false,
            bytes,
            digest: digest.value(),
        };
        if flight.is_rpc {
            self.totals.rpcs += 1;
        }
        if kind == Kind::Request {
            self.totals.bytes += flight.bytes.len() as u64;
        }
        if link.untold_breaks > 0 {
            return self.drop_message(flight, Loss::CutWhenSent);
        }
        if cut {
            return self.lose_on_link(flight, Loss::CutWhenSent);
        }
        // Each message has its own random numbers, so that removing one fault from a run doesn't
        // change the other messages.
        let link = (from.index() as u64) << 16 | to.index() as u64;
        let mut rng = Rng::stream(self.seed, [1, link, number]);
        let Some((delay, copy_delay)) = network.schedule(kind, &mut rng) else {
            return self.lose_on_link(flight, Loss::Random);
        };
        if is_ordered {
            let slot = self.store_leaving(flight);
            return self.send_in_order(from, to, slot, self.now + delay);
        }
        if let Some(copy_delay) = copy_delay {
            self.totals.copies += 1;
            let codec = self.codec;
            let event = || Event::Copy { from, message: debug_text(codec, &flight.bytes) };
            self.record(EventCode::Copy, Some(to), from.index() as u64, flight.digest, event);
            // At equal times, the one that is scheduled first arrives first.
            let slot =
                self.store_leaving(InFlight { is_copy: copy_delay > delay, ..flight.clone() });
            flight.is_copy = copy_delay == delay;
            self.schedule(self.now + copy_delay, QueuedEvent::Arrival(slot));
        }
        let slot = self.store_leaving(flight);
        self.schedule(self.now + delay, QueuedEvent::Arrival(slot));
    }

    /// Tells a node after `delay` that its connection to `peer` broke. The news waits like a message
    /// while the node is busy, and is lost if the node crashes.
    pub(super) fn report_lost(&mut self, id: NodeId, peer: NodeId, delay: Duration) {
        let slot = self.store_news(id, peer);
        self.schedule(self.now + delay, QueuedEvent::Arrival(slot));
    }

    pub(super) fn store_news(&mut self, id: NodeId, peer: NodeId) -> u32 {
        self.store(InFlight {
            from: peer,
            to: id,
            kind: Kind::Request,
            number: None,
            is_claimed: false,
            is_copy: false,
            is_rpc: false,
            sent: self.now,
            from_life: self.nodes[peer.index()].life,
            to_life: self.nodes[id.index()].life,
            across_lives: false,
            ignores_changes: false,
            is_news: true,
            is_withdrawn: false,
            bytes: Vec::new(),
            digest: 0,
        })
    }

    /// Lets messages that have arrived, but weren't delivered, arrive at this time.
    pub(super) fn arrive_again(&mut self, from: NodeId, to: NodeId, slots: &[u32], at: SimTime) {
        if self.links.are_ordered {
            for &slot in slots.iter().rev() {
                self.links.at_mut(from, to).in_order.push_front((at, slot));
            }
            self.schedule(at, QueuedEvent::LinkDue(from, to));
        } else {
            for &slot in slots {
                self.schedule(at, QueuedEvent::Arrival(slot));
            }
        }
    }

    pub(super) fn flight(&self, slot: u32) -> &InFlight {
        self.in_flight[slot as usize].as_ref().expect("each message arrives once")
    }

    pub(super) fn store(&mut self, flight: InFlight) -> u32 {
        if let Some(slot) = self.free_slots.pop() {
            self.in_flight[slot as usize] = Some(flight);
            return slot;
        }
        self.in_flight.push(Some(flight));
        u32::try_from(self.in_flight.len() - 1).expect("fewer than 2^32 messages in flight")
    }

    pub(super) fn take(&mut self, slot: u32) -> InFlight {
        self.free_slots.push(slot);
        self.in_flight[slot as usize].take().expect("each message arrives once")
    }

    /// Drops a message. An ordered link has no gaps, so its connection breaks.
    pub(super) fn lose_on_link(&mut self, flight: InFlight, why: Loss) {
        let InFlight { from, to, is_news, .. } = flight;
        self.drop_message(flight, why);
        if self.links.are_ordered && !is_news {
            self.break_connection(from, to);
        }
    }

    fn drop_message(&mut self, flight: InFlight, why: Loss) {
        if flight.is_news {
            return;
        }
        self.totals.dropped += 1;
        if self.calls.is_some() {
            self.fail_lost_call(&flight, why);
        }
        let InFlight { from, to, sent, digest, bytes, is_withdrawn, .. } = flight;
        let details = from.index() as u64 | (why as u64) << 16;
        if is_withdrawn {
            // It was never sent, so a trace must not show it.
            self.add_to_fingerprint(EventCode::Drop, Some(to), details, digest);
        } else {
            let codec = self.codec;
            self.record(EventCode::Drop, Some(to), details, digest, || {
                let message = debug_text(codec, &bytes);
                Event::Drop { from, sent, why, message }
            });
        }
        self.spare_buffers.push(bytes);
    }

    pub(super) fn drop_slot(&mut self, slot: u32, why: Loss) {
        let flight = self.take(slot);
        self.drop_message(flight, why);
    }

    /// Returns why an arriving message is lost, or `None` if it isn't.
    pub(super) fn loss_on_arrival(&self, flight: &InFlight) -> Option<Loss> {
        let (from, to) = (flight.from, flight.to);
        let (sender, receiver) = (&self.nodes[from.index()], &self.nodes[to.index()]);
        let reply = flight.kind == Kind::Reply;
        let sender_crashed = flight.from_life != sender.life || sender.process.is_none();
        let receiver_crashed = flight.to_life != receiver.life;
        let sender_matters = reply && !flight.ignores_changes;
        let has_crashed = receiver_crashed || sender_matters && sender_crashed;
        if receiver.process.is_none() {
            Some(Loss::ReceiverDown)
        } else if flight.is_withdrawn || has_crashed && !flight.across_lives {
            Some(Loss::CrashedSince)
        } else if sender_matters && self.links.is_cut(from, to) {
            Some(Loss::CutOnArrival)
        } else {
            None
        }
    }

    /// Drops, queues or delivers an arriving message.
    pub(super) fn on_arrival(&mut self, slot: u32) -> bool {
        let flight = self.flight(slot);
        let (from, to, is_news) = (flight.from, flight.to, flight.is_news);
        if let Some(why) = self.loss_on_arrival(flight) {
            if why == Loss::ReceiverDown
                && !is_news
                && !self.links.are_ordered
                && let Some(delay) = self.crash_notice
                && !self.links.is_cut(to, from)
            {
                self.report_lost(from, to, delay);
            }
            let flight = self.take(slot);
            self.lose_on_link(flight, why);
            return true;
        }
        if !self.filters.is_empty() && !is_news && self.filter(slot) {
            return false;
        }
        let link = self.links.at_mut(from, to);
        if link.clogged && !is_news {
            link.held.push(slot);
            return false;
        }
        if is_news && self.links.are_ordered {
            // The news has overtaken them, and they belong to the old connection.
            for held in std::mem::take(&mut self.links.at_mut(from, to).held) {
                self.drop_slot(held, Loss::CutOnArrival);
            }
        }
        self.deliver_or_queue(slot, to)
    }

    pub(super) fn deliver(&mut self, slot: u32) {
        let flight = self.take(slot);
        if flight.is_news {
            let (id, peer) = (flight.to, flight.from);
            if self.links.are_ordered {
                self.reconnect(id, peer);
            }
            let code = peer.index() as u64;
            if self.calls.is_some()
                && let Ok(failure) = (self.codec.decode)(&flight.bytes)
            {
                // To the caller, this is a timeout: no message arrives, and no connection breaks.
                self.record(EventCode::Lost, Some(id), code, 0, || Event::Wake);
                self.run_step(id, |process, cx| process.on_message(cx, peer, failure));
            } else {
                self.record(EventCode::Lost, Some(id), code, 0, || Event::Lost { peer });
                self.run_step(id, |process, cx| process.on_lost(cx, peer));
            }
            return;
        }
        let message = match (self.codec.decode)(&flight.bytes) {
            Ok(message) => message,
            Err(error) => {
                self.totals.garbled += 1;
                if let Some(simulated) = &mut self.simulated {
                    simulated.on_garbled(&flight, &error);
                }
                return self.drop_message(flight, Loss::Garbled);
            }
        };
        let InFlight { from, to, kind, number, is_rpc, sent, bytes, digest, .. } = flight;
        if let Some(simulated) = &mut self.simulated {
            simulated.delivered = number.map(|number| (from, number));
        }
        if let (Some(calls), Kind::Request) = (&mut self.calls, kind) {
            calls.open(&message, from, to);
        }
        let traffic = &mut self.nodes[to.index()].traffic;
        traffic.bytes += bytes.len() as u64;
        if is_rpc {
            traffic.rpcs += 1;
            traffic.rpcs_in_this_life += 1;
        }
        match kind {
            Kind::Request => self.links.at_mut(from, to).unanswered += 1,
            Kind::Reply => self.totals.bytes += bytes.len() as u64,
        }
        self.totals.delivered += 1;
        self.spare_buffers.push(bytes);
        let code = if kind == Kind::Request { EventCode::Request } else { EventCode::Reply };
        self.record(code, Some(to), from.index() as u64, digest, || {
            let message = format!("{message:?}");
            Event::Deliver { from, sent, message }
        });
        self.run_step(to, |process, cx| process.on_message(cx, from, message));
    }
}
