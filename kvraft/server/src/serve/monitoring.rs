//! The ports for monitoring, and who can use them.

use super::addresses::find_here;
use crate::access::Access;
use crate::metrics::{Monitoring, Pages};
use std::net::SocketAddr;

/// Opens the ports, if the user wants some. `checks_password` is [`Protocol::CHECKS_PASSWORD`](crate::Protocol).
pub(super) fn start(
    address: Option<&String>,
    access: &Access,
    checks_password: bool,
    pages: &Pages,
) -> Result<Vec<Monitoring>, String> {
    let Some(address) = address else { return Ok(Vec::new()) };
    let found = find_here("--metrics", address)?;
    let password = password(access, checks_password, &found)?;
    let start = |address: SocketAddr| {
        // Programs on this machine need no password, as in all earlier versions.
        let password = password.clone().filter(|_| !address.ip().is_loopback());
        Monitoring::start(address, Pages { password, ..pages.clone() })
            .map_err(|error| format!("--metrics: can't listen on {address}: {error}"))
    };
    found.into_iter().map(start).collect()
}

/// Returns the password for other machines, if they can reach one of these addresses.
fn password(
    access: &Access,
    checks_password: bool,
    found: &[SocketAddr],
) -> Result<Option<String>, String> {
    let Some(open) = found.iter().find(|it| !it.ip().is_loopback()) else { return Ok(None) };
    let why = if checks_password {
        let password = access.password()?;
        if password.is_some() && access.certificates.is_some() {
            return Ok(password);
        }
        "the figures need certificates and a password: add --certificates FOLDER and --password-file \
         FILE, or use"
    } else {
        "the figures need a password, but this service has none. Use"
    };
    Err(format!(
        "--metrics: other machines can reach {open}, so {why} an address such as 127.0.0.1"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_machines_need_a_password_for_the_figures() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("password");
        std::fs::write(&file, "secret").unwrap();
        let (certificates, password_file) = (Some("folder".into()), Some(file));
        let with_all = Access { certificates, password_file };
        let no_certificates = Access { certificates: None, ..with_all.clone() };
        let no_password = Access { password_file: None, ..with_all.clone() };
        for (access, address, checks_password, expected) in [
            (&Access::default(), "127.0.0.1:1", true, Ok(None)),
            (&with_all, "[::1]:1", true, Ok(None)),
            (&with_all, "192.0.2.1:1", true, Ok(Some("secret"))),
            (&with_all, "0.0.0.0:1", true, Ok(Some("secret"))),
            (&no_certificates, "192.0.2.1:1", true, Err("add --certificates FOLDER")),
            (&no_password, "[::]:1", true, Err("add --certificates FOLDER")),
            (&with_all, "192.0.2.1:1", false, Err("this service has none")),
        ] {
            let found = password(access, checks_password, &[address.parse().unwrap()]);
            match (&found, expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found.as_deref(), expected),
                (Err(why), Err(part)) if why.contains(part) && why.contains(address) => {}
                _ => panic!("{found:?} with {address} {access:?}"),
            }
        }
    }
}
