//! The options of a `Replica`, and the preparation of its folder.

use super::Replica;
use super::access::Access;
use super::advice;
use super::difference::check_folder;
use super::error::{ServerError, ServerErrorKind};
use super::machine::Machine;
use super::port::Port;
use super::requests::Settings;
use super::service::MachineService;
use kvraft_host::calls::TIMEOUT;
use kvraft_host::data_dir::{JOURNAL, mark_for_machine};
use kvraft_host::operator::backup::{fill_folder, fill_to_rejoin, is_restored};
use kvraft_host::operator::{BackupReport, OnLoss, save_cluster};
use kvraft_host::{Options, Prepared, real_stopwatch};
use runtime::internal::{FolderState, Identity, log_as_library, try_fill_new_folder};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// A longer timeout means "never", and would overflow the clock.
pub(crate) const MAX_TIMEOUT: Duration = Duration::from_hours(365 * 24);

/// The options of a server: see [`Replica::builder`].
#[must_use = "`start` starts the server"]
pub struct Builder<M> {
    id: usize,
    pub(crate) options: Options,
    timeout: Duration,
    stops_in_minority: bool,
    pub(crate) access: Access<M>,
}

impl<M: Machine> Replica<M> {
    /// Begins the options of a server. `peers` has a `host:port` for each server, this one
    /// included, in the same order everywhere. `id` is this server's place there, from 1. A server
    /// that was [added](crate::Admin::add) needs only its number, and its own address.
    ///
    /// A server uses its port, and the one that is higher by 10000. A new cluster begins when all
    /// of its servers run. From then on, a majority (quorum) is enough.
    pub fn builder(id: usize, peers: impl IntoIterator<Item: ToString>) -> Builder<M> {
        Builder::new(id, peers.into_iter().map(|it| it.to_string().trim().into()).collect())
    }
}

impl<M: Machine> Builder<M> {
    pub(crate) fn new(id: usize, peers: Vec<String>) -> Self {
        let options = Options {
            me: id.saturating_sub(1) as u16,
            peers,
            through: Vec::new(),
            listen: None,
            metrics: None,
            certificates: None,
            password: None,
            users: None,
            allows_weaker_access: false,
            data: format!("replica-{id}").into(),
            has_machine: true,
            record: None,
            log_limit: 16 << 20,
            segment_bytes: JOURNAL.segment_bytes,
            election_timeout: Duration::from_millis(500),
            part_bytes: 256 << 10,
            max_data: usize::MAX,
            max_output: 1 << 30,
            max_clients: 64,
        };
        Self { id, options, timeout: TIMEOUT, stops_in_minority: true, access: Access::NONE }
    }

    /// Sets this server's data directory, which is created if it is missing. The default for server
    /// 1 is `replica-1`.
    pub fn data(mut self, folder: impl Into<PathBuf>) -> Self {
        self.options.data = folder.into();
        self
    }

