//! Servers come and go while an adversary chooses each delivery, timeout and crash. `LAB_SEEDS=100000` makes more runs.
//!
//! The monitors keep their own lists: the command of each change names the voters after it.

mod own_loop;

use labrpc::{Disk, ManualDriver, NodeId, Notes, Rng, Wire};
use raft::beyond::Extensions;
use raft::{
    Applied, Change, ChangeError, Config, Consensus, Index, LogId, Members, Message, Raft, ReadId,
    Term, View,
};
use std::assert_matches;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

struct Server {
    raft: Raft,
    driver: ManualDriver<Message>,
    applied: Index,
    /// The entries that each read must see.
    reads: BTreeMap<ReadId, usize>,
}

struct Cluster {
    config: Config,
    founders: Vec<NodeId>,
    servers: Vec<Server>,
    in_flight: VecDeque<(NodeId, NodeId, Message)>,
    leaders: BTreeMap<Term, NodeId>,
    /// The committed entries, each with the term of the server that applied it first.
    committed: Vec<(LogId, Vec<u8>, Term)>,
    rng: Rng,
}

/// The ids of the first servers: dense, sparse and unsorted, and with the highest that there is.
const IDS: [[u16; 5]; 4] =
    [[0, 1, 2, 3, 4], [1, 2, 3, 4, 5], [30, 10, 60_000, 20, 251], [7, 65_534, 65_535, 0, 300]];

fn id(index: usize) -> NodeId {
    NodeId::new(index as u16)
}

impl Cluster {
    fn new(founders: u16, seed: u64) -> Self {
        Self::with_ids(&(0..founders).collect::<Vec<_>>(), seed)
    }

    fn with_ids(founders: &[u16], seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let (batching, max_entries) = (rng.chance(1, 2), 1 << rng.below(5));
        let config = Config {
            pre_vote: true,
            check_quorum: true,
            batching,
            max_entries,
            snapshot_tail: rng.below(3),
            ..Config::default()
        };
        let (servers, in_flight, leaders, committed) = Default::default();
        let mut cluster = Self {
            config,
            founders: founders.iter().copied().map(NodeId::new).collect(),
            servers,
            in_flight,
            leaders,
            committed,
            rng,
        };
        for founder in founders {
            cluster.add_server(NodeId::new(*founder));
        }
        cluster
    }

    /// Boots a server, unless it runs already.
    fn add_server(&mut self, me: NodeId) {
        if self.servers.iter().all(|it| it.driver.me != me) {
            let driver = ManualDriver { notes: Notes::off(), ..ManualDriver::new(me) };
            self.servers.push(self.boot(driver));
        }
    }

    /// Returns a server's position in `servers`, or their number if it hasn't booted.
    fn at(&self, server: NodeId) -> usize {
        self.servers.iter().take_while(|it| it.driver.me != server).count()
    }

    fn boot(&self, mut driver: ManualDriver<Message>) -> Server {
        let peers = if self.founders.contains(&driver.me) { &self.founders[..] } else { &[] };
        let raft = Raft::boot(&mut driver.cx(), peers, self.config.clone());
        Server { raft, driver, applied: Index::BEFORE_FIRST, reads: BTreeMap::new() }
    }

    /// Restarts a server. If it gets the disk from before its last step, only the appends of that step have left.
    fn restart(&mut self, at: usize, disk: Option<Disk>) {
        let mut driver = self.servers[at].driver.clone();
        driver.sent.retain(|it| it.1.may_precede_sync());
        driver.disk = disk.unwrap_or(driver.disk);
        self.servers[at] = self.boot(driver);
        self.after_step(at);
    }

    fn committed_list(&self, up_to: usize) -> Members {
        let list = self.committed[..up_to].iter().rev().find(|it| !it.1.is_empty());
        list.map_or_else(|| Members::first(&self.founders), |it| labgob::decode(&it.1).unwrap())
    }

