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

pub mod db;
pub mod host;
pub mod interrupts;
pub mod lookup;
pub mod reply;
pub mod waiting;
pub mod watchdog;
pub mod words;
