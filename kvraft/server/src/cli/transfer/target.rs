//! Writes keys to the target in batches.
//!
//! A string is a plain `SET`, which can be repeated, and works in a split database. A collection
//! grows under a temporary name, and is then renamed. A script does many such steps together, so
//! that one `ONCE` covers them at a cluster.
//!
//! When a database moves, its new group refuses the session, and can't tell whether the latest
//! batch was done. So with groups, the script keeps its outcome in a second temporary key, the
//! *receipt*. That moves with the database, so a new session can repeat the batch. A database
//! that has no room for the receipt does without it, so a move ends its copy with an error.

use super::cluster_mode::TempKeyNames;
use super::databases::Selected;
use super::direction::Direction;
use super::link::{Link, MAX_BULK, pauses_for_disks};
use super::memory::Memory;
use super::report::{DELETED_ENTRY, TransferReport};
use super::tally::{Tally, adds_rows};
use super::warnings::has_all_slots;
use super::wire::{Command, Reply, command, size};
use crate::admin::client::{Info, check_version, has_groups, keys_by_database, number};
use kvraft_host::resp::ErrorReply;
use kvraft_store::{DATABASES, MAX_KEY, MAX_VALUE};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::rc::Rc;

/// A batch is sent when it has this many bytes or words. Other clients wait while it runs.
pub(crate) const BATCH_BYTES: usize = 1 << 20;
const BATCH_WORDS: usize = 2_000;

/// A step with more bytes or words runs without the script, because Lua has lower limits than a
/// command.
const SCRIPT_BYTES: usize = 2 * BATCH_BYTES;
const SCRIPT_WORDS: usize = 7_000;

/// A receipt has two bytes for each step of a batch, so it counts less than this.
pub(crate) const RECEIPT_BYTES: u64 = 2 * BATCH_WORDS as u64;

pub(crate) struct Target {
    pub link: Link,
    /// Its answer to `INFO` before the copy.
    pub info: Info,
    pub replace: bool,
    /// Whether groups have split the selected database, so that it has only strings.
    pub is_split: bool,
    /// The size of the largest value or element that the selected database takes.
    pub max_value: usize,
    pub report: TransferReport,
    /// While this is set, keys are counted here, and not written.
    pub tally: Option<Tally>,
    /// The databases that the copy fills so far that a receipt would exceed their limits.
    pub full_databases: BTreeSet<u32>,
    /// The temporary name of the collection that is being copied.
    pub temp_key: Vec<u8>,
    /// Set for a Redis in cluster mode. Each collection then has its own temporary key and batches.
    temp_key_names: Option<TempKeyNames>,
    has_temp_key: bool,
    /// The collection that new steps belong to.
    key: Rc<[u8]>,
    /// The last collection of which the target has refused a step. Its other steps are dropped.
    refused: Option<Rc<[u8]>>,
    batch: Batch,
    session: Reply,
    number: u64,
    /// The name of the receipt, if the target has groups.
    receipt: Option<String>,
    /// How many batches with a receipt were sent since it was last deleted.
    batches: u64,
}

#[derive(Default)]
struct Batch {
    strings: Vec<Command>,
    steps: Vec<Step>,
    bytes: usize,
    words: usize,
}

struct Step {
    command: Command,
    key: Rc<[u8]>,
    /// What the report shows if the step has no effect.
    name: Vec<u8>,
}

