//! The options of a server, and their checks.

use crate::addresses::{Addresses, only_here, server_address};
use kvraft::rsm::{Config, Reads};
use runtime::{Certificates, JournalOptions};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

/// After a snapshot, the log keeps its latest entries for followers that are a little behind: one
/// entry for this many bytes of `--log-limit`.
const LIMIT_PER_KEPT_ENTRY: u64 = 8 << 10;

const ELECTION_TIMEOUTS: RangeInclusive<Duration> =
    Duration::from_millis(50)..=Duration::from_secs(60);

/// The options of a server. `kvraft serve --help` explains each, and errors name them as it does.
#[expect(missing_docs, reason = "the help explains them")]
pub struct Options {
    /// This server's index in `peers`.
    pub me: u16,
    pub peers: Vec<String>,
    pub through: Vec<SocketAddr>,
    pub listen: Option<String>,
    pub metrics: Option<String>,
    pub certificates: Option<PathBuf>,
    pub password: Option<String>,
    pub data: PathBuf,
    /// Whether the server is a `Replica`.
    pub has_machine: bool,
    /// The size limit of recordings in bytes, and the version of the program that they name.
    pub record: Option<(u64, String)>,
    pub log_limit: u64,
    pub segment_bytes: u64,
    pub election_timeout: Duration,
    pub part_bytes: usize,
    pub max_data: usize,
    pub max_output: usize,
    pub max_clients: usize,
}

/// The addresses of a server beside the first ones, for servers and for clients. A host name can have several.
type MoreAddresses = [Vec<SocketAddr>; 2];

impl Options {
    /// Checks the options, and returns those for the runtime. `checks_password` is
    /// [`Protocol::CHECKS_PASSWORD`](crate::Protocol).
    pub fn for_runtime(
        &self,
        checks_password: bool,
    ) -> Result<(runtime::Options, MoreAddresses), String> {
        let Self { me, peers, through, certificates, .. } = self;
        if !ELECTION_TIMEOUTS.contains(&self.election_timeout) {
            let (time, (least, most)) = (self.election_timeout, ELECTION_TIMEOUTS.into_inner());
            return Err(format!(
                "--election-timeout is {time:?}, but must be from {least:?} to {most:?}"
            ));
        }
        if !through.is_empty() && through.len() != peers.len() {
            return Err(format!(
                "--through has {} addresses, and --peers {}",
                through.len(),
                peers.len()
            ));
        }
        let Addresses { servers, names, listen } =
            Addresses::find(peers, (*me).into(), self.listen.as_ref(), certificates.is_some())?;
        let why = "there is no password: add --password-file FILE, or set KVRAFT_PASSWORD";
        let mut clients = match self.password {
            _ if !checks_password => only_here(&listen, "this service has no passwords"),
            None if self.has_machine => only_here(&listen, "there is no `Builder::password`"),
            None => only_here(&listen, why),
            Some(_) => listen.clone(),
        };
        let mut listen = listen.into_iter().map(server_address).collect::<Result<Vec<_>, _>>()?;
        let options = runtime::Options {
            me: *me,
            servers: if through.is_empty() { servers } else { through.clone() },
            names,
            listen: listen.remove(0),
            clients: clients.remove(0),
            max_clients: self.max_clients,
            certificates: certificates
                .as_ref()
                .map(|it| Certificates::load(it, *me))
                .transpose()?,
            folder: self.data.clone(),
            journal: JournalOptions { segment_bytes: self.segment_bytes },
            recording: None,
        };
        Ok((options, [listen, clients]))
    }

    /// Returns settings for real networks. The default ones are for the tests of the labs.
    pub fn config(&self) -> Config {
        let &Self { me, log_limit, part_bytes, election_timeout, .. } = self;
        let retry = election_timeout.min(Duration::from_millis(500));
        let raft = raft::Config {
            election_timeout: election_timeout..2 * election_timeout,
            heartbeat: retry / 5,
            retry,
            max_entries: 1024,
            max_in_flight: 4,
            snapshot_tail: log_limit / LIMIT_PER_KEPT_ENTRY,
            snapshot_tail_bytes: log_limit as usize / 4,
            pre_vote: true,
            check_quorum: true,
            batching: true,
            // Server 1 becomes the first leader of a new cluster, as in the examples of the documentation.
            first_election_delay: election_timeout * if me == 0 { 0 } else { 6 },
            ..raft::Config::default()
        };
        Config {
            raft,
            max_raft_state: Some(log_limit as usize),
            reads: Reads::Index,
            part_bytes: Some(part_bytes),
            shares_room: true,
        }
    }
}
