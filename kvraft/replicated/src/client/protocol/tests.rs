//! Pins the texts of errors, which released clients match, and the verdict for each.

use super::Verdict;
use kvraft_host::resp::ErrorReply;

/// The details in these texts are 1, 2 and 3.
#[rustfmt::skip]
const ERRORS: &[(ErrorReply, Verdict, &str)] = &[
    (ErrorReply::UnknownOutcome, Verdict::NoAnswer,
        "UNKNOWN outcome: no majority of the servers answered in time, and the write may still \
         take effect"),
    (ErrorReply::UnknownInGroups, Verdict::NoAnswer,
        "UNKNOWN outcome: no majority of the servers answered in time, and the write may still \
         take effect. A group may be down or have no known address, or a slot is still on its \
         way: see 'kvraft status'"),
    (ErrorReply::OldVersion, Verdict::NoAnswer,
        "UNKNOWN outcome: no majority of the servers answered in time, or one has an earlier \
         version, which doesn't know this command, or can't write to its data folder, or the \
         store has just run full. 'kvraft status' shows the versions"),
    (ErrorReply::FlushInterrupted, Verdict::NoAnswer,
        "UNKNOWN outcome: a group stopped answering, and the keys of others may be deleted \
         already. Repeat the command when 'kvraft status' shows all groups"),
    (ErrorReply::GroupNotUpgraded, Verdict::NoAnswer,
        "UNKNOWN outcome: a group is down, or has a server before version 0.5.0. Repeat the \
         command when 'kvraft status' shows this version for all servers"),
    (ErrorReply::CallTimedOut, Verdict::NoAnswer,
        "UNKNOWN outcome: no majority has answered in time, or a server lacks the operation's \
         level"),
    (ErrorReply::NoMajority, Verdict::NoAnswer,
        "NOMAJORITY no majority of the servers answered in time: read again later"),
    (ErrorReply::NoMajorityInGroups, Verdict::NoAnswer,
        "NOMAJORITY no majority of the servers answered in time: read again later. A group may be \
         down or have no known address, or a slot is still on its way: see 'kvraft status'"),
    (ErrorReply::FlushNotStarted, Verdict::Refused,
        "NOMAJORITY not all groups answered in time, so no key was deleted: see 'kvraft status'"),
    (ErrorReply::Forgotten, Verdict::Forgotten,
        "UNKNOWN outcome: the servers remember only recent writes, and this one may have been \
         done. Read the data to find out"),
    (ErrorReply::CallForgotten, Verdict::Forgotten,
        "UNKNOWN outcome: the servers remember only recent writes"),
    (ErrorReply::Superseded, Verdict::Forgotten,
        "ERR the session has already done a command with a higher number: give each new command a \
         higher one"),
    (ErrorReply::Reroute, Verdict::WrongPin,
        "REROUTE 1"),
    (ErrorReply::WrongSlot, Verdict::WrongPin,
        "WRONGSLOT 1"),
    (ErrorReply::NotSent, Verdict::NotSent,
        "NOTSENT this server doesn't reach the group that has the key: see 'kvraft status'"),
    (ErrorReply::Script, Verdict::ScriptError,
        "SCRIPTERROR 1"),
    (ErrorReply::Loading, Verdict::NotNow,
        "LOADING this server has no data yet, and has done nothing: try again, or another server"),
    (ErrorReply::Unavailable, Verdict::NotNow,
        "LOADING this server reaches no majority or has no state yet, or the leader lacks the \
         operation's level"),
    (ErrorReply::Busy, Verdict::NotNow,
        "LOADING this server has too many requests"),
    (ErrorReply::Stopping, Verdict::NotNow,
        "LOADING this server stops"),
    (ErrorReply::JustJoined, Verdict::NotNow,
        "ERR the store has just got groups, or its leader knows only strings. Nothing was done: \
         repeat the command"),
    (ErrorReply::KeysOutdated, Verdict::NotNow,
        "ERR the store has just got groups, which changes the order of its keys: repeat only this \
         command. The rest of the transaction is done"),
    (ErrorReply::TooManyClients, Verdict::NotNow,
        "ERR max number of clients reached"),
    (ErrorReply::Crowded, Verdict::NotNow,
        "OOM command not allowed: the clients of this server have sent too much at a time. Repeat \
         the command later, or at another server"),
    (ErrorReply::DiskFull, Verdict::Refused,
        "OOM command not allowed: the disks of the servers are nearly full, or too slow for so \
         many writes, or too small for this command. Make room on them, write less, or delete \
         keys, at most 2 MiB in one command"),
    (ErrorReply::Removed, Verdict::NotNow,
        "ERR this server has been removed from its cluster"),
    (ErrorReply::OnceForRead, Verdict::NoSession,
        "ERR ONCE is only for writes: send 1 without it"),
    (ErrorReply::OnceAcrossGroups, Verdict::NoSession,
        "ERR with groups, 1 is not possible with ONCE: send it alone"),
    (ErrorReply::AllKeys, Verdict::NoSession,
        "CROSSSLOT this store has several groups, so DBSIZE, SCAN and FLUSHDB are not possible in \
         a transaction, or with ONCE"),
    (ErrorReply::OnceDenied, Verdict::NoSession,
        "NOPERM User 1 has no permissions to run the 'once' command: it needs 2"),
    (ErrorReply::CommandDenied, Verdict::Refused,
        "NOPERM User 1 has no permissions to run the '2' command: it needs 3"),
    (ErrorReply::Denied, Verdict::Refused,
        "NOPERM 1"),
    (ErrorReply::BadReply, Verdict::BadReply,
        "BADREPLY can't send the reply: 1"),
    (ErrorReply::PartlySet, Verdict::PartlyDone,
        "1. 2 of 3 values are set"),
    (ErrorReply::PartlyDeleted, Verdict::PartlyDone,
        "1. The keys of other groups are deleted"),
    (ErrorReply::TtlChanged, Verdict::PartlyDone,
        "1. The key has its new TTL"),
    (ErrorReply::NoLogin, Verdict::Refused,
        "NOAUTH Authentication required."),
    (ErrorReply::NoLoginInHello, Verdict::Refused,
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO \
         <proto> AUTH <user> <pass> option can be used to authenticate the client and select the \
         RESP protocol version at the same time"),
    (ErrorReply::WrongPassword, Verdict::Refused,
        "WRONGPASS invalid username-password pair or user is disabled."),
    (ErrorReply::NeedlessPassword, Verdict::Refused,
        "ERR AUTH <password> called without any password configured for the default user. Are you \
         sure your configuration is correct?"),
    (ErrorReply::NoKeys, Verdict::Refused,
        "ERR this server has no keys: its service has a protocol of its own"),
    (ErrorReply::NoScript, Verdict::Refused,
        "NOSCRIPT No matching script. Please use EVAL."),
    (ErrorReply::NoSuchKey, Verdict::Refused,
        "ERR no such key"),
    (ErrorReply::WrongArity, Verdict::Refused,
        "ERR wrong number of arguments for '1' command"),
    (ErrorReply::UnknownCommand, Verdict::Refused,
        "ERR unknown command '1', with args beginning with: 2"),
    (ErrorReply::NotInSplitDatabase, Verdict::Refused,
        "ERR unknown command '1' in database 0, which this store has split over its groups. It \
         has only strings and the scripts of lock libraries. SELECT another database"),
    (ErrorReply::NotAtSentinelPort, Verdict::Refused,
        "ERR unknown command '1' at the Sentinel port: use the port for clients"),
    (ErrorReply::NotAtLeader, Verdict::Refused,
        "ERR unknown command '1': the leader has an older version"),
];

#[test]
fn each_error_has_its_text_and_its_verdict() {
    assert_eq!(ERRORS.iter().map(|it| it.0).collect::<Vec<_>>(), ErrorReply::ALL);
    for &(error, verdict, text) in ERRORS {
        let details = &["1", "2", "3"][..error.text().matches("{}").count()];
        assert_eq!(error.with(details), text);
        assert_eq!(ErrorReply::parse(text), Some(error), "{text}");
        assert_eq!(Verdict::of(text), verdict, "{text}");
        if details.is_empty() {
            assert_eq!(error.encoded(), format!("-{text}\r\n").as_bytes());
        }
    }
}

#[test]
fn other_wordings_are_known_by_their_first_words() {
    for (text, verdict) in [
        ("LOADING this server fetches all data", Verdict::NotNow),
        ("LOADING Redis is loading the dataset in memory", Verdict::Refused),
        ("UNKNOWN outcome: the servers remember only recent writes. Read", Verdict::Forgotten),
        ("NOPERM User a has no permissions to run the 'once' command", Verdict::NoSession),
        ("OOM command not allowed: the store has reached --max-data", Verdict::Refused),
        ("ERR too large. 0 of 20 values are set", Verdict::Refused),
        ("ERR too large. 10 of 20 values are set", Verdict::PartlyDone),
        ("NOPERM User a has no permissions to run the 'onceat' command", Verdict::NoSession),
        ("SCRIPTERROR ERR the orders are deleted", Verdict::ScriptError),
        ("", Verdict::Refused),
    ] {
        assert_eq!(Verdict::of(text), verdict, "{text}");
    }
}
