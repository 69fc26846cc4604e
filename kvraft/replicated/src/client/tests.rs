//! The core of a clerk, with scripted servers.

mod large_stores;
mod network;
mod resuming;
mod routing;

use super::{Error, ErrorKind, Value};
use kvraft_host::resp::ErrorReply;
use network::{Server, Test, server};
use std::time::Duration;

/// The usual reply of a scripted server.
const DONE: Result<Value, Error> = Ok(Value::Integer(7));

fn error(reply: ErrorReply) -> String {
    format!("-{}", reply.text())
}

#[test]
fn a_call_that_silences_its_server_gets_its_reply() {
    for (count, seconds) in [(3, 2), (3, 25), (1, 25)] {
        let slow = |id| Server { work: Duration::from_secs(seconds), ..server(1, id, "") };
        let mut test = Test::new((1..=count).map(slow).collect::<Vec<_>>());
        assert_eq!(test.call("GET"), DONE);
    }
}

#[test]
fn a_reply_that_is_too_long_to_remember_comes_from_the_first_server() {
    let leader = Server { work: Duration::from_secs(3), ..server(1, 1, "") };
    let follower = Server { reply: error(ErrorReply::CallForgotten), ..server(1, 2, "") };
    assert_eq!(Test::new([leader, follower]).call("EVAL"), DONE);
}

#[test]
fn a_write_that_fails_halfway_may_be_done_and_is_not_repeated() {
    for (command, error) in [
        ("EVAL", "-SCRIPTERROR ERR with groups, this script fails"),
        ("EVAL", "-SCRIPTERROR NOSCRIPT says this script"),
        ("EVAL", "-SCRIPTERROR UNKNOWN outcome of the payment"),
        ("EVAL", "-SCRIPTERROR REROUTE 0-9 1 ga"),
        ("GETEX", "-ERR too large. The key has its new TTL"),
    ] {
        let mut test = Test::new([Server { reply: error.into(), ..server(1, 1, "") }]);
        assert!(test.call(command).unwrap_err().may_be_done(), "{error}");
        assert_eq!(test.network.servers[0].calls.len(), 1);
    }
}

#[test]
fn an_outdated_server_gets_no_call() {
    let mut old = server(1, 1, "");
    old.info = old.info.replace("routes_version:0", "");
    let mut test = Test::new([old]);
    let error = test.call("INCR a").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::WrongServer);
    let text = error.to_string();
    assert!(text.contains("s:0") && text.contains("upgrade it to 0.8.0 first"), "{text}");
    assert!(test.server(0).calls.is_empty());
}

#[test]
fn an_open_stranger_does_not_outvote_servers_that_need_a_password() {
    let locked = Server { login: "-NOAUTH".into(), ..server(1, 1, "") };
    let result = Test::new([locked.clone(), locked, server(2, 1, "")]).call("GET");
    assert_eq!(result.unwrap_err().kind(), ErrorKind::Denied);
}

#[test]
fn a_wrong_address_does_not_end_the_wait_for_the_right_ones() {
    let web = Server { login: "HTTP/1.1 400".into(), ..Server::default() };
    let late = Server { busy_until: Duration::from_secs(3), ..server(1, 1, "") };
    assert!(Test::new([web, late, Server::default()]).call("GET").is_ok());
}

#[test]
fn a_restore_is_reported_although_one_server_is_down() {
    let mut test = Test::new([1, 2, 3].map(|id| server(1, id, "")));
    assert_eq!(test.call("GET"), DONE);
    test.network.servers = vec![server(2, 1, ""), server(2, 2, ""), Server::default()];
    test.run_for(3);
    assert_eq!(test.call("GET").unwrap_err().kind(), ErrorKind::WrongServer);
}

#[test]
fn a_new_write_takes_no_count_from_before_a_restart() {
    let mut test = Test::new([server(1, 1, "last_index:200000\napplied_index:0")]);
    let outcome = test.begin("INCR a");
    test.run_for(2);
    test.server(0).report("applied_index:200000");
    test.server(0).writes = 200_000;
    assert_eq!(test.wait(&outcome), DONE);
    test.server(0).writes = 199_000;
    test.run_for(2);
    assert_eq!(test.call("INCR b"), DONE);
    assert_eq!(
        test.calls_at(0),
        ["ONCEAT 1 0 0 200000-S 1 INCR a", "ONCEAT 1 0 0 200000-S 2 INCR b"]
    );
}

#[test]
fn an_endless_greeting_is_refused() {
    let login = format!("*999999999{}", "\r\n+".repeat(100_000));
    let result = Test::new([Server { login, ..Server::default() }]).call("GET");
    assert_eq!(result.unwrap_err().kind(), ErrorKind::WrongServer);
}

#[test]
fn a_command_without_a_session_goes_out_once_although_its_server_is_silent() {
    let refusing = |id| Server { reply: error(ErrorReply::AllKeys), ..server(1, id, "") };
    let mut test = Test::new([refusing(1), refusing(2)]);
    let outcome = test.begin("FLUSHDB");
    while test.server(0).calls.is_empty() {
        test.step();
    }
    test.server(0).work = Duration::from_secs(60);
    let failure = test.wait(&outcome).unwrap_err();
    assert!(failure.may_be_done() && !failure.can_resume());
    assert_eq!(test.calls_at(0), ["ONCEAT 1 0 0 0-S 1 FLUSHDB", "FLUSHDB"]);
    assert!(test.server(1).calls.is_empty());
}
