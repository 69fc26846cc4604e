//! Writes that are done once, and the limits of what is remembered.

use crate::short_forms::{append, number, put, replace, zeros};
use kvraft::rsm::{ClientId, Outcome, Seq};
use kvraft_engine::{Hosted, MIN_RESULTS, MIN_SESSIONS, NoAnswer, Once, OnceOp, SessionId};
use kvraft_store::{Command, MAX_STATE, Response, Store};
use labgob::LENGTH_LIMIT;
use std::assert_matches;

type Answer = Result<Response, NoAnswer>;

fn open(store: &Once<Store>, client: u64) -> SessionId {
    SessionId { client: ClientId::new(client), since: store.writes() }
}

fn apply(store: &mut Once<Store>, session: SessionId, seq: u64, op: Command) -> Answer {
    match store.apply(&OnceOp { session, seq: Seq::new(seq), op }) {
        Outcome::Done(answer) => answer,
        Outcome::Refused(answer) => panic!("refused: {answer:?}"),
    }
}

/// Lets other clients write once each.
fn let_others_write(store: &mut Once<Store>, clients: std::ops::Range<usize>) {
    for client in clients {
        let session = open(store, 1_000 + client as u64);
        apply(store, session, 1, put("y", "")).unwrap();
    }
}

#[test]
fn a_dropped_session_is_not_taken_for_a_new_one() {
    let mut store = Once::new(Store::default());
    let (session, unused) = (open(&store, 1), open(&store, 2));
    assert_eq!(apply(&mut store, session, 1, append("x", "1")), Ok(number(1)));
    let_others_write(&mut store, 0..MIN_SESSIONS);
    assert_eq!(apply(&mut store, session, 1, append("x", "1")), Ok(number(1)), "it is remembered");

    let_others_write(&mut store, MIN_SESSIONS..2 * MIN_SESSIONS + 1);
    for session in [session, unused] {
        let answer = apply(&mut store, session, 1, append("x", "1"));
        assert_eq!(answer, Err(NoAnswer::Forgotten));
    }
    let session = open(&store, 1);
    assert_eq!(apply(&mut store, session, 2, append("x", "2")), Ok(number(2)), "it was done once");
}

#[test]
fn a_long_result_leaves_no_other_in_its_place() {
    let mut store = Once::new(Store::default()).with_min_results(100);
    let session = open(&store, 1);
    assert_eq!(apply(&mut store, session, 1, append("x", zeros(200))), Ok(number(200)));
    let long = apply(&mut store, session, 2, replace("x", "", None));
    assert_matches!(long, Ok(Response::Value(Some(_))));
    let repeated = apply(&mut store, session, 2, replace("x", "", None));
    assert_eq!(repeated, Err(NoAnswer::Forgotten), "only the result of the first write fits");
}

#[test]
fn long_results_of_others_do_not_displace_a_short_one() {
    let mut store = Once::new(Store::default()).with_min_results(6_000);
    let [short, long, other] = [1, 2, 3].map(|client| open(&store, client));
    let swap = || replace("x", zeros(4_000), None);
    apply(&mut store, short, 1, append("x", zeros(4_000))).unwrap();
    apply(&mut store, long, 1, swap()).unwrap();
    for seq in 1..10 {
        apply(&mut store, other, seq, swap()).unwrap();
    }
    assert_eq!(apply(&mut store, short, 1, append("x", zeros(4_000))), Ok(number(4_000)));
    assert_eq!(apply(&mut store, long, 1, swap()), Err(NoAnswer::Forgotten));
}

#[test]
fn a_session_of_another_cluster_is_not_taken_for_a_new_one() {
    let mut store = Once::new(Store::default());
    let session = SessionId { client: ClientId::new(1), since: 1 };
    assert_eq!(apply(&mut store, session, 1, append("x", "1")), Err(NoAnswer::Forgotten));
}

#[test]
fn a_snapshot_contains_what_is_remembered() {
    let mut store = Once::with_min_sessions(Store::default(), 1);
    let sessions = [1, 2, 3].map(|client| open(&store, client));
    for session in sessions {
        apply(&mut store, session, 5, append("x", "1")).unwrap();
    }
    let mut restored = Once::with_min_sessions(Store::default(), 1);
    let state = store.save();
    for length in 0..state.len() {
        restored.load(&state[..length]).expect_err("too short");
    }
    assert_eq!(restored.writes(), 0);
    restored.load(&state).unwrap();
    assert_eq!(restored.save(), state);
    let expected = [Err(NoAnswer::Forgotten), Ok(number(2)), Ok(number(3))];
    for (session, expected) in sessions.into_iter().zip(expected) {
        assert_eq!(apply(&mut restored, session, 5, append("x", "1")), expected);
    }
    let answer = apply(&mut restored, sessions[2], 4, append("x", "1"));
    assert_eq!(answer, Err(NoAnswer::Superseded));
}

/// Also after a restart, when the size of the results is counted anew.
#[test]
#[ignore = "long"]
fn the_snapshot_of_a_full_store_has_room_for_all_that_is_remembered() {
    let mut store = Once::new(Store::default());
    let long = MIN_RESULTS / 4;
    let session = open(&store, u64::MAX);
    apply(&mut store, session, 1, put("x", zeros(long))).unwrap();
    for client in 0..2 * MIN_SESSIONS as u64 {
        // The longest encoding of an id and a number.
        let session = open(&store, u64::MAX - client);
        apply(&mut store, session, u64::MAX, put("y", "")).unwrap();
        if client % 10_000 == 0 {
            let session = open(&store, client);
            apply(&mut store, session, 1, replace("x", zeros(long), None)).unwrap();
            let state = store.save();
            store.load(&state).unwrap();
        }
    }
    let more = store.save().len() - store.service().save().len();
    assert!(more > MIN_RESULTS, "{more}");
    assert!(more < 15 << 20, "{more}");
    assert!(more + MAX_STATE < LENGTH_LIMIT);
}

#[test]
fn a_new_cluster_refuses_the_sessions_of_its_backup() {
    let mut store = Once::new(Store::default());
    let old = [1, 2].map(|client| open(&store, client));
    apply(&mut store, old[0], 1, append("x", "1")).unwrap();
    let part = store.first_part();
    let mut later = open(&store, 3);
    later.since += 1_000; // The old cluster has gone on after the backup.

    let mut restored = Once::new(Store::default());
    restored.load_part(&Once::<Store>::without_sessions(&part).unwrap(), true).unwrap();
    for session in [old[0], old[1], later] {
        let answer = apply(&mut restored, session, 1, append("x", "1"));
        assert_eq!(answer, Err(NoAnswer::Forgotten));
    }
    let session = open(&restored, 1);
    assert_eq!(apply(&mut restored, session, 1, append("y", "1")), Ok(number(1)));
}

/// A server of version 0.8.0 doesn't know the operation that forgets.
#[test]
fn replicas_agree_although_only_one_has_forgotten_a_result() {
    let mut store = Once::new(Store::default());
    let session = open(&store, 1);
    apply(&mut store, session, 1, append("x", "1")).unwrap();
    let mut other = store.clone();
    let _ = other.apply(&Once::<Store>::forget(session.client, Seq::new(1)).unwrap());
    assert_ne!(other.save(), store.save());
    assert_eq!(other.agreed_state(), store.agreed_state());

    apply(&mut other, session, 2, append("x", "")).unwrap();
    assert_ne!(other.agreed_state(), store.agreed_state(), "the sessions differ");
}
