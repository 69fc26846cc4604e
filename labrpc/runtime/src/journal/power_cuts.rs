//! Cuts the power at every sync, on real files.
//!
//! A [`Recorder`] knows what is durable: the files as they were when they were last synced, and
//! their names as of the last sync of the folder. Before each sync, it copies the folder as a power
//! cut could leave it, with a random part of the later changes. Each copy must open, and have the
//! state before or after the batch that was being written. All parts that its snapshot names must
//! be there.

use super::{Journal, Options};
use crate::shortage::{is_shortage, shortage};
use labrpc::{Disk, Persister, Rng};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use tempfile::TempDir;

/// The files of a folder.
type Image = BTreeMap<String, Vec<u8>>;

/// Takes the place of a real sync in the unit tests.
pub(crate) fn sync_file(_file: &File, path: &Path) -> io::Result<()> {
    crate::tests::wait_at_gate(path);
    sync_open_folder(None, path)
}

/// Fails during a shortage. The journal calls this before it opens a file or starts a thread.
pub(crate) fn take_resource(path: &Path) -> io::Result<()> {
    let mut recorders = recorders();
    let Some(recorder) = recorders.iter_mut().find(|it| it.covers(path)) else { return Ok(()) };
    let is_refused = recorder.refusals & 1 == 1;
    recorder.refusals = recorder.refusals >> 1 | recorder.refusals & 1 << 63;
    if is_refused { Err(shortage("nothing is left".into())) } else { Ok(()) }
}

pub(crate) fn sync_open_folder(_folder: Option<&File>, path: &Path) -> io::Result<()> {
    let mut recorders = recorders();
    recorders.iter_mut().find(|it| it.covers(path)).map_or(Ok(()), |it| it.on_sync(path))
}

/// Writes a frame to a file. If the file needs more space than there is, writes only a part.
pub(crate) fn write_frame(mut file: &File, path: &Path, frame: &[u8]) -> io::Result<()> {
    let growth =
        (file.stream_position()? + frame.len() as u64).saturating_sub(file.metadata()?.len());
    let missing = growth.saturating_sub(free_bytes(path)) as usize;
    file.write_all(&frame[..frame.len() - missing])?;
    if missing > 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
}

/// Takes the place of [`fs::rename`].
pub(crate) fn rename(old: &Path, new: impl AsRef<Path>) -> io::Result<()> {
    let mut recorders = recorders();
    let recorder = recorders.iter_mut().find(|recorder| recorder.covers(old));
    let files = recorder.map(|recorder| {
        recorder.look();
        &mut recorder.files
    });
    fs::rename(old, &new)?;
    if let Some(files) = files {
        let file = files.remove(&name(old)).unwrap();
        files.insert(name(new.as_ref()), file);
    }
    Ok(())
}

pub(crate) fn free_bytes(path: &Path) -> u64 {
    let recorders = recorders();
    let recorder = recorders.iter().find(|recorder| recorder.covers(path));
    let recorder = recorder.filter(|it| !it.hides_free_space);
    recorder.map_or(u64::MAX, |it| it.capacity.saturating_sub(it.used_bytes()) as u64)
}

/// One for each folder that is recorded. The threads that create segments use them too.
static RECORDERS: Mutex<Vec<Recorder>> = Mutex::new(Vec::new());

fn recorders() -> MutexGuard<'static, Vec<Recorder>> {
    RECORDERS.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

pub(crate) struct Recorder {
    folder: PathBuf,
    rng: Rng,
    /// Each file has a number, which it keeps when its name changes.
    files: BTreeMap<String, u64>,
    next_file: u64,
    /// The contents of each file when it was last synced.
    synced: BTreeMap<u64, Vec<u8>>,
    /// The files when the folder was last synced.
    names: BTreeMap<String, u64>,
    /// The files that each power cut would have left.
    images: Vec<Image>,
    /// How many more syncs succeed.
    pub syncs_left: u64,
    /// Whether each of the next descriptors or threads is refused, from the lowest bit on. The
    /// highest one holds for all later ones.
    pub refusals: u64,
    /// The size of the disk in bytes. Only new files, and frames that make a file longer, need more
    /// space.
    pub capacity: usize,
    /// Whether the system doesn't know how much space is free.
    pub hides_free_space: bool,
    /// Whether each sync is preceded by a power cut. That takes long with large files.
    pub cuts_power: bool,
}

impl Recorder {
    /// Returns whether `path` is the folder, or a file in it.
    fn covers(&self, path: &Path) -> bool {
        path == self.folder || path.parent() == Some(self.folder.as_path())
    }

