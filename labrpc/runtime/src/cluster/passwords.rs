//! Keeps a new server out while its password for clients differs from the cluster's.
//!
//! Such a server would serve the data to the wrong clients, and would replace a server that the
//! right clients can use. It exchanges no messages with the others, so it gets no data, and the
//! leader doesn't promote it.
//!
//! Voters only warn of each other's passwords, because a rolling restart is how a password changes.
//!
//! A `Replica` of the library compares no passwords, because its password is only for operators.
//!
//! Guesses can be tested against the checksum of a password, so a server sends it only to the
//! members that it knows. That is enough: a leader knows each server that it sends data to, and
//! that server refuses the leader.

use super::{Cluster, Hello, Membership, News};

impl Cluster {
    /// Sets the password of this server's clients.
    pub fn set_password(&mut self, password: Option<&str>) {
        // The checksum only reveals mistakes. Its 32 bits don't give a long password away.
        self.password = password.map(|it| crc32fast::hash(it.as_bytes()));
    }

    /// Checks that the sender of a hello has this server's password, unless both are voters. The
    /// sender decides in the same way about this server, if it gets the checksum.
    pub fn check_password(&self, hello: &Hello) -> Result<(), String> {
        // A removed server must be able to learn of its removal.
        if [hello.news, self.news_for(hello.from)].contains(&Some(News::Removed)) {
            return Ok(());
        }
        let Some(difference) = self.password_difference(hello) else { return Ok(()) };
        let Some(new) = self.new_server(hello) else { return Ok(()) };
        Err(format!(
            "{difference}. Server {} is new, and gets no data and no vote until the passwords are \
             equal: start it with the password of the cluster",
            new + 1
        ))
    }

    /// Describes how the password of a hello's sender differs from this server's, if it does.
    pub fn password_difference(&self, hello: &Hello) -> Option<String> {
        let theirs = hello.details.as_ref().filter(|it| !it.hides_password)?.password;
        let (me, other) = (self.me + 1, hello.from + 1);
        let lacks = |without, with| {
            format!("server {without} has no password for clients, but server {with} has one")
        };
        match (self.password, theirs) {
            _ if self.password == theirs => None,
            (None, _) => Some(lacks(me, other)),
            (_, None) => Some(lacks(other, me)),
            _ => Some(format!(
                "servers {} and {} have different passwords for clients",
                me.min(other),
                me.max(other)
            )),
        }
    }

    /// Returns this server or the sender of a hello, if it rejoins or has yet to be promoted.
    fn new_server(&self, hello: &Hello) -> Option<u16> {
        match (self.membership, hello.membership) {
            (Membership::None, Membership::Complete(_)) => return Some(self.me),
            (Membership::Complete(_), Membership::None) => return Some(hello.from),
            _ => {}
        }
        // One of the two may have missed a promotion, and may need the other for a majority.
        let is_voter = |server: &u16| {
            usize::from(*server) < self.servers.len()
                || self.voters.contains(server)
                || hello.details.as_ref().is_some_and(|it| it.voters.contains(server))
        };
        [self.me, hello.from].into_iter().filter(|server| !is_voter(server)).max()
    }
}
