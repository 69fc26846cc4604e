//! Connects a server with the collections and scripts of `kvraft-redis`.
//!
//! | module | contents |
//! |---|---|
//! | `entries` | turns the commands of clients into calls for the leader |
//! | `driver` | runs the leader's rounds, and advances the hub |
//! | `hub` | keeps the server's waiters and subscribers up to date with the log |
//! | `waiters`, `subscribers`, `surveys` | blocking commands, pub/sub, and the command `PUBSUB` |
//! | `errands` | the operations that these start, and the clients that they wake |
//! | `memory` | frees removed rows, and the log after a burst of writes |
//! | `host`, `watchdog` | what commands need from the server, and the end of one that never returns |

mod driver;
mod entries;
mod errands;
mod host;
mod hub;
mod memory;
mod subscribers;
mod surveys;
mod waiters;
mod watchdog;

pub(crate) use driver::Driver;

use super::mailbox::Address;
use super::shared::Shared;
use hub::Hub;
use kvraft::store::calls::{Call, Mode};
use kvraft::store::{Command, Store};
use kvraft_redis::Engine;
use labgob::Bytes;
use std::cell::{Cell, OnceCell, RefCell};
use std::time::Duration;
use watchdog::Watchdog;

/// What the connections of a server share with its [`Driver`]. Unlike [`Shared`], it can't move to another thread.
#[derive(Default)]
pub(crate) struct Types {
    /// Without a driver, connections know only strings.
    has_driver: bool,
    engine: RefCell<Engine>,
    hub: RefCell<Hub>,
    clock: host::Clock,
    /// How long [slow work](timed) has taken since the runtime last took the output.
    spent: Cell<Duration>,
    watchdog: OnceCell<Watchdog>,
}

impl Types {
    /// Returns the initial state for a server with a driver.
    pub fn store(max_data: usize) -> Store {
        Store::with_rounds(max_data)
    }

    /// Times commands by the system's clock. With `owns_process`, the process exits if a command hangs.
    pub fn use_real_time(&self, owns_process: bool) {
        self.clock.make_real();
        if owns_process {
            self.watchdog.get_or_init(Watchdog::start);
        }
    }

    /// Ends the subscriptions and the waiting of a client.
    pub fn leave(&self, client: &Address) {
        self.hub.borrow_mut().leave(client);
    }
}

fn call(words: Vec<Bytes>, mode: Mode) -> Command {
    Command::Call(Call { words, mode, is_resp3: false, has_script: false })
}

/// Does work that can be slow, while a command is read. No heartbeats leave meanwhile, so a pipeline must not repeat it at once.
fn timed<T>(shared: &Shared, types: &Types, work: impl FnOnce() -> T) -> T {
    const LIMIT: Duration = Duration::from_millis(20);
    let Types { clock, spent, .. } = types;
    let (began, result) = (clock.now(), work());
    spent.update(|it| it + clock.now().saturating_sub(began));
    shared.must_yield.set(spent.get() > LIMIT);
    result
}
