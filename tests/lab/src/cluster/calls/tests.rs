//! Clients that retry for a long time, in simulated time, with clerks that need no servers.

use super::*;
use crate::cluster::solution::{Clerk, Solution};
use crate::{KvClerk, LabServer, MasterClerk};
use labrpc::{Context, Disk, Notes, Process, Rng};
use tempfile::NamedTempFile;

const CLIENTS: usize = 50;
const TICK: Duration = Duration::from_millis(500);
const RECOVERY: Instant = Instant::from_nanos(600_000_000_000);

/// Replies with the key, or with a configuration. Before the recovery, only the key `up` works.
#[derive(Default)]
struct Fake {
    key: String,
    is_done: bool,
    /// Whether the master works before the recovery, but has no groups.
    starts_empty: bool,
    config: Option<shardmaster::Reply>,
}

impl Process for Fake {
    type Message = ();

    fn on_message(&mut self, _: &mut Context<'_, ()>, _: NodeId, (): ()) {}

    fn on_wakeup(&mut self, cx: &mut Context<'_, ()>) {
        let has_recovered = cx.now >= RECOVERY;
        self.is_done = has_recovered || self.key == "up" || self.starts_empty;
        assert!(!self.is_done || self.key != "refused", "a refused write has happened");
        let mut config = Config::first(SHARDS);
        if has_recovered {
            config.groups.insert(GROUPS[0], Vec::new());
        }
        self.config = Some(shardmaster::Reply::Config(config));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        (!self.is_done).then_some(RECOVERY)
    }
}

impl LabServer for Fake {
    fn is_leader(&self) -> bool {
        false
    }
}

impl KvClerk for Fake {
    fn start(&mut self, cx: &mut Context<'_, ()>, op: kv::Op) {
        assert!(self.is_done || self.key.is_empty(), "the clerk is busy");
        self.key = op.key().into();
        self.on_wakeup(cx);
    }

    fn reply(&self) -> Option<&str> {
        self.is_done.then_some(&self.key)
    }
}

impl MasterClerk for Fake {
    fn start(&mut self, cx: &mut Context<'_, ()>, _: shardmaster::Op) {
        self.on_wakeup(cx);
    }

    fn reply(&self) -> Option<&shardmaster::Reply> {
        if self.is_done { self.config.as_ref() } else { None }
    }
}

struct Server<'a> {
    pool: Pool,
    host: Host<()>,
    cx: Cx<'a, ()>,
}

impl Server<'_> {
    /// Lets all clients send a command, and disconnect after at most this many ticks.
    fn ask(&mut self, op: &kv::Op, ticks: usize) -> Vec<String> {
        let Self { pool, host, cx } = self;
        let start = |_| Call::operation(pool, host, cx, Op::Store(op.clone())).unwrap();
        let mut calls: Vec<Call> = (0..CLIENTS).map(start).collect();
        let mut replies = Vec::new();
        for _ in 0..ticks {
            cx.now = cx.now + TICK;
            host.on_wakeup(cx);
            for mut call in std::mem::take(&mut calls) {
                if let Some(reply) = call.poll(pool, host, cx) {
                    replies.push(String::from_utf8(reply).unwrap());
                    call.end(pool, host);
                } else {
                    assert!(call.next_wakeup() > cx.now, "the server would spin");
                    calls.push(call);
                }
            }
        }
        for call in calls {
            call.end(pool, host);
        }
        replies
    }

    /// Repeats a put until shortly before the recovery. Returns the last replies.
    fn retry(&mut self, key: &str, ticks: usize) -> String {
        let mut replies = Vec::new();
        while self.cx.now + 3 * TIMEOUT < RECOVERY {
            replies = self.ask(&kv::Op::Put { key: key.into(), value: String::new() }, ticks);
        }
        replies.concat()
    }

    fn check_get(&mut self, key: &str) {
        let expected = format!("${}\r\n{key}\r\n", key.len());
        assert_eq!(self.ask(&kv::Op::Get { key: key.into() }, 4), vec![expected; CLIENTS]);
    }
}

/// Checks that an outage uses few IDs, and that all clients are served after it.
fn check_outage<const STARTS_EMPTY: bool>(layout: Layout, outage: fn(&mut Server<'_>)) {
    let solution = Solution {
        layout,
        server: |_, _| Box::new(Fake::default()),
        clerk: |_, service, _| match service {
            Service::Store => Clerk::Store(Box::new(Fake::default())),
            Service::Master => {
                Clerk::Master(Box::new(Fake { starts_empty: STARTS_EMPTY, ..Fake::default() }))
            }
        },
    };
    let (mut rng, mut disk) = (Rng::new(0), Disk::default());
    let (mut outbox, mut notes) = (Vec::new(), Notes::off());
    let mut cx =
        Context::new(NodeId::new(0), Instant::ZERO, &mut rng, &mut disk, &mut outbox, &mut notes);
    let host = Host::boot(&mut cx, solution, &kvraft::rsm::Config::default());
    let file = NamedTempFile::new().unwrap();
    let pool = Pool::new(ClerkIds::open(file.path(), layout, 0).unwrap());
    let mut server = Server { pool, host, cx };
    outage(&mut server);
    server.cx.now = RECOVERY;
    server.check_get("down");
    let used = file.as_file().metadata().unwrap().len();
    assert!(used <= 3 * CLIENTS as u64, "{used} IDs are used");
}

#[test]
fn timeouts_use_few_ids_and_other_shards_stay_available() {
    check_outage::<false>(Layout::Sharded, |server| {
        let replies = server.retry("down", 10);
        assert!(replies.starts_with("-TIMEOUT no reply in 5 s. The command wasn't sent"));
        server.check_get("up");
    });
}

#[test]
fn clients_that_disconnect_use_few_ids() {
    check_outage::<false>(Layout::Single, |server| assert_eq!(server.retry("down", 9), ""));
}

#[test]
fn a_store_without_groups_uses_few_ids_and_drops_refused_writes() {
    check_outage::<true>(Layout::Sharded, |server| {
        let replies = server.retry("refused", 2);
        assert!(replies.starts_with("-CLUSTERDOWN configuration 0 has no groups. Add"));
    });
}