    /// Reads the folder, and notes which files are new.
    fn look(&mut self) -> Image {
        let image = read(&self.folder);
        self.files.retain(|name, _| image.contains_key(name));
        for name in image.keys() {
            self.files.entry(name.clone()).or_insert_with(|| {
                self.next_file += 1;
                self.next_file
            });
        }
        image
    }

    pub(crate) fn used_bytes(&self) -> usize {
        let files = fs::read_dir(&self.folder).unwrap().filter_map(|it| it.ok()?.metadata().ok());
        files.map(|file| file.len() as usize).sum()
    }

    fn on_sync(&mut self, path: &Path) -> io::Result<()> {
        if self.cuts_power {
            self.cut_power();
        }
        if self.syncs_left == 0 {
            return Err(io::Error::other("this sync fails"));
        }
        self.syncs_left -= 1;
        self.look();
        if path == self.folder {
            self.names.clone_from(&self.files);
            return Ok(());
        }
        let file = self.files[&name(path)];
        if self.used_bytes() > self.capacity && !self.synced.contains_key(&file) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.synced.insert(file, fs::read(path)?);
        Ok(())
    }

    pub(crate) fn cut_power(&mut self) {
        let written: BTreeMap<_, _> =
            self.look().into_iter().map(|(name, bytes)| (self.files[&name], bytes)).collect();
        // The chance that an unsynced change is lost, in quarters.
        let loss = self.rng.below(5) as u32;
        let sector = 64 << self.rng.below(2);
        let mut is_lost = || self.rng.chance(loss, 4);
        let mut image = Image::new();
        let names: BTreeSet<_> = self.names.keys().chain(self.files.keys()).collect();
        for name in names {
            let (was, is) = (self.names.get(name), self.files.get(name));
            let Some(file) = (if was != is && is_lost() { was } else { is }) else { continue };
            let old = self.synced.get(file).map_or(&[][..], Vec::as_slice);
            let new = written.get(file).map_or(old, Vec::as_slice);
            let mut bytes = vec![0; if is_lost() { old.len() } else { new.len() }];
            for (at, to) in bytes.chunks_mut(sector).enumerate() {
                let newest = if is_lost() { [old, new] } else { [new, old] };
                for (offset, to) in to.iter_mut().enumerate() {
                    let at = at * sector + offset;
                    // What was never written reads as zeros.
                    *to = *newest[0].get(at).or(old.get(at)).unwrap_or(&0);
                }
            }
            image.insert(name.clone(), bytes);
        }
        self.images.push(image);
    }
}

fn name(path: &Path) -> String {
    path.file_name().unwrap().to_str().unwrap().into()
}

/// Reads a folder. The thread that creates segments can delete a file meanwhile.
fn read(folder: &Path) -> Image {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.filter_map(|path| Some((name(&path), fs::read(&path).ok()?))).collect()
}

