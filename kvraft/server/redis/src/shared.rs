//! What all connections of a server share.

use crate::clients::{Clients, Selection, Slot};
use crate::cursors::Cursors;
use crate::failed_logins::FailedLogins;
use crate::limits::Limits;
use crate::quotas::{Quota, Quotas};
use crate::scripts::cache::ScriptCache;
use crate::sentinel::Sentinel;
use crate::sessions::Sessions;
use crate::stats::{SlowLog, Stats};
use crate::users::{CurrentUsers, DatabaseSet, Users};
use kvraft::rsm::ClientId;
use kvraft_engine::slots::slot_of;
use kvraft_host::resp::ErrorReply;
use kvraft_store::calls::CallOffer;
use kvraft_store::group::{Layout, Plan};
use kvraft_store::{Command, MAX_COMMAND};
use labgob::Bytes;
use labrpc::{Instant, Rng};
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell, RefMut};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How much memory the input of all clients can take, unless [`Shared::limit_input`] changes it.
pub const MAX_ALL_INPUT: usize = 512 << 20;

/// The maximum size of a command while the input of all clients takes more memory than that.
const MAX_CROWDED_COMMAND: usize = 64 << 10;

const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot. This store has \
    several groups: give keys that change together the same hash tag, as in {user-7}:name";
pub(crate) fn has_command_for_all_keys(commands: &[Command]) -> bool {
    commands.iter().any(|command| command.is_for_all_keys() && !CallOffer::is_for_one_key(command))
}

/// How the time of day that a majority confirms differs from this server's.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum ClockOffset {
    None,
    Ahead(Duration),
    Behind(Duration),
}

impl ClockOffset {
    pub(crate) fn between(own: Duration, confirmed: Duration) -> Self {
        let difference = own.abs_diff(confirmed);
        if confirmed > own { Self::Ahead(difference) } else { Self::Behind(difference) }
    }
}

/// How often something has happened, and the time of day of the last time.
#[derive(Clone, Copy, Default)]
struct Tally {
    count: u64,
    last: Duration,
}

/// What all connections of a server share.
pub struct Shared {
    pub(crate) clients: RefCell<Clients>,
    /// Counts the kills of clients, and the changes of users. Each connection compares this with
    /// the count that it has seen.
    pub(crate) orders: Cell<u64>,
    pub(crate) users: Arc<CurrentUsers>,
    pub(crate) failed_logins: RefCell<FailedLogins>,
    pub(crate) sentinel: RefCell<Sentinel>,
    pub(crate) sessions: RefCell<Sessions>,
    pub(crate) stats: Stats,
    pub(crate) quotas: Quotas,
    /// Differs at each start.
    pub(crate) run_id: sha1_smol::Digest,
    pub(crate) slow_log: RefCell<SlowLog>,
    /// The time of the server's latest step. `None` if it has no driver.
    pub(crate) step_time: Cell<Option<Instant>>,
    /// Whether this server knows that clients may use databases above 0.
    pub(crate) has_databases: Cell<bool>,
    pub(crate) cursors: RefCell<Cursors>,
    pub(crate) scripts: RefCell<ScriptCache>,
    /// The last id that `new_client` returned.
    last_client: Cell<u64>,
    /// How much memory the input of all clients takes, until it is answered.
    input: Cell<usize>,
    max_input: Cell<usize>,
    limits: Cell<Limits>,
    /// The size above which a request is large.
    pub(crate) large_request: Cell<usize>,
    /// The size up to which the commands of a pipeline share a request.
    pub(crate) max_batch: Cell<usize>,
    time_of_day: Cell<fn() -> Duration>,
    pub(crate) clock_offset: Cell<ClockOffset>,
    rng: RefCell<Rng>,
    /// `None` unless the store has groups.
    layout: Cell<Option<Layout>>,
    /// See [`Plan::channel_database`].
    pub(crate) channel_database: Cell<Option<u8>>,
    /// The databases in which clients have published or subscribed since the start.
    pub(crate) pubsub_databases: RefCell<DatabaseSet>,
    /// Why this server serves no keys, if it knows that its data is wrong.
    pub(crate) refusal: Cell<Option<&'static str>>,
    /// See [`select`](Self::select).
    selected: Cell<Option<u8>>,
    /// The messages that have reached a subscriber in another database.
    crossing: Cell<Tally>,
    /// The commands in database 0 that have needed keys of several slots at one moment.
    cross_slot: Cell<Tally>,
    /// The other commands that it would refuse if it were split, and the name of the last one.
    single_group: Cell<Tally>,
    last_single_group: Cell<&'static str>,
}

impl Shared {
    /// Creates the state for a server that has just started. Clients need the password, if there is
    /// one. `random` must differ at each start.
    pub fn new(password: Option<String>, random: u64) -> Rc<Self> {
        Self::with_users(CurrentUsers::new(Users::with_password(password)), random)
    }

