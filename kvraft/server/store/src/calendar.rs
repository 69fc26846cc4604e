//! Lets keys end on time although the cluster's time has stood still.
//!
//! Deadlines count in cluster time, which passes only while a server leads. So each leader first
//! logs the [time of day](TimeOfDay), and every database then skips the time that it has missed.
//!
//! The clocks of a majority give a range rather than one time, and a database skips only what has
//! surely passed: from the *latest* time of its last stamp to the *earliest* time now. With a
//! single time:
//!
//! 1. Server 3 is down, and the clock of server 2 is an hour behind. The leader logs that time.
//! 2. A client takes a lock for a minute.
//! 3. Server 3 returns, and two clocks confirm that an hour has passed. The lock is gone.
//!
//! A store that has never been told the time of day skips nothing at the first entry.

use crate::clock::Clock;
use crate::command::TimeOfDay;
use crate::{DATABASES, Store};
use kvraft::rsm::Stamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The time of day at the stamp of the last entry that has told it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Calendar {
    stamp: Stamp,
    time: TimeOfDay,
}

impl Calendar {
    /// Returns the time of day at a later stamp, or `None` if that is of another term.
    fn at(self, stamp: Stamp) -> Option<TimeOfDay> {
        let passed = stamp.led_for().saturating_sub(self.stamp.led_for());
        (stamp.term() == self.stamp.term()).then(|| self.time.after(passed))
    }

    /// Goes on to a stamp, if that is a later one of the same term.
    fn advance(&mut self, stamp: Stamp) {
        if let Some(time) = self.at(stamp)
            && stamp.led_for() > self.stamp.led_for()
        {
            *self = Self { stamp, time };
        }
    }
}

/// Detaches the databases' clocks and their calendar from the terms of their cluster. All stand at
/// the same moment afterwards, whose stamp is the default one.
pub(super) fn detach(calendar: &mut Option<Calendar>, clocks: &mut [&mut Clock]) {
    if let Some(calendar) = calendar {
        for clock in clocks.iter() {
            calendar.advance(clock.last_stamp());
        }
        for clock in clocks.iter_mut() {
            if clock.last_stamp().term() == calendar.stamp.term() {
                clock.advance(calendar.stamp);
            }
        }
        calendar.stamp = Stamp::default();
    }
    for clock in clocks {
        **clock = clock.for_new_cluster();
    }
}

impl Store {
    /// Does a [`Command::TimeOfDay`](crate::Command::TimeOfDay).
    pub(super) fn on_time_of_day(&mut self, mut time: TimeOfDay, stamp: Stamp) {
        let old = self.calendar;
        let mut reached = old;
        for database in 0..DATABASES {
            // The clock of a copy stands still until the copy is complete.
            if self.databases.extras(database).incoming.is_some() {
                continue;
            }
            let Some(values) = self.existing_database(database) else { continue };
            let Some(last) = values.last_stamp() else { continue };
            let passed = match old.and_then(|it| it.at(last)) {
                Some(then) => time.earliest.saturating_sub(then.latest),
                None => Duration::ZERO,
            };
            values.catch_up(stamp, passed);
            if let Some(reached) = &mut reached {
                reached.advance(last);
            }
        }
        if let Some(reached) = reached {
            // One slow clock of two must not set back a time that a majority has confirmed.
            time.earliest = time.earliest.max(reached.time.earliest.min(time.latest));
            // A host can boot with its clock in 1970. All keys would expire when that is corrected.
            time.latest = time.latest.max(reached.time.earliest);
        }
        self.set_calendar(Some(Calendar { stamp, time }));
    }

    /// Also lets the databases follow the rules of the calendar's level.
    pub(super) fn set_calendar(&mut self, calendar: Option<Calendar>) {
        self.calendar = calendar;
        for database in 0..DATABASES {
            if let Some(values) = self.existing_database(database) {
                values.adds_exactly = calendar.is_some();
            }
        }
    }

    /// Returns the earliest time of day at a stamp, if the stamp's leader has logged one.
    #[inline]
    pub fn time_of_day(&self, stamp: Stamp) -> Option<Duration> {
        Some(self.calendar?.at(stamp)?.earliest)
    }
}
