//! The file format of a [`FuzzCase`]: JSON with one line per fault, to be read and edited by
//! people.

use super::{FuzzCase, Subject, System};
use labrpc::{Fault, Plan, World};
use std::fmt;

impl FuzzCase {
    /// Returns this case as JSON.
    ///
    /// # Panics
    /// Never: every case can be written as JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("every case can be written as JSON")
    }

    /// Reads a case from JSON.
    ///
    /// # Errors
    /// If the text isn't JSON, lacks a field, or describes a case that can't run.
    pub fn from_json(text: &str) -> Result<Self, InvalidCase> {
        let case: Self =
            serde_json::from_str(text).map_err(|error| InvalidCase(error.to_string()))?;
        case.check()?;
        Ok(case)
    }

    /// Checks for mistakes that people can make when they edit a file.
    fn check(&self) -> Result<(), InvalidCase> {
        let invalid = |why: String| Err(InvalidCase(why));
        let (keys, groups) = match self.subject.system() {
            System::Raft | System::ShardMaster => (0..=1000, 0..=0),
            System::Kv => (1..=1000, 0..=0),
            System::ShardKv => (1..=1000, 1..=20),
        };
        let phase = |millis: u64| usize::try_from(millis).unwrap_or(usize::MAX);
        for (field, value, range) in [
            ("servers", self.servers, 1..=15),
            ("groups", self.groups, groups),
            ("clients", self.clients, 0..=100),
            ("keys", self.keys, keys),
            ("max_entries", self.max_entries, 1..=1024),
            ("max_in_flight", self.max_in_flight, 1..=64),
            ("fault_phase_ms", phase(self.fault_phase_ms), 0..=600_000),
            ("recovery_limit_ms", phase(self.recovery_limit_ms), 0..=600_000),
        ] {
            if !range.contains(&value) {
                let (system, least, most) = (self.subject, range.start(), range.end());
                return invalid(format!(
                    "`{field}` is {value}, but must be {least} to {most} for {system}"
                ));
            }
        }
        if self.part_bytes == Some(0) {
            return invalid(
                "`part_bytes` is 0; remove the field to save snapshots as a whole".into(),
            );
        }
        if self.snapshots == Some(0) {
            return invalid("`snapshots` is 0; remove the field to take no snapshots".to_string());
        }
        let (nodes, servers) = (self.nodes(), self.all_servers().len());
        for fault in self.faults.0.iter().map(|(_, fault)| fault).chain(&self.lasting_faults) {
            // Crashes and pauses of clients test nothing: they only delay the client's own
            // requests.
            let only_servers =
                matches!(fault, Fault::Crash { .. } | Fault::LoseDisk { .. } | Fault::Pause { .. });
            let (allowed, kind) =
                if only_servers { (servers, "servers") } else { (nodes, "nodes") };
            if let Some(node) = fault.nodes().iter().find(|node| node.index() >= allowed) {
                return invalid(format!(
                    "`{fault}` can't affect {node}: the {kind} are n0 to n{}",
                    allowed - 1
                ));
            }
        }
        self.try_faults(nodes).map_err(InvalidCase)?;
        match self.subject {
            subject if self.steps_during_sync && !subject.is_server() => {
                invalid(format!("{subject} has no `steps_during_sync`: remove the field"))
            }
            Subject::Members if !self.lasting_faults.is_empty() => {
                invalid("members has no `lasting_faults`: use `lose-disk`".into())
            }
            Subject::Kvsrv(topic) => topic.check(self).map_err(InvalidCase),
            _ => Ok(()),
        }
    }

    /// Applies all faults to nodes that do nothing, to find those that can't be applied or have no
    /// effect.
    fn try_faults(&self, nodes: usize) -> Result<(), String> {
        let mut world: World<()> = World::new(self.seed, self.network.clone());
        for _ in 0..nodes {
            world.add(|_| ());
        }
        self.faults.run(&mut world, self.faults.end(), |_| Ok(()))?;
        world.end_faults(self.network.clone());
        let now = world.now();
        let lasting = self.lasting_faults.iter().map(|fault| (now, fault.clone()));
        Plan::new(lasting.collect()).run(&mut world, now, |_| Ok(()))
    }
}

/// The error for text that isn't a valid [`FuzzCase`].
///
/// ```
/// use scenarios::fuzz::{FuzzCase, System};
/// let case = FuzzCase { servers: 0, ..FuzzCase::draw(System::Kv, 1) };
/// let error = FuzzCase::from_json(&case.to_json()).unwrap_err();
/// assert_eq!(error.to_string(), "`servers` is 0, but must be 1 to 15 for kv");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidCase(pub(super) String);

impl fmt::Display for InvalidCase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for InvalidCase {}

/// Stores a value as its [`Display`](fmt::Display) text.
pub(super) mod text {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use std::fmt::Display;
    use std::str::FromStr;

    pub(crate) fn serialize<T: Display, S: Serializer>(
        value: &T,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_str(value)
    }

    pub(crate) fn deserialize<'de, T, D>(from: D) -> Result<T, D::Error>
    where
        T: FromStr<Err: Display>,
        D: Deserializer<'de>,
    {
        String::deserialize(from)?.parse().map_err(Error::custom)
    }
}

/// Stores a fault plan as an array with one string for each fault and its time.
pub(super) mod plan {
    use labrpc::Plan;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(plan: &Plan, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(plan.to_string().lines())
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Plan, D::Error> {
        Vec::<String>::deserialize(from)?.join("\n").parse().map_err(Error::custom)
    }
}

/// Stores faults without times as an array with one string per fault.
pub(super) mod lasting {
    use labrpc::Fault;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(faults: &[Fault], to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(faults.iter().map(Fault::to_string))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Fault>, D::Error> {
        let lines = Vec::<String>::deserialize(from)?;
        lines.iter().map(|line| line.parse().map_err(Error::custom)).collect()
    }
}

/// Stores [`Reads`](kvraft::rsm::Reads) as `log` or `index`.
pub(super) mod reads {
    use kvraft::rsm::Reads;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub(crate) fn serialize<S: Serializer>(reads: &Reads, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(match reads {
            Reads::Log => "log",
            Reads::Index => "index",
        })
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Reads, D::Error> {
        match String::deserialize(from)?.as_str() {
            "log" => Ok(Reads::Log),
            "index" => Ok(Reads::Index),
            other => Err(Error::custom(format_args!("`reads` is `{other}`, not `log` or `index`"))),
        }
    }
}
