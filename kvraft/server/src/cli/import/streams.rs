//! Copies a stream with its groups, consumers and pending entries.

use super::copy::{Copier, Key, PAGE, Stop, ensure};
use super::report::{CHANGED, TOO_LARGE};
use super::wire::{Command, Reply, command, size};
use kvraft::store::MAX_VALUE;

/// How many fields and values an entry can have. Lua can't pass many more to a command.
const MAX_WORDS: usize = 7_000;

impl Copier<'_> {
    pub fn copy_stream(&mut self, key: &Key<'_>, mut piece: Reply) -> Result<(), Stop> {
        let (draft, mut count, mut last) = (self.target.draft.clone(), 0, Vec::new());
        // Only this creates a stream that has never had an entry.
        self.target.step(command!["XGROUP", "CREATE", draft, "", "0", "MKSTREAM"])?;
        self.target.step(command!["XGROUP", "DESTROY", draft, ""])?;
        loop {
            for entry in piece.items() {
                let words = entry.at(1).items();
                ensure(words.len() <= MAX_WORDS && size(words) <= MAX_VALUE, TOO_LARGE)?;
                (count, last) = (count + 1, entry.at(0).bytes().to_vec());
                let mut add = command!["XADD", draft, last];
                add.extend(words.iter().map(|it| it.bytes().to_vec()));
                self.target.step(add)?;
            }
            let Some(next) = next_id(&piece, key.piece()) else { break };
            self.show_elements(key, count);
            piece = self.read(command![
                "XRANGE",
                key.name,
                next,
                "+",
                "COUNT",
                key.piece().to_string()
            ])?;
        }
        let info = self.read(command!["XINFO", "STREAM", key.name])?;
        ensure(info.field("length").number() == Some(count), CHANGED)?;
        ensure(info.field("last-entry").at(0).bytes() == last, CHANGED)?;
        let mut set_id = command!["XSETID", draft, info.field("last-generated-id")];
        set_id.extend(option("ENTRIESADDED", info.field("entries-added")));
        set_id.extend(option("MAXDELETEDID", info.field("max-deleted-entry-id")));
        self.target.step(set_id)?;
        let groups = self.read(command!["XINFO", "GROUPS", key.name])?;
        groups.items().iter().try_for_each(|group| self.copy_group(key.name, group))
    }

    fn copy_group(&mut self, key: &[u8], info: &Reply) -> Result<(), Stop> {
        let (draft, group) = (self.target.draft.clone(), info.field("name"));
        let mut create =
            command!["XGROUP", "CREATE", draft, group, info.field("last-delivered-id")];
        create.extend(option("ENTRIESREAD", info.field("entries-read")));
        self.target.step(create)?;
        for consumer in self.read(command!["XINFO", "CONSUMERS", key, group])?.items() {
            self.target.step(command![
                "XGROUP",
                "CREATECONSUMER",
                draft,
                group,
                consumer.field("name")
            ])?;
        }
        let mut next = Some("-".to_string());
        while let Some(from) = next {
            let piece = self.read(command!["XPENDING", key, group, from, "+", PAGE.to_string()])?;
            for pending in piece.items() {
                let [id, consumer, idle, count] = [0, 1, 2, 3].map(|it| pending.at(it));
                let mut claim = command!["XCLAIM", draft, group, consumer, "0", id];
                claim.extend(command!["IDLE", idle, "RETRYCOUNT", count, "FORCE", "JUSTID"]);
                self.target.named_step(claim, command![key, group, id].join(&b' '))?;
            }
            next = next_id(&piece, PAGE);
        }
        Ok(())
    }
}

/// Returns an option with its value, or nothing if the source has no value for it.
fn option(name: &str, value: &Reply) -> Command {
    if *value == Reply::Null { Vec::new() } else { command![name, value] }
}

/// Returns the id at which the next piece begins, if this one is full.
fn next_id(piece: &Reply, full: u64) -> Option<String> {
    let last = piece.at(full as usize - 1).at(0).bytes();
    let (time, number) = str::from_utf8(last).ok()?.split_once('-')?;
    let (number, carry) = number.parse::<u64>().ok()?.overflowing_add(1);
    Some(format!("{}-{number}", time.parse::<u64>().ok()?.checked_add(carry.into())?))
}
