//! Runs the user's Go.

use crate::edits::GO_VERSIONS;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// An installation of Go that isn't too old.
pub(crate) struct Toolchain {
    pub root: PathBuf,
    version: String,
}

impl Toolchain {
    pub(crate) fn find(folder: &Path) -> Result<Self, String> {
        let text = printed_by(go(folder).args(["env", "GOROOT", "GOVERSION"]), "`go env`")?;
        let (root, version) = text.split_once('\n').unwrap_or_default();
        let toolchain = Self { root: root.into(), version: version.trim().to_string() };
        let is_end = |it: char| !it.is_ascii_digit();
        let minor = version.strip_prefix("go1.").and_then(|it| it.split(is_end).next());
        if minor.and_then(|it| it.parse::<u32>().ok()).is_none_or(|it| it < *GO_VERSIONS.start()) {
            return Err(toolchain.unsupported("is too old for golab"));
        }
        Ok(toolchain)
    }

    pub(crate) fn unsupported(&self, why: &str) -> String {
        format!("{} {why}; install {}", self.version, supported_versions())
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
    go.output().map_err(|error| match error.kind() {
        ErrorKind::NotFound => format!("`go` is not on the PATH; install {}", supported_versions()),
        _ => format!("cannot start `go`: {error}"),
    })
}

/// Returns the standard output of a command that must succeed. An error calls it `name`.
pub(crate) fn printed_by(go: &mut Command, name: &str) -> Result<String, String> {
    let output = run(go)?;
    if !output.status.success() {
        return Err(format!("{name} failed: {}", String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn supported_versions() -> String {
    let (oldest, newest) = GO_VERSIONS.into_inner();
    format!("Go 1.{oldest} to 1.{newest} from https://go.dev/dl")
}
