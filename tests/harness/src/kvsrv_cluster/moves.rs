//! Starts a solution of the lab `moves`. Its server of configurations is the reference store.

use super::client::Versioned;
use super::implementation::{KvsrvImpl, MovesLab, replica};
use super::server::{Message, MessageOf, Single};
use crate::node::{Cx, Node};
use crate::simulation::RecordingRaft;
use kvsrv::reference::{Rsm, Store};
use kvsrv::{Clerk, Driver, Kv, Reply, Rpc, StateMachine};
use labrpc::NodeId;
use raft::Raft;
use std::rc::Rc;

/// The reference solution of the replicated state machine, for the state machine `M` over the Raft `R`.
pub type ReferenceRsm<M, R = Raft> = Rsm<M, RecordingRaft<R>>;

impl KvsrvImpl {
    /// Selects the sharded store of `L`.
    pub fn of_moves<L: MovesLab>() -> Self {
        let answer = |cx: &mut Cx<'_>| {
            let answer = |store: &mut Store, message| match message {
                Message::ConfigRequest(call, op) => Message::ConfigReply(call, store.apply(op)),
                other => panic!("a client has sent {other:?} to the server of configurations"),
            };
            Node::server::<_, MessageOf<L::Group, L::Rsm>>(cx, |cx| Single::boot(cx, answer))
        };
        Self {
            single: Some(answer),
            clerk: Some(|driver, servers| {
                let configs = configs(&driver, servers[0]);
                Box::new(Versioned(L::clerk(Rpc::new(driver), configs)))
            }),
            controller: Some(|driver, server| {
                let configs = configs(&driver, server);
                Box::new(L::controller(Rpc::new(driver), configs))
            }),
            ..Self::replicated::<L::Group, L::Rsm>(|cx, gid, servers, config| {
                replica::<_, L::Rsm>(cx, servers, L::group(gid), config)
            })
        }
    }
}

/// Returns a client of the server that stores configurations.
fn configs(driver: &Rc<dyn Driver>, server: NodeId) -> Kv {
    let own = Rc::clone(driver);
    let call = move |op| -> kvsrv::Pending<'static, Reply> {
        let mut clerk = kvsrv::reference::Clerk::new(Rpc::new(Rc::clone(&own)), server);
        Box::pin(async move { clerk.call(op).await })
    };
    Kv::new(Rc::clone(driver), Box::new(call))
}
