//! The model of a shard master, for the linearizability checker. It accepts every correct master,
//! not only the reference.
//!
//! The labs prescribe which requests are invalid, which have no effect, the groups after each
//! change, and the number of each configuration. They don't prescribe which shards a group gets
//! after a join or a leave. The model leaves this open until a reply shows it, and then checks two
//! rules: the shards are spread evenly, and no more of them have moved than necessary.
//!
//! The model doesn't check which [`Problem`](shardmaster::Problem) a reply names, nor
//! [`Config::holders`].

use labrpc::NodeId;
use linearizability::Model;
use shardmaster::{Config, ConfigNum, Gid, Op, Reply, Shard};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

/// The model of a shard master.
#[derive(Clone, Copy, Debug)]
pub struct MasterModel {
    /// The number of shards.
    pub shards: u16,
}

/// Returns the smallest number of shards that have to move so that they are spread evenly over
/// `groups`. `before` has the current group of each shard.
///
/// If the shards can't be divided evenly, some groups get one shard more than the others. These are
/// the groups that already have the most shards.
pub fn fewest_moves(before: &[Option<Gid>], groups: impl ExactSizeIterator<Item = Gid>) -> usize {
    let (shards, count) = (before.len(), groups.len());
    if count == 0 {
        return before.iter().flatten().count();
    }
    let load = |gid: Gid| before.iter().filter(|owner| **owner == Some(gid)).count();
    let mut loads: Vec<usize> = groups.map(load).collect();
    loads.sort_unstable_by(|a, b| b.cmp(a));
    let share = |rank: usize| shards / count + usize::from(rank < shards % count);
    shards - loads.iter().enumerate().map(|(rank, &load)| load.min(share(rank))).sum::<usize>()
}

/// The state of the model: what is known of all configurations so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Configs(Vec<Rc<Era>>);

/// Consecutive configurations with the same groups. The first of them is configuration 0, or the
/// result of a join or a leave. The others are the results of moves. Without strict [`Rules`], a
/// move begins an era too.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Era {
    /// The number of the era's first configuration.
    first: u64,
    groups: BTreeMap<Gid, Vec<NodeId>>,
    /// The group of each shard in the first configuration. If there are groups, `None` means that
    /// the group is not known yet.
    owners: Vec<Option<Gid>>,
    /// The moves that led to the later configurations, one move for each.
    moves: Vec<(Shard, Gid)>,
    /// See [`Rules`].
    is_strict: bool,
    /// A digest of the other fields, so that a state is hashed quickly.
    digest: u64,
}

impl Hash for Era {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.digest);
    }
}

impl Era {
    fn new(
        first: u64,
        groups: BTreeMap<Gid, Vec<NodeId>>,
        shards: u16,
        is_strict: bool,
    ) -> Rc<Self> {
        // A single group gets all shards.
        let only = if groups.len() == 1 { groups.keys().next().copied() } else { None };
        let owners = vec![only; usize::from(shards)];
        Self { first, groups, owners, moves: Vec::new(), is_strict, digest: 0 }.with_digest()
    }

    fn with_digest(mut self) -> Rc<Self> {
        let mut hasher = DefaultHasher::new();
        (self.first, &self.groups, &self.owners, &self.moves).hash(&mut hasher);
        self.digest = hasher.finish();
        Rc::new(self)
    }

    /// Returns the number of the era's last configuration.
    fn last(&self) -> u64 {
        self.first + self.moves.len() as u64
    }

    /// Returns the group of each shard after the era's first `moves` moves, where it is known.
    fn owners_after(&self, moves: usize) -> Vec<Option<Gid>> {
        let mut owners = self.owners.clone();
        for (shard, gid) in &self.moves[..moves] {
            owners[shard.index()] = Some(*gid);
        }
        owners
    }

