//! Where the copies of a call go while slots move and groups fail.

use super::network::{Test, two_groups};
use super::{DONE, error};
use crate::client::ErrorKind;
use kvraft_host::resp::ErrorReply;
use std::time::Duration;

const AT_A: &str = "ONCEAT ga 5061 0 0-S 1 INCR bar";
const REROUTE: &str = "-REROUTE 0-8191 1 gb";

fn connected() -> Test {
    let mut test = Test::new(two_groups());
    test.run_for(1);
    test
}

/// Lets the servers report that `gb` has got all slots, after 50 writes.
fn move_to_b(test: &mut Test) {
    for server in &mut test.network.servers {
        server.info = server.info.replace("routes_version:1", "routes_version:2");
        server.routes = "0-16383 1 gb\n".into();
        server.writes = 50;
    }
}

/// Stops `ga`, so that `gb` refuses to forward to it.
fn stop_a(test: &mut Test) {
    test.server(0).login.clear();
    test.server(1).reply = error(ErrorReply::NotSent);
    test.run_for(3);
}

#[test]
fn calls_go_to_the_group_of_their_key_or_database() {
    let mut test = Test::new(two_groups());
    for command in ["INCR bar", "GET foo", "EVAL bar 1 foo"] {
        assert_eq!(test.call(command), DONE);
    }
    assert_eq!(test.calls_at(0), [AT_A]);
    assert_eq!(test.calls_at(1), ["GET foo", "ONCEAT gb 12182 1 0-S 2 EVAL bar 1 foo"]);

    let mut test = Test::new(two_groups());
    for server in &mut test.network.servers {
        server.report("database_0:whole");
    }
    assert_eq!(test.call("INCR foo"), DONE);
    assert_eq!(test.calls_at(0), ["ONCEAT ga 0 0 0-S 1 INCR foo"]);
}

#[test]
fn only_the_leader_in_use_is_asked_often() {
    let mut test = connected();
    while test.network.now < Duration::from_secs(20) {
        assert_eq!(test.call("GET bar"), DONE);
    }
    assert!(test.server(0).reports > 70 && test.server(1).reports <= 11);
}

#[test]
fn a_write_without_an_answer_keeps_its_pin_and_count_until_its_group_refuses() {
    let mut test = connected();
    test.server(0).reply = error(ErrorReply::UnknownInGroups);
    let outcome = test.begin("INCR bar");
    test.run_for(1);
    move_to_b(&mut test);
    test.run_for(20);
    test.server(0).reply = REROUTE.into();
    assert_eq!(test.wait(&outcome), DONE);
    assert_eq!(test.calls_at(0), [AT_A]);
    assert_eq!(test.calls_at(1), ["ONCEAT gb 5061 1 50-S 2 INCR bar"]);
}

#[test]
fn a_late_refusal_does_not_end_the_next_attempt() {
    let mut test = connected();
    // Both refusals are on their way before the first arrives. `gb` forwards the second copy.
    for (place, seconds) in [(0, 3), (1, 2)] {
        test.server(place).reply = REROUTE.into();
        test.server(place).work = Duration::from_secs(seconds);
    }
    let outcome = test.begin("INCR bar");
    test.run_for(2);
    for place in 0..2 {
        test.server(place).reply = ":7".into();
    }
    assert_eq!(test.wait(&outcome), DONE);
    let calls = [test.calls_at(0), test.calls_at(1)].concat();
    assert_eq!(calls.iter().filter(|it| *it == AT_A).count(), 2);
    assert!(calls.iter().all(|it| it == AT_A || it == "ONCEAT gb 5061 1 0-S 2 INCR bar"));
}

#[test]
fn a_write_that_never_left_follows_its_slot() {
    let mut test = connected();
    stop_a(&mut test);
    let outcome = test.begin("INCR bar");
    test.run_for(1);
    move_to_b(&mut test);
    test.run_for(1);
    test.server(1).reply = ":7".into();
    assert_eq!(test.wait(&outcome), DONE);
    assert_eq!(test.calls_at(1).last().unwrap(), "ONCEAT gb 5061 1 50-S 2 INCR bar");
}

#[test]
fn a_write_for_a_group_that_is_gone_loses_only_its_pin() {
    let mut test = connected();
    test.timeout = Duration::from_secs(90);
    test.server(0).reply = error(ErrorReply::UnknownInGroups);
    test.begin("INCR bar");
    test.run_for(1);
    stop_a(&mut test);
    move_to_b(&mut test);
    test.server(1).report("plan_version:2\ngroup_servers:gb=s:1");
    test.run_for(59);
    assert_eq!(test.calls_at(1), [AT_A], "the group may only be restarting");
    test.run_for(3);
    assert_eq!(test.calls_at(1), [AT_A, "ONCE 0-S 1 INCR bar"]);
}

#[test]
fn a_wrong_guess_of_the_slot_is_corrected() {
    let mut test = connected();
    test.server(0).reply = "-WRONGSLOT 12182".into();
    assert_eq!(test.call("NEW bar foo"), DONE);
    assert_eq!(test.calls_at(1), ["ONCEAT gb 12182 1 0-S 2 NEW bar foo"]);
}

