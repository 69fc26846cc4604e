//! Lab 3: a key/value store.

use super::{Call, Caller, Layout, Service, Subject};
use crate::adversary::load::Dimension::{Calls, Clerks, Keys, Outage};
use crate::adversary::load::{Kind, Load, Request};
use harness::kv_cluster::{Client, KvCluster, KvLab, KvTestbed};
use harness::script::Script;
use linearizability::KvOp;
use shardkv::shard_of;
use std::rc::Rc;

pub(crate) const KV: Subject<KvCluster> = Subject {
    runs: 100,
    max_raft_states: &[None, Some(300), Some(1_000)],
    dimensions: &[Outage, Clerks, Keys, Calls(Kind::Get)],
    boot: |lab, load| Rc::new(Store { lab: lab.clone(), load: Rc::clone(load) }),
};

struct Store {
    lab: KvLab,
    load: Rc<Load>,
}

impl Service for Store {
    fn layout(&self) -> Layout {
        Layout::single(self.lab.cluster().monitor().ids().collect(), true)
    }

    fn client(&self) -> Caller {
        caller(self.lab.clone(), Rc::clone(&self.load), self.lab.client())
    }
}

/// Returns a client of a store, sharded or not.
pub(super) fn caller<C: KvTestbed>(lab: Script<C>, load: Rc<Load>, client: Client) -> Caller {
    let call = move |request: Request| {
        let key = load.key(request, &|key| shard_of(key, shardmaster::SHARDS.into()).index());
        let (lab, value) = (lab.clone(), load.value(request));
        let (text, op) = match request.kind {
            Kind::Get => (format!("gets {key:?}"), KvOp::get(key)),
            Kind::Append => (format!("appends {value:?} to {key:?}"), KvOp::append(key, value)),
            _ => (format!("puts {value:?} into {key:?}"), KvOp::put(key, value)),
        };
        let end = Box::pin(async move {
            let value = lab.call(client, op).await;
            Ok(if request.kind == Kind::Get {
                format!("reads {value:?}")
            } else {
                "is done".into()
            })
        });
        Call { text, end }
    };
    Caller { role: "client", id: client.id, call: Box::new(call) }
}
