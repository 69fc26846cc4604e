//! The handles of locks, and what a failure says about them.

use super::KvsrvLab;
use super::model::{Call, Register, Returned};
use crate::client_history::{ClientHistory, seconds};
use kvsrv::{Lock, Op, Pending, Reply};
use labrpc::{NodeId, SimTime};
use std::collections::BTreeSet;

/// The largest number of handles that a failure lists.
const MAX_LISTED: usize = 3;

/// A lock of any type.
pub(crate) trait AnyLock {
    fn acquire(&mut self) -> Pending<'_, ()>;
    fn release(&mut self) -> Pending<'_, ()>;
}

impl<L: Lock> AnyLock for L {
    fn acquire(&mut self) -> Pending<'_, ()> {
        Box::pin(Lock::acquire(self))
    }

    fn release(&mut self) -> Pending<'_, ()> {
        Box::pin(Lock::release(self))
    }
}

/// What a handle does. Those that keep others waiting come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Releases,
    Holds,
    Acquires,
    Rests,
}

struct Handle {
    client: NodeId,
    name: String,
    stage: Stage,
    since: SimTime,
}

/// All handles of a run.
#[derive(Default)]
pub(crate) struct Handles(Vec<Handle>);

impl Handles {
    /// Says who holds locks and who waits for them. Returns `None` if no handle is in a call.
    #[inline] // Only failures need it, so `scenarios` compiles it, without optimisation.
    pub(crate) fn describe(&self, calls: &ClientHistory<Register>) -> Option<String> {
        let stuck =
            self.0.iter().find(|it| matches!(it.stage, Stage::Acquires | Stage::Releases))?;
        let mut busy: Vec<_> = self.0.iter().filter(|it| it.stage != Stage::Rests).collect();
        busy.sort_by_key(|it| (it.stage, it.since));
        let show = |Handle { client, name, stage, since }: &Handle| {
            let does = match stage {
                Stage::Releases => "been in `release` of",
                Stage::Holds => "held",
                Stage::Acquires | Stage::Rests => "been in `acquire` of",
            };
            format!("{client} has {does} the lock {name:?} since {:.3} s", seconds(*since))
        };
        let mut parts: Vec<String> = busy.iter().take(MAX_LISTED).map(|it| show(it)).collect();
        if busy.len() > MAX_LISTED {
            parts.push(format!("{} more wait", busy.len() - MAX_LISTED));
        }
        parts.extend(latest_value(calls, stuck.client));
        Some(parts.join("; "))
    }
}

/// Says what a client has last read, and which client has written that.
#[inline] // Only failures need it, so `scenarios` compiles it, without optimisation.
fn latest_value(calls: &ClientHistory<Register>, client: NodeId) -> Option<String> {
    let latest_first = || calls.with_nodes().rev();
    let (key, value, version) =
        latest_first().find_map(|(node, it)| match (&it.op, it.ret()?) {
            (Call::Versioned(op), Returned::Versioned(Reply::Value { value, version }))
                if node == client =>
            {
                Some((op.key(), value, *version))
            }
            _ => None,
        })?;
    let put = Op::put(key, value, version.checked_sub(1)?);
    let writers = |replies: &[Option<Reply>]| -> BTreeSet<NodeId> {
        let replies: Vec<_> =
            replies.iter().map(|it| it.clone().map(Returned::Versioned)).collect();
        let puts =
            latest_first().filter(|(_, it)| matches!(&it.op, Call::Versioned(op) if *op == put));
        puts.filter(|(_, it)| replies.contains(&it.ret().cloned())).map(|it| it.0).collect()
    };
    // Several clients may have tried the same put.
    let writers = [writers(&[Some(Reply::Ok)]), writers(&[Some(Reply::Maybe), None])];
    let writers = writers.into_iter().find(|it| !it.is_empty())?;
    let writer = writers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ");
    Some(format!("{client} has last read {value:?} in key {key:?}, which {writer} has put there"))
}

/// One client's handle of a lock.
pub struct LockHandle {
    lock: Box<dyn AnyLock>,
    lab: KvsrvLab,
    number: usize,
}

impl LockHandle {
    pub(super) fn new(lab: &KvsrvLab, client: NodeId, name: &str, lock: Box<dyn AnyLock>) -> Self {
        let handle = Handle { client, name: name.into(), stage: Stage::Rests, since: lab.now() };
        let handles = &mut lab.cluster_mut().locks.0;
        handles.push(handle);
        Self { lock, lab: lab.clone(), number: handles.len() - 1 }
    }

    fn enter(&self, stage: Stage) {
        let now = self.lab.now();
        let handle = &mut self.lab.cluster_mut().locks.0[self.number];
        (handle.stage, handle.since) = (stage, now);
    }

    /// See [`Lock::acquire`].
    pub async fn acquire(&mut self) {
        self.enter(Stage::Acquires);
        self.lock.acquire().await;
        self.enter(Stage::Holds);
    }

    /// See [`Lock::release`].
    pub async fn release(&mut self) {
        self.enter(Stage::Releases);
        self.lock.release().await;
        self.enter(Stage::Rests);
    }
}
