//! Follows the replies that controllers get, to tell a lost shard from a stuck move.

use kvsrv::shards::{ConfigNum, GroupOp, GroupReply, Shard};
use litemap::LiteMap;

/// A request that takes a shard from its old owner, or gives it to the new one.
#[derive(Clone, Copy)]
pub(crate) enum Request {
    Freeze(ConfigNum, Shard),
    Install(ConfigNum, Shard),
    Delete(ConfigNum, Shard),
}

impl Request {
    pub(crate) fn of(op: &GroupOp) -> Option<Self> {
        match *op {
            GroupOp::Freeze { shard, num } => Some(Self::Freeze(num, shard)),
            GroupOp::Install { shard, num, .. } => Some(Self::Install(num, shard)),
            GroupOp::Delete { shard, num } => Some(Self::Delete(num, shard)),
            GroupOp::Client(_) => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Frozen,
    /// The old owner has dropped the shard, and no group has confirmed an install.
    Dropped,
    Installed,
}

/// How far each move of a shard has come.
#[derive(Default)]
pub(crate) struct Handovers(LiteMap<(ConfigNum, Shard), Stage>);

impl Handovers {
    pub(crate) fn record(&mut self, request: Request, reply: &GroupReply) {
        let (Request::Freeze(num, shard)
        | Request::Install(num, shard)
        | Request::Delete(num, shard)) = request;
        let stage = match (request, reply, self.0.get(&(num, shard))) {
            (Request::Freeze(..), GroupReply::Frozen(_), None) => Stage::Frozen,
            (Request::Freeze(..), GroupReply::Moved, Some(Stage::Frozen))
            | (Request::Delete(..), GroupReply::Done, None | Some(Stage::Frozen)) => Stage::Dropped,
            (Request::Install(..), GroupReply::Done, _) => Stage::Installed,
            _ => return,
        };
        self.0.insert((num, shard), stage);
    }

    /// Returns the first move whose shard was dropped, but not installed.
    pub(crate) fn dropped(&self) -> Option<(ConfigNum, Shard)> {
        self.0.iter().find(|(_, stage)| **stage == Stage::Dropped).map(|(it, _)| *it)
    }
}
