//! Encryption between servers, and with clients.
//!
//! Each cluster has an *authority* of its own, which signs a certificate for each server. Every
//! certificate has two names: its server's ([`server_name`]), and one that is the same in all
//! certificates ([`ANY_SERVER`]). The shared name proves to servers and clients that they speak
//! with some server of the cluster. That is all that counts, because a server's number
//! changes when it is replaced or restored, and its certificate doesn't.

#![expect(clippy::disallowed_types, reason = "real time says when to read the files again")]

pub(crate) use rustls::Connection;

use crate::logging::{info, warn};
use crate::stream::TlsMismatch;
use rustls::client::{Resumption, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::UnixTime;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, ClientConnection, ConfigBuilder, Error};
use rustls::{
    RootCertStore, ServerConfig, ServerConnection, SupportedProtocolVersion, WantsVerifier,
};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The file with the certificate of the authority.
pub(crate) const AUTHORITY: &str = "authority.crt";

/// A name that the certificates of all servers have.
pub const ANY_SERVER: &str = "server.cluster";

/// Returns the name in the certificate of a server, whose number counts from 0.
pub fn server_name(number: u16) -> String {
    format!("server-{}.cluster", number + 1)
}

/// Returns the names of a server's files: the certificate and the key.
pub(crate) fn file_names(number: u16) -> [String; 2] {
    ["crt", "key"].map(|ending| format!("server-{}.{ending}", number + 1))
}

/// For clients, the files are read again at most this often.
const CLIENT_REFRESH: Duration = Duration::from_secs(1);

/// What a server needs to show who it is, and to check the others. New connections use the files
/// as they are then, so certificates can change without a restart.
#[derive(Clone, Debug)]
pub struct Certificates {
    folder: PathBuf,
    server: u16,
    current: Arc<Mutex<Current>>,
}

#[derive(Debug)]
struct Current {
    configs: Configs,
    read_at: Instant,
    /// Why the files couldn't be used at that time.
    error: Option<String>,
}

/// The settings for connections, and from what they were made.
#[derive(Clone, Debug)]
struct Configs {
    authority: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: Arc<PrivateKeyDer<'static>>,
    to_servers: Arc<ClientConfig>,
    from_servers: Arc<ServerConfig>,
    from_clients: Arc<ServerConfig>,
}

impl Configs {
    fn new(
        authority: Arc<RootCertStore>,
        chain: Vec<CertificateDer<'static>>,
        key: Arc<PrivateKeyDer<'static>>,
    ) -> Result<Self, Error> {
        let mut to_servers = client_config()
            .with_root_certificates(Arc::clone(&authority))
            .with_client_auth_cert(chain.clone(), key.clone_key())?;
        to_servers.resumption = Resumption::disabled();
        let mut from_servers = server_config(&[&TLS13])
            .with_client_cert_verifier(server_verifier(&authority))
            .with_single_cert(chain.clone(), key.clone_key())?;
        from_servers.send_tls13_tickets = 0;
        // Windows has no TLS 1.3 before Windows 11 and Server 2022.
        let from_clients = server_config(&[&TLS12, &TLS13])
            .with_no_client_auth()
            .with_single_cert(chain.clone(), key.clone_key())?;
        Ok(Self {
            authority,
            chain,
            key,
            to_servers: to_servers.into(),
            from_servers: from_servers.into(),
            from_clients: from_clients.into(),
        })
    }

    /// Reads the certificate and the key of a server.
    fn load(folder: &Path, server: u16, authority: Arc<RootCertStore>) -> Result<Self, String> {
        let [certificate, key] = file_names(server).map(|name| folder.join(name));
        let cannot_use = |why| format!("can't use {}: {why}", certificate.display());
        let chain = read_certificates(&certificate)?;
        check_name(&chain[0]).map_err(cannot_use)?;
        let key = PrivateKeyDer::from_pem_file(&key)
            .map_err(|error| format!("can't read the key {}: {error}", key.display()))?;
        Self::new(authority, chain, key.into()).map_err(|error| cannot_use(explain(&error)))
    }

    /// Adds the authorities that the folder has got. The earlier ones count until a restart,
    /// because other servers may still show their earlier certificates.
    fn add_authorities(&mut self, folder: &Path) {
        let mut roots = read_authority(folder).map_or_default(|it| it.roots.clone());
        roots.retain(|it| !self.authority.roots.contains(it));
        if roots.is_empty() {
            return;
        }
        roots.extend_from_slice(&self.authority.roots);
        let authority = RootCertStore { roots }.into();
        if let Ok(new) = Self::new(authority, self.chain.clone(), Arc::clone(&self.key)) {
            *self = new;
        }
    }

