//! The reads that answer `GET /health`, in the simulator.

use crate::frontend::{add, lose_disk};
use kvraft::rsm::Reads;
use kvraft_engine::Config;
use kvraft_host::dispatch::Direct;
use kvraft_host::health::{Health, LIMIT, Questions, SERVES};
use kvraft_server::Server;
use labrpc::{Network, NodeId, World};
use std::sync::mpsc;
use std::time::Duration;

const SERVERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

fn start() -> World<Server> {
    let mut world = World::new(1, Network::reliable());
    for _ in SERVERS {
        add(&mut world, &SERVERS, Config { reads: Reads::Index, ..Config::default() });
    }
    world
}

/// Asks the first server this often, and lets time pass. Returns the answers, and how many reads began.
fn ask(world: &mut World<Server>, count: usize, time: Duration) -> (Vec<Health>, usize) {
    let (sender, inbox) = mpsc::channel();
    let mut questions = Questions::new(inbox);
    let ask = |_| {
        let (question, answer) = oneshot::channel();
        sender.send(question).unwrap();
        answer
    };
    let answers: Vec<_> = (0..count).map(ask).collect();
    let mut reads = 0;
    for _ in 0..time.as_millis() / 10 {
        world.poke(SERVERS[0], |server, cx| {
            while let Some((session, result)) = server.next_finished() {
                // It may be the read of earlier questions.
                questions.on_result(session, result.is_ok(), server, &Direct);
                server.close(session);
            }
            if let Some(read) = questions.next_read(server, cx.now, || false) {
                let session = server.open();
                server.start(cx, session, read);
                questions.on_read(session, cx.now);
                reads += 1;
            }
        });
        world.run_for(Duration::from_millis(10));
    }
    (answers.into_iter().filter_map(|answer| answer.try_recv().ok()).collect(), reads)
}

#[test]
fn questions_at_the_same_time_share_a_read() {
    let mut world = start();
    let second = Duration::from_secs(1);
    // The first read waits for an election, as a client does.
    assert_eq!(ask(&mut world, 50, 2 * second), (vec![Ok(SERVES); 50], 1));
    assert_eq!(ask(&mut world, 1, second), (vec![Ok(SERVES)], 1));
}

#[test]
fn a_server_says_why_it_cannot_serve() {
    let mut world = start();
    world.run_for(Duration::from_secs(2));
    world.isolate(SERVERS[0]);
    assert_eq!(ask(&mut world, 3, LIMIT / 2), (vec![], 1), "a majority may still answer");
    let (answers, reads) = ask(&mut world, 3, LIMIT + Duration::from_millis(500));
    let why = answers[0].unwrap_err();
    assert!(why.contains("no leader") || why.contains("no majority"), "{why}");
    assert_eq!((answers, reads), (vec![Err(why); 3], 1));
    world.rejoin(SERVERS[0]);
    assert_eq!(ask(&mut world, 1, LIMIT).0, [Ok(SERVES)]);

    lose_disk(&mut world, SERVERS[0]);
    let (answers, reads) = ask(&mut world, 1, Duration::from_millis(10));
    assert!(answers[0].unwrap_err().contains("rejoins") && reads == 0);
}
