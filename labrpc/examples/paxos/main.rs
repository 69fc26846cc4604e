//! Tests Paxos. With `--bug`, an acceptor doesn't save the value that it accepts.
//!
//! ```console
//! cargo run -p labrpc --example paxos
//! cargo run -p labrpc --example paxos -- --bug
//! ```

#![allow(unreachable_pub, reason = "nothing depends on this program")]

pub(crate) mod protocol;

use labrpc::{Simulation, World};
use protocol::{Mistake, NODES, Paxos, Phase};

pub(crate) fn simulation(mistake: Option<Mistake>) -> Simulation<'static, Paxos> {
    Simulation::new(move |world| {
        for _ in 0..NODES {
            world.add(move |cx| Paxos::boot(cx, mistake));
        }
    })
    .always("one value is chosen", one_value())
    .eventually("every node learns it", all_learned)
    .sometimes("two proposers compete", duel)
}

fn main() {
    let mistake = std::env::args().any(|it| it == "--bug").then_some(Mistake::ForgetsValue);
    simulation(mistake).check();
    simulation(mistake).search(2, 200_000).check();
}

/// The property remembers the first value, because a node that crashes forgets what it has learned.
fn one_value() -> impl FnMut(&World<Paxos>) -> Result<(), String> + Clone {
    let mut chosen = None;
    move |world| {
        for value in world.processes().filter_map(Paxos::learned) {
            let first = *chosen.get_or_insert(value);
            if value != first {
                return Err(format!("{first} was learned, and then {value}"));
            }
        }
        Ok(())
    }
}

fn all_learned(world: &World<Paxos>) -> bool {
    world.processes().all(|node| node.learned().is_some())
}

fn duel(world: &World<Paxos>) -> bool {
    world.processes().filter(|node| matches!(node.phase, Phase::Accepting(_))).count() > 1
}
