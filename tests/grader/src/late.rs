//! How late a submission is: from a time, from Moodle's status, or from the teacher's list.

pub(crate) mod list;

use crate::table::is_digits;
use std::fmt;
use time::{Date, Month, PrimitiveDateTime, Time};

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// How late a submission is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Late {
    /// It is on time, or its time is unknown.
    #[default]
    No,
    /// Canvas has marked it as late, without a time. That counts as one day.
    Marked,
    /// This many days have begun since the deadline, at least one.
    Days(u64),
}

impl Late {
    fn of_days(days: u64) -> Self {
        if days == 0 { Self::No } else { Self::Days(days) }
    }

    /// Returns the number of days that the penalty counts.
    pub(crate) fn days(self) -> u64 {
        match self {
            Self::No => 0,
            Self::Marked => 1,
            Self::Days(days) => days,
        }
    }

    /// Reads the column `Status` of Moodle's worksheet: `Submitted - 1 day 2 hours late - Graded`.
    pub(crate) fn of_moodle(status: &str) -> Self {
        let status = status.to_lowercase().replace(char::is_whitespace, " ").replace('–', "-");
        let is_delay =
            |it: &&str| [" late", " spät", " später"].iter().any(|end| it.ends_with(end));
        let Some(delay) = status.split('-').map(str::trim).find(is_delay) else { return Self::No };
        // Moodle drops the smaller units, so `1 day` is more than a day.
        let mut days = 1;
        let words: Vec<&str> = delay.split_whitespace().collect();
        for pair in words.windows(2) {
            let Ok(number) = pair[0].parse::<u32>() else { continue };
            match pair[1] {
                "day" | "days" | "tag" | "tage" => days += u64::from(number),
                "year" | "years" | "jahr" | "jahre" => days += 365 * u64::from(number),
                _ => {}
            }
        }
        Self::Days(days)
    }
}

impl fmt::Display for Late {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::No => Ok(()),
            Self::Marked => f.write_str("late"),
            Self::Days(1) => f.write_str("1 day late"),
            Self::Days(days) => write!(f, "{days} days late"),
        }
    }
}

/// A date and a time of day, in the time zone of the platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LocalTime(PrimitiveDateTime);

impl LocalTime {
    /// Parses `2026-01-31 23:59:00` or `2026-01-31-23-59-00`. A time without seconds is the end of
    /// that minute, and a date without a time is the end of that day.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Self::of_fields(&text.trim().split(['-', ' ', 'T', ':']).collect::<Vec<_>>())
            .ok_or_else(|| format!("`{text}` isn't a date and time such as `2026-01-31 23:59`"))
    }

    fn of_fields(fields: &[&str]) -> Option<Self> {
        let (year, rest) = fields.split_first()?;
        if year.len() != 4 || !fields.iter().all(|it| is_digits(it)) {
            return None;
        }
        let rest: Vec<u8> = rest.iter().map(|it| it.parse().ok()).collect::<Option<_>>()?;
        let time = match rest[..] {
            [_, _] => Time::from_hms(23, 59, 59),
            [_, _, hour, minute] => Time::from_hms(hour, minute, 59),
            [_, _, hour, minute, second] => Time::from_hms(hour, minute, second),
            _ => return None,
        };
        let month = Month::try_from(rest[0]).ok()?;
        let date = Date::from_calendar_date(year.parse().ok()?, month, rest[1]).ok()?;
        Some(Self(PrimitiveDateTime::new(date, time.ok()?)))
    }

    /// Returns how late a submission at this time is.
    pub(crate) fn after(self, deadline: Self) -> Late {
        let seconds = u64::try_from((self.0 - deadline.0).whole_seconds()).unwrap_or(0);
        Late::of_days(seconds.div_ceil(SECONDS_PER_DAY))
    }
}

impl fmt::Display for LocalTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (hour, minute, second) = self.0.as_hms();
        write!(f, "{} {hour:02}:{minute:02}:{second:02}", self.0.date())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_begun_day_counts() {
        let time = |text| LocalTime::parse(text).unwrap();
        for deadline in ["2026-02-28", "2026-02-28 23:59", "2026-02-28T23:59:59"] {
            let late = |text| time(text).after(time(deadline));
            assert_eq!(late("2026-02-01-10-00-00"), Late::No);
            assert_eq!(late("2026-02-28-23-59-59"), Late::No);
            assert_eq!(late("2026-03-01-00-00-00"), Late::Days(1));
            assert_eq!(late("2026-03-01-23-59-59"), Late::Days(1));
            assert_eq!(late("2026-03-02-00-00-00"), Late::Days(2));
        }
        assert_eq!(time("2026-03-01-09-05-00").to_string(), "2026-03-01 09:05:00");
        for text in ["01/02/2026", "26-01-02", "2026-02-30", "2026-01-02 11:59 PM", "2026-01-02 9"]
        {
            assert!(LocalTime::parse(text).unwrap_err().contains(text));
        }
        assert!(LocalTime::parse("2026-01-02T10:00:00-05:00").is_err());
    }

    #[test]
    fn moodle_says_how_late_a_submission_is() {
        for (status, days) in [
            ("Submitted for grading -  - ", 0),
            ("No submission - Assignment is overdue by: 3 days 1 hour", 0),
            ("Submitted for grading - 5 mins 2 secs late -  - ", 1),
            ("Submitted for grading - 1 day late - Graded", 2),
            ("Submitted for grading – 1 day\u{a0}late – Graded", 2),
            ("Zur Bewertung abgegeben - 2 Tage 10 Stunden zu spät -  - ", 3),
        ] {
            assert_eq!(Late::of_moodle(status).days(), days, "{status}");
        }
    }
}
