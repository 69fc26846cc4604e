//! The random cases of one cluster, of several groups, and of changing members.
//!
//! They run the real server's Raft, forwarding, sessions and state. Their clients never send
//! `SETRANGE` or `INCRBYFLOAT`, and only those of `groups` send `WATCH` and `FLUSHDB`. A case of
//! `members` has no lasting faults. If its leader changes the membership before it notices a dead
//! server, the cluster may lose its majority, and the run is checked only for safety.

pub(crate) mod groups;
pub(crate) mod members;
pub(crate) mod server;
