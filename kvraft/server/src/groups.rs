//! What a cluster needs to be one of several groups of a store.
//!
//! | module | contents |
//! |---|---|
//! | `member` | takes commands to the groups that have their keys: it drives a [`Member`](kvraft_store::sharding::Member) |
//! | `outgoing` | the links that a server opens to other groups |
//! | `user_requests` | single commands that a server sends to another server for a user |
//! | [`link`] | how groups speak with each other |
//! | `backup` | a file with the backups of all groups |

pub(crate) mod backup;
pub mod link;
pub(crate) mod member;
pub(crate) mod outgoing;
mod user_requests;
