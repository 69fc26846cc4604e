//! Paths that no shell has expanded, as in a configuration file or in `--data=~/x`.

use clap::Arg;
use clap::builder::{PathBufValueParser, TypedValueParser, ValueParser};
use std::path::{Path, PathBuf};

/// Lets an argument that is a path take `~` or `$HOME` at its start for the home directory, and
/// refuse other variables. Pass this to [`clap::Command::mut_args`]. Added in version 0.8.0.
#[must_use]
pub fn expand_paths(argument: Arg) -> Arg {
    if argument.get_value_parser().type_id() != ValueParser::path_buf().type_id() {
        return argument;
    }
    let is_directory = argument.get_value_names().is_some_and(|names| names == ["DIR"]);
    argument.value_parser(PathBufValueParser::new().try_map(move |path| {
        if is_directory && path == Path::new("-") && !path.exists() {
            return Err("standard input or output can't be a directory: name one".into());
        }
        expand(path)
    }))
}

pub(super) fn expand(path: PathBuf) -> Result<PathBuf, String> {
    // Earlier versions took every path literally, and may have put data there.
    if path.exists() {
        return Ok(path);
    }
    let rest = ["~", "$HOME", "${HOME}"].iter().find_map(|it| path.strip_prefix(it).ok());
    // A directory that exists may have any name.
    let existing = path.ancestors().find(|it| it.exists());
    let new = existing.and_then(|it| path.strip_prefix(it).ok());
    let text = rest.or(new).unwrap_or(&path).to_string_lossy();
    let is_variable =
        |it: &str| it.starts_with(|it: char| it.is_alphabetic() || "{(_".contains(it));
    let has_variable = text.split('$').skip(1).any(is_variable);
    match (rest, std::env::home_dir()) {
        (Some(rest), Some(home)) if !has_variable => Ok(home.join(rest)),
        (None, _) if !has_variable && !path.to_string_lossy().starts_with('~') => Ok(path),
        _ => Err(format!("can't expand {}: write the full path", path.display())),
    }
}
