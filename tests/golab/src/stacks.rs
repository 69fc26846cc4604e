//! Reads the stacks that Go prints, and keeps the calls in the folder `sources`. Addresses and the
//! numbers of goroutines are left out, so that a replay prints the same.

use crate::course::is_tester;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const MAX_CALLS: usize = 12;

/// How many kinds of waiting goroutines are shown for a node.
const MAX_PLACES: usize = 16;

const MAX_LOCKS: usize = 4;

/// What the runtime prints before the calls of a solution that ends its own process.
pub(crate) const EXITS: &str = "golab: exits at ";

/// The functions that make a server or a clerk, in any year.
const MAKERS: [&str; 7] = [
    "Make",
    "MakeClerk",
    "MakeRSM",
    "MakeShardCtrler",
    "StartKVServer",
    "StartServer",
    "StartServerShardGrp",
];

#[derive(Default)]
struct Goroutine {
    number: String,
    /// Such as `running` or `chan send`.
    state: String,
    /// Such as `raft/raft.go:120: (*Raft).Start`, the innermost first.
    calls: Vec<String>,
    is_killed: bool,
    /// Whether it handles a request.
    is_handler: bool,
    /// Who holds the lock for which it waits.
    holders: Vec<Holder>,
    /// The calls at which it was last parked between two critical sections.
    last_gap: Option<String>,
}

struct Holder {
    goroutine: String,
    /// The calls that have taken the lock.
    place: String,
}

/// The goroutines that wait at one place.
#[derive(Default)]
struct Waiters {
    count: usize,
    last_gap: Option<String>,
}

impl Goroutine {
    /// Returns its calls without those of the tester.
    fn own_calls(&self) -> Vec<&str> {
        let is_own =
            |call: &&str| !is_tester(Path::new(call.split(':').next().unwrap_or_default()));
        self.calls.iter().map(String::as_str).filter(is_own).collect()
    }

    fn is_blocked(&self) -> bool {
        !["running", "runnable", "parked"].contains(&self.state.as_str())
    }

    /// Reads what `go/added/causes.go` has added to the stack.
    fn add_note(&mut self, note: &str) {
        let lock = note.strip_prefix("waits for goroutine ").and_then(|it| it.split_once(" at "));
        if let Some((goroutine, place)) = lock {
            self.holders.push(Holder { goroutine: goroutine.into(), place: place.into() });
        } else if let Some(place) = note.strip_prefix("last gap at ") {
            self.last_gap = Some(place.into());
        } else if note == "parked" || note == "busy loop" {
            self.state = note.into();
        }
        self.is_killed |= note == "killed";
    }
}

/// Returns the state in the first line of a stack, such as `goroutine 7 [chan send, 2 minutes]:`.
fn state_in(line: &str) -> Option<&str> {
    let rest = line.strip_prefix("goroutine ")?.strip_prefix(|it: char| it.is_ascii_digit())?;
    rest.strip_suffix("]:")?.split_once('[')?.1.split(',').next()
}

/// Returns what was printed before the first stack.
pub(crate) fn before_stacks(printed: &str) -> &str {
    let lines = printed.split_inclusive('\n').take_while(|it| state_in(it.trim_end()).is_none());
    &printed[..lines.map(str::len).sum()]
}

fn goroutines(printed: &str, sources: &Path) -> Vec<Goroutine> {
    let mut all: Vec<Goroutine> = Vec::new();
    let mut function = "";
    for line in printed.lines() {
        if let Some(state) = state_in(line) {
            let number = line.split(' ').nth(1).unwrap_or_default().to_string();
            all.push(Goroutine { number, state: state.to_string(), ..Goroutine::default() });
        } else if let (Some(note), Some(goroutine)) = (line.strip_prefix("golab: "), all.last_mut())
        {
            goroutine.add_note(note);
        } else if let (Some(place), Some(goroutine)) = (line.strip_prefix('\t'), all.last_mut()) {
            goroutine.is_handler |= function.starts_with("reflect.Value.Call(");
            if function.contains("labrpc.(*ClientEnd).Call(") {
                goroutine.state = "in Call".to_string();
            } else {
                goroutine.calls.extend(call(function, place, sources));
            }
        } else {
            function = line;
        }
    }
    all
}

/// Combines two lines, such as `6.5840/raft.(*Raft).Start(0xc0)` and `/src/raft/raft.go:12 +0x1d`.
pub(crate) fn call(function: &str, place: &str, sources: &Path) -> Option<String> {
    let place = Path::new(place.split(" +0x").next()?.split(" fp=").next()?);
    let place = place.strip_prefix(sources).ok()?;
    let is_added = place.iter().any(|it| it.as_encoded_bytes().starts_with(b"golab"));
    if is_added || function.starts_with("created by ") {
        return None;
    }
    let (path, _arguments) = function.rsplit_once('(')?;
    let (_package, name) = path.rsplit('/').next()?.split_once('.')?;
    Some(format!("{}: {name}", place.display()))
}

fn indented(calls: &[impl AsRef<str>]) -> String {
    calls.iter().take(MAX_CALLS).flat_map(|call| ["\n  ", call.as_ref()]).collect()
}

