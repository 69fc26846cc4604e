//! Paths that no shell has expanded, as in a configuration file or in `--data=~/x`.

use clap::Arg;
use clap::builder::{PathBufValueParser, TypedValueParser, ValueParser};
use std::path::{Path, PathBuf};

/// Lets an argument that is a path take `~` or `$HOME` at its start for the home directory, and
/// refuse other variables. Pass this to [`clap::Command::mut_args`].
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
    // A directory named `~` or `$HOME` may have data.
    if path.exists() {
        return Ok(path);
    }
    let rest = ["~", "$HOME", "${HOME}"].iter().find_map(|it| path.strip_prefix(it).ok());
    let full = rest.zip(std::env::home_dir()).map_or(path.clone(), |(rest, home)| home.join(rest));
    // A directory that exists may have any name.
    let mut new_names = full.ancestors().take_while(|it| !it.exists()).filter_map(Path::file_name);
    if full.to_string_lossy().starts_with('~') || new_names.any(has_variable) {
        return Err(format!("can't expand {}: write the full path", path.display()));
    }
    Ok(full)
}

fn has_variable(name: &std::ffi::OsStr) -> bool {
    let begins_name = |it: char| it.is_alphabetic() || "{(_".contains(it);
    name.to_string_lossy().split('$').skip(1).any(|it| it.starts_with(begins_name))
}
