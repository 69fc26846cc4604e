//! The servers of a group, with the addresses at which other groups reach them.

use kvraft::rsm::{Newcomer, is_same_address};
use kvraft::store::group::Membership;
use labrpc::NodeId;
use raft::Members;

/// Stands at an address of the plan while its new server doesn't vote yet.
const VACANT: NodeId = NodeId::new(u16::MAX);

pub struct Places {
    /// The voters. Other groups know them by their places here.
    pub servers: Vec<(NodeId, String)>,
    founders: Vec<(NodeId, String)>,
    /// The versions of the list and of the plan that `servers` follows.
    versions: (u64, Option<u64>),
}

impl Places {
    pub fn new(founders: Vec<(NodeId, String)>) -> Self {
        Self { servers: founders.clone(), founders, versions: (0, None) }
    }

    /// Follows the committed list, in the order of the plan. A copy of the group shows its own addresses, so that it is noticed.
    pub fn follow(&mut self, list: &Members, own: Option<&Membership>) {
        let versions = (list.version, own.map(|it| it.plan().version));
        if std::mem::replace(&mut self.versions, versions) == versions {
            return;
        }
        let place = |member: &raft::Member| match Newcomer::of(member) {
            Some(note) => Some((member.id, note.address)),
            None => self.founders.iter().find(|it| it.0 == member.id).cloned(),
        };
        self.servers = list.servers.iter().filter(|it| it.is_voter).filter_map(place).collect();
        // A replacement at the same address keeps the place, also in a group that joins later.
        let first_place =
            |address: &str| self.founders.iter().position(|it| is_same_address(&it.1, address));
        self.servers.sort_by_key(|it| first_place(&it.1).unwrap_or(usize::MAX));
        let planned = own.and_then(|it| it.plan().group(it.me())).map_or(&[][..], |it| &it.servers);
        if self
            .servers
            .iter()
            .all(|(_, address)| planned.iter().any(|it| is_same_address(it, address)))
        {
            let id_at = |address| {
                self.servers
                    .iter()
                    .rfind(|it| is_same_address(&it.1, address))
                    .map_or(VACANT, |it| it.0)
            };
            self.servers = planned.iter().map(|it| (id_at(it), it.clone())).collect();
        }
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
        let mut places = Places::new(vec![(old, "a:1".into()), (other, "b:1".into())]);
        places.follow(&list.unwrap(), None);
        assert_eq!(places.servers, [(new, "a:1".into()), (other, "b:1".into())]);
    }
}
