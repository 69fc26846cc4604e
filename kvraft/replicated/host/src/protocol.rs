//! What a client's protocol and its server need from each other.

use crate::view::ClusterView;
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{Gateway, Hosted, NoAnswer, SessionId};
use labgob::Bytes;
use labrpc::{Instant, Process, Rng};
use raft::Raft;
use runtime::internal::Admission;
use std::fmt;
use std::net::SocketAddr;

/// The version of Redis that this server imitates. Client libraries read it from the answers to
/// `HELLO` and `INFO`.
pub const REDIS_VERSION: &str = "7.2.0";

/// What each server runs: a replica that also passes its clients' operations to the leader.
pub type Server<S> = Gateway<S, Raft>;

/// The messages between servers.
pub type ServerMessage<S> = <Server<S> as Process>::Message;

/// `Ok` if a server can serve clients now. Both cases have their reason in plain words.
pub type Health = Result<&'static str, &'static str>;

/// The [`Health`] of a server without any trouble.
pub const SERVES: &str = "this server can serve clients";

/// The protocol of one connection: turns the client's requests into operations of a service, and
/// their results into answers.
///
/// Only one operation of a client is under way at a time. Its later requests wait. `Connection`
/// speaks the Redis protocol, and `TextProtocol` one request per line.
pub trait Protocol<S: Hosted> {
    /// Whether clients must log in if the server has a password. If this is false, or if there is
    /// no password, clients can connect only from the same machine.
    const CHECKS_PASSWORD: bool = false;

    /// What the protocols of this workspace do beyond this trait.
    #[doc(hidden)]
    const HOOKS: Hooks<S, Self> = Hooks::NONE;

    /// Returns the size of the service's data, and the size at which the service begins to refuse
    /// writes. `INFO` and the metrics show both. By default, they show neither.
    fn data_size(_service: &S) -> Option<(usize, usize)> {
        None
    }

    /// Returns the number of keys, for the section `Keyspace` of `INFO`. By default, there are
    /// none.
    fn keys(_service: &S) -> usize {
        0
    }

    /// Returns how many of the keys will expire. By default, there are none.
    fn expiring_keys(_service: &S) -> usize {
        0
    }

    /// Returns whether the client still has to log in.
    #[doc(alias = "unauthenticated")]
    fn is_stranger(&self) -> bool {
        false
    }

    /// Learns from where the client has connected.
    fn set_address(&mut self, address: SocketAddr) {
        let _ = address;
    }

    /// Returns whether [`next_command`](Self::next_command) has left requests only so that other
    /// clients get their turn. [`wants_input`](Self::wants_input) must then be false. The server
    /// serves the others, and calls [`receive`](Self::receive) without bytes.
    fn is_yielding(&self) -> bool {
        false
    }

    /// Returns whether an answer will come soon although no operation is under way. The connection
    /// stays open for it after the client's input has ended.
    fn owes_answer(&self) -> bool {
        false
    }

    /// Learns that the client will send nothing more, and may have gone. A request that could wait
    /// for long should end. By default, does nothing.
    fn end_input(&mut self) {}

    /// Takes bytes from the client.
    fn receive(&mut self, bytes: &[u8]);

    /// Returns whether to read more bytes from the client. This is false while too many answers
    /// wait to be sent, or while too many requests wait for the operation that is under way.
    fn wants_input(&self) -> bool;

    /// Returns the next operation for the service. Also answers requests that need no operation.
    ///
    /// Returns `None` if an operation is under way, if the client's next request is incomplete, or
    /// if too many answers wait to be sent. So call this after [`receive`](Self::receive), after
    /// [`finish`](Self::finish), and when some [`output`](Self::output) has been sent.
    fn next_command(&mut self, node: &dyn NodeInfo) -> Option<S::Op>;

    /// Returns the session and the number that the client has sent with this operation, if any.
    /// With these, the client can repeat the operation on another connection, and it still takes
    /// effect once.
    fn once(&self) -> Option<(SessionId, Seq)> {
        None
    }

    /// Takes the result of the operation that [`next_command`](Self::next_command) returned last.
    /// Returns how many requests of the client are answered with it.
    fn finish(&mut self, result: Result<S::Reply, NoAnswer>) -> usize;

