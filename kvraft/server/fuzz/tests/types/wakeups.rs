//! Waiters that no push wakes.
//!
//! A server also looks at all its waiters once a second, which would hide a lost wake-up. So the
//! clients leave before that.

use crate::{CaseBuilder, case};

/// The waiters leave at this time, less than a second after the first one has come.
const END_MS: u64 = 900;

const SECOND_HAS_POPPED: &str = r#"BRPOP {a}q 0 -> ["{a}q", "a"]"#;

/// Lets two clients of the leader wait for one element, which is promised to the first. `meanwhile`
/// runs between the push and the pop of the first client.
fn two_waiters(first: &str, second: &str, meanwhile: &str) -> CaseBuilder {
    case(&["400ms pause n1", "400ms pause n2", "500ms resume n1", "500ms resume n2"])
        .at(0, 0, "SADD s 1")
        .between(200, END_MS, 0, first)
        .between(250, END_MS, 0, second)
        .at(405, 0, "RPUSH {a}q a")
        .at(410, 0, meanwhile)
}

#[test]
fn a_pop_that_fails_leaves_its_element_to_the_next_waiter() {
    two_waiters("BLMOVE {a}q {a}0 LEFT LEFT 0", "BRPOP {a}q 0", "EVAL $append 1 {a}0 x")
        .passes(&["LEFT 0 -> -WRONGTYPE", SECOND_HAS_POPPED]);
}

#[test]
fn a_pop_from_another_key_leaves_its_element_to_the_next_waiter() {
    two_waiters("BLPOP {a}r {a}q 0", "BRPOP {a}q 0", "RPUSH {a}r b")
        .passes(&[r#"-> ["{a}r", "b"]"#, SECOND_HAS_POPPED]);
}

#[test]
fn a_superseded_pop_leaves_its_element_to_the_next_waiter() {
    two_waiters("ONCE 0-a 1 BLPOP {a}q 0", "BRPOP {a}q 0", "ONCE 0-a 2 RPUSH {a}r b")
        .shows(&["BLPOP {a}q 0 -> -ERR the session", SECOND_HAS_POPPED]);
}

#[test]
fn a_waiter_does_not_time_out_beside_an_element_that_is_promised_to_another() {
    // The first waiter's pop is under way from 500 ms to 600 ms, and then fails.
    let faults = ["400ms sync n1 100ms", "400ms sync n2 100ms"];
    case(&faults)
        .at(0, 0, "SADD s 1")
        .at(200, 0, "BLMOVE {a}q {a}0 LEFT LEFT 0")
        .at(250, 0, "BRPOP {a}q 0.3")
        .at(405, 0, "RPUSH {a}q a")
        .at(410, 0, "EVAL $append 1 {a}0 x")
        .passes(&["LEFT 0 -> -WRONGTYPE", r#"BRPOP {a}q 0.3 -> ["{a}q", "a"]"#]);
}

#[test]
fn a_list_that_gets_another_name_wakes_the_waiters_for_that_name() {
    case(&[])
        .at(0, 0, "RPUSH r a")
        .between(200, END_MS, 1, "BRPOP q 0")
        .at(400, 0, "RENAME r q")
        .shows(&[r#"BRPOP q 0 -> ["q", "a"]"#]);
}

#[test]
fn a_reader_in_a_group_learns_that_its_stream_is_deleted() {
    // Only the look once a second finds this.
    case(&[])
        .at(0, 0, "XGROUP CREATE x g 0 MKSTREAM")
        .between(200, 2_500, 1, "XREADGROUP GROUP g c BLOCK 0 STREAMS x >")
        .at(400, 0, "DEL x")
        .shows(&["STREAMS x > -> -"]);
}
