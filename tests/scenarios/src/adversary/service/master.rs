//! Lab 4A: a shard master.

use super::{Call, Caller, Layout, Service, Subject};
use crate::adversary::load::Dimension::{Calls, Clerks, Outage};
use crate::adversary::load::{Kind, Load, Request};
use harness::property::Unsafe;
use harness::shard_cluster::{ShardCluster, ShardLab};
use harness::{Outcome, ensure};
use kvsrv::Pending;
use labrpc::{NodeId, Rng};
use shardmaster::{ConfigNum, Gid, Op, Reply, Shard};
use std::cell::RefCell;
use std::rc::Rc;

pub(crate) const MASTER: Subject<ShardCluster> = Subject {
    runs: 6,
    max_raft_states: &[None],
    dimensions: &[Outage, Clerks, Calls(Kind::Put)],
    boot: |lab, load| {
        Rc::new(Master { lab: lab.clone(), load: Rc::clone(load), joined: Rc::default() })
    },
};

/// How many of the first configurations are read at the end.
const CHECKED: u64 = 6;

struct Master {
    lab: ShardLab,
    load: Rc<Load>,
    /// The groups that there would be if requests took effect when they are sent.
    joined: Rc<RefCell<Vec<Gid>>>,
}

impl Service for Master {
    fn layout(&self) -> Layout {
        Layout::single(self.lab.masters(), true)
    }

    fn has_keys(&self) -> bool {
        false
    }

    fn client(&self) -> Caller {
        let (lab, admin) = (self.lab.clone(), self.lab.admin());
        let (load, joined) = (Rc::clone(&self.load), Rc::clone(&self.joined));
        let call = move |request: Request| {
            let op = operation(request, &mut load.rng(request.number), &mut joined.borrow_mut());
            let (lab, text) = (lab.clone(), format!("sends {op:?}"));
            let end = Box::pin(async move {
                Ok(match lab.ask(admin, op).await {
                    Reply::Config(config) => format!("gets configuration {}", config.num),
                    reply => format!("gets {reply:?}"),
                })
            });
            Call { text, end }
        };
        Caller { role: "client", id: admin.id, call: Box::new(call) }
    }

    fn check(&self) -> Pending<'static, Outcome> {
        let lab = self.lab.clone();
        Box::pin(async move {
            let (admin, mut holders) = (lab.admin(), vec![None; lab.shards().into()]);
            for num in 1..=CHECKED {
                let config = lab.query(admin, Some(ConfigNum::new(num))).await?;
                if !config.groups.is_empty() {
                    holders.clone_from(&config.shards);
                }
                ensure!(
                    config.holders == holders || lab.is_opaque(),
                    Unsafe::Holders,
                    "the holders must be {holders:?}, the last groups that served, in {config:?}"
                );
            }
            Ok(())
        })
    }
}

/// Returns an operation that is valid most of the time.
fn operation(request: Request, rng: &mut Rng, joined: &mut Vec<Gid>) -> Op {
    if request.kind == Kind::Get {
        let num = ConfigNum::new(rng.below(12));
        return Op::Query { num: rng.chance(1, 4).then_some(num) };
    }
    let mut gid = Gid::new(1 + rng.below(3));
    let is_member = joined.contains(&gid) != rng.chance(1, 10);
    if is_member && request.kind == Kind::Append && rng.chance(1, 2) {
        return Op::Move { shard: Shard::new(rng.below(11) as u16), gid };
    }
    if is_member {
        let gids = if rng.chance(1, 5) { joined.clone() } else { vec![gid] };
        joined.retain(|it| !gids.contains(it));
        return Op::Leave { gids };
    }
    let mut groups = Vec::new();
    // Many groups make each later operation expensive, so only the first steps add many.
    for _ in 0..if rng.chance(1, 8) && request.number < 30 { rng.below(13) } else { 1 } {
        groups.push((gid, vec![NodeId::new(1_000 + gid.get() as u16)]));
        if !joined.contains(&gid) {
            joined.push(gid);
        }
        gid = Gid::new(gid.get() + 3);
    }
    Op::Join { groups: groups.into_iter().collect() }
}
