//! The interface between Raft, the service above it and the tests. Any Raft can implement it: this
//! one, a student's, or a broken one.

use crate::members::{Change, ChangeError, Members};
use crate::types::{Config, Freedom, Index, LogId, NotLeader, ReadId, Status, Term};
use labgob::Bytes;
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
/// **You can skip all other methods.** They come after these nine, and their defaults are correct.
/// Those marked *optional* make a service faster, or adapt the tests. Those marked *for real
/// servers* add what the program `kvraft` needs: large snapshots, rolling upgrades and membership
/// changes.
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
    /// Outside the labs: `peers` stays the same after a [membership change](Consensus::change), and
    /// is empty for a server that such a change has added.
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
    /// them don't apply. Grading ignores them. A wrapper must pass this on. Added in version 0.7.0.
    fn freedoms() -> &'static [Freedom] {
        &[]
    }

    // ---- for real servers: large states, upgrades, latency and memory ------------------------

    /// *For real servers.* Whether [`snapshot_in`](Consensus::snapshot_in) returns snapshots. By
    /// default, it doesn't.
    const SHOWS_SNAPSHOTS: bool = false;

    /// *For real servers.* Returns the snapshot in a message, if there is one, and the term of the
    /// message. By default, returns `None`.
    ///
    /// Some services keep their state elsewhere, and a snapshot only names it. Such a service can
    /// drop the message until it has fetched the state, as if the network had lost the message. It
    /// can also replace the state, or the snapshot by an earlier one that has the same
    /// [`members`](Consensus::members). Afterwards, handle or encode the same message: a new one
    /// with these values would lack the members. Implementations must set
    /// [`SHOWS_SNAPSHOTS`](Consensus::SHOWS_SNAPSHOTS).
    fn snapshot_in(message: &mut Self::Message) -> Option<(Term, &mut LogId, &mut Bytes)> {
        let _ = message;
        None
    }

    /// *For real servers.* Returns whether a message may contain entries or a snapshot. During a
    /// rolling upgrade, a server with the earlier version must not get those that it doesn't
    /// understand. By default, returns true.
    fn may_have_entries(message: &Self::Message) -> bool {
        let _ = message;
        true
    }

    /// *For real servers.* Tells the followers what is committed, if this server leads. Otherwise
    /// they learn it with the next entries or the next heartbeat. Does nothing by default.
    fn announce_commit(&mut self, cx: &mut Context<'_, Self::Message>) {
        let _ = cx;
    }

    /// *For real servers.* Removes the entries that [`Config::snapshot_tail`] has kept, unless this
    /// server leads and a follower may lack one of them. Does nothing by default.
    fn drop_tail(&mut self, cx: &mut Context<'_, Self::Message>) {
        let _ = cx;
    }

    // ---- for real servers: slow disks --------------------------------------------------------

    /// *For real servers.* Returns whether this Raft stays correct if it takes steps while its
    /// writes aren't durable: see [`Process`](labrpc::Process::steps_during_sync). By default, it
    /// doesn't. A wrapper must pass on this method and the next two, or none of them.
    fn steps_during_sync(&self) -> bool {
        false
    }

    /// *For real servers.* Returns whether a message depends on no unsynced write: see
    /// [`Process::may_leave`](labrpc::Process::may_leave). By default, returns false.
    fn may_leave(&self, message: &Self::Message, disk: &dyn Persister) -> bool {
        let _ = (message, disk);
        false
    }

    /// *For real servers.* Handles the end of a sync: see
    /// [`Process::on_synced`](labrpc::Process::on_synced). Does nothing by default.
    fn on_synced(&mut self, cx: &mut Context<'_, Self::Message>) {
        let _ = cx;
    }

    /// *For real servers.* Makes a leader a follower in its term, unless it is the only voter. Does
    /// nothing by default.
    fn step_down(&mut self, cx: &mut Context<'_, Self::Message>) {
        let _ = cx;
    }

    // ---- for real servers: membership changes ------------------------------------------------

    /// *For real servers.* Returns the cluster's configuration as of the entry `at`, or as of the
    /// snapshot if that is later. Elections and commits use the configuration as of the last entry.
    /// Returns `None` before the first [change](Consensus::change), and by default.
    ///
    /// The log of a removed server lacks its removal. Once it has learned of that, the
    /// configuration as of its last entry is one without it.
    fn members(&self, at: Index) -> Option<&Members> {
        let _ = at;
        None
    }

    /// *For real servers.* Does what [`propose`](Consensus::propose) does, with an entry that also
    /// changes the configuration. By default, fails with [`ChangeError::Unsupported`].
    ///
    /// `version` must be that of the latest configuration, or 0 before the first change. A leader
    /// learns which followers keep up only after the first call, so repeat a refused change later.
    fn change(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        version: u64,
        change: &Change,
        command: &[u8],
    ) -> Result<LogId, ChangeError> {
        let _ = (cx, version, change, command);
        Err(ChangeError::Unsupported)
    }

    /// *For real servers.* Returns this leader, and the followers that have what was committed a
    /// second ago. The leader measures that from the first call in its term on. By default, returns
    /// no server.
    fn keeping_up(&mut self, now: Instant) -> Vec<NodeId> {
        let _ = now;
        Vec::new()
    }

    /// *For real servers.* Begins an election now, without a pre-vote, if this server is a follower
    /// that votes. This is the last step of `Raft::transfer_leadership`, for a service that has its
    /// own protocol for transfers. Does nothing by default.
    fn stand(&mut self, cx: &mut Context<'_, Self::Message>) {
        let _ = cx;
    }

    // ---- between `Raft` and `kvraft::rsm`: only a wrapper of `Raft` needs to forward these ---

    /// Replaces the configuration of the snapshot in a message, and returns the old one.
    #[doc(hidden)]
    fn replace_list(_message: &mut Self::Message, _list: Option<&Members>) -> Option<Members> {
        None
    }

    /// Returns the leader's commit index, if a message has it.
    #[doc(hidden)]
    fn commit_in(_message: &Self::Message) -> Option<Index> {
        None
    }

    /// Does what [`snapshot`](Consensus::snapshot) does, but the log also keeps the entries from
    /// `keep_from` on, until the next snapshot, [`trim_tail`](Consensus::trim_tail) or boot.
    #[doc(hidden)]
    fn snapshot_keeping(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        up_to: Index,
        state: &[u8],
        _keep_from: Index,
    ) {
        self.snapshot(cx, up_to, state);
    }

    /// Removes the entries that the snapshot covers, except for those from `keep_from` on, and
    /// those of [`Config::snapshot_tail`]. Without `keep_from`, removes all of them.
    #[doc(hidden)]
    fn trim_tail(&mut self, _cx: &mut Context<'_, Self::Message>, _keep_from: Option<Index>) {}

    /// Returns the memory that `Serialize` leaves out, for a recording. It is empty until a
    /// membership change has been tried, so recordings without one keep their format.
    #[doc(hidden)]
    fn rest_of_memory(&self) -> Vec<u8> {
        Vec::new()
    }

    /// Completes a server that was decoded from a recording, with the bytes that
    /// [`rest_of_memory`](Consensus::rest_of_memory) returned.
    ///
    /// Recordings have no notices to removed servers, so the server neither sends nor asks for any
    /// from now on. A server that may be recorded must call this after `boot`, without bytes.
    #[doc(hidden)]
    fn resume(&mut self, _rest_of_memory: &[u8]) -> Result<(), labgob::Error> {
        Ok(())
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

    /// Returns a follower's `matchIndex`, if this server leads. By default, returns `None`. Added
    /// in version 0.6.0.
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
