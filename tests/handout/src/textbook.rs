//! Turns the solution of lab 3 into a submission, which shows that a student could have written it.

use crate::read_text;
use std::fs;
use std::path::Path;

/// The files of the solution, and their names in the skeleton.
const FILES: [(&str, &str); 5] = [
    ("kvraft/src/client.rs", "clerk.rs"),
    ("kvraft/src/common.rs", "message.rs"),
    ("kvraft/src/server.rs", "server.rs"),
    ("tests/harness/src/kv_cluster/textbook.rs", "adapter.rs"),
    ("docs/labs/lab3/src/lib.rs", "lib.rs"),
];

/// What differs in a submission, which has other modules and gets all packages from `lab`.
const REPLACEMENTS: [(&str, &str); 14] = [
    ("use crate::common", "use crate::message"),
    ("use crate::kv", "use lab::kvraft::kv"),
    ("use crate::node", "use lab"),
    ("use crate::rsm", "use lab::kvraft::rsm"),
    ("use crate::simulation", "use lab"),
    ("use kvraft::client", "use crate::clerk"),
    ("use kvraft::common", "use crate::message"),
    ("use kvraft::kv", "use lab::kvraft::kv"),
    ("use kvraft::server", "use crate::server"),
    ("use labrpc", "use lab::labrpc"),
    ("use raft", "use lab::raft"),
    ("labgob::", "lab::labgob::"),
    ("raft::Message", "lab::raft::Message"),
    (
        "pub use server::Server;",
        "mod adapter;\npub type Server = server::Server<lab::RecordingRaft<Raft>>;",
    ),
];

/// Writes the solution over the sources of a skeleton of lab 3 that is given the reference Raft.
pub fn solve_lab3(root: &Path, skeleton: &Path) -> Result<(), String> {
    for (source, name) in FILES {
        let mut text = read_text(root, source)?;
        for (old, new) in REPLACEMENTS {
            text = text.replace(old, new);
        }
        let path = skeleton.join("src").join(name);
        fs::write(&path, text)
            .map_err(|error| format!("can't write {}: {error}", path.display()))?;
    }
    Ok(())
}
