//! Calls that time out, or that the program cancels or drops.

use super::network::{Server, Test, server};
use super::{DONE, error};
use crate::client::ErrorKind;
use kvraft_host::resp::ErrorReply;
use std::time::Duration;

fn without_majority() -> Test {
    Test::new([Server { reply: error(ErrorReply::UnknownOutcome), ..server(1, 1, "") }])
}

#[test]
fn a_resumed_write_is_the_same_write() {
    let mut test = without_majority();
    let failure = test.call("INCR a").unwrap_err();
    assert!(failure.may_be_done() && failure.can_resume());
    test.server(0).reply = "-OOM full".into();
    assert!(test.resume(1).unwrap_err().can_resume());

    test.server(0).reply = ":7".into();
    test.server(0).writes = 50;
    test.run_for(1);
    assert_eq!(test.call("INCR b"), DONE);
    assert_eq!(test.resume(1), DONE);
    let calls = &test.network.servers[0].calls;
    assert_eq!(calls.first(), calls.last());
    assert_eq!(test.calls_at(0)[1], "ONCEAT 1 0 0 50-S 1 INCR b", "it has a session of its own");
    assert_eq!(test.resume(1).unwrap_err().kind(), ErrorKind::Invalid);
}

#[test]
fn a_call_with_a_short_timeout_is_sent_again_when_it_is_resumed() {
    let mut test = without_majority();
    // Its failures make the pause between retries longer than the timeout.
    test.begin("INCR other");
    test.run_for(5);
    test.timeout = Duration::from_millis(200);
    assert!(test.call("INCR a").unwrap_err().can_resume());
    for _ in 0..10 {
        test.server(0).calls.clear();
        assert!(test.resume(2).unwrap_err().can_resume());
        assert!(test.server(0).calls.iter().any(|it| it.ends_with("INCR a")));
    }
}

#[test]
fn each_call_has_its_own_timeout() {
    let mut test = without_majority();
    let long = test.begin("GET a");
    test.timeout = Duration::from_secs(1);
    assert!(test.call("GET b").unwrap_err().message().starts_with("no answer within 1s"));
    assert!(test.network.now == test.timeout && long.try_recv().is_err());
}

#[test]
fn a_dropped_call_is_not_sent_again() {
    let mut test = without_majority();
    let cancelled = test.begin("INCR cancelled");
    for command in ["GET a", "INCR dropped", "SCRIPT LOAD x"] {
        test.begin(command);
    }
    test.run_for(1);
    test.caller.cancel(1);
    for tag in 1..=4 {
        test.caller.release(tag);
    }
    let failure = test.wait(&cancelled).unwrap_err();
    assert!(failure.kind() == ErrorKind::Cancelled && failure.may_be_done());
    test.server(0).calls.clear();
    test.server(0).reply = ":7".into();
    test.run_for(2);
    assert!(test.calls_at(0).is_empty() && test.caller.is_idle());
}

#[test]
fn a_write_that_is_cancelled_before_it_leaves_is_not_done() {
    let mut test = without_majority();
    let outcome = test.begin("INCR a");
    test.caller.cancel(1);
    assert!(!test.wait(&outcome).unwrap_err().may_be_done());
    test.run_for(1);
    assert!(test.server(0).calls.is_empty());
}

#[test]
fn a_write_in_doubt_outlasts_a_denied_login() {
    let mut test = without_majority();
    let outcome = test.begin("INCR a");
    for login in ["+OK", "", "-WRONGPASS"] {
        test.server(0).login = login.into();
        test.run_for(2);
    }
    assert_eq!(test.call("INCR b").unwrap_err().kind(), ErrorKind::Denied);
    *test.server(0) = server(1, 1, "");
    assert_eq!(test.wait(&outcome), DONE);
}
