//! Where a Redis or a server of the cluster is, and how to log in there. No error repeats the
//! address of Redis, because it may contain a password.

use super::tls;
use super::wire::{Command, command};
use crate::cli::{admin::operator, client::Addresses};
use crate::{access::Access, admin::one_store};
use kvraft_host::operator::client::{Client, ClientError};
use std::path::{Path, PathBuf};
use std::time::Duration;

const FORMS: &str = "write HOST:PORT or redis://USER:PASSWORD@HOST:PORT/DATABASE";

#[derive(Clone, Debug, Default)]
pub(crate) struct Address {
    /// The host and the port.
    pub server: String,
    /// Empty if there is none, as is the password.
    pub user: Vec<u8>,
    pub password: Vec<u8>,
    pub database: Option<u32>,
    pub has_tls: bool,
    /// `None` for Redis.
    cluster: Option<ClusterAccess>,
}

#[derive(Clone, Debug)]
struct ClusterAccess {
    certificates: Option<PathBuf>,
    password: Option<String>,
}

impl Address {
    pub(crate) fn of_cluster(
        server: &str,
        certificates: Option<&Path>,
        password: Option<String>,
    ) -> Self {
        let (server, certificates) = (server.into(), certificates.map(PathBuf::from));
        Self { server, cluster: Some(ClusterAccess { certificates, password }), ..Self::default() }
    }

    /// Returns the named servers, if they are of one store.
    pub(crate) fn all_of_cluster(named: &Addresses, access: &Access) -> Result<Vec<Self>, String> {
        let (servers, password) = (named.list(), access.password()?);
        if servers.is_empty() {
            return Err("--cluster names no server".into());
        }
        one_store::check(&operator(access)?, &servers)?;
        let address = |it| Self::of_cluster(it, access.certificates.as_deref(), password.clone());
        Ok(servers.iter().map(String::as_str).map(address).collect())
    }

    /// Reads the address of Redis. An error lacks its subject.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (scheme, rest) = text.trim().split_once("://").unwrap_or(("redis", text.trim()));
        let has_tls = match &*scheme.to_ascii_lowercase() {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return Err(format!("has an unknown scheme: {FORMS}")),
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        // For `redis-cli` too, a single word is the password.
        let (user, password) = login.split_once(':').unwrap_or(("", login));
        if rest.contains('?') || login.contains("password=") {
            return Err(format!("can't have options: {FORMS}"));
        }
        let (server, database) = rest.split_once('/').unwrap_or((rest, ""));
        let database = Some(database.trim_end_matches('/')).filter(|it| !it.is_empty());
        let with_port = server.rsplit_once(':').filter(|_| !server.ends_with(']'));
        let (host, port) = with_port.unwrap_or((server, "6379"));
        let invalid = |part| format!("has an invalid {part}: {FORMS}");
        let signs: &[u8] = if host.starts_with('[') { b"[]:.%" } else { b".-_" };
        let is_name = host.bytes().all(|it| it.is_ascii_alphanumeric() || signs.contains(&it));
        if !is_name || host.bytes().all(|it| it.is_ascii_digit()) {
            return Err(invalid("host"));
        }
        Ok(Self {
            server: format!("{host}:{}", port.parse::<u16>().map_err(|_| invalid("port"))?),
            user: unescape(user),
            password: unescape(password),
            database: database.map(str::parse).transpose().map_err(|_| invalid("database"))?,
            has_tls,
            cluster: None,
        })
    }

    /// Takes the password from the variable of `redis-cli`, unless the address has one.
    pub(crate) fn with_password_of_variable(mut self) -> Self {
        if self.password.is_empty() {
            let variable = std::env::var_os("REDISCLI_AUTH").unwrap_or_default();
            self.password = variable.into_encoded_bytes();
        }
        self
    }

    pub(crate) fn is_cluster(&self) -> bool {
        self.cluster.is_some()
    }

    /// Connects. The caller then sends the [greeting](Self::greeting).
    pub(crate) fn open(&self, timeout: Duration) -> Result<Client, ClientError> {
        match &self.cluster {
            Some(ClusterAccess { certificates, password }) => {
                let (certificates, password) = (certificates.as_deref(), password.as_deref());
                // A frozen server accepts connections. So it costs a second, and not the timeout.
                let ping = Client::connect(&self.server, certificates, None)?.command(&["PING"]);
                if let Err(error @ ClientError::Io(_)) = ping {
                    return Err(error);
                }
                let mut client =
                    Client::with_timeout(&self.server, certificates, password, timeout)?;
                // Its error says if a password or TLS is missing.
                client.command(&["PING"])?;
                Ok(client)
            }
            None if self.has_tls => tls::connect(&self.server, timeout).map_err(ClientError::Io),
            None => Client::with_timeout(&self.server, None, None, timeout),
        }
    }

    /// Returns the commands that log in at Redis, and select the database.
    pub(crate) fn greeting(&self) -> Vec<Command> {
        let Self { user, password, database, .. } = self;
        let mut commands = Vec::new();
        if !user.is_empty() {
            commands.push(command!["AUTH", user, password]);
        } else if !password.is_empty() {
            commands.push(command!["AUTH", password]);
        }
        if let Some(database @ 1..) = database {
            commands.push(command!["SELECT", database.to_string()]);
        }
        commands
    }
}

/// Replaces escapes such as `%40`. Any other `%` stays.
fn unescape(text: &str) -> Vec<u8> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let digits = part.get(..2).filter(|it| !it.starts_with('+'));
        let byte = digits.and_then(|it| u8::from_str_radix(it, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend(part.bytes().skip(if byte.is_some() { 2 } else { 0 }));
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_type_them() {
        for (text, expected) in [
            (" host ", "host:6379   None"),
            ("[::1]/2/", "[::1]:6379   Some(2)"),
            ("REDIS://secret@[::1]:7/", "[::1]:7  secret None"),
            ("redis://m%65:a%40@:/?%@host:7/0", "host:7 me a@@:/?% Some(0)"),
        ] {
            let Address { server, user, password, database, .. } = Address::parse(text).unwrap();
            let (user, password) = (user.escape_ascii(), password.escape_ascii());
            assert_eq!(format!("{server} {user} {password} {database:?}"), expected);
        }
        for text in [
            "",
            "6379",
            "me:secret",
            "host/x",
            "host?db=1",
            "https://secret@host",
            "unix:///a",
            "host,key=secret",
            "host?password=a@secret",
        ] {
            assert!(!Address::parse(text).unwrap_err().contains("secret"));
        }
    }
}
