//! Runs the user's Go.

use crate::edits::GO_VERSIONS;
use rustix::process::{Pid, Signal, kill_process_group};
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::Duration;

/// An installation of Go that isn't too old.
pub(crate) struct Toolchain {
    pub root: PathBuf,
    pub version: String,
}

impl Toolchain {
    pub(crate) fn find(folder: &Path) -> Result<Self, String> {
        let text = printed_by(go(folder).args(["env", "GOROOT", "GOVERSION"]), "`go env`")?;
        let (root, version) = text.split_once('\n').unwrap_or_default();
        let toolchain = Self { root: root.into(), version: version.trim().to_string() };
        let is_end = |it: char| !it.is_ascii_digit();
        let minor = version.strip_prefix("go1.").and_then(|it| it.split(is_end).next());
        if minor.and_then(|it| it.parse::<u32>().ok()).is_none_or(|it| it < *GO_VERSIONS.start()) {
            return Err(format!("{} is too old for golab; {}", toolchain.version, advice()));
        }
        Ok(toolchain)
    }

    /// Returns the error for a Go whose files the edits don't fit.
    pub(crate) fn unknown(&self, why: &str) -> String {
        let (oldest, newest) = GO_VERSIONS.into_inner();
        format!(
            "{} is unknown to golab ({why}); update golab, or install one of Go 1.{oldest} to \
             1.{newest}",
            self.version
        )
    }
}

pub(crate) fn go(folder: &Path) -> Command {
    let mut go = Command::new("go");
    go.current_dir(folder).env("PWD", folder);
    // An overlay can't change a toolchain that Go has downloaded.
    go.env("GOTOOLCHAIN", "local").env("CGO_ENABLED", "0");
    go
}

pub(crate) fn run(go: &mut Command) -> Result<Output, String> {
    go.output().map_err(|it| cannot_start(&it))
}

/// Does what [`run`] does, but ends `go` and its compilers as soon as `is_ended` returns true.
#[allow(clippy::disallowed_methods, reason = "a compiler takes real time")]
pub(crate) fn run_until(go: &mut Command, is_ended: &dyn Fn() -> bool) -> Result<Output, String> {
    let child = go.process_group(0).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let child = child.map_err(|it| cannot_start(&it))?;
    let group = Pid::from_child(&child);
    thread::scope(|scope| {
        let waiter = scope.spawn(|| child.wait_with_output());
        while !waiter.is_finished() {
            if is_ended() {
                let _ = kill_process_group(group, Signal::KILL);
            }
            thread::sleep(Duration::from_millis(10));
        }
        waiter.join().expect("waiting doesn't panic").map_err(|it| cannot_start(&it))
    })
}

fn cannot_start(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::NotFound => format!("`go` is not on the PATH; {}", advice()),
        _ => format!("cannot start `go`: {error}"),
    }
}

/// Returns the standard output of a command that must succeed. An error calls it `name`.
pub(crate) fn printed_by(go: &mut Command, name: &str) -> Result<String, String> {
    let output = run(go)?;
    if !output.status.success() {
        return Err(format!("{name} failed: {}", String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn advice() -> String {
    format!(
        "install Go 1.{} or later from https://go.dev/dl, and put its `bin` first on the PATH (a \
         toolchain that `go` switches to doesn't count)",
        GO_VERSIONS.start()
    )
}
