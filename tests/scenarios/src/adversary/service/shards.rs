//! Lab 4B: a sharded store whose groups move the shards.

use super::{Call, Caller, Layout, Service, Subject, kv};
use crate::adversary::load::Dimension::{Clerks, Configurations, Keys, Outage};
use crate::adversary::load::{Load, Request};
use crate::random::pick;
use harness::Outcome;
use harness::shard_cluster::{Admin, ShardCluster, ShardLab};
use kvsrv::Pending;
use labrpc::Rng;
use shardkv::shard_of;
use shardmaster::{Gid, Op, Shard};
use std::rc::Rc;

pub(crate) const SHARDS: Subject<ShardCluster> = Subject {
    runs: 40,
    max_raft_states: &[None, Some(1), Some(1_000), Some(1_000)],
    dimensions: &[Outage, Configurations, Clerks, Keys],
    boot: |lab, load| {
        let groups = pick(&mut load.rng(u64::MAX), &[2, 2, 2, 3]);
        lab.add_groups(FIRST_GID..FIRST_GID + groups);
        Rc::new(Store { lab: lab.clone(), load: Rc::clone(load), admin: lab.admin() })
    },
};

const FIRST_GID: u64 = 100;

struct Store {
    lab: ShardLab,
    load: Rc<Load>,
    admin: Admin,
}

impl Service for Store {
    fn layout(&self) -> Layout {
        let named = |(gid, servers)| (format!("g{gid}"), servers);
        Layout {
            groups: self.lab.groups().into_iter().map(named).collect(),
            configurations: Some(("master".to_string(), self.lab.masters())),
            has_controllers: false,
            duplicates: true,
        }
    }

    fn client(&self) -> Caller {
        kv::caller(self.lab.clone(), Rc::clone(&self.load), self.lab.client())
    }

    fn operator(&self) -> Option<Caller> {
        let (lab, load, admin) = (self.lab.clone(), Rc::clone(&self.load), self.lab.admin());
        let call = move |request: Request| {
            let key = load.keys[request.key];
            let shard = shard_of(key, lab.shards().into());
            let end = Box::pin(change(lab.clone(), admin, shard, load.rng(request.number)));
            Call { text: format!("looks up {shard}, which has {key:?}"), end }
        };
        Some(Caller { role: "operator", id: admin.id, call: Box::new(call) })
    }

    fn start(&self) -> Pending<'static, Outcome> {
        let (lab, admin) = (self.lab.clone(), self.admin);
        Box::pin(async move { lab.join(admin, &[FIRST_GID, FIRST_GID + 1]).await.map(drop) })
    }
}

/// Gives a shard another owner, most of the time. It ends with some group in the store.
async fn change(lab: ShardLab, admin: Admin, shard: Shard, mut rng: Rng) -> Outcome<String> {
    let config = lab.query(admin, None).await?;
    let owner = config.shards[shard.index()];
    let mut others = lab.groups();
    others.retain(|(gid, _)| Some(Gid::new(*gid)) != owner);
    let (gid, servers) = pick(&mut rng, &others);
    let gid = Gid::new(gid);
    let join = Op::Join { groups: [(gid, servers)].into() };
    if rng.chance(2, 3) {
        let joins = !config.groups.contains_key(&gid);
        if joins {
            lab.ask(admin, join).await;
        }
        let reply = lab.ask(admin, Op::Move { shard, gid }).await;
        let which = if joins { ", which joins first" } else { "" };
        return Ok(format!("asks to move it to {gid}{which}: {reply:?}"));
    }
    let mut gids: Vec<Gid> = config.groups.into_keys().collect();
    if rng.chance(1, 2) {
        gids.retain(|it| Some(*it) == owner);
    }
    if lab.is_opaque() {
        // The course doesn't say what becomes of the data if all groups leave.
        gids.retain(|it| *it != Gid::new(FIRST_GID));
    }
    let left = lab.ask(admin, Op::Leave { gids: gids.clone() }).await;
    lab.sleep_ms(rng.below(600)).await;
    // Another operator may have removed the other groups.
    Ok(match lab.ask(admin, join).await {
        shardmaster::Reply::Made(num) => format!("lets {gids:?} leave, then {gid} join in {num}"),
        _ => format!("lets {gids:?} leave: {left:?}"),
    })
}
