//! Where the servers are, and where this one listens.

use super::error::{AddressError, DoubtfulName, HostError, Warning};
use crate::log_target::LOG;
use runtime::Lookup;
use runtime::internal::plain_host;
use std::fmt::Display;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::Duration;

/// The port for other servers is this much higher than the port for clients.
pub const SERVER_PORT_OFFSET: u16 = 10_000;

/// How long a server waits at its start until host names are found. Then it goes on without them,
/// and looks them up again while it runs.
const LOOKUP_LIMIT: Duration = Duration::from_secs(3);

/// How much longer a server waits for a name without which it can't listen. The system's resolver
/// needs 5 seconds to pass each dead name server.
const OWN_LOOKUP_LIMIT: Duration = Duration::from_secs(30);

/// Waits for a lookup, as [`Lookup::wait`] does. Tests have their own.
type Pending = Box<dyn Fn(Duration) -> Option<io::Result<Vec<SocketAddr>>>>;

pub(crate) fn start_lookup(text: &str) -> Pending {
    let lookup = Lookup::start(text);
    Box::new(move |limit| lookup.wait(limit))
}

/// Puts a warning into words for the log.
pub(crate) type Explain = fn(&Warning) -> String;

/// The addresses that a server needs.
pub(crate) struct Addresses {
    /// See [`runtime::Options::servers`].
    pub servers: Vec<SocketAddr>,
    /// See [`runtime::Options::names`].
    pub names: Vec<String>,
    /// Where this server accepts clients, if they log in. There is at least one address.
    pub listen: Vec<SocketAddr>,
}

impl Addresses {
    /// Finds the addresses of all servers. `me` is the index of this one, and `listen` the address
    /// that its user has chosen for it.
    pub(crate) fn find(
        start: fn(&str) -> Pending,
        peers: &[String],
        me: usize,
        listen: Option<&String>,
        has_certificates: bool,
        explain: Explain,
    ) -> Result<Self, HostError> {
        let mut hosts = Host::find(start, peers).map_err(HostError::Peers)?;
        if listen.is_none() && !serves_other_machines(&hosts, me, has_certificates) {
            hosts[me].wait(OWN_LOOKUP_LIMIT);
        }
        let known: Vec<_> = hosts.iter().filter_map(Host::address).collect();
        check_distinct(&hosts).map_err(HostError::Peers)?;
        // According to the name server, two servers may need the same address.
        if let Some(address) = needed_twice(&hosts, Host::ip).map(SocketAddr::from) {
            log::warn!(target: LOG, "{}", explain(&Warning::SameAddress(address)));
        }
        check_loopback(&known, has_certificates)?;
        let mut listen = match listen {
            Some(listen) => find_here_with(start, listen).map_err(HostError::Listen)?,
            None => own_addresses(&hosts, me, has_certificates, is_here, explain)?,
        };
        check_loopback(&listen[..1], has_certificates)?;
        listen.retain(|address| has_certificates || address.ip().is_loopback());
        let (mut servers, mut names) = (Vec::new(), Vec::new());
        for host in &hosts {
            let unknown = || (Ipv4Addr::UNSPECIFIED, host.port).into();
            let server =
                server_address(host.address().unwrap_or_else(unknown)).map_err(HostError::Peers)?;
            // A host name is kept as it is, because its address can change.
            let name = format!("{}:{}", host.name, server.port());
            names.push(if host.is_name() { name } else { server.to_string() });
            servers.push(server);
        }
        Ok(Self { servers, names, listen })
    }
}

/// Returns the host and port for other servers that belong to those for clients.
pub fn server_name(address: &str) -> Result<String, AddressError> {
    let (host, port) = split_address(address)?;
    Ok(format!("{host}:{}", server_port(port, &address)?))
}

fn server_port(port: u16, address: &dyn Display) -> Result<u16, AddressError> {
    let highest = u16::MAX - SERVER_PORT_OFFSET;
    if !(1..=highest).contains(&port) {
        return Err(AddressError::PortOutOfRange { address: address.to_string(), highest });
    }
    Ok(port + SERVER_PORT_OFFSET)
}

