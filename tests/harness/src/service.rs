//! Tests your own replicated service, with the service itself as the model.
//!
//! [`test_service`] runs the whole test. For faults, clients or checks of your own, run a
//! [`World`](labrpc::World) yourself, and call [`assert_linearizable`] at the end.

mod tester;

pub use tester::{Totals, test_service};

use kvraft::rsm::{Call, Clients, Lookup, Outcome, Seq, Service};
use linearizability::{DEFAULT_LIMIT, Model, Operation, Undecided, Verdict, check};

/// The most common reason why equal states are saved as different bytes.
const HASH_MAP: &str = "A `HashMap` is saved in random order: use a `BTreeMap`.";

/// Checks that the operations of all clients are linearizable: each took effect once, between its
/// call and its return, as if `service` ran on a single machine that never fails. `service` must be
/// in its initial state, as in [`Server::boot`](kvraft::rsm::Server::boot).
///
/// The results must not depend on cluster time. For a service with leases, check its guarantees
/// instead, as `kvraft/examples/lock.rs` does.
///
/// # Panics
/// If the operations are not linearizable, or if the search for an order takes too long. Also if a
/// [read](Service::is_read) or a [refused](Outcome::Refused) operation changes the state, or if the
/// service can't load what it has saved.
///
/// ```
/// use harness::service::assert_linearizable;
/// use kvraft::rsm::{Actor, Clients, Config, Server};
/// use kvraft::{kv::Op, server::Store};
/// use labrpc::{Network, NodeId, World};
/// use raft::Raft;
/// use std::time::Duration;
///
/// let mut world: World<Actor<Store, Raft>> = World::new(1, Network::unreliable());
/// let servers = [0, 1, 2].map(NodeId::new);
/// for _ in servers {
///     world.add(move |cx| Server::boot(cx, &servers, Store::default(), Config::default()).into());
/// }
/// let clients = Clients::default();
/// for _ in 0..3 {
///     clients.add(&mut world, &servers, |_, _| Some(Op::Put { key: "x".into(), value: "1".into() }));
/// }
/// world.run_for(Duration::from_secs(5)); // or a `labrpc::Plan` with faults
/// assert_linearizable(Store::default(), &clients);
/// ```
#[track_caller]
pub fn assert_linearizable<S: Service<Reply: PartialEq>>(service: S, clients: &Clients<S>) {
    match check_calls(service, clients) {
        Verdict::Linearizable => {}
        Verdict::NotLinearizable(violation) => panic!("{violation}"),
        Verdict::Undecided(undecided) => panic!("{}", explain(&undecided)),
    }
}

/// Checks the operations of all clients. The order of a [moment](kvraft::rsm::Moment) stands for
/// its time.
#[track_caller]
fn check_calls<S: Service<Reply: PartialEq>>(service: S, clients: &Clients<S>) -> Verdict {
    let operation = |call: &Call<S>| Operation {
        client: call.node.index() as u64,
        op: call.clone(),
        call: call.called.order as u64,
        // A refused operation may still be done later, like one that never returned.
        end: match &call.returned {
            Some((at, Outcome::Done(reply))) => Some((at.order as u64, reply.clone())),
            Some((_, Outcome::Refused(_))) | None => None,
        },
    };
    let history: Vec<_> = clients.calls().iter().map(operation).collect();
    assert!(
        history.iter().any(|it| it.end.is_some()),
        "no operation was done, so nothing is checked"
    );
    check(&CallModel(ServiceModel(service)), &history, DEFAULT_LIMIT).verdict
}

/// A model that remembers each client's latest operation, as servers do. So a refused operation can't
/// be done any more after a later one of the same client. Otherwise, each refusal would add orders to
/// search.
struct CallModel<S>(ServiceModel<S>);

impl<S: Service<Reply: PartialEq>> Model for CallModel<S> {
    type Op = Call<S>;
    type Ret = S::Reply;
    type State = Vec<u8>;

    fn initial(&self) -> Vec<u8> {
        self.0.initial()
    }

