//! The history of a replicated log: the sessions, values and phases at each index.
//!
//! Sessions include reads, as in the chapters, although the reference doesn't remember reads.

use super::situation::{Kind, Known, Origin, Service, Stage};
use kvraft::kv;
use kvraft::rsm::{ClientId, Command as Entry, Request, Seq, Service as _};
use raft::Index;
use serde::de::DeserializeOwned;
use shardkv::{Phase, Store, StoreOp, shard_of};
use shardmaster::{ConfigNum, Gid, Master, Op, Reply, SHARDS, Shard};
use std::collections::BTreeMap;
use std::rc::Rc;

pub type RequestId = (ClientId, Seq);

/// A client's request. The services without shards use shard 0.
#[derive(Debug)]
pub struct Call {
    pub id: RequestId,
    pub kind: Kind,
    pub shard: Shard,
    /// At the master, the empty key stands for the latest configuration.
    pub key: Vec<u8>,
    change: Option<Op>,
}

impl Call {
    fn new<O>(request: &Request<O>, kind: Kind, key: &[u8]) -> Self {
        let id = (request.client, request.seq);
        Self { id, kind, shard: Shard::new(0), key: key.to_vec(), change: None }
    }

    pub fn of_kv(request: &Request<kv::Op>) -> Self {
        Self::of_op(request, &request.op)
    }

    fn of_op<O>(request: &Request<O>, op: &kv::Op) -> Self {
        let kind = match op {
            kv::Op::Get { .. } => Kind::Get,
            kv::Op::Put { .. } => Kind::Put,
            kv::Op::Append { .. } => Kind::Append,
        };
        Self::new(request, kind, op.key().as_bytes())
    }

    pub fn of_master(request: &Request<Op>) -> Self {
        let kind = match request.op {
            Op::Query { num: Some(_) } => return Self::new(request, Kind::Query, b"earlier"),
            Op::Query { num: None } => Kind::Query,
            Op::Join { .. } => Kind::Join,
            Op::Leave { .. } => Kind::Leave,
            Op::Move { .. } => Kind::Move,
        };
        let change = (kind != Kind::Query).then(|| request.op.clone());
        Self { change, ..Self::new(request, kind, b"") }
    }

    pub fn of_group(request: &Request<StoreOp>) -> Option<Self> {
        let StoreOp::Client(op) = &request.op else { return None };
        let shard = shard_of(op.key(), usize::from(SHARDS));
        Some(Self { shard, ..Self::of_op(request, op) })
    }
}

fn decode<O: DeserializeOwned>(command: &[u8]) -> Entry<O> {
    labgob::decode(command).expect("the reference has written this entry")
}

/// A client's latest operation on a shard, from the log index `since` on.
#[derive(Clone, Copy)]
pub struct Session {
    pub seq: Seq,
    pub since: Index,
    pub origin: Origin,
    /// If the session came with its shard: what the group knew of the client before.
    pub replaced: Option<Known>,
}

/// What all logs of a run have executed.
#[derive(Default)]
pub struct Executed {
    /// Each client's latest operation on a shard, and the group that has executed it.
    sessions: BTreeMap<(Shard, ClientId), (Seq, Gid)>,
    /// The latest write to each key.
    pub writers: BTreeMap<Vec<u8>, RequestId>,
}

impl Executed {
    /// Returns each client's latest operation on a shard.
    pub fn latest(&self, shard: Shard) -> Vec<RequestId> {
        let sessions = self.sessions.iter().filter(|((of, _), _)| *of == shard);
        sessions.map(|((_, client), (seq, _))| (*client, *seq)).collect()
    }

    pub fn has(&self, call: &Call) -> bool {
        self.sessions.get(&(call.shard, call.id.0)).is_some_and(|(seq, _)| *seq >= call.id.1)
    }
}

pub struct Log {
    pub service: Service,
    /// The client's request in each entry, from index 1 on.
    calls: Vec<Option<Rc<Call>>>,
    sessions: BTreeMap<(Shard, ClientId), Vec<Session>>,
    /// The highest number of each client in any shard.
    highest: BTreeMap<ClientId, Seq>,
    /// The requests after which another shard brought an older session of their client, and when.
    pub overtaken: BTreeMap<RequestId, Index>,
    /// The writes to each key.
    pub writes: BTreeMap<Vec<u8>, Vec<(Index, Kind)>>,
    stages: BTreeMap<Shard, Vec<(Index, Stage)>>,
    /// The state of a group, without the clients' operations.
    store: Store,
    master: Master,
}

impl Log {
    pub fn new(service: Service, gid: u64) -> Self {
        Self {
            service,
            calls: Vec::new(),
            sessions: BTreeMap::new(),
            highest: BTreeMap::new(),
            overtaken: BTreeMap::new(),
            writes: BTreeMap::new(),
            stages: BTreeMap::new(),
            store: Store::new(Gid::new(gid), SHARDS),
            master: Master::default(),
        }
    }