impl Target {
    pub(crate) fn connect(mut link: Link, replace: bool) -> Result<Self, String> {
        let id = getrandom::u64().map_err(|error| format!("no random numbers: {error}"))?;
        // A server that has just started knows its groups only after a read.
        let count = link.ask(command!["DBSIZE"])?;
        if count.needs_login() {
            let server = link.server();
            return Err(format!(
                "{server} needs a password: put it into the variable REDISCLI_AUTH"
            ));
        }
        let info = link.pipeline(&[command!["INFO"]])?[0].info();
        check_kind(&mut link, &info)?;
        let direction = link.direction;
        let receipt = has_groups(&info).then(|| format!("kvraft-import:{id:x}:receipt"));
        let temp_key = format!("kvraft-{}:{id:x}", direction.name());
        let temp_key_names = (mode(&info) == Some("cluster")).then(|| TempKeyNames::new(&temp_key));
        Ok(Self {
            link,
            replace,
            is_split: false,
            info,
            max_value: 0,
            report: TransferReport::new(direction),
            tally: None,
            full_databases: BTreeSet::new(),
            temp_key: temp_key.into(),
            temp_key_names,
            has_temp_key: false,
            key: Rc::default(),
            refused: None,
            batch: Batch::default(),
            session: Reply::Null,
            number: 0,
            receipt,
            batches: 0,
        })
    }

    /// Returns whether groups have split a database.
    pub(crate) fn splits(&self, database: u32) -> bool {
        let is_whole = self.info.get("database_0").is_some_and(|it| it == "whole");
        database == 0 && has_groups(&self.info) && !is_whole
    }

    fn receipt(&self) -> Option<String> {
        let is_full = self.full_databases.contains(&self.report.database);
        if is_full { None } else { self.receipt.clone() }
    }

    /// Selects the database for the next keys, and finds out what it takes.
    pub(crate) fn select(&mut self, database: u32) -> Result<Selected, String> {
        let selected = self.link.select(database)?;
        if matches!(selected, Selected::Done) {
            self.is_split = self.splits(database);
            let limit = self.link.ask(command!["CONFIG", "GET", "proto-max-bulk-len"])?;
            // Some providers refuse `CONFIG`.
            let usual = if self.link.direction == Direction::Import { MAX_VALUE } else { MAX_BULK };
            self.max_value = max_value(&limit).unwrap_or(usual);
            // A group refuses a session from before the arrival of a database.
            self.number = 0;
            self.report.database = database;
        }
        Ok(selected)
    }

    /// Returns the number of keys in each database that had some before the copy. A cluster's
    /// keys are counted now, because `INFO` shows one replica of one group, which may lag.
    pub(crate) fn sizes(&mut self) -> Result<BTreeMap<u32, u64>, String> {
        if self.link.direction == Direction::Export {
            return Ok(keys_by_database(&self.info));
        }
        let mut sizes = BTreeMap::new();
        for number in 0..DATABASES.into() {
            if matches!(self.link.select(number)?, Selected::Done)
                && let Some(keys @ 1..) = self.link.ask(command!["DBSIZE"])?.number()
            {
                sizes.insert(number, keys);
            }
        }
        Ok(sizes)
    }

    pub(crate) fn set(
        &mut self,
        key: &[u8],
        value: &[u8],
        millis: Option<String>,
    ) -> Result<(), String> {
        if let Some(tally) = &mut self.tally {
            tally.set(key, value);
            return Ok(());
        }
        let mut set = command!["SET", key, value];
        set.extend(millis.into_iter().flat_map(|it| command!["PX", it]));
        set.extend((!self.replace).then(|| b"NX".into()));
        self.batch_with_space_for(&set).map(|batch| batch.strings.push(set))
    }

    /// Begins a collection. [`finish`](Self::finish) or [`discard`](Self::discard) ends it.
    pub(crate) fn begin(&mut self, key: &[u8]) {
        self.key = key.into();
        if let Some(names) = &self.temp_key_names {
            self.temp_key = names.beside(key);
        }
    }

    /// Adds a command for the temporary key.
    pub(crate) fn step(&mut self, command: Command) -> Result<(), String> {
        self.named_step(command, Vec::new())
    }

    pub(crate) fn named_step(&mut self, command: Command, name: Vec<u8>) -> Result<(), String> {
        let is_large = size(&command) > SCRIPT_BYTES || command.len() > SCRIPT_WORDS;
        if let Some(tally) = &mut self.tally {
            tally.step(&command);
            if is_large {
                tally.longest_step = tally.longest_step.max(size(&command));
            }
            return Ok(());
        }
        if is_large {
            return self.run_large_step(&command);
        }
        let key = self.key.clone();
        self.batch_with_space_for(&command)
            .map(|batch| batch.steps.push(Step { command, key, name }))
    }

