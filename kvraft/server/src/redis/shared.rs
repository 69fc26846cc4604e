//! What all connections of a server share.

use crate::redis::cursors::Cursors;
use crate::redis::scripts::Scripts;
use kvraft::rsm::ClientId;
use kvraft::slots::slot_of;
use kvraft::store::{Command, MAX_COMMAND};
use labgob::Bytes;
use labrpc::Rng;
use std::cell::{Cell, RefCell, RefMut};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

/// How much memory the input of all clients can take, unless [`Shared::limit_input`] changes it.
pub const MAX_ALL_INPUT: usize = 512 << 20;

/// The maximum size of a command while the input of all clients takes more memory than that.
const MAX_CROWDED_COMMAND: usize = 64 << 10;

const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot. This store has several \
    groups: give keys that change together the same hash tag, as in {user-7}:name";
const ALL_KEYS: &str = "CROSSSLOT this store has several groups, so DBSIZE, SCAN and FLUSHDB are not \
    possible in a transaction, or with ONCE";

/// What `CLIENT LIST` shows of a connection.
#[derive(Default)]
pub(crate) struct Client {
    pub address: Option<SocketAddr>,
    pub name: Vec<u8>,
    /// The name and the version of its library.
    pub library: [Vec<u8>; 2],
}

/// What all connections of a server share.
pub struct Shared {
    /// The connections by their ids.
    pub(crate) clients: RefCell<BTreeMap<usize, Client>>,
    pub(crate) password: Option<String>,
    pub(crate) cursors: RefCell<Cursors>,
    pub(crate) scripts: RefCell<Scripts>,
    /// Whether the latest command took so long to read that its client must let others have their turn.
    pub(crate) must_yield: Cell<bool>,
    last_id: Cell<usize>,
    /// The last id that `new_client` returned.
    last_client: Cell<u64>,
    /// How much memory the input of all clients takes, until it is answered.
    input: Cell<usize>,
    max_input: Cell<usize>,
    time_of_day: Cell<fn() -> Duration>,
    rng: RefCell<Rng>,
    has_groups: Cell<bool>,
    /// How many commands have needed keys of several slots at one moment, and the time of day of the last one.
    cross_slot: Cell<(u64, Duration)>,
}

impl Shared {
    /// Creates the state for a server that has just started. Clients need the password, if there is
    /// one. `random` must differ at each start.
    pub fn new(password: Option<String>, random: u64) -> Rc<Self> {
        let cursors = RefCell::new(Cursors::new(random));
        Rc::new(Self {
            password,
            cursors,
            clients: RefCell::default(),
            scripts: RefCell::default(),
            must_yield: Cell::new(false),
            last_id: Cell::new(0),
            last_client: Cell::new(random),
            input: Cell::new(0),
            max_input: Cell::new(MAX_ALL_INPUT),
            time_of_day: Cell::new(|| Duration::ZERO),
            rng: RefCell::new(Rng::new(random)),
            has_groups: Cell::new(false),
            cross_slot: Cell::default(),
        })
    }

    /// Refuses all but short commands while the input of all clients takes more memory than this.
    pub fn limit_input(&self, bytes: usize) {
        self.max_input.set(bytes);
    }

    /// Sets what returns the time since 1970, for commands such as `EXPIREAT`. Without it, it is always 1970.
    pub fn set_time_of_day(&self, clock: fn() -> Duration) {
        self.time_of_day.set(clock);
    }

    pub(crate) fn time_of_day(&self) -> Duration {
        self.time_of_day.get()()
    }

    pub(crate) fn has_groups(&self) -> bool {
        self.has_groups.get()
    }

    /// Notes that the store has groups. Its keys are in the order of their slots from then on, so old cursors would miss some.
    pub(crate) fn use_groups(&self) {
        if !self.has_groups.replace(true) {
            self.cursors.replace(Cursors::new(self.rng().next_u64()));
        }
    }

    /// Checks that the store can compare watched keys and do commands at one moment, and returns the text of an error otherwise.
    /// Counts those that several groups can't.
    pub(crate) fn check_together(
        &self,
        watched: &[(Bytes, i64)],
        commands: &[Command],
    ) -> Result<(), &'static str> {
        let mut first = None;
        let mut is_same = |slot| *first.get_or_insert(slot) == slot;
        let is_one_slot = watched.iter().all(|(key, _)| is_same(slot_of(key)))
            && commands.iter().all(|command| command.all_slots(&mut is_same));
        if !is_one_slot {
            self.cross_slot.set((self.cross_slot.get().0 + 1, self.time_of_day()));
        }
        if is_one_slot || !self.has_groups() {
            return Ok(());
        }
        Err(if commands.iter().any(Command::is_for_all_keys) { ALL_KEYS } else { CROSS_SLOT })
    }

    /// Returns how many commands [`check_together`](Self::check_together) has counted, and the time since the last one.
    pub(crate) fn cross_slot_commands(&self) -> (u64, Option<Duration>) {
        let (count, last) = self.cross_slot.get();
        (count, (count > 0).then(|| self.time_of_day().saturating_sub(last)))
    }

    pub(crate) fn rng(&self) -> RefMut<'_, Rng> {
        self.rng.borrow_mut()
    }

    pub(crate) fn max_input(&self) -> usize {
        self.max_input.get()
    }

    /// Returns the largest size that a command can have now.
    pub(crate) fn max_command(&self) -> usize {
        if self.input.get() > self.max_input.get() { MAX_CROWDED_COMMAND } else { MAX_COMMAND }
    }

    /// Notes that the input of a client takes `after` bytes instead of `before`.
    pub(crate) fn count_input(&self, before: usize, after: usize) {
        self.input.set(self.input.get() - before + after);
    }

    /// Adds a connection. Returns a number that no other one has.
    pub(crate) fn add_client(&self) -> usize {
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        self.clients.borrow_mut().insert(id, Client::default());
        id
    }

    /// Changes what `CLIENT LIST` shows of a connection.
    pub(crate) fn change_client(&self, id: usize, change: impl FnOnce(&mut Client)) {
        self.clients.borrow_mut().get_mut(&id).map(change);
    }

    /// Returns an id that no other session has, at any server.
    pub(crate) fn new_client(&self) -> ClientId {
        self.last_client.set(self.last_client.get().wrapping_add(1));
        ClientId::new(self.last_client.get())
    }
}
