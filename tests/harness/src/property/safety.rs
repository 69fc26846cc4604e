//! The safety properties, each with the events by which its violation harms a client.

properties! {
    /// The properties whose violation harms a client, whatever the design. A check that can't name
    /// such events has another kind of property.
    ///
    /// A design of Raft has one leader in each term, identifies an entry by its index and term, and
    /// lets any majority elect a server whose log is up-to-date (section 5.4.1). All else is free,
    /// such as what it writes when. The [monitors](crate::monitor) have the longer sequences.
    Unsafe {
        /// A service answers for an entry that no server has committed. The leader crashes, and its
        /// successor replaces the entry.
        ApplyOnlyWhatIsCommitted = "apply only what is committed",
        /// A server commits an entry, and its client gets a reply. A server without the entry then
        /// wins an election, as in figure 8 (d), and replaces it.
        CommitRule = "commit rule",
        /// A client has seen a command committed, and the final log lacks it.
        CommittedForGood = "committed for good",
        /// A client gets the reply for an entry that a majority lacks. That majority elects a
        /// leader, which replaces the entry.
        CommittedOnAMajority = "committed on a majority",
        /// The master has confirmed changes, and a query shows that it has lost or repeated one.
        ConfigurationMade = "configuration made",
        /// A query returns a configuration that is made up, older than one that an earlier query
        /// returned, or another one with the same number.
        Configurations = "configurations",
        /// Two groups of the reference have different configurations with the same number. Each
        /// serves a shard, and clients miss each other's writes.
        ConfigurationsAgree = "configurations agree",
        /// A server crashes between two writes. It restarts without a vote or an entry that others
        /// count on, or with a log that no leader has had: see [`Self::PersistBeforeSending`] and
        /// [`Self::LogMatching`].
        CrashBetweenWrites = "crash between writes",
        /// A deposed leader's message removes entries that a follower has acknowledged to the
        /// current leader. See [`Self::FollowerKeepsEntries`].
        EarlierTerm = "earlier term",
        /// A server votes for a candidate that lacks a committed entry, and is a majority with the
        /// servers that lack it too. These vote likewise, and the winner replaces the entry.
        ElectionRestriction = "election restriction",
        /// Two leaders of a term append different commands at one index. Their followers can't tell
        /// the entries apart, and apply different commands.
        ElectionSafety = "election safety",
        /// A client reads a value in which an acknowledged write is missing or repeated.
        ExactlyOnce = "exactly once",
        /// A follower drops an entry that it has acknowledged. The leader counts it and replies to
        /// the client, although the entry isn't [on a majority](Self::CommittedOnAMajority).
        FollowerKeepsEntries = "follower keeps entries",
        /// A client reads another value than the one that completed writes have left.
        Get = "get",
        /// A query shows other groups than those that have joined and not left.
        Groups = "groups",
        /// A query names the wrong holder of a shard. Its next owner begins with an empty or an old
        /// shard, and clients miss their writes.
        Holders = "holders",
        /// A service misses a command or gets it twice, and then answers from the wrong state.
        InOrderApply = "in-order apply",
        /// A leader drops an entry that a follower has, or that an earlier leader has committed. It
        /// puts another command at that index, and servers apply different commands there.
        LeaderAppendOnly = "leader append-only",
        /// A leader lacks an entry whose client has its reply, and replaces it on the followers.
        LeaderCompleteness = "leader completeness",
        /// Clients have got replies that no single server could have given.
        Linearizability = "linearizability",
        /// Two logs have the same entry, but differ in its command or before it. The leader's check
        /// of that entry passes, so the follower keeps its own commands, and applies them.
        LogMatching = "log matching",
        /// A client got the reply for another entry than its own, so its operation is lost.
        LostEntry = "lost entry",
        /// Half of the servers elect a leader. The other half elects one in the same term: see
        /// [`Self::ElectionSafety`].
        Majority = "majority",
        /// A server returns to a term before its vote or its entries. It votes again, or lets a
        /// deposed leader replace entries that it has acknowledged.
        MonotoneTerm = "monotone term",
        /// Two clients hold a lock.
        MutualExclusion = "mutual exclusion",
        /// A minority answers a client. The majority goes on without that write, or has made writes
        /// that the read misses.
        NoProgressInAMinority = "no progress in a minority",
        /// A client has been told that a write is done, and no disk has its value. All servers
        /// crash, and no client can ever read it.
        NoShardIsLost = "no shard is lost",
        /// A service applies an entry that can't have reached a majority: see
        /// [`Self::CommittedOnAMajority`].
        NotCommitted = "not committed",
        /// Two groups of the reference serve a shard. A client writes at one, and reads the old
        /// value at the other.
        OneGroupPerShard = "one group per shard",
        /// A key is served where the owner's writes don't arrive, or its owner has an old value. A
        /// client writes at one place, and reads the old value at the other.
        OneOwner = "one owner",
        /// A server votes for two other servers in a term. Each can win with that vote: see
        /// [`Self::ElectionSafety`].
        OneVotePerTerm = "one vote per term",
        /// A client reads its own appends in another order than it has made them.
        OrderOfAppends = "order of appends",
        /// A client gets the result of another client's operation.
        OwnResult = "own result",
        /// Two queries for one configuration get different answers.
        PastConfigurations = "past configurations",
        /// Servers crash before they have saved what others count on. A majority then lacks an
        /// entry whose client has its reply, or is free to elect a second leader of a term.
        PersistBeforeSending = "persist before sending",
        /// Two servers have applied the same entries, but have different values or sessions. A
        /// client's reads, or the effect of its retry, change with the leader.
        ReplicasAgree = "replicas agree",
        /// A clerk reports a success that no server has confirmed. Its request is lost, and so is
        /// the write.
        RepliesComeFromServers = "replies come from servers",
        /// A client gets a reply that its operation can never have.
        Reply = "reply",
        /// A client gets different configurations from two leaders of the master.
        SameOnAllServers = "same on all servers",
        /// A query shows other servers for a group than those with which it has joined.
        Servers = "servers",
        /// A group of the reference serves a shard that its configuration gives to another: see
        /// [`Self::OneGroupPerShard`].
        ServesOnlyItsOwnShards = "serves only its own shards",
        /// A service gets a snapshot that is damaged, or ends at another index than Raft says. It
        /// misses commands, or applies them twice.
        SnapshotContent = "snapshot content",
        /// Two services apply different entries at one index, and answer their clients differently.
        StateMachineSafety = "state machine safety",
    }
}