#[test]
fn calls_for_a_dead_group_cause_little_work_and_all_recover() {
    let mut test = connected();
    stop_a(&mut test);
    let waiting: Vec<_> = (0..500).map(|_| test.begin("INCR bar")).collect();
    test.run_for(10);
    assert!(test.server(1).calls.len() < 2_500, "{} copies", test.server(1).calls.len());
    test.server(1).reply = ":7".into();
    let healthy = test.begin("GET foo");
    assert_eq!(test.wait(&healthy), DONE);
    test.server(0).login = "+OK".into();
    test.run_for(2);
    assert!(waiting.iter().all(|it| it.try_recv() == Ok(DONE)));
}

#[test]
fn a_burst_of_calls_for_a_dead_group_is_not_forwarded() {
    let mut test = connected();
    stop_a(&mut test);
    let _waiting: Vec<_> = (0..5_000).map(|_| test.begin("INCR bar")).collect();
    test.run_for(5);
    assert!(test.server(1).calls.len() < 1_500, "{} copies", test.server(1).calls.len());
}

#[test]
fn forwarded_writes_for_a_stuck_slot_starve_no_others() {
    let mut test = connected();
    test.server(0).login.clear();
    test.server(1).stuck_reply = error(ErrorReply::UnknownOutcome);
    let _stuck: Vec<_> = (0..60).map(|_| test.begin("SET bar stuck")).collect();
    test.run_for(3);
    test.server(1).stuck_reply = error(ErrorReply::NotSent);
    let _first = test.begin("SET bar stuck");
    let others: Vec<_> = (0..400).map(|_| test.begin("INCR bar")).collect();
    test.run_for(2);
    assert!(others.iter().all(|it| it.try_recv() == Ok(DONE)));
}

#[test]
fn one_group_does_not_fill_the_clerk() {
    let mut test = connected();
    let refusal = (0..99_000).find_map(|_| test.begin("GET bar").try_recv().ok());
    assert_eq!(refusal.unwrap().unwrap_err().kind(), ErrorKind::Busy);
    assert!(test.last_tag > 90_000);
    assert_eq!(test.call("GET foo"), DONE);
}

#[test]
fn a_clerk_behind_a_balancer_outlives_its_first_group() {
    let mut test = Test::with_settings(two_groups(), |it| it.servers = vec!["balancer:0".into()]);
    test.network.has_balancer = true;
    assert_eq!(test.call("INCR foo"), DONE);
    assert!(test.network.now < Duration::from_secs(1));
    test.server(0).login.clear();
    test.run_for(3);
    assert_eq!(test.call("INCR foo"), DONE);
}

#[test]
fn any_group_is_enough_for_the_id_of_its_store() {
    let mut test = Test::with_settings(two_groups(), |it| it.store = Some(9));
    test.server(0).login.clear();
    assert_eq!(test.call("GET foo"), DONE);
    let mut test = Test::with_settings(two_groups(), |it| it.store = Some(8));
    assert_eq!(test.call("GET foo").unwrap_err().kind(), ErrorKind::WrongServer);
}

#[test]
fn a_group_that_is_restored_at_its_address_is_a_stranger() {
    let mut test = connected();
    test.server(1).report("cluster_id:3");
    test.run_for(3);
    assert_eq!(test.call("GET foo"), DONE);
    assert_eq!(test.calls_at(0), ["GET foo"]);
}

#[test]
fn scripts_and_cursors_outlast_the_move_of_their_database() {
    let mut test = Test::new(two_groups());
    for server in &mut test.network.servers {
        server.report("database_0:whole");
    }
    test.server(0).reply = "$2\r\nab".into();
    test.call("SCRIPT LOAD text").unwrap();
    move_to_b(&mut test);
    test.run_for(1);
    for command in ["EVALSHA_RO AB 0", "SCAN 5", "SCRIPT FLUSH", "EVALSHA_RO ab 0"] {
        test.call(command).unwrap();
    }
    assert_eq!(test.calls_at(0), ["SCRIPT LOAD text", "SCAN 5"]);
    assert_eq!(test.calls_at(1), ["EVAL_RO text 0", "SCRIPT FLUSH", "EVALSHA_RO ab 0"]);
}

#[test]
fn a_write_in_doubt_does_not_wait_behind_calls_for_a_stuck_slot() {
    let mut test = connected();
    test.server(0).reply = error(ErrorReply::NotSent);
    for _ in 0..2_000 {
        test.begin("INCR {bar}stuck");
    }
    test.run_for(3);
    test.server(0).reply = error(ErrorReply::UnknownInGroups);
    test.begin("INCR bar");
    let copies = |test: &Test| test.calls_at(0).iter().filter(|it| it.ends_with(" bar")).count();
    while copies(&test) == 0 {
        test.step();
    }
    test.server(0).reply = error(ErrorReply::NotSent);
    test.run_for(2);
    assert!(copies(&test) > 1);
}

#[test]
fn a_balancer_leads_away_from_a_server_without_a_leader() {
    let mut test = Test::with_settings(two_groups(), |it| it.servers = vec!["balancer:0".into()]);
    test.network.has_balancer = true;
    test.server(0).report("leader_id:0");
    assert_eq!(test.call("INCR foo"), DONE);
}
