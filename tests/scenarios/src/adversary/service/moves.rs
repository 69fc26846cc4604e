//! The lab `moves`: a sharded store whose controllers move the shards.

use super::replicas::Store;
use super::{Call, Caller, Layout, Service, Subject};
use crate::adversary::load::Dimension::{Clerks, Configurations, Keys, Outage};
use crate::adversary::load::Request;
use crate::random::pick;
use harness::kvsrv_cluster::{ControllerHandle, KvsrvCluster};
use harness::property::{Rule, Unsafe};
use harness::{Outcome, ensure};
use kvsrv::Pending;
use kvsrv::shards::{Config, GroupReply, shard_of};
use std::cell::Cell;
use std::rc::Rc;

pub(crate) const MOVES: Subject<KvsrvCluster> = Subject {
    runs: 20,
    max_raft_states: &[None, Some(300), Some(300), Some(1_000)],
    dimensions: &[Outage, Configurations, Clerks, Keys],
    boot: |lab, load| {
        for _ in 1..pick(&mut load.rng(u64::MAX), &[2, 2, 3]) {
            lab.add_group();
        }
        Rc::new(Sharded { store: Store::new(lab, load), changing: Rc::default() })
    },
};

#[derive(Clone)]
struct Sharded {
    store: Store,
    /// How many controllers are in `change_to`, or have crashed there.
    changing: Rc<Cell<usize>>,
}

impl Service for Sharded {
    fn layout(&self) -> Layout {
        let lab = &self.store.lab;
        Layout {
            groups: lab.gids().into_iter().map(|gid| (gid.to_string(), lab.group(gid))).collect(),
            configurations: Some(("configurations".to_string(), vec![lab.single()])),
            has_controllers: true,
            duplicates: false,
        }
    }

    fn client(&self) -> Caller {
        self.store.client()
    }

    fn operator(&self) -> Option<Caller> {
        let (sharded, first) = (self.clone(), self.store.lab.controller());
        let (id, previous) = (first.id, Rc::new(Cell::new(None)));
        let call = move |request: Request| {
            // A controller may remember its earlier changes. But only a new one recovers.
            let must_start = sharded.changing.get() > 0 || request.number.is_multiple_of(4);
            let (mut controller, is_new) = match previous.take() {
                Some(controller) if !must_start => (controller, false),
                _ => (first.successor(), true),
            };
            let key = sharded.store.load.keys[request.key];
            let start = if is_new { "starts, recovers, " } else { "" };
            let text = format!("{start}tries to move {} with {key:?}", shard_of(key));
            let (sharded, previous) = (sharded.clone(), Rc::clone(&previous));
            let end = Box::pin(async move {
                if is_new {
                    controller.recover().await;
                }
                let end = sharded.change(&mut controller, request).await;
                previous.set(Some(controller));
                end
            });
            Call { text, end }
        };
        Some(Caller { role: "controller", id, call: Box::new(call) })
    }

    fn start(&self) -> Pending<'static, Outcome> {
        let lab = self.store.lab.clone();
        Box::pin(async move {
            lab.controller().init(Config::first(lab.servers())).await;
            Ok(())
        })
    }

    fn check(&self) -> Pending<'static, Outcome> {
        let Store { lab, load, .. } = self.store.clone();
        Box::pin(async move {
            let config = lab.controller().query().await?;
            for gid in lab.gids() {
                let mut keys = load.keys.map(String::from).to_vec();
                keys.retain(|key| config.owner(shard_of(key)) != gid);
                for (key, reply) in keys.iter().zip(lab.read_at(gid, &keys).await) {
                    ensure!(
                        !matches!(reply, GroupReply::Client(_)),
                        Unsafe::OneOwner,
                        "{gid} answers a get of {key:?} with {reply:?}, but doesn't own {} in {}",
                        shard_of(key),
                        config.num
                    );
                }
            }
            Ok(())
        })
    }
}

impl Sharded {
    /// Moves the shard of the request's key, and sometimes those of all keys.
    async fn change(&self, controller: &mut ControllerHandle, request: Request) -> Outcome<String> {
        let Store { lab, load, .. } = &self.store;
        let rng = &mut load.rng(request.number);
        let mut next = controller.query().await?;
        next.num = next.num.next();
        for (position, key) in load.keys.iter().enumerate() {
            if position == request.key || rng.chance(1, 3) {
                let (shard, mut others) = (shard_of(key), lab.gids());
                others.retain(|gid| *gid != next.owner(shard));
                next.shards[shard.index()] = pick(rng, &others);
            }
        }
        next.groups.clear();
        for gid in next.shards {
            next.groups.entry(gid).or_insert_with(|| lab.group(gid));
        }
        self.changing.set(self.changing.get() + 1);
        controller.change_to(next.clone()).await;
        self.changing.set(self.changing.get() - 1);
        // If this controller has lost, the winner may still be at work.
        let has_rivals = self.changing.get() > 0;
        let now = controller.query().await?;
        ensure!(
            has_rivals || now.num >= next.num,
            Rule::CompleteChange,
            "each `change_to` has returned, but the configuration is {} instead of {}",
            now.num,
            next.num
        );
        let owner = now.owner(shard_of(load.keys[request.key]));
        Ok(format!("finds it at {owner} in {}", now.num))
    }
}
