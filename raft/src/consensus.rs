//! The interface between Raft, the service above it and the tests. Any Raft can implement it: this
//! one, a student's, or a broken one.

use crate::types::{Config, Freedom, Index, LogId, NotLeader, ReadId, Status, Term};
use labrpc::{Context, Instant, NodeId, Persister, Wire};
use std::ops::Range;

/// One server of a replicated log. It is a state machine, which acts only when a method is called.
///
/// # The nine methods of lab 2
///
/// | method | what it does | in the Go labs | part |
/// |---|---|---|---|
/// | [`boot`](Self::boot) | starts a server from its disk | `Make` | 2A, 2C |
/// | [`status`](Self::status) | tells the term, and whether it leads | `GetState` | 2A |
/// | [`on_message`](Self::on_message) | handles a request or a reply | the RPC handlers | 2A |
/// | [`on_wakeup`](Self::on_wakeup) | starts elections, sends heartbeats | `ticker` | 2A |
/// | [`next_wakeup`](Self::next_wakeup) | tells when a timer is due | `time.Sleep` | 2A |
/// | [`propose`](Self::propose) | appends a command | `Start` | 2B |
/// | [`next_applied`](Self::next_applied) | returns what is committed | `applyCh` | 2B |
/// | [`snapshot`](Self::snapshot) | trims the log | `Snapshot` | 2D |
/// | [`view`](Self::view) | shows vote and log to the tests | | for a grade |
///
/// **You can skip the other five methods.** They come after these nine, and their defaults are
/// correct. They make a service faster, or adapt the tests.
///
/// # Who calls what
///
/// The driver calls [`on_message`](Consensus::on_message) and [`on_wakeup`](Consensus::on_wakeup),
/// as for any [`Process`](labrpc::Process). The service calls [`propose`](Consensus::propose) and
/// [`snapshot`](Consensus::snapshot). After each of these calls, the service calls
/// [`next_applied`](Consensus::next_applied) until that returns `None`.
///
/// ```
/// use labrpc::{ManualDriver, NodeId};
/// use raft::{Applied, Config, Consensus, Raft};
///
/// /// Whether a Raft can commit a command in a cluster of one server.
/// fn commits_alone<R: Consensus>() -> bool {
///     let me = NodeId::new(0);
///     let mut driver = ManualDriver::new(me);
///     let mut raft = R::boot(&mut driver.cx(), &[me], Config::default());
///     while !raft.status().is_leader {
///         driver.now = raft.next_wakeup().expect("a follower has an election timer");
///         raft.on_wakeup(&mut driver.cx());
///     }
///     let id = raft.propose(&mut driver.cx(), b"x = 1").expect("it is the leader");
///     raft.next_applied(&driver.disk) == Some(Applied::Command { id, command: b"x = 1" })
/// }
/// assert!(commits_alone::<Raft>());
/// ```
pub trait Consensus: Sized + Clone {
    /// The messages between servers.
    type Message: Wire;

    // ---- the nine methods of lab 2 -----------------------------------------------------------

