//! The names of the commands that only servers send, to the leader.

/// The command with which a server asks whether a poll changes anything: see `driver/polls.rs`.
pub(crate) const PROBE: &str = "probe-write";

/// The command with which a server asks whether there are further databases: see
/// `connection/databases.rs`.
pub(crate) const HAS_DATABASES: &str = "has-databases";

/// The command with which a server asks for the deadlines of keys before it pops from them: see
/// `commands/put_back.rs`.
pub(crate) const DEADLINES: &str = "deadlines";

/// The command that undoes a pop from a key with a deadline.
pub(crate) const PUT_BACK: &str = "put-back";

/// The command with which a server asks the leader where to send clients: see `sentinel/choice.rs`.
pub(crate) const CHOOSE_MASTER: &str = "choose-master";
