//! Who may do what at the port of a `Replica`.

use super::builder::Builder;
use super::error::Error;
use super::machine::Machine;
use super::ops::Reply;
use crate::state::cbor::OP_DEPTH;
use crate::state::lost_fields;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A [`Machine`] that a [`Client`](crate::Client) can read. A closure can't travel to another
/// process, so the client sends a query.
pub trait Queryable: Machine {
    /// A question about the state.
    type Query: Serialize + DeserializeOwned;

    /// The result of a query.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Answers a query at one server, which does nothing else meanwhile. If it panics, the client
    /// gets an error, and the server goes on.
    fn query(&self, query: &Self::Query) -> Self::Answer;
}

/// Answers an encoded query.
pub(crate) type AnswerQuery<M> = fn(&M, &[u8]) -> Result<Reply, Error>;

/// What a server offers to clients.
pub(crate) struct Access<M> {
    pub serves_calls: bool,
    pub queries: Option<AnswerQuery<M>>,
    pub password: Option<String>,
}

impl<M> Access<M> {
    pub(crate) const NONE: Self = Self { serves_calls: false, queries: None, password: None };

    pub(crate) fn has_clients(&self) -> bool {
        self.serves_calls || self.queries.is_some()
    }

    /// Checks that clients and operators can't take each other's place. Only the operators'
    /// password opens the port to other machines.
    pub(crate) fn check(&self, operator_password: Option<&str>) -> Result<(), &'static str> {
        match (self.password.as_deref(), operator_password) {
            (Some(_), _) if !self.has_clients() => {
                Err("`client_password` needs `serve_calls` or `serve_queries`")
            }
            (Some(""), _) => Err("`client_password` is empty"),
            (Some(_), None) => {
                Err("`client_password` needs a `password`, or clients could administer the cluster")
            }
            (Some(client), Some(operator)) if client == operator.trim_end() => {
                Err("`client_password` equals `password`, so clients could administer the cluster")
            }
            (None, Some(_)) if self.has_clients() => Err(
                "a server with a `password` needs a `client_password` to serve calls or queries",
            ),
            _ => Ok(()),
        }
    }
}

impl<M> Clone for Access<M> {
    fn clone(&self) -> Self {
        Self { password: self.password.clone(), ..*self }
    }
}

/// The connections of a server with clients. Each client has up to two.
const MAX_CONNECTIONS: usize = 10_000;

impl<M: Machine> Builder<M> {
    /// Lets a [`Client`](crate::Client) call this server, at its port. A client can send any
    /// operation that can be decoded, and `apply` must not panic for it.
    ///
    /// Without passwords, all users of this machine can call, and no other machine.
    pub fn serve_calls(mut self) -> Self {
        self.access.serves_calls = true;
        self.options.max_clients = MAX_CONNECTIONS;
        self
    }

    /// Lets a [`Client`](crate::Client) send queries to this server, as
    /// [`serve_calls`](Self::serve_calls) does for calls.
    pub fn serve_queries(mut self) -> Self
    where
        M: Queryable,
    {
        self.access.queries = Some(|machine, query| {
            let query = lost_fields::decode(query, OP_DEPTH)
                .map_err(|why| Error::BadOperation(why.to_string()))?;
            Ok(Reply::of(&machine.query(&query)))
        });
        self.options.max_clients = MAX_CONNECTIONS;
        self
    }

    /// Sets the password of a [`Client`](crate::Client), which permits no administration. A server
    /// with clients has both this and another [`password`](Self::password), or neither. A line
    /// break at its end is ignored.
    pub fn client_password(mut self, password: impl Into<String>) -> Self {
        self.access.password = Some(password.into().trim_end_matches(['\r', '\n']).into());
        self
    }
}
