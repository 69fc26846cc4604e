//! A server of a group: a Raft, and the shards that the group serves.

use crate::{MasterClerk, Message, Raft, Request};
use lab::kvraft::rsm::Config;
use lab::labrpc::{Context, Instant, NodeId, Process};
use lab::raft::{Applied, Consensus};
use lab::shardmaster::Gid;
use lab::{GroupInfo, GroupStatus, LabServer, RecordingRaft, not_written};

/// One server of a group.
pub struct Group {
    /// The ID of the group.
    pub gid: Gid,
    /// The number of shards in the whole store.
    pub shards: u16,
    /// Asks the master for configurations while this server is the leader.
    pub master: MasterClerk,
    /// Your Raft, in a wrapper that records the applied entries for the tests.
    pub raft: RecordingRaft<Raft>,
    /// The maximum size of the Raft state on disk, in bytes. `None` means no limit.
    pub max_raft_state: Option<usize>,
}

impl Group {
    /// Starts a server from its disk, which is empty the first time.
    pub fn boot(cx: &mut Context<'_, Message>, info: &GroupInfo<'_>, config: &Config) -> Self {
        let raft = cx
            .within(Message::Raft, |cx| RecordingRaft::boot(cx, info.servers, config.raft.clone()));
        let master = MasterClerk::new(cx, info.masters);
        let (gid, shards) = (info.gid, info.shards);
        let max_raft_state = config.max_raft_state;
        let mut server = Self { gid, shards, master, raft, max_raft_state };
        server.apply(cx);
        server
    }

    /// Handles a request from a clerk.
    fn on_request(&mut self, _cx: &mut Context<'_, Message>, _clerk: NodeId, _request: Request) {
        not_written!("lab 4B: propose the operation, or reply which server or group to ask instead")
    }

    /// Applies the entries that have been committed since the last call.
    fn apply(&mut self, cx: &mut Context<'_, Message>) {
        while let Some(applied) = self.raft.next_applied(&*cx.disk) {
            match applied {
                Applied::Command { .. } => {
                    not_written!(
                        "lab 4B: apply the command unless it was applied before, and reply to the clerk"
                    )
                }
                Applied::Snapshot { .. } => {
                    not_written!("lab 4B: replace the server's state with the snapshot")
                }
            }
        }
        // Take a snapshot when `cx.disk.raft_state_bytes()` gets close to `max_raft_state`. If this server is
        // the leader, also ask the master for the next configuration and propose it.
    }
}

// ---- Connects the server to the simulator. Add your own messages and timers below. ----------------

impl Process for Group {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        match message {
            Message::Raft(message) => {
                cx.within(Message::Raft, |cx| self.raft.on_message(cx, from, message));
                self.apply(cx);
            }
            Message::Request(request) => self.on_request(cx, from, request),
            // A reply from the master.
            Message::Master(_) => self.master.on_message(cx, from, message),
            Message::Reply(_) => {}
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        if self.raft.next_wakeup().is_some_and(|at| at <= cx.now) {
            cx.within(Message::Raft, |cx| self.raft.on_wakeup(cx));
            self.apply(cx);
        }
        if self.master.next_wakeup().is_some_and(|at| at <= cx.now) {
            self.master.on_wakeup(cx);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup().into_iter().chain(self.master.next_wakeup()).min()
    }
}

impl LabServer for Group {
    fn is_leader(&self) -> bool {
        self.raft.status().is_leader
    }

    fn replica(&self) -> Option<&dyn lab::Replica> {
        Some(&self.raft)
    }

    /// Shows the tests which shards the group has. You can return `None`. If you return a status, the tests
    /// check after every step that no shard is lost or served by two groups.
    fn group_status(&self) -> Option<GroupStatus<'_>> {
        None
    }
}
