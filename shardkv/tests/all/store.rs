//! Tests of one store: every arrow of the diagram in `shard`, and late, repeated or unexpected
//! installs and drops.
//!
//! The phase of each shard is written as a letter: see `CheckedStore::phases`.

use crate::fixtures::{
    CheckedStore, append, contents, get, history, moving, pair, stored, value, wrong_group,
};
use kvraft::rsm::{Outcome, Service};
use labrpc::NodeId;
use shardkv::{Failure, MAX_VALUE, Store, StoreOp, StoreReply};
use shardmaster::{ConfigNum, Shard};

fn installed() -> Outcome<StoreReply> {
    Outcome::Done(StoreReply::Installed)
}

fn installed_before() -> Outcome<StoreReply> {
    Outcome::Refused(StoreReply::Installed)
}

fn not_yet() -> Outcome<StoreReply> {
    Outcome::Refused(StoreReply::NotYet)
}

// ---- the arrows --------------------------------------------------------------------------------

#[test]
fn before_the_first_configuration_nothing_is_served() {
    let mut store = CheckedStore::new(1);
    assert_eq!((store.phases().as_str(), store.num()), ("....", 0));
    assert_eq!(store.get("0"), wrong_group(0));
    assert!(store.0.is_settled());
}

#[test]
fn a_new_shard_is_served_at_once() {
    let (mut one, mut two, _) = pair(&["1 1 2 -"]);
    assert_eq!((one.phases().as_str(), two.phases().as_str()), ("SS..", "..S."));
    assert_eq!(one.get("1"), value("b"));
    assert_eq!(one.get("2"), wrong_group(1), "group 2 owns it");
    assert_eq!(two.get("3"), wrong_group(1), "no group owns it");
    assert!(one.0.is_settled() && two.0.is_settled());
    // Only the first byte of a key determines its shard.
    assert_eq!(one.get("1 and so on"), value(""));
    assert_eq!(one.get(""), value(""));
}

#[test]
fn a_shard_that_stays_is_not_changed() {
    let (mut one, ..) = moving(&["1 1 2 2", "1 2 1 2"]);
    assert_eq!(one.phases(), "SLA.");
    assert_eq!(one.get("0"), value("a"));
    assert_eq!(one.request(7, 1, append("0", "a")), stored(), "a repeated request");
    assert_eq!(one.request(7, 9, append("0", "!")), stored());
    assert_eq!(one.get("0"), value("a!"));
}

#[test]
fn a_leaving_shard_is_frozen_with_its_sessions() {
    let (mut one, _, all) = moving(&["1 1 1 1", "2 1 1 1"]);
    assert_eq!(one.phases(), "LSSS");
    let frozen = one.leaving(0);
    // The group refuses operations that come after the configuration in its log.
    assert_eq!(one.get("0"), wrong_group(2));
    assert_eq!(one.request(7, 5, append("0", "x")), wrong_group(2));
    assert_eq!(one.request(7, 1, append("0", "a")), wrong_group(2), "even a repeated one");
    assert_eq!(one.leaving(0), frozen);
    let expected = {
        let mut before = CheckedStore::new(1);
        before.configure(&all[1]);
        before.request(7, 1, append("0", "a"));
        before.configure(&all[2]);
        before.leaving(0)
    };
    assert_eq!(frozen, expected);
    assert!(!one.0.is_settled());
}

#[test]
fn awaited_shards_are_refused_and_others_are_served() {
    let (_, mut two, _) = moving(&["1 1 2 2", "2 2 2 2"]);
    assert_eq!(two.phases(), "AASS");
    assert_eq!(two.get("0"), not_yet());
    assert_eq!(two.request(7, 5, append("1", "x")), not_yet());
    assert_eq!(two.get("2"), value("c"));
}

#[test]
fn an_installed_shard_is_served_while_others_are_awaited() {
    let (one, mut two, _) = moving(&["1 1 2 2", "2 2 2 2"]);
    assert_eq!(two.install(2, 1, &one.leaving(1)), installed());
    assert_eq!(two.phases(), "ASSS");
    assert_eq!((two.get("0"), two.get("1")), (not_yet(), value("b")));
    assert!(!two.0.is_settled());
    assert_eq!(two.install(2, 0, &one.leaving(0)), installed());
    assert!(two.0.is_settled());
}

