//! Sends random and faulty messages to a follower, a candidate or a leader. The server must not
//! panic, committed entries must not change, and a refused message must be counted, be noted in the
//! trace, and have no effect on the log.
//!
//! Raft can't detect every false message. One that looks valid can depose a leader, commit an entry
//! that no majority has, or replace uncommitted entries. But no message can change entries that the
//! server knows to be committed.

use labgob::Bytes;
use labrpc::{Context, ManualDriver, NodeId, Persister};
use proptest::collection::vec;
use proptest::prelude::*;
use raft::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Applied, Config, Consensus, Entries, Index,
    InstallSnapshot, InstallSnapshotReply, LogId, Message, PreVote, PreVoteReply, Raft, ReadId,
    RequestVote, RequestVoteReply, Status, Term, View,
};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use support::{one_of, properties};

const ME: NodeId = NodeId::new(0);
const SERVERS: u16 = 5;

/// An input for the server under test.
#[derive(Clone, Debug)]
enum Input {
    /// A message from a member of the cluster or an unknown sender. If `relative_term` is set, the
    /// message's term becomes the server's term plus this number.
    Message {
        from: u16,
        message: Message,
        relative_term: Option<i8>,
    },
    Wake {
        after_ms: u64,
    },
    /// The connection to this node broke.
    Lost(u16),
    Propose(Vec<u8>),
    Read,
    /// Takes a snapshot of everything applied.
    Snapshot,
    Restart,
}

// ---- the server under test -------------------------------------------------------------------

struct Server {
    raft: Raft,
    driver: ManualDriver<Message>,
    config: Config,
    /// The entries that the server has reported as committed since it booted, or that its snapshot
    /// covers.
    committed: BTreeMap<u64, (Term, Vec<u8>)>,
    applied: Index,
    /// The unfinished reads, each with the commit index at its start.
    reads: VecDeque<(ReadId, Index)>,
}

type Cx<'a> = Context<'a, Message>;

fn boot(cx: &mut Cx<'_>, config: &Config) -> Raft {
    let peers: Vec<NodeId> = (0..SERVERS).map(NodeId::new).collect();
    Raft::boot(cx, &peers, config.clone())
}

impl Server {
    fn new(config: Config) -> Self {
        let mut driver = ManualDriver::new(ME);
        let raft = boot(&mut driver.cx(), &config);
        let (committed, applied, reads) = (BTreeMap::new(), Index::BEFORE_FIRST, VecDeque::new());
        Self { raft, driver, config, committed, applied, reads }
    }

