//! Plants a wrong answer just outside the condition of each excuse of the oracle.

use crate::{CaseBuilder, case};
use redis::{Case, Excuse, run};
use serde_json::{Value, json};

const UNKNOWN: &str = "-UNKNOWN outcome: no majority";
const FORGOTTEN: &str = "-UNKNOWN outcome: the servers remember only recent writes";
const CROWDED: &str = "-OOM command not allowed: the clients";
const FULL_DISK: &str = "-OOM command not allowed: the disks";
const FULL_STORE: &str = "-OOM command not allowed: the store has reached --max-data";
const PARTLY: &str = "-OOM command not allowed: the disks. The keys of other groups are deleted";
const SPLIT: &str = "-ERR unknown command: SELECT another database";

/// This write changes nothing, so no later read contradicts its refusal.
const IDLE_SET: &str = "SET a 1 XX";
const ONCE: &str = "SESSION|ONCE $session 1 SET a 1";
const POP: &str = "RPUSH {a}q job|BLPOP {a}q 1";
const WAIT: &str = "BLPOP {a}q 0.01";

/// A case with a bug that the oracle must find, and the small change that excuses it.
struct Row {
    outside: CaseBuilder,
    inside: CaseBuilder,
}

fn quiet() -> CaseBuilder {
    case(&[]).with("servers", 1.into()).with("fault_phase_ms", 400.into())
}

fn sends(commands: &str) -> CaseBuilder {
    quiet().at(0, 0, commands)
}

/// Lets the last of some commands get a wrong reply.
fn replies(commands: &str, reply: &str) -> CaseBuilder {
    let name = commands.rsplit(['|', ';']).next().unwrap().split(' ').next();
    sends(commands).plant(json!({"reply": [name, reply]}))
}

fn clerk_says(error: &str) -> CaseBuilder {
    clerk().plant(json!({"clerk_error": error}))
}

fn clerk_gets(reply: &str) -> CaseBuilder {
    clerk().plant(json!({"clerk_reply": reply}))
}

fn clerk() -> CaseBuilder {
    quiet().with("has_types", false.into()).with("clerk_timeouts_ms", json!([2_000]))
}

impl CaseBuilder {
    fn plant(self, bug: Value) -> Self {
        self.with("planted", bug)
    }

    fn limit(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.0["limits"][name] = value.into();
        self
    }

    fn quota(self, bytes: usize, evicts: &str) -> Self {
        self.limit("quota", json!({"database": 0, "bytes": vec![bytes; 3], "evicts": evicts}))
    }

    fn at_unlimited_server(mut self) -> Self {
        self.0["limits"]["quota"]["bytes"][1] = Value::Null;
        self.0["clients"][0][0]["server"] = 1.into();
        self
    }

    fn faulty(self) -> Self {
        self.with("faults", json!(["350ms pause n0"]))
    }

    fn repeating(self) -> Self {
        self.split().with("clerks", json!({"repeated_between_groups": 1}))
    }

    fn split(self) -> Self {
        self.with("groups", 2.into()).with("joined", 2.into())
    }

    fn whole(self) -> Self {
        self.split().with("layout", "whole".into())
    }

    fn moving(self) -> Self {
        self.whole().with("changes", json!([[100, {"move_database": {"database": 0, "to": 1}}]]))
    }

    /// Lets the client send other commands, or at another time.
    fn instead(self, at_ms: u64, commands: &str) -> Self {
        self.with("clients", json!([])).at(at_ms, 0, commands)
    }

    fn unless(self, change: impl FnOnce(Self) -> Self) -> Row {
        Row { inside: change(self.clone()), outside: self }
    }

    /// The excused answer is a real one here.
    fn unless_real(self, change: impl FnOnce(Self) -> Self) -> Row {
        self.unless(|it| change(it.plant(Value::Null)))
    }
}