#[test]
fn each_shard_is_dropped_by_itself() {
    let (mut one, ..) = moving(&["1 1 1 1", "2 2 1 1"]);
    one.drop_shard(2, 1);
    assert_eq!((one.phases().as_str(), one.0.is_settled()), ("L.SS", false));
    one.drop_shard(2, 0);
    assert_eq!((one.phases().as_str(), one.0.is_settled()), ("..SS", true));
    let state = one.0.save();
    let has = |text: &[u8]| state.windows(text.len()).any(|part| part == text);
    assert!(!has(b"a") && !has(b"b") && has(b"c"), "the snapshot has only the remaining shards");
}

#[test]
fn two_groups_exchange_shards_in_one_configuration() {
    let (mut one, mut two, _) = moving(&["1 1 2 2", "2 1 2 1"]);
    assert_eq!((one.phases().as_str(), two.phases().as_str()), ("LS.A", "A.SL"));
    assert_eq!(one.install(2, 3, &two.leaving(3)), installed());
    assert_eq!(two.install(2, 0, &one.leaving(0)), installed());
    one.drop_shard(2, 0);
    two.drop_shard(2, 3);
    assert_eq!((one.phases().as_str(), two.phases().as_str()), (".S.S", "S.S."));
    assert_eq!((one.get("3"), two.get("0")), (value("d"), value("a")));
}

#[test]
fn an_empty_shard_moves_like_any_other() {
    let all = history(&["1 1 1 1", "2 1 1 1"]);
    let (mut one, mut two) = (CheckedStore::new(1), CheckedStore::new(2));
    one.configure(&all[1]);
    two.configure(&all[1]);
    one.configure(&all[2]);
    two.configure(&all[2]);
    // The new owner must wait even for an empty shard: only the old owner knows that it is empty.
    assert_eq!(two.get("0"), not_yet());
    assert_eq!(two.install(2, 0, &one.leaving(0)), installed());
    assert_eq!(two.get("0"), value(""));
}

// ---- sessions ----------------------------------------------------------------------------------

/// 1. The old owner does an append, and its answer gets lost.
/// 2. The shard moves.
/// 3. The client repeats the append at the new owner.
#[test]
fn the_new_owner_knows_what_the_old_one_has_done() {
    let (mut one, mut two, all) = pair(&["1 1 1 1", "2 1 1 1", "1 1 1 1"]);
    two.configure(&all[1]);
    assert_eq!(two.request(7, 1, append("0", "a")), wrong_group(1));
    one.configure(&all[2]);
    two.configure(&all[2]);
    assert_eq!(two.request(7, 1, append("0", "a")), not_yet());
    two.install(2, 0, &one.leaving(0));
    assert_eq!(two.request(7, 1, append("0", "a")), stored());
    assert_eq!(two.get("0"), value("a"), "done once");
    assert_eq!(two.request(7, 5, append("0", "b")), stored());
    // The shard moves back.
    one.drop_shard(2, 0);
    one.configure(&all[3]);
    two.configure(&all[3]);
    one.install(3, 0, &two.leaving(0));
    assert_eq!(one.request(7, 5, append("0", "b")), stored());
    assert_eq!(one.get("0"), value("ab"));
}

/// Sessions don't record refusals.
#[test]
fn a_refused_operation_can_be_done_by_another_group() {
    let (mut one, mut two, _) = moving(&["1 1 1 1", "2 1 1 1"]);
    assert_eq!(one.request(7, 5, append("0", "x")), wrong_group(2));
    two.install(2, 0, &one.leaving(0));
    assert_eq!(two.request(7, 5, append("0", "x")), stored());
    assert_eq!(two.get("0"), value("ax"));
}

#[test]
fn only_clients_operations_have_sessions() {
    let (mut one, _, all) = pair(&["1 1 1 -"]);
    let of = |key: &str| StoreOp::Client(append(key, "x"));
    assert_eq!(one.0.sessions(&of("0")).map(|it| it.len()), Some(1));
    assert!(one.0.sessions(&of("3")).is_none(), "the group doesn't serve the shard");
    let (since, shard) = (ConfigNum::new(1), Shard::new(0));
    let not_from_clients = [
        StoreOp::Configure(all[1].clone()),
        StoreOp::Install { since, shard, contents: contents(&[]) },
        StoreOp::Drop { since, shard },
    ];
    for op in not_from_clients {
        assert!(one.0.sessions(&op).is_none() && !Store::is_read(&op), "{op:?}");
    }
    assert!(Store::is_read(&StoreOp::Client(get("0"))) && !Store::is_read(&of("0")));
}

