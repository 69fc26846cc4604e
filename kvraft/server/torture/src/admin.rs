//! Runs commands such as `kvraft join`, and checks that the store is at rest.

use crate::clients::{LIMITS, Trouble};
use crate::connection::{Address, Connection, Reply};
use crate::fixed_keys::FixedKeys;
use crate::groups::{GROUP_FIGURES, Groups, in_group};
use crate::servers::{QUESTION_LIMIT, in_a_group};
use kvraft_engine::slots::{Slot, slot_of};
use serde_json::Value;
use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long no slot may arrive, in addition to the time for recovery. At a low speed, a group pauses after a large slot.
const LONGEST_PAUSE: Duration = Duration::from_secs(15);

/// Runs the program `kvraft` for the store.
pub(crate) struct Admin {
    program: PathBuf,
    /// The file with all commands and their output.
    pub log: PathBuf,
    /// For each group, the addresses for other groups, and those for clients.
    groups: Vec<(String, Vec<Address>)>,
    /// The version of the plan when the store was last at rest.
    version: AtomicU64,
    /// The highest number of a group at such a time.
    last_number: AtomicU64,
    /// The longest wait for rest, in milliseconds.
    longest_wait: AtomicU64,
}

impl Admin {
    /// Returns the program that the user has named, or else the `kvraft` beside this program.
    pub(crate) fn find_program(named: Option<&Path>) -> Result<PathBuf, String> {
        let beside = || std::env::current_exe().map(|it| it.with_file_name("kvraft"));
        let program = named.map_or_else(beside, |it| Ok(it.into())).map_err(|it| it.to_string())?;
        match Command::new(&program).arg("--version").output() {
            Ok(_) => Ok(program),
            Err(error) => Err(format!(
                "--groups needs {}: {error}. Build it with 'cargo build --release -p kvraft-server', or name it with --kvraft",
                program.display()
            )),
        }
    }

    pub(crate) fn new(program: PathBuf, folder: &Path, groups: &Groups) -> Self {
        let groups = groups.all.iter().map(|it| (it.peers(), it.addresses().to_vec())).collect();
        let (version, last_number, longest_wait) = Default::default();
        Self {
            program,
            log: folder.join("commands.log"),
            groups,
            version,
            last_number,
            longest_wait,
        }
    }

    /// Returns the addresses by which commands name a group.
    pub(crate) fn peers(&self, group: usize) -> &str {
        &self.groups[group].0
    }

    /// Returns the index of each group that answers, with its number in the store. That is 0 if it has left.
    pub(crate) fn numbers(&self) -> impl Iterator<Item = (usize, u64)> {
        let number = |server: &Address| server.figure(GROUP_FIGURES, "group", QUESTION_LIMIT);
        let groups = self.groups.iter().enumerate();
        groups.filter_map(move |(group, (_, all))| Some((group, all.iter().find_map(number)?)))
    }

    /// Returns the addresses of a group that is in the store, or else of the first one.
    fn member(&self) -> &str {
        self.peers(self.numbers().find(|(_, number)| *number > 0).map_or(0, |(group, _)| group))
    }

    fn command(&self, words: &[String]) -> Command {
        let mut command = Command::new(&self.program);
        let certificates = self.groups[0].1[0].certificates.iter();
        // Ctrl-C is for this program.
        in_a_group(&mut command)
            .args(words)
            .args(certificates.flat_map(|it| [Path::new("--certificates"), it]))
            .stdin(Stdio::null());
        command
    }

    /// Runs a command, and kills it once `is_late` returns true. Returns whether it has succeeded.
    ///
    /// # Errors
    /// If it ends otherwise than with success or an error message, for example with a panic.
    pub(crate) fn run(&self, words: &[String], is_late: impl Fn() -> bool) -> Result<bool, String> {
        let line = format!("kvraft {}", words.join(" "));
        let run = || -> io::Result<_> {
            let mut log = File::options().create(true).append(true).open(&self.log)?;
            log.write_all(format!("$ {line}\n").as_bytes())?;
            let mut process = self.command(words).stdout(log.try_clone()?).stderr(log).spawn()?;
            while !is_late() {
                if let Some(status) = process.try_wait()? {
                    return Ok(Some(status));
                }
                sleep(Duration::from_millis(5));
            }
            process.kill().and_then(|()| process.wait()).map(|_| None)
        };
        match run().map_err(|error| format!("can't run '{line}': {error}"))? {
            None => Ok(false),
            Some(status) if matches!(status.code(), Some(0 | 1)) => Ok(status.success()),
            Some(status) => Err(format!("'{line}' ended with {status}")),
        }
    }

    /// Lets a group join while there are no faults. Repeats that for up to `limit`, because servers may have just started.
    pub(crate) fn join(
        &self,
        group: usize,
        groups: &mut Groups,
        limit: Duration,
    ) -> Result<(), String> {
        let words = ["join", self.peers(group), "--split", "--store", self.member()];
        let words = words.map(String::from);
        let end = Instant::now() + limit;
        while !self.run(&words, || false)? {
            groups.check()?;
            if Instant::now() > end {
                let why = format!("it can't join within {} s", limit.as_secs());
                return Err(in_group(group, self.groups.len(), why));
            }
            sleep(Duration::from_millis(100));
        }
        Ok(())
    }

