//! Remembers the keys of the source, and compares them with those of the target after the copy.

use super::key::Ttl;
use super::source::Source;
use super::target::Target;
use super::wire::{Reply, command};
use crate::cli::output::{Progress, warn};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

/// A TTL is known a little late, so the source may drop a key this much earlier.
const TTL_SLACK: Duration = Duration::from_secs(1);

/// How often a scan of a cluster starts, at most. A cursor is lost with its server.
pub(crate) const SCANS: usize = 10;

/// Stands for a name, which can have 64 KiB. With 128 bits, no two names have the same one.
type Fingerprint = [u64; 2];

#[derive(Default)]
pub(crate) struct Seen(BTreeMap<Fingerprint, SeenKey>);

#[derive(Default)]
struct SeenKey {
    deadline: Option<Instant>,
    is_at_target: bool,
}

fn fingerprint(name: &[u8]) -> Fingerprint {
    [0_u8, 1].map(|half| {
        let mut hasher = DefaultHasher::new();
        (half, name).hash(&mut hasher);
        hasher.finish()
    })
}

impl Seen {
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns whether a key is new. `SCAN` can return a key several times.
    pub(crate) fn insert(&mut self, name: &[u8]) -> bool {
        let count = self.count();
        self.0.entry(fingerprint(name)).or_default();
        self.count() > count
    }

    pub(crate) fn set_ttl(&mut self, name: &[u8], ttl: Ttl) {
        let deadline = ttl.read_at.checked_add(Duration::from_millis(ttl.millis));
        self.0.insert(fingerprint(name), SeenKey { deadline, is_at_target: false });
    }

    pub(crate) fn remove(&mut self, name: &[u8]) {
        self.0.remove(&fingerprint(name));
    }

    pub(crate) fn append(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    /// Reports the keys that only one side has, unless they may have expired.
    pub(crate) fn compare(
        mut self,
        source: &mut Source,
        target: &mut Target,
    ) -> Result<(), String> {
        let mut progress = Progress::default();
        progress.show("comparing the keys of both sides");
        self.scan_target(source, target)?;
        let soon = Instant::now() + TTL_SLACK;
        let absent = self.0.values().filter(|it| !it.is_at_target);
        let missing = absent.filter(|it| it.deadline.is_none_or(|at| at > soon)).count();
        let (name, report) = (target.link.direction.target(), &mut target.report);
        if missing > report.left_out {
            report.warnings.push(format!(
                "missing: keys of database {} that {name} has evicted, or a client has deleted: {}",
                report.database,
                missing - report.left_out
            ));
        }
        Ok(())
    }

    /// Marks the keys that the target has, and adds its other keys to the report.
    fn scan_target(&mut self, source: &mut Source, target: &mut Target) -> Result<(), String> {
        let heading = target.report.only_at_target();
        let of_other_databases = target.report.under(&heading).clone();
        let (mut cursor, mut scans) = (b"0".to_vec(), 1);
        loop {
            let page = target.link.ask(command!["SCAN", cursor, "COUNT", "1000"])?;
            if page.code() == Some("ERR") && scans < SCANS {
                *target.report.under(&heading) = of_other_databases.clone();
                (cursor, scans) = (b"0".to_vec(), scans + 1);
                continue;
            }
            let page = target.link.accepted(page)?;
            for name in self.others(source, page.at(1).items())? {
                let text = name.bytes().escape_ascii().to_string();
                if text.starts_with("kvraft-import:") || text.starts_with("kvraft-export:") {
                    warn(&format!("{text} is a temporary key. Delete it if its run has ended"));
                } else {
                    target.report.name(name.bytes(), &heading);
                }
            }
            if page.at(0).number().unwrap_or(0) == 0 {
                return Ok(());
            }
            cursor = page.at(0).bytes().to_vec();
        }
    }

    fn others<'a>(
        &mut self,
        source: &mut Source,
        names: &'a [Reply],
    ) -> Result<Vec<&'a Reply>, String> {
        let (mut others, mut doubtful) = (Vec::new(), Vec::new());
        for name in names {
            let Some(key) = self.0.get_mut(&fingerprint(name.bytes())) else {
                others.push(name);
                continue;
            };
            key.is_at_target = true;
            // The counters of a replica don't tell whether such a key expired or was deleted.
            if let Some(deadline) = key.deadline
                && source.before.is_replica()
            {
                doubtful.push((name, deadline));
            }
        }
        let replies = source.pipeline(doubtful.iter().map(|it| command!["TYPE", it.0]))?;
        for ((name, deadline), reply) in doubtful.into_iter().zip(replies) {
            if reply.bytes() == b"none" && deadline > Instant::now() + TTL_SLACK {
                others.push(name);
            }
        }
        Ok(others)
    }
}
