//! Clerks of the package `replicated`, which append to some keys and read their lengths.

mod call;
pub(crate) mod events;
mod tap;

use super::sockets::Links;
use super::wires::{Content, Host, Packet, Wires, address};
use crate::case::{Case, Change, Reach};
use crate::history::Failure;
use crate::planted::Planted;
use crate::words::KEYS;
use call::{Action, Call, Claim, LONG_TIMEOUT, Op};
use labrpc::{Instant, NodeId, Rng, SimTime};
use replicated::client::internal::{Caller, Service, Settings, request_of};
use replicated::client::{Error, ErrorKind, Value};
use std::sync::mpsc::channel;
use std::time::Duration;
use support::appends::{Appends, Outcome, word};
use tap::Tap;

const USED_KEYS: usize = 3;

/// What a key counts as, beside its value.
const KEY_BYTES: usize = 68;

const SCRIPT: &str = "return redis.call('APPEND', KEYS[1], ARGV[1])";
const FAILING_SCRIPT: &str = "redis.call('APPEND', KEYS[1], ARGV[1]) return {err = ARGV[2]}";

/// Errors of scripts that no clerk may take for those of the cluster.
const IMITATIONS: &[&str] = &[
    "REROUTE 0-16383 99 g1",
    "WRONGSLOT 7",
    "NOTSENT this server doesn't reach the group that has the key: see 'kvraft status'",
    "UNKNOWN outcome of a payment",
    "LOADING this server's cache",
    "ERR ONCE is only for writes: send eval without it",
    "SCRIPTERROR twice",
];

/// The same, with the exact words of the cluster's errors.
const EXACT_IMITATIONS: &[&str] = &[
    "UNKNOWN outcome: no majority of the servers answered in time, and the write may still take \
     effect",
    "UNKNOWN outcome: the servers remember only recent writes",
    "LOADING this server has no data yet, and has done nothing: try again, or another server",
    "NOSCRIPT No matching script. Please use EVAL.",
];

pub(crate) struct Clerks {
    all: Vec<Clerk>,
    keys: [Key; USED_KEYS],
    pub tap: Tap,
}

#[derive(Default)]
struct Key {
    appends: Appends,
    /// The length of the value if all appends so far are done.
    max_length: usize,
    /// The words of the scripts that have returned their own error, and so have no length.
    written: Vec<String>,
}

struct Clerk {
    caller: Caller,
    links: Links,
    /// The servers whose addresses it has got.
    given: Vec<NodeId>,
    timeout: Duration,
    last_tag: u64,
    wake_at: SimTime,
    /// When it begins some calls, the next time last.
    starts: Vec<SimTime>,
    under_way: Vec<Call>,
    rng: Rng,
}

pub(crate) fn instant(time: SimTime) -> Instant {
    Instant::from_nanos(time.as_nanos())
}

impl Clerks {
    pub(crate) fn new(case: &Case) -> Self {
        Self { all: Vec::new(), keys: Default::default(), tap: Tap::new(case) }
    }

    pub(crate) fn start(&mut self, case: &Case, now: SimTime) {
        for (number, timeout_ms) in case.clerk_timeouts_ms.iter().enumerate() {
            let mut clerk = Clerk::new(case, number, Duration::from_millis(*timeout_ms), now);
            for _ in 0..20 {
                let mut delay = clerk.rng.below(case.fault_phase_ms.max(1));
                if case.clerks.varies_calls && !case.changes.is_empty() && clerk.rng.chance(2, 3) {
                    let (change, _) = clerk.pick(&case.changes);
                    delay = (change + clerk.rng.below(250)).saturating_sub(50);
                }
                clerk.starts.push(now + Duration::from_millis(delay));
            }
            clerk.starts.sort_by(|a, b| b.cmp(a));
            self.all.push(clerk);
        }
    }

    /// Lets a new clerk read all values, against which the calls are then checked.
    pub(crate) fn read_values(&mut self, case: &Case, now: SimTime) {
        let mut clerk = Clerk::new(case, self.all.len(), LONG_TIMEOUT, now);
        for key in 0..USED_KEYS {
            let call = clerk.call(Op::Value, key, 0, LONG_TIMEOUT, now);
            clerk.under_way.push(call);
        }
        self.all.push(clerk);
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.tap.is_idle()
            && self.all.iter().all(|it| it.starts.is_empty() && it.under_way.is_empty())
    }

    pub(crate) fn wake_at(&self) -> Option<SimTime> {
        self.all.iter().map(|it| it.wake_at).chain(self.tap.wake_at()).min()
    }

