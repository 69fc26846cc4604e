//! The file that `kvraft backup` writes, and `kvraft restore` reads.
//!
//! It begins with a header. The parts of the saved state follow, each after its length (8 bytes,
//! little-endian). A length of zero ends the parts. The last 4 bytes are the CRC-32 of everything
//! before.

use super::error::RestoreError::Incomplete;
use super::error::{BackupError, RestoreError, system_error};
use crate::data_dir::JOURNAL;
use crate::ignored::BACKUP_START;
use crc32fast::Hasher;
use kvraft_engine::{Hosted, OfflineState, Restore, level_of_state};
use labrpc::{Persister, private_file};
use raft::Index;
use runtime::internal::{FolderState, try_fill_new_folder, wait_for_parts};
use runtime::{Journal, mark_rejoining, mark_restored};
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf, is_separator};
use std::time::Duration;

/// The start of the file. After it comes the index of the last log entry that the state covers.
const HEADER: &[u8; 16] = b"kvraft backup 1\n";

/// The start if the state needs a later version than the first: that one refuses the file, and says
/// why.
const LATER_HEADER: &[u8; 16] = b"kvraft backup 2\n";

/// The start of a file with the backups of several clusters, which [`fill_folder`] refuses.
pub const SEVERAL_HEADER: &[u8; 16] = b"kvraft backup 3\n";

const _: () = assert!(matches!(HEADER.first_chunk(), Some(BACKUP_START)));

/// The maximum length of a part, in bytes.
const MAX_CHUNK: u64 = 1 << 30;

/// [`fill_folder`] reads no further while more parts than this are being written to the disk.
const MAX_IN_PROGRESS: usize = 8;

/// Follows the name of a backup that isn't complete.
const UNFINISHED: &str = ".unfinished";

/// An unfinished backup without a write for this long was probably killed, and only takes space.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);

/// A reader or writer that keeps a checksum of its bytes.
struct Checked<T> {
    inner: T,
    checksum: Hasher,
}

impl<T: Write> Checked<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum.update(bytes);
        self.inner.write_all(bytes)
    }
}

impl<T: Read> Checked<T> {
    fn number(&mut self) -> io::Result<u64> {
        let mut bytes = [0; 8];
        self.inner.read_exact(&mut bytes)?;
        self.checksum.update(&bytes);
        Ok(u64::from_le_bytes(bytes))
    }

    fn read(&mut self, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.inner.by_ref().take(length).read_to_end(&mut bytes)?;
        if bytes.len() as u64 != length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        self.checksum.update(&bytes);
        Ok(bytes)
    }
}

/// Writes a backup.
///
/// ```
/// # use kvraft_host::operator::backup::BackupWriter;
/// let mut file = BackupWriter::new(Vec::new(), 7)?; // the state after log entry 7
/// file.add(b"part")?;
/// assert_eq!(file.finish()?.len(), 16 + 8 + 8 + 4 + 8 + 4);
/// # std::io::Result::Ok(())
/// ```
pub struct BackupWriter<W> {
    file: Checked<W>,
    /// The last log entry that the state covers, until the first part shows what the file must
    /// begin with.
    up_to: Option<u64>,
}

impl<W: Write> BackupWriter<W> {
    /// Begins a backup. `up_to` is the last log entry that the state covers.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn new(file: W, up_to: u64) -> io::Result<Self> {
        Ok(Self { file: Checked { inner: file, checksum: Hasher::new() }, up_to: Some(up_to) })
    }

    /// Adds the next part of the saved state.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn add(&mut self, part: &[u8]) -> io::Result<()> {
        self.begin(if level_of_state(part) > 0 { LATER_HEADER } else { HEADER })?;
        self.file.write(&(part.len() as u64).to_le_bytes())?;
        self.file.write(part)
    }

    fn begin(&mut self, header: &[u8]) -> io::Result<()> {
        let Some(up_to) = self.up_to.take() else { return Ok(()) };
        self.file.write(header)?;
        self.file.write(&up_to.to_le_bytes())
    }

    /// Ends the backup after its last part. Returns the file.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn finish(mut self) -> io::Result<W> {
        self.begin(HEADER)?;
        self.file.write(&0_u64.to_le_bytes())?;
        let Checked { mut inner, checksum } = self.file;
        inner.write_all(&checksum.finalize().to_le_bytes())?;
        Ok(inner)
    }
}

/// Reads the backup of one cluster.
struct BackupReader {
    file: Checked<BufReader<File>>,
    /// The last log entry that the state covers.
    up_to: Index,
}

