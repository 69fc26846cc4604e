//! Clients of a store, whose operations are recorded, and their locks.

use super::KvsrvLab;
use super::lock::LockHandle;
use super::model::{Call, Returned};
use crate::property::{Rule, Unsafe};
use crate::{Outcome, ensure, fail};
use kvraft::kv;
use kvsrv::{Clerk, Driver, Kv, Op, Pending, Reply};
use labrpc::NodeId;
use std::cell::Cell;
use std::rc::Rc;

/// A clerk of any type.
pub(crate) trait AnyClerk {
    fn call(&mut self, call: Call) -> Pending<'_, Returned>;
}

/// A clerk of a store with versions.
pub(crate) struct Versioned<C>(pub C);

impl<C: Clerk> AnyClerk for Versioned<C> {
    fn call(&mut self, call: Call) -> Pending<'_, Returned> {
        let Call::Versioned(op) = call else { unreachable!("this store has versions") };
        Box::pin(async move { Returned::Versioned(self.0.call(op).await) })
    }
}

/// A clerk of a store without versions.
pub(crate) struct Plain<C>(pub C);

impl<C: Clerk<kv::Op, String>> AnyClerk for Plain<C> {
    fn call(&mut self, call: Call) -> Pending<'_, Returned> {
        let Call::Plain(op) = call else { unreachable!("this store has no versions") };
        Box::pin(async move { Returned::Plain(self.0.call(op).await) })
    }
}

/// A client of a store. It executes one operation at a time. Clones are the same client.
#[derive(Clone)]
pub struct Client {
    /// The client's node.
    pub id: NodeId,
    /// The client's number in the history.
    pub number: u64,
    lab: KvsrvLab,
    driver: Rc<dyn Driver>,
    /// `None` during an operation.
    clerk: Rc<Cell<Option<Box<dyn AnyClerk>>>>,
}

impl KvsrvLab {
    /// Adds a client that is connected to all servers.
    pub fn client(&self) -> Client {
        let new = self.cluster().solution.clerk.expect("this lab has clerks");
        let single = self.cluster().single;
        let mut servers = single.map_or_else(|| self.servers(), |server| vec![server]);
        self.rng(|rng| rng.shuffle(&mut servers));
        let (id, driver) = self.add_port();
        let clerk = Rc::new(Cell::new(Some(new(Rc::clone(&driver), &servers))));
        let number = self.cluster().clients;
        self.cluster_mut().clients += 1;
        Client { id, number, lab: self.clone(), driver, clerk }
    }
}

impl Client {
    fn execute(&self, call: Call) -> Pending<'_, Returned> {
        Box::pin(async move {
            let (lab, now) = (&self.lab, self.lab.now());
            let begun = lab.cluster_mut().calls.begin(self.number, self.id, now, call.clone());
            let mut clerk = self.clerk.take().expect("a client does one operation at a time");
            let returned = clerk.call(call).await;
            self.clerk.set(Some(clerk));
            lab.end_call(now, |it| &mut it.calls, begun, returned.clone()).await;
            returned
        })
    }

    /// Executes an operation of a store with versions.
    pub async fn call(&self, op: Op) -> Reply {
        match self.execute(Call::Versioned(op)).await {
            Returned::Versioned(reply) => reply,
            Returned::Plain(_) => unreachable!("this store has versions"),
        }
    }

    /// Executes an operation of a store without versions.
    pub async fn call_plain(&self, op: kv::Op) -> String {
        match self.execute(Call::Plain(op)).await {
            Returned::Plain(value) => value,
            Returned::Versioned(_) => unreachable!("this store has no versions"),
        }
    }

    /// Executes an operation, and fails unless this is its reply.
    pub async fn expect(&self, op: Op, expected: Reply) -> Outcome {
        let reply = self.call(op.clone()).await;
        let hint = match (&reply, &expected) {
            (Reply::Maybe, Reply::Ok | Reply::NoKey) => {
                "; a clerk returns `Maybe` only in place of `WrongVersion`, and waits long enough for a reply"
            }
            (Reply::Maybe, _) => {
                "; the server that answered the clerk's last request would have answered at once"
            }
            (_, Reply::Maybe) => "; the reply to its first request was lost",
            _ => "",
        };
        // The history shows whether the reply is also untrue.
        ensure!(
            reply == expected,
            Rule::ExpectedReply,
            "{op:?} returned {reply:?} instead of {expected:?}{hint}"
        );
        Ok(())
    }

    /// Reads a key, and fails unless it has this value and version.
    pub async fn check(&self, key: &str, value: &str, version: u64) -> Outcome {
        self.expect(Op::get(key), Reply::Value { value: value.to_string(), version }).await
    }

    /// Returns the version of a key, which is 0 if the key doesn't exist.
    pub async fn version(&self, key: &str) -> Outcome<u64> {
        match self.call(Op::get(key)).await {
            Reply::Value { version, .. } => Ok(version),
            Reply::NoKey => Ok(0),
            Reply::Maybe => fail!(Rule::ExpectedReply, "a get of key {key} returned Maybe"),
            other => fail!(Unsafe::Reply, "a get of key {key} returned {other:?}"),
        }
    }

    /// Writes a key that no other client writes. Fails unless the reply is [`Reply::Ok`] or [`Reply::Maybe`].
    pub async fn write(&self, key: &str, value: &str, version: u64) -> Outcome {
        let reply = self.call(Op::put(key, value, version)).await;
        ensure!(
            matches!(reply, Reply::Ok | Reply::Maybe),
            Rule::ExpectedReply,
            "a put with version {version} returned {reply:?}, although key {key} had that version and \
             no other client writes it"
        );
        Ok(())
    }

    /// Creates this client's handle of a lock.
    pub fn lock(&self, name: &str) -> LockHandle {
        let (new, client) = (self.lab.cluster().solution.lock, self.clone());
        let call = move |op| -> Pending<'static, Reply> {
            let client = client.clone();
            Box::pin(async move { client.call(op).await })
        };
        let store = Kv::new(Rc::clone(&self.driver), Box::new(call));
        LockHandle::new(&self.lab, self.id, name, new.expect("this lab has locks")(store, name))
    }
}