    pub(crate) fn on_packet(&mut self, clerk: usize, now: SimTime, packet: Packet) {
        self.tap.on_arrival(&packet);
        self.all[clerk].links.on_reply(packet.stream, packet.content);
        self.all[clerk].wake_at = now;
    }

    pub(crate) fn advance(
        &mut self,
        case: &Case,
        now: SimTime,
        wires: &mut Wires,
    ) -> Result<(), Failure> {
        self.tap.advance(now, wires);
        for clerk in self.all.iter_mut().filter(|it| it.wake_at <= now) {
            while clerk.starts.pop_if(|at| *at <= now).is_some() {
                for _ in 0..clerk.rng.between(1..4) {
                    clerk.begin_call(case, &mut self.keys, now);
                }
            }
            clerk.act(now, wires);
            clerk.caller.advance(&mut clerk.links, instant(now));
            clerk.send(case.clerks.reach, now, &mut self.tap, wires);
            let result = clerk.take_results(case, &mut self.keys, &mut self.tap, wires, now);
            result.map_err(|facts| Failure { property: "clerk", facts })?;
            let wakeup = SimTime::from_nanos(clerk.caller.next_wakeup(instant(now)).as_nanos());
            let actions = clerk.under_way.iter().filter_map(|it| Some(it.next_action?.0));
            clerk.wake_at = actions.chain(clerk.starts.last().copied()).fold(wakeup, SimTime::min);
        }
        Ok(())
    }
}

impl Key {
    fn check(&self, result: &Result<Value, Error>) -> Result<(), String> {
        let value = match result {
            Ok(Value::Bytes(value)) => String::from_utf8_lossy(value),
            Ok(Value::Null) => "".into(),
            other => return Err(format!("the last read gets {other:?}")),
        };
        match self.written.iter().find(|word| !value.contains(*word)) {
            Some(word) => Err(format!("{word}is missing, although its script has run")),
            None => self.appends.check(value.as_bytes()),
        }
    }
}

impl Clerk {
    /// It knows the servers of one group that stays on, or only the first of them.
    fn new(case: &Case, number: usize, timeout: Duration, now: SimTime) -> Self {
        let mut rng = Rng::stream(case.seed, [7, number as u64, 0]);
        let group = rng.below(case.joined.into()) as u16;
        let stays_on = case.changes.iter().all(|(_, it)| *it != Change::SwitchOff(group));
        let mut given = case.group(if stays_on { group } else { 0 });
        if rng.chance(1, 3) {
            given.truncate(1);
        }
        let service = Service::Store { database: case.database_of(0) };
        let mut settings = Settings::new(service, given.iter().copied().map(address).collect());
        settings.timeout = timeout;
        Self {
            caller: Caller::new(settings, rng.next_u64(), instant(now)),
            links: Links::new(Host::Clerk(number), 0),
            given,
            timeout,
            last_tag: 0,
            wake_at: now,
            starts: Vec::new(),
            under_way: Vec::new(),
            rng,
        }
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        *self.rng.pick(items).expect("there are items")
    }

    /// Returns a time below one of these limits.
    fn delay(&mut self, limits_ms: &[u64]) -> Duration {
        let limit = Duration::from_millis(self.pick(limits_ms));
        self.rng.duration(&(Duration::ZERO..limit))
    }

    fn draw_op(&mut self, case: &Case) -> Op {
        let has_scripts = case.has_types && !case.may_split(case.database_of(0));
        if self.rng.chance(1, 4) {
            Op::Length
        } else if !has_scripts || !self.rng.chance(1, 3) {
            Op::Append
        } else if !case.clerks.varies_calls || self.rng.chance(1, 2) {
            Op::Script
        } else if self.rng.chance(1, 2) {
            Op::FailingScript(self.pick(EXACT_IMITATIONS))
        } else {
            Op::FailingScript(self.pick(IMITATIONS))
        }
    }

    fn begin_call(&mut self, case: &Case, keys: &mut [Key], now: SimTime) {
        let key = self.rng.below(USED_KEYS as u64) as usize;
        let op = self.draw_op(case);
        let number = keys[key].appends.begin(op == Op::Length);
        if op != Op::Length {
            keys[key].max_length += word(number).len();
        }
        let varies = case.clerks.varies_calls;
        let mut timeout = self.timeout;
        if varies && self.rng.chance(1, 3) {
            timeout = Duration::from_millis(self.pick(&[100, 400, 2_000, 100_000]));
        }
        let mut call = self.call(op, key, number, timeout, now);
        call.persists = varies && self.rng.chance(3, 4);
        if varies && self.rng.chance(1, 4) {
            let actions = [Action::Cancel, Action::Cancel, Action::Release, Action::Resume];
            call.next_action = Some((now + self.delay(&[2, 20, 300]), self.pick(&actions)));
        }
        self.under_way.push(call);
    }

