//! The random cases of one cluster, of several groups, and of changing members.

pub(crate) mod groups;
pub(crate) mod members;
pub(crate) mod server;
