//! The table of a server's connections, for `CLIENT LIST` and `CLIENT KILL`.

use crate::mailbox::{ByKind, TopicKind};
use crate::users::DatabaseSet;
use labrpc::Instant;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::mem;
use std::net::SocketAddr;
use std::ops::{Index, IndexMut};
use std::time::Duration;

/// Each server has this many ids for its clients, so an id means one client in the cluster.
const IDS_PER_SERVER: u64 = 1_000_000_000_000;

/// By how much the clocks of two servers may differ for a [`Selection`].
const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);

/// What a connection is doing. It reports this whenever it has worked.
#[derive(Clone, Copy, Default)]
pub(crate) struct Activity {
    pub last_command: Option<LastCommand>,
    pub database: u8,
    /// How many commands it has sent since `MULTI`.
    pub queued: Option<usize>,
    /// How much memory its unanswered commands take.
    pub input: usize,
    pub is_blocked: bool,
    pub is_resp3: bool,
    pub has_used_store: bool,
}

/// The latest command of a client. Each command copies this, so the names are thin references.
#[derive(Clone, Copy)]
pub(crate) struct LastCommand {
    pub name: &'static &'static str,
    pub subcommand: Option<&'static &'static str>,
    pub at: Instant,
}

/// What the server knows of a connection.
#[derive(Default)]
pub(crate) struct Client {
    pub id: u64,
    /// The number by which the runtime knows it.
    pub number: usize,
    pub address: Option<SocketAddr>,
    /// The address of this server that it has connected to.
    pub local_address: Option<SocketAddr>,
    /// When it has connected, by this server's time of day.
    pub opened: Duration,
    /// Empty until it has logged in.
    pub user: String,
    pub name: Vec<u8>,
    /// The name and the version of its library.
    pub library: [Vec<u8>; 2],
    /// How many channels, patterns and shard channels it has subscribed to.
    pub subscriptions: ByKind<usize>,
    /// How many bytes of replies and messages wait until it reads.
    pub unsent: usize,
    pub activity: Activity,
    pub is_killed: bool,
    /// Whether its login waits, because many others from its address have failed. The client
    /// may still be logged in from before.
    pub is_login_delayed: bool,
}

impl Client {
    fn is_subscribed(&self) -> bool {
        TopicKind::ALL.iter().any(|&kind| self.subscriptions[kind] > 0)
    }

    /// Returns its line of `CLIENT LIST`.
    pub(crate) fn describe(&self, time_of_day: Duration, now: Instant) -> String {
        let Self { id, user, unsent, subscriptions, activity, .. } = self;
        let Activity { database, input, .. } = activity;
        let mut flags = String::new();
        for (flag, is_set) in [
            ('P', self.is_subscribed()),
            ('x', activity.queued.is_some()),
            ('b', activity.is_blocked),
        ] {
            if is_set {
                flags.push(flag);
            }
        }
        let flags = if flags.is_empty() { "N" } else { &flags };
        let age = time_of_day.saturating_sub(self.opened).as_secs();
        let idle = activity.last_command.map_or(age, |it| now.since(it.at).as_secs());
        let command = match activity.last_command {
            Some(LastCommand { name, subcommand: Some(subcommand), .. }) => {
                format!("{name}|{subcommand}")
            }
            Some(LastCommand { name, .. }) => (*name).into(),
            None => "NULL".into(),
        };
        let address = self.address.map_or_default(|it| it.to_string());
        let local = self.local_address.map_or_default(|it| it.to_string());
        let [name, library, version] =
            [&self.name, &self.library[0], &self.library[1]].map(|it| String::from_utf8_lossy(it));
        // This server lacks the buffers with the size 0, but redis-py fails without their fields.
        format!(
            "id={id} addr={address} laddr={local} name={name} age={age} idle={idle} \
             flags={flags} db={database} \
             sub={} psub={} ssub={} multi={} qbuf={input} qbuf-free=0 argv-mem=0 obl=0 oll=0 \
             omem={unsent} tot-mem={} cmd={command} user={user} resp={} lib-name={library} \
             lib-ver={version} server={}\n",
            subscriptions.channels,
            subscriptions.patterns,
            subscriptions.shard_channels,
            activity.queued.map_or(-1, |count| count as i64),
            input + unsent,
            if activity.is_resp3 { 3 } else { 2 },
            id / IDS_PER_SERVER + 1,
        )
    }
}

/// The clients that a command is about. A client must meet all conditions. Servers send this to
/// each other, without the names of the fields.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Selection {
    /// The id of the client that asks.
    pub asker: u64,
    pub skips_asker: bool,
    /// The databases whose clients the asker may see.
    pub databases: DatabaseSet,
    /// When it has asked, by the leader's time of day.
    pub asked_at: Duration,
    pub ids: Option<BTreeSet<u64>>,
    pub address: Option<String>,
    pub user: Option<String>,
    /// In lower case.
    pub kind: Option<String>,
    pub min_age: Duration,
}