    /// Takes the server's certificate from the folder, if that is another one.
    fn renew(&mut self, folder: &Path, server: u16) -> Result<(), String> {
        let [certificate, _] = file_names(server).map(|name| folder.join(name));
        let chain = read_certificates(&certificate)?;
        if chain != self.chain {
            let verifier = server_verifier(&self.authority);
            if let Err(error) = verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now())
            {
                return Err(format!("can't use {}: {}", certificate.display(), explain(&error)));
            }
            *self = Self::load(folder, server, Arc::clone(&self.authority))?;
            info!("uses the new {}", certificate.display());
        }
        Ok(())
    }
}

/// Returns what checks the certificate of a server that connects.
fn server_verifier(authority: &Arc<RootCertStore>) -> Arc<dyn ClientCertVerifier> {
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::clone(authority), provider());
    builder.build().expect("there is an authority")
}

impl Certificates {
    /// Reads the files of a server from a folder that [`create`](crate::create_certificates) has
    /// made.
    ///
    /// # Errors
    /// If a file is missing or damaged, or if the certificate is not that of a server.
    pub fn load(folder: &Path, server: u16) -> Result<Self, String> {
        let configs = Configs::load(folder, server, read_authority(folder)?)?;
        let current = Current { configs, read_at: Instant::now(), error: None };
        Ok(Self { folder: folder.into(), server, current: Arc::new(current.into()) })
    }

    /// Returns the settings for a new connection. Reads the files again, unless that was done
    /// within `max_age`.
    fn configs(&self, max_age: Duration) -> Configs {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if current.read_at.elapsed() >= max_age {
            current.read_at = Instant::now();
            current.configs.add_authorities(&self.folder);
            let error = current.configs.renew(&self.folder, self.server).err();
            if error != current.error
                && let Some(why) = &error
            {
                warn!("{why}. The earlier certificate stays in use");
            }
            current.error = error;
        }
        current.configs.clone()
    }

    /// Begins a connection to a server. It fails unless a server of the cluster answers.
    pub(crate) fn connect(&self) -> io::Result<Connection> {
        let connection = ClientConnection::new(self.configs(Duration::ZERO).to_servers, any_name());
        connection.map(Connection::from).map_err(io::Error::other)
    }

    /// Begins a connection that a server has opened. It fails if the other side shows no valid
    /// certificate.
    pub(crate) fn accept_server(&self) -> io::Result<Connection> {
        let connection = ServerConnection::new(self.configs(Duration::ZERO).from_servers);
        connection.map(Connection::from).map_err(io::Error::other)
    }

    /// Begins a connection that a client has opened.
    pub(crate) fn accept_client(&self) -> io::Result<Connection> {
        let connection = ServerConnection::new(self.configs(CLIENT_REFRESH).from_clients);
        connection.map(Connection::from).map_err(io::Error::other)
    }

    /// Encrypts a connection that a client has opened, and that isn't served by a
    /// [`Node`](crate::Node). The first read or write makes the handshake.
    ///
    /// # Errors
    /// If there is no random number.
    pub fn serve_client<S: Read + Write>(
        &self,
        socket: S,
    ) -> io::Result<impl Read + Write + use<S>> {
        let connection = ServerConnection::new(self.configs(CLIENT_REFRESH).from_clients);
        let connection = connection.map_err(io::Error::other)?;
        Ok(Encrypted(rustls::StreamOwned::new(connection, socket)))
    }
}

/// A connection that ends its TLS session, so that the client knows that nothing is missing.
struct Encrypted<S: Read + Write>(rustls::StreamOwned<ServerConnection, S>);

impl<S: Read + Write> Read for Encrypted<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl<S: Read + Write> Write for Encrypted<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl<S: Read + Write> Drop for Encrypted<S> {
    fn drop(&mut self) {
        self.0.conn.send_close_notify();
        // The client may have gone.
        let _ = self.0.conn.write_tls(&mut self.0.sock);
    }
}

/// Encrypts the connection of a client to any server of the cluster. The folder needs only the
/// authority's certificate.
///
/// # Errors
/// If the certificate can't be read. Reading from the connection fails if the other side isn't a
/// server of the cluster.
pub fn connect_client<S: Read + Write>(
    folder: &Path,
    socket: S,
) -> Result<impl Read + Write + use<S>, String> {
    Ok(rustls::StreamOwned::new(to_any_server(folder)?, socket))
}

/// Begins the connection of a client to any server that an authority in this folder has signed.
pub(crate) fn to_any_server(folder: &Path) -> Result<ClientConnection, String> {
    let config =
        client_config().with_root_certificates(read_authority(folder)?).with_no_client_auth();
    ClientConnection::new(Arc::new(config), any_name()).map_err(|error| error.to_string())
}

#[expect(deprecated, reason = "the alternative, aws-lc, takes minutes to compile")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn client_config() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider());
    builder.with_protocol_versions(&[&TLS13]).expect("ring has TLS 1.3")
}

fn server_config(
    versions: &[&'static SupportedProtocolVersion],
) -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(provider());
    builder.with_protocol_versions(versions).expect("ring has these versions")
}

