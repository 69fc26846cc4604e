//! A fake Raft for tests. Each message lists the actions that it performs in one step. It stores
//! the commit index on its disk, so a restarted server applies its committed entries again.

use crate::fixtures::{MASTERS, SHARDS, servers};
use kvraft::kv;
use kvraft::rsm::{self, Request};
use labgob::Bytes;
use labrpc::{Context, Instant, Kind, ManualDriver, NodeId, Persister, Wire};
use raft::{Applied, Config, Consensus, Index, LogId, NotLeader, Status, Term};
use serde::{Deserialize, Serialize};
use shardkv::{Contents, Group, Message, StoreOp};
use shardmaster::Gid;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Becomes the leader of this term.
    Lead(Term),
    /// Becomes a follower.
    Follow,
    /// If true, proposals are committed only by the next [`Action::Commit`]. If false, they are
    /// committed at once.
    Hold(bool),
    /// Commits the whole log.
    Commit,
    /// Replaces all uncommitted entries by this entry of another leader, and commits it.
    Replace(Bytes),
    /// Installs a snapshot that covers the whole log.
    Install(Bytes),
}

/// The actions of one step.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Actions(pub Vec<Action>);

impl Wire for Actions {
    fn kind(&self) -> Kind {
        Kind::Request
    }
}

pub type Msg = Message<Actions>;

/// Boots a server of group 1 over this Raft.
pub fn boot(driver: &mut ManualDriver<Msg>, max_raft_state: Option<usize>) -> Group<ScriptedRaft> {
    let config = rsm::Config { max_raft_state, ..rsm::Config::default() };
    Group::boot(&mut driver.cx(), Gid::new(1), &servers(1), &MASTERS, SHARDS, config)
}

/// A log entry, in the encoding of `kvraft::rsm`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    NoOp,
    Client(Request<StoreOp>),
    Own(StoreOp),
}

#[derive(Clone, Debug, Default)]
pub struct ScriptedRaft {
    term: Term,
    leads: bool,
    holds: bool,
    /// The index of the next entry to apply.
    next: u64,
    /// A snapshot to apply before that entry.
    snapshot: Option<Bytes>,
    /// The snapshot that `next_applied` lends to the server.
    lent: Option<Bytes>,
}

type Cx<'a> = Context<'a, Actions>;

impl ScriptedRaft {
    fn dispatch(&mut self, cx: &mut Cx<'_>, action: Action) {
        match action {
            Action::Lead(term) => (self.term, self.leads) = (term, true),
            Action::Follow => self.leads = false,
            Action::Hold(holds) => self.holds = holds,
            Action::Commit => cx.disk.save_state(&labgob::encode(&cx.disk.log().end)),
            Action::Replace(command) => {
                self.leads = false;
                cx.disk.truncate(committed(cx.disk));
                cx.disk.append(cx.disk.log().end, &command);
                cx.disk.save_state(&labgob::encode(&cx.disk.log().end));
            }
            Action::Install(state) => {
                cx.disk.save_snapshot(&state);
                let end = cx.disk.log().end;
                cx.disk.trim(end);
                cx.disk.save_state(&labgob::encode(&end));
                (self.next, self.snapshot) = (end, Some(state));
            }
        }
    }
}

/// Returns the index after the last committed entry.
fn committed(disk: &dyn Persister) -> u64 {
    labgob::decode(disk.state()).unwrap_or(disk.log().start)
}

impl Consensus for ScriptedRaft {
    type Message = Actions;

    fn boot(cx: &mut Cx<'_>, _: &[NodeId], _: Config) -> Self {
        let snapshot = cx.disk.snapshot();
        let snapshot = (!snapshot.is_empty()).then(|| Bytes::from(snapshot));
        Self { next: cx.disk.log().start, snapshot, ..Self::default() }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, _: NodeId, Actions(actions): Actions) {
        for action in actions {
            self.dispatch(cx, action);
        }
    }

    fn on_wakeup(&mut self, _: &mut Cx<'_>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        if !self.leads {
            return Err(NotLeader { leader: None });
        }
        let index = cx.disk.log().end;
        cx.disk.append(index, command);
        cx.note("proposed", format_args!("{}", command_text(command)));
        if !self.holds {
            cx.disk.save_state(&labgob::encode(&(index + 1)));
        }
        Ok(LogId { term: self.term, index: Index::new(index) })
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        self.lent = self.snapshot.take();
        if let Some(state) = &self.lent {
            let last = LogId { term: self.term, index: Index::new(self.next - 1) };
            return Some(Applied::Snapshot { last, state });
        }
        let index = self.next;
        (index < committed(disk) && disk.log().contains(&index)).then(|| {
            self.next += 1;
            let id = LogId { term: self.term, index: Index::new(index) };
            Applied::Command { id, command: disk.record(index) }
        })
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, upto: Index, state: &[u8]) {
        cx.disk.save_snapshot(state);
        cx.disk.trim(upto.get() + 1);
    }

    fn status(&self) -> Status {
        let (term, is_leader) = (self.term, self.leads);
        let (last, commit) = (LogId::BEFORE_FIRST, Index::BEFORE_FIRST);
        Status { term, is_leader, last, commit, refused: 0 }
    }
}

fn command_text(command: &[u8]) -> String {
    match labgob::decode(command) {
        Ok(Command::NoOp) => "no-op".into(),
        Ok(Command::Client(Request { client, seq, op })) => {
            format!("{client:?} {seq:?} {}", op_text(&op))
        }
        Ok(Command::Own(op)) => op_text(&op),
        Err(error) => format!("{error}"),
    }
}

pub fn op_text(op: &StoreOp) -> String {
    match op {
        StoreOp::Client(kv::Op::Get { key }) => format!("get {key}"),
        StoreOp::Client(kv::Op::Put { key, value }) => format!("put {key} {value}"),
        StoreOp::Client(kv::Op::Append { key, value }) => format!("append {key} {value}"),
        StoreOp::Configure(config) => format!("configure {}", config.num),
        StoreOp::Install { since, shard, contents } => {
            let values = match labgob::decode::<Contents>(contents) {
                Ok(contents) => format!("{:?}", contents.values),
                Err(error) => error.to_string(),
            };
            format!("install {shard} since {since} {values}")
        }
        StoreOp::Drop { since, shard } => format!("drop {shard} since {since}"),
    }
}
