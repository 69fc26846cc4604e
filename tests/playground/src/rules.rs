//! The rules of the paper that a run can break, and the wrappers through which a run controls its Rafts.
//!
//! The package `raft` has no switches. A wrapper breaks a rule from outside: it changes a message before the Raft sees it, or
//! a field in the Raft's serialised memory.

use labrpc::{Context, Instant, NodeId, Persister};
use raft::beyond::Recordable;
use raft::{
    AppendEntries, AppendOutcome, Applied, Config, Consensus, Index, LogId, Message, NotLeader,
    Raft, ReadId, Status, Term, View,
};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

/// A rule that a run can break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    ForgetVote,
    AnyLog,
    NoCheck,
    OldTerms,
    LocalReads,
}

impl Rule {
    pub(crate) const ALL: [Self; 5] =
        [Self::ForgetVote, Self::AnyLog, Self::NoCheck, Self::OldTerms, Self::LocalReads];

    /// Returns the name in links, what servers do without the rule, where the paper has it, and a situation that needs it.
    pub(crate) fn row(self) -> [&'static str; 4] {
        match self {
            Self::ForgetVote => {
                ["forget-vote", "Forget the vote in a restart", "figure 2", "two-votes"]
            }
            Self::AnyLog => {
                ["any-log", "Vote without comparing logs", "section 5.4.1", "stale-candidate"]
            }
            Self::NoCheck => {
                ["no-check", "Append without checking the previous term", "section 5.3", "diverged"]
            }
            Self::OldTerms => [
                "old-terms",
                "Commit entries of old terms by counting",
                "section 5.4.2",
                "figure-8",
            ],
            Self::LocalReads => {
                ["local-reads", "Answer reads without asking a majority", "section 8", "minority"]
            }
        }
    }

    pub(crate) fn name(self) -> &'static str {
        self.row()[0]
    }
}

/// What a run shares with its Rafts, which are out of reach inside of their servers.
#[derive(Debug, Default)]
pub(crate) struct Controls {
    pub broken: BTreeSet<Rule>,
    /// Whether the next server that wakes up finds its election timer expired.
    pub is_timeout: Cell<bool>,
    /// How far the clock of each Raft is ahead of its server's.
    pub ahead: RefCell<BTreeMap<NodeId, Duration>>,
    /// Each reference Raft after its latest message or wake-up.
    pub rafts: RefCell<BTreeMap<NodeId, Raft>>,
}

thread_local! {
    /// The controls for the Rafts that boot next. [`Consensus::boot`] has no argument for them.
    pub static CONTROLS: RefCell<Rc<Controls>> = RefCell::default();
}

/// Implements the methods that only pass a call on to the field `raft`.
macro_rules! pass_on {
    () => {
        fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
            self.raft.next_applied(disk)
        }

        fn status(&self) -> Status {
            self.raft.status()
        }

        fn leader(&self) -> Option<NodeId> {
            self.raft.leader()
        }

        fn view(&self) -> Option<&dyn View> {
            self.raft.view()
        }
    };
}

/// Any Raft, whose election timer a run can fire: its clock then jumps ahead by the longest timeout.
#[derive(Clone)]
pub(crate) struct Hurried<R> {
    raft: R,
    controls: Rc<Controls>,
    jump: Duration,
    ahead: Duration,
}

impl<R: Consensus> Hurried<R> {
    fn step<T>(
        &mut self,
        cx: &mut Context<'_, R::Message>,
        step: impl FnOnce(&mut R, &mut Context<'_, R::Message>) -> T,
    ) -> T {
        let now = cx.now;
        cx.now = now + self.ahead;
        let result = step(&mut self.raft, cx);
        cx.now = now;
        result
    }
}

impl<R: Consensus> Consensus for Hurried<R> {
    type Message = R::Message;

    fn freedoms() -> &'static [raft::Freedom] {
        R::freedoms()
    }

    fn boot(cx: &mut Context<'_, R::Message>, peers: &[NodeId], config: Config) -> Self {
        let (controls, jump) = (CONTROLS.with_borrow(Rc::clone), config.election_timeout.end);
        controls.ahead.borrow_mut().insert(cx.me, Duration::ZERO);
        Self { raft: R::boot(cx, peers, config), controls, jump, ahead: Duration::ZERO }
    }

    fn on_message(&mut self, cx: &mut Context<'_, R::Message>, from: NodeId, message: R::Message) {
        self.step(cx, |raft, cx| raft.on_message(cx, from, message));
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, R::Message>) {
        if self.controls.is_timeout.take() {
            self.ahead += self.jump;
            self.controls.ahead.borrow_mut().insert(cx.me, self.ahead);
        }
        self.step(cx, R::on_wakeup);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        if self.controls.is_timeout.get() {
            return Some(Instant::ZERO);
        }
        Some(Instant::ZERO + self.raft.next_wakeup()?.since(Instant::ZERO + self.ahead))
    }

    fn propose(
        &mut self,
        cx: &mut Context<'_, R::Message>,
        command: &[u8],
    ) -> Result<LogId, NotLeader> {
        self.step(cx, |raft, cx| raft.propose(cx, command))
    }

    fn snapshot(&mut self, cx: &mut Context<'_, R::Message>, up_to: Index, state: &[u8]) {
        self.step(cx, |raft, cx| raft.snapshot(cx, up_to, state));
    }