impl BackupReader {
    /// Reads the header of the backup that begins at `start` in a file.
    fn open(file: &Path, start: u64) -> Result<Self, RestoreError> {
        let mut file = File::open(file).map_err(RestoreError::CannotOpen)?;
        // A pipe can't seek, not even to its start.
        if start > 0 {
            file.seek(SeekFrom::Start(start)).map_err(Incomplete)?;
        }
        let mut file = Checked { inner: BufReader::new(file), checksum: Hasher::new() };
        let header = file.read(HEADER.len() as u64).map_err(Incomplete)?;
        if header == SEVERAL_HEADER {
            return Err(RestoreError::SeveralGroups);
        }
        if header.starts_with(b"REDIS") || header.starts_with(b"VALKEY") {
            return Err(RestoreError::OfRedis("an RDB file"));
        }
        if header.starts_with(b"*2\r\n$6\r\nSELECT") {
            return Err(RestoreError::OfRedis("an append-only file (AOF)"));
        }
        if header != HEADER && header != LATER_HEADER {
            return Err(RestoreError::UnknownFormat);
        }
        let up_to = Index::new(file.number().map_err(Incomplete)?);
        Ok(Self { file, up_to })
    }

    /// Returns `None` after the last part.
    fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, RestoreError> {
        match self.file.number().map_err(Incomplete)? {
            0 => Ok(None),
            length if length > MAX_CHUNK => Err(RestoreError::PartTooLong),
            length => self.file.read(length).map(Some).map_err(Incomplete),
        }
    }

    /// Compares the checksum after the last part, and returns it.
    fn finish(mut self) -> Result<u32, RestoreError> {
        let checksum = self.file.checksum.clone().finalize();
        if self.file.read(4).map_err(Incomplete)? != checksum.to_le_bytes() {
            return Err(RestoreError::WrongChecksum);
        }
        Ok(checksum)
    }
}

/// Loads the backup that begins at `start` in a file, as a restored server would. `service` must be
/// in its initial state.
pub fn load_backup<S: Hosted>(
    file: &Path,
    start: u64,
    service: S,
) -> Result<OfflineState<S>, RestoreError> {
    let (mut reader, mut read_error) = (BackupReader::open(file, start)?, None);
    let mut parts = std::iter::from_fn(|| {
        reader.next_chunk().unwrap_or_else(|error| {
            read_error = Some(error);
            None
        })
    })
    .fuse();
    let state = OfflineState::of_parts(service, &mut parts);
    // If the state is invalid, the checksum tells whether the file is to blame.
    parts.for_each(drop);
    if let Some(error) = read_error {
        return Err(error);
    }
    reader.finish()?;
    state.map_err(RestoreError::CannotLoad)
}

/// Creates the file of a backup, which gets its name when `write` has filled it. Until then it has
/// a name of its own, which `write` gets. So backups with one name can overlap, also on a shared
/// volume without locks: the first that is complete succeeds.
pub fn create_backup<T>(
    path: &Path,
    write: impl FnOnce(&mut File, &Path) -> Result<T, BackupError>,
) -> Result<T, BackupError> {
    if path.exists() {
        return Err(BackupError::Exists(path.into()));
    }
    delete_unfinished(path, ABANDONED_AFTER);
    let unfinished = &unfinished_name(path)?;
    let write_and_rename = || {
        if path.to_string_lossy().ends_with(is_separator) || !path.with_file_name(".").is_dir() {
            return Err(io::Error::other("name a file in a directory that exists").into());
        }
        let mut file =
            private_file::open(unfinished, File::options().write(true).create_new(true))?;
        let value = write(&mut file, unfinished)?;
        file.sync_all()?;
        drop(file);
        // A rename would replace a file, so a link claims the name first. Without links, as on FAT,
        // a backup can still replace a whole one that is finished at the same moment.
        if fs::hard_link(unfinished, path).is_err() && path.exists() {
            return Err(BackupError::Exists(path.into()));
        }
        runtime::rename_durably(unfinished, path)?;
        delete_unfinished(path, Duration::ZERO);
        Ok(value)
    };
    let result = write_and_rename();
    // Also after a success: a rename between two links to one file keeps both.
    let _ = fs::remove_file(unfinished);
    result.map_err(|cause| BackupError::Unfinished { file: path.into(), cause: Box::new(cause) })
}

/// Returns a new name for a backup that isn't complete yet.
fn unfinished_name(path: &Path) -> io::Result<PathBuf> {
    let random =
        getrandom::u64().map_err(|why| io::Error::other(format!("no random numbers: {why}")))?;
    let mut name = path.as_os_str().to_owned();
    name.push(format!("{UNFINISHED}-{random}"));
    Ok(name.into())
}

/// Returns the name that a file was to get, if it is an unfinished backup. Those of version 0.5.0
/// have no number.
pub fn finished_name(name: &str) -> Option<&str> {
    let (finished, rest) = name.rsplit_once(UNFINISHED)?;
    let has_number = rest.strip_prefix('-').is_some_and(|it| it.parse::<u64>().is_ok());
    (has_number || rest.is_empty()).then_some(finished)
}

