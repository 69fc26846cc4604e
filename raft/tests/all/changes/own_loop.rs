//! What a program needs that drives Raft by itself: all ids, snapshots, removals and transfers.

use super::{Cluster, Server, id, stand, with_learner};
use labrpc::{NodeId, Persister};
use raft::beyond::Extensions;
use raft::beyond::TransferError;
use raft::{
    Applied, Change, ChangeError, Config, Consensus, LogId, Members, Message, NotLeader, Raft, Term,
};

const ALL: [usize; 4] = [0, 1, 2, 3];

impl Cluster {
    /// Makes a change at a leader that may not know yet which followers keep up.
    fn commit_change(&mut self, leader: usize, change: &Change, up: &[usize]) {
        self.run(up, 100);
        let Server { raft, driver, .. } = &mut self.servers[leader];
        raft.keeping_up(driver.now);
        self.run(up, 300);
        self.change(leader, change).unwrap();
        self.run(up, 300);
    }

    fn knows_of_its_removal(&self, at: usize) -> bool {
        let Server { raft, driver, .. } = &self.servers[at];
        let members = raft.members(raft.status().last.index);
        let is_missing = members.is_some_and(|it| it.has_removed(driver.me));
        is_missing && raft.is_removed() && raft.leader().is_none()
    }

    fn transfer(&mut self, from: usize, to: NodeId) -> Result<(), TransferError> {
        let Server { raft, driver, .. } = &mut self.servers[from];
        raft.transfer_leadership(&mut driver.cx(), to)
    }

    fn propose(&mut self, at: usize) -> Result<LogId, NotLeader> {
        let Server { raft, driver, .. } = &mut self.servers[at];
        raft.propose(&mut driver.cx(), b"")
    }

    fn leader(&self) -> Option<usize> {
        self.servers.iter().position(|it| it.raft.status().is_leader)
    }

    /// Checks that, without faults, removed servers learn of it and one call transfers leadership.
    pub(super) fn check_removals_and_transfer(&mut self) {
        // The first run may commit a change that boots a server.
        for _ in 0..2 {
            self.run(&(0..self.servers.len()).collect::<Vec<_>>(), 2_500);
        }
        let list = self.committed_list(self.committed.len());
        for (at, Server { raft, driver, .. }) in self.servers.iter().enumerate() {
            let knows_member = self.list_of(at).servers.iter().any(|it| list.get(it.id).is_some());
            let has_list = self.founders.contains(&driver.me) || self.list_of(at).version > 0;
            if list.has_removed(driver.me) && has_list && knows_member {
                assert!(raft.is_removed(), "{} learns of its removal", driver.me);
            }
        }
        let voters: Vec<_> = list.servers.iter().filter(|it| it.is_voter).collect();
        let (leader, next) = (self.leader().unwrap(), self.rng.pick(&voters).unwrap().id);
        self.propose(leader).unwrap();
        self.transfer(leader, next).unwrap();
        self.run(&(0..self.servers.len()).collect::<Vec<_>>(), 150);
        assert_eq!(self.leader(), Some(self.at(next)), "transfer");
    }

    /// Returns the message with which leader 0 sends this snapshot to server 2.
    fn snapshot_message(&mut self, state: &[u8]) -> Message {
        for _ in 0..5 {
            self.propose(0).unwrap();
            self.run(&[0, 1], 100);
        }
        let Server { raft, driver, applied, .. } = &mut self.servers[0];
        raft.snapshot(&mut driver.cx(), *applied, state);
        for _ in 0..100 {
            let Server { raft, driver, .. } = &mut self.servers[0];
            driver.now = driver.now.max(raft.next_wakeup().unwrap());
            raft.on_wakeup(&mut driver.cx());
            self.after_step(0);
            while let Some(next) = self.in_flight.pop_front() {
                if next.1 == id(2) && matches!(next.2, Message::InstallSnapshot(_)) {
                    return next.2;
                }
                self.deliver(next);
            }
        }
        panic!("the leader sends no snapshot");
    }

