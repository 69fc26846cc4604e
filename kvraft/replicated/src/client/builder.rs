//! The options of a client.

use super::driver::Driver;
use super::error::{Error, ErrorKind};
use super::handle::Handle;
use super::protocol::{Service, Settings};
use crate::replica::builder::MAX_TIMEOUT;
use kvraft_host::host_and_port;
use runtime::internal::Poller;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The options of a [`Clerk`](super::Clerk::builder) or a [`Client`](super::Client::builder).
#[must_use = "`connect` creates the client"]
#[derive(Clone)]
pub struct Builder<C> {
    pub(super) settings: Settings,
    pub(super) allows_plain: bool,
    certificates: Option<PathBuf>,
    wrap: fn(Handle) -> C,
}

impl<C> Builder<C> {
    pub(super) fn new(
        service: Service,
        servers: impl IntoIterator<Item: ToString>,
        wrap: fn(Handle) -> C,
    ) -> Self {
        let lists: Vec<_> = servers.into_iter().map(|it| it.to_string()).collect();
        let servers =
            lists.iter().flat_map(|it| it.split(',')).map(|it| it.trim().into()).collect();
        let settings = Settings::new(service, servers);
        Self { settings, allows_plain: false, certificates: None, wrap }
    }

    /// Logs in: at the store with its password or a user's, and at a `Replica` with the
    /// [password for clients](crate::Builder::client_password). A line break at its end is ignored.
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.settings.password = Some(password.into().trim_end_matches(['\r', '\n']).into());
        self
    }

    /// Uses TLS, which servers on other hosts need. The folder needs only `authority.crt`, the
    /// certificate authority (CA). It needs the feature `tls`.
    pub fn certificates(mut self, folder: impl Into<PathBuf>) -> Self {
        self.certificates = Some(folder.into());
        self
    }

    /// Sets how long [`connect`](Self::connect) and each call may take, with all retries. The
    /// default is 30 s. For no limit, use `Duration::MAX`.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.timeout = timeout.min(MAX_TIMEOUT);
        self
    }

    /// Uses only the cluster whose `INFO` and metrics show this `cluster_id`. By default, the
    /// client takes the cluster of most of the addresses that answer while it connects.
    pub fn cluster_id(mut self, id: u64) -> Self {
        self.settings.cluster = Some(id);
        self
    }

    /// Blocks until a server answers that has a leader, and starts the client's thread.
    ///
    /// # Errors
    /// At once if an option is invalid, if the servers refuse the client, or if they are of
    /// different clusters. Otherwise after the [timeout](Self::timeout).
    pub fn connect(self) -> Result<C, Error> {
        self.check().map_err(|why| Error::new(ErrorKind::Invalid, why))?;
        let poller = Poller::new(self.certificates, self.allows_plain)
            .map_err(|why| Error::new(ErrorKind::Invalid, why.to_string()))?;
        let timeout = self.settings.timeout;
        let driver = Arc::new(Driver::connect(self.settings, poller)?);
        Ok((self.wrap)(Handle { driver, timeout }))
    }

    fn check(&self) -> Result<(), String> {
        let Settings { service, servers, user, password, timeout, .. } = &self.settings;
        if servers.is_empty() {
            return Err("the list of servers is empty: name at least one, as host:port".into());
        }
        for server in servers {
            if server.contains("://") {
                // A URL can contain a password, so the message doesn't quote it.
                return Err(
                    "a server is a URL: give only its host and port, such as db1:7001".into()
                );
            }
            host_and_port(server)?;
        }
        if *service != Service::Machine && user.is_some() && password.is_none() {
            return Err("`user` needs a `password`".into());
        }
        if timeout.is_zero() {
            return Err("`timeout` is zero. For no limit, use `Duration::MAX`".into());
        }
        Ok(())
    }
}

/// Leaves the password out.
impl<C> fmt::Debug for Builder<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("servers", &self.settings.servers)
            .field("certificates", &self.certificates)
            .field("timeout", &self.settings.timeout)
            .finish_non_exhaustive()
    }
}
