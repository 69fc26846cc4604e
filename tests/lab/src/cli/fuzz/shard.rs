//! Splits the seeds of a campaign between several machines.

use crate::cli::text::thousands;
use std::fmt;
use std::str::FromStr;

/// One part of the seeds: every `of`-th seed, starting with `number`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    pub number: u64,
    pub of: u64,
}

impl Shard {
    /// All seeds.
    pub(crate) const ALL: Self = Self { number: 0, of: 1 };

    /// Returns the part for this process in a job array of Slurm, Kubernetes or GitHub Actions, or [`ALL`](Self::ALL)
    /// outside of a job array. The environment must have the job's index and the number of jobs. Kubernetes sets only
    /// the index and GitHub sets neither: docs/learn/FUZZING.md shows how to set them.
    pub(crate) fn from_environment(get: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let number = |name: &str| -> Result<Option<u64>, String> {
            let Some(text) = get(name) else { return Ok(None) };
            let number = text.trim().parse();
            number.map(Some).map_err(|_| format!("{name}={text}: expected a number"))
        };
        let arrays = [
            ("SLURM_ARRAY_TASK_ID", "SLURM_ARRAY_TASK_COUNT"),
            ("JOB_COMPLETION_INDEX", "JOB_COMPLETIONS"),
            ("STRATEGY_JOB_INDEX", "STRATEGY_JOB_TOTAL"),
        ];
        for (index, total) in arrays {
            let Some(at) = number(index)? else { continue };
            let Some(of) = number(total)? else {
                return Err(format!(
                    "{index} is set, but {total} isn't; set both, or use --shard I/N"
                ));
            };
            // A Slurm array can have gaps, for example `--array=5,9`.
            let last = number("SLURM_ARRAY_TASK_MAX")?.unwrap_or(at);
            if last >= of {
                return Err(format!(
                    "{total} is {of}, but {index} goes up to {last}; number the tasks from 0 to N-1, or use \
                     --shard I/N"
                ));
            }
            return format!("{at}/{of}").parse();
        }
        Ok(Self::ALL)
    }

    /// The maximum number of parts.
    pub(crate) const MOST: u64 = 1_000_000;

    /// Returns the seed at an index among those seeds of this part that are at least `first`. Returns `None` if it
    /// exceeds `u64`.
    pub(crate) fn seed(self, first: u64, index: u64) -> Option<u64> {
        let offset = (self.number + self.of - first % self.of) % self.of;
        first.checked_add(offset)?.checked_add(index.checked_mul(self.of)?)
    }

    /// Returns how many seeds below `seed` are in this part.
    pub(crate) fn seeds_below(self, seed: u64) -> u64 {
        seed.saturating_sub(self.number).div_ceil(self.of)
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (number, of) = text.split_once('/')?;
            let shard = Self { number: number.trim().parse().ok()?, of: of.trim().parse().ok()? };
            (shard.number < shard.of && shard.of <= Self::MOST).then_some(shard)
        };
        parse().ok_or_else(|| {
            let most = thousands(Self::MOST);
            format!("expected I/N such as 0/4, with I from 0 to N-1 and N up to {most}")
        })
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(variables: &[(&str, &str)]) -> Result<Shard, String> {
        let get = |name: &str| {
            variables.iter().find(|(it, _)| *it == name).map(|(_, value)| (*value).to_string())
        };
        Shard::from_environment(get)
    }

    #[test]
    fn seeds_of_a_part_are_counted() {
        let second = Shard { number: 1, of: 3 };
        assert_eq!([0, 1, 2, 4, 5].map(|seed| second.seeds_below(seed)), [0, 0, 1, 1, 2]);
        assert_eq!([0, 1].map(|index| second.seed(2, index)), [Some(4), Some(7)]);
        assert_eq!(Shard::ALL.seeds_below(u64::MAX), u64::MAX);
        assert!("0/1000001".parse::<Shard>().is_err() && "3/3".parse::<Shard>().is_err());
    }

    #[test]
    fn the_environment_of_a_job_array_selects_a_part() {
        assert_eq!(of(&[]), Ok(Shard::ALL));
        let slurm = [
            ("SLURM_ARRAY_TASK_ID", "2"),
            ("SLURM_ARRAY_TASK_COUNT", "4"),
            ("SLURM_ARRAY_TASK_MAX", "3"),
        ];
        assert_eq!(of(&slurm), Ok(Shard { number: 2, of: 4 }));
        let kubernetes = [("JOB_COMPLETION_INDEX", "0"), ("JOB_COMPLETIONS", "10")];
        assert_eq!(of(&kubernetes), Ok(Shard { number: 0, of: 10 }));
        let github = [("STRATEGY_JOB_INDEX", "7"), ("STRATEGY_JOB_TOTAL", "8")];
        assert_eq!(of(&github), Ok(Shard { number: 7, of: 8 }));
    }

    #[test]
    fn a_slurm_array_must_be_a_whole_campaign() {
        // The variables that Slurm sets for --array=0,1,3, --array=1-4 and --array=2.
        for [id, count, max] in [["0", "3", "3"], ["1", "4", "4"], ["2", "1", "2"]] {
            let error = of(&[
                ("SLURM_ARRAY_TASK_ID", id),
                ("SLURM_ARRAY_TASK_COUNT", count),
                ("SLURM_ARRAY_TASK_MAX", max),
            ])
            .unwrap_err();
            assert!(error.contains(&format!("goes up to {max}")), "{error}");
        }
    }

    #[test]
    fn an_invalid_environment_is_refused() {
        for variables in [
            &[("JOB_COMPLETION_INDEX", "1")][..],
            &[("JOB_COMPLETION_INDEX", "x"), ("JOB_COMPLETIONS", "2")],
            &[("STRATEGY_JOB_INDEX", "8"), ("STRATEGY_JOB_TOTAL", "8")],
        ] {
            assert!(of(variables).is_err(), "{variables:?}");
        }
        for bad in ["", "1", "1/1", "2/1", "-1/2", "0/0", "a/b", "1/2/3"] {
            assert!(bad.parse::<Shard>().is_err(), "{bad}");
        }
    }

    #[test]
    fn every_seed_is_in_one_part() {
        for seed in 0..100 {
            let parts = (0..7).map(|number| Shard { number, of: 7 });
            assert_eq!(
                parts.filter(|part| part.seeds_below(seed + 1) > part.seeds_below(seed)).count(),
                1
            );
        }
    }
}
