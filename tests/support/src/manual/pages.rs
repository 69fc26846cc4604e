//! Finds the texts that tell users what to type.

use crate::manual::lines::{self, CommandLine};
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the command lines of all programs, ours or not.
pub(crate) fn command_lines() -> Vec<CommandLine> {
    let mut found = Vec::new();
    let mut folders = vec![String::new()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(root().join(&folder)).expect("the folder exists") {
            let entry = entry.expect("the folder can be read");
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with('.') || name == "target" || name == "node_modules" {
                continue;
            }
            let path = format!("{folder}{name}");
            if entry.file_type().expect("the entry has a type").is_dir() {
                folders.push(path + "/");
            } else if let Some(text) = markdown(&path) {
                found.extend(lines::find(&path, &text));
            }
        }
    }
    found
}

/// Returns the text of a page, or the comments of an example or a skeleton.
fn markdown(path: &str) -> Option<String> {
    let read = || fs::read_to_string(root().join(path)).expect("the file is text");
    match path.rsplit_once('.')?.1 {
        "md" => Some(read()),
        "txt" if path.contains("/guide/") || path.ends_with("/README.txt") => Some(read()),
        "rs" if path.contains("/examples/") || path.starts_with("docs/") => {
            let source = read();
            let comments = source.lines().filter_map(|line| line.trim().strip_prefix("//"));
            let text = comments.map(|comment| comment.trim_start_matches(['/', '!']));
            Some(text.collect::<Vec<_>>().join("\n"))
        }
        _ => None,
    }
}
