//! `COMMAND`, which shows the command table to clients.

use crate::connection::Connection;
use crate::draft::words::is;
use crate::entry::{Entry, KeyPlaces, Movable, Route};
use crate::errors::{SYNTAX_ERROR, too_long_pattern};
use crate::glob::Pattern;
use crate::table;
use crate::users::Right;
use kvraft_host::resp::{Arguments, Writer, parse_integer};

impl Connection {
    /// Returns the commands that this client can use.
    fn entries(&self) -> Vec<&'static Entry> {
        let has_all = self.has_leader_path();
        table::all().filter(|entry| has_all || entry.works_when_split()).collect()
    }

    /// `COMMAND COUNT`
    pub(crate) fn count_commands(&mut self) {
        self.writer.count(self.entries().len());
    }

    /// `COMMAND`
    pub(crate) fn describe_all_commands(&mut self) {
        let entries = self.entries();
        self.writer.array(entries.len());
        for entry in entries {
            describe(entry, &mut self.writer);
        }
    }

    /// `COMMAND INFO [name ...]`
    pub(crate) fn describe_commands(&mut self, arguments: Arguments<'_>) {
        if arguments.len() == 2 {
            return self.describe_all_commands();
        }
        let has_all = self.has_leader_path();
        self.writer.array(arguments.len() - 2);
        for name in arguments.from(2) {
            match table::find(name) {
                Some(entry) if has_all || entry.works_when_split() => {
                    describe(entry, &mut self.writer);
                }
                _ => self.writer.null(),
            }
        }
    }

    /// `COMMAND LIST [FILTERBY kind value]`. It also has subcommands, such as `config|get`.
    pub(crate) fn list_commands(&mut self, arguments: Arguments<'_>) {
        let words: Vec<_> = arguments.from(2).take(4).map(<[u8]>::to_ascii_lowercase).collect();
        let words: Vec<_> = words.iter().map(Vec::as_slice).collect();
        let mut entries = self.entries();
        let mut pattern = b"*".as_slice();
        match words[..] {
            [] => {}
            [b"filterby", b"pattern", wanted] => pattern = wanted,
            [b"filterby", b"aclcat", category] => entries.retain(|it| is_in_category(it, category)),
            [b"filterby", b"module", _] => entries.clear(),
            _ => return self.writer.error(SYNTAX_ERROR),
        }
        let Some(pattern) = Pattern::new(pattern) else {
            return self.writer.error(&too_long_pattern());
        };
        let mut names = Vec::new();
        for entry in entries {
            names.push(entry.name.to_string());
            for subcommand in entry.subcommands {
                names.push(format!("{}|{}", entry.name, subcommand.name));
            }
        }
        names.retain(|name| pattern.matches(name.as_bytes()));
        self.writer.bulks(&names);
    }

    /// `COMMAND GETKEYS command [argument ...]`
    pub(crate) fn keys_of_command(&mut self, arguments: Arguments<'_>) {
        match find_keys(arguments.skip(2)) {
            Ok(keys) => self.writer.bulks(&keys),
            Err(error) => self.writer.error(error),
        }
    }

    /// `COMMAND DOCS [name ...]`
    pub(crate) fn document_commands(&mut self, arguments: Arguments<'_>) {
        let mut entries = self.entries();
        if arguments.len() > 2 {
            entries.retain(|entry| {
                arguments.from(2).any(|name| name.eq_ignore_ascii_case(entry.name.as_bytes()))
            });
        }
        self.writer.map(entries.len());
        for entry in entries {
            self.writer.bulk(entry.name.as_bytes());
            self.writer.map(2);
            for text in ["summary", entry.summary, "group", entry.group] {
                self.writer.bulk(text.as_bytes());
            }
        }
    }
}

/// Returns whether a command is in one of Redis's ACL categories, as far as the table can tell.
fn is_in_category(entry: &Entry, category: &[u8]) -> bool {
    match category {
        b"read" => entry.right == Right::Read,
        b"write" => entry.is_write(),
        b"admin" => entry.right == Right::Admin,
        b"blocking" => entry.waits.is_some(),
        b"keyspace" => entry.group == "generic",
        b"sortedset" => entry.group == "sorted-set",
        b"transaction" => entry.group == "transactions",
        _ => entry.group.as_bytes() == category,
    }
}

/// Returns the keys among the words of a command, or the error of Redis.
fn find_keys(words: Arguments<'_>) -> Result<Vec<&[u8]>, &'static str> {
    const INVALID: &str = "ERR Invalid arguments specified for command";
    let entry = table::find(&words[0]).ok_or("ERR Invalid command specified")?;
    let KeyPlaces { first, last, step, movable } = entry.keys;
    if first == 0 && movable == Movable::None {
        return Err("ERR The command has no key arguments");
    }
    if entry.check(words.get(1), words.len()).is_err() {
        return Err("ERR Invalid number of arguments specified for command");
    }
    let words: Vec<&[u8]> = words.from(0).collect();
    let mut keys = Vec::new();
    if first > 0 {
        let last = if last < 0 { words.len() as i64 + last } else { last };
        let fixed = words.get(first as usize..=last as usize).ok_or(INVALID)?;
        keys.extend(fixed.iter().step_by(step as usize));
    }
    let more = match movable {
        Movable::None | Movable::Patterns => Some(&[][..]),
        Movable::Counted(place) => {
            let count = parse_integer(words[place]).and_then(|it| usize::try_from(it).ok());
            count.and_then(|count| words[place + 1..].get(..count))
        }
        Movable::Streams => {
            let after = after_option(&words[1..], "streams", &[("group", 2)]);
            after.filter(|it| !it.is_empty()).map(|it| &it[..it.len() / 2])
        }
        Movable::Destination => {
            let after = after_option(&words[2..], "store", &[("by", 1), ("get", 1)]);
            after.and_then(|it| it.get(..1)).or(Some(&[]))
        }
    };
    keys.extend(more.ok_or(INVALID)?);
    Ok(keys)
}

/// Returns the words after an option. `others` are the options whose values may look like its name,
/// each with the number of its values.
fn after_option<'w, 'a>(
    mut words: &'w [&'a [u8]],
    name: &str,
    others: &[(&str, usize)],
) -> Option<&'w [&'a [u8]]> {
    loop {
        let word = words.split_off_first()?;
        if is(word, name) {
            return Some(words);
        }
        let values = others.iter().find(|(other, _)| is(word, other)).map_or(0, |it| it.1);
        words = words.get(values..)?;
    }
}

fn describe(entry: &Entry, writer: &mut Writer) {
    writer.array(10);
    writer.bulk(entry.name.as_bytes());
    writer.integer(entry.arity);
    if matches!(entry.route, Route::Local | Route::Hub) {
        writer.set(0);
    } else {
        let has_movable_keys = entry.keys.movable != Movable::None;
        writer.set(1 + usize::from(has_movable_keys));
        writer.status(if entry.is_write() { "write" } else { "readonly" });
        if has_movable_keys {
            writer.status("movablekeys");
        }
    }
    for number in [entry.keys.first, entry.keys.last, entry.keys.step] {
        writer.integer(number);
    }
    // Libraries expect four more lists: permission categories, tips, key specifications and
    // subcommands. All are empty.
    writer.set(0);
    for _ in 0..3 {
        writer.array(0);
    }
}
