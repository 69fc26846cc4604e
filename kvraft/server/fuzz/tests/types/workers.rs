//! Workers at several servers: turns under `WATCH`, shares of a queue, idle polls, and the clock.

use crate::{CaseBuilder, case};

fn ready() -> CaseBuilder {
    case(&[]).at(0, 0, "SADD s 1")
}

/// Returns how many lines of a log have a text.
fn count(log: &str, text: &str) -> usize {
    log.lines().filter(|line| line.contains(text)).count()
}

/// Adds a client at each server that repeats a write, from 300 ms on.
fn busy(mut case: CaseBuilder, write: &str) -> CaseBuilder {
    for server in [0, 0, 1, 2] {
        case = case.at(300, server, &format!("{write}|").repeat(150));
    }
    case
}

#[test]
fn a_transaction_that_keeps_failing_gets_its_turn() {
    for (write, read, own) in [
        ("INCR k", "GET k", "SET k 0"),
        ("INCR k", "GET k", "GET k"),
        ("RPUSH k a", "LLEN k", "DEL k"),
        ("RPUSH k a", "LLEN k", "LPOP k"),
        ("EVAL $append 1 k a", "STRLEN k", "SET k 0"),
    ] {
        for server in [0, 2] {
            let attempt = format!("WATCH k|{read}|MULTI;{own};EXEC|UNWATCH|");
            let log = busy(ready(), write).at(310, server, &attempt.repeat(6)).log();
            let done = count(&log, "EXEC -> [");
            assert!(done >= 2, "{done} of 6 with {own} at server {server}\n{log}");
        }
    }
}

#[test]
fn a_turn_ends_although_its_client_has_gone_and_holds_only_its_keys() {
    // The client makes its own transactions fail.
    let failure = "WATCH k|INCR k|MULTI;SET k 0;EXEC|";
    let case = ready().at(300, 2, &format!("{}WATCH k", failure.repeat(3)));
    let case = case.between(350, 360, 1, "INCR other|GET k").between(350, 360, 1, "APPEND k 0");
    case.between(350, 500, 0, "INCRBY k 5").shows(&[
        "INCR other -> 1",
        r#"GET k -> "3""#,
        "APPEND k 0 -> no answer",
        "!INCRBY k 5 -> no answer",
    ]);
}

#[test]
fn the_waiters_of_each_server_get_a_share() {
    for (push, pop) in [
        ("RPUSH q a", "BLPOP q 5#"),
        ("ZADD q 1 a", "BZPOPMIN q 5#"),
        ("XADD q * f a", "XREADGROUP GROUP g c COUNT 1 BLOCK 500# STREAMS q >"),
    ] {
        for servers in [&[0, 1, 2][..], &[0, 2], &[1, 2]] {
            let mut case = ready();
            if push.starts_with('X') {
                case = case.at(200, 0, "XGROUP CREATE q g 0 MKSTREAM");
            }
            let pop_at = |server: usize| pop.replace('#', &server.to_string());
            for &server in servers {
                case = case.between(300, 1_500, server, &format!("{}|", pop_at(server)).repeat(31));
            }
            for job in 0..30 {
                case = case.at(400 + 30 * job, 1, push);
            }
            let log = case.log();
            for &server in servers {
                let jobs = count(&log, &format!("{} -> [", pop_at(server)));
                assert!(jobs >= 8, "{jobs} of 30 at server {server} of {servers:?}\n{log}");
            }
        }
    }
}

#[test]
fn idle_polls_are_not_logged_and_still_find_the_next_element() {
    for (poll, found) in [
        ("RPOP q", r#"RPOP q -> "a""#),
        ("ZPOPMIN z", r#"ZPOPMIN z -> ["a""#),
        ("EVAL $fetch 3 q r c m", r#"c m -> "a""#),
        ("MULTI;ZCARD z;ZREMRANGEBYSCORE z 0 5;EXEC", "EXEC -> [1, 1]"),
        ("XREADGROUP GROUP g c STREAMS x >", "x > -> [["),
        ("XREADGROUP GROUP g c BLOCK 5 STREAMS x >", "x > -> [["),
        ("XAUTOCLAIM x g c 0 0", "SESSION"),
    ] {
        let idle = format!("{}SESSION|", format!("{poll}|").repeat(20));
        let case = case(&[]).at(0, 0, "XGROUP CREATE x g 0 MKSTREAM");
        let log = case.at(300, 1, &format!("{idle}RPUSH q a;ZADD z 1 a;XADD x * f a|{poll}")).log();
        let writes = (1..=3).any(|writes| log.contains(&format!(r#"SESSION -> "{writes}-"#)));
        assert!(writes && log.contains(found), "{poll}\n{log}");
    }
}
