//! Changes the membership of a running cluster, from any program.

use super::advice;
use super::error::ServerError;
use kvraft_host::Member;
use kvraft_host::operator::MembershipClient;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Adds and removes the servers of a running cluster. It does what `kvraft add`, `remove` and
/// `lead` do.
///
/// Its methods block, and can be repeated after an error.
///
/// ```no_run,standalone_crate
/// let admin = replicated::Admin::new(["127.0.0.1:7001", "127.0.0.1:7002"]);
/// let id = admin.add("127.0.0.1:7004", "data-4", Some(3))?;
/// // Now start `Replica::builder(id, ["127.0.0.1:7004"]).data("data-4")`. It takes the place of
/// // server 3 by itself.
/// # Ok::<_, replicated::ServerError>(())
/// ```
#[must_use]
#[derive(Clone)]
pub struct Admin {
    client: MembershipClient,
}

impl Admin {
    /// Names some servers of the cluster. One member that runs is enough. The methods fail if
    /// servers of several clusters answer.
    pub fn new(servers: impl IntoIterator<Item: ToString>) -> Self {
        let servers = servers.into_iter().map(|it| it.to_string().trim().into()).collect();
        let mut client = MembershipClient::new(servers);
        client.waits_for_servers = true;
        Self { client }
    }

    /// Uses TLS. The folder needs only `authority.crt`, the certificate authority (CA).
    pub fn certificates(mut self, folder: impl Into<PathBuf>) -> Self {
        self.client.certificates = Some(folder.into());
        self
    }

    /// Logs in with the [password](crate::Builder::password) of the servers. Servers without a
    /// password answer only on their own host.
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.client.password = Some(password.into());
        self
    }

    /// Sets how long a method waits for a server that answers, and then until its change is
    /// possible. The default is 15 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.client.timeout = timeout;
        self
    }

    /// Calls a function with the reason, about once a second while a change waits.
    pub fn on_wait(mut self, on_wait: impl Fn(&str) + Send + Sync + 'static) -> Self {
        self.client.on_wait = Arc::new(move |delay| on_wait(&advice::delay(delay)));
        self
    }

    /// Returns the membership, as the first server that answers knows it.
    pub fn members(&self) -> Result<Vec<Member>, ServerError> {
        self.client.members().map_err(|error| advice::admin(&error))
    }

    /// Prepares an empty data directory for a new server at this address, and returns the server's
    /// number. Once the server runs and has caught up, it votes, and the server that it `replaces`
    /// is removed, alive or dead. A server with the same address is replaced in any case.
    ///
    /// If the directory is already that of a server at this address, only returns its number.
    pub fn add(
        &self,
        address: &str,
        folder: impl AsRef<Path>,
        replaces: Option<usize>,
    ) -> Result<usize, ServerError> {
        self.client.add(address, folder.as_ref(), replaces).map_err(|error| advice::admin(&error))
    }

    /// Removes a server, alive or dead, if enough others are up. A leader first transfers its
    /// leadership. A `Replica` ends when it learns of its removal.
    pub fn remove(&self, id: usize) -> Result<(), ServerError> {
        self.client.remove(id).map_err(|error| advice::admin(&error))
    }

    /// Transfers the leadership to a server, without an election timeout.
    pub fn lead(&self, id: usize) -> Result<(), ServerError> {
        self.client.lead(id).map_err(|error| advice::admin(&error))
    }
}

/// Leaves the password out.
impl fmt::Debug for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MembershipClient { servers, certificates, timeout, .. } = &self.client;
        let mut admin = f.debug_struct("Admin");
        admin.field("servers", servers).field("certificates", certificates);
        admin.field("timeout", timeout).finish_non_exhaustive()
    }
}
