//! The one way to add a kind of message or response, or a command that old leaders may ignore.

use labgob::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A message between servers, or a command or response of the store, whose kind was added after
/// version 0.4.0.
///
/// During an upgrade, old servers can't decode a new variant of [`Message`](super::Message),
/// `store::Response` or `store::Command`. So an envelope travels in a spare value of each: see
/// `encodings.rs`.
///
/// - **A message can go to any server.** A server that doesn't know the kind ignores it, and keeps
///   the connection. So the sender must work without an answer, or wait until the receiver has the
///   [level](super::Hosted::level) that added the kind. The message leaves after the sender's
///   sync, unless `PartMessage::may_leave` names its kind.
/// - **A response answers only a command of the level that added its kind.** The asking server
///   needs an answer, so it can't ignore one.
/// - **A command can go to any leader.** One that doesn't know the kind takes it for a read of no
///   keys. A command that must not be ignored is a new variant of `store::Command`, with a level.
///
/// # Kinds
///
/// All envelopes share one sequence of numbers, from 1. A released number keeps its body's
/// type for ever: a changed body is a new kind. To add a kind, give it the next number as a
/// constant of this type, with its level in the documentation. Handle a message in
/// `Server::on_message`.
///
/// ```
/// use kvraft_engine::Envelope;
///
/// const GREETING: u32 = 1_000;
/// let message = Envelope::new(GREETING, &"hello").into_message();
///
/// let envelope = Envelope::from_message(&message).unwrap();
/// assert_eq!(envelope.kind, GREETING);
/// assert_eq!(envelope.open::<String>().unwrap(), "hello");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// Says what the body means, and which type it has.
    pub kind: u32,
    /// The encoded contents.
    pub body: Bytes,
}

impl Envelope {
    /// A command that offers a call to the leader: see the store's `offer.rs`. It needs no level.
    pub const OFFER: u32 = 1;

    /// A message without a body: its sender is busy with long work, and makes progress. It needs no
    /// level.
    pub const BUSY: u32 = 2;

    /// A message that says what a server needs to catch up: see `server/parts/catch_up.rs`. It
    /// needs no level.
    pub const CATCH_UP: u32 = 3;

    /// A command that asks for a turn: see `turns.rs`. It needs no level.
    pub const TURN: u32 = 4;

    /// A message between the programs that [embed](super::Gateway::embed) two servers. It needs no
    /// level.
    pub const REPORT: u32 = 5;

    /// A command that asks a group whether it has databases above 0. It needs no level.
    pub const HAS_DATABASES: u32 = 6;

    /// A command that waits at a server of a database's group, and never reaches a leader: see
    /// `hub/visits.rs` of `kvraft-redis`. It has level 4, and so has the response of this kind.
    pub const VISIT: u32 = 7;

    /// A message with the length of the longest command that its sender's disk can take: see
    /// `server/capacity.rs`. It needs no level.
    pub const CAPACITY: u32 = 8;

    /// A command and a response that never leave their server: see the store's `group/pin.rs`.
    pub const PIN: u32 = 9;

    /// A message in which a leader asks a gateway which requests it still wants: see
    /// `server/roll_call.rs`. It needs no level.
    pub const ROLL_CALL: u32 = 10;

    /// The message that answers it.
    pub const WANTED: u32 = 11;

    /// A command that withdraws an earlier request of a link between groups, and never reaches a
    /// leader. It needs no level.
    pub const WITHDRAWAL: u32 = 12;

    /// A command that says where the units of its request end: see `units.rs` of `kvraft-redis`. It
    /// needs no level.
    pub const UNITS: u32 = 13;

    // Servers of version 0.8.0 send the kind 14, which is ignored.

    /// A message in which servers compare their clocks: see `driver/clocks.rs` of `kvraft-redis`.
    /// It needs no level.
    pub const CLOCK: u32 = 15;

    /// Encodes a body.
    pub fn new(kind: u32, body: &impl Serialize) -> Self {
        Self { kind, body: labgob::encode(body).into() }
    }

    /// Decodes the body.
    ///
    /// # Errors
    /// If the body isn't a `T`. If that is the type of its kind, refuse the message as invalid.
    pub fn open<T: DeserializeOwned>(&self) -> Result<T, labgob::Error> {
        labgob::decode(&self.body)
    }
}