    /// Returns the latest list in a server's log.
    fn list_of(&self, at: usize) -> Members {
        let Server { raft, driver, .. } = &self.servers[at];
        let covered = raft.last_included().index;
        let mut commands = Index::span(covered.next(), raft.status().last.index)
            .rev()
            .map(|it| raft.entry(&driver.disk, it).unwrap().1);
        commands.find(|it| !it.is_empty()).map_or_else(
            || self.committed_list(covered.get() as usize),
            |it| labgob::decode(it).unwrap(),
        )
    }

    fn has(&self, server: NodeId, entry: LogId) -> bool {
        let Server { raft, driver, .. } = &self.servers[self.at(server)];
        entry.index <= raft.last_included().index
            || raft.entry(&driver.disk, entry.index).is_some_and(|it| it.0 == entry.term)
    }

    fn after_step(&mut self, at: usize) {
        let (Server { raft, driver, applied, reads }, known) =
            (&mut self.servers[at], self.committed.len());
        let (me, status) = (driver.me, raft.status());
        self.in_flight.extend(driver.sent.drain(..).map(|(to, message)| (me, to, message)));
        assert_eq!(status.refused, 0, "refusal");
        while let Some(entry) = raft.next_applied(&driver.disk) {
            let (Applied::Command { id, command } | Applied::Snapshot { last: id, state: command }) =
                entry;
            if id.index.get() as usize > self.committed.len() {
                self.committed.push((id, command.into(), status.term));
            }
            assert_eq!(self.committed[id.index.get() as usize - 1].0, id, "state machine safety");
            *applied = id.index;
        }
        while let Some((read, result)) = raft.next_read() {
            assert!(result.ok().is_none_or(|it| it.get() as usize >= reads[&read]), "stale read");
        }
        let (used, is_removed) = (raft.members(status.last.index).cloned(), raft.is_removed());
        let list = self.list_of(at);
        if is_removed {
            assert!(self.committed_list(self.committed.len()).has_removed(me), "a true notice");
            assert!(used.is_some_and(|it| it.has_removed(me)) && !status.is_leader);
        } else {
            let latest = Some(&list).filter(|it| it.version > 0);
            assert_eq!(used.as_ref(), latest, "the latest list counts");
        }
        if let Some(&(entry, ..)) = self.committed[known..].last() {
            // A follower is the first to apply an entry only if the leader has crashed in the step
            // that committed it. That step may have appended a removal, which is lost. The entry is
            // then on a majority of that list, which is enough to deny every majority of this one.
            let is_safe = if status.is_leader {
                list.is_majority(&|it| self.has(it, entry))
            } else {
                !list.is_majority(&|it| !self.has(it, entry))
            };
            assert!(is_safe, "committed on a majority");
            for index in known..self.committed.len() {
                self.add_server(self.committed_list(index + 1).highest);
            }
        }
        if status.is_leader {
            assert!(list.is_voter(me), "only voters lead");
            assert_eq!(*self.leaders.entry(status.term).or_insert(me), me, "election safety");
            let last = self.committed.iter().rfind(|it| it.2 < status.term);
            assert!(last.is_none_or(|it| self.has(me, it.0)), "leader completeness");
        }
    }

    fn change(&mut self, at: usize, change: &Change) -> Result<LogId, ChangeError> {
        let list = self.list_of(at);
        let Server { raft, driver, .. } = &mut self.servers[at];
        raft.change(&mut driver.cx(), list.version, change, &labgob::encode(&list.after(change)?))
    }

    fn deliver(&mut self, (from, to, mut message): (NodeId, NodeId, Message)) {
        // A service may look at a snapshot before it is encoded, and after it is decoded.
        if matches!(message, Message::InstallSnapshot(_)) {
            self.maybe_replace_state(&mut message);
            message = Message::decode(&message.encode()).unwrap();
            self.maybe_replace_state(&mut message);
        }
        let at = self.at(to);
        if let Some(Server { raft, driver, .. }) = self.servers.get_mut(at) {
            raft.on_message(&mut driver.cx(), from, message);
            self.after_step(at);
        }
    }

