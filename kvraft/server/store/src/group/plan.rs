//! Which groups a store has, and where its slots should be.

use super::GroupOp;
use kvraft_engine::slots::BySlot;
use labrpc::{Fingerprint, display};
use serde::{Deserialize, Serialize};

/// The lower bits of a plan's version, which count the changes within an [era](Plan::era).
const CHANGES: u64 = u32::MAX as u64;

/// The upper half of a [store's number](Plan::store) tells its layout, because a plan can't get
/// fields. In a store of an earlier version, all bits are random.
const MARK: u64 = u64::MAX << 32;
const SPLIT: u64 = 0x0500_5b17 << 32;
const WHOLE: u64 = 0x0500_a11e << 32;

/// What the databases of a store with groups are. The first join decides that for good.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Layout {
    /// Database 0 is split over all slots, and has only strings. Servers of earlier versions can
    /// take part, so there are no other databases until one is written to.
    #[default]
    Strings,
    /// Database 0 is split in the same way. Each other database is whole.
    Split,
    /// Each database is whole: it lives in one group, and has everything.
    Whole,
}

impl Layout {
    /// Returns the lowest database that isn't split.
    pub fn first_whole_database(self) -> u8 {
        u8::from(self != Self::Whole)
    }
}

/// Names a group. It is random, and stored only in the group's own log. So a cluster that is built
/// anew at the same addresses is another group, and can't confirm a slot that it never got. The
/// default stands for an unknown group.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(u64);

display!(GroupId, self, "g{:x}", self.0);

impl GroupId {
    /// Creates an id from a random number.
    pub fn new(random: u64) -> Self {
        Self(random.max(1))
    }
}

/// The groups of a store, and where its slots should be.
///
/// Every group has a copy. Only the first group makes the next version, so two plans with the same
/// version are equal.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "StoredPlan", into = "StoredPlan")]
#[non_exhaustive]
pub struct Plan {
    /// A random number that all groups of the store have.
    pub store: u64,
    /// Grows with each change.
    pub version: u64,
    /// The groups, in the order in which they have joined.
    pub groups: Vec<Group>,
    /// The highest [number](Group::number) that a group has ever had.
    pub last_number: u32,
    /// The group that should have each slot.
    #[doc(alias = "target assignment")]
    pub wishes: BySlot<GroupId>,
    /// How many bytes each group may give away in a second, as the store counts
    /// [sizes](crate::Values::size).
    pub speed: u64,
    /// Whether each database has its own channels, and `FLUSHALL` clears one after the other. If
    /// not, the store refuses what would need several databases at once.
    pub has_independent_databases: bool,
}

/// The encoding of a [`Plan`], which can't get fields.
#[derive(Serialize, Deserialize)]
struct StoredPlan {
    store: u64,
    version: u64,
    groups: Vec<Group>,
    /// With the bit [`NOT_INDEPENDENT`].
    last_number: u32,
    wishes: BySlot<GroupId>,
    speed: u64,
}

/// Servers up to version 0.8.0 only copy this bit. The stores that they have founded lack it.
const NOT_INDEPENDENT: u32 = 1 << 31;

impl From<StoredPlan> for Plan {
    fn from(StoredPlan { store, version, groups, last_number, wishes, speed }: StoredPlan) -> Self {
        let has_independent_databases = last_number & NOT_INDEPENDENT == 0;
        let last_number = last_number & !NOT_INDEPENDENT;
        Self { store, version, groups, last_number, wishes, speed, has_independent_databases }
    }
}

impl From<Plan> for StoredPlan {
    fn from(plan: Plan) -> Self {
        let Plan { store, version, groups, mut last_number, wishes, speed, .. } = plan;
        if !plan.has_independent_databases {
            last_number |= NOT_INDEPENDENT;
        }
        Self { store, version, groups, last_number, wishes, speed }
    }
}

/// A group in a [`Plan`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Group {
    /// Its name for other groups.
    pub id: GroupId,
    /// Its name for people, from 1.
    pub number: u32,
    /// The addresses of its servers. Empty after a restore, until the group has joined again.
    pub servers: Vec<String>,
    /// Whether it stays in the store.
    pub standing: Standing,
}

/// Whether a group stays in its store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Standing {
    /// It can have slots.
    Stays,
    /// It gives its slots away, and is removed from the plan then.
    Leaves,
    /// A person has said that it is gone for good. The others serve its slots, without its keys.
    Lost,
}

impl Plan {
    /// The [speed](Plan::speed) of a new store.
    pub const SPEED: u64 = 32_000_000;

    /// Creates the plan of a store with one group.
    pub fn new(first: GroupId, servers: Vec<String>) -> Self {
        let mut plan = Self {
            store: first.0,
            version: 1,
            groups: Vec::new(),
            last_number: 0,
            wishes: BySlot::all(first),
            speed: Self::SPEED,
            has_independent_databases: true,
        };
        plan.add(first, servers);
        plan
    }

    /// Sets the layout of a [new](Self::new) store.
    #[must_use]
    pub fn with_layout(mut self, layout: Layout) -> Self {
        match layout {
            Layout::Strings => {}
            Layout::Split => self.store = SPLIT | self.store & !MARK,
            Layout::Whole => self.store = WHOLE | self.store & !MARK,
        }
        self
    }

    /// Returns the layout of the store.
    #[inline]
    pub fn layout(&self) -> Layout {
        match self.store & MARK {
            SPLIT => Layout::Split,
            WHOLE => Layout::Whole,
            _ => Layout::Strings,
        }
    }

    /// Returns the only database that has pub/sub, or `None` if each has its own channels.
    pub fn channel_database(&self) -> Option<u8> {
        (!self.has_independent_databases).then_some(self.layout().first_whole_database())
    }

    /// Returns a `Found`, an `Enter` or a `Ready` in the form for the store's layout.
    pub fn guard(&self, op: GroupOp) -> GroupOp {
        if self.layout() == Layout::Strings { op } else { GroupOp::WithDatabases(Box::new(op)) }
    }

    /// Adds a group without slots.
    pub fn add(&mut self, id: GroupId, servers: Vec<String>) {
        self.last_number = self.last_number.saturating_add(1);
        self.groups.push(Group {
            id,
            number: self.last_number,
            servers,
            standing: Standing::Stays,
        });
    }

    /// Iterates over the groups that aren't lost.
    pub fn living(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().filter(|group| group.standing != Standing::Lost)
    }

    /// Returns a group, unless it is lost or not in the plan.
    pub fn group(&self, id: GroupId) -> Option<&Group> {
        self.living().find(|group| group.id == id)
    }

    /// Returns the first version since a group was last declared lost.
    ///
    /// That group may have made plans and moves of which the others know nothing. So the versions
    /// of plans, and the numbers of its slots, jump beyond all that it can have used.
    pub fn era(&self) -> u64 {
        self.version & !CHANGES
    }

    /// Returns the version of the next plan, if that declares a group lost.
    pub fn next_era(&self) -> u64 {
        (self.version | CHANGES).saturating_add(1)
    }

    /// Prepares the plan for a restored store, which must never speak with the old one. Groups from
    /// backups with different plans don't fit together either.
    pub(super) fn detach(&mut self) {
        let mut store = Fingerprint::default();
        store.word(self.store);
        store.word(self.version);
        *self = Self { store: store.value(), ..self.clone() }.with_layout(self.layout());
        for group in &mut self.groups {
            group.servers.clear();
        }
    }
}
