//! What the leader's path needs of a server. Its connections share that with its driver.

use crate::draft::host::{Clock, LongRun};
use crate::hub::Hub;
use crate::lua::Interpreter;
use std::cell::{Cell, RefCell};
use std::time::Duration;

/// How long slow work may take in one turn of the event loop, before its client must yield.
const MAX_SLOW_WORK: Duration = Duration::from_millis(20);

/// The Lua interpreter, the hub and the clock of a server, which its connections and its driver
/// share. Unlike [`Shared`](crate::Shared), this can't move to another thread.
#[derive(Default)]
pub(crate) struct Engine {
    pub interpreter: RefCell<Interpreter>,
    pub hub: RefCell<Hub>,
    pub clock: Clock,
    /// The run that is interrupted at this moment.
    pub long_run: Cell<Option<LongRun>>,
    /// How many runs have been killed.
    pub kills: Cell<u64>,
    /// How long [slow work](Self::timed) has taken since the runtime last took the output.
    spent: Cell<Duration>,
    must_yield: Cell<bool>,
}

impl Engine {
    /// Runs and times slow work of a connection, such as compiling a script. The server sends no
    /// heartbeats meanwhile, so the connection must yield after [`MAX_SLOW_WORK`] in one turn.
    pub(crate) fn timed<T>(&self, work: impl FnOnce() -> T) -> T {
        let began = self.clock.now();
        let result = work();
        self.spent.set(self.spent.get() + self.clock.now().saturating_sub(began));
        self.must_yield.set(self.spent.get() > MAX_SLOW_WORK);
        result
    }

    /// Returns whether the latest command was so slow that other clients must have their turn.
    pub(crate) fn take_must_yield(&self) -> bool {
        self.must_yield.take()
    }

    /// Notes that a turn of the event loop is over.
    pub(crate) fn end_turn(&self) {
        self.spent.set(Duration::ZERO);
    }
}