    /// Starts a server from its disk, which is empty the first time; `Make` in the labs. `peers`
    /// lists all servers of the cluster, this one included, in the same order on every server.
    ///
    /// Outside the labs: `peers` stays the same after a [membership change](crate::Raft::change),
    /// and is empty for a server that such a change has added.
    #[doc(alias = "Make", alias = "Persister", alias = "readPersist")]
    fn boot(cx: &mut Context<'_, Self::Message>, peers: &[NodeId], config: Config) -> Self;

    /// Returns the server's status; `GetState` in the labs.
    #[doc(alias = "GetState")]
    fn status(&self) -> Status;

    /// Handles a request or a reply from the server `from`.
    fn on_message(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        from: NodeId,
        message: Self::Message,
    );

    /// Acts on the timers that are due. The driver calls this at the time that
    /// [`next_wakeup`](Consensus::next_wakeup) returned.
    #[doc(alias = "ticker")]
    fn on_wakeup(&mut self, cx: &mut Context<'_, Self::Message>);

    /// Returns when to call [`on_wakeup`](Consensus::on_wakeup) next; `None` if no timer is
    /// running. The driver calls this after every other call; see
    /// [`Process::next_wakeup`](labrpc::Process::next_wakeup).
    fn next_wakeup(&self) -> Option<Instant>;

    /// Appends a command to the log if this server is the leader; `Start` in the labs. Returns the
    /// command's position in the log at once, before the command is committed. Until the commit, a
    /// later leader may put another command in its place. The command must not be longer than
    /// [`COMMAND_LIMIT`](crate::COMMAND_LIMIT).
    #[doc(alias = "Start")]
    fn propose(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        command: &[u8],
    ) -> Result<LogId, NotLeader>;

    /// Returns the next committed command or snapshot that the service must apply, if there is one;
    /// `applyCh` in the labs. Commands come in log order, each only once. But after a restart
    /// everything comes again: first the snapshot, if there is one, and then the commands after it.
    #[doc(alias = "applyCh")]
    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>>;

    /// Saves a snapshot and trims the log; `Snapshot` in the labs. `state` is the service's state
    /// after it has applied the entry `up_to`.
    fn snapshot(&mut self, cx: &mut Context<'_, Self::Message>, up_to: Index, state: &[u8]);

    /// Returns the server's internal state, so that tests can check it. **A graded submission must
    /// implement this.** By default it returns `None`, and tests skip the checks that need a view.
    fn view(&self) -> Option<&dyn View> {
        None
    }

    // ---- optional: students can stop reading here, and go on at `Applied` --------------------

    /// *Optional.* Starts a linearizable read without a log entry: `ReadIndex`, section 6.4 of the
    /// dissertation. By default it returns `None`: this Raft doesn't support such reads, and the
    /// service must propose each read as a command.
    ///
    /// [`next_read`](Consensus::next_read) returns the result, in some cases directly after this
    /// call. But it can take long: a new leader must first commit an entry of its term, and a
    /// leader that is cut off fails its reads only when it hears of a later term, or after an
    /// election timeout if it [checks its quorum](Config::check_quorum).
    ///
    /// ```
    /// use labrpc::{ManualDriver, NodeId};
    /// use raft::{Config, Consensus, Index, NotLeader, Raft};
    ///
    /// let me = NodeId::new(0);
    /// let mut driver = ManualDriver::new(me);
    /// let mut raft = Raft::boot(&mut driver.cx(), &[me], Config::default());
    /// assert_eq!(raft.read(&mut driver.cx()), Some(Err(NotLeader { leader: None })));
    ///
    /// driver.now = raft.next_wakeup().expect("a follower has an election timer");
    /// raft.on_wakeup(&mut driver.cx());
    /// let read = raft.read(&mut driver.cx()).expect("reads are supported");
    /// let read = read.expect("it is the leader");
    /// // The new leader has not committed anything in its term yet.
    /// assert_eq!(raft.next_read(), None);
    /// raft.propose(&mut driver.cx(), b"x = 1").expect("it is the leader");
    /// assert_eq!(raft.next_read(), Some((read, Ok(Index::new(1)))));
    /// ```
    fn read(&mut self, cx: &mut Context<'_, Self::Message>) -> Option<Result<ReadId, NotLeader>> {
        let _ = cx;
        None
    }

    /// *Optional.* Returns the next finished read, if there is one. Reads finish in the order in
    /// which they started. A service that uses reads calls this whenever
    /// [`next_applied`](Consensus::next_applied) has returned `None`, until this does too.
    ///
    /// `Ok(index)` means that the service can answer from its state as soon as it has applied all
    /// entries up to `index`. `Err` means that this server is no longer the leader, and that the
    /// client must ask another server.
    fn next_read(&mut self) -> Option<(ReadId, Result<Index, NotLeader>)> {
        None
    }

    /// *Optional.* Returns the leader of the current term, if this server knows it. By default,
    /// returns `None`.
    fn leader(&self) -> Option<NodeId> {
        None
    }

    /// *Optional.* Handles the news that the connection to `peer` broke: a hint, not a proof that
    /// `peer` has crashed. Does nothing by default; see
    /// [`Process::on_lost`](labrpc::Process::on_lost).
    fn on_lost(&mut self, cx: &mut Context<'_, Self::Message>, peer: NodeId) {
        let _ = (cx, peer);
    }

    /// *Optional.* Returns the ways in which this Raft differs from that of lab 2; by default,
    /// none. Scenarios test a Raft that declares any only for safety and progress, and say which of
    /// them don't apply. Grading ignores them. A wrapper must pass this on.
    fn freedoms() -> &'static [Freedom] {
        &[]
    }
}

/// A command or a snapshot that a service must apply.
///
/// ```
/// use raft::{Applied, LogId};
///
/// /// A service that counts its commands.
/// fn apply(count: &mut u64, applied: Applied<'_>) {
///     match applied {
///         Applied::Command { .. } => *count += 1,
///         Applied::Snapshot { state, .. } => *count = u64::from(state[0]),
///     }
/// }
/// let mut count = 0;
/// apply(&mut count, Applied::Snapshot { last: LogId::new(2, 9), state: &[9] });
/// apply(&mut count, Applied::Command { id: LogId::new(2, 10), command: b"x = 1" });
/// assert_eq!(count, 10);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(alias = "ApplyMsg")]
pub enum Applied<'a> {
    /// A committed command.
    Command {
        /// The command's position in the log.
        id: LogId,
        /// The command.
        command: &'a [u8],
    },
    /// A snapshot, which replaces the service's state.
    Snapshot {
        /// The last entry that the snapshot covers.
        last: LogId,
        /// The service's new state.
        state: &'a [u8],
    },
}

/// The internal state of a server, which tests check after every step.
///
/// ```
/// use raft::{Index, View};
/// use labrpc::Persister;
///
/// /// Whether two servers have the same entry at an index. True if one of them has none there.
/// fn agree(one: &dyn View, other: &dyn View, disks: [&dyn Persister; 2], at: Index) -> bool {
///     match (one.entry(disks[0], at), other.entry(disks[1], at)) {
///         (Some(one), Some(other)) => one == other,
///         _ => true,
///     }
/// }
/// # use labrpc::{ManualDriver, NodeId};
/// # use raft::{Config, Consensus, Raft};
/// # let mut driver = ManualDriver::new(NodeId::new(0));
/// # let raft = Raft::boot(&mut driver.cx(), &[NodeId::new(0)], Config::default());
/// # let disk = driver.disk;
/// assert!(agree(&raft, &raft.clone(), [&disk, &disk], Index::new(1)));
/// ```
pub trait View {
    /// Returns the candidate that this server voted for in its current term.
    fn voted_for(&self) -> Option<NodeId>;

