//! Logs failed logins, and slows down the addresses from which many come.
//!
//! A late error alone would slow down no attacker, who takes the lack of a quick `OK` as the
//! answer. So after a failure, the *next* login from that address waits, whether or not it is
//! right.
//!
//! A repeated wrong password is no new guess, so it delays nothing. It still waits like any login:
//! a quick answer would tell an attacker which passwords others have tried.

use kvraft_host::inspector::Login;
use labrpc::Instant;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

/// This many failures of an address delay nothing.
const FREE_FAILURES: u32 = 10;

/// The time from each further failure to the next login from its address.
const PAUSE: Duration = Duration::from_millis(200);

/// An address without a failure for this long begins anew.
const MEMORY: Duration = Duration::from_secs(60);

/// How many addresses are told apart. All further ones count as one.
const MAX_ADDRESSES: usize = 10_000;

/// How many wrong logins of an address are remembered.
const MAX_GUESSES: usize = 64;

/// The log gets at most one line in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// `None` stands for all addresses that aren't told apart.
type Origin = Option<IpAddr>;

struct Failures {
    count: u32,
    last: Instant,
    /// The latest ones, the oldest first.
    guesses: VecDeque<Guess>,
}

/// The hash of a name and a password.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Guess([u8; 8]);

impl Guess {
    pub(crate) fn of((name, password): Login<'_>) -> Self {
        let mut hash = sha1_smol::Sha1::from(name.map_or(usize::MAX, <[u8]>::len).to_le_bytes());
        hash.update(name.unwrap_or_default());
        hash.update(password);
        Self(*hash.digest().bytes().first_chunk().expect("SHA-1 has 20 bytes"))
    }
}

#[derive(Default)]
pub(crate) struct FailedLogins {
    by_origin: BTreeMap<Origin, Failures>,
    pub total: u64,
    /// When the latest line was logged, and the total at that time.
    logged: Option<(Instant, u64)>,
    /// The numbers of the connections whose logins wait, in the order of their arrival.
    waiting: Vec<usize>,
    /// The same numbers. A connection asks again whenever it gets input.
    waiting_set: BTreeSet<usize>,
    wake_at: Option<Instant>,
}

impl FailedLogins {
    fn origin(&self, address: Option<IpAddr>) -> Origin {
        let origin = match address?.to_canonical() {
            // One machine can have all addresses with the same first 64 bits.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        };
        let has_room = self.by_origin.len() < MAX_ADDRESSES;
        (has_room || self.by_origin.contains_key(&Some(origin))).then_some(origin)
    }

    /// Returns when a login from an address may be checked, unless that is now.
    pub(crate) fn delayed_until(&self, address: Option<IpAddr>, now: Instant) -> Option<Instant> {
        let failures = self.by_origin.get(&self.origin(address))?;
        let until = failures.last + PAUSE;
        (failures.count > FREE_FAILURES && now < until).then_some(until)
    }

    /// Lets a connection be [woken](Self::take_woken) at this time, or earlier.
    pub(crate) fn wait(&mut self, connection: usize, until: Instant) {
        if self.waiting_set.insert(connection) {
            self.waiting.push(connection);
        }
        self.wake_at = Some(self.wake_at.map_or(until, |at| at.min(until)));
    }

    /// Counts a failure. `user` is the name that the client has sent, if such a user exists. Any
    /// other name may be a password in the wrong place, so it must stay out of the log.
    pub(crate) fn add(
        &mut self,
        address: Option<IpAddr>,
        user: Option<&str>,
        guess: Guess,
        now: Instant,
    ) {
        self.total += 1;
        if self.logged.is_none_or(|(at, _)| now >= at + LOG_INTERVAL) {
            self.by_origin.retain(|_, failures| now < failures.last + MEMORY);
            self.log(address, user, now);
        }
        let origin = self.origin(address);
        let none = Failures { count: 0, last: now, guesses: VecDeque::new() };
        let failures = self.by_origin.entry(origin).or_insert(none);
        if failures.guesses.contains(&guess) {
            return;
        }
        if failures.guesses.len() == MAX_GUESSES {
            failures.guesses.pop_front();
        }
        failures.guesses.push_back(guess);
        failures.count = failures.count.saturating_add(1);
        failures.last = now;
    }

    fn log(&mut self, address: Option<IpAddr>, user: Option<&str>, now: Instant) {
        let from = address.map_or_default(|it| format!(" from {it}"));
        let user = user.map_or_default(|it| format!(" as {it}"));
        let others = match self.total - self.logged.map_or(0, |(_, total)| total) - 1 {
            0 => String::new(),
            count => format!(" ({count} more have failed since the last such line)"),
        };
        log::warn!("a login{user}{from} has failed: the name or the password is wrong{others}");
        self.logged = Some((now, self.total));
    }

    #[inline]
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.wake_at
    }

    /// Appends the connections that may try again. Those that must still wait say so again.
    pub(crate) fn take_woken(&mut self, now: Instant, connections: &mut Vec<usize>) {
        if self.wake_at.take_if(|at| *at <= now).is_some() {
            connections.append(&mut self.waiting);
            self.waiting_set.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guess(number: u32) -> Guess {
        Guess::of((None, &number.to_le_bytes()))
    }

    #[test]
    fn only_an_address_with_many_recent_failures_waits() {
        let address = |text: &str| text.parse().ok();
        let (mut logins, now) = (FailedLogins::default(), Instant::ZERO);
        for number in 0..=FREE_FAILURES {
            assert_eq!(logins.delayed_until(address("2001:db8::1"), now), None);
            logins.add(address("2001:db8::1"), None, guess(number), now);
        }
        assert_eq!(logins.delayed_until(address("2001:db8::2"), now), Some(now + PAUSE));
        assert_eq!(logins.delayed_until(address("2001:db8::2"), now + PAUSE), None);
        assert_eq!(logins.delayed_until(address("2001:db8:0:1::1"), now), None);

        logins.add(address("2001:db8::1"), None, guess(0), now + MEMORY);
        assert_eq!(logins.delayed_until(address("2001:db8::1"), now + MEMORY), None);
    }

    #[test]
    fn further_addresses_count_as_one() {
        let address = |number: u32| Some(IpAddr::from(number.to_be_bytes()));
        let mut logins = FailedLogins::default();
        for number in 0..2 * MAX_ADDRESSES as u32 {
            logins.add(address(number), None, guess(number), Instant::ZERO);
        }
        assert_eq!(logins.by_origin.len(), MAX_ADDRESSES + 1);
        assert!(logins.delayed_until(address(u32::MAX), Instant::ZERO).is_some());
        assert!(logins.delayed_until(address(0), Instant::ZERO).is_none());
    }
}
