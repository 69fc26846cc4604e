//! What producers and workers know about the jobs of one queue.

use std::collections::BTreeSet;
use std::fmt;

/// Jobs are numbered from 0.
#[derive(Default)]
pub(crate) struct Ledger {
    jobs: Vec<Job>,
    /// How often a worker has asked for a job, and got a broken connection or `UNKNOWN`.
    pub unknown_takes: usize,
    /// How many accepted jobs the last check didn't find. `None` if the queue must not lose any.
    lost: Option<usize>,
}

#[derive(Default)]
struct Job {
    is_accepted: bool,
    is_taken: bool,
    is_finished: bool,
}

/// Figures about all queues of a run.
#[derive(Default)]
pub(crate) struct JobFigures {
    pub messages: u64,
    pub large_values: u64,
    pub slow_scripts: u64,
    accepted: usize,
    finished: usize,
    unknown_pops: usize,
    lost: usize,
}

impl Ledger {
    /// Returns a job that a producer is about to push.
    pub(crate) fn new_job(&mut self) -> usize {
        self.jobs.push(Job::default());
        self.jobs.len() - 1
    }

    pub(crate) fn on_accepted(&mut self, job: usize) {
        self.jobs[job].is_accepted = true;
    }

    /// Notes that a worker has got a job, and returns its number.
    pub(crate) fn on_taken(&mut self, text: &str) -> Result<usize, String> {
        let job = self.find(text)?;
        if std::mem::replace(&mut self.jobs[job].is_taken, true) {
            return Err(format!("job {job} was taken twice"));
        }
        Ok(job)
    }

    pub(crate) fn on_finished(&mut self, job: usize) {
        self.jobs[job].is_finished = true;
    }

    fn find(&self, text: &str) -> Result<usize, String> {
        let job = text.parse().ok().filter(|job| *job < self.jobs.len());
        job.ok_or_else(|| format!("no producer has pushed the job {text:?}"))
    }

    /// Checks the jobs that the store has at the end. Each take without an outcome explains one job that has left
    /// the queue and reached no worker. That job must be among the `held` ones, unless the queue `may_lose` it.
    pub(crate) fn check(
        &mut self,
        waiting: &[&str],
        held: &[&str],
        may_lose: bool,
    ) -> Result<(), String> {
        let (mut stored, mut stranded) = (BTreeSet::new(), 0);
        for (at, text) in waiting.iter().chain(held).enumerate() {
            let (job, is_held) = (self.find(text)?, at >= waiting.len());
            let Job { is_taken, is_finished, .. } = self.jobs[job];
            if !stored.insert(job) {
                return Err(format!("job {job} is stored twice"));
            }
            if is_finished || is_taken && !is_held {
                return Err(format!("job {job} is back after a worker has removed it"));
            }
            stranded += usize::from(is_held && !is_taken);
        }
        let open = (0..).zip(&self.jobs).filter(|(_, it)| it.is_accepted && !it.is_taken);
        let lost: Vec<_> = open.map(|(job, _)| job).filter(|job| !stored.contains(job)).collect();
        if stranded + lost.len() > self.unknown_takes || !may_lose && !lost.is_empty() {
            return Err(format!(
                "the accepted jobs {lost:?} are lost, and {stranded} are held but have reached no worker, after {} takes without outcome",
                self.unknown_takes
            ));
        }
        self.lost = may_lose.then_some(lost.len());
        Ok(())
    }

    pub(crate) fn add_figures(&self, sum: &mut JobFigures) {
        sum.accepted += self.jobs.iter().filter(|it| it.is_accepted).count();
        sum.finished += self.jobs.iter().filter(|it| it.is_finished).count();
        if let Some(lost) = self.lost {
            sum.lost += lost;
            sum.unknown_pops += self.unknown_takes;
        }
    }
}

impl fmt::Display for JobFigures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { messages, accepted, finished, unknown_pops, lost, .. } = self;
        write!(
            f,
            "{accepted} jobs accepted, {finished} finished, {lost} lost in {unknown_pops} BRPOPs without outcome, {messages} messages"
        )?;
        if self.large_values + self.slow_scripts > 0 {
            write!(f, ", {} large values, {} slow scripts", self.large_values, self.slow_scripts)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Job 0 is finished, 1 is taken, 2 is accepted, and the push of 3 has no outcome.
    fn ledger(unknown_takes: usize) -> Ledger {
        let mut ledger = Ledger { unknown_takes, ..Ledger::default() };
        let [finished, _, accepted, _] = [(); 4].map(|()| ledger.new_job());
        ledger.on_taken("0").unwrap();
        ledger.on_taken("1").unwrap();
        ledger.on_finished(finished);
        ledger.on_accepted(accepted);
        ledger
    }

    #[test]
    fn doubled_and_invented_jobs_are_found() {
        ledger(0).check(&["2", "3"], &["1"], false).unwrap();
        ledger(0).on_taken("1").unwrap_err();
        ledger(0).on_taken("4").unwrap_err();
        ledger(9).check(&["2"], &["2"], true).unwrap_err();
        ledger(9).check(&["2", "1"], &[], true).unwrap_err();
        ledger(9).check(&["2"], &["0"], true).unwrap_err();
    }

    #[test]
    fn only_a_pop_without_outcome_may_lose_a_job() {
        ledger(1).check(&[], &[], true).unwrap();
        ledger(0).check(&[], &[], true).unwrap_err();
        ledger(1).check(&[], &[], false).unwrap_err();
        ledger(1).check(&[], &["2"], false).unwrap();
        ledger(0).check(&[], &["2"], false).unwrap_err();
    }
}
