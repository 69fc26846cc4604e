//! The file that `kvraft backup` writes, and `kvraft restore` reads.
//!
//! It begins with a header. The parts of the saved state follow, each after its length (8 bytes, little-endian). A length
//! of zero ends the parts. The last 4 bytes are the CRC-32 of everything before.

pub use crate::operator::stopped::backup_folders; // TEMPORARY

use crc32fast::Hasher;
use kvraft::rsm::{Restore, Service, level_of_state};
use labrpc::Persister;
use raft::Index;
use runtime::{Journal, JournalOptions, fill_new_folder, mark_rejoining, mark_restored};
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The start of the file. After it comes the index of the last log entry that the state covers.
const HEADER: &[u8; 16] = b"kvraft backup 1\n";

/// The start if the state needs a later version than the first: that one refuses the file, and says why.
const LATER_HEADER: &[u8; 16] = b"kvraft backup 2\n";

/// The start of a file with the backups of several clusters, which [`restore`] refuses.
pub const SEVERAL_HEADER: &[u8; 16] = b"kvraft backup 3\n";

/// The maximum length of a part, in bytes.
const MAX_PART: u64 = 1 << 30;

/// [`restore`] reads no further while more parts than this are being written to the disk.
const MAX_IN_PROGRESS: usize = 8;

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
/// # use replicated::operator::backup::BackupWriter;
/// let mut file = BackupWriter::new(Vec::new(), 7)?; // the state after log entry 7
/// file.add(b"part")?;
/// assert_eq!(file.finish()?.len(), 16 + 8 + 8 + 4 + 8 + 4);
/// # std::io::Result::Ok(())
/// ```
pub struct BackupWriter<W> {
    file: Checked<W>,
    /// The last log entry that the state covers, until the first part shows what the file must begin with.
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

#[expect(clippy::needless_pass_by_value, reason = "it is the argument of `map_err`")]
pub fn damaged(error: io::Error) -> String {
    format!("it is damaged or incomplete ({error})")
}

/// Creates the file of a backup, which gets its name when `write` has filled it.
pub fn create_backup<T>(
    path: &Path,
    write: impl FnOnce(&mut File) -> Result<T, String>,
) -> Result<T, String> {
    if path.exists() {
        return Err(format!("{} exists: choose another file", path.display()));
    }
    // Without a slash at the end.
    let mut unfinished = path.components().collect::<PathBuf>().into_os_string();
    unfinished.push(".unfinished");
    let unfinished = Path::new(&unfinished);
    let result = create_secret(unfinished).and_then(|mut file| {
        let value = write(&mut file).map_err(io::Error::other)?;
        file.sync_all().map(|()| value)
    });
    result.and_then(|value| runtime::rename_durably(unfinished, path).map(|()| value)).map_err(
        |error| {
            let _ = std::fs::remove_file(unfinished);
            format!("the backup {} is not finished: {error}", path.display())
        },
    )
}

/// Creates a file that other users can't read.
fn create_secret(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create(true).truncate(true).open(path)
}

pub fn cannot_restore(file: &Path) -> impl Fn(String) -> String {
    move |why| format!("can't restore {}: {why}", file.display())
}

/// Prepares the folder of a server of a new cluster from a backup. The folder must be empty or missing. Do this with the
/// same file for all servers, before they start. `service` must be in its initial state.
///
/// The program `kvraft` restores only the key/value store. A service of your own needs a program that calls this.
///
/// # Errors
/// If the backup is damaged or of another service, or if the folder isn't empty or can't be written.
pub fn restore<S: Service>(file: &Path, folder: &Path, service: S) -> Result<(), String> {
    fill_new_folder(folder, |folder| fill(file, 0, folder, service, JournalOptions::default()))
        .map_err(cannot_restore(file))
}

/// Fills a folder from the backup that begins at `start` in a file.
pub fn fill<S: Service>(
    file: &Path,
    start: u64,
    folder: &Path,
    service: S,
    options: JournalOptions,
) -> Result<(), String> {
    let mut file = File::open(file).map_err(|error| error.to_string())?;
    if start > 0 {
        file.seek(SeekFrom::Start(start)).map_err(damaged)?;
    }
    let mut file = Checked { inner: BufReader::new(file), checksum: Hasher::new() };
    let header = file.read(HEADER.len() as u64).map_err(damaged)?;
    if header == SEVERAL_HEADER {
        return Err(
            "it has several groups: use 'kvraft restore', with a file instead of a pipe".into()
        );
    }
    if ![HEADER, LATER_HEADER].iter().any(|it| header == it[..]) {
        return Err("it isn't a backup, or another version of kvraft made it".into());
    }
    let up_to = Index::new(file.number().map_err(damaged)?);
    let mut journal = Journal::open(folder, options).map_err(|error| error.to_string())?;
    let mut restore = Restore::new(service);
    loop {
        let length = file.number().map_err(damaged)?;
        if length == 0 {
            break;
        }
        if length > MAX_PART {
            return Err("it is damaged".into());
        }
        let part = file.read(length).map_err(damaged)?;
        restore
            .add(&mut journal, &part)
            .map_err(|error| format!("it is damaged, or of another service: {error}"))?;
        while journal.parts_in_progress() > MAX_IN_PROGRESS {
            #[expect(clippy::disallowed_methods, reason = "this program waits for the disk")]
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    let checksum = file.checksum.clone().finalize();
    if file.read(4).map_err(damaged)? != checksum.to_le_bytes() {
        return Err("its checksum is wrong: it is damaged".into());
    }
    restore.finish(&mut journal, up_to).map_err(|error| format!("it is damaged: {error}"))?;
    journal.sync().map_err(|error| error.to_string())?;
    mark_restored(folder, checksum).map_err(|error| error.to_string())
}

/// Prepares an empty folder for a server that has lost its own. All other servers must have kept theirs: see
/// [`raft::prepare_to_rejoin`]. They refuse the old folder from then on.
///
/// # Errors
/// If the folder can't be written.
pub fn prepare_to_rejoin(folder: &Path) -> Result<(), String> {
    prepare_journal_to_rejoin(folder, JournalOptions::default())
}

pub(crate) fn prepare_journal_to_rejoin(
    folder: &Path,
    options: JournalOptions,
) -> Result<(), String> {
    let journal = Journal::open(folder, options);
    let mut journal = journal.map_err(|error| error.to_string())?;
    raft::prepare_to_rejoin(&mut journal);
    journal.sync().and_then(|()| mark_rejoining(folder)).map_err(|error| error.to_string())
}
