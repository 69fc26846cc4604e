//! Turns the solution of lab 3 into a submission, which shows that a student could have written it.

use crate::read_text;
use std::fs;
use std::path::Path;

/// The files of the solution, and their names in the skeleton.
const FILES: [(&str, &str); 9] = [
    ("kvraft/src/client.rs", "clerk.rs"),
    ("kvraft/src/server.rs", "server.rs"),
    ("kvraft/src/rsm/clerk.rs", "rsm/clerk.rs"),
    ("kvraft/src/rsm/message.rs", "rsm/message.rs"),
    ("kvraft/src/rsm/server.rs", "rsm/server.rs"),
    ("kvraft/src/rsm/server/reads.rs", "rsm/server/reads.rs"),
    ("kvraft/src/rsm/service.rs", "rsm/service.rs"),
    ("kvraft/src/rsm/session.rs", "rsm/session.rs"),
    ("kvraft/src/rsm/time.rs", "rsm/time.rs"),
];

/// The file that connects the solution to the simulator.
const ADAPTER: &str = "tests/harness/src/kv_cluster/reference.rs";

/// The modules of the submission.
const LIB: &str = "#![allow(dead_code, unused_imports)]
mod adapter;
mod clerk;
mod server;
mod rsm {
    mod clerk;
    mod message;
    mod server;
    mod service;
    mod session;
    mod time;
    pub use lab::kvraft::rsm::{ClientId, Config, Reads, Seq};
    pub use {clerk::*, message::*, server::*, service::*, session::*, time::*};
}
pub type Lab = server::Server<lab::raft::Raft>;
";

/// What differs in a submission, which has other modules and gets all packages from `lab`.
const REPLACEMENTS: [(&str, &str); 13] = [
    ("use crate::kv", "use lab::kvraft::kv"),
    ("use crate::node", "use lab"),
    ("use crate::simulation", "use lab"),
    ("use kvraft::client", "use crate::clerk"),
    ("use kvraft::kv", "use lab::kvraft::kv"),
    ("use kvraft::", "use crate::"),
    ("use super::{KvImpl, Lab3}", "use lab::Lab3"),
    ("use labrpc", "use lab::labrpc"),
    ("labgob::", "lab::labgob::"),
    ("raft::", "lab::raft::"),
    ("kvlab::raft::", "kvraft::"),
    ("Some(self)", "Some(self.raft())"),
    // The examples in the comments name the original.
    ("/// ```\n/// use", "/// ```ignore\n/// use"),
];

/// Writes the solution over the sources of a skeleton of lab 3 that is given the reference Raft.
pub fn solve_lab3(root: &Path, skeleton: &Path) -> Result<(), String> {
    let adapter = read_text(root, ADAPTER)?;
    let find = |text| adapter.find(text).ok_or(format!("{ADAPTER} no longer has `{text}`"));
    let imports = &adapter[..find("/// The reference solution")?];
    let impls = &adapter[find("impl<R: Consensus + 'static> Lab3")?..];
    let mut files = vec![("adapter.rs", format!("{imports}{impls}"))];
    for (source, name) in FILES {
        files.push((name, read_text(root, source)?));
    }
    for (_, text) in &mut files {
        for (old, new) in REPLACEMENTS {
            *text = text.replace(old, new);
        }
    }
    files.push(("lib.rs", LIB.to_string()));
    for (name, text) in files {
        let path = skeleton.join("src").join(name);
        let folder = path.parent().expect("it is in `src`");
        let written = fs::create_dir_all(folder).and_then(|()| fs::write(&path, text));
        written.map_err(|error| format!("can't write {}: {error}", path.display()))?;
    }
    Ok(())
}
