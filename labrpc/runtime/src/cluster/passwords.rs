//! Decides which servers may take part, by their passwords. [`crate::access`] has the reasons.
//!
//! A new server must have the present password of the others. Otherwise it would serve the data to
//! the wrong clients, and would replace a server that the right clients can use. A voter needs only
//! a former one, because a rolling restart is how a password changes.
//!
//! Version 0.8.0 gives no proofs, but sends a checksum of its password to the members that it
//! knows. Guesses can be tested against a checksum, so this server sends one only with TLS, or
//! while it accepts servers without a proof.

use super::{Cluster, Hello, Membership, News, Offer, errors};
use crate::access::{Access, Challenge, Login, Record, Verdict};
use crate::error::Error;
use crate::logging::warn;

/// What a member has shown on its present connections.
pub(crate) struct Shown {
    /// `None` if it isn't connected, or hides its login.
    pub login: Option<Login>,
    pub verdict: Verdict,
}

impl Cluster {
    /// Takes the access of this start. `has_data` says that there are entries or a snapshot.
    ///
    /// # Errors
    /// If the access is weaker than at the last start.
    pub(crate) fn set_access(
        &mut self,
        access: Access,
        has_tls: bool,
        has_data: bool,
    ) -> Result<(), Error> {
        let (before, is_new) = (self.guard.record.clone(), !has_data || !self.is_complete());
        let started = self.guard.start(access, has_tls, is_new);
        started.map_err(|change| errors::weaker_than_before(self.folder(), &change))?;
        self.save_access(&before);
        Ok(())
    }

    /// Follows what all other members have `shown`, and saves what has changed since `before`.
    pub(crate) fn review_access(&mut self, before: &Record, shown: &[Shown]) {
        let own = before.login;
        let is_no_stronger = |it: &&Shown| it.login.is_some_and(|login| login <= own);
        let agrees = |it: &Shown| {
            it.login == Some(own) && (own == Login::Open || it.verdict == Verdict::SamePassword)
        };
        if self.is_complete() && self.knows_members() {
            // With this server, half of the others are a majority.
            self.guard.record.is_checked |=
                2 * shown.iter().filter(is_no_stronger).count() >= shown.len();
            if shown.iter().all(agrees) {
                self.guard.on_agreement();
            }
        }
        self.save_access(before);
    }

    fn save_access(&mut self, before: &Record) {
        let has_changed = self.guard.record.text() != before.text();
        // A full disk must not stop its own replacement.
        if has_changed
            && self.membership != Membership::None
            && let Err(why) = self.save(self.membership)
        {
            warn!("{why}");
        }
    }

    pub(super) fn offer(&self) -> Offer {
        Offer { login: self.guard.record.login, has_keys: !self.guard.record.keys.is_empty() }
    }

    /// Returns what this server must prove on its connection to another one.
    pub(crate) fn challenge(&self, to: u16, connection: u64) -> Challenge {
        Challenge::new(&self.servers, self.me, to, connection)
    }

    /// Returns whether a member gets the checksum of the password.
    pub(crate) fn shows_checksum(&self) -> bool {
        self.knows_members() && !self.guard.distrusts_listeners()
    }

    /// Ends this server if an earlier program has written its data, and the sender of a hello has a
    /// stronger login. The data directory can't tell that this start has lost an option.
    pub(crate) fn check_not_weaker(&self, hello: &Hello) -> Result<(), Error> {
        let own = self.guard.record.login;
        if self.guard.is_unchecked()
            && hello.membership == self.membership
            && let Some(theirs) = hello.login().filter(|it| *it > own)
        {
            return Err(errors::weaker_than_peer(own, hello.from, theirs));
        }
        Ok(())
    }

    /// Checks that the sender of a hello has proved enough to take part.
    pub(crate) fn check_password(&self, hello: &Hello, verdict: Verdict) -> Result<(), String> {
        let difference = self.password_difference(hello, verdict);
        if !self.trusts(hello, verdict) {
            let difference = if hello.details.offer.is_some() { difference } else { None };
            return Err(explain_missing_proof(hello.from, difference));
        }
        // A removed server must be able to learn of its removal.
        if [hello.news, self.news_for(hello.from)].contains(&Some(News::Removed)) {
            return Ok(());
        }
        let (Some(difference), Some(new)) = (difference, self.new_server(hello)) else {
            return Ok(());
        };
        Err(format!(
            "{difference}. Server {} is new, and gets no data and no vote until the passwords are \
             equal: start it with the password of the cluster",
            new + 1
        ))
    }

    /// Returns whether the sender of a hello has given a proof, or needs none.
    pub(crate) fn trusts(&self, hello: &Hello, verdict: Verdict) -> bool {
        if !self.guard.record.needs_proofs || verdict != Verdict::Unproven {
            return true;
        }
        // With a certificate, the word of version 0.8.0 counts, so that it can be rolled back.
        let lacks_password = hello.login() == Some(Login::Open) && self.guard.checksum().is_some();
        self.guard.record.has_tls && hello.details.offer.is_none() && !lacks_password
    }

    /// Describes how the password of a hello's sender differs from this server's, if it does.
    pub(crate) fn password_difference(&self, hello: &Hello, verdict: Verdict) -> Option<String> {
        let (own, theirs) = (self.guard.record.login, hello.login()?);
        let is_same = match hello.details.offer {
            Some(_) => own == theirs && (own == Login::Open || verdict == Verdict::SamePassword),
            None => hello.details.password == self.guard.checksum(),
        };
        if is_same {
            return None;
        }
        let mut both = [(own, self.me + 1), (theirs, hello.from + 1)];
        both.sort_unstable();
        let [(weaker, one), (stronger, other)] = both;
        Some(if weaker == stronger {
            format!("servers {one} and {other} have different passwords for clients")
        } else {
            format!("server {one} has {weaker} for clients, but server {other} has {stronger}")
        })
    }

    /// Returns this server or the sender of a hello, if it has never been a voter with its folder.
    fn new_server(&self, hello: &Hello) -> Option<u16> {
        let is_new = |server: u16, membership| {
            // One of the two may have missed a promotion, and may need the other for a majority.
            let is_voter = usize::from(server) < self.servers.len()
                || self.voters.contains(&server)
                || hello.details.voters.contains(&server);
            !is_voter || !matches!(membership, Membership::Complete(_))
        };
        let both = [(self.me, self.membership), (hello.from, hello.membership)];
        both.into_iter().filter(|it| is_new(it.0, it.1)).map(|it| it.0).max()
    }
}

fn explain_missing_proof(server: u16, difference: Option<String>) -> String {
    match difference {
        Some(difference) => format!(
            "{difference}. A server gets no data and no vote without the password of its cluster: \
             start all servers with the same one"
        ),
        None => format!(
            "server {} gives no proof of the password, as in version 0.8.0. Upgrade it. To roll \
             back, first restart the other servers with the option to allow weaker access",
            server + 1
        ),
    }
}
