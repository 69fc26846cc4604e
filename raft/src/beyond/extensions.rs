//! The trait [`Extensions`].

use super::members::{Change, ChangeError, Members};
use crate::consensus::Consensus;
use crate::message::Message;
use crate::types::{Index, LogId};
use labrpc::{Context, Instant, NodeId, Persister};

/// What a real server needs of its Raft, beyond [`Consensus`]: large states, slow disks and
/// membership changes.
///
/// The defaults are those of a Raft that can do none of this. A wrapper must pass on all methods.
pub trait Extensions: Consensus {
    // ---- messages and the log ----------------------------------------------------------------

    /// Returns a message as one of [`Raft`](crate::Raft), so that the server can hold back entries,
    /// or fetch the state that a snapshot names.
    fn open(_message: &mut Self::Message) -> Option<&mut Message> {
        None
    }

    /// Tells the followers what is committed, if this server leads. Otherwise they learn it with
    /// the next entries or the next heartbeat.
    fn announce_commit(&mut self, _cx: &mut Context<'_, Self::Message>) {}

    /// Does what [`snapshot`](Consensus::snapshot) does, but the log also keeps the entries from
    /// `keep_from` on, until the next snapshot, [`trim_tail`](Self::trim_tail) or boot.
    fn snapshot_keeping(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        up_to: Index,
        state: &[u8],
        _keep_from: Index,
    ) {
        self.snapshot(cx, up_to, state);
    }

    /// Removes the entries that the snapshot covers, except for those from `keep_from` on, and
    /// those of [`snapshot_tail`](crate::Config::snapshot_tail). Without `keep_from`, removes all
    /// of them.
    fn trim_tail(&mut self, _cx: &mut Context<'_, Self::Message>, _keep_from: Option<Index>) {}

    /// Removes the entries that [`snapshot_tail`](crate::Config::snapshot_tail) has kept, unless
    /// this server leads and a follower may lack one of them.
    fn drop_tail(&mut self, _cx: &mut Context<'_, Self::Message>) {}

    // ---- slow disks --------------------------------------------------------------------------

    /// Returns whether this Raft stays correct if it takes steps while its writes aren't durable:
    /// see [`Process::steps_during_sync`](labrpc::Process::steps_during_sync).
    fn steps_during_sync(&self) -> bool {
        false
    }

    /// Returns whether a message depends on no unsynced write: see
    /// [`Process::may_leave`](labrpc::Process::may_leave).
    fn may_leave(&self, _message: &Self::Message, _disk: &dyn Persister) -> bool {
        false
    }

    /// Handles the end of a sync: see [`Process::on_synced`](labrpc::Process::on_synced).
    fn on_synced(&mut self, _cx: &mut Context<'_, Self::Message>) {}

    /// Makes a leader a follower in its term, unless it is the only voter.
    fn step_down(&mut self, _cx: &mut Context<'_, Self::Message>) {}

    // ---- membership changes ------------------------------------------------------------------

    /// See [`Raft::members`](crate::Raft::members).
    fn members(&self, _at: Index) -> Option<&Members> {
        None
    }

    /// See [`Raft::change`](crate::Raft::change).
    fn change(
        &mut self,
        _cx: &mut Context<'_, Self::Message>,
        _version: u64,
        _change: &Change,
        _command: &[u8],
    ) -> Result<LogId, ChangeError> {
        Err(ChangeError::Unsupported)
    }

    /// Returns this leader, and the followers that have what was committed a second ago. The leader
    /// measures that from the first call in its term on.
    fn keeping_up(&mut self, _now: Instant) -> Vec<NodeId> {
        Vec::new()
    }

    /// Begins an election now, without a pre-vote, if this server is a follower that votes. This is
    /// for a server that has its own protocol for transfers of the leadership.
    fn stand(&mut self, _cx: &mut Context<'_, Self::Message>) {}

    /// Sends and accepts no [`Message::Removed`] until the next boot. This is for a server that has
    /// its own way to tell removed ones.
    fn turn_off_removal_notices(&mut self) {}
}
