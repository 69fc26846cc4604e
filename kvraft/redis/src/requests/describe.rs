//! `COMMAND`, which shows the command table to clients.

use crate::connection::Connection;
use crate::entry::{Entry, Route};
use crate::table;
use replicated::resp::{Arguments, Writer};

impl Connection {
    /// Returns the commands that this client can use.
    fn entries(&self) -> Vec<&'static Entry> {
        let has_all = self.has_leader_path();
        table::all().filter(|entry| has_all || entry.works_with_groups()).collect()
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
                Some(entry) if has_all || entry.works_with_groups() => {
                    describe(entry, &mut self.writer);
                }
                _ => self.writer.null(),
            }
        }
    }

    /// `COMMAND LIST`. It also has subcommands, such as `config|get`.
    pub(crate) fn list_commands(&mut self) {
        let mut names = Vec::new();
        for entry in self.entries() {
            names.push(entry.name.to_string());
            for subcommand in entry.subcommands {
                names.push(format!("{}|{}", entry.name, subcommand.name));
            }
        }
        self.writer.bulks(&names);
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

fn describe(entry: &Entry, writer: &mut Writer) {
    writer.array(10);
    writer.bulk(entry.name.as_bytes());
    writer.integer(entry.arity);
    if matches!(entry.route, Route::Local | Route::Hub) {
        writer.set(0);
    } else {
        writer.set(1);
        writer.status(if entry.is_write() { "write" } else { "readonly" });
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