    /// Returns whether this server may vote. By default, it may. A server that has
    /// [lost its disk](crate::prepare_to_rejoin) first needs the log of a later leader.
    fn may_vote(&self) -> bool {
        true
    }

    /// Returns another server that has forgotten entries which it had acknowledged to this one,
    /// because its disk was set back to an older copy. By default, returns `None`.
    ///
    /// If the network can deliver messages late, the result can be wrong.
    fn forgetful(&self) -> Option<NodeId> {
        None
    }

    /// Returns a follower's `matchIndex`, if this server leads. By default, returns `None`.
    fn match_index(&self, _follower: NodeId) -> Option<Index> {
        None
    }

    /// Returns the indexes of the entries in the log. If the log is empty, the range is `i..i`, and
    /// `i` is the index of the next entry.
    fn log(&self) -> Range<Index>;

    /// Returns the last entry that the snapshot covers: the paper's `lastIncludedIndex` and
    /// `lastIncludedTerm`. Without a snapshot, that is [`LogId::BEFORE_FIRST`].
    fn last_included(&self) -> LogId;

    /// Returns the term and the command of the entry at `index`, if the log has it. `disk` is the
    /// server's disk, from which an implementation may read the entry.
    fn entry<'a>(&'a self, disk: &'a dyn Persister, index: Index) -> Option<(Term, &'a [u8])>;
}
