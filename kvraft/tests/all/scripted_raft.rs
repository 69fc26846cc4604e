//! A fake Raft for tests. Each message is a script that lists what happens in one step.
//!
//! For example, a test can let a server lose its leadership and apply another leader's entry in the
//! same step. The trace shows the server's calls to this Raft.
//!
//! The tests of `shardkv` and `kvraft-store` include this file too.

use crate::raft_setup::{HOLDS_AT_BOOT, text_of_proposal, text_of_state};
use labgob::Bytes;
use labrpc::{Context, Instant, Kind, NodeId, Persister, Wire};
use raft::{Applied, Config, Consensus, Index, LogId, NotLeader, ReadId, Status, Term};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::ops::Range;

/// One action of the scripted Raft.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Becomes leader in this term.
    Lead(Term),
    /// Becomes a follower of this leader, if it is known.
    Follow(Option<NodeId>),
    /// Commits an entry with this command. Without a command, commits the entry that the disk has
    /// at this index.
    Commit(LogId, Option<Bytes>),
    /// Commits the whole log, and stores the commit index. So a restarted server applies these
    /// entries again.
    CommitAll,
    /// If false, each proposal is followed by a [`CommitAll`](Self::CommitAll).
    Hold(bool),
    /// Becomes a follower, replaces the entries after the stored commit index by this command, and
    /// commits it.
    Replace(Bytes),
    /// Receives a snapshot.
    Install(LogId, Bytes),
    /// Receives a snapshot that covers the whole log.
    InstallAll(Bytes),
    /// Confirms a read, which may be served once everything up to this index is applied.
    Confirm(u64, Index),
    /// Cancels a read, and names the leader if it is known.
    Cancel(u64, Option<NodeId>),
    /// Turns support for reads without a log entry on or off.
    SupportReads(bool),
    /// Behaves like a cluster of one server: commits proposals and confirms reads at once.
    SingleServer,
}

/// The actions of one step.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Actions(pub Vec<Action>);

impl Wire for Actions {
    fn kind(&self) -> Kind {
        Kind::Request
    }
}

#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "scripts set them independently")]
pub struct ScriptedRaft {
    term: Term,
    is_leader: bool,
    leader: Option<NodeId>,
    has_no_reads: bool,
    is_single: bool,
    holds: bool,
    /// The number of reads requested so far.
    reads: u64,
    /// The commands and snapshots that the server has yet to apply.
    committed: VecDeque<(LogId, Committed)>,
    /// The command or snapshot that the server is applying.
    borrowed: Option<(LogId, Committed)>,
    decided_reads: VecDeque<(ReadId, Result<Index, NotLeader>)>,
}

#[derive(Clone, Debug)]
enum Committed {
    Command(Bytes),
    Snapshot(Bytes),
}

type Cx<'a> = Context<'a, Actions>;

impl ScriptedRaft {
    fn perform(&mut self, cx: &mut Cx<'_>, action: Action) {
        match action {
            Action::Lead(term) => {
                (self.term, self.is_leader, self.leader) = (term, true, Some(cx.me));
            }
            Action::Follow(leader) => (self.is_leader, self.leader) = (false, leader),
            Action::Commit(id, command) => {
                let log = cx.disk.log();
                let at = id.index.get();
                let command = match command {
                    Some(command) => {
                        if log.is_empty() || (log.start..=log.end).contains(&at) {
                            cx.disk.append(at, &command);
                        }
                        command
                    }
                    None if log.contains(&at) => Bytes::from(cx.disk.record(at)),
                    None => return,
                };
                self.committed.push_back((id, Committed::Command(command)));
            }
            Action::CommitAll => {
                let end = cx.disk.log().end;
                self.queue(cx.disk, first_uncommitted(cx.disk)..end);
                cx.disk.save_state(&labgob::encode(&end));
            }
            Action::Hold(holds) => self.holds = holds,
            Action::Replace(command) => {
                (self.is_leader, self.leader) = (false, None);
                cx.disk.truncate(first_uncommitted(cx.disk));
                cx.disk.append(cx.disk.log().end, &command);
                self.perform(cx, Action::CommitAll);
            }
            Action::InstallAll(state) => {
                let last = LogId { term: self.term, index: Index::new(cx.disk.log().end - 1) };
                self.perform(cx, Action::Install(last, state));
            }
            Action::Install(last, state) => {
                save_snapshot(cx, last, &state);
                self.committed.push_back((last, Committed::Snapshot(state)));
            }
            Action::Confirm(id, index) => {
                self.decided_reads.push_back((ReadId::new(id), Ok(index)));
            }
            Action::Cancel(id, leader) => {
                self.decided_reads.push_back((ReadId::new(id), Err(NotLeader { leader })));
            }
            Action::SupportReads(supported) => self.has_no_reads = !supported,
            Action::SingleServer => self.is_single = true,
        }
    }

