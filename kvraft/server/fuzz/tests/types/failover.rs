//! Which server a Sentinel names. A simulated server counts as full with four clients.

use crate::{CaseBuilder, case};
use labrpc::Rng;

const WHERE: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";

/// Returns the servers whose addresses are in the replies.
fn named(log: &str) -> Vec<usize> {
    (0..5).filter(|it| log.contains(&format!("{WHERE} -> [\"n{it}.invalid"))).collect()
}

fn fill(mut case: CaseBuilder, server: usize, until_ms: u64) -> CaseBuilder {
    for _ in 0..4 {
        case = case.between(0, until_ms, server, "BLPOP q 0");
    }
    case
}

#[test]
fn after_a_random_fault_each_server_names_one_that_can_serve() {
    for seed in 0..30 {
        let mut rng = Rng::new(seed);
        let mut servers = [0, 1, 2];
        rng.shuffle(&mut servers);
        let [failed, full, able] = servers;
        let kind = *rng.pick(&["isolate", "crash", "pause"]).unwrap();
        let asked = servers[rng.between(u64::from(kind != "isolate")..3) as usize];
        let fault = format!("{}ms {kind} n{failed}", rng.between(500..3_000));
        let mut case = case(&[&fault]).with("seed", seed.into());
        for server in servers {
            case = case.between(0, 200, server, "SUBSCRIBE +switch-master");
        }
        for _ in 0..4 {
            case = case.between(6_000, 12_000, full, "BLPOP q 0");
        }
        let log = case.at(rng.between(7_000..11_000), asked, WHERE).log();
        // A server that is cut off can't know which of the others is full.
        let is_right = named(&log) == [able] || (asked == failed && named(&log) == [full]);
        assert!(is_right, "seed {seed}: {fault}, and n{full} is full\n{log}");
    }
}

#[test]
fn a_question_waits_for_the_election() {
    let log = case(&["300ms crash n0", "300ms isolate n2", "1500ms rejoin n2"])
        .at(1_400, 1, &format!("{WHERE};PING"))
        .log();
    assert!(matches!(named(&log)[..], [1 | 2]) && log.contains("PONG"), "{log}");
}

#[test]
fn a_leader_is_named_again_when_it_has_room() {
    let full_leader = || fill(case(&[]), 0, 2_000).between(0, 200, 1, "SUBSCRIBE +sdown");
    assert_eq!(named(&full_leader().at(3_000, 2, WHERE).log()), [1]);
    assert_eq!(named(&full_leader().at(13_000, 2, WHERE).log()), [0]);
    let log = full_leader().at(3_000, 2, WHERE).between(3_000, 14_000, 2, "SUBSCRIBE +sdown").log();
    assert!(!log.contains("master mymaster n1"), "the clients of the stand-in must stay\n{log}");
}

#[test]
fn a_server_that_is_cut_off_tells_its_listeners_to_leave() {
    case(&["1000ms isolate n0"])
        .at(0, 0, WHERE)
        .at(2_500, 0, "SUBSCRIBE +sdown")
        .shows(&["master mymaster n0.invalid 1"]);
}

#[test]
fn a_minority_names_each_of_the_other_servers_in_turn() {
    let mut case = case(&["100ms partition n0 n1 | n2 n3 n4"]).with("servers", 5.into());
    for second in 2..15 {
        case = case.at(1_000 * second, 0, WHERE);
    }
    assert_eq!(named(&case.log()), [1, 2, 3, 4]);
}

#[test]
fn an_unknown_name_leads_to_no_keys() {
    let others =
        ["MASTER", "SENTINELS", "REPLICAS", "CKQUORUM"].map(|it| format!("SENTINEL {it} a"));
    let log = case(&[])
        .at(0, 0, "SENTINEL GET-MASTER-ADDR-BY-NAME a")
        .at(1_000, 1, &others.join(";"))
        .log();
    assert!(log.contains("BY-NAME a -> nil"), "{log}");
    for command in others {
        assert!(log.contains(&format!("{command} -> -ERR No such master")), "{log}");
    }
}