    /// Returns the session of a request's client after the entry `at`.
    pub fn session(&self, call: &Call, at: Index) -> Option<Session> {
        let sessions = self.sessions.get(&(call.shard, call.id.0))?;
        sessions.iter().rev().find(|session| session.since <= at).copied()
    }

    /// Returns the phase of a shard after the entry `at`, or `None` if the group never owned it.
    pub fn stage(&self, shard: Shard, at: Index) -> Option<Stage> {
        let stages = self.stages.get(&shard)?;
        stages.iter().rev().find(|(since, _)| *since <= at).map(|(_, stage)| *stage)
    }

    pub fn serves(&self, shard: Shard, at: Index) -> bool {
        self.service != Service::Group || self.stage(shard, at) == Some(Stage::Serving)
    }

    pub fn config(&self) -> ConfigNum {
        self.store.config().num
    }

    /// Returns whether executing a write again would change what a read returns.
    pub fn would_change(&self, call: &Call, executed: &Executed) -> bool {
        if let Some(op) = &call.change {
            return matches!(self.master.clone().apply(op).reply(), Reply::Made(_));
        }
        call.kind == Kind::Append || executed.writers.get(&call.key) != Some(&call.id)
    }

    /// Returns the client's request in an entry. Adds the entry to the history if it is new.
    pub fn entry(&mut self, at: Index, bytes: &[u8], executed: &mut Executed) -> Option<Rc<Call>> {
        let place = at.get() as usize - 1;
        assert!(place <= self.calls.len(), "no server has applied the entry before {at}");
        if place == self.calls.len() {
            let call = self.decode(at, bytes, executed);
            if let Some(call) = &call {
                self.execute(at, call, executed);
            }
            self.calls.push(call.map(Rc::new));
        }
        self.calls[place].clone()
    }

    fn decode(&mut self, at: Index, bytes: &[u8], executed: &Executed) -> Option<Call> {
        match self.service {
            Service::Kv => match decode(bytes) {
                Entry::Client(request) => Some(Call::of_kv(&request)),
                _ => None,
            },
            Service::Master => match decode(bytes) {
                Entry::Client(request) => Some(Call::of_master(&request)),
                _ => None,
            },
            Service::Group => match decode(bytes) {
                Entry::NoOp => None,
                Entry::Client(request @ Request { op: StoreOp::Client(_), .. }) => {
                    Call::of_group(&request)
                }
                Entry::Client(Request { op, .. }) | Entry::Internal(op) => {
                    self.move_shards(at, &op, executed);
                    None
                }
            },
        }
    }

    fn execute(&mut self, at: Index, call: &Call, executed: &mut Executed) {
        if !self.serves(call.shard, at) || executed.has(call) {
            return;
        }
        let (client, seq) = call.id;
        executed.sessions.insert((call.shard, client), (seq, self.store.gid()));
        let session = Session { seq, since: at, origin: Origin::Here, replaced: None };
        self.sessions.entry((call.shard, client)).or_default().push(session);
        self.highest.insert(client, seq);
        if let Some(op) = &call.change {
            self.master.apply(op);
        } else if !call.kind.is_read() {
            executed.writers.insert(call.key.clone(), call.id);
            self.writes.entry(call.key.clone()).or_default().push((at, call.kind));
        }
    }

    fn move_shards(&mut self, at: Index, op: &StoreOp, executed: &Executed) {
        self.store.apply(op);
        for shard in (0..SHARDS).map(Shard::new) {
            let before = self.stage(shard, at);
            let stage = match self.store.phase(shard) {
                Some(Phase::Awaited) => Stage::Awaited,
                Some(Phase::Serving) => Stage::Serving,
                Some(Phase::Leaving) => Stage::Leaving,
                Some(Phase::Parked) => Stage::Parked,
                None if before.is_some() => Stage::Gone,
                None => continue,
            };
            if before != Some(stage) {
                self.stages.entry(shard).or_default().push((at, stage));
            }
            if before == Some(Stage::Awaited) && stage == Stage::Serving {
                self.take_sessions(at, shard, executed);
            }
        }
    }

    fn take_sessions(&mut self, at: Index, shard: Shard, executed: &Executed) {
        for (&(of, client), &(seq, gid)) in &executed.sessions {
            if of != shard {
                continue;
            }
            let replaced = match self.highest.get(&client) {
                None => Some(Known::Nothing),
                Some(&highest) if highest < seq => Some(Known::Older),
                Some(&highest) => {
                    if highest > seq {
                        self.overtaken.entry((client, highest)).or_insert(at);
                    }
                    None
                }
            };
            if replaced.is_some() {
                self.highest.insert(client, seq);
            }
            let origin = if gid == self.store.gid() { Origin::Returned } else { Origin::Moved };
            let session = Session { seq, since: at, origin, replaced };
            self.sessions.entry((shard, client)).or_default().push(session);
        }
    }
}
