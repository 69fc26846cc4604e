//! A program changes the groups of a store. The tests of the command line cover the same code.

#![expect(clippy::disallowed_types, reason = "a real socket stands for a frozen server")]

#[path = "../../examples/sharded.rs"]
#[expect(dead_code, reason = "the tests don't call `main`")]
mod example;

use crate::machine::{KillOnDrop, Machine, succeeds};
use kvraft_server::admin::{Change, Error, ErrorKind, JoinOptions, SLOTS, StoreAdmin, slot_of};
use std::fmt::Debug;
use std::net::TcpListener;
use std::thread;
use std::time::Duration;
use support::deadline;
use support::ports::free_ports;

const LONG: Duration = Duration::from_secs(120);
const SHORT: Duration = Duration::from_millis(300);

fn admin(machine: &Machine) -> StoreAdmin {
    StoreAdmin::new([machine.address(1)]).timeout(LONG)
}

fn start(machine: &Machine, number: u16, options: &[&str]) -> KillOnDrop {
    KillOnDrop(machine.start_alone(number, options))
}

fn join(admin: &StoreAdmin, server: String, options: JoinOptions) -> Change {
    let change = admin.join([server], options).unwrap();
    admin.wait(&change, LONG).unwrap();
    change
}

#[track_caller]
fn fails(result: Result<impl Debug, Error>, kind: &ErrorKind, part: &str) {
    let error = result.unwrap_err();
    let text = error.to_string();
    assert!(error.kind() == kind && text.contains(part) && !text.contains("--"), "{error:?}");
}

#[test]
fn the_example_runs_and_is_in_the_manual() {
    let folder = tempfile::tempdir().unwrap();
    example::run(folder.path(), free_ports(9)).unwrap();
    let page = include_str!("../../../../docs/embed/CLIENTS.md");
    assert!(page.contains(include_str!("../../examples/sharded.rs")));
}

#[test]
fn an_admin_moves_slots_and_outlives_the_group_that_it_was_given() {
    let machine = Machine::new();
    let [first, _second] = [1, 2].map(|number| start(&machine, number, &[]));
    let admin = admin(&machine);
    assert_eq!(admin.plan(), Ok(None));
    fails(admin.balance(), &ErrorKind::NoGroups, "no groups");
    let change = join(&admin, machine.address(2), JoinOptions::default().split());
    assert_eq!((change.joined_group(), change.previous), (Some(2), None));
    assert_eq!(machine.client(1).ask("SET bar 1"), "OK");

    let slot = slot_of(b"bar");
    let there = admin.move_slots([0..1, slot..slot + 1], 2).unwrap();
    let plan = admin.wait(&there, LONG).unwrap();
    assert_eq!(*plan.wishes.get(slot), plan.groups[1].id);
    assert!(machine.client(2).ask("INFO keyspace").contains("db0:keys=1,"));
    assert_eq!(admin.plan(), Ok(Some(plan)));
    admin.move_slots(Some(0..SLOTS), 1).unwrap();
    fails(admin.wait(&there, LONG), &ErrorKind::Undone, "undoes");

    fails(admin.move_slots(Some(0..SLOTS + 1), 1), &ErrorKind::Invalid, "0..16385");
    fails(admin.move_slots(Some(0..1), 7), &ErrorKind::Invalid, "no group 7");
    fails(admin.move_databases(&[64], 1), &ErrorKind::Invalid, "no database 64");
    fails(admin.move_databases(&[0], 1), &ErrorKind::Invalid, "`move_slots`");
    fails(admin.leave(&[1, 2]), &ErrorKind::Invalid, "no group would stay");

    admin.wait(&admin.leave(&[1]).unwrap(), LONG).unwrap();
    drop(first);
    assert_eq!(admin.plan().unwrap().unwrap().groups.len(), 1);
    assert_eq!(machine.client(2).ask("GET bar"), "1");
}

