//! The errors that clients act on. Servers print them, and clients parse them.
//!
//! Several errors share a code, and clients meet servers of all versions. So the texts are part of
//! the protocol, and must not change.

/// Stands for a detail in a text, such as the name of a command.
const PLACEHOLDER: &str = "{}";

/// Defines the enum from one table of its variants and their texts.
macro_rules! error_replies {
    ($($(#[$doc:meta])+ $variant:ident = $text:literal,)+) => {
        /// An error reply that a client acts on. If a variant *takes* details, print it with
        /// [`with`](Self::with), and otherwise with [`text`](Self::text).
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ErrorReply {
            $($(#[$doc])+ $variant,)+
        }

        impl ErrorReply {
            /// All variants. If a text fits two, it belongs to the first.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// Returns the text, with `{}` for each detail.
            #[inline]
            pub const fn text(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            /// Returns the [`text`](Self::text) as an encoded reply.
            #[inline]
            pub const fn encoded(self) -> &'static [u8] {
                match self {
                    $(Self::$variant => concat!("-", $text, "\r\n").as_bytes(),)+
                }
            }
        }
    };
}

// Client libraries (go-redis, redis-rs, redis-py) repeat a command on their own after errors such
// as LOADING, TRYAGAIN, READONLY, CLUSTERDOWN, MASTERDOWN and NOREPLICAS. A write could then be
// done twice. So timeouts have the codes UNKNOWN and NOMAJORITY, after which no library does that.
error_replies! {
    /// A write has timed out.
    UnknownOutcome = "UNKNOWN outcome: no majority of the servers answered in time, and the write \
        may still take effect",
    /// A write has timed out in a store with groups.
    UnknownInGroups = "UNKNOWN outcome: no majority of the servers answered in time, and the \
        write may still take effect. A group may be down or have no known address, or a slot is \
        still on its way: see 'kvraft status'",
    /// A write has timed out, and needs a feature version that may be missing.
    OldVersion = "UNKNOWN outcome: no majority of the servers answered in time, or one has an \
        earlier version, which doesn't know this command, or can't write to its data folder, or \
        the store has just run full. 'kvraft status' shows the versions",
    /// A flush has timed out between two groups.
    FlushInterrupted = "UNKNOWN outcome: a group stopped answering, and the keys of others may be \
        deleted already. Repeat the command when 'kvraft status' shows all groups",
    /// A group hasn't confirmed that it supports databases.
    GroupNotUpgraded = "UNKNOWN outcome: a group is down, or has a server before version 0.5.0. \
        Repeat the command when 'kvraft status' shows this version for all servers",
    /// A call of a machine has timed out.
    CallTimedOut = "UNKNOWN outcome: no majority has answered in time, or a server lacks the \
        operation's level",
    /// A read has timed out.
    NoMajority = "NOMAJORITY no majority of the servers answered in time: read again later",
    /// A read has timed out in a store with groups.
    NoMajorityInGroups = "NOMAJORITY no majority of the servers answered in time: read again \
        later. A group may be down or have no known address, or a slot is still on its way: see \
        'kvraft status'",
    /// A flush has timed out before it deleted a key.
    FlushNotStarted = "NOMAJORITY not all groups answered in time, so no key was deleted: see \
        'kvraft status'",
    /// The store has dropped the session of a write.
    Forgotten = "UNKNOWN outcome: the servers remember only recent writes, and this one may have \
        been done. Read the data to find out",
    /// The servers of a machine have dropped the session or the reply of a call.
    CallForgotten = "UNKNOWN outcome: the servers remember only recent writes",
    /// The session has moved on to a higher sequence number.
    Superseded = "ERR the session has already done a command with a higher number: give each new \
        command a higher one",
    /// The group of a pinned write has done no copy of it, and never will. Takes a line of
    /// `ROUTES`.
    Reroute = "REROUTE {}",
    /// A write is pinned to another slot than its own, so no copy of it is done. Takes its slot.
    WrongSlot = "WRONGSLOT {}",
    /// This copy of a pinned write hasn't left its server.
    NotSent = "NOTSENT this server doesn't reach the group that has the key: see 'kvraft status'",
    /// A script has failed, and its client has sent `CLIENT CAPA script-errors`. Takes the error.
    Script = "SCRIPTERROR {}",
    /// A server of the store has no state yet.
    Loading = "LOADING this server has no data yet, and has done nothing: try again, or another \
        server",
    /// A server of a machine can't start the call.
    Unavailable = "LOADING this server reaches no majority or has no state yet, or the leader \
        lacks the operation's level",
    /// A server of a machine has a full queue.
    Busy = "LOADING this server has too many requests",
    /// A server of a machine shuts down.
    Stopping = "LOADING this server stops",
    /// The command was made for a cluster without groups, and meets one with groups. A leader
    /// without the feature `types` refuses calls in the same way.
    JustJoined = "ERR the store has just got groups, or its leader knows only strings. Nothing \
        was done: repeat the command",
    /// The store has got groups during a transaction that lists keys.
    KeysOutdated = "ERR the store has just got groups, which changes the order of its keys: \
        repeat only this command. The rest of the transaction is done",
    /// The server has reached its limit on clients.
    TooManyClients = "ERR max number of clients reached",
    /// A long command has arrived while all clients together have sent too much.
    Crowded = "OOM command not allowed: the clients of this server have sent too much at a time. \
        Repeat the command later, or at another server",
    /// The disks lack the space for a write, perhaps only until the next snapshot.
    DiskFull = "OOM command not allowed: the disks of the servers are nearly full, or too slow for \
        so many writes, or too small for this command. Make room on them, write less, or delete \
        keys, at most 2 MiB in one command",
    /// The cluster has removed the server.
    Removed = "ERR this server has been removed from its cluster",
    /// `ONCE` has a read. Takes its name.
    OnceForRead = "ERR ONCE is only for writes: send {} without it",
    /// `ONCE` has a command that writes in several groups. Takes its name.
    OnceAcrossGroups = "ERR with groups, {} is not possible with ONCE: send it alone",
    /// `ONCE` or a transaction has a command for all keys of a split database.
    AllKeys = "CROSSSLOT this store has several groups, so DBSIZE, SCAN and FLUSHDB are not \
        possible in a transaction, or with ONCE",
    /// The case of `CommandDenied` for `ONCE` and `ONCEAT`. Takes the user and the missing role.
    OnceDenied = "NOPERM User {} has no permissions to run the 'once' command: it needs {}",
    /// The user can't run a command. Takes the user, the command and the missing role.
    CommandDenied = "NOPERM User {} has no permissions to run the '{}' command: it needs {}",
    /// Another permission is missing. Takes the reason.
    Denied = "NOPERM {}",
    /// A call is done, but its reply can't be encoded. Takes the reason.
    BadReply = "BADREPLY can't send the reply: {}",
    /// `MSET` has failed. Takes the error, and the counts of stored and of all values.
    PartlySet = "{}. {} of {} values are set",
    /// A deletion has failed in some groups. Takes the error.
    PartlyDeleted = "{}. The keys of other groups are deleted",
    /// `GETEX` can't return the value. Takes the error.
    TtlChanged = "{}. The key has its new TTL",
    /// The client must log in first.
    NoLogin = "NOAUTH Authentication required.",
    /// The client must log in before `HELLO`, or with it.
    NoLoginInHello = "NOAUTH HELLO must be called with the client already authenticated, \
        otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the \
        client and select the RESP protocol version at the same time",
    /// The login has failed.
    WrongPassword = "WRONGPASS invalid username-password pair or user is disabled.",
    /// The client has sent a password to a server that has none.
    NeedlessPassword = "ERR AUTH <password> called without any password configured for the \
        default user. Are you sure your configuration is correct?",
    /// The server doesn't run the store.
    NoKeys = "ERR this server has no keys: its service has a protocol of its own",
    /// The server doesn't have the script, so it hasn't run.
    NoScript = "NOSCRIPT No matching script. Please use EVAL.",
    /// The command needs a key that exists.
    NoSuchKey = "ERR no such key",
    /// A command has too few or too many arguments. Takes its name.
    WrongArity = "ERR wrong number of arguments for '{}' command",
    /// No command has this name. Takes the name and the first arguments.
    UnknownCommand = "ERR unknown command '{}', with args beginning with: {}",
    /// The command needs a whole database. Takes its name.
    NotInSplitDatabase = "ERR unknown command '{}' in database 0, which this store has split over \
        its groups. It has only strings and the scripts of lock libraries. SELECT another \
        database",
    /// The command needs the port for clients. Takes its name.
    NotAtSentinelPort = "ERR unknown command '{}' at the Sentinel port: use the port for clients",
    /// The command needs a newer leader. Takes its name.
    NotAtLeader = "ERR unknown command '{}': the leader has an older version",
}

/// The last words of the errors that wrap another error.
const ENDINGS: [(&str, ErrorReply); 3] = [
    ("values are set", ErrorReply::PartlySet),
    ("are deleted", ErrorReply::PartlyDeleted),
    ("has its new TTL", ErrorReply::TtlChanged),
];

/// Other versions and Redis word some errors differently, but begin them with these words. The
/// first match counts.
const BEGINNINGS: &[(&str, ErrorReply)] = &[
    (ErrorReply::CallForgotten.text(), ErrorReply::CallForgotten),
    ("UNKNOWN outcome", ErrorReply::UnknownOutcome),
    ("NOMAJORITY no majority", ErrorReply::NoMajority),
    ("ERR the session has already done", ErrorReply::Superseded),
    ("LOADING this server", ErrorReply::Loading),
    ("ERR the store has just got groups", ErrorReply::KeysOutdated),
    ("ERR max number of clients", ErrorReply::TooManyClients),
    ("OOM command not allowed: the clients", ErrorReply::Crowded),
    ("OOM command not allowed: the disks", ErrorReply::DiskFull),
    ("ERR ONCE is only for writes", ErrorReply::OnceForRead),
    ("ERR with groups,", ErrorReply::OnceAcrossGroups),
    ("NOPERM", ErrorReply::Denied),
    ("BADREPLY", ErrorReply::BadReply),
    ("NOAUTH", ErrorReply::NoLogin),
    ("WRONGPASS", ErrorReply::WrongPassword),
    ("ERR AUTH", ErrorReply::NeedlessPassword),
    ("ERR wrong number of arguments", ErrorReply::WrongArity),
    ("ERR unknown command", ErrorReply::UnknownCommand),
];

impl ErrorReply {
    /// Returns the text with its details.
    ///
    /// # Panics
    /// If the variant takes another number of details.
    #[cold]
    pub fn with(self, details: &[&str]) -> String {
        assert_eq!(details.len(), self.text().matches(PLACEHOLDER).count(), "details of {self:?}");
        let mut literals = self.text().split(PLACEHOLDER);
        let mut text = literals.next().unwrap_or_default().to_owned();
        for (detail, literal) in details.iter().zip(literals) {
            text += detail;
            text += literal;
        }
        text
    }

    /// Recognises the text of an error, without its `-`. Returns `None` for any other error.
    pub fn parse(text: &str) -> Option<Self> {
        // A script can end its error with any words.
        if Self::Script.detail(text).is_some() {
            return Some(Self::Script);
        }
        // If `MSET` has stored no value, only the wrapped error counts.
        if let Some((_, error)) = ENDINGS.iter().find(|(ending, _)| text.ends_with(ending))
            && !text.contains(". 0 of ")
        {
            return Some(*error);
        }
        if text.starts_with("NOPERM") && text.contains("run the 'once") {
            return Some(Self::OnceDenied);
        }
        for error in Self::ALL {
            let wraps_another = error.text().starts_with(PLACEHOLDER);
            if !wraps_another && error.fits(text) {
                return Some(*error);
            }
        }
        let (_, error) = BEGINNINGS.iter().find(|(beginning, _)| text.starts_with(beginning))?;
        Some(*error)
    }

    /// Returns the detail in a text of this variant, which must end with its only detail.
    pub fn detail(self, text: &str) -> Option<&str> {
        text.strip_prefix(self.text().strip_suffix(PLACEHOLDER)?)
    }

    /// Returns whether a text has all words of this variant, and not only its first or last ones.
    fn fits(self, text: &str) -> bool {
        let template = self.text();
        let Some((start, last)) = template.rsplit_once(PLACEHOLDER) else {
            return text == template;
        };
        let mut literals = start.split(PLACEHOLDER);
        let first = literals.next().unwrap_or_default();
        let Some(mut rest) = text.strip_prefix(first) else { return false };
        for literal in literals {
            let Some((_, after)) = rest.split_once(literal) else { return false };
            rest = after;
        }
        rest.ends_with(last)
    }

    /// Does what [`parse`](Self::parse) does for the first line of any reply, without its CRLF.
    pub fn parse_line(line: &str) -> Option<Self> {
        Self::parse(line.strip_prefix('-')?)
    }

    /// Returns whether the client must log in.
    pub fn needs_login(self) -> bool {
        matches!(self, Self::NoLogin | Self::NoLoginInHello)
    }

    /// Returns whether the client lacks a permission.
    pub fn is_denied(self) -> bool {
        matches!(self, Self::OnceDenied | Self::CommandDenied | Self::Denied)
    }

    /// Returns whether the command doesn't exist, at least where it was sent.
    pub fn is_unknown_command(self) -> bool {
        matches!(
            self,
            Self::UnknownCommand
                | Self::NotInSplitDatabase
                | Self::NotAtSentinelPort
                | Self::NotAtLeader
        )
    }
}
