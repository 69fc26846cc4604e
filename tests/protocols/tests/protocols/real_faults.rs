//! What can happen to a real node happens in a simulation.

use crate::node::{A, B, C, Input, Message, NODES, Node, boot, broadcast, cluster, failure, ms};
use labrpc::{Context, CrashPoint, Deviation, Simulation, World};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Checks that both random runs and the search find a mistake.
#[track_caller]
fn is_found(test: impl Fn() -> Simulation<'static, Node>, cause: &str) {
    failure(test(), &[cause]);
    failure(test().search(1, 10_000), &[cause]);
}

fn heartbeats<'a>() -> Simulation<'a, Node> {
    cluster(|_, cx, input| {
        if let Input::Tick = input {
            broadcast(cx, 0);
        }
    })
}

#[test]
fn only_the_tests_own_bytes_may_be_garbled() {
    let test = heartbeats().poke_at(ms(70), A, |_, cx| cx.send(B, Message::Broken { value: None }));
    failure(test, &["n1 can't decode Broken { value: None } from n0: unexpected end"]);
    let hostile = Simulation::new(|world| {
        world.add(|cx| boot(cx, |_, _, _| {}));
        world.inject(A, A, b"hostile");
    });
    hostile.sometimes("they arrive", |world| world.totals().garbled > 0).seeds(0..50).check();
}

#[test]
fn clocks_begin_again() {
    let test = || {
        cluster(|_, cx, _| {
            let stamp = cx.now.as_nanos().to_be_bytes();
            assert!(cx.disk.state() <= &stamp[..]);
            cx.disk.save_state(&stamp);
        })
    };
    is_found(test, "begins at zero after a restart");
    // A case without the word `real` keeps its clocks.
    test().replay_exactly("seed 0, crash n0#3 20ms").check();
}

#[test]
fn clocks_differ() {
    let test = || heartbeats().max_drift(0).always("they agree", |it| it.clock(A) == it.clock(B));
    is_found(test, "At first, the clocks show");
}

#[test]
fn clocks_drift_within_their_bound() {
    let within = |percent: u32| {
        let mut origin = None;
        let test = heartbeats().faulty_nodes([]).max_drift(20_000);
        test.always("it keeps time", move |world| {
            let shown = world.clock(A).since(*origin.get_or_insert(world.clock(A)));
            let passed = world.now().since(labrpc::SimTime::ZERO);
            shown.abs_diff(passed) <= passed * percent / 100 + ms(1)
        })
    };
    is_found(|| within(1), "the clock of n0 drifts: it runs 2%");
    within(2).seeds(0..200).check();
}

#[test]
fn links_fail_in_one_direction() {
    let is_symmetric = |it: &World<Node>| it.links().is_cut(A, B) == it.links().is_cut(B, A);
    is_found(|| heartbeats().always("it is symmetric", is_symmetric), "but still");
}

#[test]
fn cuts_count_as_faults_of_their_nodes_and_end() {
    let is_whole = |world: &World<Node>, from, to| !world.links().is_cut(from, to);
    let test = heartbeats().max_faulty(1).seeds(0..300);
    test.always("two nodes can talk", move |world| {
        let reaches = |from, to| world.node(from).is_some() && is_whole(world, from, to);
        [(A, B), (B, C), (A, C)].iter().any(|&(a, b)| reaches(a, b) && reaches(b, a))
    })
    .eventually("all can", move |world| NODES.iter().all(|it| is_whole(world, A, *it)))
    .check();
}

#[test]
fn connections_break() {
    let test = || cluster(|_, _, input| assert!(!matches!(input, Input::Lost)));
    is_found(test, "the connection between");
}

#[test]
fn a_message_can_come_before_an_overdue_timer() {
    fn step(deadline: &mut u64, cx: &mut Context<'_, Message>, input: Input) {
        if matches!(input, Input::Boot | Input::Tick) {
            *deadline = (cx.now + ms(60)).as_nanos();
            broadcast(cx, 0);
        }
        assert!(cx.now.as_nanos() < *deadline);
    }
    for service_time in [ms(0), ms(1)] {
        let setup = move |world: &mut World<Node>| {
            for id in NODES {
                world.add(|cx| boot(cx, step));
                world.set_service_time(id, service_time);
            }
        };
        is_found(|| Simulation::new(setup), "gets messages before its timer fires");
    }
}

#[test]
fn a_crash_can_interrupt_the_first_boot() {
    let test = || {
        cluster(|_, cx, _| {
            if cx.disk.state().is_empty() {
                cx.disk.save_state(b"initialised");
                cx.disk.append(1, b"members");
            }
            assert!(!cx.disk.log().is_empty());
        })
    };
    is_found(test, "crashes in its first boot, after 1 of 2 writes");
}

