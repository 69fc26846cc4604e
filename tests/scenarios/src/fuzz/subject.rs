//! Everything that can be fuzzed: the systems of the labs, and the real server.

use super::json::InvalidCase;
use super::shrink::{self, Shrunk};
use super::{FuzzCase, System, Topic, events, groups, members, server, syncs};
use crate::catalogue::Catalogue;
use crate::suites::Scenario;
use harness::Failure;
use harness::run::{Options, Report};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;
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
#[non_exhaustive]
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

    /// Returns the `system` in the settings of a case.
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
    fn is_server(self) -> bool {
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
        let unknown = || de::Error::custom(format_args!("unknown system `{name}`"));
        Self::all().find(|it| it.name() == name).ok_or_else(unknown)
    }
}

/// The name of [`AnyCase::steps_during_sync`] in a file.
const STEPS_DURING_SYNC: &str = "steps_during_sync";

/// Runs a case with these options.
pub type CaseRunner = Arc<dyn Fn(&Options) -> Report + Send + Sync>;

/// A random case of any [`Subject`].
///
/// ```
/// use scenarios::fuzz::{AnyCase, Subject};
/// let case = AnyCase::draw(Subject::Server, 17);
/// assert_eq!(AnyCase::from_json(&case.to_json()), Ok(case));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AnyCase {
    /// What is tested.
    pub subject: Subject,
    /// The settings of the run. For [`Subject::Server`], `clients` is the number of clients of each server, `operations`
    /// that of all commands, and `system` has no meaning. The same holds for [`Subject::Groups`], where `groups` doesn't count the
    /// first group, and `keys` is the number of keys that the store begins with. For [`Subject::Members`], `servers` counts addresses.
    pub settings: FuzzCase,
    /// Whether the real server takes [steps during syncs](labrpc::Process::steps_during_sync). It
    /// does in each drawn case. In a file, the default is false.
    pub steps_during_sync: bool,
}

impl From<FuzzCase> for AnyCase {
    fn from(settings: FuzzCase) -> Self {
        Self { subject: settings.system.into(), settings, steps_during_sync: false }
    }
}

impl AnyCase {
    /// Draws a random case. The same seed gives the same case.
    pub fn draw(subject: Subject, seed: u64) -> Self {
        let mut settings = match subject {
            Subject::Lab(system) => FuzzCase::draw(system, seed),
            Subject::Server => server::draw(seed),
            Subject::Groups => groups::draw(seed),
            Subject::Members => members::draw(seed),
            Subject::Kvsrv(topic) => topic.draw(seed),
        };
        if subject.is_server() {
            syncs::add_slow_disks(&mut settings);
        }
        Self { subject, settings, steps_during_sync: subject.is_server() }
    }

    /// Draws a random case for the solutions of a catalogue.
    ///
    /// The chapters let a service propose each copy of a request. If Raft sent only a few entries
    /// in a round trip, such a log would grow faster than it is committed. So only the reference
    /// services get these settings.
    pub fn draw_for(catalogue: &Catalogue, subject: Subject, seed: u64) -> Self {
        let mut case = Self::draw(subject, seed);
        if !catalogue.is_reference() && subject != Subject::Lab(System::Raft) {
            case.settings.max_entries = 64;
        }
        case
    }

    /// Returns a case of the same subject with other settings.
    #[must_use]
    pub fn with_settings(&self, settings: FuzzCase) -> Self {
        Self { settings, ..*self }
    }

    /// Returns this case as JSON.
    pub fn to_json(&self) -> String {
        let json = self.settings.to_json();
        let mut fields = system_field(self.subject.name());
        if self.steps_during_sync {
            fields = format!("{fields},\n  \"{STEPS_DURING_SYNC}\": true");
        }
        // Quotes in a text have a backslash, so this can only be the field.
        json.replacen(&system_field(self.settings.system.name()), &fields, 1)
    }

    /// Reads a case from JSON.
    ///
    /// # Errors
    /// As [`FuzzCase::from_json`].
    pub fn from_json(text: &str) -> Result<Self, InvalidCase> {
        let mut json = serde_json::from_str::<Value>(text).unwrap_or_default();
        let mut others = Subject::all().filter(|it| !matches!(it, Subject::Lab(_)));
        let Some(subject) = others.find(|it| json["system"] == it.name()) else {
            return FuzzCase::from_json(text).map(Self::from);
        };
        let system = subject.system().name();
        json["system"] = system.into();
        let mut steps_during_sync = false;
        if subject.is_server()
            && let Some(value) = json.as_object_mut().and_then(|it| it.remove(STEPS_DURING_SYNC))
        {
            let invalid = || format!("`{STEPS_DURING_SYNC}` is {value}, but must be true or false");
            steps_during_sync = value.as_bool().ok_or_else(|| InvalidCase(invalid()))?;
        }
        let settings = FuzzCase::from_json(&json.to_string());
        let settings = settings.map_err(|it| it.with_system(system, subject.name()))?;
        if let Subject::Kvsrv(topic) = subject {
            topic.check(&settings).map_err(InvalidCase)?;
        }
        if subject == Subject::Members && !settings.lasting_faults.is_empty() {
            return Err(InvalidCase("members has no `lasting_faults`: use `lose-disk`".into()));
        }
        Ok(Self { subject, settings, steps_during_sync })
    }

    /// Returns what runs this case, or `None` if the catalogue can't.
    pub fn runner(&self, catalogue: &Catalogue) -> Option<CaseRunner> {
        let (case, whole) = (self.settings.clone(), self.clone());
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
            Subject::Server => Some(Arc::new(move |options| server::run(&whole, options))),
            Subject::Groups => Some(Arc::new(move |options| groups::run(&whole, options))),
            Subject::Members => Some(Arc::new(move |options| members::run(&whole, options))),
        }
    }

    /// Shrinks a failing case, as [`shrink::shrink`] does.
    pub fn shrink(
        &self,
        failure: &Failure,
        attempts: usize,
        mut fails: impl FnMut(&Self) -> Option<Failure>,
    ) -> Shrunk {
        shrink::shrink(&self.settings, failure, attempts, |settings| {
            fails(&self.with_settings(settings.clone()))
        })
    }
}

fn system_field(name: &str) -> String {
    format!("\"system\": \"{name}\"")
}

impl Serialize for AnyCase {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if let Subject::Lab(_) = self.subject {
            return self.settings.serialize(to);
        }
        serde_json::from_str::<Value>(&self.to_json()).expect("it is JSON").serialize(to)
    }
}

impl<'de> Deserialize<'de> for AnyCase {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(from)?;
        Self::from_json(&json.to_string()).map_err(de::Error::custom)
    }
}