    fn read(&mut self, cx: &mut Context<'_, R::Message>) -> Option<Result<ReadId, NotLeader>> {
        self.step(cx, R::read)
    }

    fn next_read(&mut self) -> Option<(ReadId, Result<Index, NotLeader>)> {
        self.raft.next_read()
    }

    pass_on!();
}

type Cx<'a> = Context<'a, Message>;

/// The reference Raft. It breaks the rules that a [plan](crate::Plan) names, and keeps all others.
#[derive(Clone, Debug)]
pub struct Reference {
    raft: Raft,
    controls: Rc<Controls>,
    servers: usize,
    /// The highest match that each follower has reported, with the term of its reply.
    matches: BTreeMap<NodeId, (Term, Index)>,
    /// The indexes of reads that were answered without a majority.
    reads: VecDeque<Index>,
    last_read: u64,
}

/// Returns the private fields of a Raft: its node, and then its role.
pub(crate) fn memory_of(raft: &Raft) -> serde_json::Value {
    raft.write_memory(serde_json::value::Serializer).expect("a Raft can be serialised")
}

impl Reference {
    fn breaks(&self, rule: Rule) -> bool {
        self.controls.broken.contains(&rule)
    }

    fn set_field(&mut self, path: &str, value: serde_json::Value) {
        let mut memory = memory_of(&self.raft);
        *memory.pointer_mut(path).expect("a Raft has this field") = value;
        self.raft = Raft::read_memory(memory).expect("the value has the type of the field");
    }

    fn show(&self, cx: &Cx<'_>) {
        self.controls.rafts.borrow_mut().insert(cx.me, self.raft.clone());
    }

    /// Lets an append name the term that this server has at its previous index. If that term is later than the new entries',
    /// the append stays as it is: the Raft would refuse terms that fall.
    fn hide_conflict(&self, cx: &mut Cx<'_>, append: &mut AppendEntries) {
        let Some((own, _)) = self.raft.entry(cx.disk, append.prev.index) else { return };
        let next = append.entries.iter().flatten().next().map_or(append.term, |entry| entry.term);
        if own != append.prev.term && own <= next && append.term >= self.status().term {
            cx.note(
                "broke a rule",
                format_args!("takes its entry {}@{own} for {}", append.prev.index, append.prev),
            );
            append.prev.term = own;
        }
    }

    /// Commits the last entry that a majority has, whatever its term.
    fn commit_by_count(&mut self, cx: &mut Cx<'_>) {
        let Status { term, last, commit, .. } = self.status();
        let current = self.matches.values().filter(|(of, _)| *of == term).map(|(_, index)| *index);
        let mut matches: Vec<Index> = current.chain([last.index]).collect();
        matches.sort_by(|a, b| b.cmp(a));
        if let Some(index) = matches.get(self.servers / 2).filter(|it| **it > commit) {
            cx.note(
                "broke a rule",
                format_args!("commits entry {index}, which is from an earlier term"),
            );
            self.set_field("/0/commit_index", index.get().into());
        }
    }
}

impl Consensus for Reference {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        let (raft, controls) = (Raft::boot(cx, peers, config), CONTROLS.with_borrow(Rc::clone));
        let (matches, reads) = Default::default();
        let mut server =
            Self { raft, controls, servers: peers.len(), matches, reads, last_read: 0 };
        if let Some(vote) = server.raft.voted_for().filter(|_| server.breaks(Rule::ForgetVote)) {
            cx.note("broke a rule", format_args!("forgets its vote for {vote}"));
            server.set_field("/0/hard_state/voted_for", serde_json::Value::Null);
        }
        server.show(cx);
        server
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, mut message: Message) {
        let own = self.status().last;
        match &mut message {
            Message::RequestVote(request)
                if self.breaks(Rule::AnyLog) && request.last < own && own.term < request.term =>
            {
                cx.note(
                    "broke a rule",
                    format_args!("ignores that the log of {from} ends at {}", request.last),
                );
                request.last = own;
            }
            Message::AppendEntries(append) if self.breaks(Rule::NoCheck) => {
                self.hide_conflict(cx, append);
            }
            Message::AppendEntriesReply(reply) => {
                if let AppendOutcome::Matched(index) = reply.outcome {
                    let known = self.matches.entry(from).or_default();
                    *known = (reply.term, index).max(*known);
                }
            }
            _ => {}
        }
        self.raft.on_message(cx, from, message);
        if self.breaks(Rule::OldTerms) && self.status().is_leader {
            self.commit_by_count(cx);
        }
        self.show(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.raft.on_wakeup(cx);
        self.show(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        self.raft.propose(cx, command)
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8]) {
        self.raft.snapshot(cx, up_to, state);
    }

    fn read(&mut self, cx: &mut Cx<'_>) -> Option<Result<ReadId, NotLeader>> {
        if !self.breaks(Rule::LocalReads) || !self.status().is_leader {
            return self.raft.read(cx);
        }
        cx.note("broke a rule", format_args!("answers a read without asking the others"));
        self.reads.push_back(self.status().commit);
        self.last_read += 1;
        Some(Ok(ReadId::new(self.last_read)))
    }

    fn next_read(&mut self) -> Option<(ReadId, Result<Index, NotLeader>)> {
        let Some(index) = self.reads.pop_front() else { return self.raft.next_read() };
        Some((ReadId::new(self.last_read - self.reads.len() as u64), Ok(index)))
    }

    pass_on!();
}