impl Selection {
    /// Returns whether a client meets all conditions. `asked_at` is by this server's own clock.
    fn contains(&self, client: &Client, asked_at: Duration) -> bool {
        // A server that starts finds old questions in its log. They don't mean its new clients.
        if client.opened > asked_at.saturating_add(CLOCK_TOLERANCE) {
            return false;
        }
        let is_asker = client.id == self.asker;
        let is_visible = is_asker || self.databases.contains(client.activity.database);
        if !is_visible || (is_asker && self.skips_asker) {
            return false;
        }
        let kind = if client.is_subscribed() { "pubsub" } else { "normal" };
        let has_address = |address: &String| address.parse().ok() == client.address;
        asked_at.saturating_sub(client.opened) >= self.min_age
            && self.ids.as_ref().is_none_or(|ids| ids.contains(&client.id))
            && self.address.as_ref().is_none_or(|it| client.address.is_some() && has_address(it))
            && self.user.as_ref().is_none_or(|user| *user == client.user)
            && self.kind.as_ref().is_none_or(|wanted| wanted == kind)
    }
}

/// The place of a connection in the table.
#[derive(Clone, Copy)]
pub(crate) struct Slot(usize);

#[derive(Default)]
pub(crate) struct Clients {
    slots: Vec<Option<Client>>,
    free: Vec<Slot>,
    first_id: u64,
    /// How many clients have ever connected.
    pub total: u64,
    /// The numbers of the connections that must look at their orders.
    woken: Vec<usize>,
}

impl Clients {
    /// Sets the number of this server, from 0, before the first client connects.
    pub(crate) fn set_server(&mut self, number: u16) {
        self.first_id = u64::from(number) * IDS_PER_SERVER;
    }

    pub(crate) fn add(&mut self, time_of_day: Duration) -> Slot {
        self.total += 1;
        let id = self.first_id + self.total;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            Slot(self.slots.len() - 1)
        });
        self.slots[slot.0] = Some(Client { id, opened: time_of_day, ..Client::default() });
        slot
    }

    pub(crate) fn remove(&mut self, slot: Slot) {
        self.slots[slot.0] = None;
        self.free.push(slot);
    }

    /// Returns the selected clients. `asked_at` is that of the selection, by this server's clock.
    pub(crate) fn select(&self, selection: &Selection, asked_at: Duration) -> Vec<Slot> {
        let mut slots = Vec::new();
        for (index, client) in self.slots.iter().enumerate() {
            let Some(client) = client else { continue };
            if !client.is_killed && selection.contains(client, asked_at) {
                slots.push(Slot(index));
            }
        }
        slots
    }

    pub(crate) fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// Returns the clients that have sent a command for keys.
    pub(crate) fn users_of_store(&self) -> Vec<Slot> {
        self.alive(|client| client.activity.has_used_store)
    }

    /// Returns the clients that wait for keys or messages.
    pub(crate) fn listeners(&self) -> Vec<Slot> {
        self.alive(|client| client.activity.is_blocked || client.is_subscribed())
    }

    fn alive(&self, is_meant: impl Fn(&Client) -> bool) -> Vec<Slot> {
        let is_meant = |client: &Client| is_meant(client) && !client.is_killed;
        let all = (0..self.slots.len()).map(Slot);
        all.filter(|slot| self.slots[slot.0].as_ref().is_some_and(is_meant)).collect()
    }

    /// Orders a connection to close, once its command under way is answered.
    pub(crate) fn kill(&mut self, slot: Slot) {
        if !mem::replace(&mut self[slot].is_killed, true) {
            self.woken.push(self[slot].number);
        }
    }

    pub(crate) fn wake_all(&mut self) {
        self.woken.extend(self.slots.iter().flatten().map(|client| client.number));
    }

    /// Moves the numbers of the connections with new orders to the end of `connections`.
    pub(crate) fn take_woken(&mut self, connections: &mut Vec<usize>) {
        connections.append(&mut self.woken);
    }
}

const STAYS: &str = "a connection keeps its slot";

impl Index<Slot> for Clients {
    type Output = Client;

    fn index(&self, slot: Slot) -> &Client {
        self.slots[slot.0].as_ref().expect(STAYS)
    }
}

impl IndexMut<Slot> for Clients {
    #[inline]
    fn index_mut(&mut self, slot: Slot) -> &mut Client {
        self.slots[slot.0].as_mut().expect(STAYS)
    }
}
