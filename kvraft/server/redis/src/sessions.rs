//! The sessions of `ONCE`: who owns a name, and which command has a number.
//!
//! Each [owner](Owner) has its own sessions in the store. Names are easy to guess, and with the
//! session of another client, a user could read that client's latest reply, or make the store skip
//! its next write. But a retry must not reach the store under another owner:
//!
//! 1. A user with the role `write` sends `INCR`, and loses the reply.
//! 2. The operator makes it an admin.
//! 3. The retry looks like the first write of a new session, and counts again.
//!
//! So a name from `SESSION` has a *tag* of its owner, and works for no other. Clerks make their own
//! names, and so did version 0.8.0. For these, a server looks in its replica whether another owner
//! has used the number.

use crate::users::{CurrentUsers, Role, User};
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{MIN_SESSIONS, SessionId};
use kvraft_host::resp::{Arguments, ErrorReply};
use labrpc::Fingerprint;
use sha1_smol::Sha1;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;

/// The tag takes the bits of an id above these. Its first bit tells whether the owner is an admin.
const UNTAGGED: u64 = u64::MAX >> 16;
const OF_ADMIN: u64 = 1 << 63;

/// A tagged id has this many digits, of which the first is 0. Version 0.8.0 reads it as any other.
const TAGGED_DIGITS: usize = 17;

const UNKNOWN_SESSION: &str = "ERR unknown session: the command SESSION returns a new one";

const OTHER_OWNER: &str = "UNKNOWN outcome: the session belongs to another user, or the user has \
    got another name or role. An earlier attempt may have been done: read the data to find out, \
    and start a new session";

const USED_NUMBER: &str = "ERR the session has used this number for another command: give each \
    new command a higher one";

/// The admins together, or one other user.
#[derive(Clone, Copy)]
enum Owner<'a> {
    Admins,
    User(&'a str),
}

impl<'a> Owner<'a> {
    fn of(user: &'a User) -> Self {
        if user.role == Role::Admin { Self::Admins } else { Self::User(&user.name) }
    }

    /// Returns the id under which the store knows this owner's session. Servers of all versions
    /// must agree on it.
    fn stored_id(self, named: ClientId) -> ClientId {
        let Self::User(name) = self else { return named };
        ClientId::new(hash(named.get(), name))
    }

    /// Replaces the upper bits of an id with the tag.
    fn tag(self, id: ClientId) -> ClientId {
        let rest = id.get() & UNTAGGED;
        let tag = match self {
            Self::Admins => OF_ADMIN,
            Self::User(name) => hash(rest, name) & !UNTAGGED & !OF_ADMIN,
        };
        ClientId::new(tag | rest)
    }
}

fn hash(id: u64, name: &str) -> u64 {
    let mut hash = Sha1::from(id.to_le_bytes());
    hash.update(name.as_bytes());
    u64::from_le_bytes(*hash.digest().bytes().first_chunk().expect("SHA-1 has 20 bytes"))
}

/// Returns the name under which a user gets a new session.
pub(crate) fn name_for(user: &User, SessionId { client, since }: SessionId) -> String {
    format!("{since}-{:0TAGGED_DIGITS$x}", Owner::of(user).tag(client).get())
}

/// A session as a client has named it.
#[derive(Clone, Copy)]
pub(crate) struct Name {
    session: SessionId,
    is_tagged: bool,
}

impl Name {
    /// Fails with the text of an error.
    pub(crate) fn parse(word: &[u8]) -> Result<Self, &'static str> {
        let text = str::from_utf8(word).map_err(|_| UNKNOWN_SESSION)?;
        let session = text.parse().map_err(|_| UNKNOWN_SESSION)?;
        let digits = word.rsplit(|byte| *byte == b'-').next().unwrap_or_default();
        Ok(Self { session, is_tagged: digits.len() == TAGGED_DIGITS })
    }
}

/// A write with `ONCE`, as far as it tells one command from another.
#[derive(Clone, Copy)]
pub(crate) struct Write {
    number: Seq,
    digest: u64,
}

