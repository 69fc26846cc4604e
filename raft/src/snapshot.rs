//! Log compaction (lab 2D; section 7).

use crate::log::Log;
use crate::message::{InstallSnapshot, InstallSnapshotReply, Message};
use crate::node::{Cx, Node};
use crate::storage;
use crate::types::{Index, LogId};
use crate::validation::InvalidMessage;
use labgob::Bytes;
use labrpc::NodeId;

impl Node {
    /// Saves a snapshot of the service's state after the entry `up_to`, and
    /// [trims the log](Node::trim_log). Ignores a snapshot that is older than the saved one.
    ///
    /// # Panics
    /// If the service hasn't been given all entries up to `up_to`.
    pub(crate) fn take_snapshot(
        &mut self,
        cx: &mut Cx<'_>,
        up_to: Index,
        state: &[u8],
        keep_from: Index,
    ) {
        assert!(
            up_to <= self.last_applied,
            "{}: snapshot up to {up_to}, but only {} is applied",
            self.me,
            self.last_applied
        );
        let covered = self.log.last_included();
        if up_to < covered.index {
            cx.note("ignored snapshot", format_args!("up to {up_to}, already have {covered}"));
            return;
        }
        let last =
            self.log.id_at(up_to).expect("the log knows the snapshot's last entry and later ones");
        let configuration = self.configurations.at(up_to).cloned();
        storage::save_snapshot(cx.disk, last, configuration.as_ref(), state);
        self.trim_log(cx, last, keep_from);
        self.on_snapshot(up_to, configuration);
        cx.note("snapshot", format_args!("up to {last}, {} bytes", state.len()));
    }

    /// Removes the entries that the snapshot up to `last` covers. The usual tail stays, and so do
    /// the entries from `keep_from` on.
    pub(crate) fn trim_log(&mut self, cx: &mut Cx<'_>, last: LogId, keep_from: Index) {
        let tail = storage::start_of_tail(cx.disk, last, &self.config);
        storage::trim(cx.disk, &mut self.log, last, keep_from.min(tail));
    }

    /// Sends the saved snapshot to a follower that needs entries which are no longer in the log.
    pub(crate) fn send_snapshot(&mut self, cx: &mut Cx<'_>, slot: usize) {
        let (last, state) = storage::read_snapshot(cx.disk).expect("a trimmed log has a snapshot");
        let (state, bytes) = (Bytes::from(state), state.len());
        cx.note("sent snapshot", format_args!("up to {last} to {}", self.peers[slot]));
        let members = self.configurations.at(last.index).cloned();
        let request = InstallSnapshot { term: self.term(), last, state, members };
        self.await_reply(cx, slot, self.config.heartbeat, bytes);
        cx.send(self.peers[slot], Message::InstallSnapshot(request));
    }

    /// Handles an `InstallSnapshot` RPC (figure 13, receiver implementation).
    pub(crate) fn on_install_snapshot(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        request: &InstallSnapshot,
    ) -> Result<(), InvalidMessage> {
        let matched = if request.term < self.term() {
            None
        } else if request.last.index <= self.commit_index {
            // Installing it would roll the service back.
            cx.note("outdated snapshot", format_args!("up to {}", request.last));
            Some(self.commit_index)
        } else if self.log.term_at(self.commit_index) > Some(request.last.term) {
            // Terms never decrease along a log, and every leader has all committed entries.
            return Err(InvalidMessage::ConflictWithCommitted);
        } else {
            self.install(cx, request);
            Some(request.last.index)
        };
        let reply = InstallSnapshotReply { term: self.term(), matched };
        cx.send(from, Message::InstallSnapshotReply(reply));
        Ok(())
    }

    fn install(&mut self, cx: &mut Cx<'_>, request: &InstallSnapshot) {
        let last = request.last;
        // The snapshot is written before the log that it replaces is dropped: see `storage`.
        storage::save_snapshot(cx.disk, last, request.members.as_ref(), &request.state);
        if self.log.term_at(last.index) == Some(last.term) {
            // "If existing log entry has same index and term as snapshot's last included entry,
            // retain log entries following it and reply": they may have been acknowledged.
            if self.log.last().index > last.index {
                let kept = self.log.last();
                cx.note("kept entries after snapshot", format_args!("{last}, up to {kept}"));
            }
            storage::compact(cx.disk, &mut self.log, last, &self.config);
        } else {
            storage::discard_log(cx.disk, last);
            self.log = Log::new(last.index.next(), last);
            self.drop_configurations(last.index);
        }
        self.on_snapshot(last.index, request.members.clone());
        self.commit_up_to(cx, last.index);
        cx.note("installed snapshot", format_args!("up to {last}"));
    }
}
