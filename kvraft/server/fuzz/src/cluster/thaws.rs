//! Pauses and long scripts of servers, and the commands that must never run after them.

use super::sockets::BOUND;
use super::wires::{Content, Host, Packet};
use super::{Cluster, is_blocked, ready_receiver};
use std::time::Duration;

/// Without faults, all servers know within this time that a client has left.
const NOTICE: Duration = Duration::from_millis(200);

impl Cluster<'_> {
    /// Takes out of the history the writes that are sent and given up during one script. After a
    /// fault or a move, another leader could do them in time.
    fn retract_late_writes(&mut self) {
        let case = self.case;
        if case.limits.script_ms.is_none() || case.has_faults() || !case.changes.is_empty() {
            return;
        }
        for node in self.world.ids().filter_map(|id| self.world.node(id)) {
            let Some(script) = node.script_time() else { continue };
            for client in &mut self.clients {
                let Some(write) = client.late_write() else { continue };
                // A group with one server can't tell other groups to wait, so they answer.
                let waits_here = node.store().serves(client.database)
                    && !case.may_split(client.database)
                    && (case.servers > 1 || case.groups == 1);
                let is_given_up = write.sent + write.timeout.max(BOUND) + NOTICE <= script.end;
                if waits_here && is_given_up && client.retract(write.stream, script.start) {
                    self.wires.note("client gives up during a script");
                }
            }
        }
    }

    /// Notes when pauses begin. At the end of one, the server gets all its packets together, as
    /// from the buffers of real sockets.
    pub(super) fn follow_pauses(&mut self) {
        self.retract_late_writes();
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
                        && now >= since + BOUND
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