    fn maybe_replace_state(&mut self, message: &mut Message) {
        if self.rng.chance(1, 2)
            && let Some((_, last, state)) = Raft::snapshot_in(message)
        {
            assert_eq!(self.committed[last.index.get() as usize - 1].0, *last, "shown snapshot");
            assert_matches!(&state[..], b"" | b"fetched", "shown state: {state:?}");
            *state = b"fetched".into();
        }
    }

    /// Lets these servers work without faults.
    fn run(&mut self, up: &[usize], ms: u64) {
        for _ in 0..ms / 10 {
            for &at in up {
                let Server { raft, driver, .. } = &mut self.servers[at];
                driver.now = driver.now + Duration::from_millis(10);
                if raft.status().is_leader && raft.status().last.term < raft.status().term {
                    raft.propose(&mut driver.cx(), b"").unwrap();
                } else if raft.next_wakeup().is_some_and(|it| it <= driver.now) {
                    raft.on_wakeup(&mut driver.cx());
                } else if driver.sent.is_empty() {
                    continue;
                }
                self.after_step(at);
            }
            while let Some(message) = self.in_flight.pop_front() {
                if up.contains(&self.at(message.0)) && up.contains(&self.at(message.1)) {
                    self.deliver(message);
                }
            }
        }
    }

    fn random_step(&mut self, is_cut: impl Fn(usize, usize) -> bool) {
        if !self.in_flight.is_empty() && self.rng.chance(4, 5) {
            let at =
                if self.rng.chance(1, 5) { self.rng.below(self.in_flight.len() as u64) } else { 0 };
            let message = self.in_flight.remove(at as usize).unwrap();
            self.in_flight.extend(self.rng.chance(1, 20).then(|| message.clone()));
            return if is_cut(self.at(message.0), self.at(message.1)) {
            } else {
                self.deliver(message);
            };
        }
        let kind = self.rng.below(100);
        let all = (0..self.servers.len())
            .filter(|at| kind >= 80 || self.servers[*at].raft.status().is_leader);
        let Some(&at) = self.rng.pick(&all.collect::<Vec<_>>()) else { return };
        let list = self.list_of(at);
        let Server { raft, driver, applied, reads } = &mut self.servers[at];
        let disk = (kind < 50 && self.rng.chance(1, 30)).then(|| driver.disk.clone());
        match kind {
            0..15 => _ = raft.propose(&mut driver.cx(), b""),
            15..50 => {
                let member = self.rng.pick(&list.servers).unwrap();
                let change = match self.rng.below(12) as usize {
                    _ if !member.is_voter && self.rng.chance(9, 10) => Change::Promote(member.id),
                    0 | 1 => Change::Remove(member.id),
                    size if size > 2 * list.servers.len() && self.servers.len() < 12 => {
                        Change::AddLearner { note: "".into() }
                    }
                    _ => return,
                };
                let _ = self.change(at, &change);
            }
            50..58 => {
                _ = reads
                    .insert(raft.read(&mut driver.cx()).unwrap().unwrap(), self.committed.len());
            }
            58..60 => {
                let to = self.rng.pick(&list.servers).unwrap();
                assert_eq!(raft.transfer_leadership(&mut driver.cx(), to.id).is_ok(), to.is_voter);
            }
            80..84 => raft.stand(&mut driver.cx()),
            84..86 => return self.restart(at, None),
            86..90 if *applied > Index::BEFORE_FIRST => {
                raft.snapshot(&mut driver.cx(), *applied, b"");
                if kind == 86 {
                    raft.drop_tail(&mut driver.cx());
                }
            }
            _ => {
                driver.now = driver.now.max(raft.next_wakeup().unwrap_or(driver.now));
                raft.on_wakeup(&mut driver.cx());
            }
        }
        if disk.is_some() { self.restart(at, disk) } else { self.after_step(at) }
    }