#[expect(clippy::too_many_lines, reason = "the compiler demands a row for each excuse")]
fn row(excuse: Excuse) -> Row {
    let closes = |commands, at: &str| sends(commands).plant(json!({"close": at}));
    match excuse {
        Excuse::Fault => replies(IDLE_SET, UNKNOWN).moving().unless(CaseBuilder::faulty),
        Excuse::LoneServer => {
            replies(IDLE_SET, UNKNOWN).limit("script_ms", 300).unless(CaseBuilder::whole)
        }
        Excuse::ForgottenRound => {
            replies(IDLE_SET, UNKNOWN).limit("sessions", 4).unless(CaseBuilder::split)
        }
        Excuse::ForgottenSession => {
            replies(ONCE, FORGOTTEN).faulty().unless(|it| it.limit("sessions", 4))
        }
        Excuse::ForgottenReply => {
            replies(IDLE_SET, FORGOTTEN).limit("reply_bytes", 400).unless(CaseBuilder::faulty)
        }
        Excuse::OldSession => replies(ONCE, FORGOTTEN)
            .moving()
            .instead(2_500, ONCE)
            .unless(|it| it.instead(500, ONCE)),
        Excuse::LongInput => replies("SET a v^32000 XX", CROWDED)
            .limit("max_input", 50_000)
            .unless(|it| it.instead(0, "SET a v^33000 XX")),
        Excuse::FullDisk => {
            replies(IDLE_SET, FULL_DISK).unless(|it| it.limit("disk_bytes", [24_000; 3]))
        }
        Excuse::SlowSnapshot => {
            replies("SET a v^32000 XX", FULL_DISK).unless(|it| it.instead(0, "SET a v^33000 XX"))
        }
        Excuse::LongEntry => {
            replies("LPOP q", FULL_DISK).faulty().unless(|it| it.limit("piece_bytes", 64))
        }
        Excuse::FullStore => replies("APPEND b v^35|SET a 1 XX", FULL_STORE)
            .limit("max_data", 101)
            .unless(|it| it.limit("max_data", 100)),
        Excuse::OverLimit => sends("SET a v^36")
            .quota(100, "nothing")
            .plant(json!({"command": ["SET", "SET a v^35"]}))
            .unless_real(|it| it),
        Excuse::MaybeOverLimit => replies(IDLE_SET, FULL_STORE)
            .faulty()
            .quota(530, "nothing")
            .unless(|it| it.quota(520, "nothing")),
        Excuse::RefusedTogether => replies("APPEND b v^200;SET a 1 XX", FULL_STORE)
            .with("servers", 3.into())
            .quota(100, "nothing")
            .unless(CaseBuilder::at_unlimited_server),
        Excuse::PartlyDeleted => replies("UNLINK a b", PARTLY)
            .faulty()
            .limit("piece_bytes", 64)
            .unless(CaseBuilder::split),
        Excuse::LongTransaction => {
            replies("MULTI;ECHO v^8000000", "-ERR the transaction has more than")
                .unless(|it| it.instead(0, "MULTI;ECHO v^8400000"))
        }
        Excuse::GreedyScript => replies("EVAL $peek 1 q", "-ERR nothing was done:")
            .unless(|it| it.instead(0, "EVAL $greedy 2 q c size")),
        Excuse::JustJoined => replies(IDLE_SET, "-ERR the store has just got groups")
            .split()
            .unless(CaseBuilder::faulty),
        Excuse::CrossSlot => replies("MULTI;GET {a}0;GET {a}1;EXEC", "-CROSSSLOT")
            .split()
            .unless(|it| it.instead(0, "MULTI;GET {a}0;GET {b}1;EXEC")),
        Excuse::SplitDatabase => {
            replies("LPOP q", SPLIT).whole().unless(|it| it.with("layout", "split".into()))
        }
        Excuse::WatchMoved => {
            replies("WATCH x|MULTI;EXEC", "*-1").whole().unless(CaseBuilder::moving)
        }
        Excuse::WatchConsumed => {
            replies("XREADGROUP GROUP g c STREAMS y >|WATCH x|MULTI;EXEC", "*-1")
                .unless(|it| it.at(0, 0, "XREADGROUP GROUP g c STREAMS x >"))
        }
        Excuse::HalfClosed => closes(WAIT, "BLPOP")
            .unless(|it| it.with("clients", json!([])).ending(0, 0, WAIT, &json!("half_close"))),
        Excuse::Lagging => closes(WAIT, "BLPOP").moving().unless(CaseBuilder::faulty),
        Excuse::SlowMessages => {
            closes("HELLO 3;SUBSCRIBE c|PING", "PING").moving().unless(|it| it.limit("piece_ms", 1))
        }
        Excuse::LostConnection => sends("RPUSH {a}q job")
            .ending(100, 0, "BLPOP {a}q 1", &json!("half_close"))
            .plant(json!({"break": "BLPOP"}))
            .unless(CaseBuilder::faulty),
        Excuse::LostServer => replies(POP, UNKNOWN)
            .with("servers", 3.into())
            .with("faults", json!(["300ms crash n1"]))
            .unless(|it| it.with("faults", json!(["300ms crash n0"]))),
        Excuse::LostReply => {
            replies(POP, UNKNOWN).faulty().unless(|it| it.limit("reply_bytes", 400))
        }
        Excuse::LostInSplit => {
            replies(POP, UNKNOWN).faulty().unless(|it| it.with("groups", 2.into()))
        }
        Excuse::LateExpiry => sends("SET a 1 PX 400")
            .at(300, 0, "GET a")
            .plant(json!({"command": ["SET", "SET a 1 PX 60"]}))
            .unless(CaseBuilder::faulty),
        Excuse::AnyVictim => sends("SET a 1|SET b 1|GET a|SET c 1")
            .quota(140, "all_keys")
            .plant(json!({"command": ["GET", "GET b"]}))
            .unless(CaseBuilder::faulty),
        Excuse::Neighbours => sends("SET a v^35;DEL a")
            .with("servers", 3.into())
            .quota(100, "nothing")
            .plant(json!({"command": ["SET", "SET a v^36"]}))
            .unless(CaseBuilder::at_unlimited_server),
        Excuse::SplitLimit => sends("SET a v^35|DEL a")
            .whole()
            .with("joined", 1.into())
            .quota(100, "nothing")
            .plant(json!({"command": ["SET", "SET a v^36"]}))
            .unless(|it| it.with("layout", "split".into())),
        Excuse::FewerEntries => sends("XGROUP CREATE x g 0 MKSTREAM|XADD x * f 1|XADD x * f 2")
            .at(100, 0, "XREADGROUP GROUP g c COUNT 1 STREAMS x >")
            .quota(1_020, "nothing")
            .plant(json!({"command": ["XREADGROUP", "XREADGROUP GROUP g c STREAMS x >"]}))
            .unless(|it| it.quota(1_000, "nothing")),
        Excuse::ClerkTimeout => clerk_says("unavailable").unless_real(|it| {
            it.with("clerk_timeouts_ms", json!([100])).with("faults", json!(["50ms pause n0"]))
        }),
        Excuse::ClerkCancelled => clerk_says("cancelled").unless_real(|it| {
            it.with("clerks", json!({"varies_calls": true}))
                .with("faults", json!(["50ms pause n0"]))
        }),
        Excuse::ClerkFullStore => clerk_gets(FULL_STORE)
            .repeating()
            .limit("max_data", 300)
            .unless(|it| it.limit("max_data", 200)),
        Excuse::ClerkFullDisk => {
            clerk_gets(FULL_DISK).repeating().faulty().unless(|it| it.limit("log_limit", 8_192))
        }
        Excuse::ClerkDuplicate => {
            clerk_gets(FULL_STORE).limit("max_data", 200).unless(CaseBuilder::repeating)
        }
        Excuse::ClerkGroupGone => clerk_says("forgotten")
            .split()
            .with("changes", json!([[100, {"leave": 1}], [100, {"switch_off": 1}]]))
            .unless_real(|it| {
                it.with("clerks", json!({"lost_replies": 1_000}))
                    .with("fault_phase_ms", 2_000.into())
                    .with("clerk_timeouts_ms", json!([100_000]))
            }),
        Excuse::ClerkForgotten => {
            clerk_gets(FORGOTTEN).limit("reply_bytes", 400).unless(|it| it.limit("sessions", 4))
        }
    }
}

#[test]
fn each_excuse_is_counted_and_ends_with_its_condition() {
    let run = |case: CaseBuilder| run(&Case::from_json(&case.0.to_string()).unwrap());
    let mut wrong = Vec::new();
    for &excuse in Excuse::ALL {
        let Row { outside, inside } = row(excuse);
        let (outside, inside) = (run(outside).failure, run(inside));
        println!("{excuse:?}: {outside:?}");
        if outside.is_none_or(|it| ["panic", "progress"].contains(&it.property)) {
            wrong.push(format!("the bug outside {excuse:?} isn't found"));
        }
        if inside.failure.is_some() || !inside.has_event(excuse.event()) {
            wrong.push(format!("{excuse:?} doesn't apply: {:?}", inside.failure));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