    /// Runs one step. Returns the number of messages sent, and whether a message was refused.
    fn step(&mut self, f: impl FnOnce(&mut Raft, &mut Cx<'_>)) -> (usize, bool) {
        f(&mut self.raft, &mut self.driver.cx());
        let refused = self.driver.notes.drain().any(|note| note.what == "refused");
        (std::mem::take(&mut self.driver.sent).len(), refused)
    }

    fn handle(&mut self, input: Input) {
        let before = self.raft.status();
        match input {
            Input::Message { from, mut message, relative_term } => {
                if let Some(delta) = relative_term {
                    let term = before.term.get().saturating_add_signed(delta.into());
                    set_term(&mut message, Term::new(term));
                }
                self.receive(NodeId::new(from), message);
            }
            Input::Wake { after_ms } => {
                self.driver.now = self.driver.now + Duration::from_millis(after_ms);
                self.step(Raft::on_wakeup);
            }
            Input::Lost(peer) => {
                self.step(|raft, cx| raft.on_lost(cx, NodeId::new(peer)));
            }
            Input::Propose(command) => {
                self.step(|raft, cx| _ = raft.propose(cx, &command));
            }
            Input::Read => self.read(),
            Input::Snapshot => {
                let upto = self.applied;
                self.step(|raft, cx| raft.snapshot(cx, upto, b"state"));
            }
            Input::Restart => return self.restart(),
        }
        self.check(before);
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        let before = (self.raft.status(), self.raft.log(), self.driver.disk.clone());
        let (sent, refused) = self.step(|raft, cx| raft.on_message(cx, from, message));
        let after = self.raft.status();
        assert_eq!(
            after.refused - before.0.refused,
            u64::from(refused),
            "a refused message is counted and noted"
        );
        if refused {
            assert_eq!(sent, 0, "a refused message gets no reply");
            assert_eq!((before.0.last, before.0.commit), (after.last, after.commit));
            assert_eq!(before.1, self.raft.log());
            assert_eq!(before.2.log(), self.driver.disk.log());
            assert_eq!(before.2.snapshot(), self.driver.disk.snapshot());
        }
    }

    fn read(&mut self) {
        let status = self.raft.status();
        let mut answer = None;
        self.step(|raft, cx| answer = raft.read(cx));
        let taken = answer.expect("reads are supported").ok();
        assert_eq!(taken.is_some(), status.is_leader, "only the leader takes reads");
        self.reads.extend(taken.map(|read| (read, status.commit)));
    }

    /// Checks that reads finish in order: with an index while the server leads, and with an error
    /// when it stops leading.
    fn pull_reads(&mut self) {
        let Status { commit, is_leader, .. } = self.raft.status();
        while let Some((read, result)) = self.raft.next_read() {
            let (next, needed) = self.reads.pop_front().expect("the read has started");
            assert_eq!(read, next, "reads finish out of order");
            match result {
                Ok(index) => assert!(is_leader && (needed..=commit).contains(&index), "{index}"),
                Err(_) => assert!(!is_leader, "{read} fails at a leader"),
            }
        }
        assert!(is_leader || self.reads.is_empty(), "unfinished reads: {:?}", self.reads);
    }

    /// Restarts the server. It must be able to boot, whatever messages it has received. After the
    /// restart, it knows that the entries in its snapshot are committed, but not which later
    /// entries are.
    fn restart(&mut self) {
        self.raft = boot(&mut self.driver.cx(), &self.config);
        self.applied = Index::BEFORE_FIRST;
        self.reads.clear();
        let covered = View::last_included(&self.raft).index.get();
        self.committed.retain(|&index, _| index <= covered);
        self.pull();
    }

    fn pull(&mut self) {
        while let Some(applied) = self.raft.next_applied(&self.driver.disk) {
            match applied {
                Applied::Command { id, command } => {
                    assert_eq!(id.index, self.applied.next(), "applied out of order");
                    let known =
                        self.committed.get(&id.index.get()).expect("an applied entry is committed");
                    assert_eq!(known, &(id.term, command.to_vec()));
                    self.applied = id.index;
                }
                Applied::Snapshot { last, .. } => {
                    assert!(last.index > self.applied, "rolled back to {last}");
                    self.applied = last.index;
                }
            }
        }
    }

    fn check(&mut self, before: Status) {
        let after = self.raft.status();
        assert!(after.term >= before.term, "the term falls");
        assert!(after.commit >= before.commit, "the commit index falls");
        for index in Index::span(self.raft.log().start, after.commit) {
            let (term, command) =
                self.raft.entry(&self.driver.disk, index).expect("a committed entry is in the log");
            let entry = (term, command.to_vec());
            let known = self.committed.entry(index.get()).or_insert_with(|| entry.clone());
            assert_eq!(*known, entry, "committed entry {index} changed");
        }
        self.pull();
        self.pull_reads();
        assert_eq!(self.applied, after.commit);
        let booted = boot(&mut self.driver.clone().cx(), &self.config).status();
        assert_eq!((booted.term, booted.last), (after.term, after.last), "state after a restart");
    }
}

fn set_term(message: &mut Message, term: Term) {
    *match message {
        Message::RequestVote(m) => &mut m.term,
        Message::RequestVoteReply(m) => &mut m.term,
        Message::AppendEntries(m) => &mut m.term,
        Message::AppendEntriesReply(m) => &mut m.term,
        Message::InstallSnapshot(m) => &mut m.term,
        Message::InstallSnapshotReply(m) => &mut m.term,
        Message::PreVote(m) => &mut m.term,
        Message::PreVoteReply(m) => &mut m.term,
        Message::Rejoin(_) => return,
        Message::RejoinReply(m) => &mut m.term,
        Message::TimeoutNow { term }
        | Message::Removed { term, .. }
        | Message::CanLead { term, .. }
        | Message::ReadyToLead { term } => term,
    } = term;
}

// ---- random inputs ---------------------------------------------------------------------------

fn number() -> impl Strategy<Value = u64> {
    one_of![
        12 => 0..10_u64,
        1 => prop::sample::select(vec![u64::MAX, u64::MAX - 1, u64::MAX / 4, u64::MAX / 4 + 1]),
        1 => any::<u64>(),
    ]
}

fn term() -> impl Strategy<Value = Term> {
    number().prop_map(Term::new)
}

fn index() -> impl Strategy<Value = Index> {
    number().prop_map(Index::new)
}

/// Generates the number of a round: mostly 0 (no round) or another small number.
fn round() -> impl Strategy<Value = u64> {
    one_of![2 => Just(0_u64), 4 => 0..4_u64, 1 => number()]
}

fn id() -> impl Strategy<Value = LogId> {
    let near = (0..4_u64, 0..10_u64).prop_map(|(term, index)| LogId::new(term, index));
    one_of![
        4 => near,
        1 => Just(LogId::BEFORE_FIRST),
        1 => (term(), index()).prop_map(|(term, index)| LogId { term, index }),
    ]
}

fn entries() -> impl Strategy<Value = Entries> {
    let valid = vec((0..6_u64, vec(any::<u8>(), 0..3)), 0..6).prop_map(|mut list| {
        list.sort_by_key(|entry| entry.0);
        list
    });
    let random = vec((number(), vec(any::<u8>(), 0..3)), 0..4);
    let entries = one_of![4 => valid, 1 => random].prop_map(|list| {
        let mut entries = Entries::default();
        for (term, command) in &list {
            entries.push(Term::new(*term), command);
        }
        entries
    });
    // Entries with a wrong count, and with bytes that can't be decoded.
    let garbage =
        (one_of![0..4_u32, any::<u32>()], vec(any::<u8>(), 0..12)).prop_map(|(count, bytes)| {
            let bytes = labgob::encode(&(count, Bytes::from(bytes)));
            labgob::decode(&bytes).expect("the bytes are not decoded yet")
        });
    one_of![6 => entries, 1 => garbage]
}

fn message() -> impl Strategy<Value = Message> {
    let conflict = (prop::option::of(term()), index())
        .prop_map(|(term, first)| AppendOutcome::Conflict { term, first });
    let matched = index().prop_map(AppendOutcome::Matched);
    let outcome = one_of![3 => matched, 2 => conflict, 1 => Just(AppendOutcome::Stale)];
    let state = vec(any::<u8>(), 0..4).prop_map(Bytes::from);
    one_of![
        1 => (term(), id())
            .prop_map(|(term, last)| Message::RequestVote(RequestVote { term, last })),
        1 => (term(), any::<bool>())
            .prop_map(|(term, granted)| Message::RequestVoteReply(RequestVoteReply { term, granted })),
        4 => (term(), id(), entries(), index(), round()).prop_map(
            |(term, prev, entries, commit, round)| {
                Message::AppendEntries(AppendEntries { term, prev, entries, commit, round })
            }
        ),
        3 => (term(), index(), outcome, round()).prop_map(|(term, prev, outcome, round)| {
            Message::AppendEntriesReply(AppendEntriesReply { term, prev, outcome, round })
        }),
        1 => (term(), id(), state).prop_map(|(term, last, state)| {
            Message::InstallSnapshot(InstallSnapshot { term, last, state, members: None })
        }),
        1 => (term(), index(), 0..3).prop_map(|(term, index, which)| match which {
            0 => Message::CanLead { term, index },
            1 => Message::ReadyToLead { term },
            _ => Message::TimeoutNow { term },
        }),
        1 => (term(), prop::option::of(index())).prop_map(|(term, matched)| {
            Message::InstallSnapshotReply(InstallSnapshotReply { term, matched })
        }),
        1 => (term(), id()).prop_map(|(term, last)| Message::PreVote(PreVote { term, last })),
        1 => (term(), any::<bool>())
            .prop_map(|(term, granted)| Message::PreVoteReply(PreVoteReply { term, granted })),
    ]
}

fn input() -> impl Strategy<Value = Input> {
    let from = 0..SERVERS + 1;
    let relative_term = prop::option::weighted(0.8, -1..=1_i8);
    one_of![
        14 => (from, message(), relative_term)
            .prop_map(|(from, message, relative_term)| {
                Input::Message { from, message, relative_term }
            }),
        2 => (0..700_u64).prop_map(|after_ms| Input::Wake { after_ms }),
        1 => (0..SERVERS + 1).prop_map(Input::Lost),
        2 => vec(any::<u8>(), 0..4).prop_map(Input::Propose),
        2 => Just(Input::Read),
        1 => Just(Input::Snapshot),
        1 => Just(Input::Restart),
    ]
}

/// Creates a follower with entries of these terms. The entries up to `commit` are committed, and in
/// a snapshot if `snapshot` is set.
fn follower(terms: &[u64], commit: u64, snapshot: bool, config: Config) -> Server {
    let mut server = Server::new(config);
    let mut entries = Entries::default();
    for &term in terms {
        entries.push(Term::new(term), b"x");
    }
    let term = Term::new(terms.last().copied().unwrap_or(0) + 1);
    let (prev, commit) = (LogId::BEFORE_FIRST, Index::new(commit));
    let message = Message::AppendEntries(AppendEntries { term, prev, entries, commit, round: 0 });
    server.handle(Input::Message { from: 1, message, relative_term: None });
    if snapshot {
        server.handle(Input::Snapshot);
    }
    server
}

/// Changes a follower's role: 0 leaves it a follower, 1 lets its election timer fire, 2 makes it a
/// candidate, and 3 makes it a leader.
fn promote(server: &mut Server, role: u8) {
    let (term, granted) = (Term::default(), true);
    let grant = |server: &mut Server, message: Message| {
        for from in 1..=2 {
            let message = message.clone();
            server.handle(Input::Message { from, message, relative_term: Some(0) });
        }
    };
    if role > 0 {
        server.handle(Input::Wake { after_ms: 700 });
    }
    if role > 1 {
        grant(server, Message::PreVoteReply(PreVoteReply { term, granted }));
    }
    if role > 2 {
        grant(server, Message::RequestVoteReply(RequestVoteReply { term, granted }));
        assert!(server.raft.status().is_leader);
        server.handle(Input::Propose(b"y".to_vec()));
    }
}

properties! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn no_message_changes_committed_entries(
        mut terms in vec(1..4_u64, 0..8),
        commit in 0..8_u64,
        snapshot in any::<bool>(),
        tail in one_of![Just(0_u64), 1..4_u64],
        tail_bytes in 0..8_usize,
        max_in_flight in one_of![Just(1_usize), Just(3)],
        max_entries in one_of![Just(1_usize), Just(64)],
        pre_vote in any::<bool>(),
        check_quorum in any::<bool>(),
        batching in any::<bool>(),
        role in 0..4_u8,
        inputs in vec(input(), 1..40),
    ) {
        terms.sort_unstable();
        let config = Config {
            max_entries,
            max_in_flight,
            snapshot_tail: tail,
            snapshot_tail_bytes: tail_bytes,
            pre_vote,
            check_quorum,
            batching,
            ..Config::default()
        };
        let mut server = follower(&terms, commit, snapshot, config);
        promote(&mut server, role);
        for input in inputs {
            server.handle(input);
        }
    }
}
