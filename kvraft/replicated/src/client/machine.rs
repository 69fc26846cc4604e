//! The client of a [`Machine`].

use super::builder::Builder;
use super::error::{Error, ErrorKind};
use super::handle::Handle;
use super::protocol::{Effect, Request, Service, USER};
use crate::replica::ops::encode;
use crate::state::cbor::{self, OP_DEPTH, STATE_DEPTH};
use crate::{Machine, Pending, Queryable};
use kvraft_host::resp::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

/// Calls a [`Machine`] from another process, if its servers [allow](crate::Builder::serve_calls)
/// that. Each call takes effect at most once, and exactly once on success, even if servers fail.
///
/// ```no_run,standalone_crate
#[doc = include_str!("../../examples/tickets.rs")]
/// ```
///
/// A call begins at once. It can be [resumed](Pending::resume) after a timeout, and
/// [cancelled](Pending::cancel). Calls that are under way together can be done in any order. A
/// client and its clones send up to 1,024 to a server, on one connection. Further calls wait.
pub struct Client<M> {
    handle: Handle,
    machine: PhantomData<fn() -> M>,
}

#[expect(clippy::needless_pass_by_value, reason = "callers make an operation for each call")]
impl<M: Machine> Client<M> {
    /// [Connects](Builder::connect) without a password and without TLS. `servers` has a `host:port`
    /// for some servers. The client learns the other members from them.
    pub fn connect(servers: impl IntoIterator<Item: ToString>) -> Result<Self, Error> {
        Self::builder(servers).connect()
    }

    /// Begins the options of a client.
    pub fn builder(servers: impl IntoIterator<Item: ToString>) -> Builder<Self> {
        let wrap = |handle| Self { handle, machine: PhantomData };
        let mut builder = Builder::new(Service::Machine, servers, wrap);
        builder.settings.user = Some(USER.into());
        builder
    }

    /// Returns a clone whose calls have another [timeout](Builder::timeout). That is cheap enough
    /// for a single call.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { handle: self.handle.with_timeout(timeout), machine: PhantomData }
    }

    /// Does an operation. It has a reply when a majority (quorum) has it on disk.
    pub fn call(&self, op: M::Op) -> Pending<M::Reply, Error> {
        self.begin(Effect::Write, &op)
    }

    /// Reads the state, if the servers [allow](crate::Builder::serve_queries) that. The read is
    /// linearizable, and writes no entry.
    pub fn query(&self, query: M::Query) -> Pending<M::Answer, Error>
    where
        M: Queryable,
    {
        self.begin(Effect::Read, &query)
    }

    fn begin<T: DeserializeOwned + Send + 'static>(
        &self,
        effect: Effect,
        request: &(impl Serialize + DeserializeOwned),
    ) -> Pending<T, Error> {
        match encode(request, OP_DEPTH) {
            Ok(bytes) => self.handle.call(Request::new(effect, &[&bytes[..]]), |reply| {
                let Value::Bytes(bytes) = reply else { return Err("it isn't a string".into()) };
                cbor::decode_known(&bytes, STATE_DEPTH).map_err(|why| why.to_string())
            }),
            Err(why) => {
                let message = format!("can't encode the request: {why}");
                Pending::failed(Error::new(ErrorKind::Invalid, message))
            }
        }
    }
}

impl<M> Clone for Client<M> {
    fn clone(&self) -> Self {
        Self { handle: self.handle.clone(), machine: PhantomData }
    }
}

impl<M> fmt::Debug for Client<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Client").field(&self.handle).finish()
    }
}