    /// Checks that a majority of each list that may still count is enough for a commit.
    fn check_progress(&mut self) {
        let committed = self.committed_list(self.committed.len());
        let mut lists: Vec<_> = (0..self.servers.len()).map(|at| self.list_of(at)).collect();
        lists.retain(|it| it.version >= committed.version);
        lists.push(committed);
        let mut up: Vec<usize> = (0..self.servers.len()).collect();
        self.rng.shuffle(&mut up);
        for down in up.clone() {
            if lists.iter().all(|list| {
                list.is_majority(&|it| self.at(it) != down && up.contains(&self.at(it)))
            }) {
                up.retain(|it| *it != down);
            }
        }
        let before = self.committed.len();
        for at in &up {
            self.restart(*at, None);
        }
        let commits = |_| {
            self.run(&up, 200);
            self.committed.len() > before
        };
        assert!((0..200).any(commits), "progress");
    }
}

#[test]
fn random_changes_keep_all_properties() {
    let seeds = std::env::var("LAB_SEEDS")
        .map_or(0, |it| it.parse().unwrap())
        .max(support::long::cases(1_000));
    let run = |seed| {
        let ids = IDS[seed as usize / 5 % IDS.len()];
        let mut cluster = Cluster::with_ids(&ids[..=seed as usize % 5], seed);
        for _ in 0..10 + seed % 41 {
            let side = if cluster.rng.chance(1, 2) { cluster.rng.next_u64() } else { 0 };
            for _ in 0..cluster.rng.below(200) {
                cluster.random_step(|a, b| (side >> a ^ side >> b) & 1 == 1);
            }
        }
        cluster.check_progress();
        cluster.check_removals_and_transfer();
        cluster.committed_list(cluster.committed.len()).version
    };
    let changes: u64 = (0..seeds)
        .map(|seed| {
            std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("seed {seed}"))
        })
        .sum();
    println!("{changes} changes in {seeds} runs");
    assert!(changes > 3 * seeds);
}

/// Returns three voters and the learner 3. Server 0 leads, and knows that all keep up.
fn with_learner() -> Cluster {
    let mut cluster = Cluster::new(3, 0);
    stand(&mut cluster, 0);
    cluster.run(&[0, 1, 2], 100);
    cluster.change(0, &Change::AddLearner { note: "".into() }).unwrap();
    assert_eq!(cluster.change(0, &Change::Remove(id(3))), Err(ChangeError::Uncommitted));
    cluster.run(&[0, 1, 2], 100);
    assert_eq!(cluster.change(0, &Change::Promote(id(3))), Err(ChangeError::Behind));
    cluster.run(&[0, 1, 2, 3], 500);
    cluster
}

fn stand(cluster: &mut Cluster, at: usize) {
    let Server { raft, driver, .. } = &mut cluster.servers[at];
    raft.stand(&mut driver.cx());
}

#[test]
fn a_dead_voter_goes_first() {
    let mut cluster = with_learner();
    cluster.run(&[0, 1, 3], 1_100);
    for (change, error) in [
        (Change::Promote(id(3)), ChangeError::NoMajority),
        (Change::Remove(id(1)), ChangeError::NoMajority),
        (Change::Remove(id(0)), ChangeError::IsLeader),
    ] {
        assert_eq!(cluster.change(0, &change), Err(error));
    }
    for change in [Change::Remove(id(2)), Change::Promote(id(3))] {
        cluster.change(0, &change).unwrap();
        cluster.run(&[0, 1, 3], 100);
    }
}

#[test]
fn a_new_leader_takes_no_silent_server_for_alive() {
    let mut cluster = with_learner();
    stand(&mut cluster, 1);
    for _ in 0..2 {
        cluster.run(&[0, 1], 200);
        assert_eq!(cluster.change(1, &Change::Remove(id(0))), Err(ChangeError::NoMajority));
    }
}

