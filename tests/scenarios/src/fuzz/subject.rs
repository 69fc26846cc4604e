//! Everything that can be fuzzed: the systems of the labs, and the real server.

use super::{FuzzCase, System, Topic, events, groups, members, server, syncs};
use crate::catalogue::Catalogue;
use crate::suites::Scenario;
use harness::run::{Options, Report};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;
use std::sync::Arc;

/// Something that can be fuzzed.
///
/// ```
/// use scenarios::fuzz::{Subject, System};
/// assert_eq!(Subject::from(System::Kv).name(), "kv");
/// assert_eq!(Subject::Server.to_string(), "server");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    /// A system of the labs.
    Lab(System),
    /// The real server: gateways with clients of their own.
    Server,
    /// The real server with several groups.
    Groups,
    /// A lab of the course since 2024 or 2025.
    Kvsrv(Topic),
    /// The real server, while servers are added, replaced and removed.
    Members,
}

impl Subject {
    /// Everything that can be fuzzed.
    pub fn all() -> impl Iterator<Item = Self> {
        let labs = System::ALL.into_iter().map(Self::Lab);
        labs.chain([Self::Server, Self::Groups, Self::Members]).chain(Topic::all().map(Self::Kvsrv))
    }

    /// Returns everything that a catalogue can fuzz.
    pub fn of(catalogue: &Catalogue) -> Vec<Self> {
        let is_there = |subject: &Self| match *subject {
            Self::Lab(system) => catalogue.fuzz_target(system).is_some(),
            Self::Server | Self::Groups | Self::Members => catalogue.is_reference(),
            Self::Kvsrv(topic) => catalogue.solution(topic).is_some(),
        };
        Self::all().filter(is_there).collect()
    }

    /// Returns the name, as used in commands and files.
    pub fn name(self) -> &'static str {
        &self.path()["fuzz/".len()..]
    }

    /// Returns the name in commands that have scenarios too.
    pub fn path(self) -> &'static str {
        match self {
            Self::Lab(System::Raft) => "fuzz/raft",
            Self::Lab(System::Kv) => "fuzz/kv",
            Self::Lab(System::ShardMaster) => "fuzz/shardmaster",
            Self::Lab(System::ShardKv) => "fuzz/shardkv",
            Self::Server => "fuzz/server",
            Self::Groups => "fuzz/groups",
            Self::Members => "fuzz/members",
            Self::Kvsrv(topic) => topic.path(),
        }
    }

    /// Returns the scenario that reports show.
    pub fn scenario(self) -> Scenario {
        Scenario { name: self.name(), ..self.system().scenario() }
    }

    /// Returns the system of the labs that has the same nodes.
    pub(crate) fn system(self) -> System {
        match self {
            Self::Lab(system) => system,
            // Its only nodes are the servers.
            Self::Server | Self::Members => System::Raft,
            // The first group has the place of the shard master.
            Self::Groups => System::ShardKv,
            Self::Kvsrv(topic) => topic.system(),
        }
    }

    /// Returns whether this is the real server.
    pub(super) fn is_server(self) -> bool {
        matches!(self, Self::Server | Self::Groups | Self::Members)
    }

    /// Returns the rare events that fuzzing should reach.
    pub fn events(self) -> Vec<events::Event> {
        match self {
            Self::Lab(system) => events::of(system).collect(),
            Self::Server => events::SERVER.to_vec(),
            Self::Groups => events::GROUPS.to_vec(),
            Self::Members => events::MEMBERS.to_vec(),
            Self::Kvsrv(topic) => topic.events().to_vec(),
        }
    }
}

impl From<System> for Subject {
    fn from(system: System) -> Self {
        Self::Lab(system)
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for Subject {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Subject {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let name = String::deserialize(from)?;
        let names = Self::all().map(Self::name).collect::<Vec<_>>().join(", ");
        let unknown =
            || de::Error::custom(format_args!("unknown system `{name}`: use one of {names}"));
        Self::all().find(|it| it.name() == name).ok_or_else(unknown)
    }
}

/// Runs a case with these options.
pub type CaseRunner = Arc<dyn Fn(&Options) -> Report + Send + Sync>;

impl FuzzCase {
    /// Draws a random case. The same seed gives the same case.
    pub fn draw(subject: impl Into<Subject>, seed: u64) -> Self {
        let subject = subject.into();
        let mut case = match subject {
            Subject::Lab(system) => Self::draw_for_lab(system, seed),
            Subject::Server => server::draw(seed),
            Subject::Groups => groups::draw(seed),
            Subject::Members => members::draw(seed),
            Subject::Kvsrv(topic) => topic.draw(seed),
        };
        if subject.is_server() {
            syncs::add_slow_disks(&mut case);
        }
        Self { subject, steps_during_sync: subject.is_server(), ..case }
    }

    /// Draws a random case for the solutions of a catalogue.
    ///
    /// The chapters let a service propose each copy of a request. If Raft sent only a few entries
    /// in a round trip, such a log would grow faster than it is committed. So only the reference
    /// services get these settings.
    pub fn draw_for(catalogue: &Catalogue, subject: Subject, seed: u64) -> Self {
        let mut case = Self::draw(subject, seed);
        if !catalogue.is_reference() && subject != Subject::Lab(System::Raft) {
            case.max_entries = 64;
        }
        case
    }

    /// Returns what runs this case, or `None` if the catalogue can't.
    pub fn runner(&self, catalogue: &Catalogue) -> Option<CaseRunner> {
        let case = self.clone();
        match self.subject {
            Subject::Lab(system) => {
                let target = catalogue.fuzz_target(system)?;
                Some(Arc::new(move |options| target.run(&case, options)))
            }
            Subject::Kvsrv(topic) => {
                let solution = catalogue.solution(topic)?;
                Some(Arc::new(move |options| topic.run(solution, &case, options)))
            }
            _ if !catalogue.is_reference() => None,
            Subject::Server => Some(Arc::new(move |options| server::run(&case, options))),
            Subject::Groups => Some(Arc::new(move |options| groups::run(&case, options))),
            Subject::Members => Some(Arc::new(move |options| members::run(&case, options))),
        }
    }
}
