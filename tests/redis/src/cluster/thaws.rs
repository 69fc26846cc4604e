//! Pauses of servers, and the commands that must never run after them.

use super::wires::{Content, Host, Packet};
use super::{Cluster, is_blocked, ready_receiver};
use std::time::Duration;

/// After a pause of this length, a server starts nothing for a client that has left.
const FREEZE: Duration = Duration::from_secs(1);

impl Cluster<'_> {
    /// Notes when pauses begin. At the end of one, the server gets all its packets together, as
    /// from the buffers of real sockets.
    pub(super) fn follow_pauses(&mut self) {
        let now = self.world.now();
        for id in self.world.ids() {
            let Some(node) = self.world.node(id) else { continue };
            if self.world.is_paused(id) {
                node.paused_at.set(node.paused_at.get().or(Some(now)));
            } else if let Some(since) = node.paused_at.get()
                && !is_blocked(&self.world, id)
            {
                let is_due = |packet: &mut Packet| ready_receiver(&self.world, packet) == Some(id);
                let packets: Vec<Packet> = self.held.extract_if(.., is_due).collect();
                for packet in &packets {
                    if let (Content::End, Host::Client(client)) = (&packet.content, packet.sender())
                        && now >= since + FREEZE
                        && self.clients[client].retract(packet.stream, since)
                    {
                        *self.wires.notes.entry("client leaves a frozen server").or_default() += 1;
                    }
                }
                self.world.poke(id, |node, cx| node.on_packets(cx, packets));
                self.collect();
            }
        }
    }
}