    /// Gives the temporary key its real name and its TTL.
    pub(crate) fn finish(&mut self, millis: Option<String>) -> Result<(), String> {
        self.last_step(command!["finish", self.key, millis.unwrap_or_default()])
    }

    pub(crate) fn discard(&mut self) -> Result<(), String> {
        self.last_step(command!["DEL", self.temp_key])
    }

    fn last_step(&mut self, command: Command) -> Result<(), String> {
        self.step(command)?;
        if self.temp_key_names.is_some() { self.flush() } else { Ok(()) }
    }

    fn batch_with_space_for(&mut self, command: &Command) -> Result<&mut Batch, String> {
        // A temporary name counts less than a row. So if a batch ends only before further rows, the
        // database is never larger than after the copy, which may fill it to the last byte.
        let is_full = self.batch.bytes >= BATCH_BYTES || self.batch.words >= BATCH_WORDS;
        if is_full && (command[0] == b"SET" || adds_rows(command)) {
            self.flush()?;
        }
        self.batch.bytes += size(command);
        self.batch.words += command.len();
        Ok(&mut self.batch)
    }

    pub(crate) fn flush(&mut self) -> Result<(), String> {
        if let Some(tally) = &mut self.tally {
            let replaced_at = self.replace.then_some(&mut self.link);
            return tally.flush(self.report.database, self.is_split, replaced_at);
        }
        let Batch { strings, steps, bytes, words } = mem::take(&mut self.batch);
        // Lua copies its arguments, and after a long word Redis allocates a buffer for another.
        let in_lua: usize = steps.iter().map(|it| size(&it.command)).sum();
        let buffer = strings.iter().map(|it| size(it)).max().unwrap_or(0);
        self.check_memory(bytes + in_lua + buffer, words)?;
        for (set, mut reply) in strings.iter().zip(self.link.repeat(&strings)?) {
            let retry = self.link.retry();
            while pauses_for_disks(&reply, &retry) {
                reply = self.link.ask(set.clone())?;
            }
            if reply.code() == Some("ERR") {
                self.report.on_refused(&set[1], &reply);
                continue;
            }
            // An attempt without an answer may have stored it.
            let is_stored = self.link.accepted(reply)? != Reply::Null
                || self.link.ask(command!["GET", set[1]])?.bytes() == set[2];
            self.report.on_sent(&set[1], is_stored);
        }
        self.run_steps(&steps)
    }

    /// Fails if Redis may evict keys to make room for this many bytes and words.
    fn check_memory(&mut self, bytes: usize, words: usize) -> Result<(), String> {
        if self.link.direction == Direction::Import || words == 0 {
            return Ok(());
        }
        let mut memory = Memory::new(&self.info, Info::new(), None);
        if memory.is_at_risk() {
            memory.update(&self.link.ask(command!["INFO", "memory"])?.info());
        }
        memory.check_write(bytes as u64, words as u64)
    }

    fn is_refused(&self, key: &Rc<[u8]>) -> bool {
        self.refused.as_ref().is_some_and(|it| Rc::ptr_eq(it, key))
    }

    fn run_steps(&mut self, steps: &[Step]) -> Result<(), String> {
        let dropped = steps.iter().take_while(|it| self.is_refused(&it.key)).count();
        let steps = &steps[dropped..];
        if steps.is_empty() {
            return Ok(());
        }
        let reply = self.run_script(steps)?;
        // The script gives its own errors another code. So the server has refused it as a whole,
        // and nothing was done: usually, a busy leader has run out of time.
        if reply.code() == Some("ERR") {
            if let [step] = steps {
                return self.on_refused(step.key.clone(), &reply);
            }
            return steps.chunks(steps.len().div_ceil(2)).try_for_each(|it| self.run_steps(it));
        }
        for (step, result) in steps.iter().zip(self.link.accepted(reply)?.items()) {
            let has_effect = result.number() == Some(1);
            if step.command[0] == b"finish" {
                self.report.on_sent(&step.key, has_effect);
            } else if !has_effect {
                self.report.leave_out(&step.name, DELETED_ENTRY);
            }
        }
        Ok(())
    }

