//! What a command gets when the leader runs it.
//!
//! | module | contents |
//! |---|---|
//! | `lookup` | finds other commands, such as those that a script calls |
//! | `waiting` | what a blocking command waits for |
//! | `db` | the data, and the limits on what a command does |
//! | `interrupts` | lets clients end a long script |
//! | `host` | the clock, and what else a command needs of its server |
//! | `words` | reads the arguments |
//! | `reply` | writes the reply |

pub(crate) mod db;
pub(crate) mod host;
pub(crate) mod interrupts;
pub(crate) mod lookup;
pub(crate) mod reply;
pub(crate) mod waiting;
pub(crate) mod watchdog;
pub(crate) mod words;
