//! Locks with a time limit, as clients use them to keep each other out.
//!
//! A client holds a lock for sure from the answer to its `SET … NX PX` until the time limit, counted from when it sent the
//! command, or until it releases the lock. These times must not overlap, and the lock must be there meanwhile. All times
//! come from the clock of this program.

use crate::clients::Trouble;
use crate::connection::{Connection, Reply};
use crate::record::check_error;
use labrpc::Rng;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The last client that surely held the lock, and until when. The times of all earlier ones are over.
#[derive(Default)]
pub(crate) struct Locks(Mutex<Option<(String, Instant)>>);

impl Locks {
    /// Notes that a client holds the lock, unless its time is over already.
    fn on_held(&self, owner: &str, until: Instant) -> Result<(), Trouble> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        if now >= until {
            return Ok(());
        }
        if let Some((other, end)) = last.as_ref().filter(|(_, end)| now < *end) {
            return Err(Trouble::Wrong(format!(
                "{owner} got the lock {:?} before the time of {other} was over",
                *end - now
            )));
        }
        *last = Some((owner.into(), until));
        Ok(())
    }

    /// Notes that a client is about to release the lock.
    fn on_release(&self, owner: &str) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take_if(|(last, _)| last == owner);
    }

    /// Tries to take a lock, and uses it. `owner` must be unique. Returns whether there was an answer.
    pub(crate) fn use_one(
        &self,
        connection: &mut Connection,
        key: &str,
        owner: &str,
        rng: &mut Rng,
    ) -> Result<bool, Trouble> {
        let millis = *rng.pick(&[20, 200, 1000]).expect("there are times");
        let until = Instant::now() + Duration::from_millis(millis);
        match connection.ask(&["SET", key, owner, "NX", "PX", &millis.to_string()])? {
            Reply::Status(_) => self.on_held(owner, until)?,
            Reply::Value(None) => return Ok(true),
            Reply::Error(error) => return Ok(check_error(&error).map(|()| false)?),
            reply => return Err(Trouble::Wrong(format!("SET NX was answered with {reply:?}"))),
        }
        for _ in 0..rng.below(4) {
            let reply = connection.ask(&["GET", key])?;
            let is_held = reply == Reply::Value(Some(owner.into()));
            if let Reply::Error(error) = &reply {
                check_error(error)?;
            } else if !is_held && Instant::now() < until {
                let why =
                    format!("{owner} has lost its lock too early: GET was answered with {reply:?}");
                return Err(Trouble::Wrong(why));
            }
        }
        if rng.chance(1, 2) {
            self.on_release(owner);
            release(connection, key, owner)?;
        }
        Ok(true)
    }
}

/// Deletes a lock unless it has another owner by now, as the manual shows it.
fn release(connection: &mut Connection, key: &str, owner: &str) -> Result<(), Trouble> {
    connection.ask(&["WATCH", key])?;
    if connection.ask(&["GET", key])? != Reply::Value(Some(owner.into())) {
        connection.ask(&["UNWATCH"])?;
        return Ok(());
    }
    connection.send(&[vec!["MULTI"], vec!["DEL", key], vec!["EXEC"]])?;
    let [_, _, deleted] = [connection.receive()?, connection.receive()?, connection.receive()?];
    match deleted {
        Reply::Array(_) => Ok(()),
        Reply::Error(error) => Ok(check_error(&error)?),
        reply => Err(Trouble::Wrong(format!("EXEC was answered with {reply:?}"))),
    }
}
