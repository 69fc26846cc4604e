//! Applies the grader's rules on sources and dependencies to a student's lab.
//!
//! The rules are in the package `admission`. Cargo compiles it when it is first needed, so that it
//! doesn't slow down a student's first build.

use super::toolkit::Console;
use std::path::Path;
use std::process::Command;
use std::{env, io};

/// The packages that the grader accepts. Its rules don't apply to other programs.
const LABS: [&str; 8] = ["once", "versions", "lab2", "lab3", "rsm", "lab4a", "lab4b", "moves"];

/// Returns a line for each broken rule, if cargo has started this program in a lab.
pub(crate) fn broken_rules(console: &mut Console<'_>) -> Vec<String> {
    let variables = ["CARGO", "CARGO_MANIFEST_DIR", "CARGO_PKG_NAME"].map(env::var_os);
    let [Some(cargo), Some(folder), Some(package)] = variables else { return Vec::new() };
    if !LABS.iter().any(|lab| package == *lab) {
        return Vec::new();
    }
    console.say("checking your sources and dependencies");
    ask(Path::new(&cargo), Path::new(&folder)).unwrap_or_else(|error| {
        console.say(format_args!(
            "warning: they can't be checked, so the grader may refuse them: {error}"
        ));
        Vec::new()
    })
}

fn ask(cargo: &Path, folder: &Path) -> io::Result<Vec<String>> {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("admission/Cargo.toml");
    let mut command = Command::new(cargo);
    command.current_dir(folder).args(["run", "--quiet", "--manifest-path"]).arg(manifest);
    let output = command.output()?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(String::from).collect())
}