impl Write {
    /// The retry of a command that blocks may have a shorter timeout, so that doesn't count. The
    /// retry of a script may have its text in place of its hash.
    pub(crate) fn new(number: Seq, database: u8, command: Arguments<'_>, blocks: bool) -> Self {
        let mut digest = Fingerprint::default();
        digest.word(database.into());
        let name = command[0].to_ascii_lowercase();
        let script = match (name.as_slice(), command.get(1)) {
            (b"eval", Some(text)) => Some(Sha1::from(text).digest().to_string().into_bytes()),
            (b"evalsha", Some(hash)) => Some(hash.to_ascii_lowercase()),
            _ => None,
        };
        digest.bytes(script.as_ref().unwrap_or(&name));
        let is_timeout = |at: usize| match name.as_slice() {
            b"blmpop" | b"bzmpop" => at == 1,
            b"xread" | b"xreadgroup" => command[at - 1].eq_ignore_ascii_case(b"block"),
            _ => at == command.len() - 1,
        };
        for (at, word) in command.from(0).enumerate().skip(1 + usize::from(script.is_some())) {
            if !(blocks && is_timeout(at)) {
                digest.word(word.len() as u64);
                digest.bytes(word);
            }
        }
        Self { number, digest: digest.value() }
    }
}

/// What a server remembers of its clients' sessions.
pub(crate) struct Sessions {
    /// The names of all users since the start, other than admins.
    owners: BTreeSet<String>,
    users_version: u64,
    /// The latest write of each session that this server has sent. `older` is dropped as a whole.
    newer: BTreeMap<ClientId, Write>,
    older: BTreeMap<ClientId, Write>,
}

impl Sessions {
    pub(crate) fn new(users: &CurrentUsers) -> Self {
        let (newer, older) = (BTreeMap::new(), BTreeMap::new());
        let mut sessions = Self { owners: BTreeSet::new(), users_version: 0, newer, older };
        sessions.add_owners(users);
        sessions
    }

    fn add_owners(&mut self, users: &CurrentUsers) {
        self.users_version = users.version();
        let users = users.get();
        self.owners
            .extend(users.all().filter(|it| it.role != Role::Admin).map(|it| it.name.clone()));
    }

    /// Returns the store's session for a user's write. Fails with the text of an error if another
    /// owner may have sent it before. `latest` returns a session's last number in the replica.
    pub(crate) fn resolve(
        &mut self,
        (name, number): (Name, Seq),
        user: &User,
        users: &CurrentUsers,
        latest: impl Fn(ClientId) -> Option<Seq>,
    ) -> Result<SessionId, &'static str> {
        let (owner, named) = (Owner::of(user), name.session.client);
        let own = SessionId { client: owner.stored_id(named), ..name.session };
        if name.is_tagged {
            return if owner.tag(named) == named { Ok(own) } else { Err(OTHER_OWNER) };
        }
        if self.users_version != users.version() {
            self.add_owners(users);
        }
        // This spares most writes the search.
        if latest(own.client).is_some_and(|it| it >= number || it.next() == number) {
            return Ok(own);
        }
        let mut owners = self.owners.iter().map(|it| Owner::User(it)).chain([Owner::Admins]);
        if owners.any(|it| latest(it.stored_id(named)) == Some(number)) {
            // After this error, clerks give the call up.
            return Err(ErrorReply::Forgotten.text());
        }
        Ok(own)
    }

    fn latest_write(&self, session: SessionId) -> Option<&Write> {
        self.newer.get(&session.client).or_else(|| self.older.get(&session.client))
    }

    /// Fails if this server has sent another command under the same number. The store would
    /// answer with the reply of that command.
    pub(crate) fn check(&self, session: SessionId, write: Write) -> Result<(), &'static str> {
        match self.latest_write(session) {
            Some(it) if it.number == write.number && it.digest != write.digest => Err(USED_NUMBER),
            _ => Ok(()),
        }
    }

    /// Notes that a write goes to the store.
    pub(crate) fn on_sent(&mut self, session: SessionId, write: Write) {
        if self.latest_write(session).is_some_and(|it| it.number >= write.number) {
            return;
        }
        if self.newer.len() >= MIN_SESSIONS {
            self.older = mem::take(&mut self.newer);
        }
        self.newer.insert(session.client, write);
    }
}
