//! Simulated time, and the clock of each node.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

/// Returns a duration in nanoseconds, or `u64::MAX` (584 years) if it is longer.
#[inline]
pub(crate) fn nanos(d: Duration) -> u64 {
    u64::try_from(d.as_nanos()).unwrap_or(u64::MAX)
}

/// Formats a duration in milliseconds, exact to the nanosecond: `3ms`, `0.5ms`.
pub(crate) fn duration_text(d: Duration) -> String {
    let nanos = nanos(d);
    let text = format!("{}.{:06}", nanos / 1_000_000, nanos % 1_000_000);
    format!("{}ms", text.trim_end_matches('0').trim_end_matches('.'))
}

/// Parses the output of [`duration_text`]. Also parses a formatted [`SimTime`], as the duration
/// since the start.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    parse_time(text).filter(|_| text.ends_with("ms"))
}

/// Parses the value of an option as [`parse_time`] does, but also with spaces, capitals and units
/// in words, and as a sum such as `1m30s`. A whole number without a unit means seconds.
///
/// ```
/// assert_eq!(labrpc::parse_time_option("90"), labrpc::parse_time_option("1.5m"));
/// assert_eq!(labrpc::parse_time_option(" 2 Minutes"), labrpc::parse_time_option("120sec"));
/// assert_eq!(labrpc::parse_time_option("1m30s"), labrpc::parse_time_option("1 min 30 sec"));
/// assert_eq!(labrpc::parse_time_option("1m30s"), labrpc::parse_time_option("90"));
/// assert!(labrpc::parse_time_option("1m30").is_err());
/// assert!(labrpc::parse_time_option("soon").unwrap_err().contains("such as 30s"));
/// ```
pub fn parse_time_option(text: &str) -> Result<Duration, String> {
    let text = text.trim().to_ascii_lowercase();
    let seconds = || text.parse().ok().map(|it: u32| Duration::from_secs(it.into()));
    parse_sum(&text).or_else(seconds).ok_or_else(|| "expected a time such as 30s, 10m or 1h".into())
}

/// Parses one or more numbers that each have a unit, and adds them.
fn parse_sum(mut text: &str) -> Option<Duration> {
    let mut sum = 0_u64;
    loop {
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        let end = rest.find(|it: char| !it.is_alphabetic()).unwrap_or(rest.len());
        let (unit, rest) = rest.split_at(end);
        let unit = match unit.strip_suffix('s').unwrap_or(unit) {
            "msec" | "millisecond" => "ms",
            "sec" | "second" => "s",
            "min" | "minute" => "m",
            "hr" | "hour" => "h",
            _ => unit,
        };
        sum = sum.checked_add(nanos(parse_time(&format!("{}{unit}", number.trim()))?))?;
        if rest.is_empty() {
            return Some(Duration::from_nanos(sum));
        }
        text = rest;
    }
}

/// Parses a time as people write it, exactly: `500ms`, `1.5s`, `2m`. Returns `None` without a unit.
///
/// ```
/// use std::time::Duration;
/// assert_eq!(labrpc::parse_time("1.5s"), Some(Duration::from_millis(1500)));
/// ```
pub fn parse_time(text: &str) -> Option<Duration> {
    const UNITS: [(&str, u128); 7] = [
        ("ns", 1),
        ("us", 1_000),
        ("ms", 1_000_000),
        ("s", 1_000_000_000),
        ("m", 60_000_000_000),
        ("min", 60_000_000_000),
        ("h", 3_600_000_000_000),
    ];
    let (number, unit) = text.split_at(text.find(|it: char| it.is_ascii_alphabetic())?);
    let (_, unit) = UNITS.into_iter().find(|(name, _)| *name == unit)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let digits = |text: &str| {
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit()) && text.len() <= 20;
        text.parse::<u128>().ok().filter(|_| is_number)
    };
    let parts = 10_u128.pow(u32::try_from(fraction.len()).ok().filter(|it| *it <= 20)?);
    let rest = digits(fraction)? * unit;
    let nanos = digits(whole)? * unit + rest / parts;
    (rest % parts == 0).then_some(Duration::from_nanos(u64::try_from(nanos).ok()?))
}

