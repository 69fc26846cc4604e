//! Starts a solution of the lab `moves`. Its server of configurations isn't the reference store, so that teachers can hand it out.

use super::client::Versioned;
use super::implementation::{KvsrvImpl, MovesLab, replica};
use super::model::{Call, Register, Returned};
use super::server::{Message, MessageOf, Single};
use crate::node::{Cx, Node};
use kvsrv::{Driver, Kv, Op, Reply, Rpc, StateMachine};
use labrpc::NodeId;
use linearizability::Model;
use litemap::LiteMap;
use std::rc::Rc;
use std::time::Duration;

/// How long to wait for the server of configurations.
const TIMEOUT: Duration = Duration::from_millis(150);

/// The server of configurations. It tries all replies, and takes the one that the model accepts.
#[derive(Default)]
struct Store(LiteMap<String, (String, u64)>);

impl StateMachine for Store {
    type Op = Op;
    type Reply = Reply;

    fn apply(&mut self, op: Op) -> Reply {
        let state = self.0.entry(op.key().to_string()).or_default();
        let (call, (value, version)) = (Call::Versioned(op), state.clone());
        for reply in [Reply::Value { value, version }, Reply::Ok, Reply::NoKey, Reply::WrongVersion]
        {
            if let Some(next) =
                Register.step(state, &call, Some(&Returned::Versioned(reply.clone())))
            {
                *state = next;
                return reply;
            }
        }
        unreachable!("the model accepts no reply to {call:?}")
    }

    fn snapshot(&self) -> Vec<u8> {
        labgob::encode(&self.0.iter().collect::<Vec<_>>())
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let keys: Vec<_> = labgob::decode(snapshot).expect("it is the snapshot of this store");
        self.0 = keys.into_iter().collect();
    }
}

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
    let call = move |op: Op| -> kvsrv::Pending<'static, Reply> {
        let (rpc, mut refusal) = (Rpc::<Op, Reply>::new(Rc::clone(&own)), Reply::WrongVersion);
        Box::pin(async move {
            loop {
                match rpc.call(server, Op::clone(&op), TIMEOUT).await {
                    Some(Reply::WrongVersion) => return refusal,
                    Some(reply) => return reply,
                    None => refusal = Reply::Maybe,
                }
            }
        })
    };
    Kv::new(Rc::clone(driver), Box::new(call))
}