    /// Returns the group of each shard in the last configuration, if all of them are known.
    fn last_owners(&self) -> Option<Vec<Option<Gid>>> {
        let owners = self.owners_after(self.moves.len());
        (self.groups.is_empty() || owners.iter().all(Option::is_some)).then_some(owners)
    }

    /// Learns the group of each shard from a reply that shows the configuration after the era's
    /// first `moves` moves. Returns `None` if the reply contradicts what is known.
    fn learn(&self, moves: usize, shown: &[Option<Gid>]) -> Option<Self> {
        let known = self.owners_after(moves);
        if shown.len() != known.len() {
            return None;
        }
        let mut learned = self.clone();
        for ((shard, known), shown) in known.into_iter().enumerate().zip(shown) {
            match (known, shown) {
                _ if known == *shown => {}
                (None, Some(gid)) => learned.learn_owner(shard, *gid)?,
                _ => return None,
            }
        }
        learned.is_balanced().then_some(learned)
    }

    /// Adds the group of a shard in the first configuration. Returns `None` if the shard can't have
    /// been in this group.
    fn learn_owner(&mut self, shard: usize, gid: Gid) -> Option<()> {
        let first_move = self.moves.iter().find(|(moved, _)| moved.index() == shard);
        // The first move of a shard must have changed its group.
        let is_idle = first_move.is_some_and(|(_, to)| *to == gid);
        if !self.groups.contains_key(&gid) || is_idle && self.is_strict {
            return None;
        }
        self.owners[shard] = Some(gid);
        Some(())
    }

    /// Returns false if a group certainly has too many or too few shards in the first
    /// configuration.
    fn is_balanced(&self) -> bool {
        if self.groups.is_empty() || !self.is_strict {
            return true;
        }
        let load = |gid: &Gid| self.owners.iter().filter(|it| **it == Some(*gid)).count();
        let most = self.owners.len().div_ceil(self.groups.len());
        let is_known = self.owners.iter().all(Option::is_some);
        let least = if is_known { self.owners.len() / self.groups.len() } else { 0 };
        self.groups.keys().map(load).all(|load| (least..=most).contains(&load))
    }

    /// Returns false if more shards than necessary have moved from the last configuration of the
    /// era `before` to the first one of this era. Returns true if the group of any shard is not
    /// known yet.
    fn is_minimal_after(&self, before: &Self) -> bool {
        let Some(before) = before.last_owners() else { return true };
        if self.groups.is_empty() || !self.is_strict || self.owners.iter().any(Option::is_none) {
            return true;
        }
        let moved = before.iter().zip(&self.owners).filter(|(from, to)| from != to).count();
        moved == fewest_moves(&before, self.groups.keys().copied())
    }
}

/// The effect of a join, a leave or a move.
enum Effect {
    /// The request is invalid.
    Invalid,
    /// The request is valid, but changes nothing. The model may have learned from the reply which
    /// group has a shard.
    Unchanged(Configs),
    /// There is a new configuration.
    Made(Configs),
}

impl Configs {
    fn latest(&self) -> &Era {
        self.0.last().expect("there is a first configuration")
    }

    /// Replaces the era at `place`. Returns `None` if more shards than necessary would have moved
    /// between this era and the one before or after it.
    fn with(&self, place: usize, era: Era) -> Option<Self> {
        let mut configs = self.clone();
        configs.0[place] = era.with_digest();
        let fits = |place: usize| configs.0[place].is_minimal_after(&configs.0[place - 1]);
        let before = place == 0 || fits(place);
        let after = place + 1 == configs.0.len() || fits(place + 1);
        (before && after).then_some(configs)
    }

    /// Adds a configuration with these groups, unless the latest one has the same groups.
    fn followed_by(&self, groups: BTreeMap<Gid, Vec<NodeId>>, shards: u16) -> Effect {
        if groups == self.latest().groups {
            return Effect::Unchanged(self.clone());
        }
        let mut configs = self.clone();
        let latest = self.latest();
        configs.0.push(Era::new(latest.last() + 1, groups, shards, latest.is_strict));
        Effect::Made(configs)
    }

