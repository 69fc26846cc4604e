//! Clients for tests of a service. They run by themselves and record their operations.

use super::{Actor, Clerk, ClientId, ClientMessage, Outcome, Reply, Service};
use labrpc::{Context, Instant, NodeId, Rng, World};
use raft::Consensus;
use std::cell::{Ref, RefCell};
use std::fmt;
use std::rc::Rc;

/// Clients for a test of your own service, and all operations that they have called.
///
/// The function `harness::service::assert_linearizable` checks these operations against the
/// service itself. The [module's documentation](super#your-own-service) has an example.
pub struct Clients<S: Service>(Rc<RefCell<Calls<S>>>);

struct Calls<S: Service> {
    all: Vec<Call<S>>,
    completed: usize,
    done: usize,
}

/// An operation that a client has called.
#[derive(Clone, Debug)]
pub struct Call<S: Service> {
    /// The client's node.
    pub node: NodeId,
    /// The client's id, which is new after a restart of the node.
    pub client: ClientId,
    /// The operation.
    pub op: S::Op,
    /// When the client called the operation.
    pub called: Moment,
    /// When the outcome arrived, and the outcome. `None` if the client is still waiting, or if it
    /// crashed before the outcome arrived.
    pub returned: Option<(Moment, Outcome<S::Reply>)>,
}

/// When a client called an operation, or got the outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The place in the order in which the calls and returns of all clients happened.
    pub order: usize,
    /// The time by the client's own clock. This is the simulated time, unless the clock
    /// [drifts](World::set_drift).
    pub clock: Instant,
}

impl<S: Service> Clients<S> {
    /// Adds a client to a world. The client runs one operation after another: `next` gets the last
    /// outcome, if there is one, and returns the next operation, or `None` to stop.
    ///
    /// If the client's node restarts, it continues as a new client, with a new [`ClientId`] and a
    /// fresh copy of `next`.
    pub fn add<R: Consensus + 'static>(
        &self,
        world: &mut World<Actor<S, R>>,
        servers: &[NodeId],
        next: impl FnMut(Option<&Outcome<S::Reply>>, &mut Rng) -> Option<S::Op> + Clone + 'static,
    ) -> NodeId
    where
        S: 'static,
    {
        let (servers, calls) = (servers.to_vec(), Rc::clone(&self.0));
        world.add(move |cx| {
            let id = ClientId::random(cx.rng);
            let (clerk, next) = (Clerk::new(id, servers.clone()), Box::new(next.clone()));
            let mut client = Client { id, clerk, next, calls: Rc::clone(&calls), latest: 0 };
            client.call_next(cx, None);
            Actor::Client(client)
        })
    }

    /// Returns all operations so far, in the order in which they were called.
    ///
    /// Drop the result before the world runs on. Otherwise the next operation panics.
    pub fn calls(&self) -> Ref<'_, [Call<S>]> {
        Ref::map(self.0.borrow(), |calls| calls.all.as_slice())
    }

    /// Returns the number of operations that have returned, [refused](Outcome::Refused) ones
    /// included.
    pub fn completed(&self) -> usize {
        self.0.borrow().completed
    }

    /// Returns the number of operations that were [done](Outcome::Done).
    pub fn done(&self) -> usize {
        self.0.borrow().done
    }
}

impl<S: Service> Default for Clients<S> {
    fn default() -> Self {
        Self(Rc::new(RefCell::new(Calls { all: Vec::new(), completed: 0, done: 0 })))
    }
}

impl<S: Service> Calls<S> {
    fn now<M>(&self, cx: &Context<'_, M>) -> Moment {
        Moment { order: self.all.len() + self.completed, clock: cx.now }
    }
}

type Next<S> =
    dyn FnMut(Option<&Outcome<<S as Service>::Reply>>, &mut Rng) -> Option<<S as Service>::Op>;

/// A client that [`Clients::add`] has added to a world.
pub struct Client<S: Service> {
    id: ClientId,
    pub(super) clerk: Clerk<S::Op, S::Reply>,
    next: Box<Next<S>>,
    calls: Rc<RefCell<Calls<S>>>,
    /// The index of the latest operation in `calls`.
    latest: usize,
}

impl<S: Service> Client<S> {
    /// Returns the clients to which this one belongs, for a property of a
    /// [`Simulation`](labrpc::Simulation).
    pub fn clients(&self) -> Clients<S> {
        Clients(Rc::clone(&self.calls))
    }

    pub(super) fn on_reply<M: From<ClientMessage<S::Op, S::Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        from: NodeId,
        reply: Reply<S::Reply>,
    ) {
        self.clerk.on_reply(cx, from, reply);
        let Some(outcome) = self.clerk.take_reply() else { return };
        {
            let mut calls = self.calls.borrow_mut();
            let now = calls.now(cx);
            calls.all[self.latest].returned = Some((now, outcome.clone()));
            calls.completed += 1;
            calls.done += usize::from(matches!(outcome, Outcome::Done(_)));
        }
        self.call_next(cx, Some(&outcome));
    }

    fn call_next<M: From<ClientMessage<S::Op, S::Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        last: Option<&Outcome<S::Reply>>,
    ) {
        let Some(op) = (self.next)(last, cx.rng) else { return };
        let mut calls = self.calls.borrow_mut();
        self.latest = calls.all.len();
        let (node, client, called) = (cx.me, self.id, calls.now(cx));
        calls.all.push(Call { node, client, op: op.clone(), called, returned: None });
        self.clerk.start(cx, op);
    }
}

impl<S: Service> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Client").field(&self.clerk).finish()
    }
}
