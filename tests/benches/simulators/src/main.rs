//! Measures how fast `labrpc` finds planted mistakes, also beside turmoil and stateright.

mod in_stateright;
mod in_turmoil;
mod mistakes;
#[path = "../../../../labrpc/examples/paxos/main.rs"]
#[expect(dead_code, reason = "the example's `main` isn't called")]
mod paxos;
mod peers;
#[path = "../../../../labrpc/tests/slow/primary_backup.rs"]
mod primary_backup;
#[path = "../../../../labrpc/tests/simulation/two_phase.rs"]
mod two_phase;

use cpu_time::ProcessTime;
use paxos::protocol::Mistake;
use std::process::ExitCode;
use std::time::Duration;

const PAXOS_MISTAKES: [Mistake; 4] = [
    Mistake::ForgetsValue,
    Mistake::ForgetsPromise,
    Mistake::AdoptsFirstValue,
    Mistake::CountsOldPromise,
];

fn main() -> ExitCode {
    match Vec::from_iter(std::env::args().skip(1)).as_slice() {
        [command] if command == "mistakes" => mistakes::print(),
        [command] if command == "peers" => peers::print(),
        _ => {
            eprintln!("usage: simulators <mistakes|peers>");
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}

/// Returns the result of `work`, and the CPU time of all threads.
fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let start = ProcessTime::now();
    (work(), start.elapsed())
}

fn millis(time: Duration) -> String {
    format!("{:.1}", time.as_secs_f64() * 1e3)
}

fn print_header(columns: &[&str]) {
    println!("\n| {} |\n|{}", columns.join(" | "), "---|".repeat(columns.len()));
}
