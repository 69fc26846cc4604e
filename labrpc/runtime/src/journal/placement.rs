//! Which segment has the newest copy of each record.

use std::ops::Range;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    pub segment: u64,
    pub records: Range<u64>,
}

/// The records of the log as runs, each in one segment. No record is in two runs.
#[derive(Default)]
pub(crate) struct Placement(Vec<Run>);

impl Placement {
    /// Forgets all records outside of `kept`.
    pub(crate) fn keep(&mut self, kept: &Range<u64>) {
        self.0.retain_mut(|Run { records, .. }| {
            *records = records.start.max(kept.start)..records.end.min(kept.end);
            !records.is_empty()
        });
    }

    /// Notes that the newest copies of `placed` are in `segment`.
    pub(crate) fn place(&mut self, placed: &Range<u64>, segment: u64) {
        if placed.is_empty() {
            return;
        }
        for at in 0..self.0.len() {
            let Run { segment, records } = &mut self.0[at];
            let (segment, after) = (*segment, records.start.max(placed.end)..records.end);
            records.end = records.end.min(placed.start);
            if !after.is_empty() {
                self.0.push(Run { segment, records: after });
            }
        }
        self.0.retain(|run| !run.records.is_empty());
        let mut runs = self.0.iter_mut();
        match runs.find(|run| run.segment == segment && run.records.end == placed.start) {
            Some(run) => run.records.end = placed.end,
            None => self.0.push(Run { segment, records: placed.clone() }),
        }
    }

    /// Returns a run in the oldest segment that is still needed.
    pub(crate) fn oldest(&self) -> Option<&Run> {
        self.0.iter().min_by_key(|run| run.segment)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_copy_counts() {
        let mut placement = Placement::default();
        placement.place(&(1..50), 1);
        placement.place(&(50..60), 1);
        placement.place(&(60..80), 2);
        placement.place(&(20..30), 3);
        let run = |segment, records| Run { segment, records };
        assert_eq!(placement.0, [run(1, 1..20), run(1, 30..60), run(2, 60..80), run(3, 20..30)]);
        placement.keep(&(25..70));
        assert_eq!(placement.0, [run(1, 30..60), run(2, 60..70), run(3, 25..30)]);
        assert_eq!(placement.oldest(), Some(&run(1, 30..60)));
        placement.place(&(1..100), 4);
        assert_eq!(placement.0, [run(4, 1..100)]);
    }
}
