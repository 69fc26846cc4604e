//! The hooks of a frontend for scripts, membership changes and links between clusters.

use super::places::{Admission, Occupancy};
use super::{Hangup, Meanwhile, Stall};
use crate::cluster::Roster;
use labrpc::{Instant, NodeId, Persister, Process};
use std::net::SocketAddr;

/// What the frontend of `kvraft-host` does beyond a [`Frontend`](crate::Frontend).
pub trait Extension<P: Process>: AdmissionControl<P> + Stalls<P> + Membership<P> {}

/// Helps the runtime to decide which connections stay open: clients, operators and links.
pub trait AdmissionControl<P: Process> {
    /// Learns to which address of this node a new client has connected.
    fn set_local_address(&mut self, client: usize, address: SocketAddr);

    /// Returns whether connections can be [surplus](Self::set_admission).
    fn takes_surplus(&self) -> bool;

    /// Says whether there is room. A surplus connection must do nothing but become a link, or
    /// serve an operator. Otherwise the runtime closes it soon.
    fn set_admission(&mut self, client: usize, admission: Admission);

    /// Returns what has become of a surplus connection that is no link.
    fn admission(&self, client: usize) -> Admission;

    /// Returns how many links don't count as clients.
    fn reserve(&self) -> Reserve;

    /// Returns whether a connection has become a link.
    fn is_link(&self, client: usize) -> bool;

    /// Learns how many bytes of output a client hasn't taken, whenever that may have changed.
    /// Returns `false` if the client must be disconnected without them.
    fn on_unsent(&mut self, _client: usize, _bytes: usize, _now: Instant) -> bool {
        true
    }

    /// Learns whether the node takes more clients, whenever that may have changed.
    fn on_occupancy(&mut self, occupancy: Occupancy);

    /// Learns that a connection was refused before it was opened.
    fn on_refused(&mut self);
}

/// Handles the times in which a node takes no steps: long work, slow syncs and freezes.
pub trait Stalls<P: Process> {
    /// Does work that only reads the process, and may take seconds. Returns whether there was any.
    /// If so, [`advance`](crate::Frontend::advance) follows before the process takes another step.
    fn work(&mut self, process: &P, work: Work<'_>, node: &mut dyn Meanwhile) -> bool;

    /// Returns the messages that tell other servers that this one is busy, and their receivers, if
    /// they have changed since the last call. They must depend on no write.
    fn new_keepalives(&mut self, process: &P) -> Option<Vec<(NodeId, P::Message)>>;

    /// Returns whether a server has said lately that it is busy, so that it may read nothing.
    fn has_busy_server(&self, process: &P, now: Instant) -> bool;

    /// Returns whether only this node's clients would notice if its loop waited for a sync. If so,
    /// [`on_synced`](Process::on_synced) must change nothing that the frontend shows.
    fn may_block(&self, process: &P) -> bool;

    /// Learns since when the other thread waits for the disk, or that it doesn't.
    fn on_sync(&mut self, since: Option<Instant>);

    /// Learns that a client has ended its connection, as soon as the system reports that.
    fn on_hangup(&mut self, client: usize, hangup: Hangup);

    /// Learns of a stall, after the hangups of that time. [`advance`](crate::Frontend::advance)
    /// follows at once, because a message from a new leader would make the process repeat requests.
    fn on_stall(&mut self, process: &mut P, now: Instant, stall: &Stall);

    /// Learns that a connection to or from a server is back, and that messages may be lost.
    fn on_reconnected(&mut self, process: &mut P, now: Instant, peer: NodeId);
}

/// Tells the runtime which servers the cluster has.
pub trait Membership<P: Process> {
    /// Returns the servers of the cluster, if they have changed since the last call.
    fn new_roster(&mut self, process: &P) -> Option<Roster>;

    /// Returns the numbers of the voters, if the membership has ever changed.
    fn voters(&self, process: &P) -> Vec<u16>;
}

/// What a frontend gets for its [work](Stalls::work).
#[derive(Clone, Copy)]
pub struct Work<'a> {
    /// The node that works.
    pub me: NodeId,
    /// The time at which the work begins.
    pub now: Instant,
    /// The disk of the process, only for reading.
    pub disk: &'a dyn Persister,
}

/// The places for *links*: connections from servers of other clusters.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reserve {
    /// The number of places.
    pub links: usize,
    /// The number of open links, which can be higher.
    pub used: usize,
}
