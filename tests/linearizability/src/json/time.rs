//! The times in a file. An `f64` would change the order of close ones, and with it the verdict.

use serde::de::{Deserialize, Deserializer, Error};
use serde_json::value::RawValue;
use std::fmt;

/// The most decimals that a time can have.
const DECIMALS: usize = 38;

/// A number that isn't negative.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Time {
    whole: u64,
    /// The [`DECIMALS`] digits after the point.
    fraction: u128,
}

impl Time {
    /// Returns `None` if the time has a fraction.
    pub(super) fn as_whole(self) -> Option<u64> {
        (self.fraction == 0).then_some(self.whole)
    }

    /// Parses `12`, `1.5` or `1e-05`.
    fn parse(text: &str) -> Option<Self> {
        if let Ok(whole) = text.parse() {
            return Some(Self { whole, fraction: 0 });
        }
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (before, after) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        // The exponent moves the point within these zeros.
        let zeros = "0".repeat(2 * DECIMALS);
        let digits = [&zeros, before, after, &zeros].concat();
        let point = (zeros.len() + before.len()).checked_add_signed(exponent.parse().ok()?)?;
        let (whole, decimals) = digits.split_at_checked(point)?;
        let (fraction, rest) = decimals.split_at_checked(DECIMALS)?;
        if rest.contains(|it| it != '0') {
            return None;
        }
        Some(Self { whole: whole.parse().ok()?, fraction: fraction.parse().ok()? })
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = <&RawValue>::deserialize(from)?.get();
        Self::parse(text).ok_or_else(|| {
            D::Error::custom(format!(
                "the time {text} isn't a number from 0 to {} with at most {DECIMALS} decimals",
                u64::MAX
            ))
        })
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{}.{:0DECIMALS$}", self.whole, self.fraction);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}