    /// Does the same, with users in place of a password.
    pub fn with_users(users: Arc<CurrentUsers>, random: u64) -> Rc<Self> {
        let cursors = RefCell::new(Cursors::new(random));
        Rc::new(Self {
            sessions: RefCell::new(Sessions::new(&users)),
            users,
            orders: Cell::new(0),
            failed_logins: RefCell::default(),
            sentinel: RefCell::new(Sentinel::new()),
            stats: Stats::new(),
            quotas: Quotas::default(),
            run_id: sha1_smol::Sha1::from(random.to_le_bytes()).digest(),
            slow_log: RefCell::default(),
            step_time: Cell::new(None),
            has_databases: Cell::new(false),
            cursors,
            clients: RefCell::default(),
            scripts: RefCell::default(),
            last_client: Cell::new(random),
            input: Cell::new(0),
            max_input: Cell::new(MAX_ALL_INPUT),
            limits: Cell::new(Limits::FIXED),
            large_request: Cell::new(MAX_COMMAND),
            max_batch: Cell::new(MAX_COMMAND),
            time_of_day: Cell::new(|| Duration::ZERO),
            clock_offset: Cell::new(ClockOffset::None),
            rng: RefCell::new(Rng::new(random)),
            layout: Cell::new(None),
            channel_database: Cell::new(None),
            pubsub_databases: RefCell::default(),
            refusal: Cell::new(None),
            selected: Cell::new(None),
            crossing: Cell::default(),
            cross_slot: Cell::default(),
            single_group: Cell::default(),
            last_single_group: Cell::default(),
        })
    }

    /// Refuses all but short commands while the input of all clients takes more memory than this.
    pub fn limit_input(&self, bytes: usize) {
        self.max_input.set(bytes);
    }

    /// Sets what returns the time since 1970, for commands such as `EXPIREAT`. Without it, it is
    /// always 1970.
    #[doc(alias = "Unix timestamp")]
    pub fn set_time_of_day(&self, clock: fn() -> Duration) {
        self.time_of_day.set(clock);
    }

    /// Returns the time since 1970 by the clocks of a majority, as far as this server knows them.
    pub(crate) fn time_of_day(&self) -> Duration {
        let own = self.own_time_of_day();
        match self.clock_offset.get() {
            ClockOffset::None => own,
            ClockOffset::Ahead(by) => own.saturating_add(by),
            ClockOffset::Behind(by) => own.saturating_sub(by),
        }
    }

    pub(crate) fn own_time_of_day(&self) -> Duration {
        self.time_of_day.get()()
    }

    /// Returns whether [`use_groups`](Self::use_groups) was called.
    #[inline]
    pub fn has_groups(&self) -> bool {
        self.layout.get().is_some()
    }

    pub(crate) fn layout(&self) -> Option<Layout> {
        self.layout.get()
    }

    /// Sets the database of the client that is served from now on. `None` stands for the server's
    /// own work, which is always in whole databases.
    #[inline]
    pub(crate) fn select(&self, database: Option<u8>) {
        self.selected.set(database);
    }

    pub(crate) fn selected(&self) -> Option<u8> {
        self.selected.get()
    }

    /// Returns the database of the client that is being served.
    pub(crate) fn database(&self) -> u8 {
        self.selected().unwrap_or(0)
    }

    /// Returns this server's limit for the selected database, if it has one that applies.
    pub(crate) fn selected_quota(&self) -> Option<&Quota> {
        if self.is_split() { None } else { self.quotas.get(self.selected()?) }
    }

    /// Returns whether groups have split the selected database.
    #[inline]
    pub(crate) fn is_split(&self) -> bool {
        self.layout.get().is_some_and(|it| it != Layout::Whole) && self.selected() == Some(0)
    }

