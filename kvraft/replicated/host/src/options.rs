//! The options of a server, and their checks.

use crate::addresses::{Addresses, Explain, client_name, only_here, server_address, start_lookup};
use crate::error::HostError;
use crate::password::PasswordCheck;
use kvraft::rsm::Reads;
use kvraft_engine::{Config, is_same_address};
use runtime::internal::{Access, Identity, Login, Passwords};
use runtime::{Certificates, JournalOptions};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// After a snapshot, the log keeps its latest entries for followers that are a little behind: one
/// entry for this many bytes of `--log-limit`.
const LIMIT_PER_KEPT_ENTRY: u64 = 8 << 10;

/// A new server that is alone waits this long for a greeting from a cluster that has grown out of
/// it. Servers connect each second.
const GREETING_TIME: Duration = Duration::from_millis(1200);

const ELECTION_TIMEOUTS: RangeInclusive<Duration> =
    Duration::from_millis(50)..=Duration::from_secs(60);

/// The options of a server. `kvraft serve --help` explains each.
#[derive(Clone)]
pub struct Options {
    /// This server's index in `peers`.
    pub me: u16,
    /// The `host:port` of each server with which the cluster began.
    pub peers: Vec<String>,
    /// A proxy for each server, or none to connect directly.
    pub through: Vec<SocketAddr>,
    /// The address to listen on, if it isn't the server's own.
    pub listen: Option<String>,
    /// The address for `/metrics` and `/health`.
    pub metrics: Option<String>,
    /// The directory with the certificates for TLS.
    pub certificates: Option<PathBuf>,
    /// The password with which clients log in.
    pub password: Option<String>,
    /// The users of a server that has them in place of `password`.
    pub users: Option<UserLogins>,
    /// Whether the server may start with less protection than at its last start.
    pub allows_weaker_access: bool,
    /// The data directory.
    pub data: PathBuf,
    /// Whether the server is a `Replica`.
    pub has_machine: bool,
    /// The size limit of recordings in bytes, and the version of the program that they name.
    pub record: Option<(u64, String)>,
    /// The size of the log, in bytes, from which a snapshot may replace it.
    pub log_limit: u64,
    /// The size of a file of the journal.
    pub segment_bytes: u64,
    /// The shortest time without a leader before a server starts an election.
    pub election_timeout: Duration,
    /// The size of a snapshot chunk.
    pub part_bytes: usize,
    /// The size of the data, in bytes, at which the store refuses writes.
    pub max_data: usize,
    /// How many bytes may wait to be sent to clients.
    pub max_output: usize,
    /// How many clients may be connected.
    pub max_clients: usize,
}

/// What a server needs to know of its users, which can change while it runs.
#[derive(Clone)]
pub struct UserLogins {
    /// Checks the password of any user.
    pub check: PasswordCheck,
    /// Returns the passwords of the admins.
    pub admin_passwords: Passwords,
}

/// The addresses of a server beside the first ones, for servers and for clients. A host name can
/// have several.
type MoreAddresses = [Vec<SocketAddr>; 2];

impl Options {
    /// Takes the number and the first servers from a data directory whose membership has changed.
    /// The options must only name the same server.
    pub(crate) fn follow_data_dir(&mut self) -> Result<(), HostError> {
        let Some(own) = Identity::try_read(&self.data)?.filter(|it| it.standing.has_list) else {
            return Ok(());
        };
        let address = client_name(own.address());
        let is_own = |it: &String| is_same_address(it, &address);
        let founders: Vec<_> = own.founders.iter().map(|it| client_name(it)).collect();
        // Users may keep the options of the first start, or list the present servers. In such a
        // list, the place of a server needn't be its number.
        let is_listed = self.peers == founders || self.peers.iter().any(is_own);
        let is_named_by_number = self.me == own.me && is_listed;
        let is_named_by_place = self.peers.get(usize::from(self.me)).is_some_and(is_own);
        if !is_named_by_number && !is_named_by_place {
            let folder = self.data.clone();
            return Err(HostError::OtherServer { folder, id: own.me + 1, address });
        }
        self.me = own.me;
        self.peers = founders;
        Ok(())
    }

