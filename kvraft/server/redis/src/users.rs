//! Who may log in, and what each user may do.

use kvraft_host::is_equal;
use kvraft_host::metrics::{Kind::Gauge, Metric, metric};
use kvraft_store::DATABASES;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The name that clients send if they have none.
const DEFAULT: &str = "default";

/// What a command needs, and what a client has in its selected database. Each right includes those
/// before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Right {
    None,
    /// Commands about the connection and the server.
    LoggedIn,
    Read,
    /// All writes except flushes. No command needs exactly this: see `requests/rights.rs`.
    WriteKeys,
    Write,
    /// Commands that write to all databases.
    WriteAll,
    Admin,
}

/// What a user may do in its databases. Each role includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Read keys, and subscribe.
    Read,
    /// Also change keys, and publish.
    Write,
    /// Also make backups, change the cluster, and disconnect clients.
    Admin,
}

/// Some of the numbered databases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct DatabaseSet(u64);

const _: () = assert!(DATABASES as u32 == u64::BITS);

impl DatabaseSet {
    /// All databases.
    pub const ALL: Self = Self(u64::MAX);

    /// Adds a database, whose number must be below [`DATABASES`].
    pub fn insert(&mut self, database: u8) {
        self.0 |= 1 << database;
    }

    pub(crate) fn contains(self, database: u8) -> bool {
        self.0.checked_shr(database.into()).is_some_and(|rest| rest & 1 == 1)
    }
}

/// A user of the store.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// Its name, which has only printable ASCII and no spaces.
    pub name: String,
    /// Each of these logs it in. No other user has any of them.
    pub passwords: Vec<String>,
    /// What it may do.
    pub role: Role,
    /// Where it may do that.
    pub databases: DatabaseSet,
    /// Whether its writes include `FLUSHDB` and `FLUSHALL`.
    pub may_flush: bool,
}

impl User {
    pub(crate) fn right_in(&self, database: u8) -> Right {
        match self.role {
            Role::Admin => Right::Admin,
            _ if !self.databases.contains(database) => Right::LoggedIn,
            Role::Read => Right::Read,
            Role::Write if !self.may_flush => Right::WriteKeys,
            Role::Write if self.databases == DatabaseSet::ALL => Right::WriteAll,
            Role::Write => Right::Write,
        }
    }

    /// Returns whether this user may do all that another one may.
    pub(crate) fn may_do_all_of(&self, other: &Self) -> bool {
        (0..DATABASES).all(|database| self.right_in(database) >= other.right_in(database))
    }
}

/// All users of a server.
#[derive(Clone)]
pub struct Users(Vec<Arc<User>>);

impl Users {
    /// Takes the users of a file.
    pub fn new(users: Vec<User>) -> Self {
        Self(users.into_iter().map(Arc::new).collect())
    }

    /// Returns a single user, who may do everything. Without a password, all clients are this user.
    pub(crate) fn with_password(password: Option<String>) -> Self {
        Self::new(vec![User {
            name: DEFAULT.into(),
            passwords: Vec::from_iter(password),
            role: Role::Admin,
            databases: DatabaseSet::ALL,
            may_flush: true,
        }])
    }

    /// Returns the user of a client that hasn't logged in, if the server has no password.
    pub(crate) fn anonymous(&self) -> Option<Arc<User>> {
        self.named(DEFAULT.as_bytes()).filter(|user| user.passwords.is_empty())
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &User> {
        self.0.iter().map(|user| &**user)
    }

    pub(crate) fn named(&self, name: &[u8]) -> Option<Arc<User>> {
        self.0.iter().find(|user| user.name.as_bytes() == name).cloned()
    }

    /// Returns the user who logs in with this name and password. Without a name, the password
    /// alone tells the user, so clients that can't send a name can be any user.
    pub fn log_in(&self, name: Option<&[u8]>, password: &[u8]) -> Option<Arc<User>> {
        let name = name.filter(|name| *name != DEFAULT.as_bytes());
        let mut found = if name.is_none() { self.anonymous() } else { None };
        // All passwords are compared, so the time doesn't tell which names exist.
        for user in &self.0 {
            for own in &user.passwords {
                if is_equal(own.as_bytes(), password)
                    && name.is_none_or(|name| name == user.name.as_bytes())
                {
                    found = Some(Arc::clone(user));
                }
            }
        }
        found
    }

    /// Returns a checksum that covers the passwords. Only admins may see it, because it allows
    /// guesses without a server.
    pub(crate) fn secret_checksum(&self) -> u32 {
        self.checksum(|user| {
            let hash = |password| sha1_smol::Sha1::from(password).digest().to_string();
            user.passwords.iter().map(hash).collect::<BTreeSet<_>>().into_iter().collect()
        })
    }

    /// Doesn't depend on how the file is written. Servers of different versions compare it.
    fn checksum(&self, describe_passwords: fn(&User) -> String) -> u32 {
        let mut lines = BTreeSet::new();
        for user in &self.0 {
            let User { name, role, databases: DatabaseSet(databases), may_flush, .. } = &**user;
            let passwords = describe_passwords(user);
            lines.insert(format!("{name} {role:?} {databases} {may_flush} {passwords}\n"));
        }
        let hash = sha1_smol::Sha1::from(String::from_iter(lines)).digest().bytes();
        u32::from_le_bytes(*hash.first_chunk().expect("SHA-1 has 20 bytes"))
    }

    /// Returns the passwords of all admins.
    pub fn admin_passwords(&self) -> Vec<String> {
        let admins = self.0.iter().filter(|user| user.role == Role::Admin);
        admins.flat_map(|user| user.passwords.clone()).collect()
    }

    /// Returns the password with which this server logs in at other groups.
    pub(crate) fn admin_password(&self) -> Option<&String> {
        self.0.iter().find(|user| user.role == Role::Admin)?.passwords.first()
    }
}

/// The users of a running server, which another thread can replace.
pub struct CurrentUsers {
    users: Mutex<Users>,
    /// Counts the replacements. The server looks at it in each step.
    version: AtomicU64,
    is_file_invalid: AtomicBool,
}

impl CurrentUsers {
    /// Takes the first users.
    pub fn new(users: Users) -> Arc<Self> {
        Arc::new(Self {
            users: Mutex::new(users),
            version: AtomicU64::new(0),
            is_file_invalid: AtomicBool::new(false),
        })
    }

    /// Returns the users.
    pub fn get(&self) -> Users {
        self.users.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the users. The server disconnects the clients that have lost a right.
    pub fn replace(&self, users: Users) {
        *self.users.lock().unwrap_or_else(PoisonError::into_inner) = users;
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Notes whether the file of the users can't be used, so that the server couldn't start.
    pub fn set_file_invalid(&self, is_invalid: bool) {
        self.is_file_invalid.store(is_invalid, Ordering::Relaxed);
    }

    /// Returns its lines of `INFO`.
    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let checksum = self.get().checksum(|user| user.passwords.len().to_string());
        let is_invalid = u8::from(self.is_file_invalid.load(Ordering::Relaxed));
        vec![
            metric("users_checksum", Gauge, checksum, "Of the users, without their passwords."),
            metric("users_file_invalid", Gauge, is_invalid, "1 if --users-file can't be used."),
        ]
    }

    #[inline]
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }
}
