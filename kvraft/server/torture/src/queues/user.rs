//! Producers and workers.

use super::{GROUP, Kind, Queue, Queues, answered, is_too_slow};
use crate::clients::{LIMITS, Round, Trouble};
use crate::connection::{Connection, Reply};
use crate::faults::draw_time;
use labrpc::Rng;
use std::thread::sleep;

/// Runs the command in its arguments, and publishes the next number.
const PUSH: &str = "
    local result = redis.call(unpack(ARGV))
    redis.call('PUBLISH', KEYS[1], redis.call('INCR', KEYS[1]))
    return result";

/// A producer or a worker. It changes its server after each failure.
pub(crate) struct User<'a> {
    queues: &'a Queues,
    round: &'a Round,
    rng: Rng,
    connection: Option<Connection>,
    /// The name of its session, and the number of the latest command.
    session: Option<(String, u64)>,
    /// Whether the latest command was refused for its session. A move ends all sessions.
    is_forgotten: bool,
}

impl<'a> User<'a> {
    pub(crate) fn new(queues: &'a Queues, round: &'a Round, rng: Rng) -> Self {
        Self { queues, round, rng, connection: None, session: None, is_forgotten: false }
    }

    /// Repeats `act` until the round is over. Its pauses differ by user, so that some queues grow and others stay empty.
    pub(crate) fn run(mut self, act: impl Fn(&mut Self) -> Result<(), Trouble>) {
        let pause = *self.rng.pick(&[5, 20, 100]).expect("there are pauses");
        while !self.round.is_over() {
            match act(&mut self) {
                Ok(()) => {}
                Err(Trouble::Lost) => self.connection = None,
                Err(Trouble::Wrong(why)) => self.round.fail(why),
            }
            sleep(draw_time(&mut self.rng, &[pause]));
        }
    }

    /// Pushes a new job to one of the queues.
    pub(crate) fn push(&mut self) -> Result<(), Trouble> {
        let queues = self.queues;
        let queue = self.rng.pick(&queues.all).expect("there are queues");
        let job = queue.ledger().new_job();
        let (text, mut command) = (job.to_string(), Vec::new());
        if self.rng.chance(1, 2) {
            command.extend(["EVAL", PUSH, "1", &queues.channel]);
        }
        match queue.kind {
            Kind::Stream => command.extend(["XADD", &queue.key, "*", "job", &text]),
            _ => command.extend(["LPUSH", &queue.key, &text]),
        }
        let reply =
            if self.rng.chance(1, 2) { self.ask_once(&command) } else { self.ask(&command) };
        match answered(reply?.ok_or(Trouble::Lost)?)? {
            Reply::Integer(1..) | Reply::Value(Some(_)) => queue.ledger().on_accepted(job),
            reply => return Err(format!("{command:?} was answered with {reply:?}").into()),
        }
        Ok(())
    }

    /// Waits for a job, and finishes it.
    pub(crate) fn work(&mut self, queue: &Queue) -> Result<(), Trouble> {
        let Queue { kind, key, held, .. } = queue;
        let (seconds, millis) = if self.rng.chance(1, 2) { ("0.01", "10") } else { ("1", "1000") };
        let reply = match kind {
            Kind::Stream => self.ask(&[
                "XREADGROUP",
                "GROUP",
                GROUP,
                "worker",
                "COUNT",
                "1",
                "BLOCK",
                millis,
                "STREAMS",
                key,
                ">",
            ]),
            Kind::Move => self.ask(&["BLMOVE", key, held, "RIGHT", "LEFT", seconds]),
            Kind::Pop => self.ask(&["BRPOP", key, seconds]),
            Kind::PopOnce => self.ask_once(&["BRPOP", key, seconds]),
        };
        let Some(reply) = reply? else {
            queue.ledger().unknown_takes += 1;
            return Err(Trouble::Lost);
        };
        let reply = answered(reply)?;
        let (text, removal) = match (kind, &reply.texts()[..]) {
            (_, []) => return Ok(()),
            (Kind::Stream, &[_, id, "job", job]) => (job, Some(["XACK", key, GROUP, id])),
            (Kind::Move, &[job]) => (job, Some(["LREM", held, "0", job])),
            (Kind::Pop | Kind::PopOnce, &[_, job]) => (job, None),
            _ => return Err(format!("{key}: a worker gets {reply:?}").into()),
        };
        let job = queue.ledger().on_taken(text).map_err(|why| format!("{key}: {why}"))?;
        if let Some(command) = removal {
            let reply = answered(self.ask(&command)?.ok_or(Trouble::Lost)?)?;
            if reply != Reply::Integer(1) {
                return Err(format!("{command:?} was answered with {reply:?}").into());
            }
        }
        queue.ledger().on_finished(job);
        Ok(())
    }

    /// Sends a command. Returns `None` if its outcome is unknown, and [`Trouble::Lost`] if it wasn't sent.
    fn ask(&mut self, command: &[&str]) -> Result<Option<Reply>, Trouble> {
        let mut connection = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        match connection.ask(command).map_err(Trouble::from) {
            Ok(Reply::Error(error)) if error.starts_with("UNKNOWN ") => {
                self.is_forgotten = error.contains("the servers remember only recent writes");
                Ok(None)
            }
            Err(Trouble::Lost) => Ok(None),
            result => {
                self.connection = Some(connection);
                result.map(Some)
            }
        }
    }

    /// Connects to a server that answers. Pops at a paused one would only excuse more lost jobs.
    fn connect(&mut self) -> Result<Connection, Trouble> {
        let server = self.rng.pick(&self.round.servers).expect("there are servers");
        let mut connection = self.queues.connect(server, self.rng.duration(&LIMITS))?;
        answered(connection.ask(&["PING"])?).map(|_| connection)
    }

    /// Like [`ask`](Self::ask), but repeats the command with `ONCE` until it has an outcome, or can't get one.
    fn ask_once(&mut self, command: &[&str]) -> Result<Option<Reply>, Trouble> {
        let (name, number) = match self.session.take() {
            Some((name, number)) => (name, number + 1),
            None => (answered(self.ask(&["SESSION"])?.ok_or(Trouble::Lost)?)?.texts().concat(), 1),
        };
        self.is_forgotten = false;
        while !self.round.is_over() && !self.is_forgotten {
            let reply = self.ask(&[&["ONCE", &name, &number.to_string()], command].concat());
            let outcome = reply.and_then(|reply| match reply.ok_or(Trouble::Lost)? {
                Reply::Error(error) if is_too_slow(&error) => Ok(Reply::Error(error)),
                reply => answered(reply),
            });
            if !matches!(outcome, Err(Trouble::Lost)) {
                self.session = Some((name, number));
                return outcome.map(Some);
            }
            self.connection = None;
            sleep(draw_time(&mut self.rng, &[100]));
        }
        Ok(None)
    }
}