/// Deletes the unfinished backups for `path` that haven't been written to for this long. If one of
/// these backups still runs, it fails.
fn delete_unfinished(path: &Path, min_age: Duration) {
    let Some(name) = path.file_name().and_then(|it| it.to_str()) else { return };
    let Ok(entries) = fs::read_dir(path.with_file_name(".")) else { return };
    for entry in entries.flatten() {
        if entry.file_name().to_str().and_then(finished_name) == Some(name)
            && let Ok(modified) = entry.metadata().and_then(|it| it.modified())
            && modified.elapsed().unwrap_or_default() >= min_age
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Returns a function that puts the reason why a file can't be restored into a sentence.
pub fn cannot_restore(file: &Path) -> impl Fn(String) -> String {
    move |why| format!("can't restore {}: {why}", file.display())
}

/// Prepares the empty or missing data directory of a server of a new cluster from a backup.
/// `service` must be in its initial state.
pub fn restore_folder<S: Hosted>(
    file: &Path,
    folder: &Path,
    service: S,
) -> Result<(), RestoreError> {
    if is_restored(file, 0, folder)? {
        return Ok(());
    }
    try_fill_new_folder(folder, |folder| fill_folder(file, 0, folder, service))
}

/// Returns whether an earlier attempt has filled a data directory from the backup that begins at
/// `start` in a file, and no server has used it since. Fails if it has another backup.
pub fn is_restored(file: &Path, start: u64, folder: &Path) -> Result<bool, RestoreError> {
    if !matches!(FolderState::of(folder), Ok(FolderState::Restored)) {
        return Ok(false);
    }
    let mut reader = BackupReader::open(file, start)?;
    while reader.next_chunk()?.is_some() {}
    FolderState::check_restored(folder, reader.finish()?)?;
    Ok(true)
}

/// Fills a data directory from the backup that begins at `start` in a file.
pub fn fill_folder<S: Hosted>(
    file: &Path,
    start: u64,
    folder: &Path,
    service: S,
) -> Result<(), RestoreError> {
    let mut reader = BackupReader::open(file, start)?;
    let up_to = reader.up_to;
    let mut journal = Journal::open(folder, JOURNAL).map_err(system_error)?;
    let cannot_write = |error: io::Error| {
        let is_full = error.kind() == ErrorKind::StorageFull;
        let why =
            if is_full { "the disk is full. Free some space".into() } else { error.to_string() };
        system_error(format!("can't write to {}: {why}", folder.display()))
    };
    let known_level = service.level();
    let mut first_level = None;
    let mut restore = Restore::new(service);
    while let Some(part) = reader.next_chunk()? {
        let level = *first_level.get_or_insert_with(|| level_of_state(&part));
        match restore.add(&mut journal, &part) {
            Ok(()) => {}
            Err(why) if level > known_level => {
                return Err(RestoreError::LaterLevel(why.to_string()));
            }
            Err(why) => return Err(RestoreError::InvalidPart(why.to_string())),
        }
        if journal.parts_in_progress() > MAX_IN_PROGRESS {
            wait_for_parts(&mut journal).map_err(cannot_write)?;
        }
    }
    let checksum = reader.finish()?;
    let finished = restore.finish(&mut journal, up_to);
    finished.map_err(|error| RestoreError::InvalidState(error.to_string()))?;
    journal.sync().map_err(cannot_write)?;
    Ok(mark_restored(folder, checksum).map_err(cannot_write)?)
}

/// Prepares an empty data directory for a server that has lost its own: see
/// [`raft::prepare_to_rejoin`].
pub fn fill_to_rejoin(folder: &Path) -> Result<(), runtime::Error> {
    let mut journal = Journal::open(folder, JOURNAL).map_err(system_error)?;
    raft::prepare_to_rejoin(&mut journal);
    journal.sync().map_err(system_error)?;
    mark_rejoining(folder).map_err(system_error)
}

/// Returns the number of each group in a backup, and where its own backup begins. Returns nothing
/// if the store has no groups.
pub fn find_groups(file: &Path) -> Result<Vec<(u64, u64)>, String> {
    // A pipe can be read only once.
    if !file.is_file() {
        return Ok(Vec::new());
    }
    let file = File::open(file).map_err(|error| error.to_string())?;
    let find = || {
        let mut groups = Vec::new();
        if read(&file)? == *SEVERAL_HEADER {
            let number = || read(&file).map(u64::from_le_bytes);
            for _ in 0..number()?.max(1) {
                let (number, length) = (number()?, number()?);
                let start = (&file).stream_position()?;
                groups.push((number, start));
                (&file).seek(SeekFrom::Start(start.saturating_add(length)))?;
            }
            if (&file).stream_position()? != file.metadata()?.len() {
                return Err(io::Error::other("its length is wrong"));
            }
        }
        Ok(groups)
    };
    find().map_err(|error| Incomplete(error).to_string())
}

fn read<const N: usize>(mut file: &File) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes).map(|()| bytes)
}

/// Checks and loads the state of one group after the other. `initial` creates an empty service.
pub fn states_in_backup<S: Hosted>(
    file: &Path,
    initial: fn() -> S,
) -> Result<impl Iterator<Item = Result<OfflineState<S>, String>>, String> {
    let mut starts: Vec<_> = find_groups(file)?.into_iter().map(|(_, start)| start).collect();
    if starts.is_empty() {
        starts.push(0);
    }
    Ok(starts
        .into_iter()
        .map(move |start| load_backup(file, start, initial()).map_err(|error| error.to_string())))
}
