//! The lab `rsm`: a replicated store with versions.

use super::{Call, Caller, Layout, Service, Subject};
use crate::adversary::load::Dimension::{Calls, Clerks, Keys, Outage};
use crate::adversary::load::{Kind, Load, Request};
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use kvsrv::shards::shard_of;
use kvsrv::{Op, Reply};
use std::cell::RefCell;
use std::rc::Rc;

pub(crate) const REPLICAS: Subject<KvsrvCluster> = Subject {
    runs: 19,
    max_raft_states: &[None, Some(300), Some(1_000)],
    dimensions: &[Outage, Clerks, Keys, Calls(Kind::Get)],
    boot: |lab, load| Rc::new(Store::new(lab, load)),
};

#[derive(Clone)]
pub(super) struct Store {
    pub lab: KvsrvLab,
    pub load: Rc<Load>,
    /// The highest version that each key is known to have had. A put with a higher one could take
    /// effect after its clerk has returned.
    versions: Rc<RefCell<Vec<u64>>>,
}

impl Store {
    pub(crate) fn new(lab: &KvsrvLab, load: &Rc<Load>) -> Self {
        Self { lab: lab.clone(), load: Rc::clone(load), versions: Rc::default() }
    }

    /// Notes that a key has had a version, and returns the highest such version.
    fn learn(&self, key: usize, version: u64) -> u64 {
        let mut versions = self.versions.borrow_mut();
        if versions.len() <= key {
            versions.resize(key + 1, 0);
        }
        versions[key] = versions[key].max(version);
        versions[key]
    }
}

impl Service for Store {
    fn layout(&self) -> Layout {
        Layout::single(self.lab.servers(), false)
    }

    fn client(&self) -> Caller {
        let (store, client) = (self.clone(), self.lab.client());
        let id = client.id;
        let call = move |request: Request| {
            let (store, client) = (store.clone(), client.clone());
            let key = store.load.key(request, &|key| shard_of(key).index());
            let (value, version) = (store.load.value(request), store.learn(request.key, 0));
            let (text, op) = if request.kind == Kind::Get {
                (format!("gets {key:?}"), Op::get(key))
            } else {
                let text = format!("puts {value:?} into {key:?} with version {version}");
                (text, Op::put(key, value, version))
            };
            let end = Box::pin(async move {
                let reply = client.call(op).await;
                match reply {
                    Reply::Value { version, .. } => store.learn(request.key, version),
                    Reply::NoKey | Reply::Maybe => 0,
                    // This put or another has replaced its version.
                    _ => store.learn(request.key, version.saturating_add(1)),
                };
                Ok(format!("gets {reply:?}"))
            });
            Call { text, end }
        };
        Caller { role: "client", id, call: Box::new(call) }
    }
}
