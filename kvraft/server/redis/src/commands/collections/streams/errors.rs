//! The errors that several commands for streams share.

use crate::draft::reply::Error;
use crate::errors::shown;
use labgob::Bytes;

pub(crate) fn bad_subcommand(words: &[Bytes]) -> Error {
    let name = shown(&words[0]).to_ascii_uppercase();
    let subcommand = shown(&words[1]);
    let problem = "unknown subcommand or wrong number of arguments";
    format!("ERR {problem} for '{subcommand}'. Try {name} HELP.").into()
}

pub(crate) fn no_group(key: &[u8], group: &[u8]) -> String {
    format!("NOGROUP No such key '{}' or consumer group '{}'", shown(key), shown(group))
}

/// Like [`no_group`], for commands that have another error for a missing key.
pub(crate) fn no_group_in_stream(key: &[u8], group: &[u8]) -> String {
    format!("NOGROUP No such consumer group '{}' for key name '{}'", shown(group), shown(key))
}