    /// Passes a snapshot to server 2, and returns the state that it applies.
    fn install(&mut self, message: Message) -> Vec<u8> {
        let Server { raft, driver, .. } = &mut self.servers[2];
        raft.on_message(&mut driver.cx(), id(0), message);
        let Some(Applied::Snapshot { state, .. }) = raft.next_applied(&driver.disk) else {
            panic!("the snapshot isn't installed");
        };
        state.to_vec()
    }
}

#[test]
fn a_cluster_with_the_highest_id_or_a_repeated_one_can_change() {
    for ids in [&[1, 65_535, 2][..], &[65_535, 1, 2], &[1, 2, 65_535], &[5, 9, 9, 7, 5, 9]] {
        let mut cluster = Cluster::with_ids(ids, 0);
        stand(&mut cluster, 0);
        cluster.commit_change(0, &Change::Remove(cluster.servers[2].driver.me), &[0, 1]);
        cluster.restart(1, None);
        assert_eq!(cluster.committed_list(cluster.committed.len()).servers.len(), 2, "{ids:?}");
    }
}

#[test]
fn a_refused_change_names_the_settings_that_it_needs() {
    let mut cluster = Cluster::new(1, 0);
    cluster.config = Config::default();
    cluster.restart(0, None);
    let error = cluster.change(0, &Change::AddLearner { note: "".into() }).unwrap_err();
    assert_eq!(error, ChangeError::Unsupported);
    let text = error.to_string();
    assert!(text.contains("Config::pre_vote") && text.contains("Config::check_quorum"), "{text}");
}

#[test]
fn a_snapshot_above_the_length_limit_is_decoded_also_inside_another_message() {
    let state = vec![7; labgob::LENGTH_LIMIT + 1];
    let mut cluster = with_learner();
    let bytes = labgob::encode(&("group 1", cluster.snapshot_message(&state)));
    let (_, message): (&str, Message) = labgob::decode(&bytes).unwrap();
    assert!(cluster.install(message) == state);
}

#[test]
fn snapshot_in_shows_and_replaces_only_the_state_after_a_change() {
    for is_sent_on in [false, true] {
        let mut cluster = with_learner();
        let mut message = cluster.snapshot_message(b"checkpoint 7");
        let (sent, applied) = (labgob::encode(&message), cluster.servers[0].applied);
        for _ in 0..2 {
            let (_, last, state) = Raft::snapshot_in(&mut message).unwrap();
            assert_eq!((last.index, &state[..]), (applied, &b"checkpoint 7"[..]));
            assert_eq!(labgob::encode(&message), sent);
        }
        *Raft::snapshot_in(&mut message).unwrap().2 = b"the fetched state".into();
        if is_sent_on {
            message = labgob::decode(&labgob::encode(&message)).unwrap();
        }
        assert_eq!(cluster.install(message), b"the fetched state");
        cluster.restart(2, None);
        assert_eq!(cluster.servers[2].raft.members(applied).unwrap().servers.len(), 4);
    }
}

#[test]
fn a_removed_voter_or_learner_learns_of_it_and_remembers_it() {
    for removed in [2, 3] {
        let mut cluster = with_learner();
        cluster.commit_change(0, &Change::Remove(id(removed)), &ALL);
        cluster.run(&ALL, 1_000);
        assert!(cluster.knows_of_its_removal(removed), "server {removed}");
        cluster.restart(removed, None);
        assert!(cluster.knows_of_its_removal(removed), "server {removed}, after a restart");
    }
}

#[test]
fn a_server_that_was_down_learns_of_its_removal_from_a_follower() {
    let mut cluster = Cluster::new(3, 0);
    stand(&mut cluster, 0);
    cluster.commit_change(0, &Change::Remove(id(2)), &[0, 1]);
    cluster.restart(2, None);
    cluster.run(&[1, 2], 1_000);
    assert!(cluster.knows_of_its_removal(2));
}

