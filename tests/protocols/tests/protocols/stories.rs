//! Which lines a story has.

use crate::node::{A, B, Input, Message, Node, boot, broadcast, cluster, failure, ms};
use labrpc::{Simulation, World};

/// Sends heartbeats, and has no notes of its own.
fn chatty() -> Simulation<'static, Node> {
    cluster(|_, cx, input| {
        if let Input::Tick = input {
            broadcast(cx, 0);
        }
    })
}

#[test]
fn an_early_note_stays_with_the_message_that_has_caused_it() {
    let test = cluster(|_, cx, input| match input {
        Input::Tick => broadcast(cx, 0),
        Input::Number(candidate @ 1..) => cx.note("votes", format_args!("for {candidate}")),
        _ => {}
    });
    let test = test.poke_at(ms(100), B, |_, cx| broadcast(cx, 7));
    let test = test.always("it is early", |world| world.now().as_nanos() < 1_900_000_000);
    let story = failure(test.search(0, 1), &["sends Number(7) to n0, n2", "votes for 7"]);
    assert!(story.lines().count() <= 60, "{story}");
}

#[test]
fn idle_ticks_are_left_out() {
    let test = cluster(|_, _, _| {}).poke_at(ms(900), A, |_, _| panic!());
    assert!(!failure(test, &["n0 is called"]).contains("wakes up"));
}

#[test]
fn a_failure_of_progress_shows_where_it_has_stopped() {
    let test = chatty().poke_at(ms(1_020), A, |_, cx| cx.disk.append(1, b"the last one"));
    let test = test.eventually("it ends", |_| false).search(0, 1);
    let story = failure(test, &["saves record 1 [n0#61]\n     Progress stops here", " 1050.0ms"]);
    assert!(!story.contains(" 50.0ms") && !story.contains(" 12000.0ms"), "{story}");
}

#[test]
fn the_story_of_a_final_check_ends_where_that_first_fails() {
    let value = |world: &World<Node>| world.node(A).unwrap().value;
    let test = chatty()
        .poke_at(ms(120), A, |node, _| node.value = 1)
        .poke_at(ms(720), A, |node, _| node.value = 2)
        .finally("it is late", |world| world.now().as_nanos() > 2_000_000_000)
        .finally("it is zero", move |it| if value(it) == 0 { Ok(()) } else { Err(value(it)) });
    let test = test.on_failure(|world, failure| {
        format!("it opens at {}", viewer::Page::of_failure(world, failure).failure.unwrap().at)
    });
    failure(test.search(0, 1), &["n0 is called; poke 2 [n0#44]\nTo replay", "it opens at 720.0"]);
}

#[test]
fn writes_are_told_in_their_order() {
    let test = chatty().poke_at(ms(10), A, |node, cx| {
        cx.disk.append(1, b"first");
        cx.disk.save_state(b"second");
        node.value = 1;
    });
    let test = test.always("it is zero", |world| world.processes().all(|it| it.value == 0));
    failure(test.search(0, 1), &["saves record 1, saves its state"]);
}

#[test]
fn the_faults_of_the_setup_are_named() {
    let test = Simulation::new(|world| {
        world.add(|cx| boot(cx, |_, _, _| {}));
        world.add(|cx| boot(cx, |_, _, _| {}));
        world.set_drift(A, 300);
        world.cut(A, B);
    });
    let setup = "In the setup: at n0, clock drifts by 300 ppm; at n0, the link to n1 is cut.";
    failure(test.always("they agree", |world| world.clock(A) == world.clock(B)), &[setup]);
}

#[test]
fn heartbeats_around_a_fault_are_left_out() {
    let test = chatty().always("it is early", |world| world.now().as_nanos() < 1_900_000_000);
    let test = test.replay_exactly("seed 0, pause n0#20 10ms, pause n1#50 10ms, pause n2#80 10ms");
    let story = failure(test, &["n1 pauses"]);
    assert!(story.matches("Number(0)").count() <= 3, "{story}");
}

#[test]
fn the_step_that_has_accepted_a_stuck_request_is_shown() {
    let test = cluster(|stuck, cx, input| match input {
        Input::Number(request @ 1..) => *stuck = request,
        Input::Tick if *stuck > 0 => cx.note("retries", format_args!("request {stuck}")),
        Input::Tick => broadcast(cx, 0),
        _ => {}
    });
    let test = test.poke_at(ms(320), B, |_, cx| cx.send(A, Message::Number(41)));
    let test = test.poke_at(ms(1_520), B, |_, cx| cx.disk.append(1, b"the last progress"));
    let test = test.eventually("it ends", |_| Err("request 41 is stuck")).search(0, 1);
    failure(test, &["n0 gets Number(41) from n1"]);
}
