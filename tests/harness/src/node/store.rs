//! The replica in a server of this workspace's store.

use super::Node;
use crate::internal::AnyStoreReplica;
use crate::simulation::RecordingRaft;
use kvraft::rsm::{Once, Server, Service};
use kvraft::store::Store;
use raft::{Index, Raft};
use std::any::Any;

/// The replica in a server of this workspace's store.
pub type StoreReplica = Server<Once<Store>, RecordingRaft<Raft>>;

impl AnyStoreReplica for StoreReplica {
    fn snapshot_of_state(&self) -> Option<Index> {
        self.snapshot_of_service()
    }

    fn state(&self) -> Vec<u8> {
        let mut state = self.service().save();
        // The size isn't saved, but decides which writes are refused.
        state.extend(self.service().service().values().size().to_le_bytes());
        state
    }
}

impl Node {
    /// Returns the replica of this workspace's store, unless it loads a snapshot.
    pub(crate) fn store_replica(&self) -> Option<&StoreReplica> {
        self.any_store_replica().filter(|replica| !replica.is_loading())
    }

    /// Returns the replica of this workspace's store, which may have no state.
    pub(crate) fn any_store_replica(&self) -> Option<&StoreReplica> {
        let replica: &dyn Any = self.as_server()?.store_replica()?;
        replica.downcast_ref()
    }
}