    fn join(
        &self,
        joining: &BTreeMap<Gid, Vec<NodeId>>,
        ret: Option<&Reply>,
        shards: u16,
    ) -> Effect {
        let mut groups = self.latest().groups.clone();
        for (gid, servers) in joining {
            if gid.get() == 0 || servers.is_empty() || groups.contains_key(gid) {
                return Effect::Invalid;
            }
            // A master may refuse a group that returns with other servers, because its data is on
            // its former servers.
            let former = self.0.iter().rev().find_map(|era| era.groups.get(gid));
            if former.is_some_and(|it| it != servers) && matches!(ret, Some(Reply::Invalid(_))) {
                return Effect::Invalid;
            }
        }
        groups.extend(joining.iter().map(|(gid, servers)| (*gid, servers.clone())));
        self.followed_by(groups, shards)
    }

    fn leave(&self, gids: &[Gid], shards: u16) -> Effect {
        let mut groups = self.latest().groups.clone();
        if gids.iter().any(|gid| !groups.contains_key(gid)) {
            return Effect::Invalid;
        }
        groups.retain(|gid, _| !gids.contains(gid));
        self.followed_by(groups, shards)
    }

    fn moved(&self, shard: Shard, gid: Gid, ret: Option<&Reply>) -> Option<Effect> {
        let (place, latest) = (self.0.len() - 1, self.latest());
        if shard.index() >= latest.owners.len() || !latest.groups.contains_key(&gid) {
            return Some(Effect::Invalid);
        }
        let mut next = latest.clone();
        let last_move = latest.moves.iter().rev().find(|(moved, _)| *moved == shard);
        match last_move.map(|(_, to)| *to).or(latest.owners[shard.index()]) {
            Some(owner) if owner == gid => Some(Effect::Unchanged(self.clone())),
            // The reply shows that the group already has the shard.
            None if matches!(ret, Some(Reply::Unchanged(_))) => {
                next.learn_owner(shard.index(), gid)?;
                next.is_balanced().then(|| self.with(place, next).map(Effect::Unchanged))?
            }
            // Other shards may move too, as in a join.
            _ if !latest.is_strict => {
                let mut owners = vec![None; latest.owners.len()];
                owners[shard.index()] = Some(gid);
                let mut configs = self.clone();
                configs.0.push(Era { first: latest.last() + 1, owners, ..next }.with_digest());
                Some(Effect::Made(configs))
            }
            _ => {
                next.moves.push((shard, gid));
                self.with(place, next).map(Effect::Made)
            }
        }
    }

    /// Accepts the wrong kind of reply to a request that should make no configuration.
    fn tolerate(&self, op: &Op, reply: &Reply, shards: u16) -> Option<Self> {
        let (mut configs, last) = (self.clone(), self.latest().last());
        let mut groups = self.latest().groups.clone();
        match op {
            Op::Join { groups: joining } => groups.extend(joining.clone()),
            Op::Leave { gids } => groups.retain(|gid, _| !gids.contains(gid)),
            Op::Move { .. } | Op::Query { .. } => {}
        }
        match reply {
            Reply::Invalid(_) => {}
            Reply::Unchanged(num) if num.get() == last => {}
            Reply::Made(num) if num.get() == last + 1 => {
                configs.0.push(Era::new(last + 1, groups, shards, false));
            }
            _ => return None,
        }
        Some(configs)
    }

    /// Adds what the reply to a query shows about a configuration. Returns `None` if the reply is
    /// wrong.
    fn learn(&self, num: Option<ConfigNum>, config: &Config) -> Option<Self> {
        let latest = self.latest().last();
        let num = num.map_or(latest, |num| num.get().min(latest));
        let place = self.0.partition_point(|era| era.first <= num) - 1;
        let era = &self.0[place];
        if config.num.get() != num || config.groups != era.groups {
            return None;
        }
        let learned = era.learn((num - era.first) as usize, &config.shards)?;
        if learned.owners == era.owners { Some(self.clone()) } else { self.with(place, learned) }
    }
}