    fn call(&mut self, op: Op, key: usize, number: usize, timeout: Duration, now: SimTime) -> Call {
        let (name, word) = (KEYS[key], word(number));
        let words: &[&str] = match op {
            Op::Length => &["STRLEN", name],
            Op::Append => &["APPEND", name, &word],
            Op::Script => &["EVAL", SCRIPT, "1", name, &word],
            Op::FailingScript(error) => &["EVAL", FAILING_SCRIPT, "1", name, &word, error],
            Op::Value => &["GET", name],
        };
        let request = request_of(words).expect("it doesn't block");
        let (sender, result) = channel();
        let on_result = Box::new(move |it| drop(sender.send(it)));
        self.last_tag += 1;
        self.caller.call(self.last_tag, request, timeout, on_result, instant(now));
        Call {
            tag: self.last_tag,
            op,
            key,
            number,
            timeout,
            started_at: now,
            persists: false,
            next_action: None,
            last_action: None,
            result,
        }
    }

    /// Does the actions that are due.
    fn act(&mut self, now: SimTime, wires: &mut Wires) {
        for call in &mut self.under_way {
            let Some((_, action)) = call.next_action.take_if(|(at, _)| *at <= now) else {
                continue;
            };
            call.last_action = Some(action);
            match action {
                Action::Cancel => self.caller.cancel(call.tag),
                Action::Release => {
                    wires.note(events::RELEASED);
                    call.persists = false;
                    self.caller.release(call.tag);
                }
                Action::Resume => {
                    let (sender, result) = channel();
                    call.result = result;
                    call.started_at = now;
                    let on_result = Box::new(move |it| drop(sender.send(it)));
                    self.caller.resume(call.tag, on_result, instant(now));
                }
            }
        }
    }

    fn send(&self, reach: Reach, now: SimTime, tap: &mut Tap, wires: &mut Wires) {
        for packet in self.links.take_packets() {
            if reach == Reach::All || self.given.contains(&packet.stream.server) {
                tap.send_for_clerk(now, packet, wires);
            } else if reach == Reach::OthersRefuse && matches!(packet.content, Content::Open) {
                wires.refuse_new(now, packet.stream);
            }
        }
    }

    fn take_results(
        &mut self,
        case: &Case,
        keys: &mut [Key],
        tap: &mut Tap,
        wires: &mut Wires,
        now: SimTime,
    ) -> Result<(), String> {
        let most_data = keys.iter().map(|key| KEY_BYTES + key.max_length).sum();
        for mut call in std::mem::take(&mut self.under_way) {
            let Ok(result) = call.result.try_recv() else {
                self.under_way.push(call);
                continue;
            };
            let (key, name) = (&mut keys[call.key], KEYS[call.key]);
            if call.op == Op::Value {
                key.check(&result).map_err(|facts| tap.explain(name, &facts))?;
                continue;
            }
            let word = word(call.number);
            let copies = tap.writes.entry((name.into(), word.clone())).or_default();
            let mut judge = |claim| call.judge(&claim, copies, most_data, case, wires, now);
            let verdict = match (&result, &case.planted) {
                (Ok(_), Some(Planted::ClerkError(error))) if call.op != Op::Length => {
                    judge(Claim::planted(error.kind()))
                }
                (Ok(Value::Integer(length)), _) if !matches!(call.op, Op::FailingScript(_)) => {
                    Some((Outcome::Length(length.unsigned_abs()), events::ANSWERED))
                }
                (Ok(_), _) => None,
                (Err(error), _) => judge(Claim::of(error)),
            };
            let Some((outcome, event)) = verdict else {
                let facts = format!("the call {word}gets {result:?} without a reason");
                return Err(tap.explain(name, &facts));
            };
            if let Some(error) = result.err().filter(|it| call.resumes_after(it)) {
                match (error.kind(), outcome) {
                    (ErrorKind::Unavailable, Outcome::Unknown) => wires.note(events::AFTER_TIMEOUT),
                    (ErrorKind::Cancelled, Outcome::Unknown) => wires.note(events::AFTER_CANCEL),
                    _ => {}
                }
                call.next_action = Some((now + self.delay(&[1, 300, 300, 3_000]), Action::Resume));
                self.under_way.push(call);
                continue;
            }
            self.caller.release(call.tag);
            wires.note(event);
            key.appends.end(call.number, outcome);
            if event == events::SCRIPT_ERROR {
                key.written.push(word);
            }
        }
        Ok(())
    }
}
