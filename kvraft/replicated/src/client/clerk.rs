//! The client of the store.

use super::builder::Builder;
use super::commands::request_of;
use super::error::Error;
use super::handle::Handle;
use super::protocol::{Effect, Request, Service};
use crate::Pending;
use kvraft_host::resp::Value;
use std::time::Duration;

/// A client of the store `kvraft`, from its version 0.8.0 on, with or without groups. Each write
/// takes effect at most once, and exactly once on success, even if servers fail or slots move.
///
/// ```no_run,standalone_crate
#[doc = include_str!("../../examples/clerk.rs")]
/// ```
///
/// A call begins at once, and goes to the group that has its key. It can be
/// [resumed](Pending::resume) after a timeout, and [cancelled](Pending::cancel). Calls that are
/// under way together can be done in any order. A clerk and its clones send up to 64 to a group,
/// each on a connection of its own. Further calls wait.
#[derive(Clone, Debug)]
pub struct Clerk(Handle);

impl Clerk {
    /// [Connects](Builder::connect) to database 0, without a password and without TLS. `servers`
    /// has a `host:port` for some servers. The clerk learns the other members from them.
    pub fn connect(servers: impl IntoIterator<Item: ToString>) -> Result<Self, Error> {
        Self::builder(servers).connect()
    }

    /// Begins the options of a clerk.
    pub fn builder(servers: impl IntoIterator<Item: ToString>) -> Builder<Self> {
        Builder::new(Service::Store { database: 0 }, servers, Self)
    }

    /// Returns a clone whose calls have another [timeout](Builder::timeout). That is cheap enough
    /// for a single call.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self(self.0.with_timeout(timeout))
    }

    /// Returns the value of a key, or `None` if it has none. The read is linearizable.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Pending<Option<Vec<u8>>, Error> {
        self.0.call(
            Request::new(Effect::Read, &[b"GET".as_slice(), key.as_ref()]).with_key(key.as_ref()),
            |reply| match reply {
                Value::Bytes(value) => Ok(Some(value)),
                Value::Null => Ok(None),
                _ => Err("it isn't a string".into()),
            },
        )
    }

    /// Sets the value of a key.
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Pending<(), Error> {
        let request =
            Request::new(Effect::Write, &[b"SET".as_slice(), key.as_ref(), value.as_ref()])
                .with_key(key.as_ref());
        self.0.call(request, |_| Ok(()))
    }

    /// Appends to the value of a key, or sets it if it has none. Returns the new length in bytes.
    pub fn append(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Pending<u64, Error> {
        let request =
            Request::new(Effect::Write, &[b"APPEND".as_slice(), key.as_ref(), value.as_ref()])
                .with_key(key.as_ref());
        self.0.call(request, |reply| match reply {
            Value::Integer(length @ 0..) => Ok(length.unsigned_abs()),
            _ => Err("it isn't a length".into()),
        })
    }

    /// Sends any command with its arguments, such as `["HSET", "order:7", "state", "paid"]`.
    ///
    /// Commands that block, subscribe, change their connection or form a transaction are
    /// [invalid](super::ErrorKind::Invalid). For several steps at one moment, send a script with
    /// `EVAL`.
    ///
    /// `SCRIPT` changes no keys, so the clerk retries it without a session, and it can run twice.
    pub fn command(&self, words: impl IntoIterator<Item: AsRef<[u8]>>) -> Pending<Value, Error> {
        let words: Vec<_> = words.into_iter().collect();
        match request_of(&words) {
            Ok(request) => self.0.call(request, Ok),
            Err(error) => Pending::failed(error),
        }
    }
}

impl Builder<Clerk> {
    /// Logs in as a user of the store's users file.
    pub fn user(mut self, name: impl Into<String>) -> Self {
        self.settings.user = Some(name.into());
        self
    }

    /// Selects a database, from 0 to 63. The default is 0.
    pub fn database(mut self, database: u8) -> Self {
        self.settings.service = Service::Store { database };
        self
    }

    /// Uses only the store with groups whose `INFO` shows this `store_id`. Unlike with a
    /// [`cluster_id`](Self::cluster_id), any group is enough to connect.
    pub fn store_id(mut self, id: u64) -> Self {
        self.settings.store = Some(id);
        self
    }

    /// Reaches other hosts without [certificates](Self::certificates), if their servers allow
    /// that. The password and the data then travel unencrypted.
    pub fn allow_plain(mut self) -> Self {
        self.allows_plain = true;
        self
    }
}