/// A server that has just started knows only the plan in its snapshot, or none.
#[test]
fn an_admin_finds_the_latest_plan_after_a_restart() {
    let (first, second) = (Machine::new(), Machine::new());
    let start_all = || {
        let start_one = |id| [&first, &second].map(|it| KillOnDrop(it.start(id, &[])));
        [1, 2, 3].map(start_one)
    };
    let servers = start_all();
    let options = JoinOptions::default().split();
    let plan = join(&admin(&first), second.peers(), options).plan;
    drop(servers);
    let servers = start_all();
    assert_eq!(admin(&first).plan(), Ok(Some(plan.clone())));
    drop(servers);
    let _servers = start_all();
    assert_eq!(join(&admin(&first), second.peers(), options).plan, plan);
}

#[test]
fn a_join_protects_clients_as_the_command_does() {
    let machine = Machine::new();
    let _servers = [1, 2].map(|number| start(&machine, number, &[]));
    let (admin, options) = (admin(&machine), JoinOptions::default());
    fails(admin.join([machine.address(2)], options), &ErrorKind::NeedsLayout, "`whole`");
    deadline::until(|| machine.client(1).ask("RPUSH list a") == "1");
    fails(admin.join([machine.address(2)], options.force()), &ErrorKind::NeedsLayout, "RPUSH");
    assert_eq!(admin.plan(), Ok(None));
    join(&admin, machine.address(2), options.whole());
    fails(admin.join([machine.address(2)], options.split()), &ErrorKind::Invalid, "`split`");
    admin.wait(&admin.move_databases(&[0], 2).unwrap(), LONG).unwrap();
    assert!(machine.client(2).ask("INFO keyspace").contains("db0:keys=1,"));
}

#[test]
fn a_wait_ends_at_its_timeout_and_reports_lost_keys() {
    let machine = Machine::new();
    let [_first, second] = [1, 2].map(|number| start(&machine, number, &[]));
    let admin = admin(&machine);
    join(&admin, machine.address(2), JoinOptions::default().split());
    drop(second);
    let change = admin.move_slots(Some(0..SLOTS), 1).unwrap();
    fails(admin.wait(&change, SHORT), &ErrorKind::StillMoving, "");
    succeeds(&format!("leave 2 --lost --store {}", machine.address(1)), "");
    assert_eq!(admin.wait(&change, LONG).unwrap_err().kind(), &ErrorKind::GroupLost);
}

#[test]
fn a_call_ends_at_its_timeout_if_the_servers_are_down_or_frozen() {
    let machine = Machine::new();
    let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
    for server in [machine.address(1), frozen.local_addr().unwrap().to_string()] {
        let admin = StoreAdmin::new([&server]).timeout(SHORT);
        fails(deadline::run(move || admin.plan()), &ErrorKind::Unavailable, &server);
    }
    fails(StoreAdmin::new(["no port"]).plan(), &ErrorKind::Invalid, "no");
    fails(admin(&machine).speed(0).balance(), &ErrorKind::Invalid, "`speed`");
}

#[test]
fn a_server_that_is_no_store_is_invalid_at_once() {
    #[derive(Default, serde::Serialize, serde::Deserialize)]
    struct Nothing;
    impl replicated::Machine for Nothing {
        type Op = ();
        type Reply = ();
        fn apply(&mut self, (): &(), _: replicated::At) {}
    }
    let machine = Machine::new();
    let _store = start(&machine, 1, &[]);
    let other = [machine.address(2)];
    let _other =
        replicated::Replica::builder(1, &other).data(machine.path("other")).start(Nothing).unwrap();
    fails(
        admin(&machine).join(&other, JoinOptions::default().split()),
        &ErrorKind::Invalid,
        "no keys",
    );
    fails(StoreAdmin::new(&other).plan(), &ErrorKind::Invalid, "no keys");
}

#[test]
fn an_admin_needs_the_password_and_the_authority() {
    let machine = Machine::new();
    let [own, other, file] = ["own", "other", "password"].map(|name| machine.path(name));
    for folder in [&own, &other] {
        replicated::create_certificates(folder, 1).unwrap();
    }
    std::fs::write(&file, "secret").unwrap();
    let options = ["--certificates", &own, "--password-file", &file];
    let _servers = [1, 2].map(|number| start(&machine, number, &options));
    let with_tls = || admin(&machine).certificates(&own);
    let right = with_tls().password("secret\n");
    join(&right, machine.address(2), JoinOptions::default().split());
    assert!(!format!("{right:?}").contains("secret"));

    fails(admin(&machine).plan(), &ErrorKind::Denied, "it uses TLS");
    fails(admin(&machine).certificates(&other).plan(), &ErrorKind::Denied, "another");
    fails(with_tls().plan(), &ErrorKind::Denied, "needs a password");
    fails(with_tls().password("wrong").plan(), &ErrorKind::Denied, "WRONGPASS");
}

