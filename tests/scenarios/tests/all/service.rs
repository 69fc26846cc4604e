//! Services with known bugs, which the tester must find, and correct ones.

use harness::service::test_service;
use kvraft::rsm::{Outcome, Service, Sessions};
use labrpc::Rng;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Bug {
    /// An addition that is requested twice is done twice.
    NoSessions,
    /// The same, although it seems to have sessions.
    ForgetsSessions,
    /// The state depends on the number of additions since the server's start.
    UnsavedState,
    /// Equal states are saved as different bytes.
    HashMap,
    Panic,
    EndlessLoop,
}

#[expect(clippy::disallowed_types, reason = "a bug to find")]
type HashSet = std::collections::HashSet<u64>;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Counter {
    bug: Bug,
    count: u64,
    #[serde(skip)]
    since_start: u64,
    tens: u64,
    counts: HashSet,
    #[serde(skip)]
    forgotten: Sessions<u64>,
    sessions: Sessions<u64>,
}

/// Adds one.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Add;

impl Service for Counter {
    type Op = Add;
    type Reply = u64;

    fn apply(&mut self, _: &Add) -> Outcome<u64> {
        self.count += 1;
        self.since_start += 1;
        if self.bug == Bug::UnsavedState && self.since_start.is_multiple_of(10) {
            self.tens += 1;
        }
        if self.bug == Bug::HashMap {
            self.counts.insert(self.count);
        }
        assert!(self.bug != Bug::Panic || self.count < 50, "the counter is full");
        if self.bug == Bug::EndlessLoop && self.count == 50 {
            loop {
                std::thread::park();
            }
        }
        Outcome::Done(self.count)
    }

    fn sessions(&mut self, _: &Add) -> Option<&mut Sessions<u64>> {
        if self.bug == Bug::ForgetsSessions {
            self.forgotten = Sessions::default();
            return Some(&mut self.forgotten);
        }
        (self.bug != Bug::NoSessions).then_some(&mut self.sessions)
    }

    fn is_read(_: &Add) -> bool {
        false
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        labgob::decode(state).map(|loaded| *self = loaded)
    }
}

/// Refuses to take from an empty queue. This is not final, since a retry may succeed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Queue {
    items: VecDeque<u64>,
    sessions: Sessions<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum QueueOp {
    Push(u64),
    Take,
    Length,
}

impl Service for Queue {
    type Op = QueueOp;
    type Reply = u64;

    fn apply(&mut self, op: &QueueOp) -> Outcome<u64> {
        match op {
            QueueOp::Push(item) => self.items.push_back(*item),
            QueueOp::Take => {
                return self.items.pop_front().map_or(Outcome::Refused(0), Outcome::Done);
            }
            QueueOp::Length => {}
        }
        Outcome::Done(self.items.len() as u64)
    }

    fn sessions(&mut self, _: &QueueOp) -> Option<&mut Sessions<u64>> {
        Some(&mut self.sessions)
    }

    fn is_read(op: &QueueOp) -> bool {
        matches!(op, QueueOp::Length)
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        labgob::decode(state).map(|loaded| *self = loaded)
    }
}

#[test]
fn a_service_may_refuse_many_operations() {
    let totals = test_service(Queue::default(), 0..50, |rng| match rng.below(5) {
        0 | 1 => QueueOp::Push(rng.below(1 << 32)),
        _ => QueueOp::Take,
    });
    assert!(totals.refused > totals.writes / 10 && totals.reads == 0, "{totals:?}");
}

#[test]
fn refusals_are_no_progress() {
    let message = failure(Queue::default(), |_| QueueOp::Take);
    let expected = "after the faults, only 0 operations were done";
    assert!(message.contains(expected), "{message}");
}

#[test]
#[should_panic(expected = "no write was done")]
fn reads_alone_test_nothing() {
    test_service(Queue::default(), 0..2, |_| QueueOp::Length);
}

fn counter(bug: Bug) -> Counter {
    let (counts, sessions) = (HashSet::default(), Sessions::default());
    Counter {
        bug,
        count: 0,
        since_start: 0,
        tens: 0,
        counts,
        forgotten: Sessions::default(),
        sessions,
    }
}

/// Tests a service that fails, deletes the page, and returns the message.
fn failure<S: Service<Reply: PartialEq> + Sync + 'static>(
    service: S,
    op: impl Fn(&mut Rng) -> S::Op + Clone + Sync + 'static,
) -> String {
    let test = || test_service(service, 0..100, op);
    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(test)).unwrap_err();
    let message = panic.downcast_ref::<String>().expect("a failure has a message").clone();
    let page = message.split("open ").last().unwrap().split_once(" in a browser");
    let (page, _) = page.unwrap_or_else(|| panic!("no page: {message}"));
    assert!(fs::read_to_string(page).unwrap().contains("<title>"));
    fs::remove_file(page).unwrap();
    message
}

#[test]
fn a_failure_names_its_reason_and_a_page() {
    let expected = [
        (Bug::NoSessions, "Add was done without a session"),
        (Bug::ForgetsSessions, "not linearizable"),
        (Bug::UnsavedState, "have applied the same"),
        (Bug::HashMap, "use a `BTreeMap`"),
        (Bug::Panic, "the counter is full"),
    ];
    for (bug, expected) in expected {
        let message = failure(counter(bug), move |_| Add);
        assert!(message.contains(expected), "{message}");
        let shows_states = message.matches(": Counter { bug: UnsavedState").count() == 2;
        assert_eq!(shows_states, bug == Bug::UnsavedState, "{message}");
    }

    // The caller's function can panic as well.
    let message = failure(counter(Bug::Panic), |rng| {
        assert!(!rng.chance(1, 5), "no such operation");
        Add
    });
    assert!(message.contains("no such operation"), "{message}");
}

#[test]
fn an_endless_loop_is_reported_while_it_runs() {
    const IS_CHILD: &str = "TEST_OF_AN_ENDLESS_LOOP";
    if std::env::var_os(IS_CHILD).is_some() {
        test_service(counter(Bug::EndlessLoop), 7..8, |_| Add);
    }
    let mut test = Command::new(std::env::current_exe().expect("this program has a path"));
    test.args(["--exact", "service::an_endless_loop_is_reported_while_it_runs"]);
    test.env(IS_CHILD, "1").stdout(Stdio::null()).stderr(Stdio::piped());
    let mut test = test.spawn().expect("it starts");
    let mut line = String::new();
    BufReader::new(test.stderr.take().expect("a pipe")).read_line(&mut line).expect("a line");
    test.kill().expect("it still runs");
    test.wait().expect("it has ended");
    assert!(line.contains("hasn't returned for 10 s, in the run \"seed "), "{line}");
}