#[test]
fn a_server_that_has_lost_its_disk_learns_of_its_removal() {
    let (mut cluster, mut disk) = (with_learner(), labrpc::Disk::default());
    cluster.commit_change(0, &Change::Remove(id(2)), &[0, 1]);
    raft::prepare_to_rejoin(&mut disk);
    cluster.restart(2, Some(disk));
    cluster.run(&ALL, 1_000);
    cluster.restart(2, None);
    assert!(cluster.knows_of_its_removal(2));
    let Server { raft, driver, .. } = &mut cluster.servers[2];
    driver.now = raft.next_wakeup().unwrap();
    raft.on_wakeup(&mut driver.cx());
    assert_eq!(driver.sent, []);
}

#[test]
fn a_learner_without_a_configuration_learns_of_its_removal_from_its_leader() {
    let mut cluster = Cluster::new(3, 0);
    stand(&mut cluster, 0);
    cluster.commit_change(0, &Change::AddLearner { note: "".into() }, &[0, 1, 2]);
    let heartbeat = raft::AppendEntries::keep_alive(cluster.servers[0].raft.status().term);
    cluster.deliver((id(0), id(3), Message::AppendEntries(heartbeat)));
    cluster.commit_change(0, &Change::Remove(id(3)), &[0, 1, 2]);
    cluster.run(&ALL, 1_000);
    assert!(cluster.knows_of_its_removal(3));
}

#[test]
fn a_notice_that_no_correct_server_can_have_sent_is_refused() {
    let mut cluster = with_learner();
    let with_server = cluster.list_of(2);
    let outdated = Members::first(&[id(0), id(3)]);
    let Server { raft, driver, .. } = &mut cluster.servers[2];
    let state = driver.disk.state().to_vec();
    for members in [with_server, outdated] {
        let notice = Message::Removed { term: Term::new(1), members };
        raft.on_message(&mut driver.cx(), id(0), notice);
    }
    assert_eq!((raft.is_removed(), raft.status().refused), (false, 2));
    assert_eq!(driver.disk.state(), state);
}

#[test]
fn a_transfer_waits_for_a_follower_that_needs_a_snapshot() {
    let mut cluster = with_learner();
    cluster.snapshot_message(b"");
    cluster.transfer(0, id(2)).unwrap();
    cluster.propose(0).unwrap();
    cluster.run(&ALL, 300);
    let refusal = NotLeader { leader: Some(id(2)) };
    assert_eq!(cluster.leader(), Some(2));
    assert_eq!(cluster.servers[2].raft.status().term, Term::new(2));
    assert_eq!(cluster.transfer(0, id(1)), Err(TransferError::NotLeader(refusal)));
}

#[test]
fn a_transfer_repeats_a_lost_message_also_without_pre_votes() {
    let mut cluster = Cluster::new(3, 0);
    cluster.config = Config::default();
    (0..3).for_each(|at| cluster.restart(at, None));
    stand(&mut cluster, 0);
    cluster.run(&[0, 1, 2], 100);
    cluster.transfer(0, id(1)).unwrap();
    assert_eq!(cluster.servers[0].driver.sent.drain(..).count(), 1);
    cluster.run(&[0, 1, 2], 150);
    assert_eq!(cluster.leader(), Some(1));
}

#[test]
fn a_transfer_to_a_dead_server_stops_no_command_and_ends_by_itself_or_on_request() {
    let mut cluster = with_learner();
    for other in [3, 4] {
        assert_eq!(cluster.transfer(0, id(other)), Err(TransferError::NotVoter(id(other))));
    }
    cluster.transfer(0, id(2)).unwrap();
    for _ in 0..7 {
        cluster.run(&[0, 1], 100);
        cluster.propose(0).unwrap();
    }
    assert_eq!(cluster.servers[0].raft.successor(), Some(id(2)));
    cluster.run(&[0, 1], 200);
    assert_eq!(cluster.servers[0].raft.successor(), None);
    cluster.transfer(0, id(2)).unwrap();
    cluster.transfer(0, id(0)).unwrap();
    assert_eq!(cluster.servers[0].raft.successor(), None);
}

