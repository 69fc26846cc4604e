//! The voters of a group, with the addresses at which other groups reach them.
//!
//! A reply names the leader by its *place* among the addresses in the plan. So the order of the
//! voters must stay that of the plan, also when a server is replaced and gets a higher id.

use crate::group::Membership;
use kvraft_engine::{AddedServer, is_same_address};
use labrpc::NodeId;
use raft::Members;

/// Stands at an address of the plan while its new server doesn't vote yet.
const VACANT: NodeId = NodeId::new(u16::MAX);

pub(crate) struct Voters {
    /// The voters. Other groups know them by their places here.
    pub servers: Vec<(NodeId, String)>,
    /// The servers with which the cluster began.
    initial: Vec<(NodeId, String)>,
    /// The versions of the configuration and of the plan that `servers` follows.
    versions: (u64, Option<u64>),
}

impl Voters {
    pub(crate) fn new(initial: Vec<(NodeId, String)>) -> Self {
        Self { servers: initial.clone(), initial, versions: (0, None) }
    }

    /// Follows the committed configuration, in the order of the plan.
    pub(crate) fn follow(&mut self, members: &Members, own: Option<&Membership>) {
        let versions = (members.version, own.map(|it| it.plan().version));
        if self.versions == versions {
            return;
        }
        self.versions = versions;
        let voters = members.servers.iter().filter(|it| it.is_voter);
        self.servers = voters.filter_map(|it| Some((it.id, self.address_of(it)?))).collect();

        // A replacement at the same address keeps the place, also in a group that joins later.
        let first_place =
            |address: &str| self.initial.iter().position(|it| is_same_address(&it.1, address));
        self.servers.sort_by_key(|it| first_place(&it.1).unwrap_or(usize::MAX));

        let planned = own.and_then(|it| it.plan().group(it.me())).map_or(&[][..], |it| &it.servers);
        let is_planned = |address: &str| planned.iter().any(|it| is_same_address(it, address));
        // A copy of the group keeps showing its own addresses, so that it is noticed.
        if self.servers.iter().all(|(_, address)| is_planned(address)) {
            self.servers = planned.iter().map(|it| (self.voter_at(it), it.clone())).collect();
        }
    }

    /// Returns the address in the note of an added server, or that of an initial one.
    fn address_of(&self, member: &raft::beyond::Member) -> Option<String> {
        if let Some(note) = AddedServer::of(member) {
            return Some(note.address);
        }
        let (_, address) = self.initial.iter().find(|(id, _)| *id == member.id)?;
        Some(address.clone())
    }

    /// Returns the voter at an address. During a replacement there can be two: the later one runs.
    fn voter_at(&self, address: &str) -> NodeId {
        let voter = self.servers.iter().rfind(|(_, it)| is_same_address(it, address));
        voter.map_or(VACANT, |(id, _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raft::Change;

    #[test]
    fn a_replacement_keeps_the_place_of_its_address() {
        let [old, other, new] = [0, 1, 2].map(NodeId::new);
        let note = labgob::encode(&("a:1", Some(old), 0_u64)).into();
        let changes = [Change::AddLearner { note }, Change::Promote(new), Change::Remove(old)];
        let list =
            changes.iter().try_fold(Members::first(&[old, other]), |list, it| list.after(it));
        let mut voters = Voters::new(vec![(old, "a:1".into()), (other, "b:1".into())]);
        voters.follow(&list.unwrap(), None);
        assert_eq!(voters.servers, [(new, "a:1".into()), (other, "b:1".into())]);
    }
}
