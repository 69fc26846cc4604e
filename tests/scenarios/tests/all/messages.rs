//! What failures say about clients that are stuck or wrong.

use harness::kvsrv_cluster::VersionsLab;
use harness::run::{Options, Report};
use kvsrv::{Clerk, Kv, Lock, Op, Reply, Rpc, StateMachine, reference};
use labrpc::{NodeId, Trace};
use scenarios::catalogue::Catalogue;

/// A solution whose `release` loops, or else returns without freeing the lock.
struct Stuck<const LOOPS: bool>;

struct StuckLock<const LOOPS: bool>(Kv);

impl<const LOOPS: bool> Lock for StuckLock<LOOPS> {
    async fn acquire(&mut self) {
        while self.0.get("l").await.is_some() || self.0.put("l", "mine", 0).await != Reply::Ok {}
    }

    async fn release(&mut self) {
        while LOOPS && self.0.get("l").await.is_some() {}
    }
}

impl<const LOOPS: bool> VersionsLab for Stuck<LOOPS> {
    type Store = reference::Store;
    type Clerk = reference::Clerk;
    type Lock = StuckLock<LOOPS>;

    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> reference::Clerk {
        reference::Clerk::new(rpc, server)
    }

    fn lock(store: Kv, _: &str) -> Self::Lock {
        StuckLock(store)
    }
}

/// A solution whose store returns a wrong value for the third version.
#[derive(Default)]
struct Wrong(reference::Store);

impl StateMachine for Wrong {
    type Op = Op;
    type Reply = Reply;

    fn apply(&mut self, op: Op) -> Reply {
        match self.0.apply(op) {
            Reply::Value { version: 3, .. } => Reply::Value { value: "wrong".into(), version: 3 },
            reply => reply,
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0.restore(snapshot);
    }
}

impl VersionsLab for Wrong {
    type Store = Self;
    type Clerk = reference::Clerk;
    type Lock = reference::Lock;

    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> reference::Clerk {
        reference::Clerk::new(rpc, server)
    }

    fn lock(store: Kv, name: &str) -> reference::Lock {
        reference::Lock::new(store, name)
    }
}

fn run<L: VersionsLab>(scenario: &str, trace: Trace) -> Report {
    Catalogue::of_versions::<L>()
        .find(scenario)
        .unwrap()
        .run(0, &Options { trace, ..Options::default() })
}

#[test]
fn a_stuck_lock_names_its_holder() {
    let looping = run::<Stuck<true>>("one_client_lock", Trace::off()).outcome.unwrap_err().facts;
    assert!(looping.contains("n1 has been in `release` of the lock \"l\" since 0."), "{looping}");
    let kept = run::<Stuck<false>>("one_client_lock", Trace::off()).outcome.unwrap_err().facts;
    assert!(
        kept.contains("n1 has last read \"mine\" in key \"l\", which n1 has put there"),
        "{kept}"
    );
}

#[test]
fn a_refused_put_is_not_named_as_the_holder() {
    let report = run::<Stuck<true>>("many_clients_lock", Trace::off());
    let facts = report.outcome.unwrap_err().facts;
    let holder = facts.split_once(" has been in `release`").unwrap().0.rsplit(' ').next().unwrap();
    assert!(facts.contains(&format!("which {holder} has put there")), "{facts}");
}

/// A solution whose clerk never ends a put.
struct Endless(reference::Clerk);

impl Clerk for Endless {
    async fn call(&mut self, op: Op) -> Reply {
        loop {
            let reply = self.0.call(op.clone()).await;
            if matches!(op, Op::Get { .. }) {
                return reply;
            }
        }
    }
}

impl VersionsLab for Endless {
    type Store = reference::Store;
    type Clerk = Self;
    type Lock = reference::Lock;

    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> Self {
        Self(reference::Clerk::new(rpc, server))
    }

    fn lock(store: Kv, name: &str) -> reference::Lock {
        reference::Lock::new(store, name)
    }
}

#[test]
fn a_stuck_clerk_is_named_before_its_lock() {
    let facts = run::<Endless>("one_client_lock", Trace::off()).outcome.unwrap_err().facts;
    assert!(facts.contains("client n1 has waited since 0."), "{facts}");
}

#[test]
fn a_failure_is_at_the_wrong_reply() {
    let report = run::<Wrong>("put_concurrent_versions", Trace::all());
    let failure = report.outcome.unwrap_err();
    let record = report.trace.iter().find(|it| it.number == failure.event).unwrap();
    assert!(
        failure.property == "linearizability" && record.to_string().contains("wrong"),
        "{failure}\n{record}"
    );
}