macro_rules! point_in_time {
    ($name:ident) => {
        impl $name {
            /// The start of the run.
            pub const ZERO: Self = Self(0);

            /// Returns the time that is `nanos` nanoseconds after the start.
            pub const fn from_nanos(nanos: u64) -> Self {
                Self(nanos)
            }

            /// Returns the nanoseconds since the start.
            pub const fn as_nanos(self) -> u64 {
                self.0
            }

            /// Returns the time since `earlier`, or zero if `earlier` is in fact later.
            pub fn since(self, earlier: Self) -> Duration {
                Duration::from_nanos(self.0.saturating_sub(earlier.0))
            }
        }

        impl Add<Duration> for $name {
            type Output = Self;
            #[inline]
            fn add(self, d: Duration) -> Self {
                Self(self.0.saturating_add(nanos(d)))
            }
        }

        impl Sub for $name {
            type Output = Duration;
            fn sub(self, earlier: Self) -> Duration {
                self.since(earlier)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let text = format!("{}.{:06}ms", self.0 / 1_000_000, self.0 % 1_000_000);
                f.pad(&text)
            }
        }
    };
}

/// A time by a node's own clock, in nanoseconds.
///
/// Clocks of different nodes drift apart, so their times can't be compared. For this reason, an
/// `Instant` can't be serialised or sent in a message.
///
/// ```
/// use labrpc::Instant;
/// use std::time::Duration;
/// let deadline = Instant::ZERO + Duration::from_millis(250);
/// assert_eq!(deadline.to_string(), "250.000000ms");
/// assert_eq!(deadline.since(Instant::ZERO), Duration::from_millis(250));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(u64);
point_in_time!(Instant);

/// Simulated time, in nanoseconds since the [`World`](crate::World) was created. Only tests see it;
/// processes see their own clock.
///
/// ```
/// use labrpc::SimTime;
/// use std::time::Duration;
/// assert_eq!((SimTime::ZERO + Duration::from_micros(1500)).to_string(), "1.500000ms");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SimTime(u64);
point_in_time!(SimTime);

/// A node's clock. It runs fast or slow by `drift_ppm` parts per million.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Clock {
    /// The simulated time of the last change of the drift.
    since: SimTime,
    /// What the clock showed at the time `since`.
    reading: Instant,
    drift_ppm: i32,
}

const MILLION: i128 = 1_000_000;

impl Clock {
    /// A clock that shows simulated time.
    pub(crate) const EXACT: Self =
        Self { since: SimTime::ZERO, reading: Instant::ZERO, drift_ppm: 0 };

    pub(crate) fn drift_ppm(&self) -> i32 {
        self.drift_ppm
    }

    /// Returns its speed in parts per million. For some hours, 64 bits are enough for products with
    /// it, and they are divided much faster.
    fn rate(&self) -> u64 {
        1_000_000_u64.saturating_add_signed(self.drift_ppm.into())
    }

    /// Returns what the clock shows at the simulated time `now`, which must not be before the last
    /// change of the clock's drift.
    pub(crate) fn read(&self, now: SimTime) -> Instant {
        let passed = now.0 - self.since.0;
        let shown = if self.drift_ppm == 0 {
            passed
        } else if let Some(scaled) = passed.checked_mul(self.rate()) {
            scaled / 1_000_000
        } else {
            let shown = i128::from(passed) * (MILLION + i128::from(self.drift_ppm)) / MILLION;
            u64::try_from(shown).unwrap_or(u64::MAX)
        };
        Instant(self.reading.0.saturating_add(shown))
    }