/// Creates a temporary folder, in memory where that is possible: without real syncs it is faster.
pub(crate) fn new_folder() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn write(image: &Image) -> TempDir {
    let folder = new_folder();
    for (name, bytes) in image {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    folder
}

/// A journal whose folder is recorded.
pub(crate) struct Recorded {
    folder: TempDir,
    options: Options,
}

impl Recorded {
    /// Starts to record `folder`. All files in it count as durable.
    pub(crate) fn new(folder: TempDir, options: Options, rng: Rng) -> Self {
        let mut recorder = Recorder {
            folder: folder.path().into(),
            rng,
            files: BTreeMap::new(),
            next_file: 0,
            synced: BTreeMap::new(),
            names: BTreeMap::new(),
            images: Vec::new(),
            syncs_left: u64::MAX,
            refusals: 0,
            capacity: usize::MAX,
            hides_free_space: false,
            cuts_power: true,
        };
        let image = recorder.look();
        recorder.synced = image.into_iter().map(|(name, it)| (recorder.files[&name], it)).collect();
        recorder.names.clone_from(&recorder.files);
        recorders().push(recorder);
        Self { folder, options }
    }

    pub(crate) fn with_recorder<R>(&self, f: impl FnOnce(&mut Recorder) -> R) -> R {
        let mut recorders = recorders();
        f(recorders.iter_mut().find(|recorder| recorder.folder == self.folder.path()).unwrap())
    }

    /// Makes the disk so small that this many bytes are free.
    pub(crate) fn leave_free(&self, bytes: usize) {
        self.with_recorder(|recorder| recorder.capacity = recorder.used_bytes() + bytes);
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn open(&self) -> Journal {
        Journal::open(self.folder.path(), self.options).unwrap()
    }

    /// Returns what the power cuts since the last call would have left.
    pub(crate) fn after_power_cuts(&self) -> impl Iterator<Item = TempDir> + use<> {
        let images = self.with_recorder(|recorder| std::mem::take(&mut recorder.images));
        BTreeSet::from_iter(images).into_iter().map(|image| write(&image))
    }

    /// Opens what the power cuts so far would have left. Each must have one of the states in
    /// `expected`.
    fn check_images(&self, expected: &[Disk], context: &str) {
        for folder in self.after_power_cuts() {
            let read = read_log(folder.path(), context);
            let journal = Journal::open(folder.path(), self.options)
                .unwrap_or_else(|error| panic!("{context}: {error}"));
            let log = journal.log().map(|index| (index, journal.record(index).to_vec()));
            assert_eq!(read, log.collect::<Vec<_>>(), "{context}: the reader finds another log");
            assert!(
                expected.contains(&journal.disk),
                "{context}: found {:?}, expected one of {expected:?}",
                journal.disk
            );
            check_parts(&journal, context);
        }
    }
}

/// Returns the log that a backup finds. It must not take the traces of a power cut for damage.
fn read_log(folder: &Path, context: &str) -> Vec<(u64, Vec<u8>)> {
    if !Journal::exists(folder).unwrap() {
        return Vec::new();
    }
    let reader = super::JournalReader::open(folder).unwrap();
    assert!(reader.has_end(), "{context}: {:?}", reader.damage(None));
    let read = |index| {
        let record = reader.record(index).filter(|it| it.confirmed_by == reader.last_batch());
        (index, record.unwrap_or_else(|| panic!("{context}: no record {index}")).bytes.to_vec())
    };
    reader.log().map(read).collect()
}

impl Drop for Recorded {
    fn drop(&mut self) {
        recorders().retain(|recorder| recorder.folder != self.folder.path());
    }
}

/// The sets of parts have these numbers.
const SETS: std::ops::Range<u64> = 0..6;

/// Returns what the tests save as this part.
pub(crate) fn part_contents(set: u64, number: u32) -> Vec<u8> {
    let number = u64::from(number);
    vec![(set * 32 + number + 1) as u8; ((set * 97 + number * 53) % 200) as usize]
}

/// Returns the sets that a snapshot names, with their lengths.
fn named_sets(snapshot: &[u8]) -> Vec<(u64, u32)> {
    labgob::decode::<(Vec<(u64, u32)>, Vec<u8>)>(snapshot).map_or_default(|it| it.0)
}

/// Checks that the parts which the snapshot names are there, and that all others are right or
/// missing.
fn check_parts(journal: &Journal, context: &str) {
    let named = named_sets(journal.snapshot());
    for set in SETS {
        let length = named.iter().find(|(it, _)| *it == set).map_or(0, |it| it.1);
        for number in 0..length + 5 {
            match journal.part(set, number) {
                Some(part) => assert_eq!(*part, part_contents(set, number), "{context}"),
                None => assert!(number >= length, "{context}: part {number} of {set} is missing"),
            }
        }
    }
}

/// Calls a random method that writes. Doesn't touch the parts that the `durable` snapshot names,
/// except that it can forget them with a new snapshot.
fn write_something(journal: &mut Journal, durable: &[(u64, u32)], rng: &mut Rng) {
    let log = journal.log();
    let near = |rng: &mut Rng| rng.between(log.start.saturating_sub(1)..log.end + 3);
    let bytes = |rng: &mut Rng, below| vec![rng.next_u64() as u8; rng.below(below) as usize];
    // Wait for the thread, so that the same seed gives the same run.
    while journal.parts.wait_for_all().is_err_and(|error| is_shortage(&error)) {}
    let length = |journal: &Journal, set| {
        (0..100).take_while(|&number| journal.part(set, number).is_some()).count() as u32
    };
    let mut protected = named_sets(journal.snapshot());
    protected.extend(durable);
    let may_save = |set| !protected.iter().any(|it| it.0 == set);
    match rng.below(22) {
        20 | 21 => journal.erase(),
        0 => journal.truncate(near(rng)),
        1 | 2 => journal.trim(near(rng)),
        3 | 8 => {
            let mut named: Vec<_> = SETS.map(|set| (set, length(journal, set))).collect();
            named.retain(|(_, length)| *length > 0 && rng.chance(1, 2));
            for (set, length) in named.iter_mut().filter(|it| may_save(it.0)) {
                journal.save_part(*set, *length, &part_contents(*set, *length));
                *length += 1;
            }
            journal.save_snapshot(&labgob::encode(&(&named, bytes(rng, 300))));
            let kept = SETS.filter(|set| named.iter().any(|it| it.0 == *set) || rng.chance(1, 4));
            journal.keep_parts(&kept.collect::<Vec<_>>());
        }
        4 | 5 => journal.save_state(&bytes(rng, 20)),
        6 => journal.append(near(rng).min(log.end), &bytes(rng, 50)),
        7 => journal.append(log.end, &bytes(rng, 1500)),
        9..14 => {
            let set = rng.between(SETS);
            if may_save(set) {
                let length = length(journal, set);
                for number in length..length + rng.below(4) as u32 {
                    journal.save_part(set, number, &part_contents(set, number));
                }
            }
        }
        _ => journal.append(log.end, &bytes(rng, 50)),
    }
}

/// Writes at random. Now and then the process stops, also while it starts, and the power may fail.
fn run(seed: u64, writes_during_syncs: bool, has_shortages: bool) {
    let (mut rng, mut refusals) = (Rng::new(seed), Rng::stream(seed, [2, 0, 0]));
    let options = Options { segment_bytes: 256 << rng.below(4) };
    let mut recorded = Recorded::new(new_folder(), options, Rng::stream(seed, [1, 0, 0]));
    let mut journal = None;
    // What the next start reads if only the process stops, and what a power cut can leave.
    let mut written = Disk::default();
    let mut possible = vec![written.clone()];
    for step in 0..25 {
        let context = format!("seed {seed}, step {step}");
        let stops = rng.chance(1, 3);
        let syncs = if stops { rng.below(8).saturating_sub(2) } else { u64::MAX };
        recorded.with_recorder(|recorder| recorder.syncs_left = syncs);
        let result = match &mut journal {
            None => Journal::open(recorded.folder.path(), options).map(|opened| {
                assert_eq!(opened.disk, written, "{context}");
                journal = Some(opened);
            }),
            Some(journal) => {
                let mut durable = named_sets(written.snapshot());
                for _ in 0..rng.below(5) {
                    write_something(journal, &durable, &mut rng);
                }
                written = journal.disk.clone();
                possible.push(written.clone());
                durable.extend(named_sets(written.snapshot()));
                let writes = if writes_during_syncs { rng.below(5) } else { 0 };
                let meanwhile = |journal: &mut Journal| {
                    (0..writes).for_each(|_| write_something(journal, &durable, &mut rng));
                };
                let refusals = if has_shortages { refusals.next_u64() >> 56 } else { 0 };
                recorded.with_recorder(|recorder| recorder.refusals = refusals);
                let mut result = sync_around(journal, meanwhile);
                while result.as_ref().is_err_and(is_shortage) {
                    // The next batch also has the writes that came during the first attempt.
                    written = journal.disk.clone();
                    possible.push(written.clone());
                    result = journal.sync();
                }
                result.map_err(Into::into)
            }
        };
        recorded.check_images(&possible, &context);
        match result {
            Ok(()) => {
                possible = vec![written.clone()];
                cut_power_at_rest(&recorded, journal.as_mut());
                recorded.check_images(&possible, &context);
            }
            Err(error) => assert!(stops, "{context}: {error}"),
        }
        if stops {
            journal = None;
            recorded.with_recorder(|recorder| recorder.refusals = 0);
            let power_fails = rng.chance(1, 2);
            if power_fails {
                recorded.with_recorder(Recorder::cut_power);
                let image = recorded.with_recorder(|recorder| recorder.images.pop().unwrap());
                recorded = Recorded::new(write(&image), options, Rng::stream(seed, [1, step, 0]));
            }
            let copy = write(&read(recorded.folder.path()));
            written = Journal::open(copy.path(), options).unwrap().disk.clone();
            assert!(possible.contains(&written), "{context}: {written:?} is not in {possible:?}");
            if power_fails {
                possible = vec![written.clone()];
            }
        }
    }
}

fn cut_power_at_rest(recorded: &Recorded, journal: Option<&mut Journal>) {
    // Wait for the threads, so that the same seed gives the same run. Their errors don't matter.
    let _ = journal.map(|it| it.writer_mut().spare.wait().and(it.parts.wait_for_all()));
    for _ in 0..2 {
        recorded.with_recorder(Recorder::cut_power);
    }
}

/// Syncs, and calls `meanwhile` when the batch has begun.
pub(crate) fn sync_around(
    journal: &mut Journal,
    meanwhile: impl FnOnce(&mut Journal),
) -> io::Result<()> {
    let Some(mut batch) = journal.begin_batch()? else { return Ok(()) };
    meanwhile(journal);
    batch.write(&|| {});
    journal.end_batch(batch)
}

#[test]
fn a_power_cut_leaves_the_state_before_or_after_a_batch() {
    for seed in 0..support::long::cases(40) {
        run(seed, false, false);
    }
}

#[test]
fn writes_during_a_sync_belong_to_the_next_batch() {
    for seed in (40..).take(support::long::cases(30)) {
        run(seed, true, false);
    }
}

#[test]
fn a_shortage_only_delays_a_batch() {
    for seed in (1000..).take(support::long::cases(30)) {
        run(seed, seed % 2 == 0, true);
    }
}
