//! Checks that each message after a confirmed subscription arrives once, and in order.

use super::{Queues, answered};
use crate::clients::{LIMITS, Round, Trouble};
use crate::connection::Address;
use labrpc::Rng;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::Duration;

/// How long the subscriber waits before it looks whether the round is over.
const POLL: Duration = Duration::from_millis(500);

/// Listens at random servers until the round is over.
pub(crate) fn run(queues: &Queues, round: &Round, mut rng: Rng) {
    while !round.is_over() {
        let server = rng.pick(&round.servers).expect("there are servers");
        if let Err(Trouble::Wrong(why)) = listen(queues, round, server) {
            round.fail(format!("{why}, at {}", server.socket));
        }
        sleep(Duration::from_millis(50));
    }
}

fn listen(queues: &Queues, round: &Round, server: &Address) -> Result<(), Trouble> {
    let number = |text: &str| text.parse::<u64>().map_err(|_| format!("{text:?} isn't a number"));
    let mut other = queues.connect(server, LIMITS.end)?;
    let mut next_number = || {
        let last = answered(other.ask(&["GET", &queues.channel])?)?;
        Ok::<_, Trouble>(number(last.texts().first().unwrap_or(&"0"))? + 1)
    };
    let (earliest, mut connection) = (next_number()?, queues.connect(server, POLL)?);
    answered(connection.ask(&["SUBSCRIBE", &queues.channel])?)?;
    let mut expected = earliest..=next_number()?;
    while !round.is_over() {
        if connection.stays_silent() {
            continue;
        }
        let message = answered(connection.receive()?)?;
        let next = match message.texts()[..] {
            ["message", _, text] if expected.contains(&number(text)?) => number(text)? + 1,
            _ => {
                return Err(
                    format!("a subscriber expects {expected:?}, and gets {message:?}").into()
                );
            }
        };
        expected = next..=next;
        queues.messages.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}
