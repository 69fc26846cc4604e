//! A loop around `raft` 0.8.0, which is its only dependency. It has written `removed-0.8.0.txt` and
//! `messages-0.8.0.txt` in `data`.

use raft::labrpc::{Context, Disk, Instant, NodeId, Notes, Persister, Rng};
use raft::{Applied, Change, Config, Consensus, Index, LogId, Message, Raft, Term};
use raft::{PersisterError, RequestVote, TransferError};
use std::time::Duration;

const PEERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

struct Server {
    raft: Raft,
    me: NodeId,
    now: Instant,
    rng: Rng,
    disk: Disk,
    outbox: Vec<(NodeId, Message)>,
    applied: Index,
}

impl Server {
    fn boot(me: NodeId, mut disk: Disk) -> Self {
        let (now, mut rng, mut outbox) = (Instant::ZERO, Rng::new(me.index() as u64), Vec::new());
        let notes = &mut Notes::off();
        let cx = &mut Context::new(me, now, &mut rng, &mut disk, &mut outbox, notes);
        let config = Config { pre_vote: true, check_quorum: true, ..Config::default() };
        let raft = Raft::boot(cx, &PEERS, config);
        Self { raft, me, now, rng, disk, outbox, applied: Index::BEFORE_FIRST }
    }

    fn call<T>(&mut self, call: impl FnOnce(&mut Raft, &mut Context<'_, Message>) -> T) -> T {
        let Self { raft, me, now, rng, disk, outbox, .. } = self;
        call(raft, &mut Context::new(*me, *now, rng, disk, outbox, &mut Notes::off()))
    }

    fn tick(&mut self) {
        self.now = self.now + Duration::from_millis(10);
        self.call(|raft, cx| {
            if raft.next_wakeup().is_some_and(|at| at <= cx.now) {
                raft.on_wakeup(cx);
            }
            let status = raft.status();
            if status.is_leader && status.last.term < status.term {
                raft.propose(cx, &raft::labgob::encode(&"no-op")).unwrap();
            }
        });
        while let Some(Applied::Command { id, .. }) = self.raft.next_applied(&self.disk) {
            self.applied = id.index;
        }
    }
}

fn wait<T>(servers: &mut [Server], mut check: impl FnMut(&mut [Server]) -> Option<T>) -> T {
    for _ in 0..1_000 {
        if let Some(value) = check(servers) {
            return value;
        }
        for from in PEERS {
            servers[from.index()].tick();
            for (to, message) in std::mem::take(&mut servers[from.index()].outbox) {
                let message = Message::decode(&message.encode()).unwrap();
                servers[to.index()].call(|raft, cx| raft.on_message(cx, from, message));
            }
        }
    }
    panic!("no result within ten simulated seconds");
}

/// Returns the disk of server 0, which has led before its removal.
pub fn a_leader_is_removed() -> Disk {
    let [old, new, _] = PEERS;
    let servers = &mut PEERS.map(|me| Server::boot(me, Disk::default()));
    let transfer = |server: &mut Server, to| server.call(|it, cx| it.transfer_leadership(cx, to));
    assert!(matches!(transfer(&mut servers[0], new), Err(TransferError::NotLeader(_))));
    servers[0].call(|raft, cx| raft.stand(cx));
    wait(servers, |all| (all[0].applied.get() > 0).then_some(()));

    let error = transfer(&mut servers[0], NodeId::new(9)).unwrap_err();
    assert_eq!(error, TransferError::NotVoter(NodeId::new(9)));
    let _: Box<dyn std::error::Error> = error.into();
    transfer(&mut servers[0], new).unwrap();
    assert_eq!(servers[0].raft.successor(), Some(new));
    wait(servers, |all| all[1].raft.status().is_leader.then_some(()));

    let remove = Change::Remove(old);
    wait(servers, |all| all[1].call(|raft, cx| raft.change(cx, 0, &remove, b"")).ok());
    wait(servers, |all| all[0].raft.is_removed().then_some(()));
    assert!(!servers[1].raft.is_removed());
    servers[0].disk.clone()
}

fn from_hex(text: &str) -> Vec<u8> {
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap())
        .collect()
}

/// The first line of the file is the state, and the others are the records from 1 on.
pub fn saved_disk() -> Disk {
    let mut lines = include_str!("../data/removed-0.8.0.txt").lines().map(from_hex);
    let mut disk = Disk::default();
    disk.save_state(&lines.next().unwrap());
    for (index, record) in (1..).zip(lines) {
        disk.append(index, &record);
    }
    disk
}

pub fn a_removed_server_stays_removed(disk: Disk) {
    let mut server = Server::boot(PEERS[0], disk);
    assert!(server.raft.is_removed());
    let members = server.raft.members(server.raft.status().last.index).unwrap();
    assert_eq!(members.servers.iter().map(|it| it.id).collect::<Vec<_>>(), PEERS[1..]);

    let request = RequestVote { term: Term::new(9), last: LogId::new(8, 300) };
    server.call(|raft, cx| raft.on_message(cx, PEERS[1], Message::RequestVote(request)));
    for _ in 0..300 {
        server.tick();
    }
    assert_eq!((server.raft.status().term, server.outbox), (Term::new(2), Vec::new()));
}

/// Each line of the file has the bytes of a message, and its kind.
pub fn messages_keep_their_bytes() {
    for line in include_str!("../data/messages-0.8.0.txt").lines() {
        let (bytes, kind) = line.split_once(' ').unwrap();
        let (bytes, message) = (from_hex(bytes), message(kind));
        assert_eq!(message.encode(), bytes, "{kind}");
        assert_eq!(Message::decode(&bytes), Ok(message), "{kind}");
        let _: raft::labgob::Error = Message::decode(&bytes[..bytes.len() - 1]).unwrap_err();
    }
}

fn message(kind: &str) -> Message {
    use raft::{AppendOutcome::*, *};
    let (term, last, index) = (Term::new(3), LogId::new(2, 600), Index::new(599));
    let mut entries = Entries::default();
    entries.push(term, b"x = 1");
    match kind {
        "vote?" => Message::RequestVote(RequestVote { term, last }),
        "vote" => Message::RequestVoteReply(RequestVoteReply { term, granted: true }),
        "pre-vote?" => Message::PreVote(PreVote { term, last }),
        "pre-vote" => Message::PreVoteReply(PreVoteReply { term, granted: false }),
        "append" => Message::AppendEntries(AppendEntries {
            term,
            prev: last,
            entries,
            commit: index,
            round: 7,
        }),
        "matched" => Message::AppendEntriesReply(AppendEntriesReply {
            term,
            prev: index,
            outcome: Matched(index),
            round: 7,
        }),
        "install" => Message::InstallSnapshot(InstallSnapshot { term, last, state: b"x".into() }),
        "installed" => {
            Message::InstallSnapshotReply(InstallSnapshotReply { term, matched: Some(index) })
        }
        "rejoin?" => Message::Rejoin(Rejoin { number: 5 }),
        "rejoin" => Message::RejoinReply(RejoinReply { term, number: 5 }),
        _ => panic!("{kind}"),
    }
}

pub fn a_forgetful_disk_is_found() {
    let result = raft::check_persister(Disk::default(), |_| {}, |_| Disk::default());
    let error: PersisterError = result.unwrap_err();
    let _: Box<dyn std::error::Error> = error.into();
}