    /// Refuses the operation that [`next_command`](Self::next_command) returned last, because this
    /// server has no data yet. Nothing was done, so the client can repeat it. By default, the
    /// client learns only that there is no answer.
    fn refuse(&mut self) {
        self.finish(Err(NoAnswer::NoMajority));
    }

    /// Refuses the operation that [`next_command`](Self::next_command) returned last, because it
    /// can't be decoded after it was encoded. Nothing was done, and repeating it doesn't help. By
    /// default, calls [`refuse`](Self::refuse).
    fn refuse_undecodable(&mut self) {
        self.refuse();
    }

    /// Writes an error that says why the server closes the connection, for example because it was
    /// removed from its cluster. By default, the client learns nothing.
    fn tell(&mut self, _why: &str) {}

    /// Returns the bytes for the client. The caller removes those that it has sent.
    fn output(&mut self) -> &mut Vec<u8>;

    /// Returns whether to close the connection once all output is sent: the client has asked for
    /// that, or its input was invalid.
    fn is_closing(&self) -> bool;
}

/// The part of a [`Protocol`] `C` that isn't promised to users. It is a constant table instead of a
/// trait, because the frontend must also accept protocols that implement only `Protocol`.
pub struct Hooks<S, C: ?Sized> {
    /// Whether the protocol heeds `set_admission`.
    pub takes_surplus: bool,
    /// Learns whether the connection is within the limit on clients. A surplus connection must
    /// become a [link](NodeInfo::link), serve an operator, or be closed.
    pub set_admission: fn(&mut C, Admission),
    /// Returns what has become of a surplus connection.
    pub admission: fn(&C) -> Admission,
    /// Learns to which address of this server the client has connected.
    pub set_local_address: fn(&mut C, SocketAddr),
    /// Learns the number by which the runtime knows the connection.
    pub set_number: fn(&mut C, usize),
    /// Learns how many bytes of output the client hasn't taken. Returns `false` if the client must
    /// be disconnected without them.
    pub on_unsent: fn(&mut C, usize, Instant) -> bool,
    /// Returns whether the server has memory for input that the protocol doesn't want yet.
    pub may_read_ahead: fn(&C) -> bool,
    /// Answers the requests at the start of some input that can't wait for the end of the server's
    /// long work. Returns their length. The rest comes to [`Protocol::receive`] later.
    pub answer_urgent: fn(&mut C, &[u8], &dyn NodeInfo) -> usize,
    /// Returns a random place among the keys of a database, at this server's own replica.
    pub random_key: fn(&S, u8, &mut Rng) -> Option<Bytes>,
}

impl<S, C: ?Sized> Hooks<S, C> {
    /// Hooks that do nothing.
    pub const NONE: Self = Self {
        takes_surplus: false,
        set_admission: |_, _| {},
        admission: |_| Admission::Client,
        set_local_address: |_, _| {},
        set_number: |_, _| {},
        on_unsent: |_, _, _| true,
        may_read_ahead: |_| true,
        answer_urgent: |_, _, _| 0,
        random_key: |_, _, _| None,
    };
}

/// The server behind a connection, for commands such as `INFO` that need no store.
pub trait NodeInfo {
    /// Returns the answer to `INFO`: lines such as `role:master`, below headings such as
    /// `# Replication`. `section` is the name of one section in lower case, or `None` for all
    /// useful ones. Returns an empty text for an unknown section.
    fn info(&self, section: Option<&str>) -> String;

    /// Returns how many writes this server's replica has applied; see
    /// [`Once::writes`](kvraft_engine::Once::writes). Returns `None` while it has [no
    /// state](kvraft_engine::Server::has_state).
    fn writes(&self) -> Option<u64>;

    /// Returns the [level](kvraft_engine::Hosted::level) that the servers have begun to use.
    #[doc(alias = "feature version")]
    fn level(&self) -> u16 {
        0
    }

    /// Begins to save the state, for a backup. Returns whether that is possible now. By default, it
    /// never is.
    fn save(&self) -> bool {
        false
    }

    /// Notes that a good backup of the cluster has just been made. By default, does nothing.
    fn note_backup(&self) {}