/// Returns the message and the calls of a panic or a fatal error, if there was one.
pub(crate) fn panic(printed: &str, sources: &Path) -> Option<String> {
    let before = Some(before_stacks(printed)).filter(|it| it.len() < printed.len())?;
    let start =
        ["panic: ", "fatal error: "].iter().find_map(|it| Some(before.rfind(it)? + it.len()))?;
    let message = printed[start..].lines().next()?.split(" [recovered").next()?;
    let all = goroutines(&printed[start..], sources);
    let calls = all.iter().map(|it| &it.calls[..]).find(|it| !it.is_empty()).unwrap_or_default();
    Some(format!("{message:.500}{}", indented(calls)))
}

/// Says where the solution has called `log.Fatal` or `os.Exit`, if it has.
pub(crate) fn exit(printed: &str) -> Option<String> {
    let place = printed.rsplit_once(EXITS)?.1.lines().next()?;
    Some(format!("your code has ended the process at {place}"))
}

/// Returns the calls of the goroutine that runs, without the innermost line, which changes.
pub(crate) fn running(printed: &str, sources: &Path) -> String {
    let mut all = goroutines(printed, sources);
    all.retain(|it| it.state == "running" && !it.calls.is_empty());
    let Some(Goroutine { calls, .. }) = all.first_mut() else { return String::new() };
    if let Some((place, name)) = calls[0].split_once(": ") {
        calls[0] = format!("{}: {name}", place.split(':').next().unwrap_or_default());
    }
    indented(calls)
}

/// Returns the calls of the goroutine that is in a function of this name.
pub(crate) fn calls_in(function: &str, printed: &str, sources: &Path) -> String {
    let end = format!(": {function}");
    let all = goroutines(printed, sources);
    let found = all.iter().find(|it| it.calls.iter().any(|call| call.ends_with(&end)));
    found.map_or_default(|it| indented(&it.calls))
}

/// Says which function that makes a server or a clerk is blocked, and where.
pub(crate) fn unreturned(printed: &str, sources: &Path) -> Option<String> {
    for goroutine in goroutines(printed, sources) {
        let calls = goroutine.own_calls();
        let mut names = calls.iter().filter_map(|it| Some(it.split_once(": ")?.1));
        if let Some(name) = names.find(|it| MAKERS.contains(it))
            && goroutine.is_blocked()
            && !goroutine.is_killed
        {
            let state = &goroutine.state;
            return Some(format!(
                "`{name}` hasn't returned. It waits [{state}] at{}",
                indented(&calls)
            ));
        }
    }
    None
}

/// Returns a sentence for each lock for which a goroutine waits, unless its holder can go on.
pub(crate) fn stuck_locks(printed: &str, sources: &Path) -> Vec<String> {
    let all = goroutines(printed, sources);
    let by_number: BTreeMap<&str, &Goroutine> = all.iter().map(|it| (&*it.number, it)).collect();
    let mut sentences = BTreeSet::new();
    for Holder { goroutine, place } in
        all.iter().filter(|it| !it.is_killed).flat_map(|it| &it.holders)
    {
        let fate = match by_number.get(goroutine.as_str()) {
            None => "has ended without unlocking it".to_string(),
            Some(holder) if holder.is_killed => {
                "was killed. In golab, the servers share their global variables".to_string()
            }
            Some(holder) if holder.is_blocked() => {
                let is_own = holder.holders.iter().any(|it| it.goroutine == *goroutine);
                let what = if is_own { " for the same lock" } else { "" };
                format!("now waits{what} [{}] at{}", holder.state, indented(&holder.own_calls()))
            }
            Some(_) => continue,
        };
        sentences.insert(format!("a lock was taken at {place}, by a goroutine that {fate}"));
    }
    sentences.into_iter().take(MAX_LOCKS).collect()
}

/// Returns a line for each place at which goroutines wait, and then the [locks](stuck_locks). The
/// places that hint at a deadlock are first.
pub(crate) fn waiting(printed: &str, sources: &Path) -> Vec<String> {
    let mut places: BTreeMap<(bool, String), Waiters> = BTreeMap::new();
    for goroutine in goroutines(printed, sources).iter().filter(|it| !it.is_killed) {
        if let Some(call) = goroutine.own_calls().first() {
            let state = &goroutine.state;
            let is_usual = !state.contains("Mutex") && !state.starts_with("chan send");
            let waiters = places.entry((is_usual, format!("{call} [{state}]"))).or_default();
            waiters.count += 1;
            // A handler may have missed its wake-up there. Other goroutines wait as a rule.
            if goroutine.is_handler {
                waiters.last_gap = waiters.last_gap.take().or(goroutine.last_gap.clone());
            }
        }
    }
    let mut lines = Vec::new();
    let left_out = places.len().saturating_sub(MAX_PLACES);
    for ((_, place), Waiters { count, last_gap }) in places.into_iter().take(MAX_PLACES) {
        lines.push(if count == 1 { place } else { format!("{place}, {count} times") });
        if let Some(gap) = last_gap {
            lines.push(format!("  earlier, it was parked between two critical sections at {gap}"));
        }
    }
    if left_out > 0 {
        lines.push(format!("and at {left_out} more"));
    }
    for sentence in stuck_locks(printed, sources) {
        lines.extend(sentence.lines().map(str::to_string));
    }
    lines
}