    /// Returns the addresses, and the number of the certificate's files.
    fn find_place(&self, explain: Explain) -> Result<(Addresses, u16), HostError> {
        let has_certificates = self.certificates.is_some();
        let find = |peers: &[String], me| {
            Addresses::find(
                start_lookup,
                peers,
                me,
                self.listen.as_ref(),
                has_certificates,
                explain,
            )
        };
        let has_changed = |it: &Identity| it.me == self.me && it.standing.has_list;
        let Some(own) = Identity::try_read(&self.data)?.filter(has_changed) else {
            return Ok((find(&self.peers, self.me.into())?, self.choose_certificate(None)));
        };
        if own.standing.address.is_none() {
            return Ok((find(&self.peers, self.me.into())?, self.choose_certificate(None)));
        }
        let address = client_name(own.address());
        let founder = self.peers.iter().position(|it| is_same_address(it, &address));
        let alone = [address];
        let Addresses { listen, .. } = match founder {
            Some(founder) => find(&self.peers, founder)?,
            // The first servers show whether other machines take part, but this server may have
            // the port of a server that is gone.
            None => find(&[&alone, &self.peers[..]].concat(), 0).or_else(|_| find(&alone, 0))?,
        };
        // The runtime looks up the host names.
        let unknown = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let servers = own.founders.iter().map(|it| it.parse().unwrap_or(unknown)).collect();
        let files = self.choose_certificate(founder);
        Ok((Addresses { servers, names: own.founders, listen }, files))
    }

    /// Returns the number of the certificate's files. A server may show any certificate of its
    /// cluster, but clients may look for its host name there. So it prefers its own, then that of
    /// the `founder` at its address, and then one that no first server would choose.
    fn choose_certificate(&self, founder: Option<usize>) -> u16 {
        let Some(folder) = &self.certificates else { return self.me };
        let has_key = |number: &u16| folder.join(format!("server-{}.key", number + 1)).exists();
        let preferred = [self.me].into_iter().chain(founder.map(|it| it as u16));
        let count = self.peers.len() as u16;
        preferred.chain(count..self.me.max(100)).chain(0..count).find(has_key).unwrap_or(self.me)
    }

    /// Returns what the server asks of its clients.
    pub(crate) fn access(&self) -> Access {
        let password = self.password.clone();
        let (login, passwords): (_, Passwords) = match (&self.users, password) {
            (Some(users), _) => (Login::Users, users.admin_passwords.clone()),
            (None, Some(password)) => (Login::Password, Arc::new(move || vec![password.clone()])),
            (None, None) => (Login::Open, Arc::new(Vec::new)),
        };
        let (has_checksum, may_weaken) = (!self.has_machine, self.allows_weaker_access);
        Access { login, passwords, has_checksum, may_weaken }
    }

    /// Checks the options, and returns those for the runtime. `checks_password` is
    /// [`Protocol::CHECKS_PASSWORD`](crate::Protocol).
    pub fn for_runtime(
        &self,
        checks_password: bool,
        explain: Explain,
    ) -> Result<(runtime::Options, MoreAddresses), HostError> {
        let Self { me, peers, through, certificates, .. } = self;
        if !ELECTION_TIMEOUTS.contains(&self.election_timeout) {
            let time = self.election_timeout;
            return Err(HostError::ElectionTimeout { time, allowed: ELECTION_TIMEOUTS });
        }
        if !through.is_empty() && through.len() != peers.len() {
            return Err(HostError::Proxies { proxies: through.len(), servers: peers.len() });
        }
        let (Addresses { servers, names, listen }, files) = self.find_place(explain)?;
        let mut clients = if checks_password && (self.password.is_some() || self.users.is_some()) {
            listen.clone()
        } else {
            only_here(&listen, checks_password, explain)
        };
        let listen: Result<Vec<_>, _> = listen.into_iter().map(server_address).collect();
        let mut listen = listen.map_err(HostError::Listen)?;
        let certificates = certificates.as_ref().map(|it| Certificates::load(it, files));
        let options = runtime::Options {
            me: *me,
            servers: if through.is_empty() { servers } else { through.clone() },
            names,
            listen: listen.remove(0),
            clients: clients.remove(0),
            max_clients: self.max_clients,
            certificates: certificates.transpose().map_err(runtime::Error::from)?,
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
            max_in_flight: 64,
            snapshot_tail: log_limit / LIMIT_PER_KEPT_ENTRY,
            snapshot_tail_bytes: log_limit as usize / 4,
            pre_vote: true,
            check_quorum: true,
            batching: true,
            // Server 1 becomes the first leader of a new cluster, as in the examples of the
            // documentation.
            first_election_delay: match (me, self.peers.len()) {
                (0, 1) => GREETING_TIME.saturating_sub(election_timeout),
                (0, _) => Duration::ZERO,
                _ => 6 * election_timeout,
            },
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