#[test]
fn a_crash_can_come_between_two_sends() {
    for (lucky, other) in [(B, C), (C, B)] {
        let test = || {
            let test = cluster(add_numbers);
            test.poke_at(ms(10), A, |_, cx| broadcast(cx, 1))
                .deviations([Deviation::Crash])
                .faulty_nodes([A])
                .finally("both decide", move |it| {
                    it.node(lucky).unwrap().value <= it.node(other).unwrap().value
                })
        };
        let cause = format!("n0 crashes before it has sent Number(1) to {other}");
        failure(test(), &[&cause]);
        failure(test().search(1, 1_000), &[&cause]);
    }
}

fn add_numbers(sum: &mut u64, _: &mut Context<'_, Message>, input: Input) {
    if let Input::Number(number) = input {
        *sum += number;
    }
}

#[test]
fn a_crash_can_split_the_messages_that_have_waited_for_a_sync() {
    let test = Simulation::new(|world| {
        for _ in NODES {
            world.add(|cx| {
                let mut node = boot(cx, add_numbers);
                node.steps_during_sync = true;
                node
            });
        }
    });
    let test = test.poke_at(ms(10), A, |_, cx| {
        cx.disk.save_state(b"decided");
        broadcast(cx, 1);
    });
    let test = test.deviations([Deviation::Crash]).faulty_nodes([A]).search(1, 1_000);
    let agree = |it: &World<Node>| it.node(B).unwrap().value == it.node(C).unwrap().value;
    failure(test.finally("they agree", agree), &["before it has sent"]);
}

#[test]
fn a_crash_takes_back_no_message_of_an_earlier_step() {
    cluster(add_numbers)
        .poke_at(ms(10), A, |_, cx| cx.send(B, Message::Number(1)))
        .poke_at(ms(10), A, |_, cx| broadcast(cx, 0))
        .deviations([Deviation::Crash])
        .faulty_nodes([A])
        .eventually("it arrives", |world| world.node(B).unwrap().value == 1)
        .search(1, 1_000)
        .check();
}

#[test]
fn the_planned_crash_of_a_setup_stays() {
    let test = Simulation::new(|world| {
        world.add(|cx| boot(cx, add_numbers));
        world.crash(A, CrashPoint::Unsent);
    });
    test.poke_at(ms(3_000), A, |_, cx| cx.disk.save_state(b""))
        .eventually("it has crashed", |world| world.node(A).is_none())
        .replay("seed 0, tear:1 n0#1 20ms")
        .run()
        .unwrap();
}

#[test]
fn a_link_stays_cut_until_its_last_cut_ends() {
    let is_cut = |it: &World<Node>| {
        it.links().is_cut(A, B) || !(1..500_000_000).contains(&it.now().as_nanos())
    };
    let case = "seed 0, cut-to:2 n0#0 20ms, cut-from:1 n1#0 500ms";
    heartbeats().always("it is cut", is_cut).replay_exactly(case).check();
}

#[test]
fn a_booting_node_reaches_those_that_are_added_later() {
    let test = cluster(|greetings, cx, input| match input {
        Input::Boot => broadcast(cx, 1),
        Input::Number(_) => *greetings += 1,
        _ => {}
    });
    let is_greeted = |world: &World<Node>| world.processes().all(|it| it.value == 2);
    test.deviations([Deviation::Delay]).eventually("all are greeted", is_greeted).check();
    let alone = Simulation::new(|world| {
        world.add(|cx| boot(cx, |_, cx, _| broadcast(cx, 1)));
    });
    failure(alone, &["n0 sent a message to n1, which doesn't exist"]);
}

#[test]
fn faults_last_through_a_long_run() {
    let halves = &[AtomicU64::new(0), AtomicU64::new(0)];
    let mut counted = 0;
    let test = heartbeats().during(ms(0)..ms(100_000)).durations([ms(20)]).seeds(0..30);
    test.always("crashes are counted", move |world| {
        let half = usize::from(world.now().as_nanos() > 50_000_000_000);
        halves[half].fetch_add(world.totals().crashes - counted, Relaxed);
        counted = world.totals().crashes;
        true
    })
    .check();
    let [early, late] = halves.each_ref().map(|it| it.load(Relaxed));
    assert!(4 * late > 3 * early, "{early} early crashes, and {late} late ones");
}

#[test]
fn a_search_samples_the_level_that_exceeds_its_budget() {
    let test = heartbeats().during(ms(0)..ms(300)).search(2, 2_000);
    failure(test.always("two are up", |world| world.processes().count() > 1), &["2 deviations"]);
}

/// Runs itself in another process, which hangs.
#[test]
fn an_endless_step_names_its_case() {
    if std::env::var_os("HANG").is_some() {
        let test = cluster(|_, cx, input| {
            if matches!(input, Input::Boot) && !cx.disk.state().is_empty() {
                let _ = std::io::stdin().read_line(&mut String::new());
                std::process::exit(0);
            }
            cx.disk.save_state(b"booted");
        });
        test.jobs(1).search(1, 1_000).check();
        panic!("no node has restarted");
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.arg("an_endless_step_names_its_case").env("HANG", "1");
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let line = BufReader::new(child.stderr.take().unwrap()).lines().next();
    child.wait().unwrap();
    let line = line.unwrap().unwrap();
    assert!(line.contains("in the run \"seed 0, real, "), "{line}");
}
