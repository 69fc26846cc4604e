//! Keeps a warning from filling the log: a refused server tries again and again.

use labrpc::Instant;
use std::collections::VecDeque;
use std::time::Duration;

/// How long a warning isn't repeated.
const PAUSE: Duration = Duration::from_secs(60);

/// How many different warnings are remembered.
const MAX_WARNINGS: usize = 64;

/// The latest warnings, each with its time, the oldest first.
#[derive(Default)]
pub(in crate::node) struct RecentWarnings(VecDeque<(String, Instant)>);

impl RecentWarnings {
    /// Remembers a warning. Returns false if it was logged lately.
    pub(crate) fn insert(&mut self, text: &str, now: Instant) -> bool {
        self.0.retain(|(_, at)| now.since(*at) < PAUSE);
        if self.0.iter().any(|(known, _)| known == text) {
            return false;
        }
        if self.0.len() == MAX_WARNINGS {
            self.0.pop_front();
        }
        self.0.push_back((text.into(), now));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_that_alternate_are_logged_once_a_minute() {
        let mut recent = RecentWarnings::default();
        for (seconds, expected) in [(0, true), (1, false), (59, false), (60, true)] {
            let now = Instant::ZERO + Duration::from_secs(seconds);
            assert_eq!(["a", "b"].map(|text| recent.insert(text, now)), [expected; 2]);
        }
    }
}
