//! The seeds for grading: public seeds, which students know, and hidden seeds.

use crate::grade::SeedName;
use std::collections::BTreeSet;

/// The seeds that each scenario is run on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Seeds {
    visible: u64,
    hidden: Vec<u64>,
}

impl Seeds {
    /// Combines the public seeds 0 to `visible` - 1 with hidden ones.
    ///
    /// # Errors
    /// If there are no seeds, or a hidden seed is public or occurs twice.
    pub(crate) fn new(visible: u64, hidden: Vec<u64>) -> Result<Self, String> {
        let mut known = BTreeSet::new();
        for seed in &hidden {
            if *seed < visible {
                return Err(format!(
                    "the hidden seed {seed} is public, like all from 0 to {}: choose a large random number",
                    visible - 1
                ));
            }
            if !known.insert(*seed) {
                return Err(format!("the hidden seed {seed} occurs twice: remove one"));
            }
        }
        if visible == 0 && hidden.is_empty() {
            return Err("there are no seeds: raise --visible or --hidden".to_string());
        }
        Ok(Self { visible, hidden })
    }

    /// Reads hidden seeds, one number per line. Ignores empty lines and comments after `#`.
    ///
    /// # Errors
    /// If a line isn't a number. The error doesn't quote the line, which is a secret.
    pub(crate) fn parse(text: &str) -> Result<Vec<u64>, String> {
        let mut seeds = Vec::new();
        for (number, line) in text.lines().enumerate() {
            let line = line.split('#').next().unwrap_or_default().trim();
            if !line.is_empty() {
                let seed = line.parse();
                seeds.push(seed.map_err(|error| format!("line {}: {error}", number + 1))?);
            }
        }
        Ok(seeds)
    }

    /// Returns the number of public seeds.
    pub(crate) fn visible(&self) -> u64 {
        self.visible
    }

    /// Returns the number of hidden seeds.
    pub(crate) fn hidden(&self) -> u64 {
        self.hidden.len() as u64
    }

    /// Returns the number of all seeds.
    pub(crate) fn count(&self) -> u64 {
        self.visible() + self.hidden()
    }

    /// Returns all seeds with their names in grades, public ones first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (SeedName, u64)> {
        let visible = (0..self.visible).map(|seed| (SeedName::Visible(seed), seed));
        let hidden = (1..).zip(&self.hidden).map(|(n, seed)| (SeedName::Hidden(n), *seed));
        visible.chain(hidden)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_seeds_are_parsed() {
        assert_eq!(Seeds::parse("# autumn\n17\n\n 4711 # comment\n"), Ok(vec![17, 4711]));
        let error = Seeds::parse("17\n0x11\n").unwrap_err();
        assert!(error.starts_with("line 2: ") && !error.contains("0x11"), "{error}");
        assert!(Seeds::parse("-1").is_err());
    }

    #[test]
    fn names_do_not_reveal_hidden_seeds() {
        let seeds = Seeds::new(2, vec![4711, 17]).unwrap();
        let names: Vec<String> = seeds.iter().map(|(name, _)| name.to_string()).collect();
        assert_eq!(names, ["seed 0", "seed 1", "hidden seed #1", "hidden seed #2"]);
        let numbers: Vec<u64> = seeds.iter().map(|(_, seed)| seed).collect();
        assert_eq!(numbers, [0, 1, 4711, 17]);
        for (visible, hidden) in [(0, vec![]), (5, vec![4]), (0, vec![7, 7])] {
            assert!(Seeds::new(visible, hidden).is_err());
        }
    }
}