    /// Sets how long a call or a read may take, with its time in the queue. The default is 5 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout.min(MAX_TIMEOUT);
        self
    }

    /// Begins an election after the leader has been silent for this long, or up to twice as long:
    /// from 50 ms to a minute. The default is 500 ms. Use the same on all servers, well above the
    /// time of a round trip, a sync or a snapshot.
    pub fn election_timeout(mut self, timeout: Duration) -> Self {
        self.options.election_timeout = timeout;
        self
    }

    /// Takes a snapshot at the latest when the log exceeds this many bytes, and a quarter of the
    /// state: from 64 KiB to 1 GiB. The default is 16 MiB.
    pub fn log_limit(mut self, bytes: u64) -> Self {
        self.options.log_limit = bytes;
        self
    }

    /// Listens at another address than the one that the others use, such as `0.0.0.0:7001`.
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.options.listen = Some(address.into());
        self
    }

    /// Uses TLS, with the files of `create_certificates` in this folder. Servers on several
    /// hosts need that, and it needs the feature `tls`.
    pub fn certificates(mut self, folder: impl Into<PathBuf>) -> Self {
        self.options.certificates = Some(folder.into());
        self
    }

    /// Sets the password for `kvraft status`, `kvraft backup` and an [`Admin`](crate::Admin).
    /// Without one, they work for all users of the server's own host, and from no other.
    ///
    /// All servers need the same one, and prove it to each other. A rolling restart can change it.
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.options.password = Some(password.into());
        self
    }

    /// Lets the server start without the password or the certificates that it last had. While this
    /// is set, it also accepts servers that don't prove the password, as those of version 0.8.0.
    pub fn allow_weaker_access(mut self) -> Self {
        self.options.allows_weaker_access = true;
        self
    }

    /// Sets whether this server ends, and refuses to start again, if a majority agrees on a state
    /// or a reply from which it [differs](crate::Status::difference). The default is true.
    ///
    /// Turn it off only to make a backup from this server when the majority is the wrong side.
    pub fn stop_in_minority(mut self, stop: bool) -> Self {
        self.stops_in_minority = stop;
        self
    }

    /// Starts the server on a thread of its own, and waits until it has loaded its snapshot. It
    /// doesn't wait for other servers.
    ///
    /// `initial` is the state before the first operation. It must be the same on all servers, and
    /// at each start.
    ///
    /// # Errors
    /// If an option is invalid, if a port or the data directory is in use, or if the state can't be
    /// loaded. Also if the server has been in the minority, or would begin empty beside other data.
    pub fn start(self, initial: M) -> Result<Replica<M>, ServerError> {
        let identity = Identity::try_read(&self.options.data);
        let identity = identity.map_err(|error| advice::host(&error.into()))?;
        self.check(identity)
            .map_err(|why| ServerError::new(ServerErrorKind::InvalidOption, why))?;
        let folder = self.options.data.clone();
        if self.stops_in_minority {
            check_folder(&folder)?;
        }
        let service = service_of(initial)?;
        let password = self.options.password.clone();
        let prepared = Prepared::new::<MachineService<M>, Port<M>>(self.options, advice::WORDING);
        let prepared = prepared.map_err(|error| advice::host(&error))?;
        let settings = Settings {
            timeout: self.timeout,
            stops_in_minority: self.stops_in_minority,
            time_of_day: UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64,
            stopwatch: real_stopwatch,
        };
        Replica::start(prepared, service, settings, folder, password, self.access)
    }

    fn check(&self, identity: Option<Identity>) -> Result<(), String> {
        let Self { id, options: Options { peers, log_limit, password, .. }, .. } = self;
        let count = peers.len();
        // A server that was added may have a higher number than there are peers.
        let is_added =
            identity.is_some_and(|it| it.standing.has_list && usize::from(it.me) + 1 == *id);
        if !(1..=count).contains(id) && !is_added {
            return Err(format!(
                "the id is {id}, but must be this server's place among the {count} peers, from 1"
            ));
        }
        if !(64 << 10..=1 << 30).contains(log_limit) {
            return Err(format!(
                "`log_limit` is {log_limit} bytes, but must be from 64 KiB to 1 GiB"
            ));
        }
        if password.as_deref() == Some("") {
            return Err("the password is empty".into());
        }
        self.access.check(password.as_deref())?;
        if self.timeout.is_zero() {
            return Err(
                "`timeout` is zero, so all calls would fail. For no limit, use `Duration::MAX`"
                    .into(),
            );
        }
        Ok(())
    }
}

impl<M> Clone for Builder<M> {
    fn clone(&self) -> Self {
        Self { options: self.options.clone(), access: self.access.clone(), ..*self }
    }
}

/// Leaves the password out.
impl<M> fmt::Debug for Builder<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Options { peers, data, listen, certificates, election_timeout, log_limit, .. } =
            &self.options;
        f.debug_struct("Builder")
            .field("id", &self.id)
            .field("peers", peers)
            .field("data", data)
            .field("listen", listen)
            .field("certificates", certificates)
            .field("timeout", &self.timeout)
            .field("election_timeout", election_timeout)
            .field("log_limit", log_limit)
            .field("stop_in_minority", &self.stops_in_minority)
            .finish_non_exhaustive()
    }
}