fn any_name() -> ServerName<'static> {
    ServerName::try_from(ANY_SERVER).expect("the name is valid")
}

fn read_authority(folder: &Path) -> Result<Arc<RootCertStore>, String> {
    let file = folder.join(AUTHORITY);
    let mut authority = RootCertStore::empty();
    for certificate in read_certificates(&file)? {
        authority
            .add(certificate)
            .map_err(|error| format!("can't use {}: {error}", file.display()))?;
    }
    Ok(Arc::new(authority))
}

fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    let certificates: Vec<_> = certificates
        .map_err(|error| format!("can't read the certificate {}: {error}", file.display()))?;
    if certificates.is_empty() {
        return Err(format!("{} has no certificate", file.display()));
    }
    Ok(certificates)
}

fn check_name(certificate: &CertificateDer<'_>) -> Result<(), String> {
    ParsedCertificate::try_from(certificate)
        .and_then(|certificate| verify_server_name(&certificate, &any_name()))
        .map_err(|error| explain(&error))
}

/// Checks that the other side has shown the certificate of a server.
pub(crate) fn check_server(connection: &Connection) -> Result<(), String> {
    let certificate = connection.peer_certificates().and_then(<[_]>::first);
    check_name(certificate.ok_or("it has shown no certificate")?)
}

/// Explains an error to the people who run the servers.
pub(crate) fn explain(error: &Error) -> String {
    use CertificateError as Invalid;
    match error {
        Error::InvalidMessage(_) => TlsMismatch::NoTls.text().into(),
        Error::InvalidCertificate(Invalid::UnknownIssuer | Invalid::BadSignature) => {
            TlsMismatch::UnknownAuthority.text().into()
        }
        Error::InvalidCertificate(
            Invalid::NotValidForName | Invalid::NotValidForNameContext { .. },
        ) => format!("the certificate lacks the name {ANY_SERVER}, which all servers need"),
        Error::InconsistentKeys(_) => "the key doesn't belong to the certificate".into(),
        Error::AlertReceived(alert) => format!("the other side refuses our certificate: {alert:?}"),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    /// Lets a client that knows only TLS 1.2 open a connection, and returns what the server says.
    fn connect_with_tls_1_2(folder: &Path, mut server: Connection) -> Result<(), Error> {
        let client = ClientConfig::builder_with_provider(provider());
        let client = client
            .with_protocol_versions(&[&TLS12])?
            .with_root_certificates(read_authority(folder).unwrap())
            .with_no_client_auth();
        let mut client = ClientConnection::new(Arc::new(client), any_name())?;
        while server.is_handshaking() {
            let mut bytes = Vec::new();
            client.write_tls(&mut bytes).unwrap();
            server.read_tls(&mut bytes.as_slice()).unwrap();
            server.process_new_packets()?;
            bytes.clear();
            server.write_tls(&mut bytes).unwrap();
            client.read_tls(&mut bytes.as_slice()).unwrap();
            client.process_new_packets()?;
        }
        Ok(())
    }

    #[test]
    fn a_running_server_adds_authorities_and_drops_none() {
        let [own, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for folder in [&own, &other] {
            crate::certificates::create_certificates(folder.path(), &[Vec::new()]).unwrap();
        }
        let certificates = Certificates::load(own.path(), 0).unwrap();
        std::fs::copy(other.path().join(AUTHORITY), own.path().join(AUTHORITY)).unwrap();
        assert_eq!([(); 2].map(|()| certificates.configs(Duration::ZERO).authority.len()), [2, 2]);
    }

    #[test]
    fn a_running_server_takes_a_new_certificate_once_it_has_its_key_and_its_authority() {
        let [own, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for folder in [&own, &other] {
            crate::certificates::create_certificates(folder.path(), &[Vec::new()]).unwrap();
        }
        let certificates = Certificates::load(own.path(), 0).unwrap();
        let chain = || certificates.configs(Duration::ZERO).chain;
        let copy =
            |name: &str| std::fs::copy(other.path().join(name), own.path().join(name)).unwrap();
        let (old, [certificate, key]) = (chain(), file_names(0));
        copy(&certificate);
        assert_eq!(chain(), old);
        copy(&key);
        assert_eq!(chain(), old);
        copy(AUTHORITY);
        assert_eq!(chain(), read_certificates(&other.path().join(&certificate)).unwrap());
    }

    #[test]
    fn clients_may_use_tls_1_2_but_servers_may_not() {
        let folder = tempfile::tempdir().unwrap();
        crate::certificates::create_certificates(folder.path(), &[Vec::new()]).unwrap();
        let certificates = Certificates::load(folder.path(), 0).unwrap();
        let connect = |server: io::Result<_>| connect_with_tls_1_2(folder.path(), server.unwrap());
        assert_eq!(connect(certificates.accept_client()), Ok(()));
        let refused = connect(certificates.accept_server()).unwrap_err();
        assert_matches!(refused, Error::PeerIncompatible(_), "{refused}");
    }
}
