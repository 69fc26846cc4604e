//! Drives Raft with a loop of one's own: three threads, channels between them, and a journal on disk for each.
//!
//! `cargo run -p raft --example own_loop`. The package `replicated` has such a loop with sockets, snapshots and retries.

#![expect(clippy::disallowed_types, reason = "the loop reads the clock and draws the seed")]

use raft::labrpc::{Context, Instant, NodeId, Notes, Rng};
use raft::{Applied, Config, Consensus, Message, Raft};
use runtime::{Journal, JournalOptions};
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

const SERVERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

enum Input {
    Message(NodeId, Message),
    Command(&'static str),
    Stop,
}

/// Runs one server, and reports each command that it applies.
fn serve(
    me: NodeId,
    folder: &Path,
    inbox: &Receiver<Input>,
    peers: &[Sender<Input>],
    applied: &Sender<String>,
) {
    let mut disk = Journal::open(folder, JournalOptions { segment_bytes: 1 << 20 })
        .expect("the folder is usable");
    // Each server needs its own seed. Otherwise all stand for election at the same time, again and again.
    let mut rng = Rng::new(RandomState::new().hash_one(me));
    let (began, mut outbox, mut notes) = (std::time::Instant::now(), Vec::new(), Notes::off());
    let now = || Instant::ZERO + began.elapsed();
    let config = Config { pre_vote: true, check_quorum: true, batching: true, ..Config::default() };
    let cx = &mut Context::new(me, now(), &mut rng, &mut disk, &mut outbox, &mut notes);
    let mut raft = Raft::boot(cx, &SERVERS, config);
    loop {
        let wait = raft.next_wakeup().map_or(Duration::MAX, |at| at.since(now()));
        let first = inbox.recv_timeout(wait);
        let cx = &mut Context::new(me, now(), &mut rng, &mut disk, &mut outbox, &mut notes);

        // 1. Handle what has arrived, and then the timer. All of that shares one sync.
        for input in first.into_iter().chain(inbox.try_iter().take(1_000)) {
            match input {
                Input::Message(from, message) => raft.on_message(cx, from, message),
                // A follower refuses it, and names the leader.
                Input::Command(command) => _ = raft.propose(cx, command.as_bytes()),
                Input::Stop => return,
            }
        }
        if raft.next_wakeup().is_some_and(|at| at <= cx.now) {
            raft.on_wakeup(cx);
        }

        // 2. A new leader commits earlier entries only together with one of its own term (section 5.4.2).
        let status = raft.status();
        if status.is_leader && status.last.term < status.term {
            raft.propose(cx, b"").expect("it leads");
        }

        // 3. Votes and acknowledgements are promises, so they leave after the sync. If that fails, the server must end.
        disk.sync().expect("the disk works");
        for (to, message) in outbox.drain(..) {
            // Raft repeats what is lost.
            let _ = peers[to.index()].send(Input::Message(me, message));
        }

        // 4. Apply what is committed. A real service calls `snapshot` now and then, to shorten the log.
        while let Some(entry) = raft.next_applied(&disk) {
            match entry {
                Applied::Command { command: b"", .. } => {}
                Applied::Command { command, .. } => {
                    _ = applied.send(String::from_utf8_lossy(command).into());
                }
                Applied::Snapshot { .. } => unreachable!("no server takes one"),
            }
        }
    }
}

/// Runs the servers until one applies a command, and returns that.
fn run(folder: &Path, command: Option<&'static str>) -> String {
    let (peers, inboxes): (Vec<_>, Vec<_>) = SERVERS.iter().map(|_| channel()).unzip();
    let (applied, reports) = channel();
    let tell_all =
        |input: &dyn Fn() -> Input| peers.iter().for_each(|it| it.send(input()).expect("it runs"));
    std::thread::scope(|scope| {
        for (me, inbox) in SERVERS.into_iter().zip(inboxes) {
            let (peers, applied) = (&peers, &applied);
            scope.spawn(move || serve(me, &folder.join(me.to_string()), &inbox, peers, applied));
        }
        loop {
            if let Ok(command) = reports.recv_timeout(Duration::from_millis(200)) {
                tell_all(&|| Input::Stop);
                return command;
            }
            // A repeated command can be in the log twice. `kvraft::rsm` shows how to apply it once.
            if let Some(command) = command {
                tell_all(&|| Input::Command(command));
            }
        }
    })
}

#[cfg_attr(test, test)]
fn main() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    assert_eq!(run(folder.path(), Some("x = 1")), "x = 1");
    assert_eq!(run(folder.path(), None), "x = 1");
    println!("x = 1 is committed, and applied again after a restart of all servers");
}