    /// Waits until no slot has to move, and each server has as many keys as the slots of its group.
    ///
    /// # Errors
    /// If no slot arrives for long, or one of the fixed keys is missing.
    pub(crate) fn wait_for_rest(
        &self,
        fixed_keys: &FixedKeys,
        groups: &mut Groups,
        recovery: Duration,
    ) -> Result<(), String> {
        let start = Instant::now();
        let (mut fewest, mut since) = (u64::MAX, start);
        loop {
            let status = self.status()?;
            let why = match self.find_unrest(&status, fixed_keys, groups) {
                Ok(None) => {
                    self.on_rest(&status, start.elapsed());
                    return Ok(());
                }
                Ok(Some(why)) => why,
                Err(Trouble::Lost) => "a server doesn't answer".into(),
                Err(Trouble::Wrong(why)) => return Err(why),
            };
            groups.check()?;
            if let Some(slots) = status["moves"]["slots"].as_u64().filter(|it| *it < fewest) {
                (fewest, since) = (slots, Instant::now());
            }
            if since.elapsed() > recovery + LONGEST_PAUSE {
                return Err(format!(
                    "the store isn't at rest {} s after the last fault or move: {why}. 'kvraft status --json' shows\n{status}",
                    since.elapsed().as_secs()
                ));
            }
            sleep(Duration::from_millis(200));
        }
    }

    /// Returns the document of `kvraft status`, or null if it prints none.
    fn status(&self) -> Result<Value, String> {
        let output = self.command(&["status", "--json", self.member()].map(String::from)).output();
        let output = output.map_err(|error| format!("can't run 'kvraft status': {error}"))?;
        Ok(serde_json::from_slice(&output.stdout).unwrap_or_default())
    }

    /// Returns why the store isn't at rest, or `None` if it is.
    fn find_unrest(
        &self,
        status: &Value,
        fixed_keys: &FixedKeys,
        groups: &Groups,
    ) -> Result<Option<String>, Trouble> {
        let rows = status["groups"].as_array().ok_or(Trouble::Lost)?;
        let is_done =
            |row: &Value| row["slots"] == row["planned_slots"] && row["leaving_slots"] == "none";
        if !status["moves"].is_null() || !rows.iter().all(is_done) {
            return Ok(Some("slots aren't in their places".into()));
        }
        let keys =
            fixed_keys.scan(&mut Connection::open(&self.groups[0].1[0], LIMITS.end)?, 1000)?;
        for (peers, servers) in &self.groups {
            // A group that has left has no row.
            let row = rows.iter().find(|row| row["servers"][0].as_str() == peers.split(',').next());
            let slots = parse_slots(row.and_then(|row| row["slots"].as_str()).unwrap_or_default());
            let is_own = |slot| slots.iter().any(|(first, last)| (first..=last).contains(&&slot));
            let expected = keys.iter().filter(|key| is_own(slot_of(key.as_bytes()))).count();
            for server in servers {
                let found = stored_keys(server)?;
                if found != expected {
                    let name = groups.name(server);
                    return Ok(Some(format!(
                        "{name} has {found} keys, but its slots have {expected}"
                    )));
                }
            }
        }
        Ok(None)
    }

    /// Notes the figures for the summary.
    fn on_rest(&self, status: &Value, waited: Duration) {
        self.longest_wait.fetch_max(waited.as_millis() as u64, Ordering::Relaxed);
        let rows = status["groups"].as_array().into_iter().flatten();
        let number = rows.filter_map(|row| row["group"].as_u64()).max();
        self.last_number.fetch_max(number.unwrap_or(0), Ordering::Relaxed);
        let version = |server: &Address| server.figure(GROUP_FIGURES, "plan_version", LIMITS.end);
        let latest = self.groups.iter().filter_map(|(_, servers)| version(&servers[0])).max();
        self.version.fetch_max(latest.unwrap_or(0), Ordering::Relaxed);
    }
}

impl fmt::Display for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // At the start, each group adds 1 to both figures.
        let since_start =
            |it: &AtomicU64| it.load(Ordering::Relaxed).saturating_sub(self.groups.len() as u64);
        let [changes, joins] = [&self.version, &self.last_number].map(since_start);
        let wait = Duration::from_millis(self.longest_wait.load(Ordering::Relaxed)).as_secs_f64();
        write!(
            f,
            "{changes} plan changes, {joins} joins after leaving, at most {wait:.1} s to come to rest"
        )
    }
}

/// Returns the first and the last slot of each range in a text such as `0-99,200` or `none`.
fn parse_slots(text: &str) -> Vec<(Slot, Slot)> {
    let ranges = text.split(',').map(|range| range.split_once('-').unwrap_or((range, range)));
    ranges.filter_map(|(first, last)| first.parse().ok().zip(last.parse().ok())).collect()
}

/// Returns how many keys a server has in its own replica.
fn stored_keys(server: &Address) -> Result<usize, Trouble> {
    let reply = Connection::open(server, LIMITS.end)?.ask(&["INFO", "keyspace"])?;
    let Reply::Value(Some(info)) = reply else { return Err(Trouble::Lost) };
    // An empty server has no such line.
    let Some((_, rest)) = info.split_once("db0:keys=") else { return Ok(0) };
    let count = rest.split(',').next().and_then(|count| count.parse().ok());
    count.ok_or_else(|| format!("INFO keyspace was answered with {info:?}").into())
}