    fn step(&self, state: &Vec<u8>, call: &Call<S>, ret: Option<&S::Reply>) -> Option<Vec<u8>> {
        let (op, seq) = (&call.op, Seq::new(call.called.order as u64));
        let mut service = self.0.load(state);
        if !S::is_read(op)
            && let Some(sessions) = service.sessions(op)
            && !matches!(sessions.lookup(call.client, seq), Lookup::New)
        {
            return None;
        }
        let next = apply(&mut service, state, op, ret)?;
        // Don't remember other operations: they would make equal states different, and the search
        // longer.
        let Some(reply) = ret.filter(|_| !S::is_read(op)) else { return Some(next) };
        if let Some(sessions) = service.sessions(op) {
            sessions.remember(call.client, seq, reply.clone());
        }
        Some(service.save())
    }

    fn is_read(&self, call: &Call<S>, _: Option<&S::Reply>) -> bool {
        S::is_read(&call.op)
    }

    fn describe(&self, call: &Call<S>, ret: Option<&S::Reply>) -> String {
        self.0.describe(&call.op, ret)
    }

    fn describe_state(&self, state: &Vec<u8>) -> String {
        self.0.describe_state(state)
    }
}

/// Says what to do if the search for an order takes too long.
fn explain(undecided: &Undecided) -> String {
    format!(
        "{undecided}.\nRefused operations can make the search slow, because they may still be done \
         later. If a \"no\" is final, return it as `Outcome::Done`."
    )
}

/// A service as the model of itself. It can check histories from other sources too.
///
/// ```
/// use harness::service::ServiceModel;
/// use kvraft::{kv::Op, server::Store};
/// use linearizability::{History, Verdict, check};
///
/// let mut history = History::default();
/// let put = history.call(1, Op::Put { key: "x".into(), value: "1".into() });
/// history.finish(put, String::new());
/// let get = history.call(2, Op::Get { key: "x".into() });
/// history.finish(get, String::new()); // the put is lost
/// let report = check(&ServiceModel(Store::default()), history.operations(), 1_000);
/// assert!(matches!(report.verdict, Verdict::NotLinearizable(_)));
/// ```
#[derive(Clone, Debug)]
pub struct ServiceModel<S>(pub S);

impl<S: Service> ServiceModel<S> {
    fn load(&self, state: &[u8]) -> S {
        let mut service = self.0.clone();
        service.load(state).expect("a service can load what it has saved");
        service
    }
}

impl<S: Service<Reply: PartialEq>> Model for ServiceModel<S> {
    type Op = S::Op;
    type Ret = S::Reply;
    /// The saved state, so that services need not implement `Eq` and `Hash`.
    type State = Vec<u8>;

    fn initial(&self) -> Vec<u8> {
        self.0.save()
    }

    fn step(&self, state: &Vec<u8>, op: &S::Op, ret: Option<&S::Reply>) -> Option<Vec<u8>> {
        apply(&mut self.load(state), state, op, ret)
    }

    fn is_read(&self, op: &S::Op, _: Option<&S::Reply>) -> bool {
        S::is_read(op)
    }

    fn describe_state(&self, state: &Vec<u8>) -> String {
        format!("{:?}", self.load(state))
    }
}

/// Does an operation with a service that has this state. Returns the next state, or `None` if the operation
/// can't have returned `ret`.
fn apply<S: Service<Reply: PartialEq>>(
    service: &mut S,
    state: &[u8],
    op: &S::Op,
    ret: Option<&S::Reply>,
) -> Option<Vec<u8>> {
    let outcome = service.apply(op);
    let next = service.save();
    let may_change = matches!(outcome, Outcome::Done(_)) && !S::is_read(op);
    assert!(
        may_change || next == *state,
        "{op:?} is a read or refused, but changes the state. {HASH_MAP}"
    );
    match outcome {
        Outcome::Done(reply) => ret.is_none_or(|ret| *ret == reply).then_some(next),
        Outcome::Refused(_) => ret.is_none().then_some(next),
    }
}