#[test]
fn a_new_leader_commits_an_entry_first_and_a_learner_gets_only_committed_ones() {
    let mut cluster = with_learner();
    stand(&mut cluster, 1);
    cluster.run(&[0, 1, 2, 3], 10);
    // It knows that the last change is committed.
    assert_eq!(cluster.change(1, &Change::Remove(id(3))), Err(ChangeError::Uncommitted));
    let before = cluster.servers[3].raft.status().last;
    cluster.run(&[1, 3], 2_000);
    assert_eq!(cluster.servers[3].raft.status().last, before);
    assert!(!cluster.servers[1].raft.status().is_leader, "a learner keeps no leader in office");
}

#[test]
fn a_lost_disk_cannot_rejoin_a_changed_cluster() {
    let (mut cluster, mut disk) = (with_learner(), Disk::default());
    raft::prepare_to_rejoin(&mut disk);
    cluster.restart(2, Some(disk));
    cluster.run(&[0, 1, 2, 3], 3_000);
    assert_eq!(cluster.servers[2].raft.status().term, Term::default());
}

#[test]
fn a_learner_applies_nothing_that_a_single_voter_can_lose() {
    let mut cluster = Cluster::new(1, 0);
    cluster.run(&[0], 2_000);
    cluster.change(0, &Change::AddLearner { note: "".into() }).unwrap();
    cluster.after_step(0);
    cluster.run(&[0, 1], 500);
    let Server { raft, driver, .. } = &mut cluster.servers[0];
    let (disk, durable) = (driver.disk.clone(), raft.status().last.index);
    raft.propose(&mut driver.cx(), b"").unwrap();
    while driver.sent.is_empty() {
        driver.now = driver.now.max(raft.next_wakeup().unwrap());
        raft.on_wakeup(&mut driver.cx());
    }
    cluster.restart(0, Some(disk));
    let append = cluster.in_flight.pop_front().unwrap();
    cluster.deliver(append);
    let learner = &cluster.servers[1];
    assert_eq!((learner.raft.status().last.index, learner.applied), (durable.next(), durable));
}

#[test]
fn a_leader_keeps_the_tail_for_a_follower_that_lags() {
    let has_tail = |it: &Cluster| it.config.snapshot_tail > 0;
    let mut cluster = (0..99).map(|seed| Cluster::new(3, seed)).find(has_tail).unwrap();
    for (up, is_dropped) in [(&[0, 1][..], false), (&[0, 1, 2], true)] {
        cluster.run(up, 5_000);
        let leader = cluster.servers.iter_mut().find(|it| it.raft.status().is_leader);
        let Server { raft, driver, applied, .. } = leader.unwrap();
        raft.snapshot(&mut driver.cx(), *applied, b"");
        raft.drop_tail(&mut driver.cx());
        assert_eq!(raft.entry(&driver.disk, *applied).is_none(), is_dropped);
    }
}

#[test]
fn a_leader_drops_the_tail_although_a_removed_server_lacks_it() {
    let has_tail = |it: &Cluster| it.config.snapshot_tail > 0;
    let mut cluster = (0..99).map(|seed| Cluster::new(3, seed)).find(has_tail).unwrap();
    cluster.run(&[0, 1], 5_000);
    let leader = cluster.servers.iter().position(|it| it.raft.status().is_leader).unwrap();
    let removal = Change::Remove(id(2));
    assert_eq!(cluster.change(leader, &removal), Err(ChangeError::NoMajority), "no lag is known");
    cluster.run(&[0, 1], 500);
    cluster.change(leader, &removal).unwrap();
    cluster.run(&[0, 1], 500);
    let Server { raft, driver, applied, .. } = &mut cluster.servers[leader];
    raft.snapshot(&mut driver.cx(), *applied, b"");
    raft.drop_tail(&mut driver.cx());
    assert_eq!(raft.entry(&driver.disk, *applied), None);
}