    /// Hands these entries to the server. The disk has no terms, so they get the current one.
    fn queue(&mut self, disk: &dyn Persister, indexes: Range<u64>) {
        for index in indexes {
            let id = LogId { term: self.term, index: Index::new(index) };
            self.committed.push_back((id, Committed::Command(Bytes::from(disk.record(index)))));
        }
    }
}

/// Returns the index after the stored commit index, or after the snapshot if that is later.
fn first_uncommitted(disk: &dyn Persister) -> u64 {
    disk.log().start.max(labgob::decode(disk.state()).unwrap_or_default())
}

fn save_snapshot(cx: &mut Cx<'_>, last: LogId, state: &[u8]) {
    let mut bytes = labgob::encode(&last);
    bytes.extend_from_slice(state);
    cx.disk.save_snapshot(&bytes);
    cx.disk.trim(last.index.get().saturating_add(1));
}

impl Consensus for ScriptedRaft {
    type Message = Actions;

    fn boot(cx: &mut Cx<'_>, _: &[NodeId], _: Config) -> Self {
        let mut raft = Self { holds: HOLDS_AT_BOOT, ..Self::default() };
        if let Ok((last, state)) = labgob::decode_prefix(cx.disk.snapshot()) {
            raft.committed.push_back((last, Committed::Snapshot(Bytes::from(state))));
        }
        raft.queue(cx.disk, cx.disk.log().start..first_uncommitted(cx.disk));
        raft
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, _: NodeId, Actions(actions): Actions) {
        for action in actions {
            self.perform(cx, action);
        }
    }

    fn on_wakeup(&mut self, _: &mut Cx<'_>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        if !self.is_leader {
            return Err(NotLeader { leader: self.leader });
        }
        let id = LogId { term: self.term, index: Index::new(cx.disk.log().end) };
        cx.disk.append(id.index.get(), command);
        cx.note("proposed", format_args!("{}", text_of_proposal(id, command)));
        if self.is_single {
            self.committed.push_back((id, Committed::Command(Bytes::from(command))));
        } else if !self.holds {
            self.perform(cx, Action::CommitAll);
        }
        Ok(id)
    }

    fn next_applied<'a>(&'a mut self, _: &'a dyn Persister) -> Option<Applied<'a>> {
        self.borrowed = self.committed.pop_front();
        self.borrowed.as_ref().map(|(id, committed)| match committed {
            Committed::Command(command) => Applied::Command { id: *id, command },
            Committed::Snapshot(state) => Applied::Snapshot { last: *id, state },
        })
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, upto: Index, state: &[u8]) {
        cx.note("snapshot", format_args!("up to {upto}: {}", text_of_state(state)));
        save_snapshot(cx, LogId { term: self.term, index: upto }, state);
    }

    fn read(&mut self, cx: &mut Cx<'_>) -> Option<Result<ReadId, NotLeader>> {
        if self.has_no_reads {
            return None;
        }
        if !self.is_leader {
            return Some(Err(NotLeader { leader: self.leader }));
        }
        self.reads += 1;
        let id = ReadId::new(self.reads);
        cx.note("read", format_args!("{id}"));
        if self.is_single {
            self.decided_reads.push_back((id, Ok(Index::new(cx.disk.log().end - 1))));
        }
        Some(Ok(id))
    }

    fn next_read(&mut self) -> Option<(ReadId, Result<Index, NotLeader>)> {
        self.decided_reads.pop_front()
    }

    fn status(&self) -> Status {
        let (term, is_leader) = (self.term, self.is_leader);
        let (last, commit) = (LogId::BEFORE_FIRST, Index::BEFORE_FIRST);
        Status { term, is_leader, last, commit, refused: 0 }
    }
}