#[test]
fn a_join_waits_for_a_server_that_is_down() {
    let (old, new) = (Machine::new(), Machine::new());
    let (_first, mut servers) = (start(&old, 1, &[]), new.start_three(&[]));
    drop(servers.pop());
    let options = JoinOptions::default().split();
    let hasty = admin(&old).timeout(Duration::from_secs(6));
    fails(hasty.join([new.peers()], options), &ErrorKind::Unavailable, "no answer within");
    servers.push(KillOnDrop(new.start(3, &[])));
    join(&admin(&old), new.peers(), options);
}

#[test]
fn changes_from_several_threads_all_take_effect() {
    let machine = Machine::new();
    let _servers = [1, 2, 3].map(|number| start(&machine, number, &[]));
    for number in 1..=3 {
        deadline::until(|| machine.client(number).ask("DEL nothing") == "0");
    }
    let admin = &admin(&machine);
    thread::scope(|scope| {
        for server in [machine.address(2), machine.address(3)] {
            scope.spawn(|| join(admin, server, JoinOptions::default().split()));
        }
    });
    assert_eq!(admin.plan().unwrap().unwrap().groups.len(), 3);
    admin.move_slots(Some(0..SLOTS), 1).unwrap();
    thread::scope(|scope| {
        for slot in 0..6 {
            let make = move || admin.move_slots(Some(slot..slot + 1), 3).unwrap();
            scope.spawn(move || admin.wait(&make(), LONG).unwrap());
        }
    });
    let plan = admin.plan().unwrap().unwrap();
    for slot in 0..6 {
        assert_eq!(plan.group(*plan.wishes.get(slot)).unwrap().number, 3, "slot {slot}");
    }
    // The two joins have raced for the numbers 2 and 3, so each server tells its group.
    for number in 1..=3 {
        let info = machine.client(number).ask("INFO");
        let has = |line: &str| info.lines().any(|it| it == line);
        let mut shares = [(1, SLOTS - 6), (2, 0), (3, 6)].into_iter();
        let (_, slots) = shares.find(|(group, _)| has(&format!("group:{group}"))).unwrap();
        assert!(has(&format!("served_slots:{slots}")), "{info}");
    }
}

#[test]
fn a_wait_reports_a_group_whose_authority_is_unknown() {
    let machine = Machine::new();
    let folders = ["first", "second"].map(|name| machine.path(name));
    let authority = |folder: &str| format!("{folder}/authority.crt");
    let authorities = folders.each_ref().map(|folder| {
        replicated::create_certificates(folder, 1).unwrap();
        std::fs::read(authority(folder)).unwrap()
    });
    for folder in &folders {
        std::fs::write(authority(folder), authorities.concat()).unwrap();
    }
    let _first = start(&machine, 1, &["--certificates", &folders[0]]);
    let _second = start(&machine, 2, &["--certificates", &folders[1]]);
    let with_both = admin(&machine).certificates(&folders[0]);
    let change = join(&with_both, machine.address(2), JoinOptions::default().split());

    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("authority.crt"), &authorities[0]).unwrap();
    let with_first = admin(&machine).certificates(folder.path());
    fails(with_first.wait(&change, LONG), &ErrorKind::Denied, &machine.address(2));
}

#[test]
fn a_program_can_poll_with_short_waits() {
    let machine = Machine::new();
    let _servers = [1, 2].map(|number| start(&machine, number, &[]));
    let admin = admin(&machine);
    let change = admin.join([machine.address(2)], JoinOptions::default().split()).unwrap();
    deadline::until(|| admin.wait(&change, Duration::ZERO).is_ok());
}
