//! What a node does while its process has no free descriptor, or can start no thread.
//!
//! A node may share its process with a program that uses up both for a while. If the system refuses
//! to open a file or to start a thread, nothing has changed on the disk, so the attempt can be
//! repeated. Only errors of these two calls are [marked](mark) as a *shortage*. The same code from
//! a write or a sync is a failure of the disk.
//!
//! | what needs a descriptor or a thread | during a shortage |
//! |---|---|
//! | a batch, a sync of the data directory, reading a part | works: these files stay open |
//! | the next segment | each batch tries again, and the current segment grows |
//! | writing parts | their thread [waits](Shortages::wait) |
//! | the file of a snapshot, the file `cluster` | takes the [reserve](Shortages::with_reserve). If another thread is faster, the node waits |
//! | the file `format` | takes the reserve, or the process tries again |
//! | deleting a large segment | frees all its space at once |
//! | the thread for syncs | the node syncs by itself, and tries again |
//! | a port, a connection, a lookup | is tried again after a pause |
//! | the start | fails, and names the cause |

#![expect(clippy::disallowed_types, reason = "several threads log, and have no common clock")]

use crate::logging::warn;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{error, fmt};

/// The pause before the next attempt.
const RETRY: Duration = Duration::from_millis(50);

/// A shortage is logged again only after this much time without one.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Shortage(String);

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl error::Error for Shortage {}

/// Returns an error that is a shortage.
pub(crate) fn shortage(text: String) -> io::Error {
    io::Error::new(ErrorKind::ResourceBusy, Shortage(text))
}

pub(crate) fn is_shortage(error: &io::Error) -> bool {
    error.get_ref().is_some_and(<dyn error::Error + Send + Sync>::is::<Shortage>)
}

/// Returns whether a file or socket can't be opened for lack of descriptors or memory.
pub fn lacks_descriptors(error: &io::Error) -> bool {
    #[cfg(unix)]
    {
        use rustix::io::Errno;
        if let Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS) = Errno::from_io_error(error) {
            return true;
        }
    }
    error.kind() == ErrorKind::OutOfMemory
}

/// Marks the error of opening a file, if it is a shortage.
pub(crate) fn mark(error: io::Error) -> io::Error {
    if lacks_descriptors(&error) { shortage(error.to_string()) } else { error }
}

/// Marks the error of starting a thread.
#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
pub(crate) fn no_thread(error: io::Error) -> io::Error {
    shortage(format!("can't start a thread: {error}"))
}

/// What the threads of a node share to outlast shortages.
#[derive(Debug)]
pub(crate) struct Shortages {
    folder: PathBuf,
    /// The data directory, which is open only to hold a descriptor.
    reserve: Mutex<Option<File>>,
    last_seen: Mutex<Option<Instant>>,
}

impl Shortages {
    pub(crate) fn new(folder: &Path) -> Self {
        let reserve = Mutex::new(File::open(folder).ok());
        Self { folder: folder.into(), reserve, last_seen: Mutex::default() }
    }

    /// Logs a shortage, unless it has begun earlier.
    pub(crate) fn log(&self, error: &io::Error) {
        let before = lock(&self.last_seen).replace(Instant::now());
        if before.is_none_or(|it| it.elapsed() >= WARNING_PAUSE) {
            warn!(
                "{error}. This server tries again, and its snapshots may be delayed. If this \
                 lasts, raise the limit of the process (ulimit), or find what has used it up"
            );
        }
    }

    /// Calls `work`, and after a shortage again with a descriptor that was kept for this. `work`
    /// must have one file open at a time, and none at its end.
    pub(crate) fn with_reserve<T>(&self, mut work: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut result = work();
        if result.as_ref().is_err_and(is_shortage) {
            lock(&self.reserve).take();
            result = work();
        }
        let mut reserve = lock(&self.reserve);
        if reserve.is_none() {
            *reserve = File::open(&self.folder).ok();
        }
        result
    }

    /// Repeats `work` until its result isn't a shortage, or `gives_up` returns true for that error.
    pub(crate) fn wait<T>(
        &self,
        gives_up: impl Fn(&io::Error) -> bool,
        mut work: impl FnMut() -> io::Result<T>,
    ) -> io::Result<T> {
        loop {
            match work() {
                Err(error) if is_shortage(&error) && !gives_up(&error) => self.log(&error),
                result => return result,
            }
            #[expect(clippy::disallowed_methods, reason = "no event tells of a free descriptor")]
            std::thread::sleep(RETRY);
        }
    }
}

/// Locks a value that stays valid if a thread panics.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(unix)]
#[test]
fn only_a_marked_lack_of_descriptors_or_memory_is_a_shortage() {
    use rustix::io::Errno;
    for code in [Errno::MFILE, Errno::NFILE, Errno::NOMEM] {
        assert!(is_shortage(&mark(code.into())), "{code}");
        assert!(!is_shortage(&code.into()), "{code}");
    }
    for code in [Errno::IO, Errno::NOSPC, Errno::NOENT, Errno::BUSY, Errno::ACCESS] {
        assert!(!is_shortage(&mark(code.into())), "{code}");
    }
}