// ---- late, repeated and unexpected installs ----------------------------------------------------

/// 1. A shard is installed, and the answer gets lost.
/// 2. A client writes to the shard.
/// 3. The old owner sends the shard again.
#[test]
fn a_repeated_install_does_not_undo_later_writes() {
    let (one, mut two, _) = moving(&["1 1 1 1", "2 1 1 1"]);
    let copy = one.leaving(0);
    assert_eq!(two.install(2, 0, &copy), installed());
    assert_eq!(two.request(8, 1, append("0", "x")), stored());
    assert_eq!(two.install(2, 0, &copy), installed_before());
    assert_eq!(two.get("0"), value("ax"));
}

/// The shard moves to group 2, back to group 1, and to group 2 again. During the last move, the
/// install request of the first move arrives again.
#[test]
fn an_install_from_an_earlier_move_is_ignored() {
    let (mut one, mut two, all) = moving(&["1 1 1 1", "2 1 1 1", "1 1 1 1", "2 1 1 1"]);
    let first = one.leaving(0);
    two.install(2, 0, &first);
    two.request(8, 1, append("0", "x"));
    one.drop_shard(2, 0);
    two.configure(&all[3]);
    one.configure(&all[3]);
    one.install(3, 0, &two.leaving(0));
    two.drop_shard(3, 0);
    one.configure(&all[4]);
    two.configure(&all[4]);
    assert_eq!(two.phases(), "A...");
    assert_eq!(two.install(2, 0, &first), installed_before(), "in configuration 2");
    assert_eq!(two.phases(), "A...");
    assert_eq!(two.install(4, 0, &one.leaving(0)), installed());
    assert_eq!(two.get("0"), value("ax"));
}

/// A group confirms an earlier install even after it has given the shard away.
#[test]
fn installs_from_past_configurations_are_confirmed() {
    let (one, mut two, all) = moving(&["1 1 1 1", "2 1 1 1", "3 1 1 1", "3 3 1 1"]);
    let copy = one.leaving(0);
    two.install(2, 0, &copy);
    for (num, phases) in [(2, "S..."), (3, "L..."), (4, "....")] {
        if num == 4 {
            two.drop_shard(3, 0);
        }
        if num > 2 {
            two.configure(&all[num]);
        }
        assert_eq!(two.phases(), phases);
        assert_eq!(two.install(2, 0, &copy), installed_before(), "in configuration {num}");
    }
}

#[test]
fn a_group_that_is_behind_says_so() {
    let (mut one, mut two, all) = pair(&["1 1 2 2", "2 1 2 2"]);
    one.configure(&all[2]);
    let copy = one.leaving(0);
    assert_eq!(two.install(2, 0, &copy), Outcome::Refused(StoreReply::Behind));
    assert_eq!(two.phases(), "..SS");
    two.configure(&all[2]);
    assert_eq!(two.install(2, 0, &copy), installed());
    assert_eq!(two.install(3, 0, &copy), Outcome::Refused(StoreReply::Behind));
    assert_eq!(two.install(u64::MAX, 0, &copy), Outcome::Refused(StoreReply::Behind));
}

/// The reply to such an install must not tell the sender that it can drop the shard.
#[test]
fn a_shard_that_is_not_awaited_is_not_installed() {
    let (mut one, ..) = moving(&["1 1 1 2", "1 2 - 2"]);
    assert_eq!(one.phases(), "SLP.");
    for shard in [1, 2, 3, 4, u16::MAX] {
        assert_eq!(one.install(2, shard, &contents(&[])), Outcome::Refused(StoreReply::Invalid));
    }
    assert_eq!(one.phases(), "SLP.");
}

#[test]
fn invalid_contents_are_not_installed() {
    let (_, mut two, _) = moving(&["1 1 2 2", "2 1 2 2"]);
    let good = contents(&[("0", "a"), ("4", "e")]);
    let invalid = [
        b"".into(),
        b"\x01".into(),
        [&good[..], b"\x00"].concat().into(),
        contents(&[("1", "b")]),
        contents(&[("0", "a"), ("3", "d")]),
    ];
    for bytes in invalid {
        assert_eq!(two.install(2, 0, &bytes), Outcome::Refused(StoreReply::Invalid), "{bytes:?}");
        assert_eq!(two.phases(), "A.SS");
    }
    assert_eq!(two.install(2, 0, &good), installed());
    assert_eq!(two.get("4"), value("e"));
}

