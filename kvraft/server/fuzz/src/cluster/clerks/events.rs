//! What cases with clerks count.

pub const ANSWERED: &str = "a clerk gets its reply";
pub const NOT_DONE: &str = "a clerk says that nothing was done";
pub const UNKNOWN: &str = "a write of a clerk stays in doubt";
pub const SCRIPT_ERROR: &str = "a script writes, and imitates an error of the cluster";
pub const AFTER_TIMEOUT: &str = "a write in doubt is resumed after a timeout";
pub const AFTER_CANCEL: &str = "a write in doubt is resumed after it was cancelled";
pub const RELEASED: &str = "a running call is released";
pub const FORWARDED: &str = "a pin goes to a server of another group";
pub const REROUTED: &str = "a pin gets REROUTE";
pub const NOT_SENT: &str = "a pin gets NOTSENT";
pub const FIRST_JOIN: &str = "a write from before the first join goes on after it";
pub const RECALLED: &str = "a group repeats a lost reply after its slot has moved";
pub const REPEATED_WRITE: &str = "a write of a clerk is delivered again";
pub const REPEATED_BETWEEN: &str = "a request between groups is delivered again";
pub const REPEATED_WITHIN: &str = "a message within a group is delivered again";

pub const CLERK_EVENTS: &[&str] = &[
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