    /// Makes the connection a link from another group, once its output is sent. Returns whether
    /// that is possible. By default, it never is.
    fn link(&self) -> bool {
        false
    }

    /// Returns what only the protocols of this workspace may ask.
    #[doc(hidden)]
    fn host(&self) -> &dyn HostInfo {
        &NoHost
    }

    /// Returns a part of the saved state, or `None` if the server doesn't have it.
    #[doc(alias = "snapshot chunk")]
    fn part(&self, set: u64, number: u32) -> Option<Vec<u8>> {
        let _ = (set, number);
        None
    }
}

/// The part of [`NodeInfo`] that isn't promised to users.
pub trait HostInfo {
    /// Returns the answer to `MEMBERS` with these arguments.
    fn members(&self, _arguments: &[&str]) -> String {
        "refused this server can't change its cluster".into()
    }

    /// Returns the servers of the cluster, and its leader.
    fn cluster(&self) -> ClusterView {
        ClusterView::default()
    }

    /// Returns the id by which a pinned write names this cluster, or `None` if the server takes no
    /// such writes.
    fn id_in_pins(&self) -> Option<u64> {
        None
    }

    /// Returns whether a command that starts now may go to another cluster.
    fn has_groups(&self) -> bool {
        false
    }

    /// Returns the answer to `ROUTES`.
    fn routes(&self) -> String {
        String::new()
    }

    /// Returns the number of a session's latest write, as far as this server's replica knows.
    fn latest_number(&self, _session: ClientId) -> Option<Seq> {
        None
    }

    /// See [`Hooks::random_key`].
    fn random_key(&self, _database: u8, _rng: &mut Rng) -> Option<Bytes> {
        None
    }
}

struct NoHost;

impl HostInfo for NoHost {}

/// Shows a command nothing but the membership.
impl NodeInfo for ClusterView {
    fn info(&self, _: Option<&str>) -> String {
        String::new()
    }

    fn writes(&self) -> Option<u64> {
        None
    }

    fn host(&self) -> &dyn HostInfo {
        self
    }
}

impl HostInfo for ClusterView {
    fn cluster(&self) -> ClusterView {
        self.clone()
    }
}

/// Why a call has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallError {
    /// Nothing was done, so the call can be repeated: no majority of the servers has answered a
    /// read in time, the call has waited for too long behind others, or this server has no data or
    /// no leader.
    NotDone,
    /// No majority of the servers has answered in time. The write may have been done, or may still
    /// be done.
    Unknown,
    /// Nothing was done, because this server has stopped. `Running::stop` returns the reason.
    Stopped,
    /// Nothing was done, because the operation is longer than [`raft::COMMAND_LIMIT`].
    TooLong,
    /// Nothing was done, because the store has several groups, and the keys of the command are in
    /// several slots.
    CrossSlot,
    /// Nothing was done, because the call couldn't get its answer in time behind the others, or
    /// because 100,000 calls, or 256 MiB of them, have no answer yet.
    Busy,
    /// Nothing was done, because the operation can't be decoded, or comes back as another one. The
    /// log has the reason.
    BadOperation,
    /// The leader has a reply that can't be decoded, so it can't send it. Its log has the decoder's
    /// error.
    BadReply,
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotDone => "nothing was done: this server has no data, or reaches no majority",
            Self::Unknown => {
                "unknown outcome: no majority answered in time, and the write may still take effect"
            }
            Self::Stopped => "nothing was done: this server has stopped",
            Self::TooLong => "nothing was done: the operation is too long",
            Self::CrossSlot => "nothing was done: with several groups, the keys of a command need the same hash tag",
            Self::Busy => "nothing was done: the cluster is busy with earlier calls, so this one couldn't get its answer in time",
            Self::BadOperation => {
                "nothing was done: the operation can't be decoded as it was. labgob stores no types and names, which \
                 `serde_json::Value`, `flatten`, `untagged` and `skip_serializing_if` need: use `replicated::Machine`"
            }
            Self::BadReply => {
                "the leader's reply can't be decoded. labgob stores no types and names, which `serde_json::Value`, \
                 `flatten`, `untagged` and `skip_serializing_if` need: use `replicated::Machine`"
            }
        })
    }
}

impl std::error::Error for CallError {}
