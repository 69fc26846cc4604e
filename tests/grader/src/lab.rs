//! The labs, each handed in as a crate of its own.

use scenarios::catalogue::PARTS;
use scenarios::suites::kvsrv;
use serde::{Deserialize, Serialize};

/// A lab. The crate of a lab can depend on those of the labs before it, except that `moves` can't
/// use `lab4b`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Lab {
    /// A single server that does each operation once.
    Once,
    /// A single server with versions, and a lock.
    Versions,
    /// Raft.
    Lab2,
    /// A key/value service.
    Lab3,
    /// A replicated state machine, and a store on it.
    Rsm,
    /// The shard master.
    Lab4A,
    /// A sharded key/value store.
    Lab4B,
    /// A sharded store whose shards a controller moves.
    Moves,
}

impl Lab {
    /// Returns all labs, in order.
    pub fn all() -> impl Iterator<Item = Self> + Clone {
        use Lab::{Lab2, Lab3, Lab4A, Lab4B, Moves, Once, Rsm, Versions};
        [Once, Versions, Lab2, Lab3, Rsm, Lab4A, Lab4B, Moves].into_iter()
    }

    /// Returns the package, the title, the catalogue and the parts.
    fn row(self) -> (&'static str, &'static str, &'static str, &'static [&'static str]) {
        match self {
            Self::Once => ("once", "once", "Catalogue::of_once::<once::Lab>()", &["once"]),
            Self::Versions => (
                "versions",
                "versions",
                "Catalogue::of_versions::<versions::Lab>()",
                &["versions", "lock"],
            ),
            Self::Lab2 => {
                ("lab2", "2", "Catalogue::of_raft::<lab2::Raft>()", &["2a", "2b", "2c", "2d", "2x"])
            }
            Self::Lab3 => ("lab3", "3", "Catalogue::of_kv::<lab3::Lab>()", &["3a", "3b", "3x"]),
            Self::Rsm => {
                ("rsm", "rsm", "Catalogue::of_rsm::<rsm::Lab>()", &["rsm", "replicas", "snapshots"])
            }
            Self::Lab4A => ("lab4a", "4A", "Catalogue::of_master::<lab4a::Lab>()", &["4a"]),
            Self::Lab4B => ("lab4b", "4B", "Catalogue::of_shards::<lab4b::Lab>()", &["4b", "4x"]),
            Self::Moves => (
                "moves",
                "moves",
                "Catalogue::of_moves::<moves::Lab>()",
                &["moves", "recovery", "controllers"],
            ),
        }
    }

    /// Returns the name of the lab's package: `lab4a`.
    pub fn package(self) -> &'static str {
        self.row().0
    }

    /// Returns the lab with this package name.
    pub fn of_package(package: &str) -> Option<Self> {
        Self::all().find(|lab| lab.package() == package)
    }

    /// Returns the lab's number or name as shown in grades: `4A`.
    pub fn title(self) -> &'static str {
        self.row().1
    }

    /// Returns the Rust expression that creates the catalogue of scenarios for a submission's solution.
    pub fn catalogue(self) -> &'static str {
        self.row().2
    }

    /// Whether a part belongs to this lab. Part 4X belongs to lab 4B.
    pub fn has(self, part: &str) -> bool {
        self.row().3.contains(&part)
    }
}

/// Returns the parts of all labs.
pub(crate) fn all_parts() -> impl Iterator<Item = &'static str> {
    PARTS.iter().chain(&kvsrv::PARTS).map(|(part, _)| *part)
}
