//! Reads the stacks that Go prints, and keeps the calls in the folder `sources`. Addresses and the
//! numbers of goroutines are left out, so that a replay prints the same.

use std::collections::BTreeMap;
use std::path::Path;

const MAX_CALLS: usize = 12;

/// How many kinds of waiting goroutines are shown for a node.
const MAX_PLACES: usize = 8;

struct Goroutine {
    /// Such as `running` or `chan send`.
    state: String,
    /// Such as `raft/raft.go:120: (*Raft).Start`, the innermost first.
    calls: Vec<String>,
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
            let state = state.to_string();
            all.push(Goroutine { state, calls: Vec::new() });
        } else if let (Some(place), Some(goroutine)) = (line.strip_prefix('\t'), all.last_mut()) {
            if place.contains("/labrpc/golab.go") {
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
fn call(function: &str, place: &str, sources: &Path) -> Option<String> {
    let place = Path::new(place.split(" +0x").next()?.split(" fp=").next()?);
    let place = place.strip_prefix(sources).ok()?;
    if place.starts_with("golab_driver") || function.starts_with("created by ") {
        return None;
    }
    let (path, _arguments) = function.rsplit_once('(')?;
    let (_package, name) = path.rsplit('/').next()?.split_once('.')?;
    Some(format!("{}: {name}", place.display()))
}

fn indented(calls: &[String]) -> String {
    calls.iter().take(MAX_CALLS).flat_map(|call| ["\n  ", call]).collect()
}

/// Returns the message and the calls of a panic or a fatal error, if there was one.
pub(crate) fn panic(printed: &str, sources: &Path) -> Option<String> {
    let before = Some(before_stacks(printed)).filter(|it| it.len() < printed.len())?;
    let start =
        ["panic: ", "fatal error: "].iter().find_map(|it| Some(before.rfind(it)? + it.len()))?;
    let message = printed[start..].lines().next()?;
    let all = goroutines(&printed[start..], sources);
    let calls = all.iter().map(|it| &it.calls[..]).find(|it| !it.is_empty()).unwrap_or_default();
    Some(format!("{message:.500}{}", indented(calls)))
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

/// Returns a line for each place at which goroutines wait. Those that hint at a deadlock are first.
pub(crate) fn waiting(printed: &str, sources: &Path) -> Vec<String> {
    let mut places: BTreeMap<(bool, String), usize> = BTreeMap::new();
    for Goroutine { state, calls } in goroutines(printed, sources) {
        if let Some(call) = calls.first() {
            let is_usual = !state.contains("Mutex") && !state.starts_with("chan send");
            *places.entry((is_usual, format!("{call} [{state}]"))).or_default() += 1;
        }
    }
    let mut lines = Vec::new();
    for ((_, place), count) in places.into_iter().take(MAX_PLACES) {
        lines.push(if count == 1 { place } else { format!("{place}, {count} times") });
    }
    lines
}