    fn run_script(&mut self, steps: &[Step]) -> Result<Reply, String> {
        let mut keys = command![self.temp_key];
        keys.extend(self.receipt().map(String::into_bytes));
        if self.link.direction == Direction::Export {
            keys.push(self.temp_key.clone());
            let finished = steps.iter().filter(|it| it.command[0] == b"finish");
            keys.extend(finished.map(|it| it.key.to_vec()));
        }
        let mut script = command!["EVAL", include_str!("steps.lua"), keys.len().to_string()];
        script.append(&mut keys);
        script.extend([self.has_temp_key, self.replace].map(|it| vec![b'0' + u8::from(it)]));
        for step in steps {
            script.push(step.command.len().to_string().into());
            script.extend_from_slice(&step.command);
        }
        let reply = if self.receipt().is_some() {
            self.batches += 1;
            script.push(self.batches.to_string().into_bytes());
            self.run_across_moves(&script)?
        } else {
            self.run_once(&script)?
        };
        if reply.error().is_none() {
            self.has_temp_key = reply.at(steps.len()).number() == Some(1);
        }
        Ok(reply)
    }

    fn run_large_step(&mut self, command: &Command) -> Result<(), String> {
        self.flush()?;
        if self.is_refused(&self.key) {
            return Ok(());
        }
        // The bytes are in the argument, and again in the next buffer.
        self.check_memory(2 * size(command), command.len())?;
        let reply = self.run_across_moves(command)?;
        if reply.code() == Some("ERR") {
            return self.on_refused(self.key.clone(), &reply);
        }
        self.link.accepted(reply)?;
        // The script gives the temporary key a TTL. Without one, the command has created it anew.
        if self.has_temp_key
            && self.link.pipeline(&[command!["PTTL", self.temp_key]])?[0].number().is_none()
        {
            return Err("the temporary key has expired or was deleted".into());
        }
        self.has_temp_key = true;
        let reply = self.run_script(&[])?;
        self.link.accepted(reply).map(|_| ())
    }

    fn on_refused(&mut self, key: Rc<[u8]>, error: &Reply) -> Result<(), String> {
        self.report.on_refused(&key, error);
        (self.refused, self.has_temp_key) = (Some(key), false);
        let delete = command!["DEL", self.temp_key];
        let reply = self.run_across_moves(&delete)?;
        self.link.accepted(reply).map(|_| ())
    }

    /// Runs a command, in a new session if a move ends the present session. The command must append
    /// to the temporary key, or be harmless to repeat. Returns null if its reply was lost.
    fn run_across_moves(&mut self, command: &Command) -> Result<Reply, String> {
        if self.receipt().is_none() {
            return self.run_once(command);
        }
        let length = self.length_of_temp_key(command)?;
        let mut reply = self.run_once(command)?;
        let retry = self.link.retry();
        while reply.known_error() == Some(ErrorReply::Forgotten)
            && retry.wait("the database moves to another group").is_ok()
        {
            if self.length_of_temp_key(command)? > length {
                return Ok(Reply::Null);
            }
            self.number = 0;
            reply = self.run_once(command)?;
        }
        Ok(reply)
    }

    /// Returns the number of elements in the temporary key, if this command appends to it.
    fn length_of_temp_key(&mut self, command: &Command) -> Result<Option<u64>, String> {
        let name = match command[0].as_slice() {
            b"RPUSH" => "LLEN",
            b"XADD" => "XLEN",
            _ => return Ok(None),
        };
        Ok(self.link.pipeline(&[command![name, self.temp_key]])?[0].number())
    }

