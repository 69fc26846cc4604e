//! Ready clients for a [`Simulation`]. They call a [`Service`] at its nodes, as a program calls a
//! library, and their history is checked for linearizability.
//!
//! ```
//! use labrpc::{Context, Instant, NodeId, Process};
//! use linearizability::{CasRegister, RegisterOp, RegisterRet};
//! use workload::{Service, Workload};
//!
//! /// A register that forgets to save its value.
//! #[derive(Default)]
//! struct Register { value: i64, answer: Option<(u64, RegisterRet)> }
//!
//! impl Service for Register {
//!     type Model = CasRegister;
//!     fn on_call(&mut self, _: &mut Context<'_, ()>, id: u64, op: &RegisterOp) -> bool {
//!         self.answer = Some((id, RegisterRet::Value(self.value)));
//!         if let RegisterOp::Write(value) = *op {
//!             self.value = value;
//!             self.answer = Some((id, RegisterRet::Written));
//!         }
//!         true
//!     }
//!     fn next_answer(&mut self) -> Option<(u64, RegisterRet)> { self.answer.take() }
//! }
//! # impl Process for Register {
//! #     type Message = ();
//! #     fn on_message(&mut self, _: &mut Context<'_, ()>, _: NodeId, (): ()) {}
//! #     fn on_wakeup(&mut self, _: &mut Context<'_, ()>) {}
//! #     fn next_wakeup(&self) -> Option<Instant> { None }
//! # }
//!
//! let test = Workload::register().simulation(|world, clients| {
//!     clients.add(world, |_| Register::default());
//! });
//! let failure = test.run().unwrap_err();
//! assert_eq!(failure.property, "the history is linearizable");
//! ```
//!
//! To test a client's side of the protocol too, make that side the `Service`, and add the servers
//! with [`World::add_any`].

mod clients;
mod page;
mod properties;

pub use clients::{Clients, WithClients};
pub use page::page;

use labrpc::{AnyProcess, Context, Process, Rng, Simulation, Wire, World};
use linearizability::{CasRegister, DEFAULT_LIMIT, Kv, KvOp, Model, Operation, RegisterOp, Report};
use std::sync::Arc;
use std::time::Duration;

type Op<S> = <<S as Service>::Model as Model>::Op;
type Ret<S> = <<S as Service>::Model as Model>::Ret;
type Check<M> = fn(&M, &[Operation<<M as Model>::Op, <M as Model>::Ret>]) -> Report;
type WorldOf<S> = World<AnyProcess<<S as Process>::Message>>;

/// A process that takes calls.
pub trait Service: Process + 'static {
    /// What a single copy of the service would do.
    type Model: Model;

    /// Begins a call. No earlier call of the run that was accepted has this id, and no call is
    /// repeated. Returns false to refuse it, as a follower may. It must then have no effect.
    fn on_call(&mut self, cx: &mut Context<'_, Self::Message>, id: u64, op: &Op<Self>) -> bool;

    /// Returns the id and the result of a call that has finished. The client gets the result when
    /// the node's writes are durable. Only the first answer counts, and only if this node has taken
    /// the call since its last boot. A call without an answer may take effect later, or never.
    fn next_answer(&mut self) -> Option<(u64, Ret<Self>)>;
}

/// Which calls the clients make, and how often.
#[must_use]
pub struct Workload<M: Model> {
    model: M,
    generate: fn(&mut Rng, u64) -> M::Op,
    check: Check<M>,
    interval: Duration,
    timeout: Duration,
}

impl Workload<CasRegister> {
    /// Reads and writes one register. Each write has its id as its value.
    pub fn register() -> Self {
        Self::new(CasRegister::default(), |rng, id| {
            if rng.chance(1, 2) { RegisterOp::Read } else { RegisterOp::Write(id.cast_signed()) }
        })
    }
}

impl Workload<Kv> {
    /// Gets, puts and appends to three keys. Writes, and gets of a missing key, return `""`.
    pub fn kv() -> Self {
        let workload = Self::new(Kv, |rng, id| {
            let key = format!("k{}", rng.below(3));
            match rng.below(4) {
                0 => KvOp::Put { key, value: format!("{id};") },
                1 => KvOp::Append { key, value: format!("{id};") },
                _ => KvOp::Get { key },
            }
        });
        Self { check: |_, history| linearizability::check_kv(history, DEFAULT_LIMIT), ..workload }
    }
}

impl<M: Model + Send + Sync + 'static> Workload<M> {
    /// Creates a workload for your own model. `generate` gets the id of the call. Put it into
    /// writes: unique values reveal more bugs, and are checked faster. Implement
    /// [`Model::is_read`], or the test can't demand that reads get answers too.
    pub fn new(model: M, generate: fn(&mut Rng, u64) -> M::Op) -> Self {
        let [interval, timeout] = [40, 1_000].map(Duration::from_millis);
        let check: Check<M> =
            |model, history| linearizability::check(model, history, DEFAULT_LIMIT);
        Self { model, generate, check, interval, timeout }
    }

    /// Sets the mean time between two calls at a node. The default is 40 ms.
    ///
    /// # Panics
    /// If it is zero.
    #[track_caller]
    pub fn interval(mut self, time: Duration) -> Self {
        assert!(!time.is_zero(), "with an interval of 0, no time would pass: give a longer one");
        self.interval = time;
        self
    }

    /// Sets how long a client waits before it makes its next call. A late answer still counts. The
    /// default is 1 s. Each node has a client that reads, and two that write.
    pub fn timeout(mut self, time: Duration) -> Self {
        self.timeout = time;
        self
    }

    /// Creates a test, whose `setup` [adds](Clients::add) the nodes. The history must be
    /// linearizable at the end of each run. After the faults, a new read and a new write must get
    /// answers, at any one node. Make calls at fewer than ten nodes: a history with many
    /// overlapping writes takes long to check, and fails the test if it stays undecided.
    pub fn simulation<'a, S: Service<Model = M, Message: Wire>>(
        self,
        setup: impl Fn(&mut WorldOf<S>, &Clients<S>) + Sync + 'a,
    ) -> Simulation<'a, AnyProcess<S::Message>> {
        let workload = Arc::new(self);
        Simulation::new(move |world| setup(world, &Clients::new(Arc::clone(&workload))))
            .finally("the history is linearizable", properties::is_linearizable::<S>)
            .finally("the checker finds a verdict", properties::is_decided::<S>)
            .eventually("new calls get answers", properties::has_new_answers::<S>())
    }
}
