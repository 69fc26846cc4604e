//! `replay` shows what a solution prints at its step. It must own the standard output for that, so
//! this program starts itself as the solution's program.

use designs::harmless::PRINTS_ENTRIES;
use designs::{lab4b, mistake};
use std::env;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    if env::args().any(|word| word == "replay") {
        mistake::set_default(&PRINTS_ENTRIES);
        return lab::main(&lab4b::parcels::catalogue());
    }
    if cfg!(unix) {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["replay", "static_shards_4b", "--seed", "0", "--graded"]);
        check(&String::from_utf8(support::deadline::long_output(&mut command).stdout).unwrap());
    }
    ExitCode::SUCCESS
}

fn check(trace: &str) {
    assert!(trace.contains("with seed 0: passed"), "{trace}");
    let mut printed = 0;
    for line in trace.lines().filter(|line| line.contains(" applies ")) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [number, _, node, "**", "printed:", printer, ..] = words[..] else { panic!("{line}") };
        let step = trace.lines().find(|it| it.split_whitespace().next() == Some(number)).unwrap();
        assert!(node == printer && step.contains(&format!(" {node} ")), "{step}\n{line}");
        printed += 1;
    }
    assert!(printed > 50, "{printed} lines are printed");
}
