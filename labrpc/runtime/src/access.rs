//! How clients log in, and what follows from that for the connections between servers.
//!
//! A server does its clients' commands at the other servers. So a cluster is only as closed as its
//! most open server, and as the port on which the servers talk:
//!
//! - The data directory [records](Record) how clients log in. A server refuses to start with less.
//! - Servers [prove](proofs) to each other that they have the password.
//!
//! A password changes in a rolling restart. So the data directory also has the keys of earlier
//! passwords, until all members have the same one again. A server asks for proofs from its first
//! start. If it had data before it had a password, or before this version, it waits until all
//! members have given one. Only [`Access::may_weaken`] ends that.

mod proofs;
mod record;

pub(crate) use proofs::{Challenge, Keys, Proof, Side, Verdict};
pub(crate) use record::Record;

use labrpc::Instant;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

/// Returns the passwords that permit everything at this moment.
pub type Passwords = Arc<dyn Fn() -> Vec<String> + Send + Sync + RefUnwindSafe>;

/// How clients log in, from the weakest way to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Login {
    /// They don't.
    #[default]
    Open,
    /// One password permits everything.
    Password,
    /// Each user has its own passwords and permissions.
    Users,
}

impl fmt::Display for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Open => "no password",
            Self::Password => "a password",
            Self::Users => "a users file",
        })
    }
}

impl Login {
    /// Returns what version 0.8.0 says of its login. The passwords of users change while a server
    /// runs, so it has a fixed word in their place.
    fn checksum(self, password: &str) -> Option<u32> {
        match self {
            Self::Open => None,
            Self::Password => Some(crc32fast::hash(password.as_bytes())),
            Self::Users => Some(crc32fast::hash(b"users")),
        }
    }

    pub(crate) fn of_checksum(checksum: Option<u32>) -> Self {
        let has_checksum = |login: &Self| login.checksum("") == checksum;
        [Self::Open, Self::Users].into_iter().find(has_checksum).unwrap_or(Self::Password)
    }
}

/// What a server asks of its clients.
pub struct Access {
    /// How they log in.
    pub login: Login,
    /// The server proves these to the others.
    pub passwords: Passwords,
    /// Whether version 0.8.0 of the same program sends and compares checksums of passwords.
    pub has_checksum: bool,
    /// Whether the operator permits less than the data directory records.
    pub may_weaken: bool,
}

/// A running server's access, and what its data directory records.
#[derive(Default)]
pub(crate) struct Guard {
    /// `None` if the node has no logins at all, as in the labs.
    access: Option<Access>,
    pub record: Record,
    /// When to look at the passwords and the members again.
    pub next_review: Option<Instant>,
}

impl fmt::Debug for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.record.fmt(f)
    }
}

impl Guard {
    pub(crate) fn new(record: Record) -> Self {
        Self { record, ..Self::default() }
    }

    /// Takes the access of this start. `is_new` says that the server has no data yet.
    ///
    /// # Errors
    /// If the access is weaker than the record. The text says what the server had, and has now.
    pub(crate) fn start(
        &mut self,
        access: Access,
        has_tls: bool,
        is_new: bool,
    ) -> Result<(), String> {
        let record = &mut self.record;
        if !access.may_weaken {
            if access.login < record.login {
                return Err(format!("{}, and now has {}", record.login, access.login));
            }
            if record.has_tls && !has_tls {
                return Err("certificates, and now has none".into());
            }
        }
        (record.login, record.has_tls) = (access.login, has_tls);
        record.is_checked |= is_new || access.may_weaken;
        record.needs_proofs |= is_new && access.login != Login::Open;
        record.needs_proofs &= !access.may_weaken;
        record.keys.set_passwords(&(access.passwords)());
        self.access = Some(access);
        self.next_review = Some(Instant::ZERO);
        Ok(())
    }

    /// Reads the passwords again, because those of users change while the server runs.
    pub(crate) fn refresh(&mut self) {
        if let Some(access) = &self.access {
            self.record.keys.set_passwords(&(access.passwords)());
        }
    }

    /// Notes that all members have this server's login, and have proved a present password.
    pub(crate) fn on_agreement(&mut self) {
        let may_weaken = self.access.as_ref().is_some_and(|it| it.may_weaken);
        self.record.needs_proofs = self.record.login != Login::Open && !may_weaken;
        self.record.keys.forget_former();
    }

    /// Returns whether this server has yet to compare its login with those of the others.
    pub(crate) fn is_unchecked(&self) -> bool {
        self.access.is_some() && !self.record.is_checked
    }

    /// Returns what version 0.8.0 would say of this server's password.
    pub(crate) fn checksum(&self) -> Option<u32> {
        let access = self.access.as_ref().filter(|it| it.has_checksum)?;
        access.login.checksum((access.passwords)().first()?)
    }

    /// Returns whether only a proof shows that a server has answered at its address.
    pub(crate) fn distrusts_listeners(&self) -> bool {
        self.record.needs_proofs && !self.record.has_tls
    }
}