#[test]
fn only_a_server_that_has_applied_its_log_is_ready_to_lead() {
    let mut cluster = with_learner();
    let Server { raft, driver, applied, .. } = &mut cluster.servers[1];
    for (index, replies) in [(applied.next(), 0), (*applied, 1)] {
        raft.on_message(
            &mut driver.cx(),
            id(0),
            Message::CanLead { term: raft.status().term, index },
        );
        assert_eq!(driver.sent.len(), replies);
    }
}

#[test]
fn repeated_transfers_extend_no_pause() {
    let mut cluster = with_learner();
    let mut refusals = 0;
    for round in 0..100 {
        // Each successor dies as soon as it is ready.
        let successor = id(1 + round / 5 % 2);
        cluster.transfer(0, successor).unwrap();
        let Server { raft, driver, .. } = &mut cluster.servers[0];
        raft.on_message(
            &mut driver.cx(),
            successor,
            Message::ReadyToLead { term: raft.status().term },
        );
        driver.sent.clear();
        if cluster.propose(0).is_err() {
            refusals += 1;
            let refusal = ChangeError::NotLeader(NotLeader { leader: Some(successor) });
            assert_eq!(cluster.change(0, &Change::Remove(id(3))), Err(refusal));
        }
        cluster.run(&[0, 2 - round / 5 % 2], 100);
    }
    assert!((1..=20).contains(&refusals), "{refusals} of 100 commands are refused");
}

#[test]
fn a_transfer_lets_the_first_command_of_a_term_pass() {
    let mut cluster = with_learner();
    stand(&mut cluster, 1);
    cluster.run(&ALL, 10);
    cluster.transfer(1, id(2)).unwrap();
    let Server { raft, driver, .. } = &mut cluster.servers[1];
    raft.on_message(&mut driver.cx(), id(2), Message::ReadyToLead { term: raft.status().term });
    driver.sent.clear();
    assert!(cluster.propose(1).is_ok() && cluster.propose(1).is_err());
    cluster.run(&ALL, 200);
    assert_eq!(cluster.leader(), Some(2));
}

#[test]
fn damaged_snapshots_and_notices_cause_no_panic() {
    let mut cluster = with_learner();
    let snapshot = cluster.snapshot_message(b"state");
    let members = cluster.list_of(2).after(&Change::Remove(id(2))).unwrap();
    let notice = Message::Removed { term: cluster.servers[0].raft.status().term, members };
    let mut decoded = 0;
    for bytes in [snapshot.encode(), notice.encode()] {
        for (at, byte) in (0..bytes.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
            assert!(Message::decode(&bytes[..at]).is_err());
            let damaged = [&bytes[..at], &[byte], &bytes[at + 1..]].concat();
            let Ok(mut message) = Message::decode(&damaged) else { continue };
            decoded += 1;
            Raft::snapshot_in(&mut message);
            let Server { raft, driver, .. } = &cluster.servers[2];
            let (mut raft, mut driver) = (raft.clone(), driver.clone());
            raft.on_message(&mut driver.cx(), id(0), message);
            let rebooted = cluster.boot(driver);
            assert_eq!(rebooted.raft.is_removed(), raft.is_removed());
        }
    }
    assert!(decoded > 1_000, "only {decoded} messages were decoded");
    // A snapshot that claims the largest length.
    let claim = [&[4, 1, 1, 1][..], &labgob::encode(&u64::MAX)].concat();
    assert!(Message::decode(&claim).is_err() && labgob::decode::<Message>(&claim).is_err());
}