// ---- late, repeated and unexpected drops -------------------------------------------------------

#[test]
fn a_drop_applies_to_one_shard_and_one_configuration() {
    let (mut one, _, all) = pair(&["1 1 1 1", "2 2 - 1"]);
    one.drop_shard(2, 0);
    one.drop_shard(1, 0);
    assert_eq!(one.phases(), "SSSS", "nothing is leaving yet");
    one.configure(&all[2]);
    for (since, shard) in [(1, 0), (3, 0), (2, 2), (2, 3), (2, 4), (0, 1)] {
        one.drop_shard(since, shard);
        assert_eq!(one.phases(), "LLPS", "{since} {shard}");
    }
    one.drop_shard(2, 0);
    one.drop_shard(2, 0);
    assert_eq!(one.phases(), ".LPS");
}

/// 1. Two successive leaders propose to drop a shard.
/// 2. Between the two entries, the shard comes back and leaves again.
#[test]
fn a_drop_from_an_earlier_move_is_ignored() {
    let (mut one, mut two, all) = moving(&["1 1 1 1", "2 1 1 1", "1 1 1 1", "2 1 1 1"]);
    two.install(2, 0, &one.leaving(0));
    one.drop_shard(2, 0);
    one.configure(&all[3]);
    two.configure(&all[3]);
    one.install(3, 0, &two.leaving(0));
    one.drop_shard(2, 0);
    assert_eq!(one.phases(), "SSSS");
    one.configure(&all[4]);
    one.drop_shard(2, 0);
    assert_eq!(one.phases(), "LSSS");
    one.drop_shard(4, 0);
    assert_eq!(one.phases(), ".SSS");
}

// ---- limits ------------------------------------------------------------------------------------

#[test]
fn a_value_that_is_too_long_is_refused_for_good() {
    let (mut one, ..) = pair(&["1 1 1 1"]);
    let too_long = append("0", &"x".repeat(MAX_VALUE));
    let failed = Outcome::Done(StoreReply::Failed(Failure::TooLarge));
    assert_eq!(one.request(7, 2, too_long.clone()), failed);
    assert_eq!(one.request(7, 2, too_long), failed, "a retry gets the same reply");
    assert_eq!(one.get("0"), value("a"));
}

/// Stored logs have such entries, and every version must apply them alike.
#[test]
fn a_key_that_is_too_long_is_refused() {
    let put = |bytes| kvraft::kv::Op::Put { key: "k".repeat(bytes), value: String::new() };
    assert!(shardkv::Values::default().apply(&put(65_536)).is_ok());
    assert_eq!(shardkv::Values::default().apply(&put(65_537)), Err(Failure::TooLarge));
}

#[test]
fn a_shard_is_never_too_large_to_move() {
    let mut values = shardkv::Values::default();
    let put =
        |key: usize, bytes| kvraft::kv::Op::Put { key: key.to_string(), value: "x".repeat(bytes) };
    let stored = (0..10).take_while(|key| values.apply(&put(*key, MAX_VALUE)).is_ok()).count();
    assert_eq!(stored, shardkv::MAX_SHARD / MAX_VALUE - 1);
    let mut moved: shardkv::Values = labgob::decode(&labgob::encode(&values)).unwrap();
    assert_eq!(moved.apply(&put(stored, MAX_VALUE)), Err(Failure::Full));
    moved.apply(&put(0, 0)).unwrap();
    assert!(moved.apply(&put(stored, MAX_VALUE)).is_ok(), "a shorter value makes room");
}

/// No server would put it into its log, so the clerk would wait for ever.
#[test]
fn the_clerk_refuses_an_operation_that_is_too_long() {
    let mut driver = labrpc::ManualDriver::<shardkv::Message<raft::Message>>::new(NodeId::new(5));
    let mut clerk = shardkv::Clerk::new(&mut driver.cx(), vec![NodeId::new(0)]);
    clerk.put(&mut driver.cx(), "x", "x".repeat(raft::COMMAND_LIMIT));
    assert_eq!(clerk.reply(), Some(&Err(Failure::TooLarge)));
    assert!(!clerk.is_busy() && driver.sent.is_empty());
}