impl Model for MasterModel {
    type Op = Op;
    type Ret = Reply;
    type State = Configs;

    fn initial(&self) -> Configs {
        Rules { model: *self, is_strict: true }.initial()
    }

    fn step(&self, state: &Configs, op: &Op, ret: Option<&Reply>) -> Option<Configs> {
        // Most orders of concurrent changes end here, before any state is copied.
        if let Some(Reply::Made(num)) = ret
            && num.get() != state.latest().last() + 1
        {
            return None;
        }
        let effect = match op {
            Op::Query { num } => {
                return match ret {
                    None => Some(state.clone()),
                    Some(Reply::Config(config)) => state.learn(*num, config),
                    Some(_) => None,
                };
            }
            Op::Join { groups } => state.join(groups, ret, self.shards),
            Op::Leave { gids } => state.leave(gids, self.shards),
            Op::Move { shard, gid } => state.moved(*shard, *gid, ret)?,
        };
        let next = match (&effect, ret) {
            (Effect::Invalid, None | Some(Reply::Invalid(_))) => return Some(state.clone()),
            (Effect::Unchanged(next) | Effect::Made(next), None) => next,
            (Effect::Unchanged(next), Some(Reply::Unchanged(num)))
            | (Effect::Made(next), Some(Reply::Made(num)))
                if num.get() == next.latest().last() =>
            {
                next
            }
            (Effect::Invalid | Effect::Unchanged(_), Some(reply)) if !state.latest().is_strict => {
                return state.tolerate(op, reply, self.shards);
            }
            _ => return None,
        };
        Some(next.clone())
    }

    /// A query changes no configuration, but the model's state changes, because the reply shows
    /// which groups have the shards. The query still counts as a read: if the model learns this
    /// earlier, no valid order is excluded.
    fn is_read(&self, op: &Op, ret: Option<&Reply>) -> bool {
        matches!(op, Op::Query { .. }) && ret.is_some() || matches!(ret, Some(Reply::Invalid(_)))
    }

    fn describe(&self, op: &Op, ret: Option<&Reply>) -> String {
        match ret {
            Some(ret) => format!("{op:?} -> {ret:?}"),
            None => format!("{op:?} -> ?"),
        }
    }

    fn describe_state(&self, state: &Configs) -> String {
        let latest = state.latest();
        let unknown = if latest.groups.is_empty() { "-" } else { "?" };
        let show = |owner: Option<Gid>| owner.map_or(unknown.into(), |gid| gid.get().to_string());
        let owners: Vec<_> =
            latest.owners_after(latest.moves.len()).into_iter().map(show).collect();
        format!("#{} [{}] {:?}", latest.last(), owners.join(" "), latest.groups)
    }
}

/// The model with or without the rules that aren't about safety: balance, minimal moves, that a
/// move leaves other shards alone, and what a master does with a request that is invalid or changes
/// nothing.
pub(super) struct Rules {
    pub model: MasterModel,
    pub is_strict: bool,
}

impl Model for Rules {
    type Op = Op;
    type Ret = Reply;
    type State = Configs;

    fn initial(&self) -> Configs {
        Configs(vec![Era::new(0, BTreeMap::new(), self.model.shards, self.is_strict)])
    }

    fn step(&self, state: &Configs, op: &Op, ret: Option<&Reply>) -> Option<Configs> {
        self.model.step(state, op, ret)
    }

    fn is_read(&self, op: &Op, ret: Option<&Reply>) -> bool {
        self.model.is_read(op, ret)
    }

    fn describe(&self, op: &Op, ret: Option<&Reply>) -> String {
        self.model.describe(op, ret)
    }

    fn describe_state(&self, state: &Configs) -> String {
        self.model.describe_state(state)
    }
}

#[cfg(test)]
mod tests;
