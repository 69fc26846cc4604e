//! Makes a [`Service`] of a [`Machine`].
//!
//! The machine's operations and replies stay encoded on their way. So a server can pass on what it
//! doesn't understand, and the leader applies exactly what the others decode.

use super::cbor::{self, OP_DEPTH, STATE_DEPTH};
use super::error::Error;
use super::machine::{At, Machine};
use kvraft::rsm::{ClusterClock, Outcome, Service, Sessions, Stamp};
use labgob::Bytes;
use raft::Index;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The length of an encoded operation or reply. `Once` remembers replies of this length.
pub const MAX_BYTES: usize = 4 << 20;

/// While there is a deadline, the log gets the time this often. The next leader goes on from there.
const TICK_INTERVAL: Duration = Duration::from_millis(900);

/// The pause before `expire` is called again for a deadline that it has left.
const EXPIRE_PAUSE: Duration = Duration::from_millis(10);

/// An operation in the log. New variants go to the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Reads the index of the latest operation.
    ReadIndex,
    Tick(Stamp),
    Apply {
        stamp: Stamp,
        level: u16,
        /// Only the leader of this term may put it into the log.
        term: Option<u64>,
        op: Bytes,
    },
}

/// Snapshots contain recent ones. New variants go to the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::enum_variant_names, reason = "the errors have these names")]
pub enum Reply {
    Index(u64),
    Applied(Bytes),
    NotLeader,
    NoRoom,
    BadOperation(String),
    BadReply(String),
}

impl Op {
    /// Encodes an operation, and checks that the servers can decode it.
    pub fn of<M: Machine>(op: &M::Op, term: Option<u64>) -> Result<Self, Error> {
        let (level, known) = (M::level(op), M::LEVEL);
        if level > known {
            return Err(Error::BadOperation(format!(
                "it has level {level}, but `Machine::LEVEL` is {known}"
            )));
        }
        let op = encode(op).map_err(Error::BadOperation)?;
        decode_op::<M>(&op).map_err(Error::BadOperation)?;
        Ok(Self::Apply { stamp: Stamp::default(), level, term, op })
    }
}

impl Reply {
    pub fn decode<M: Machine>(self) -> Result<M::Reply, Error> {
        match self {
            Self::Applied(bytes) => cbor::decode_known(&bytes, STATE_DEPTH)
                .map_err(|why| Error::BadReply(why.to_string())),
            Self::NotLeader => Err(Error::NotLeader),
            Self::NoRoom => Err(Error::NoRoom),
            Self::BadOperation(why) => Err(Error::BadOperation(why)),
            Self::BadReply(why) => Err(Error::BadReply(why)),
            Self::Index(_) => Err(Error::Unknown),
        }
    }
}

fn encode(value: &impl Serialize) -> Result<Bytes, String> {
    let mut bytes = Vec::with_capacity(256);
    cbor::encode_into(value, &mut bytes).map_err(|why| why.to_string())?;
    match bytes.len() {
        ..=MAX_BYTES => Ok(bytes.into()),
        length => Err(format!("it has {length} bytes, and the limit is {MAX_BYTES}")),
    }
}

fn decode_op<M: Machine>(bytes: &[u8]) -> Result<M::Op, String> {
    cbor::decode(bytes, OP_DEPTH).map_err(|why| why.to_string())
}

/// What a snapshot has before the machine.
#[derive(Serialize, Deserialize)]
enum Header {
    State {
        index: u64,
        clock: ClusterClock,
    },
    /// The machine can't be encoded. The server tries to load each snapshot, so it never stores
    /// this.
    Failed(String),
}

pub struct MachineService<M> {
    pub machine: M,
    /// The index of the latest operation.
    index: u64,
    clock: ClusterClock,
    /// What the machine has said after its last change.
    deadline: Option<Duration>,
    /// Grows whenever the machine may have changed.
    pub changes: u64,
    fault: Option<String>,
}

impl<M: Machine> MachineService<M> {
    /// # Errors
    /// If the machine can't be saved and loaded.
    pub fn new(machine: M) -> Result<Self, String> {
        Self::reloaded(machine)
            .map_err(|why| format!("the initial state can't be saved and loaded: {why}"))
    }

    /// Begins with what a snapshot keeps of a machine.
    pub fn reloaded(machine: M) -> Result<Self, labgob::Error> {
        let clock = ClusterClock::default();
        Self::decode(
            &Self { machine, index: 0, clock, deadline: None, changes: 0, fault: None }.save(),
        )
    }

    fn decode(state: &[u8]) -> Result<Self, labgob::Error> {
        match labgob::decode_prefix(state)? {
            (Header::State { index, clock }, rest) => {
                let machine: M = cbor::decode(rest, STATE_DEPTH)
                    .map_err(|why| labgob::Error::Invalid(why.to_string()))?;
                Ok(Self {
                    deadline: machine.deadline(),
                    machine,
                    index,
                    clock,
                    changes: 0,
                    fault: None,
                })
            }
            (Header::Failed(why), _) => Err(labgob::Error::Invalid(why)),
        }
    }

