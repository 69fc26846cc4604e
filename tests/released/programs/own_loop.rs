//! Reads `removed-0.8.0.txt` and `messages-*.txt` in `data`.

use raft::labrpc::{Disk, ManualDriver, NodeId, Persister};
use raft::{Config, Consensus, Message, Raft, RequestVote, Term};
use raft::{Index, LogId};

const PEERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

fn from_hex(text: &str) -> Vec<u8> {
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap())
        .collect()
}

/// The first line of the file is the state, and the others are the records from 1 on.
fn saved_disk() -> Disk {
    let mut lines = include_str!("../data/removed-0.8.0.txt").lines().map(from_hex);
    let mut disk = Disk::default();
    disk.save_state(&lines.next().unwrap());
    for (index, record) in (1..).zip(lines) {
        disk.append(index, &record);
    }
    disk
}

pub fn a_removed_server_stays_removed() {
    let mut driver = ManualDriver::new(PEERS[0]);
    driver.disk = saved_disk();
    let config = Config { pre_vote: true, check_quorum: true, ..Config::default() };
    let mut raft = Raft::boot(&mut driver.cx(), &PEERS, config);
    assert!(raft.is_removed());
    let members = raft.members(raft.status().last.index).unwrap();
    assert_eq!(members.servers.iter().map(|it| it.id).collect::<Vec<_>>(), PEERS[1..]);

    let request = RequestVote { term: Term::new(9), last: LogId::new(8, 300) };
    raft.on_message(&mut driver.cx(), PEERS[1], Message::RequestVote(request));
    for _ in 0..10 {
        driver.now = raft.next_wakeup().unwrap();
        raft.on_wakeup(&mut driver.cx());
    }
    assert_eq!((raft.status().term, driver.sent), (Term::new(2), Vec::new()));
}

/// Each line of the files has the bytes of a message, and its kind.
pub fn messages_keep_their_bytes() {
    let old = include_str!("../data/messages-0.8.0.txt").lines();
    for line in old.chain(include_str!("../data/messages-0.9.0.txt").lines()) {
        let (bytes, kind) = line.split_once(' ').unwrap();
        let (bytes, message) = (from_hex(bytes), message(kind));
        assert_eq!(message.encode(), bytes, "{kind}");
        assert_eq!(Message::decode(&bytes), Ok(message), "{kind}");
        let _: raft::labgob::Error = Message::decode(&bytes[..bytes.len() - 1]).unwrap_err();
    }
}

fn message(kind: &str) -> Message {
    use raft::{AppendOutcome::*, beyond::*, *};
    let (term, last, index) = (Term::new(3), LogId::new(2, 600), Index::new(599));
    let mut entries = Entries::default();
    entries.push(term, b"x = 1");
    let members = Members::first(&PEERS).after(&Change::AddLearner { note: b"d:1".into() });
    let members = members.unwrap();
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
        "install" => Message::InstallSnapshot(InstallSnapshot { term, last, state: b"x".into(), members: None }),
        "installed" => {
            Message::InstallSnapshotReply(InstallSnapshotReply { term, matched: Some(index) })
        }
        "rejoin?" => Message::Rejoin(Rejoin { number: 5 }),
        "rejoin" => Message::RejoinReply(RejoinReply { term, number: 5 }),
        "lead?" => Message::CanLead { term, index },
        "lead" => Message::ReadyToLead { term },
        "timeout" => Message::TimeoutNow { term },
        "removed" => Message::Removed { term, members },
        "install-members" => {
            let (state, members) = (b"x".into(), Some(members));
            Message::InstallSnapshot(InstallSnapshot { term, last, state, members })
        }
        _ => panic!("{kind}"),
    }
}
