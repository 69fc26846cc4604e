//! The ports for monitoring, and who can use them.

use super::{Monitoring, Pages};
use crate::addresses::find_here;
use crate::error::{AddressError, HostError};
use std::net::SocketAddr;

/// Opens the ports at an address. `pages` has the password for clients. `checks_password` is
/// [`Protocol::CHECKS_PASSWORD`](crate::Protocol).
pub(crate) fn start(
    address: &str,
    checks_password: bool,
    pages: &Pages,
) -> Result<Vec<Monitoring>, HostError> {
    let found = find_here(address).map_err(HostError::Metrics)?;
    let has_certificates = pages.certificates.is_some();
    let password = password(pages.password.as_ref(), has_certificates, checks_password, &found)?;
    let start = |address: SocketAddr| {
        // Programs on this machine need no password.
        let password = if address.ip().is_loopback() { None } else { password.cloned() };
        Monitoring::start(address, Pages { password, ..pages.clone() }).map_err(|error| {
            HostError::Metrics(AddressError::CannotListen { address, why: error.to_string() })
        })
    };
    found.into_iter().map(start).collect()
}

/// Returns the password for other machines, if they can reach one of these addresses.
fn password<P>(
    password: Option<P>,
    has_certificates: bool,
    checks_password: bool,
    found: &[SocketAddr],
) -> Result<Option<P>, HostError> {
    let Some(open) = found.iter().find(|it| !it.ip().is_loopback()) else { return Ok(None) };
    if checks_password && password.is_some() && has_certificates {
        return Ok(password);
    }
    Err(HostError::OpenMetrics { address: *open, checks_password })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_machines_need_a_password_for_the_figures() {
        let (with_all, no_certificates) = ((Some("secret"), true), (Some("secret"), false));
        let no_password = (None, true);
        for (access, address, checks_password, expected) in [
            ((None, false), "127.0.0.1:1", true, Ok(None)),
            (with_all, "[::1]:1", true, Ok(None)),
            (with_all, "192.0.2.1:1", true, Ok(Some("secret"))),
            (with_all, "0.0.0.0:1", true, Ok(Some("secret"))),
            (no_certificates, "192.0.2.1:1", true, Err("need certificates and a password")),
            (no_password, "[::]:1", true, Err("need certificates and a password")),
            (with_all, "192.0.2.1:1", false, Err("this service has none")),
        ] {
            let found = password(access.0, access.1, checks_password, &[address.parse().unwrap()]);
            match (&found, expected) {
                (Ok(found), Ok(expected)) => assert_eq!(*found, expected),
                (Err(why), Err(part))
                    if [part, address].iter().all(|it| why.to_string().contains(it)) => {}
                _ => panic!("{found:?} with {address} {access:?}"),
            }
        }
    }
}