    /// Moves the clock to the stamp of an entry, and lets the machine handle a deadline that has
    /// come.
    fn advance(&mut self, stamp: Stamp) -> At {
        let at = At::new(self.index, self.clock.advance(stamp));
        if self.deadline.is_some_and(|it| it <= at.now) {
            self.machine.expire(at);
            self.on_change();
        }
        at
    }

    fn on_change(&mut self) {
        self.deadline = self.machine.deadline();
        self.changes += 1;
    }
}

/// Only the initial state is cloned, and `new` has checked it.
impl<M: Machine> Clone for MachineService<M> {
    fn clone(&self) -> Self {
        Self::decode(&self.save()).expect("the initial state can be saved and loaded")
    }
}

impl<M> fmt::Debug for MachineService<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the state after entry {}", self.index)
    }
}

impl<M: Machine> Service for MachineService<M> {
    type Op = Op;
    type Reply = Reply;

    fn apply(&mut self, op: &Op) -> Outcome<Reply> {
        Outcome::Done(match op {
            Op::ReadIndex => Reply::Index(self.index),
            Op::Tick(stamp) => Reply::Index(self.advance(*stamp).index),
            // The leader that puts an operation into the log stamps it with its term.
            Op::Apply { stamp, term: Some(term), .. } if *term != stamp.term().get() => {
                Reply::NotLeader
            }
            Op::Apply { stamp, op, .. } => match decode_op::<M>(op) {
                Ok(op) => {
                    let at = self.advance(*stamp);
                    let reply = self.machine.apply(&op, at);
                    self.on_change();
                    encode(&reply).map_or_else(Reply::BadReply, Reply::Applied)
                }
                // The leader could decode it, so other servers apply it. This server's state would
                // differ from theirs, so the fault stops it.
                Err(why) => {
                    self.fault = Some(why.clone());
                    Reply::BadOperation(why)
                }
            },
        })
    }

    fn on_entry(&mut self, index: Index) {
        self.index = index.get();
    }

    fn fault(&self) -> Option<&str> {
        self.fault.as_deref()
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<Reply>> {
        None
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Op::ReadIndex)
    }

    fn is_idempotent(op: &Op) -> bool {
        matches!(op, Op::Tick(_))
    }

    fn stamp(op: &mut Op, now: Stamp) {
        if let Op::Tick(stamp) | Op::Apply { stamp, .. } = op {
            *stamp = now;
        }
    }

    fn time_left(&self, now: Stamp) -> Option<Duration> {
        let deadline = self.deadline?;
        // The machine knows only the time of the last entry. The next tick counts from there.
        let logged = self.clock.now();
        let pause = if deadline > logged { deadline.saturating_sub(logged) } else { EXPIRE_PAUSE };
        let elapsed = self.clock.at(now).saturating_sub(logged);
        Some(pause.min(TICK_INTERVAL).saturating_sub(elapsed))
    }

    fn tick() -> Option<Op> {
        Some(Op::Tick(Stamp::default()))
    }

    fn sees_expired(&self, _: &Op, now: Stamp) -> bool {
        self.deadline.is_some_and(|it| it <= self.clock.at(now))
    }

    fn level(&self) -> u16 {
        M::LEVEL
    }

    fn needs(op: &Op) -> u16 {
        if let Op::Apply { level, .. } = op { *level } else { 0 }
    }

    fn without_room(&self, op: &Op) -> Option<Reply> {
        let Op::Apply { op, .. } = op else { return None };
        let op = decode_op::<M>(op).ok()?;
        if M::frees_space(&op) { None } else { Some(Reply::NoRoom) }
    }

    fn refuses(&self, op: &Op) -> Option<Reply> {
        let Op::Apply { op, .. } = op else { return None };
        let why = decode_op::<M>(op).err()?;
        Some(Reply::BadOperation(format!(
            "the leader's program can't read it: {why}. A new operation needs a `Machine::level`"
        )))
    }

    fn save(&self) -> Vec<u8> {
        let mut state =
            labgob::encode(&Header::State { index: self.index, clock: self.clock.clone() });
        match cbor::encode_into(&self.machine, &mut state) {
            Ok(()) => state,
            Err(why) => labgob::encode(&Header::Failed(why.to_string())),
        }
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        Self::decode(state).map(|loaded| *self = Self { changes: self.changes + 1, ..loaded })
    }

    fn for_new_cluster(state: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        let (mut header, machine) = labgob::decode_prefix(state)?;
        if let Header::State { clock, .. } = &mut header {
            *clock = clock.for_new_cluster();
        }
        Ok([&labgob::encode(&header), machine].concat())
    }
}
