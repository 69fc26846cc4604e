//! TLS with the source, for `rediss://`.

use kvraft_host::operator::client::{Client, open};
use rustls::pki_types::ServerName;
use rustls::{
    AlertDescription, CertificateError, ClientConfig, ClientConnection, Error, RootCertStore,
    StreamOwned,
};
use std::io::{self, BufReader};
use std::time::Duration;

/// A Redis without TLS doesn't answer a handshake at all.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) const NEEDS_TUNNEL: &str =
    ". If it demands a client certificate, connect through a tunnel such as stunnel";
const NAME_AUTHORITY: &str =
    "Set the variable SSL_CERT_FILE to a PEM file with the source's authority";

/// Connects with TLS. Fails unless a trusted authority has signed a certificate for the server's
/// host.
pub(crate) fn connect(server: &str, timeout: Duration) -> io::Result<Client> {
    let host = server.rsplit_once(':').map_or(server, |it| it.0).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_string()).map_err(io::Error::other)?;
    let config = config().map_err(io::Error::other)?;
    let mut connection = ClientConnection::new(config.into(), name).map_err(io::Error::other)?;
    let mut socket = open(server, timeout)?;
    socket.set_read_timeout(Some(HANDSHAKE_TIMEOUT))?;
    while connection.is_handshaking() {
        connection.complete_io(&mut socket).map_err(|error| io::Error::other(explain(&error)))?;
    }
    socket.set_read_timeout(Some(timeout))?;
    Ok(Client { socket: BufReader::new(Box::new(StreamOwned::new(connection, socket))) })
}

#[expect(deprecated, reason = "the alternative to ring, aws-lc, takes minutes to compile")]
fn config() -> Result<ClientConfig, String> {
    let (found, mut authorities) =
        (rustls_native_certs::load_native_certs(), RootCertStore::empty());
    authorities.add_parsable_certificates(found.certs);
    if authorities.is_empty() {
        let why = found
            .errors
            .first()
            .map_or("the system has no trusted certificates".into(), ToString::to_string);
        return Err(format!("{why}. {NAME_AUTHORITY}"));
    }
    let builder =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions().expect("ring has these versions");
    Ok(builder.with_root_certificates(authorities).with_no_client_auth())
}

/// Returns whether the source has ended the connection for lack of a client certificate. With TLS
/// 1.3, that shows only after the handshake.
pub(crate) fn demands_certificate(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|it| it.downcast_ref());
    matches!(error, Some(Error::AlertReceived(AlertDescription::CertificateRequired)))
}

fn explain(error: &io::Error) -> String {
    use CertificateError::{BadSignature, Other, UnknownIssuer};
    match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(Error::InvalidCertificate(UnknownIssuer | BadSignature)) => {
            format!("an unknown authority has signed its certificate. {NAME_AUTHORITY}")
        }
        // rustls has no variant for the usual cause: a self-signed certificate with CA:TRUE.
        Some(Error::InvalidCertificate(Other(why))) => format!(
            "its certificate is refused ({why}). If that is the certificate of an authority \
             (CA:TRUE), give the source one with CA:FALSE, or connect through a tunnel such as \
             stunnel"
        ),
        Some(Error::AlertReceived(alert)) => {
            format!("it refuses the handshake ({alert:?}){NEEDS_TUNNEL}")
        }
        Some(Error::InvalidMessage(_)) | None => {
            "it doesn't answer with TLS. If it has none, write redis://".into()
        }
        Some(error) => error.to_string(),
    }
}
