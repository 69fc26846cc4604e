//! Warns if `lab run --graded` comes near the grader's limits on time or memory.

use harness::run::Report;
use scenarios::catalogue::{Case, is_adversary};
use scenarios::internal::{ADVERSARY_FACTOR, GRADER_CPU, GRADER_MEMORY};
use std::fs;

/// A run is near a limit if it needs this share of it. The grader's machine may be slower.
const NEAR: f64 = 0.4;

/// Returns a warning if one of a scenario's graded runs has taken much time.
pub(crate) fn of_time(case: &Case, runs: &[Report]) -> Option<String> {
    let is_adversary = is_adversary(case.name());
    let limit = (GRADER_CPU * if is_adversary { ADVERSARY_FACTOR } else { 1 }).as_secs_f64();
    // A report has the time of both runs of its seed, except that an adversary passes with one.
    let seconds = |run: &Report| {
        run.cpu.as_secs_f64() / if is_adversary && run.outcome.is_ok() { 1.0 } else { 2.0 }
    };
    let slowest = runs.iter().max_by(|a, b| seconds(a).total_cmp(&seconds(b)))?;
    (seconds(slowest) >= NEAR * limit).then(|| {
        format!(
            "warning: {} takes {:.1} s of CPU time with seed {}. By default, the grader ends a run \
             after {limit} s, and it fails.",
            case.name(),
            seconds(slowest),
            slowest.seed
        )
    })
}

/// Returns a warning if this process has needed much memory. Only Linux tells that.
pub(crate) fn of_memory(jobs: usize) -> Option<String> {
    of_memory_in(&fs::read_to_string("/proc/self/status").ok()?, jobs)
}

fn of_memory_in(status: &str, jobs: usize) -> Option<String> {
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"))?;
    let mebibytes = peak.trim().parse::<u64>().ok()? / 1024;
    let advice = if jobs > 1 { " `--jobs 1` measures single runs." } else { "" };
    (mebibytes as f64 >= NEAR * GRADER_MEMORY as f64).then(|| {
        format!(
            "warning: these runs need up to {mebibytes} MB of memory. By default, the grader gives a \
             run {GRADER_MEMORY} MB, and on Gradescope half of that.{advice}"
        )
    })
}

#[cfg(all(test, feature = "reference"))]
mod tests {
    use super::*;
    use scenarios::catalogue::Catalogue;
    use std::time::Duration;

    #[test]
    fn a_warning_names_the_slowest_seed_and_its_limit() {
        let catalogue = Catalogue::reference();
        let warning = |name, seconds: [u64; 2]| {
            let case = catalogue.find(name).unwrap();
            let run = |seed: u64| Report {
                cpu: Duration::from_secs(seconds[seed as usize]),
                ..Report::empty(case.scenario, seed)
            };
            of_time(case, &[run(0), run(1)]).unwrap_or_default()
        };
        assert_eq!(warning("basic_3a", [1, 3]) + &warning("adversary_3x", [9, 9]), "");
        assert!(warning("basic_3a", [1, 6]).contains("takes 3.0 s of CPU time with seed 1"));
        assert!(
            warning("adversary_3x", [12, 1])
                .contains("seed 0. By default, the grader ends a run after 25 s")
        );
    }

    #[test]
    fn much_memory_gets_a_warning() {
        assert_eq!(of_memory_in("VmHWM:\t   90000 kB\n", 2), None);
        let warning = of_memory_in("VmPeak:\t1 kB\nVmHWM:\t  614400 kB\n", 1).unwrap();
        assert!(warning.contains("up to 600 MB"), "{warning}");
    }
}
