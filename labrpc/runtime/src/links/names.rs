//! The addresses of the hosts to which links lead.

use crate::lookup::{Lookup, Lookups, REPEAT_AFTER, choose, reachable};
use labrpc::Instant;
use std::io;
use std::net::SocketAddr;

/// Starts to look up a host and port. Tests replace the system's resolver.
pub(super) type Resolver = fn(&str) -> Lookup;

/// A host and port. All its links share its lookups, and begin with the same address.
pub(super) struct Name {
    text: String,
    /// `None` if the host is an IP address.
    resolver: Option<Resolver>,
    allows_remote: bool,
    lookups: Lookups,
    /// No lookup starts before this time.
    pub next_lookup: Instant,
    /// Why the last lookup has failed, until another one starts or succeeds.
    error: Option<String>,
    /// The result of the last successful lookup.
    addresses: Vec<SocketAddr>,
    /// The address that new links try first.
    preferred: Option<SocketAddr>,
    /// When a link has last received bytes.
    pub answered_at: Instant,
}

impl Name {
    pub(crate) fn new(text: &str, resolver: Resolver, allows_remote: bool) -> Self {
        let mut name = Self {
            text: text.into(),
            resolver: None,
            allows_remote,
            lookups: Lookups::default(),
            next_lookup: Instant::ZERO,
            error: None,
            addresses: Vec::new(),
            preferred: None,
            answered_at: Instant::ZERO,
        };
        match text.parse() {
            Ok(address) => name.set_addresses(vec![address]),
            Err(_) => name.resolver = Some(resolver),
        }
        name
    }

    /// Starts a lookup in the background, unless the last one is recent.
    pub(crate) fn refresh(&mut self, now: Instant) {
        if let Some(resolver) = self.resolver
            && now >= self.next_lookup
        {
            self.take_lookup();
            self.error = None;
            self.next_lookup = now + REPEAT_AFTER;
            self.lookups.ask(now, || resolver(&self.text));
        }
    }

    fn take_lookup(&mut self) {
        match self.lookups.take() {
            Some(Ok(found)) => self.set_addresses(found),
            // The old addresses may still be right.
            Some(Err(error)) => self.error = Some(format!("its name can't be resolved: {error}")),
            None => {}
        }
    }

    fn set_addresses(&mut self, found: Vec<SocketAddr>) {
        let found = reachable(found, self.allows_remote);
        self.error = found.as_ref().err().map(io::Error::to_string);
        let Ok(found) = found else { return };
        // Name servers shuffle their answers. The rotation needs one order to reach each address.
        self.addresses.retain(|address| found.contains(address));
        for address in found {
            if !self.addresses.contains(&address) {
                self.addresses.push(address);
            }
        }
        if self.preferred.is_none_or(|address| !self.addresses.contains(&address)) {
            self.preferred = self.addresses.first().copied();
        }
    }

    /// Returns the next address for a link, or `None` if it has tried all that are known. Fails if
    /// no address is known and the last lookup has failed.
    pub(crate) fn next_address(&mut self, tried: &[SocketAddr]) -> io::Result<Option<SocketAddr>> {
        self.take_lookup();
        if self.addresses.is_empty()
            && let Some(error) = &self.error
        {
            return Err(io::Error::other(error.clone()));
        }
        let rotation = std::iter::successors(self.preferred, |address| self.after(*address));
        Ok(rotation.take(self.addresses.len()).find(|address| !tried.contains(address)))
    }

    fn after(&self, address: SocketAddr) -> Option<SocketAddr> {
        choose(self.addresses.clone(), Some(address), self.allows_remote).ok()
    }

    /// Leads new links to an address that has sent bytes, if the host still has that address.
    pub(crate) fn on_answer(&mut self, now: Instant, address: SocketAddr) {
        if self.addresses.contains(&address) {
            self.preferred = Some(address);
            self.answered_at = now;
        }
    }

    /// Leads new links away from an address. If many links fail there, only the first one counts.
    pub(crate) fn on_failure(&mut self, now: Instant, address: SocketAddr) {
        if self.preferred == Some(address) {
            self.preferred = self.after(address);
        }
        self.refresh(now);
    }
}
