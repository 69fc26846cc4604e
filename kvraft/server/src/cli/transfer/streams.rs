//! Copies a stream with its groups, consumers and pending entries.

use super::copy::Copier;
use super::key::{Key, Stop, ensure};
use super::pieces::{PAGE, Pieces, next_id, read_info};
use super::report::{CHANGED, PRODUCER_IDS, RELEASED_ENTRY};
use super::wire::{Command, Reply, command};

/// The size of a pending entry in a reply, without the name of its consumer.
const PENDING_BYTES: u64 = 128;

impl Copier<'_> {
    pub(crate) fn copy_stream(&mut self, key: &Key<'_>) -> Result<(), Stop> {
        let (temp_key, mut count, mut last) = (self.target.temp_key.clone(), 0, Vec::new());
        // Only this creates a stream that has never had an entry.
        self.target.step(command!["XGROUP", "CREATE", temp_key, "", "0", "MKSTREAM"])?;
        self.target.step(command!["XGROUP", "DESTROY", temp_key, ""])?;
        let mut pieces = Pieces::of(key, self.source);
        while let Some(piece) = pieces.next(self.source)? {
            for entry in piece.items() {
                (count, last) = (count + 1, entry.at(0).bytes().to_vec());
                let mut add = command!["XADD", temp_key, last];
                for word in entry.at(1).items() {
                    self.check_size(word.bytes().len() as u64)?;
                    add.push(word.bytes().to_vec());
                }
                self.target.step(add)?;
            }
            if count < key.length {
                self.show_elements(key, count);
            }
        }
        let info = read_info(self.source, key, command!["XINFO", "STREAM", key.name])?;
        ensure(info.field("length").number() == Some(count), CHANGED)?;
        ensure(info.field("last-entry").at(0).bytes() == last, CHANGED)?;
        let mut set_id = command!["XSETID", temp_key, info.field("last-generated-id")];
        set_id.extend(option("ENTRIESADDED", info.field("entries-added")));
        set_id.extend(option("MAXDELETEDID", info.field("max-deleted-entry-id")));
        self.target.step(set_id)?;
        if info.field("iids-tracked").number() > Some(0) {
            self.target.report.leave_out(key.name, PRODUCER_IDS);
        }
        let groups = read_info(self.source, key, command!["XINFO", "GROUPS", key.name])?;
        groups.items().iter().try_for_each(|group| self.copy_group(key, group))
    }

    fn copy_group(&mut self, key: &Key<'_>, info: &Reply) -> Result<(), Stop> {
        let (temp_key, group) = (self.target.temp_key.clone(), info.field("name"));
        let mut create =
            command!["XGROUP", "CREATE", temp_key, group, info.field("last-delivered-id")];
        create.extend(option("ENTRIESREAD", info.field("entries-read")));
        self.target.step(create)?;
        let ask = command!["XINFO", "CONSUMERS", key.name, group];
        let mut longest_name = 0;
        for consumer in read_info(self.source, key, ask)?.items() {
            let name = consumer.field("name");
            longest_name = longest_name.max(name.bytes().len() as u64);
            self.target.step(command!["XGROUP", "CREATECONSUMER", temp_key, group, name])?;
        }
        let mut next = Some("-".to_string());
        while let Some(from) = next {
            let fitting = self.source.memory.piece() / (PENDING_BYTES + longest_name);
            let count = fitting.clamp(1, PAGE);
            let ask = command!["XPENDING", key.name, group, from, "+", count.to_string()];
            let piece = self.read(ask)?;
            for pending in piece.items() {
                self.copy_pending(key, group, pending)?;
            }
            next = next_id(&piece, count);
        }
        Ok(())
    }

    fn copy_pending(&mut self, key: &Key<'_>, group: &Reply, entry: &Reply) -> Result<(), String> {
        let [id, consumer, idle, deliveries] = [0, 1, 2, 3].map(|it| entry.at(it));
        let name = command![key.name, group, id].join(&b' ');
        let mut claim = command!["XCLAIM", self.target.temp_key, group, consumer, "0", id];
        if idle.bytes() == b"-1" {
            // After `XNACK`, it has no consumer, and any `XAUTOCLAIM` takes it at once.
            self.target.report.leave_out(&name, RELEASED_ENTRY);
            claim.extend(command!["TIME", "1"]);
        } else {
            claim.extend(command!["IDLE", idle]);
        }
        claim.extend(command!["RETRYCOUNT", deliveries, "FORCE", "JUSTID"]);
        self.target.named_step(claim, name)
    }
}

/// Returns an option with its value, or nothing if the source has no value for it.
fn option(name: &str, value: &Reply) -> Command {
    if *value == Reply::Null { Vec::new() } else { command![name, value] }
}
