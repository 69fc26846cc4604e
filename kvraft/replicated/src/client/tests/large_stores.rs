//! Stores with more servers than a clerk stays connected to.

use super::DONE;
use super::network::{Server, Test, server};
use kvraft_engine::slots::{SLOTS, slot_of};

/// Returns a clerk that knows only the first of these groups. Group `n` has the servers from
/// `n * size` on, and the first of them leads.
fn store(groups: usize, size: usize, routes: &str, more_in_plan: &str) -> Test {
    let plan: Vec<_> = (0..groups * size).map(|it| format!("g{:x}=s:{it}", it / size)).collect();
    let plan = plan.join(",");
    let member = |place: usize| {
        let (group, id) = (place / size, place % size + 1);
        let members: Vec<_> =
            (0..size).map(|it| format!("{}=s:{}", it + 1, group * size + it)).collect();
        let more = format!(
            "group_id:g{group:x}\nmembers:{}\ngroup_servers:{plan}{more_in_plan}\nstore_id:9\n\
             plan_version:1\nroutes_version:1",
            members.join(",")
        );
        Server { routes: routes.into(), ..server(group as u64 + 1, id, &more) }
    };
    let servers: Vec<_> = (0..groups * size).map(member).collect();
    Test::with_settings(servers, |it| it.servers.truncate(1))
}

#[test]
fn each_group_gets_its_calls_directly_and_is_connected_only_meanwhile() {
    let keys: Vec<_> = (0..60).map(|it| format!("key{it}")).collect();
    let route =
        |(group, key): (usize, &String)| format!("{0}-{0} 1 g{group:x}\n", slot_of(key.as_bytes()));
    let mut test = store(60, 3, &keys.iter().enumerate().map(route).collect::<String>(), "");
    test.run_for(1);
    let idle_links = test.network.open_links;
    assert!(idle_links < 130, "{idle_links}");
    for (group, key) in keys.iter().enumerate() {
        assert_eq!(test.call(&format!("GET {key}")), DONE);
        assert_eq!(test.calls_at(3 * group), [format!("GET {key}")]);
    }
    test.run_for(35);
    assert_eq!(test.network.open_links, idle_links);
}

#[test]
fn a_plan_may_have_a_group_for_each_slot() {
    let padding = "h".repeat(60);
    let others: Vec<_> = (2..SLOTS).map(|it| format!(",g{it:x}=s:0{padding}:{it}")).collect();
    // The clerk meets the group `g1` last, and no spare connection leads there.
    let mut test = store(2, 1, "0-16383 1 g1\n", "");
    test.server(0).report(&format!("group_servers:g0=s:0{},g1=s:1", others.concat()));
    assert_eq!(test.call("GET a"), DONE);
    assert_eq!(test.calls_at(1), ["GET a"]);
}

#[test]
fn a_group_with_too_many_servers_gets_few_connections() {
    let strangers: Vec<_> = (0..5_000).map(|it| format!(",g0=s:x:{it}")).collect();
    let mut test = store(1, 1, "0-16383 1 g0\n", &strangers.concat());
    assert_eq!(test.call("GET a"), DONE);
    assert!(test.network.open_links <= 65, "{}", test.network.open_links);
}

#[test]
fn all_addresses_from_the_user_are_tried() {
    let mut servers = vec![Server::default(); 200];
    servers.push(server(1, 1, ""));
    assert_eq!(Test::new(servers).call("GET"), DONE);
}
