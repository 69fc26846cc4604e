//! The syncs of a server. They can be slow or hang, or one of them waits until the power is cut.
//!
//! Most bugs of a journal need a power cut between a write and its sync, or between two syncs. These moments are
//! short, so a random power cut would seldom hit them.

use crate::disk_cache::SyncedEnds;
use crate::hangs;
use labrpc::Rng;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// How long the power cut waits for a sync. New segments are rare, and an idle server has none.
const LIMIT: Duration = Duration::from_secs(5);

/// How long a sync waits for the power cut. It then goes on, so that a server can stop if this program was killed.
const LONGEST_WAIT: Duration = Duration::from_secs(10);

/// What the syncs of a server do. The server reads this from a file, which may change.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// By how many milliseconds each sync is delayed.
    pub delay: u64,
    /// Whether all syncs wait until the plan changes.
    pub hangs: bool,
    /// Which sync waits for a power cut.
    pub last: Option<Last>,
}

/// The last sync before a power cut, which never begins.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Last {
    /// How the name of a file begins that must be new, and about to be synced. Empty if that doesn't matter.
    new_file: String,
    /// How many more syncs come first.
    skipped: u64,
    /// Whether all later syncs wait, too. Otherwise, other threads go on.
    stops_others: bool,
}

impl Last {
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        // A new file is followed by the sync of its folder, and by the next batch. Old segments become new ones, so
        // most can go wrong before the first sync of a segment.
        let moments = [("", 4), ("segment-", 1), ("segment-", 2), ("snapshot-", 4), ("parts-", 2)];
        let &(new_file, syncs) = rng.pick(&moments).expect("there are moments");
        let (skipped, stops_others) = (rng.below(syncs), rng.chance(1, 2));
        Self { new_file: new_file.into(), skipped, stops_others }
    }
}

impl Plan {
    pub(crate) fn write(&self, file: &Path) -> Result<(), String> {
        let last = self.last.as_ref();
        let last = last.map(|it| format!(" {} {} {}", it.skipped, it.stops_others, it.new_file));
        let write = || {
            // The last power cut may have left it.
            if reached(file).exists() {
                fs::remove_file(reached(file))?;
            }
            let new = file.with_extension("new");
            fs::write(
                &new,
                format!("{} {}{}", self.delay, u8::from(self.hangs), last.unwrap_or_default()),
            )?;
            fs::rename(new, file)
        };
        write().map_err(|error| format!("can't write {}: {error}", file.display()))
    }

    fn read(file: &Path) -> Self {
        let text = fs::read_to_string(file).unwrap_or_default();
        let mut words = text.split(' ');
        let mut number = || words.next().and_then(|word| word.parse().ok());
        let (delay, hangs, skipped) = (number().unwrap_or(0), number() == Some(1), number());
        let stops_others = words.next() == Some("true");
        let new_file = words.next().unwrap_or_default().to_string();
        Self { delay, hangs, last: skipped.map(|skipped| Last { new_file, skipped, stops_others }) }
    }
}

/// Returns the file that a server creates when the last sync of its plan waits.
fn reached(plan: &Path) -> PathBuf {
    plan.with_extension("reached")
}

/// Waits until a server with one of these plans has reached its last sync.
pub(crate) fn wait_for_last(plans: &[PathBuf]) {
    let end = Instant::now() + LIMIT;
    while Instant::now() < end && !plans.iter().any(|plan| reached(plan).exists()) {
        sleep(Duration::from_millis(1));
    }
}

/// What this process, which is a server, knows about its syncs.
struct Syncs {
    /// Which sync waits, and the file with the plan.
    last: Option<(Last, PathBuf)>,
    /// The files that were synced.
    known: BTreeSet<PathBuf>,
    /// Until when all syncs wait.
    hang_end: Option<Instant>,
    ends: SyncedEnds,
}

static SYNCS: Mutex<Syncs> = Mutex::new(Syncs {
    last: None,
    known: BTreeSet::new(),
    hang_end: None,
    ends: SyncedEnds::new(),
});

fn syncs() -> MutexGuard<'static, Syncs> {
    SYNCS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Lets the syncs of this process follow the plan in `file`. Without the file, nothing happens to them.
pub(crate) fn follow_plan(file: PathBuf) {
    let mut read = Plan::default();
    let mut update = move || {
        let plan = Plan::read(&file);
        if plan != read {
            read.clone_from(&plan);
            runtime::delay_syncs(plan.delay);
            let mut syncs = syncs();
            syncs.hang_end = plan.hangs.then(|| Instant::now() + hangs::LIMIT);
            syncs.last = plan.last.map(|last| (last, file.clone()));
        }
    };
    update();
    runtime::before_syncs(before_sync);
    spawn(move || {
        loop {
            sleep(Duration::from_millis(10));
            update();
        }
    });
}

/// What happens to a sync.
enum Outcome {
    GoesAhead,
    /// It goes ahead, but the next one may wait.
    ComesBeforeWait,
    Hangs,
    /// It creates this file, and waits.
    WaitsForPowerCut(PathBuf),
}

impl Syncs {
    fn hangs(&self) -> bool {
        self.hang_end.is_some_and(|end| Instant::now() < end)
    }

    fn decide(&mut self, path: &Path) -> Outcome {
        let is_new = self.known.insert(path.to_path_buf());
        if self.hangs() {
            return if self.ends.lacks(path) { Outcome::ComesBeforeWait } else { Outcome::Hangs };
        }
        let Some((last, plan)) = &mut self.last else { return Outcome::GoesAhead };
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_expected = last.new_file.is_empty() || is_new && name.starts_with(&last.new_file);
        if !is_expected {
            return Outcome::GoesAhead;
        }
        last.new_file.clear();
        if last.skipped > 0 {
            last.skipped -= 1;
            return Outcome::ComesBeforeWait;
        }
        let reached = reached(plan);
        if !last.stops_others {
            self.last = None;
        }
        Outcome::WaitsForPowerCut(reached)
    }

    fn prepare_wait(&mut self, path: &Path) {
        // The batch may be gone now, so the sync must not succeed.
        if let Err(error) = self.ends.make_volatile(path) {
            eprintln!("can't write to {}: {error}", path.display());
            std::process::exit(1);
        }
    }
}

/// Runs in each thread that syncs. While one waits, the server's loop may take steps.
fn before_sync(path: &Path) {
    let mut state = syncs();
    match state.decide(path) {
        Outcome::GoesAhead => state.ends.forget(path),
        Outcome::ComesBeforeWait => state.ends.note(path),
        Outcome::Hangs => {
            state.prepare_wait(path);
            drop(state);
            while syncs().hangs() {
                sleep(Duration::from_millis(5));
            }
        }
        Outcome::WaitsForPowerCut(reached) => {
            state.prepare_wait(path);
            drop(state);
            if File::create(reached).is_ok() {
                sleep(LONGEST_WAIT);
            }
        }
    }
}