    /// Deletes the receipt, after the last batch of a database.
    pub(crate) fn delete_receipt(&mut self) -> Result<(), String> {
        if let Some(receipt) = &self.receipt
            && self.batches > 0
        {
            self.link.pipeline(&[command!["DEL", receipt]])?;
            self.batches = 0;
        }
        Ok(())
    }

    pub(crate) fn run_once(&mut self, command: &Command) -> Result<Reply, String> {
        self.number += 1;
        if self.link.direction == Direction::Export {
            return Ok(self.link.repeat(std::slice::from_ref(command))?.remove(0));
        }
        if self.number == 1 {
            self.session = self.link.pipeline(&[command!["SESSION"]])?.remove(0);
        }
        let retry = self.link.retry();
        loop {
            let mut once = command!["ONCE", self.session, self.number.to_string()];
            once.extend_from_slice(command);
            let reply = self.link.ask(once)?;
            if !pauses_for_disks(&reply, &retry) {
                return Ok(reply);
            }
            self.number += 1;
        }
    }

    /// Returns a line for the report if Redis has evicted keys to make room for the copy.
    pub(crate) fn evictions(&mut self) -> Result<Option<String>, String> {
        if self.link.direction == Direction::Import {
            return Ok(None);
        }
        let after = self.link.ask(command!["INFO", "stats"])?.info();
        let [before, after] =
            [&self.info, &after].map(|it| number(it, "evicted_keys").unwrap_or(0));
        let count = after.saturating_sub(before);
        Ok((count > 0).then(|| {
            format!("Redis has evicted {count} keys meanwhile. Raise its maxmemory, and repeat.")
        }))
    }

    /// Tries to delete the temporary keys that a failure may have left.
    pub(crate) fn close(mut self) -> TransferReport {
        if self.number > 0 {
            let mut delete = command!["DEL", self.temp_key];
            delete.extend(self.receipt.take().map(String::into_bytes));
            self.link.attempt_once(delete);
        }
        for server in self.link.hung {
            self.report.warnings.push(format!(
                "{server} hung, and may still store some strings again. Restart it before clients \
                 write."
            ));
        }
        self.report
    }
}

fn mode(info: &Info) -> Option<&str> {
    info.get("redis_mode").or(info.get("server_mode")).map(String::as_str)
}

/// Checks that the target is what the command writes to.
fn check_kind(link: &mut Link, info: &Info) -> Result<(), String> {
    let why = match (link.direction, info.contains_key("leader_id"), mode(info)) {
        (Direction::Import, true, _) => {
            return check_version(info).map_err(|why| format!("{}: {why}", link.server()));
        }
        (Direction::Import, false, _) => {
            return Err(format!("--cluster: {} isn't a kvraft server", link.server()));
        }
        (_, true, _) => "a kvraft server. Name Redis first, and the cluster after --cluster",
        (_, _, Some("sentinel")) => "a Sentinel, which has no keys. Name its master",
        _ if info.get("role").is_some_and(|it| it == "slave") => "a replica. Name its master",
        (_, _, Some("cluster")) => {
            if has_all_slots(&link.pipeline(&[command!["CLUSTER", "NODES"]])?[0].text()) {
                return Ok(());
            }
            "a node of a Redis Cluster, which takes only some keys. Give it all slots first"
        }
        _ => return Ok(()),
    };
    Err(format!("the target {} is {why}", link.server()))
}

/// Reads the answer to `CONFIG GET proto-max-bulk-len`.
pub(crate) fn max_value(reply: &Reply) -> Option<usize> {
    let told = reply.at(1).number().and_then(|it| usize::try_from(it).ok());
    told.filter(|it| (MAX_KEY..=MAX_BULK).contains(it))
}

#[test]
fn only_a_plausible_limit_counts() {
    let answer = |text: &str| Reply::Array(vec![Reply::Null, Reply::Bytes(text.into())]);
    assert_eq!(max_value(&answer("67108864")), Some(64 << 20));
    for reply in [answer("0"), answer("-1"), answer("1mb"), answer("99999999999"), Reply::Null] {
        assert_eq!(max_value(&reply), None);
    }
}