/// Returns the host and port for clients that belong to those for other servers.
pub fn client_name(name: &str) -> String {
    host_and_port(name).map_or_else(
        |_| name.into(),
        |(host, port)| format!("{host}:{}", port.saturating_sub(SERVER_PORT_OFFSET)),
    )
}

/// Returns whether servers at these two addresses would need the same port.
pub(crate) fn need_same_port(one: &str, other: &str) -> Result<bool, AddressError> {
    let texts = [one.to_string(), other.to_string()];
    Ok(check_distinct(&Host::find(start_lookup, &texts)?).is_err())
}

/// Splits the text of an address such as `db1:7001`.
pub fn host_and_port(text: &str) -> Result<(&str, u16), String> {
    split_address(text).map_err(|error| error.to_string())
}

fn split_address(text: &str) -> Result<(&str, u16), AddressError> {
    let is_host = |host: &str| {
        !host.is_empty() && host.chars().all(|it| it.is_alphanumeric() || "-_.:[]%".contains(it))
    };
    let split = text.rsplit_once(':').filter(|(host, _)| is_host(host));
    split
        .and_then(|(host, port)| Some((host, port.parse().ok()?)))
        .ok_or_else(|| AddressError::NotHostAndPort(text.into()))
}

/// Returns the addresses of a host and port on this machine, at least one.
pub(crate) fn find_here(text: &str) -> Result<Vec<SocketAddr>, AddressError> {
    find_here_with(start_lookup, text)
}

fn find_here_with(start: fn(&str) -> Pending, text: &str) -> Result<Vec<SocketAddr>, AddressError> {
    let mut host = Host::new(start, text)?;
    host.wait(LOOKUP_LIMIT + OWN_LOOKUP_LIMIT);
    Ok(here(host.found?, is_here))
}

fn is_here(address: &SocketAddr) -> bool {
    // Without a descriptor, opening the port fails too, and that error names the cause.
    let error = TcpListener::bind(SocketAddr::new(address.ip(), 0)).err();
    error.is_none_or(|error| runtime::internal::lacks_descriptors(&error))
}

/// Keeps the addresses that this machine has, unless it has none of them. Without IPv6, `localhost`
/// may be `::1` as well.
fn here(mut found: Vec<SocketAddr>, is_here: fn(&SocketAddr) -> bool) -> Vec<SocketAddr> {
    if found.iter().any(is_here) {
        found.retain(is_here);
    }
    found
}

/// A host and port.
struct Host<'a> {
    text: &'a str,
    name: &'a str,
    port: u16,
    /// Its addresses, at least one, or why they aren't known yet.
    found: Result<Vec<SocketAddr>, AddressError>,
    /// Its lookup, until that has a result.
    pending: Option<Pending>,
}

impl<'a> Host<'a> {
    /// Starts to look up a host.
    fn new(start: fn(&str) -> Pending, text: &'a str) -> Result<Self, AddressError> {
        let (name, port) = split_address(text)?;
        let why = "the name server doesn't answer".into();
        let found = Err(AddressError::NotFound { address: text.into(), why });
        Ok(Self { text, name, port, found, pending: Some(start(text)) })
    }

    /// Looks up hosts, all at the same time.
    fn find(start: fn(&str) -> Pending, texts: &'a [String]) -> Result<Vec<Self>, AddressError> {
        let hosts = texts.iter().map(|text| Self::new(start, text));
        let mut hosts = hosts.collect::<Result<Vec<_>, _>>()?;
        let mut limit = LOOKUP_LIMIT;
        for host in &mut hosts {
            host.wait(limit);
            if host.pending.is_some() {
                limit = Duration::ZERO; // The others have had the same time.
            }
        }
        Ok(hosts)
    }