    /// Returns the first simulated time, from `now` on, at which the clock shows `wanted` or more.
    pub(crate) fn time_when(&self, wanted: Instant, now: SimTime) -> SimTime {
        let ahead = wanted.0.saturating_sub(self.reading.0);
        let needed = if self.drift_ppm == 0 {
            ahead
        } else if let Some(scaled) = ahead.checked_mul(1_000_000) {
            scaled.div_ceil(self.rate())
        } else {
            let rate = MILLION + i128::from(self.drift_ppm);
            u64::try_from((i128::from(ahead) * MILLION + rate - 1) / rate).unwrap_or(u64::MAX)
        };
        now.max(SimTime(self.since.0.saturating_add(needed)))
    }

    /// Returns the same clock, set to a new reading.
    pub(crate) fn with_reading(&self, now: SimTime, reading: Instant) -> Self {
        Self { since: now, reading, ..*self }
    }

    /// Returns the same clock with a new drift from `now` on.
    pub(crate) fn with_drift(&self, now: SimTime, drift_ppm: i32) -> Self {
        assert!(drift_ppm > -1_000_000, "a clock can't stop or run backwards: {drift_ppm} ppm");
        Self { since: now, reading: self.read(now), drift_ppm }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_when_returns_the_first_time_at_which_the_clock_shows_it() {
        for drift_ppm in [-500_000, -333, -1, 0, 1, 7, 250_000, 1_000_000] {
            let clock = Clock::EXACT.with_drift(SimTime(12_345), drift_ppm);
            for wanted in [12_345, 12_346, 99_999, 1_000_000_007] {
                let at = clock.time_when(Instant(wanted), SimTime(12_345));
                assert!(clock.read(at) >= Instant(wanted), "{drift_ppm} ppm, {wanted} ns");
                if at > SimTime(12_345) {
                    assert!(clock.read(SimTime(at.0 - 1)) < Instant(wanted));
                }
            }
        }
    }

    #[test]
    fn the_clock_does_not_jump_when_its_drift_changes() {
        let fast = Clock::EXACT.with_drift(SimTime::ZERO, 100_000);
        let later = SimTime(1_000_000);
        assert_eq!(fast.read(later), Instant(1_100_000));
        assert_eq!(fast.with_drift(later, -100_000).read(later), Instant(1_100_000));
    }

    #[test]
    fn durations_can_be_formatted_and_parsed() {
        for (nanos, text) in [
            (0, "0ms"),
            (1, "0.000001ms"),
            (500_000, "0.5ms"),
            (10_000_000, "10ms"),
            (1_234_567_891, "1234.567891ms"),
            (u64::MAX, "18446744073709.551615ms"),
        ] {
            let duration = Duration::from_nanos(nanos);
            assert_eq!(duration_text(duration), text);
            assert_eq!(parse_duration(text), Some(duration));
            assert_eq!(parse_duration(&SimTime(nanos).to_string()), Some(duration));
        }
        for bad in ["", "ms", "5", "5s", "-5ms", "+5ms", ".5ms", "5.ms", "0.0000001ms", "5 ms"] {
            assert_eq!(parse_duration(bad), None, "{bad}");
        }
        assert_eq!(parse_duration("18446744073709.551616ms"), None);
    }

    #[test]
    fn times_do_not_overflow() {
        let fast = Clock::EXACT.with_drift(SimTime::ZERO, 1_000_000);
        assert_eq!(fast.read(SimTime(u64::MAX)), Instant(u64::MAX));
        assert_eq!(Instant(u64::MAX) + Duration::from_nanos(1), Instant(u64::MAX));
        let slow = Clock::EXACT.with_drift(SimTime::ZERO, -500_000);
        assert_eq!(slow.time_when(Instant(u64::MAX), SimTime::ZERO), SimTime(u64::MAX));
        assert_eq!(Instant(3).since(Instant(5)), Duration::ZERO);
    }
}
