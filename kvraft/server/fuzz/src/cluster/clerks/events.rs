//! What cases with clerks count.

pub(crate) const ANSWERED: &str = "a clerk gets its reply";
pub(crate) const NOT_DONE: &str = "a clerk says that nothing was done";
pub(crate) const UNKNOWN: &str = "a write of a clerk stays in doubt";
pub(crate) const SCRIPT_ERROR: &str = "a script writes, and imitates an error of the cluster";
pub(crate) const AFTER_TIMEOUT: &str = "a write in doubt is resumed after a timeout";
pub(crate) const AFTER_CANCEL: &str = "a write in doubt is resumed after it was cancelled";
pub(crate) const RELEASED: &str = "a running call is released";
pub(crate) const FORWARDED: &str = "a pin goes to a server of another group";
pub(crate) const REROUTED: &str = "a pin gets REROUTE";
pub(crate) const NOT_SENT: &str = "a pin gets NOTSENT";
pub(crate) const FIRST_JOIN: &str = "a write from before the first join goes on after it";
pub(crate) const RECALLED: &str = "a group repeats a lost reply after its slot has moved";
pub(crate) const REPEATED_WRITE: &str = "a write of a clerk is delivered again";
pub(crate) const REPEATED_BETWEEN: &str = "a request between groups is delivered again";
pub(crate) const REPEATED_WITHIN: &str = "a message within a group is delivered again";

pub(crate) const CLERK_EVENTS: &[&str] = &[
    ANSWERED,
    NOT_DONE,
    UNKNOWN,
    SCRIPT_ERROR,
    AFTER_TIMEOUT,
    AFTER_CANCEL,
    RELEASED,
    FORWARDED,
    REROUTED,
    NOT_SENT,
    FIRST_JOIN,
    RECALLED,
    REPEATED_WRITE,
    REPEATED_BETWEEN,
    REPEATED_WITHIN,
];