/// Begins each use of the library that may log.
fn service_of<M: Machine>(initial: M) -> Result<MachineService<M>, ServerError> {
    log_as_library();
    MachineService::new(initial).map_err(|why| ServerError::new(ServerErrorKind::Unreadable, why))
}

/// Fills the empty folder of a server of a new cluster with the file of [`Replica::backup`],
/// [`backup_folders`] or `kvraft backup`. Do this for all servers before they start. A folder that
/// has this backup, and is still unused, stays as it is.
pub fn restore<M: Machine>(
    backup: impl AsRef<Path>,
    folder: impl AsRef<Path>,
    initial: M,
) -> Result<(), ServerError> {
    let (file, service) = (backup.as_ref(), service_of(initial)?);
    let folder = folder.as_ref();
    if is_restored(file, 0, folder).map_err(|error| advice::restore(file, &error))? {
        return Ok(());
    }
    let filled = try_fill_new_folder(folder, |folder| {
        fill_folder(file, 0, folder, service)?;
        Ok(mark_for_machine(folder)?)
    });
    filled.map_err(|error| advice::restore(file, &error))
}

/// Makes a backup from the data directories of stopped servers, as when a majority is gone for
/// good. Returns true: the backup has all answered operations. Operations without an answer may be
/// in it too. The directories are only read.
///
/// # Errors
/// If a folder is in use or of another cluster, if the file exists or can't be written, or if
/// operations may be missing, as without a majority: see [`salvage_folders`].
#[doc(alias = "data directory")]
pub fn backup_folders<M: Machine>(
    backup: impl AsRef<Path>,
    folders: &[impl AsRef<Path>],
    initial: M,
) -> Result<bool, ServerError> {
    folders.iter().try_for_each(|it| check_folder(it.as_ref()))?;
    let service = service_of(initial)?;
    let report = save_cluster(backup.as_ref(), folders, service, true, OnLoss::Refuse)
        .map_err(|error| advice::backup(&error))?;
    for note in &report.notes {
        log::warn!("{note}");
    }
    Ok(report.has_majority)
}

/// Does what [`backup_folders`] does, but also if the directories are damaged, or aren't a
/// majority. The report says what is lost.
#[doc(alias = "data directory")]
pub fn salvage_folders<M: Machine>(
    backup: impl AsRef<Path>,
    folders: &[impl AsRef<Path>],
    initial: M,
) -> Result<BackupReport, ServerError> {
    folders.iter().try_for_each(|it| check_folder(it.as_ref()))?;
    let service = service_of(initial)?;
    save_cluster(backup.as_ref(), folders, service, true, OnLoss::Salvage)
        .map_err(|error| advice::backup(&error))
}

/// Prepares an empty folder for a server that has lost its own, as `kvraft rejoin` does. Then start
/// the server while all others run. They refuse the old folder from then on.
pub fn rejoin(folder: impl AsRef<Path>) -> Result<(), ServerError> {
    let folder = folder.as_ref();
    if matches!(FolderState::of(folder), Ok(FolderState::Rejoining)) {
        return Ok(());
    }
    try_fill_new_folder(folder, fill_to_rejoin).map_err(|why| {
        ServerError::new(
            advice::kind_of(&why),
            format!("can't prepare {}: {why}", folder.display()),
        )
    })
}

/// Writes the certificates of a new cluster into a folder. Server 1 needs `authority.crt`,
/// `server-1.crt` and the secret `server-1.key`, and so on. It needs the feature `tls`.
///
/// # Errors
/// If a file can't be written or exists already, or if no package has turned TLS on.
pub fn create_certificates(folder: impl AsRef<Path>, servers: u16) -> Result<(), ServerError> {
    runtime::create_certificates(folder.as_ref(), &vec![Vec::new(); servers.into()])
        .map_err(|why| ServerError::new(ServerErrorKind::Io, why))
}
