//! The Redis commands that `kvraft status` and `kvraft backup` send to a server of any service.

use crate::password::is_equal;
use crate::protocol::NodeInfo;
use crate::resp::{Arguments, ErrorReply, NOT_AN_INTEGER, SYNTAX_ERROR, Writer};
use std::collections::BTreeSet;

/// The name of a user, if the client has sent one, and a password.
pub type Login<'a> = (Option<&'a [u8]>, &'a [u8]);

/// Reads the arguments of `AUTH`. Fails with the text of an error.
pub fn parse_auth(arguments: Arguments<'_>, has_password: bool) -> Result<Login<'_>, &'static str> {
    match (arguments.get(1), arguments.get(2), arguments.len()) {
        (_, _, 2) if !has_password => Err(ErrorReply::NeedlessPassword.text()),
        (Some(password), _, 2) => Ok((None, password)),
        (name, Some(password), 3) => Ok((name, password)),
        _ => Err(SYNTAX_ERROR),
    }
}

/// Answers `AUTH` at a server with a single user, and returns whether the client has logged in.
/// `expected` is the server's password.
pub fn auth(arguments: Arguments<'_>, expected: Option<&str>, writer: &mut Writer) -> bool {
    let result = parse_auth(arguments, expected.is_some()).and_then(|(name, password)| {
        let is_valid = expected.is_none_or(|it| is_equal(it.as_bytes(), password))
            && name.is_none_or(|name| name == b"default");
        if is_valid { Ok(()) } else { Err(ErrorReply::WrongPassword.text()) }
    });
    match result {
        Ok(()) => writer.status("OK"),
        Err(error) => writer.error(error),
    }
    result.is_ok()
}

/// Returns the answer to `INFO`.
pub fn info(arguments: Arguments<'_>, node: &dyn NodeInfo) -> String {
    // Each section is shown once. Otherwise, repeated names could make the answer huge.
    let name = |name: &[u8]| String::from_utf8_lossy(name).to_ascii_lowercase();
    let sections: BTreeSet<String> = arguments.from(1).map(name).collect();
    let has = |name: &str| sections.contains(name);
    let is_all = has("all") || has("everything") || (has("default") && has("commandstats"));
    if is_all {
        node.info(None) + &node.info(Some("commandstats"))
    } else if sections.is_empty() || has("default") {
        node.info(None)
    } else {
        sections.iter().map(|section| node.info(Some(section))).collect()
    }
}

/// Answers `BGSAVE [SCHEDULE]`. In Redis, the option only matters while it rewrites its log.
pub fn save(arguments: Arguments<'_>, node: &dyn NodeInfo, writer: &mut Writer) {
    if arguments.len() > 2 || !arguments.from(1).all(|it| it.eq_ignore_ascii_case(b"schedule")) {
        writer.error(SYNTAX_ERROR);
    } else if node.save() {
        writer.status("Background saving started");
    } else {
        writer.error(
            "ERR can't save now: a save, load or transfer is in progress, or there is no data yet",
        );
    }
}

/// Answers `SNAPSHOTPART id number` with a part of the saved state. `INFO` shows its id, and how
/// many parts it has.
pub fn snapshot_part(arguments: Arguments<'_>, node: &dyn NodeInfo, writer: &mut Writer) {
    let number = |index| str::from_utf8(&arguments[index]).ok()?.parse::<u64>().ok();
    let (Some(set), Some(number)) = (number(1), number(2)) else {
        return writer.error(NOT_AN_INTEGER);
    };
    match u32::try_from(number).ok().and_then(|number| node.part(set, number)) {
        Some(part) => writer.bulk(&part),
        None => writer.null(),
    }
}

/// Answers `BACKUPDONE`, with which `kvraft backup` reports its success.
pub fn backup_done(node: &dyn NodeInfo, writer: &mut Writer) {
    node.note_backup();
    writer.status("OK");
}

/// Answers `MEMBERS`, with which `replicated::Admin` reads and changes the list of servers.
pub fn members(arguments: Arguments<'_>, node: &dyn NodeInfo, writer: &mut Writer) {
    let words: Vec<_> =
        arguments.from(1).take(5).map(|it| str::from_utf8(it).unwrap_or_default()).collect();
    writer.text(&node.host().members(&words));
}
