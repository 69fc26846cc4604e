//! Which slots and databases move, and which groups leave and join.

use crate::admin::Admin;
use crate::clients::Round;
use crate::faults::{Counts, Fault, draw_time};
use crate::queues::MOVING_DATABASE;
use kvraft_engine::slots::{Slot, slot_of};
use labrpc::Rng;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// A slot moves alone, or with its block of this many slots. Ranges with random ends would split the slots into ever more
/// ranges, each of which needs a move of its own.
const BLOCK: Slot = 1024;

/// The bytes per second that groups give away. At the lowest speed, all keys need some seconds.
const SPEEDS: [&str; 4] = ["1MB", "4MB", "32MB", "1GB"];

/// Runs one random command after the other, until `end` or until the round is over. Counts those that succeed.
pub(crate) fn run(admin: &Admin, round: &Round, end: Instant, mut rng: Rng, counts: &Counts) {
    let is_over = || Instant::now() >= end || round.is_over();
    let slots: Vec<_> = round.busy_keys().iter().map(|key| slot_of(key.as_bytes())).collect();
    while !is_over() {
        if let Some(words) = draw_command(admin, &slots, &mut rng) {
            // A command can be stopped at any point.
            let kill_at = Instant::now() + draw_time(&mut rng, &[50, 2000, 5000, 5000]);
            match admin.run(&words, || Instant::now() >= kill_at || is_over()) {
                Ok(true) => counts.add(Fault::Move),
                Ok(false) => {}
                Err(why) => round.fail(why),
            }
        }
        let next = Instant::now() + draw_time(&mut rng, &[100, 500, 2000]);
        while Instant::now() < next && !is_over() {
            sleep(Duration::from_millis(10));
        }
    }
}

/// Returns the words of a command, or `None` if no group of the store answers. Moves are about some of `slots`.
fn draw_command(admin: &Admin, slots: &[Slot], rng: &mut Rng) -> Option<Vec<String>> {
    let (outside, inside): (Vec<_>, Vec<_>) = admin.numbers().partition(|(_, number)| *number == 0);
    let (store, number) = (rng.pick(&inside)?.0, rng.pick(&inside)?.1.to_string());
    let newcomer = rng.pick(&outside).filter(|_| inside.len() == 1 || rng.chance(1, 2));
    let mut words = match (newcomer, rng.below(12)) {
        (Some(&(group, _)), _) => vec!["join".into(), admin.peers(group).into()],
        (None, 0) => vec!["leave".into(), number],
        (None, 1) => vec!["balance".into()],
        (None, 2..7) => {
            ["move", "--database", MOVING_DATABASE, "--to", &number].map(String::from).into()
        }
        (None, _) => vec!["move".into(), draw_slots(slots, rng), "--to".into(), number],
    };
    if words[0] != "leave" && rng.chance(1, 4) {
        words.push("--wait".into());
    }
    if rng.chance(1, 3) {
        words.extend(["--speed", rng.pick(&SPEEDS)?].map(String::from));
    }
    words.extend(["--store", admin.peers(store)].map(String::from));
    Some(words)
}

fn draw_slots(slots: &[Slot], rng: &mut Rng) -> String {
    let ranges = (0..rng.between(1..6)).map(|_| {
        let slot = *rng.pick(slots).expect("clients have keys");
        let first = slot - slot % BLOCK;
        if rng.chance(1, 3) { format!("{first}-{}", first + BLOCK - 1) } else { slot.to_string() }
    });
    ranges.collect::<Vec<_>>().join(",")
}
