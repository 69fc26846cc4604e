//! The reasons of membership changes are encoded as the sentences of version 0.4.0.

use kvraft_engine::{ChangeOutcome, RefusalReason, WaitReason};
use labgob::encode;
use labrpc::NodeId;
use raft::ChangeError;
use support::encoding::golden;

const ONE: NodeId = NodeId::new(0);
const THREE: NodeId = NodeId::new(2);
const ADDRESS: &str = "10.0.0.7:6379";

const FIXED: &str = "a group keeps its addresses, and only replaces a server by one at the same \
    address. To take it to other machines, use 'kvraft join' and 'kvraft leave'";

#[track_caller]
fn refused(reason: RefusalReason, sentence: &str) {
    assert!(!reason.to_string().contains("kvraft"), "{reason} names a command line");
    golden(&ChangeOutcome::Refused(reason), &encode(&(2_u8, sentence)));
}

#[track_caller]
fn waits(reason: WaitReason, sentence: &str) {
    assert!(!reason.to_string().contains("kvraft"), "{reason} names a command line");
    golden(&ChangeOutcome::Waits(reason), &encode(&(1_u8, sentence)));
}

#[test]
fn refusals() {
    refused(RefusalReason::FixedAddresses, FIXED);
    refused(
        RefusalReason::NotAVoter { server: NodeId::new(65_534), voters: vec![ONE, THREE] },
        "the cluster has no voter 65535, but only 1, 3",
    );
    refused(RefusalReason::LastVoter(THREE), "server 3 is the last voter: add another one first");
    refused(
        RefusalReason::AddressOfVoter { address: ADDRESS.into(), server: THREE },
        "10.0.0.7:6379 is the address of server 3, so it can replace only that one",
    );
    refused(
        RefusalReason::TooManyServers,
        "a cluster has at most 64 servers, and 65,535 in its whole life",
    );
}

#[test]
fn waits_for_one_server() {
    waits(
        WaitReason::AddressInUse { server: THREE, address: ADDRESS.into() },
        "server 3 has just answered at 10.0.0.7:6379. If it still runs, stop it, or choose \
         another address",
    );
    waits(
        WaitReason::Unreachable(THREE),
        "server 3 doesn't answer: start it, update it, or see its log",
    );
    waits(WaitReason::Outdated(THREE), "server 3 needs a later version of the program");
    waits(WaitReason::DiskFull(THREE), "server 3 has a full disk");
    waits(
        WaitReason::Loading { server: THREE, lacks: 0 },
        "server 3 fetches or loads the state, and lacks 0 entries",
    );
    waits(
        WaitReason::CatchingUp { server: THREE, lacks: 100_000 },
        "server 3 catches up, and lacks 100000 entries",
    );
    waits(
        WaitReason::CannotReach { server: THREE, other: ONE },
        "server 3 gets no answer from server 1: see their logs",
    );
    waits(WaitReason::StillLearner(THREE), "server 3 is still a learner");
    waits(WaitReason::SuccessorBehind { server: THREE, lacks: 7 }, "server 3 lacks 7 entries");
    waits(WaitReason::TransferBegun(THREE), "server 3 takes the lead");
    waits(WaitReason::TransferPending(THREE), "server 3 hasn't taken the lead yet");
}

#[test]
fn waits_for_the_cluster() {
    waits(WaitReason::Uncommitted, "no majority has stored the change yet");
    waits(WaitReason::FixedAddresses, FIXED);
    waits(
        WaitReason::TooFewUp(vec![ONE, THREE]),
        "too few voters would be up. First start, replace or remove those that are down or \
         behind: server 1, 3",
    );
    waits(WaitReason::TooFewWithRoom, "too few voters would have room on their disks");
    waits(
        WaitReason::SilentVoters(vec![THREE]),
        "no answer from server 3. If it is down, this takes a few seconds. If it runs, update \
         its program",
    );
    waits(WaitReason::LeaderBusy, "the leader hands over, or loads its state");
    waits(WaitReason::NoOtherVoter, "there is no other voter");
    waits(WaitReason::Raft(ChangeError::Behind), "the learner lacks recent entries");
    waits(WaitReason::Raft(ChangeError::NoMajority), "too few voters have all recent entries");
}

#[test]
fn an_unknown_sentence_is_kept() {
    let sentences = [
        "",
        "server 3 is in another zone",
        "server 0 has a full disk",
        "server 70000 has a full disk",
        "server 3 lacks 99999999999999999999999 entries",
    ];
    for sentence in sentences {
        refused(RefusalReason::Other(sentence.into()), sentence);
        waits(WaitReason::Other(sentence.into()), sentence);
    }
}
