//! TLS with the source, for `rediss://`.

use replicated::client::Client;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig, ClientConnection, Error, RootCertStore, StreamOwned};
use std::io::{self, BufReader};

const NAME_AUTHORITY: &str = "Set the variable SSL_CERT_FILE to a PEM file with its authority";

/// Encrypts a new connection. Fails unless an authority of the system has signed a certificate for the server's host.
pub fn encrypt(client: Client, server: &str) -> Result<Client, String> {
    let host = server.rsplit_once(':').map_or(server, |it| it.0).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_string()).map_err(|error| error.to_string())?;
    let mut connection =
        ClientConnection::new(config()?.into(), name).map_err(|error| error.to_string())?;
    let mut socket = client.socket.into_inner();
    connection.complete_io(&mut socket).map_err(|error| explain(&error))?;
    Ok(Client { socket: BufReader::new(Box::new(StreamOwned::new(connection, socket))) })
}

#[expect(deprecated, reason = "the alternative to ring, aws-lc, takes minutes to compile")]
fn config() -> Result<ClientConfig, String> {
    let (found, mut authorities) =
        (rustls_native_certs::load_native_certs(), RootCertStore::empty());
    authorities.add_parsable_certificates(found.certs);
    if authorities.is_empty() {
        let why = found.errors.first().map_or("found no authority".into(), ToString::to_string);
        return Err(format!("{why}. {NAME_AUTHORITY}"));
    }
    let builder =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions().expect("ring has these versions");
    Ok(builder.with_root_certificates(authorities).with_no_client_auth())
}

fn explain(error: &io::Error) -> String {
    use CertificateError::{BadSignature, UnknownIssuer};
    match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(Error::InvalidCertificate(UnknownIssuer | BadSignature)) => {
            format!("an unknown authority has signed its certificate. {NAME_AUTHORITY}")
        }
        Some(Error::InvalidMessage(_)) | None => {
            format!("it doesn't answer with TLS ({error}). If it has none, write redis://")
        }
        Some(error) => error.to_string(),
    }
}
