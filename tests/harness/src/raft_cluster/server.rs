//! A server of lab 2: the Raft under test, and a service that applies its commands.

use crate::Failure;
use crate::node::{LabServer, RaftServer};
use crate::property::{Rule, Unsafe};
use crate::simulation::{ApplyRecords, RecordingRaft, Replica};
use labgob::Bytes;
use labrpc::{Context, Instant, NodeId, Process};
use raft::{Applied, Config, Consensus, Index, LogId, NotLeader, Status, View};
use std::fmt::Debug;
use std::mem;

/// What the service does with committed commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applier {
    /// It drops them.
    Plain,
    /// It keeps them, and takes a snapshot whenever the next index is a multiple of `every`. The
    /// labs' part 2D uses 10.
    Snapshots {
        /// The number of entries between two snapshots.
        every: u64,
    },
}

/// A server of lab 2.
#[derive(Clone, Debug)]
pub struct Server<R> {
    raft: RecordingRaft<R>,
    applier: Applier,
    /// All commands that the service has applied. Kept only if it takes snapshots.
    history: Vec<Bytes>,
    last: Index,
    /// Whether the service has applied a command since its last snapshot.
    has_changed: bool,
    error: Option<Failure>,
    /// `Consensus` doesn't require `Debug`.
    debug_text: Option<fn(&R) -> String>,
}

impl<R: Consensus> Server<R> {
    /// Starts a server from its disk.
    pub fn boot(
        cx: &mut Context<'_, R::Message>,
        peers: &[NodeId],
        config: Config,
        applier: Applier,
    ) -> Self {
        let raft = RecordingRaft::boot(cx, peers, config);
        let (history, last) = (Vec::new(), Index::BEFORE_FIRST);
        let mut server = Self {
            raft,
            applier,
            history,
            last,
            has_changed: false,
            error: None,
            debug_text: None,
        };
        server.apply(cx);
        server
    }

    pub(super) fn with_debug_text(self) -> Self
    where
        R: Debug,
    {
        Self { debug_text: Some(|raft| format!("{raft:#?}")), ..self }
    }

    /// Applies the entries that the Raft has committed, and takes snapshots when they are due.
    fn apply(&mut self, cx: &mut Context<'_, R::Message>) {
        let mut has_repeated_snapshot = false;
        while let Some(applied) = self.raft.next_applied(cx.disk) {
            let (id, is_snapshot, bytes) = match applied {
                Applied::Command { id, command } => (id, false, command),
                Applied::Snapshot { last, state } => (last, true, state),
            };
            if is_snapshot && id.index == self.last {
                if mem::replace(&mut has_repeated_snapshot, true) {
                    let facts = format!("{} returns its snapshot of {id} again and again", cx.me);
                    self.error.get_or_insert_with(|| Failure::new(Rule::SnapshotInstalled, facts));
                    return;
                }
                continue;
            }
            if id.index <= self.last {
                // A Raft that repeats an entry may do so for ever, so stop here.
                let facts =
                    format!("{} applied entry {} after entry {}", cx.me, id.index, self.last);
                self.error.get_or_insert_with(|| Failure::new(Unsafe::InOrderApply, facts));
                return;
            }
            self.last = id.index;
            let Applier::Snapshots { every } = self.applier else { continue };
            self.has_changed = !is_snapshot;
            if is_snapshot {
                match load(id.index, bytes) {
                    Ok(history) => self.history = history,
                    Err(why) => {
                        let facts = format!("{} can't load its snapshot: {why}", cx.me);
                        self.error
                            .get_or_insert_with(|| Failure::new(Unsafe::SnapshotContent, facts));
                    }
                }
            } else {
                self.history.push(bytes.into());
                if (id.index.get() + 1).is_multiple_of(every) {
                    self.save_snapshot(cx);
                }
            }
        }
    }

    fn save_snapshot(&mut self, cx: &mut Context<'_, R::Message>) {
        self.has_changed = false;
        self.raft.snapshot(cx, self.last, &labgob::encode(&(self.last, &self.history)));
    }
}

/// Returns the commands in a snapshot. Fails unless the snapshot covers exactly the entries up to
/// `up_to`, which is its last entry according to the Raft.
fn load(up_to: Index, state: &[u8]) -> Result<Vec<Bytes>, String> {
    let (index, history) = decode(state).map_err(|error| format!("invalid bytes: {error}"))?;
    let commands = history.len() as u64;
    if index == up_to && commands == up_to.get() {
        return Ok(history);
    }
    Err(format!(
        "according to the Raft, it covers entries up to {up_to}, but the service took it at entry \
         {index}, and it has {commands} commands"
    ))
}

/// Decodes a snapshot: the last index that it covers, and the commands, starting with index 1.
fn decode(state: &[u8]) -> Result<(Index, Vec<Bytes>), labgob::Error> {
    labgob::decode(state)
}

impl<R: Consensus> LabServer for Server<R> {
    fn is_leader(&self) -> bool {
        Replica::status(self).is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self)
    }
}

impl<R: Consensus> RaftServer for Server<R> {
    fn propose(
        &mut self,
        cx: &mut Context<'_, R::Message>,
        command: &[u8],
    ) -> Result<LogId, NotLeader> {
        let id = self.raft.propose(cx, command);
        let text = command.escape_ascii();
        match &id {
            Ok(id) => cx.note("accepted command", format_args!("{id}: \"{text}\"")),
            Err(error) => cx.note("rejected command", format_args!("\"{text}\": {error}")),
        }
        self.apply(cx);
        id
    }

    fn take_snapshot(&mut self, cx: &mut Context<'_, R::Message>) {
        if self.has_changed {
            self.save_snapshot(cx);
            self.apply(cx);
        }
    }
}

impl<R: Consensus> Replica for Server<R> {
    fn status(&self) -> Status {
        Replica::status(&self.raft)
    }

    fn view(&self) -> Option<&dyn View> {
        Replica::view(&self.raft)
    }

    fn apply_records(&self) -> &ApplyRecords {
        self.raft.apply_records()
    }

    fn apply_error(&self) -> Option<&Failure> {
        self.error.as_ref()
    }

    fn debug_text(&self) -> Option<String> {
        self.debug_text.map(|text_of| text_of(&self.raft.raft))
    }

    fn commands_in(&self, snapshot: &[u8]) -> Option<Vec<Vec<u8>>> {
        if self.applier == Applier::Plain {
            return None;
        }
        let (_, commands) = decode(snapshot).ok()?;
        Some(commands.iter().map(|it| it.to_vec()).collect())
    }
}

impl<R: Consensus> Process for Server<R> {
    type Message = R::Message;

    fn on_message(
        &mut self,
        cx: &mut Context<'_, R::Message>,
        from: NodeId,
        message: Self::Message,
    ) {
        self.raft.on_message(cx, from, message);
        self.apply(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, R::Message>) {
        self.raft.on_wakeup(cx);
        self.apply(cx);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, R::Message>, peer: NodeId) {
        self.raft.on_lost(cx, peer);
        self.apply(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }
}
