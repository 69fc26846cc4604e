//! What the commands of `kvraft-redis` need from a server.

use super::entries::scan;
use super::subscribers::Subscribers;
use crate::redis::answer::Answer;
use crate::redis::commands::{Ask, Builder};
use crate::redis::connection::table::{Action, Entry};
use crate::redis::shared::Shared;
use kvraft::store::Response;
use kvraft::store::calls::Message;
use kvraft_redis::{Db, Done};
use labgob::Bytes;
use labrpc::Rng;
use replicated::resp::{Copied, Writer};
use std::cell::Cell;
use std::time::Duration;

#[expect(
    clippy::disallowed_types,
    reason = "only the leader times commands, and it logs their results"
)]
type SystemClock = std::time::Instant;

/// In a simulation, each look at the clock takes this long.
const SIMULATED_LOOK: Duration = Duration::from_micros(500);

#[derive(Default)]
pub struct Clock {
    start: Cell<Option<SystemClock>>,
    simulated: Cell<Duration>,
}

impl Clock {
    pub fn make_real(&self) {
        self.start.set(Some(SystemClock::now()));
    }

    pub fn now(&self) -> Duration {
        self.simulated.update(|it| it + SIMULATED_LOOK);
        self.start.get().map_or(self.simulated.get(), |start| start.elapsed())
    }
}

pub struct Host<'a> {
    pub shared: &'a Shared,
    pub clock: &'a Clock,
    pub subscribers: &'a Subscribers,
    /// Gets each reading of the clock.
    pub on_time: &'a dyn Fn(Duration),
}

impl kvraft_redis::Host for Host<'_> {
    fn clock(&self) -> Duration {
        let now = self.clock.now();
        (self.on_time)(now);
        now
    }

    fn time_of_day(&self) -> Duration {
        self.shared.time_of_day()
    }

    fn rng(&self) -> Rng {
        Rng::new(self.shared.rng().next_u64())
    }

    fn subscribers(&self, message: &Message) -> usize {
        self.subscribers.count(message.space, &message.channel)
    }

    fn call(&self, db: &mut Db<'_>, words: &[Bytes], writer: &mut Writer) -> Done {
        let Some(entry) = words.first().and_then(|name| Entry::named(name)) else {
            return db.check_for_script(None, false, false);
        };
        let copied = Copied::of(words);
        let arguments = copied.arguments();
        match (entry.name, entry.action(arguments), words) {
            ("ping", _, [_]) => writer.status("PONG"),
            ("ping" | "echo", _, [_, text]) => writer.bulk(text),
            ("select", _, [_, number]) if **number == *b"0" => writer.status("OK"),
            (name, Ok(Action::Ask(Ask { builder: Builder::Plain(build), is_write, .. })), _) => {
                db.check_for_script(Some(true), name != "watch", is_write)?;
                let (build, mut commands) = (if name == "scan" { scan } else { build }, Vec::new());
                let answer = build(arguments, self.shared, &mut commands)?;
                let mut responses = Vec::with_capacity(commands.len());
                for command in &commands {
                    // `GETDEL` and `GETEX` leave a collection alone.
                    let skips =
                        matches!(answer, Answer::First) && responses == [Response::WRONG_TYPE];
                    responses.push(if skips { Response::WRONG_TYPE } else { db.run(command)? });
                }
                let mut steps = 0;
                answer.write(&responses, writer, self.shared, &mut steps);
                db.work(steps)?;
            }
            (_, action, _) => db.check_for_script(Some(action.is_ok()), false, false)?,
        }
        Ok(())
    }
}
