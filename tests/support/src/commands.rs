//! Runs the command lines that people have in scripts.

use crate::{Promise, deadline};
use std::fs;
use std::path::Path;
use std::process::Command;

/// What `DATA` in a command stands for.
const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../released/data");

/// Runs the command lines in a file, one after the other in the same new folder below `temporary`.
///
/// `=> N` is the exit status. The indented lines are in the output, or in a file if they begin with
/// its name, as in `run.html: text`. `…` stands for any text.
///
/// # Panics
/// If one does something else.
pub fn check(program: &str, temporary: &str, file: &str) {
    let _promise = Promise("command lines in users' scripts keep working");
    let name = Path::new(program).file_stem().expect("a program has a name");
    let folder = Path::new(temporary).join(name);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).unwrap();
    let mut broken = Vec::new();
    let mut output = String::new();
    for line in file.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let problem = if let Some(expected) = line.strip_prefix("    ") {
            let (name, part) = expected.split_once(": ").unwrap_or_default();
            let written = fs::read_to_string(folder.join(name));
            let (text, part) = written.as_ref().map_or((&output, expected), |text| (text, part));
            (!text.lines().any(|line| has(line, part))).then(|| format!("there is no `{expected}`"))
        } else {
            let (command, status) = line.rsplit_once(" => ").expect("a command has a status");
            let mut run = Command::new(program);
            run.args(command.split(' ').skip(1).map(|word| word.replace("DATA", DATA)))
                .current_dir(&folder);
            let done = deadline::output(&mut run);
            output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
            let found = done.status.code().map_or("a signal".to_string(), |code| code.to_string());
            (found != status).then(|| format!("{command}: status {found} instead of {status}"))
        };
        if let Some(problem) = problem {
            broken.push(format!("{problem} in:\n{output:.1000}\n"));
        }
    }
    assert!(
        broken.is_empty(),
        "{}If an option has a new name, its old name must stay: \
         `#[arg(alias = \"old\")]`",
        broken.concat()
    );
}

/// Returns whether the parts between each `…` are in a line, in this order.
fn has(line: &str, parts: &str) -> bool {
    let mut rest = Some(line);
    for part in parts.split('…') {
        rest = rest.and_then(|rest| rest.split_once(part.trim())).map(|(_, rest)| rest);
    }
    rest.is_some()
}