    /// Checks that the store can compare watched keys and do commands at one moment, and returns
    /// the text of an error otherwise. Counts those that a split database 0 can't.
    pub(crate) fn check_together(
        &self,
        watched: &[(Bytes, i64)],
        commands: &[Command],
    ) -> Result<(), &'static str> {
        if self.selected() != Some(0) || self.layout.get() == Some(Layout::Whole) {
            return Ok(());
        }
        let mut first = None;
        let mut is_same = |slot| *first.get_or_insert(slot) == slot;
        let is_one_slot = watched.iter().all(|(key, _)| is_same(slot_of(key)))
            && commands
                .iter()
                .all(|it| CallOffer::is_for_one_key(it) || it.all_slots(&mut is_same));
        if !is_one_slot {
            self.add_to(&self.cross_slot);
        }
        if is_one_slot || !self.has_groups() {
            return Ok(());
        }
        // A transaction has queued the call before the split.
        if commands.iter().any(Command::has_call) {
            return Err(ErrorReply::JustJoined.text());
        }
        Err(if has_command_for_all_keys(commands) {
            ErrorReply::AllKeys.text()
        } else {
            CROSS_SLOT
        })
    }

    pub(crate) fn count_crossing_message(&self) {
        self.add_to(&self.crossing);
    }

    /// Returns how many messages have reached a subscriber in another database, and the time since
    /// the last one.
    pub(crate) fn crossing_messages(&self) -> (u64, Option<Duration>) {
        self.read(&self.crossing)
    }

    /// Counts a command that a split database 0 would refuse, whatever its keys are.
    pub(crate) fn count_single_group_command(&self, name: &'static str) {
        self.add_to(&self.single_group);
        self.last_single_group.set(name);
    }

    fn add_to(&self, tally: &Cell<Tally>) {
        tally.set(Tally { count: tally.get().count + 1, last: self.time_of_day() });
    }

    /// Returns a count, and the time since it last grew.
    fn read(&self, tally: &Cell<Tally>) -> (u64, Option<Duration>) {
        let Tally { count, last } = tally.get();
        (count, (count > 0).then(|| self.time_of_day().saturating_sub(last)))
    }

    /// Returns how many commands were [counted](Self::count_single_group_command), the time since
    /// the last one, and its name.
    pub(crate) fn single_group_commands(&self) -> (u64, Option<Duration>, &'static str) {
        let (count, ago) = self.read(&self.single_group);
        (count, ago, self.last_single_group.get())
    }

    pub(crate) fn rng(&self) -> RefMut<'_, Rng> {
        self.rng.borrow_mut()
    }

    /// Returns the limits for a command. Those of a split database are fixed.
    #[inline]
    pub(crate) fn limits(&self) -> Limits {
        if self.is_split() { Limits::FIXED } else { self.limits.get() }
    }

    pub(crate) fn set_limits(&self, limits: Limits) {
        self.limits.set(limits);
    }

    /// Returns the largest size that a command can have now.
    pub(crate) fn max_command(&self) -> usize {
        if self.is_crowded() { MAX_CROWDED_COMMAND } else { self.limits().request }
    }

    /// Returns whether the input of all clients takes too much memory.
    #[inline]
    pub(crate) fn is_crowded(&self) -> bool {
        self.input.get() > self.max_input.get()
    }

    /// Returns whether the server stays far from crowded, even if its buffers for input double.
    pub(crate) fn has_spare_input(&self) -> bool {
        self.input.get() < self.max_input.get() / 4
    }

    /// Notes that the input of a client takes `after` bytes instead of `before`.
    pub fn count_input(&self, before: usize, after: usize) {
        self.input.set(self.input.get() - before + after);
    }

    /// Returns the time of the server's latest step.
    #[inline]
    pub(crate) fn now(&self) -> Instant {
        self.step_time.get().unwrap_or(Instant::ZERO)
    }

    /// Returns the clients of this server that a selection means.
    pub(crate) fn select_clients(&self, selection: &Selection) -> Vec<Slot> {
        let ago = self.time_of_day().saturating_sub(selection.asked_at);
        self.clients.borrow().select(selection, self.own_time_of_day().saturating_sub(ago))
    }

    pub(crate) fn kill(&self, clients: &[Slot]) {
        for &slot in clients {
            self.clients.borrow_mut().kill(slot);
        }
        self.orders.set(self.orders.get() + 1);
    }

    /// Returns an id that no other session has, at any server.
    pub fn new_client(&self) -> ClientId {
        self.last_client.set(self.last_client.get().wrapping_add(1));
        ClientId::new(self.last_client.get())
    }

    /// Returns a function that tells the password with which this server logs in at other groups.
    pub fn password(&self) -> impl Fn() -> Option<String> + use<> {
        let users = Arc::clone(&self.users);
        move || users.get().admin_password().cloned()
    }

    /// Returns a number that changes whenever the users do.
    #[inline]
    pub fn users_version(&self) -> u64 {
        self.users.version()
    }

    /// Notes that the store has groups. The keys of a split database are in the order of their
    /// slots from then on, so old cursors would miss some.
    pub fn use_groups(&self, plan: &Plan) {
        self.channel_database.set(plan.channel_database());
        let layout = plan.layout();
        if self.layout.replace(Some(layout)).is_some() {
            return;
        }
        self.has_databases.set(layout != Layout::Strings);
        if layout != Layout::Whole {
            self.cursors.replace(Cursors::new(self.rng().next_u64()));
        }
    }

    /// Sets the error that clients get in place of keys and messages, and disconnects those that
    /// wait for any. `None` ends that.
    pub fn set_refusal(&self, error: Option<&'static str>) {
        if self.refusal.replace(error).is_none() && error.is_some() {
            let clients = self.clients.borrow().listeners();
            self.kill(&clients);
        }
    }

    /// Returns whether the store can do a command at one moment.
    pub fn is_atomic(&self, command: &Command) -> bool {
        let (database, command) = command.split_database();
        self.select(Some(database));
        self.check_together(&[], std::slice::from_ref(command)).is_ok()
    }

    /// Returns how many commands have needed keys of several slots at one moment, and the time
    /// since the last one.
    pub fn cross_slot_commands(&self) -> (u64, Option<Duration>) {
        self.read(&self.cross_slot)
    }

    /// Returns how much memory the input of all clients can take.
    pub fn max_input(&self) -> usize {
        self.max_input.get()
    }
}