    /// Waits until its lookup has a result, but at most for `limit`.
    fn wait(&mut self, limit: Duration) {
        let Some(found) = self.pending.as_ref().and_then(|wait| wait(limit)) else { return };
        self.pending = None;
        self.found = found.map_err(|error| AddressError::NotFound {
            address: self.text.into(),
            why: error.to_string(),
        });
    }

    fn is_name(&self) -> bool {
        self.text.parse::<SocketAddr>().is_err()
    }

    /// Returns whether the host is a name whose address can change, or be out of date.
    fn can_move(&self) -> bool {
        self.is_name() && !plain_host(self.name).contains("localhost")
    }

    /// Returns the first address, if the host has been found.
    fn address(&self) -> Option<SocketAddr> {
        self.found.as_ref().ok().map(|found| found[0])
    }

    fn ip(&self) -> Option<IpAddr> {
        Some(self.address()?.ip())
    }

    /// Returns whether the host is another machine, as far as this one knows.
    fn is_elsewhere(&self) -> bool {
        self.address().is_none_or(|address| !address.ip().is_loopback())
    }
}

/// Returns whether servers on other machines reach this one by name. It can then listen on all
/// addresses if that name is unknown.
fn serves_other_machines(hosts: &[Host<'_>], me: usize, has_certificates: bool) -> bool {
    let mut others = hosts.iter().enumerate().filter(|(number, _)| *number != me);
    hosts[me].can_move() && has_certificates && others.any(|(_, it)| it.is_elsewhere())
}

/// Returns where a server listens if its user hasn't chosen an address: at all addresses that its
/// name has here.
///
/// On Debian and others, the name of a machine is 127.0.1.1 on this machine itself. If other
/// machines take part, that is never meant. After a container was replaced, its name can have the
/// old address for a while. In both cases, the server listens on all addresses, so that others
/// reach it as soon as they know the right one.
fn own_addresses(
    hosts: &[Host<'_>],
    me: usize,
    has_certificates: bool,
    is_here: fn(&SocketAddr) -> bool,
    explain: Explain,
) -> Result<Vec<SocketAddr>, HostError> {
    let Host { name, port, found, .. } = &hosts[me];
    let found = found.clone().map(|found| here(found, is_here));
    let may_need_all = hosts[me].can_move() && has_certificates;
    let mut needs_all = serves_other_machines(hosts, me, has_certificates);
    let why = match &found {
        Ok(found) if may_need_all && !is_here(&found[0]) => {
            needs_all = true;
            DoubtfulName::Elsewhere { name: name.to_string(), ip: found[0].ip() }
        }
        Ok(found) if !hosts[me].can_move() || found.iter().any(|it| !it.ip().is_loopback()) => {
            return Ok(found.clone());
        }
        Ok(found) => DoubtfulName::Loopback { name: name.to_string(), ip: found[0].ip() },
        Err(error) if needs_all => DoubtfulName::NotFound(error.clone()),
        Err(error) => return Err(HostError::OwnAddress(error.clone())),
    };
    if needs_all {
        log::warn!(target: LOG, "{}", explain(&Warning::ListensOnAll(why)));
        return Ok(vec![(all_addresses(hosts), *port).into()]);
    }
    log::info!(target: LOG, "{}", explain(&Warning::ListensOnLoopback { why, port: *port }));
    found.map_err(HostError::OwnAddress)
}

/// Returns what stands for all addresses of this machine: those of IPv4, unless the servers have
/// only others.
fn all_addresses(hosts: &[Host<'_>]) -> IpAddr {
    let known = hosts.iter().flat_map(|host| host.found.iter().flatten());
    let mut known = known.filter(|address| !address.ip().is_loopback()).peekable();
    let needs_ipv6 = known.peek().is_some() && known.all(SocketAddr::is_ipv6);
    if needs_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }
}

/// Returns where a server accepts clients if they don't have to log in: only on its own machine.
pub(crate) fn only_here(
    listen: &[SocketAddr],
    checks_password: bool,
    explain: Explain,
) -> Vec<SocketAddr> {
    let mut local = listen.to_vec();
    local.retain(|address| address.ip().is_loopback());
    if local.is_empty() {
        local.push((Ipv4Addr::LOCALHOST, listen[0].port()).into());
    }
    if local != listen {
        let warning = Warning::OnlyLocalClients { address: local[0], checks_password };
        log::warn!(target: LOG, "{}", explain(&warning));
    }
    local
}

/// Checks that no two servers need the same port. If only their names have the same address, the
/// name server may be out of date: a new container can get the address of another one that has
/// ended.
fn check_distinct(hosts: &[Host<'_>]) -> Result<(), AddressError> {
    let by_name = |host: &Host<'_>| Some(plain_host(host.name));
    let fixed = |host: &Host<'_>| if host.can_move() { None } else { host.ip() };
    let twice = needed_twice(hosts, fixed).map(|it| SocketAddr::from(it).to_string());
    let twice =
        twice.or_else(|| needed_twice(hosts, by_name).map(|(name, port)| format!("{name}:{port}")));
    match twice {
        Some(address) => Err(AddressError::NeededTwice { address, offset: SERVER_PORT_OFFSET }),
        None => Ok(()),
    }
}

/// Returns a place and a port that two servers need. Skips hosts without a `place`.
fn needed_twice<'a, T: Clone + Ord>(
    hosts: &[Host<'a>],
    place: impl Fn(&Host<'a>) -> Option<T>,
) -> Option<(T, u16)> {
    let mut all = Vec::new();
    for host in hosts {
        let ports = [Some(host.port), host.port.checked_add(SERVER_PORT_OFFSET)];
        all.extend(ports.into_iter().filter_map(|port| place(host).zip(port)));
    }
    all.sort_unstable();
    all.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0].clone())
}

/// Refuses addresses that other machines can reach, unless the servers have certificates.
fn check_loopback(addresses: &[SocketAddr], has_certificates: bool) -> Result<(), HostError> {
    match addresses.iter().find(|address| !(has_certificates || address.ip().is_loopback())) {
        Some(address) => Err(HostError::NeedsCertificates(*address)),
        None => Ok(()),
    }
}

/// Returns the address for other servers that belongs to one for clients.
pub(crate) fn server_address(mut address: SocketAddr) -> Result<SocketAddr, AddressError> {
    address.set_port(server_port(address.port(), &address)?);
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    /// Each server has a name and an address, or none that is known.
    fn hosts<'a>(servers: &[(&'a str, &str)]) -> Vec<Host<'a>> {
        let host = |&(text, ip): &(&'a str, &str)| {
            let (name, port) = host_and_port(text).unwrap();
            let found = ip.parse().map(|ip| vec![SocketAddr::new(ip, port)]);
            let unknown = AddressError::NotFound { address: text.into(), why: "unknown".into() };
            Host { text, name, port, found: found.map_err(|_| unknown), pending: None }
        };
        servers.iter().map(host).collect()
    }

    /// Returns where the first server listens. Its machine has the address 192.0.2.1.
    fn listen(servers: &[(&str, &str)], has_certificates: bool) -> Result<String, AddressError> {
        let is_here =
            |it: &SocketAddr| it.ip().is_loopback() || it.ip() == Ipv4Addr::new(192, 0, 2, 1);
        match own_addresses(&hosts(servers), 0, has_certificates, is_here, Warning::to_string) {
            Ok(found) => Ok(found[0].ip().to_string()),
            Err(HostError::OwnAddress(error)) => Err(error),
            Err(other) => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_server_waits_for_a_slow_name_server_only_if_it_must() {
        fn slow(_: &str) -> Pending {
            let address = (Ipv4Addr::LOCALHOST, 7001).into();
            Box::new(move |limit| (limit.as_secs() >= 15).then(|| Ok(vec![address])))
        }
        let peers = ["db1:7001", "db2:7001"].map(String::from);
        for (count, listen, has_certificates, expected) in [
            (1, None, false, "127.0.0.1:7001"),
            (1, None, true, "127.0.0.1:7001"),
            (2, None, false, "127.0.0.1:7001"),
            (2, Some(&peers[0]), true, "127.0.0.1:7001"),
            (2, None, true, "0.0.0.0:7001"),
        ] {
            let (peers, explain) = (&peers[..count], Warning::to_string);
            let found = Addresses::find(slow, peers, 0, listen, has_certificates, explain);
            assert_eq!(found.unwrap().listen[0].to_string(), expected);
        }
    }

    #[test]
    fn a_server_whose_name_has_an_old_address_listens_on_all() {
        let (old, other) = (("db1:7001", "192.0.2.9"), ("db2:7001", "192.0.2.2"));
        for (servers, has_certificates, expected) in [
            (vec![old, other], true, "0.0.0.0"),
            (vec![old], true, "0.0.0.0"),
            (vec![("db1:7001", "2001:db8::9"), ("db2:7001", "")], true, "::"),
            (vec![("db1:7001", ""), ("db2:7001", "2001:db8::2")], true, "::"),
            // These addresses are refused later, with the reason.
            (vec![old, other], false, "192.0.2.9"),
            (vec![("192.0.2.9:7001", "192.0.2.9"), other], true, "192.0.2.9"),
        ] {
            assert_eq!(listen(&servers, has_certificates), Ok(expected.into()), "{servers:?}");
        }
    }

    #[test]
    fn only_names_that_can_move_may_have_the_same_address() {
        for (first, second, ip, twice) in [
            ("db1:7001", "db2:7001", "192.0.2.2", None),
            ("db1:7001", "192.0.2.2:7001", "192.0.2.2", None),
            ("db1:7001", "DB1.:7001", "192.0.2.2", Some("db1:7001")),
            ("db1:7001", "db1:17001", "", Some("db1:17001")),
            ("[::1]:7001", "[0::1]:7001", "::1", Some("[::1]:7001")),
            ("LOCALHOST:7001", "127.0.0.1:7001", "127.0.0.1", Some("127.0.0.1:7001")),
        ] {
            let error = check_distinct(&hosts(&[(first, ip), (second, ip)])).err();
            let expected =
                twice.map(|it| AddressError::NeededTwice { address: it.into(), offset: 10_000 });
            assert_eq!(error, expected, "{first} {second}");
        }
    }

    #[test]
    fn a_server_listens_where_others_can_reach_it() {
        let other = ("db2:7001", "192.0.2.2");
        let all = Ok("0.0.0.0".to_string());
        for (name, ip, expected) in [
            ("db1:7001", "192.0.2.1", "192.0.2.1"),
            ("db1:7001", "127.0.1.1", "0.0.0.0"),
            ("db1:7001", "", "0.0.0.0"),
            // The user has asked for these.
            ("localhost:7001", "127.0.0.1", "127.0.0.1"),
            ("LOCALHOST:7001", "127.0.0.1", "127.0.0.1"),
            ("127.0.0.1:7001", "127.0.0.1", "127.0.0.1"),
        ] {
            assert_eq!(listen(&[(name, ip), other], true), Ok(expected.into()));
        }
        assert_eq!(listen(&[("db1:7001", "127.0.1.1"), ("db2:7001", "")], true), all);
        // Here all servers are on one machine.
        let near = [("db1:7001", "127.0.1.1"), ("db2:7001", "127.0.1.2")];
        assert_eq!(listen(&near, true), Ok("127.0.1.1".into()));
        assert_eq!(listen(&[near[0], other], false), Ok("127.0.1.1".into()));
        // Perhaps the name is wrong, and a cluster keeps the names with which it begins.
        for (servers, has_certificates) in
            [(vec![("db1:7001", ""), other], false), (vec![("db1:7001", "")], true)]
        {
            let error = listen(&servers, has_certificates).unwrap_err();
            assert_matches!(error, AddressError::NotFound { .. }, "{error}");
        }
    }
}
