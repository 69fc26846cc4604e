//! What the services of this workspace tell a server, beyond the methods of [`Service`].

use super::turns::{Ask, Claim};
use super::{ClientId, Service, Stamp};

/// The value of [`Service::HOOKS`]. Begin with [`NONE`](Self::NONE), or with
/// [`FORWARDED`](Self::FORWARDED) in a service that wraps another one.
pub struct Hooks<S: Service> {
    // ---- executions --------------------------------------------------------------------------
    /// Returns a level if the leader's driver must run an operation, and log its effects in its
    /// place. They need at least that level. This needs [`Reads::Index`](super::Reads::Index).
    /// Without such a driver, the service must [refuse](Service::refuses) the operation.
    pub execution_level: fn(&S, &S::Op, Situation) -> Option<u16>,

    // ---- long operations ---------------------------------------------------------------------
    /// Returns the length of the pieces into which a leader cuts long operations, if it cuts any.
    pub piece_bytes: fn(&S) -> Option<usize>,
    /// Returns whether a leader cuts this operation if it is long. Only an operation with a level
    /// that version 0.4.0 lacks may say so.
    pub may_span_entries: fn(&S::Op) -> bool,
    /// Returns the reply to a request if the disks become full while its effects, the second
    /// argument, are proposed. Without one, the client must retry.
    pub abandoned: fn(&S::Op, &S::Op) -> Option<S::Reply>,

    // ---- a limit on the state ----------------------------------------------------------------
    /// Returns about how many bytes an operation adds to a limited state, at most.
    pub growth: fn(&S, &S::Op) -> usize,
    /// Returns whether the state is below its limit, and this many bytes would take it there.
    pub would_fill: fn(&S, usize) -> bool,

    // ---- the time of day ---------------------------------------------------------------------
    /// The level of the operation that tells the service the time of day, if it has one.
    pub time_of_day_level: Option<u16>,
    /// Does what [`Service::stamp`] does, and may use the time of day that the state knows.
    pub stamp: fn(&S, &mut S::Op, Stamp),

    // ---- turns -------------------------------------------------------------------------------
    /// Returns the turn for which an operation asks.
    pub asks_for_turn: fn(&S::Op) -> Option<Ask>,
    /// Returns whether an operation is the one for which its client has got a turn.
    pub ends_turn: fn(&S::Op) -> bool,
    /// Returns whether an operation must wait during another client's turn.
    pub disturbs: fn(&S::Op, &dyn Claim) -> bool,
    /// Returns the sender of an operation, if several clients may pass on those of one sender.
    pub sender: fn(&S::Op) -> Option<ClientId>,

    // ---- sessions, members and snapshots -----------------------------------------------------
    /// Returns what to send in place of a reply that can't be decoded.
    pub undecodable_reply: fn() -> Option<S::Reply>,
    /// Describes the first operation of a session, so that the [`Once`](super::Once) directly
    /// around this service refuses another operation under its number.
    pub identify: fn(&S::Op) -> Option<Identity<S::Reply>>,
    /// Returns the addresses that the servers must keep, because other clusters know only these.
    pub fixed_addresses: fn(&S) -> Option<&[String]>,
    /// Returns the level of the state, if the service needs to know it. Snapshots are then marked
    /// with exactly this level, and the server sets it before it loads one.
    pub state_level: fn(&mut S) -> Option<&mut u16>,
    /// Returns why the last part that the service has made is of no use. The server then gives the
    /// snapshot up, and keeps its log.
    pub save_error: fn(&S) -> Option<&str>,
}

/// What tells an operation from others.
pub struct Identity<R> {
    /// Is the same in all versions.
    pub digest: u64,
    /// Is stored with the digest. Version 0.8.0 ignores it, and stores the refusal in its place.
    pub details: R,
    /// Returns whether two details certainly belong to different operations.
    pub are_different: fn(&R, &R) -> bool,
    /// The reply to another operation.
    pub refusal: R,
}

/// What a leader knows when it decides whether an operation needs an execution.
#[derive(Clone, Copy, Debug)]
pub struct Situation {
    /// The log has no entry above this level.
    pub disk_level: u16,
    /// Whether the operation is a confirmed read.
    pub is_read: bool,
    /// The entries that the state lacks add at most this many bytes to it, if a bound is known.
    pub unapplied_bytes: Option<usize>,
}

impl<S: Service> Hooks<S> {
    /// The hooks of a service that needs none.
    pub const NONE: Self = Self {
        execution_level: |_, _, _| None,
        piece_bytes: |_| None,
        may_span_entries: |_| false,
        abandoned: |_, _| None,
        growth: |_, _| 0,
        would_fill: |_, _| false,
        time_of_day_level: None,
        stamp: |_, op, stamp| S::stamp(op, stamp),
        asks_for_turn: |_| None,
        ends_turn: |_| true,
        disturbs: |_, _| false,
        sender: |_| None,
        undecodable_reply: || None,
        identify: |_| None,
        fixed_addresses: |_| None,
        state_level: |_| None,
        save_error: |_| None,
    };
}

/// A service around another one.
pub trait Wrapper: Service {
    /// The wrapped service.
    type Inner: Service;

    /// Returns the wrapped service.
    fn inner(&self) -> &Self::Inner;
    /// Returns the wrapped service, to change it.
    fn inner_mut(&mut self) -> &mut Self::Inner;
    /// Returns the operation that it gets.
    fn inner_op(op: &Self::Op) -> &<Self::Inner as Service>::Op;
    /// Returns that operation, to change it.
    fn inner_op_mut(op: &mut Self::Op) -> &mut <Self::Inner as Service>::Op;
    /// Wraps its reply.
    fn outer_reply(reply: <Self::Inner as Service>::Reply) -> Self::Reply;
}

impl<W: Wrapper> Hooks<W> {
    /// The hooks of the wrapped service.
    pub const FORWARDED: Self = Self {
        execution_level: |it, op, situation| {
            (W::Inner::HOOKS.execution_level)(it.inner(), W::inner_op(op), situation)
        },
        piece_bytes: |it| (W::Inner::HOOKS.piece_bytes)(it.inner()),
        may_span_entries: |op| (W::Inner::HOOKS.may_span_entries)(W::inner_op(op)),
        abandoned: |request, effects| {
            (W::Inner::HOOKS.abandoned)(W::inner_op(request), W::inner_op(effects))
                .map(W::outer_reply)
        },
        growth: |it, op| (W::Inner::HOOKS.growth)(it.inner(), W::inner_op(op)),
        would_fill: |it, bytes| (W::Inner::HOOKS.would_fill)(it.inner(), bytes),
        time_of_day_level: W::Inner::HOOKS.time_of_day_level,
        stamp: |it, op, stamp| (W::Inner::HOOKS.stamp)(it.inner(), W::inner_op_mut(op), stamp),
        asks_for_turn: |op| (W::Inner::HOOKS.asks_for_turn)(W::inner_op(op)),
        ends_turn: |op| (W::Inner::HOOKS.ends_turn)(W::inner_op(op)),
        disturbs: |op, claim| (W::Inner::HOOKS.disturbs)(W::inner_op(op), claim),
        sender: |op| (W::Inner::HOOKS.sender)(W::inner_op(op)),
        undecodable_reply: || (W::Inner::HOOKS.undecodable_reply)().map(W::outer_reply),
        identify: |_| None,
        fixed_addresses: |it| (W::Inner::HOOKS.fixed_addresses)(it.inner()),
        state_level: |it| (W::Inner::HOOKS.state_level)(it.inner_mut()),
        save_error: |it| (W::Inner::HOOKS.save_error)(it.inner()),
    };
}
