//! The command that replays a failure, and the variables that a simulation reads.

use super::case::Case;
use std::env;
use std::path::Path;

const VARIABLE: &str = "LABRPC_REPLAY";

/// The labs' tests read it too.
pub(super) const SEEDS: &str = "LAB_SEEDS";

/// Returns the least number of random runs that the variable asks for.
#[inline]
pub(super) fn requested_runs() -> u64 {
    let Some(text) = env::var(SEEDS).ok().filter(|text| !text.is_empty()) else { return 0 };
    let runs = text.trim().parse();
    runs.unwrap_or_else(|_| panic!("{SEEDS}={text}: expected a number of seeds such as 100000"))
}

/// Returns the case in the variable, unless it belongs to a simulation with another tag. One test
/// can have several simulations, and a forgotten variable must not turn off all others.
#[inline]
pub(super) fn requested_case(tags: &dyn Fn() -> [String; 2]) -> Option<Case> {
    let text = env::var(VARIABLE).ok().filter(|text| !text.is_empty())?;
    let case = text.parse().unwrap_or_else(|why| panic!("{VARIABLE}: {why}"));
    if !text.starts_with("seed") && !tags().iter().any(|tag| text.starts_with(tag)) {
        eprintln!("{VARIABLE} is ignored: it is for a simulation with other settings");
        return None;
    }
    Some(case)
}

#[inline]
pub(super) fn is_replay_requested() -> bool {
    env::var_os(VARIABLE).is_some_and(|text| !text.is_empty())
}

/// Returns a command for the shell, or for PowerShell on Windows.
#[inline]
pub(super) fn replaying(case: &str, program: &str) -> String {
    if cfg!(windows) {
        format!("$env:{VARIABLE}='{case}'; & {program}; $env:{VARIABLE}=''")
    } else {
        format!("{VARIABLE}='{case}' {program}")
    }
}

/// Returns the name of the test that this thread runs.
#[inline]
pub(super) fn test_name() -> Option<String> {
    #[expect(clippy::disallowed_methods, reason = "no run depends on it")]
    let thread = std::thread::current();
    thread.name().filter(|name| *name != "main").map(String::from)
}

#[inline]
pub(super) fn this_program() -> String {
    let path = env::current_exe().unwrap_or_default();
    let folder = path.parent().unwrap_or(Path::new(""));
    // Cargo leaves a test in PROFILE/build/PACKAGE/HASH/out.
    let build = folder.ancestors().nth(3).unwrap_or(Path::new(""));
    let is_test = folder.ends_with("out") && build.ends_with("build");
    let mut arguments = String::new();
    if is_test && let Some(name) = test_name() {
        arguments = format!(" --include-ignored --nocapture --exact {}", quoted(&name));
    } else {
        for argument in env::args_os().skip(1) {
            arguments = arguments + " " + &quoted(&argument.to_string_lossy());
        }
    }
    let Ok(package) = env::var("CARGO_PKG_NAME") else {
        return quoted(&path.to_string_lossy()) + &arguments;
    };
    let name = quoted(&path.file_stem().unwrap_or_default().to_string_lossy());
    let in_profile = if is_test { build } else { folder };
    let is_release = in_profile.ancestors().take(2).any(|it| it.ends_with("release"));
    let options = format!("{}-p {}", if is_release { "--release " } else { "" }, quoted(&package));
    let cargo = if is_test {
        format!("cargo test {options} --tests")
    } else if name == "rust_out" {
        format!("cargo test {options} --doc")
    } else if folder.ends_with("examples") {
        format!("cargo run {options} --example {name}")
    } else {
        format!("cargo run {options} --bin {name}")
    };
    if arguments.is_empty() { cargo } else { format!("{cargo} --{arguments}") }
}

#[inline]
fn quoted(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:=".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_plain) {
        return word.into();
    }
    format!("'{}'", word.replace('\'', if cfg!(windows) { "''" } else { r"'\''" }))
}
