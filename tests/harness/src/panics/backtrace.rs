//! Reduces a backtrace to the calls in the implementation under test.
//!
//! The standard library offers the frames of a [`Backtrace`] only as `Debug` text, whose format may
//! change. Frames that can't be parsed are left out.

use std::backtrace::Backtrace;

/// The largest number of calls to return.
const MAX_CALLS: usize = 12;

/// The folders of crates whose calls are left out: those of the standard library, and those that
/// run the implementation.
const OTHER_CRATES: [&str; 7] = ["alloc", "core", "harness", "lab", "labrpc", "scenarios", "std"];

/// The source file of the function that starts a run. This function and its callers are left out.
const RUN: &str = "harness/src/run.rs";

/// Loads the debug information of this program. The standard library reads it from the program's
/// file at the first backtrace, and keeps it in memory. Call this before a sandbox blocks access to
/// files.
pub fn load_symbols() {
    let _ = calls_of(&Backtrace::force_capture());
}

/// Returns the calls in the implementation, innermost first, such as
/// `lab2/src/raft.rs:12: on_message`. The list is empty if the program has no debug information.
pub(crate) fn calls_of(trace: &Backtrace) -> Vec<String> {
    let here = std::env::current_dir().unwrap_or_default();
    parse(&format!("{trace:?}"), &here.to_string_lossy())
}

/// Parses the text of a backtrace. `here` is the folder in which the program runs.
fn parse(text: &str, here: &str) -> Vec<String> {
    let own = calls(text, here).take_while(|it| it.file != RUN).filter(|it| !it.is_other_crate);
    own.map(|it| format!("{}:{}: {}", it.file, it.line, it.function)).take(MAX_CALLS).collect()
}

fn calls<'a>(text: &'a str, here: &str) -> impl Iterator<Item = Call<'a>> {
    text.split("{ fn: \"").filter_map(move |it| Call::parse(it, here))
}

#[derive(Debug, PartialEq, Eq)]
struct Call<'a> {
    /// The name of the function, without its path and types.
    function: &'a str,
    /// The path of the file, starting with the crate's folder.
    file: String,
    line: u32,
    is_other_crate: bool,
}

impl<'a> Call<'a> {
    /// Parses `NAME", file: "FILE", line: LINE }`.
    fn parse(text: &'a str, here: &str) -> Option<Self> {
        let (name, rest) = text.split_once("\", file: \"")?;
        let (path, rest) = rest.split_once("\", line: ")?;
        let line = rest.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok()?;
        let (above, path) = path.strip_prefix('.').map_or(("", path), |below| (here, below));
        let parts = [above, path].into_iter().flat_map(|it| it.split(['/', '\\']));
        let parts: Vec<&str> = parts.filter(|it| !it.is_empty()).collect();
        let folder = parts.iter().rposition(|it| *it == "src")?.checked_sub(1)?;
        let is_other_crate = OTHER_CRATES.contains(&parts[folder])
            || ["rust", "rustc"].contains(&parts[0])
            || parts[..folder].contains(&"registry");
        Some(Self {
            function: last_part(name),
            file: parts[folder..].join("/"),
            line,
            is_other_crate,
        })
    }
}

/// Returns the last part of a function's name: `boot` for `<raft::Raft as raft::Consensus>::boot`.
fn last_part(mut name: &str) -> &str {
    while let Some(before) = name.strip_suffix('>') {
        let mut depth = 1;
        let open = before.rfind(|it| {
            depth += match it {
                '>' => 1,
                '<' => -1,
                _ => 0,
            };
            depth == 0
        });
        match open {
            Some(at) if at > 0 => name = name[..at].trim_end_matches("::"),
            _ => break,
        }
    }
    let part = name.rsplit("::").next().unwrap_or(name);
    let is_closure = part.starts_with("{{closure}}") || part.starts_with("{closure#");
    if is_closure { "a closure" } else { part }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_the_standard_library_can_be_parsed() {
        let text = format!("{:?}", Backtrace::force_capture());
        // Only calls in the standard library have line numbers in every profile of cargo.
        let is_start_of_test = |it: &Call<'_>| {
            it.function == "call_once" && it.file.starts_with("core/src/") && it.line > 0
        };
        let found = calls(&text, "").find(is_start_of_test);
        assert!(found.is_some_and(|it| it.is_other_crate), "{text}");
    }

    #[test]
    fn only_calls_in_the_implementation_are_kept() {
        let frame = |name: &str, place: &str| match place.split_once(':') {
            Some((file, line)) => format!("{{ fn: \"{name}\", file: \"{file}\", line: {line} }}"),
            None => format!("{{ fn: \"{name}\" }}"),
        };
        let frames = [
            frame(
                "harness::panics::caught::{{closure}}",
                "/home/ann/labs/tests/harness/src/panics.rs:20",
            ),
            frame("core::panicking::panic", "/rustc/5980/library/core/src/panicking.rs:80"),
            frame("index<u8, alloc::Global>", "/rustc/5980/library/alloc/src/vec/mod.rs:3804"),
            frame("insert<u8, u8>", "/rust/deps/hashbrown-0.16.1/src/map.rs:1740"),
            frame("main::nowhere", ""),
            frame(
                "<lab2::Raft as raft::Consensus>::on_message::{{closure}}",
                "./lab2/src/lib.rs:5",
            ),
            frame("step<u8, lab2::{impl#0}::on::{closure_env#0}>", "./src/a/b.rs:6"),
            frame("lab2::f::<lab2::R<u8>>", "\\\\x\\\\lab2\\\\src\\\\c.rs:7"),
            frame("<u8 as serde::Serialize>::to", "/ann/registry/src/index/serde-1.0.9/src/a.rs:9"),
            frame("<raft::Raft as raft::Consensus>::boot", "labs/raft/src/raft.rs:8"),
            frame("labrpc::world::World<P>::step", "labs/labrpc/src/world.rs:1"),
            frame("harness::run::run_script", "labs/tests/harness/src/run.rs:144"),
            frame("lab2::a_test", "/x/lab2/src/lib.rs:99"),
        ];
        let expected = [
            "lab2/src/lib.rs:5: a closure",
            "lab2/src/a/b.rs:6: step",
            "lab2/src/c.rs:7: f",
            "raft/src/raft.rs:8: boot",
        ];
        assert_eq!(parse(&format!("Backtrace [{}]", frames.join(", ")), "/x/src/lab2"), expected);
        let deep = frame("lab2::f", "/lab2/src/a.rs:1").repeat(100);
        assert_eq!(parse(&deep, "").len(), MAX_CALLS);
        for text in ["", "disabled backtrace", "{ fn: \"f\", file: \"/src/a.rs\", line: x }"] {
            assert_eq!(parse(text, "/"), [""; 0]);
        }
    }
}
