//! Scenarios that inject random faults while clients share ten keys, groups join and leave, and
//! shards move. After the faults, every client must get its replies.

use super::changes::settle;
use crate::suites::background::{
    Background, concurrently, repair, set_links, use_every_key, use_random_keys,
};
use crate::suites::generic::token;
use harness::kv_cluster::KvTestbed;
use harness::node::GroupStatus;
use harness::property::{NoProgress, Unsafe};
use harness::shard_cluster::{Admin, ShardLab};
use harness::{Outcome, ensure};
use labrpc::{CrashPoint, Network, NodeId};
use shardkv::Phase;
use shardmaster::{Gid, Shard};
use std::cell::Cell;
use std::rc::Rc;

/// The number of keys: one for each shard.
pub(super) const KEYS: u64 = 10;

/// The ids of the groups.
pub(super) const GIDS: [u64; 3] = [100, 101, 102];

/// A script that looks this often misses no state that lasts until a message arrives.
pub(super) const WATCH_MS: u64 = 2;

/// Adds these groups, and makes the first `joining` of them join. Returns the client of the master that has done that.
pub(super) async fn start_groups(lab: &ShardLab, gids: &[u64], joining: usize) -> Outcome<Admin> {
    lab.add_groups(gids.iter().copied());
    let admin = lab.admin();
    lab.join(admin, &gids[..joining]).await?;
    Ok(admin)
}

/// Makes groups join and leave, and moves shards. At least one group stays.
struct Changes {
    lab: ShardLab,
    admin: Admin,
    has_joined: [bool; GIDS.len()],
    /// The number of configurations that were made so far.
    made: u64,
}

impl Changes {
    /// Makes all groups join.
    async fn begin(lab: &ShardLab) -> Outcome<Self> {
        let admin = start_groups(lab, &GIDS, 3).await?;
        Ok(Self { lab: lab.clone(), admin, has_joined: [true; GIDS.len()], made: 1 })
    }

    /// Makes a random change. Some changes have no effect.
    async fn change(&mut self) -> Outcome {
        let (lab, group) = (&self.lab, self.lab.below(GIDS.len() as u64) as usize);
        let others = (0..GIDS.len()).any(|other| self.has_joined[other] && other != group);
        let is_made = if lab.chance(1, 2) {
            let shard = Shard::new(lab.below(KEYS) as u16);
            self.has_joined[group] && lab.give(self.admin, shard, GIDS[group]).await?
        } else if !self.has_joined[group] {
            lab.join(self.admin, &[GIDS[group]]).await?;
            self.has_joined[group] = true;
            true
        } else if others {
            lab.leave(self.admin, &[GIDS[group]]).await?;
            self.has_joined[group] = false;
            true
        } else {
            false
        };
        self.made += u64::from(is_made);
        Ok(())
    }

    /// Makes changes until told to stop.
    async fn run(mut self, stop: Rc<Cell<bool>>, pause_ms: u64) -> Outcome<Self> {
        while !stop.get() {
            self.change().await?;
            self.lab.sleep_between(0..pause_ms).await;
        }
        Ok(self)
    }
}

/// Starts clients that share the keys.
fn start_clients(lab: &ShardLab, clients: usize) -> Background<()> {
    Background::start(lab, 0..clients, |_, stop| {
        use_random_keys(lab.clone(), lab.client(), KEYS, stop)
    })
}

/// Runs a script of faults twice while five clients share the keys and the configuration changes.
/// The pauses between changes are up to `pause_ms` long. The script's argument is 0, then 1.
///
/// Between the two runs, without faults and changes, clients must make progress. At the end, every
/// client must get its replies, and every key must accept an append and a read. During the faults,
/// clients needn't make progress.
async fn run_with_faults(
    lab: &ShardLab,
    pause_ms: u64,
    mut faults: impl AsyncFnMut(u64),
) -> Outcome {
    let mut changes = Changes::begin(lab).await?;
    let clients = start_clients(lab, 5);
    for round in 0..2 {
        let stop = Rc::new(Cell::new(false));
        let change = lab.spawn(changes.run(Rc::clone(&stop), pause_ms));
        faults(round).await;
        let network = lab.cluster().world().network().clone();
        recover(lab);
        stop.set(true);
        changes = change.await?;
        if round == 0 {
            check_progress(lab).await?;
            lab.set_network(network);
        }
    }
    clients.stop().await;
    let made = changes.made;
    ensure!(
        made >= 3,
        NoProgress::Progress,
        "only {made} configurations were made during the faults"
    );
    use_every_key(lab, lab.client(), KEYS).await;
    Ok(())
}

/// Waits without faults and changes until five clients complete 75 operations in 3 s. The reference completes several
/// hundred at once. With the timeouts that the chapter allows, groups may first have to catch up with many configurations.
async fn check_progress(lab: &ShardLab) -> Outcome {
    let mut done = 0;
    for _ in 0..10 {
        let before = lab.cluster().calls().completed();
        lab.sleep_ms(3_000).await;
        done = lab.cluster().calls().completed() - before;
        if done >= 75 {
            break;
        }
    }
    ensure!(
        done >= 75,
        NoProgress::Progress,
        "30 s after the faults, only {done} operations completed within 3 s, not 75"
    );
    Ok(())
}

/// Returns the servers of the shard master and of all groups.
fn all_servers(lab: &ShardLab) -> Vec<NodeId> {
    let groups = lab.groups().into_iter().flat_map(|(_, servers)| servers);
    lab.masters().into_iter().chain(groups).collect()
}

/// Ends all faults and restarts all crashed servers.
pub(super) fn recover(lab: &ShardLab) {
    repair(lab, &all_servers(lab));
}

/// Crashes all servers of these groups, and restarts them soon.
pub(super) async fn restart_groups(lab: &ShardLab, gids: &[u64]) {
    for &gid in gids {
        lab.crash_group(gid);
    }
    lab.sleep_ms(100).await;
    for &gid in gids {
        lab.restart_group(gid);
    }
}

fn pick<T: Copy>(lab: &ShardLab, of: &[T]) -> T {
    of[lab.below(of.len() as u64) as usize]
}

/// Returns two different groups.
fn random_groups(lab: &ShardLab) -> [u64; 2] {
    let (one, further) = (lab.below(3), 1 + lab.below(2));
    [one, one + further].map(|group| GIDS[group as usize % GIDS.len()])
}

/// Returns the leader of these servers two times out of three, else a random server.
fn random_victim(lab: &ShardLab, of: &[NodeId]) -> NodeId {
    match lab.leader_of(of) {
        Some(leader) if lab.chance(2, 3) => leader,
        _ => pick(lab, of),
    }
}

pub(super) async fn concurrent_moves_4x(lab: ShardLab) -> Outcome {
    const CLIENTS: u64 = 11;
    start_groups(&lab, &GIDS, 3).await?;
    concurrently(&lab, 0..CLIENTS, |lab, number| async move {
        let (admin, client) = (lab.admin(), lab.client());
        let (key, mut value) = (number.to_string(), String::new());
        for turn in 0..6 {
            value.push_str(&token(number, turn));
            lab.append(client, &key, &token(number, turn)).await;
            lab.check(client, &key, &value).await?;
            let shard = Shard::new(lab.below(KEYS) as u16);
            lab.give(admin, shard, pick(&lab, &GIDS)).await?;
            lab.sleep_between(0..30).await;
        }
        lab.check(client, &key, &value).await
    })
    .await
}

pub(super) async fn many_changes_4x(lab: ShardLab) -> Outcome {
    const CONFIGS: u64 = 250;
    let mut changes = Changes::begin(&lab).await?;
    let clients = start_clients(&lab, 3);
    while changes.made < CONFIGS {
        changes.change().await?;
        lab.sleep_between(0..60).await;
    }
    let latest = lab.query(changes.admin, None).await?.num;
    ensure!(
        latest.get() == changes.made,
        Unsafe::ConfigurationMade,
        "the master reported {} new configurations, but the latest is {latest}",
        changes.made
    );
    // A slow group can be a hundred configurations behind by now.
    let behind = || {
        let held = GIDS.map(|gid| lab.group_status(gid).map(|held| held.config.num));
        held.into_iter().flatten().find(|num| *num != latest)
    };
    let before = lab.cluster().calls().completed();
    // A group may skip configurations that don't concern it, so one that stays behind doesn't fail.
    lab.note_reached(lab.poll(50, 80_000, || behind().is_none()).await);
    // Nothing changes any more, so all clients must get their replies.
    clients.stop().await;
    use_every_key(&lab, lab.client(), KEYS).await;
    let done = lab.cluster().calls().completed() - before;
    ensure!(
        done as u64 >= 2 * KEYS,
        NoProgress::Progress,
        "only {done} operations after the last change"
    );
    Ok(())
}

pub(super) async fn server_crashes_4x(lab: ShardLab) -> Outcome {
    run_with_faults(&lab, 1_500, async |_| {
        for _ in 0..8 {
            for (_, servers) in lab.groups() {
                for id in servers.iter().copied().filter(|&id| !lab.is_up(id)) {
                    lab.restart(id);
                }
                if lab.chance(1, 2) {
                    let point =
                        pick(&lab, &[CrashPoint::Now, CrashPoint::Undone, CrashPoint::Unsent]);
                    let victim = random_victim(&lab, &servers);
                    lab.world(|world| world.crash(victim, point));
                }
            }
            lab.sleep_between(900..1_600).await;
        }
    })
    .await
}

pub(super) async fn master_crashes_4x(lab: ShardLab) -> Outcome {
    run_with_faults(&lab, 800, async |_| {
        let masters = lab.masters();
        for round in 0..10 {
            for id in masters.iter().copied().filter(|&id| !lab.is_up(id)) {
                lab.restart(id);
            }
            lab.sleep_between(400..1_100).await;
            if round % 5 == 4 {
                for &id in &masters {
                    lab.crash(id);
                }
            } else {
                lab.crash(random_victim(&lab, &masters));
            }
            lab.sleep_between(0..500).await;
        }
    })
    .await
}

pub(super) async fn partitions_4x(lab: ShardLab) -> Outcome {
    run_with_faults(&lab, 1_000, async |_| {
        for round in 0..5 {
            let sides = match round % 3 {
                // Split all servers at random into two halves. Clients can reach both.
                0 => {
                    let (one, other) =
                        all_servers(&lab).into_iter().partition(|_| lab.chance(1, 2));
                    [one, other]
                }
                // Cut a group off from the master.
                1 => [lab.group(pick(&lab, &GIDS)), lab.masters()],
                // Cut two groups off from each other.
                _ => random_groups(&lab).map(|gid| lab.group(gid)),
            };
            lab.world(|world| world.partition(&sides));
            lab.sleep_between(200..1_200).await;
            lab.world(labrpc::World::heal);
            lab.sleep_between(900..1_300).await;
        }
    })
    .await
}

/// A step of a shard's migration.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// The old owner has stopped serving the shard.
    Leaves,
    /// The new owner waits for the shard.
    IsAwaited,
    /// The new owner serves the shard, and the old owner hasn't deleted it.
    HasArrived,
}

const STEPS: [Step; 3] = [Step::Leaves, Step::IsAwaited, Step::HasArrived];

/// Finds a shard whose migration is at this step, and returns its old and its new owner. Returns
/// `None` if there is no such shard, or if groups don't report their status.
fn find_migration(lab: &ShardLab, step: Step) -> Option<[u64; 2]> {
    let held: Vec<(u64, GroupStatus)> =
        GIDS.iter().filter_map(|&gid| Some((gid, lab.group_status(gid)?))).collect();
    let leaving = |(gid, held): &(u64, GroupStatus)| -> Vec<(u64, Shard)> {
        held.all(Phase::Leaving).map(|shard| (*gid, shard)).collect()
    };
    let phase = |gid: u64, shard: Shard| {
        held.iter().find(|(it, _)| *it == gid).and_then(|(_, held)| held.phase(shard))
    };
    let other = |gid: u64, shard: Shard, phases: &[Phase]| {
        let mut others = GIDS.into_iter().filter(|other| *other != gid);
        others.find(|other| phase(*other, shard).is_some_and(|phase| phases.contains(&phase)))
    };
    match step {
        Step::Leaves => held.iter().find_map(|shown| {
            let (giver, shard) = leaving(shown).pop()?;
            Some([giver, shown.1.config.shards[shard.index()]?.get()])
        }),
        Step::IsAwaited => held.iter().find_map(|(taker, shown)| {
            let shard = shown.all(Phase::Awaited).next()?;
            Some([other(*taker, shard, &[Phase::Leaving, Phase::Serving])?, *taker])
        }),
        Step::HasArrived => held
            .iter()
            .flat_map(leaving)
            .find_map(|(giver, shard)| Some([giver, other(giver, shard, &[Phase::Serving])?])),
    }
}

/// The number of kinds of faults that [`inject`] knows.
const FAULTS: usize = 6;

/// Injects a fault into one or all servers of group `one`, or cuts the group's links to `other`,
/// then waits. Returns whether the fault was a crash planned for a server's next step, and whether
/// that server is down now.
async fn inject(lab: &ShardLab, fault: usize, one: u64, other: u64) -> (bool, bool) {
    let (one, other) = (lab.group(one), lab.group(other));
    let (victim, writes) = (random_victim(lab, &one), 1 + lab.below(3) as u32);
    match fault {
        0 => lab.crash(victim),
        1 => lab.world(|world| world.crash(victim, CrashPoint::Unsent)),
        2 => lab.world(|world| world.crash(victim, CrashPoint::AfterWrites(writes))),
        3 => one.iter().for_each(|&id| lab.crash(id)),
        4 => lab.world(|world| world.pause(victim)),
        _ => set_links(lab, &one, &other, false),
    }
    lab.sleep_between(20..420).await;
    (matches!(fault, 1 | 2), !lab.is_up(victim))
}

pub(super) async fn migration_faults_4x(lab: ShardLab) -> Outcome {
    lab.add_groups(GIDS);
    let (admin, client) = (lab.admin(), lab.client());
    lab.join(admin, &GIDS).await?;
    let clients = start_clients(&lab, 3);
    let shows = || GIDS.iter().any(|&gid| lab.group_status(gid).is_some());
    let mut steps_seen = [0; STEPS.len()];
    let (mut planned_crashes, mut crashes) = (0, 0);
    // Inject every fault at every step, once into the old owner and once into the new one.
    for round in 0..2 * STEPS.len() * FAULTS {
        let (step, fault) = (round % STEPS.len(), round / STEPS.len() % FAULTS);
        let victim = (round + round / FAULTS) % 2;
        settle(&lab, admin, 1_000).await?;
        let leaves = pick(&lab, &GIDS);
        let is_leave = lab.chance(1, 2);
        if is_leave {
            lab.leave(admin, &[leaves]).await?;
        } else {
            let shard = Shard::new(lab.below(KEYS) as u16);
            let owner = lab.query(admin, None).await?.owner(shard);
            let others: Vec<u64> =
                GIDS.into_iter().filter(|gid| owner != Some(Gid::new(*gid))).collect();
            lab.give(admin, shard, pick(&lab, &others)).await?;
        }
        let is_seen = || find_migration(&lab, STEPS[step]).is_some();
        if shows() && lab.poll(WATCH_MS, 1_000, is_seen).await {
            steps_seen[step] += 1;
        } else if !shows() {
            // A migration takes about 100 ms, so different pauses hit different steps.
            lab.sleep_ms(5 * round as u64 % 110).await;
        }
        let pair = find_migration(&lab, STEPS[step]).unwrap_or_else(|| random_groups(&lab));
        let (is_planned, is_down) = inject(&lab, fault, pair[victim], pair[1 - victim]).await;
        planned_crashes += u32::from(is_planned);
        crashes += u32::from(is_planned && is_down);
        recover(&lab);
        if is_leave {
            lab.join(admin, &[leaves]).await?;
        }
        let key = lab.below(KEYS);
        lab.append(client, &key.to_string(), &token(client.number, round as u64)).await;
    }
    clients.stop().await;
    use_every_key(&lab, lab.client(), KEYS).await;
    lab.note_reached(!shows() || steps_seen.iter().all(|times| *times > 0));
    // A planned crash needs a write. Without the groups' status, the script may pick idle servers.
    let needed = if shows() { planned_crashes / 2 + 1 } else { 1 };
    lab.note_reached(crashes >= needed);
    Ok(())
}

pub(super) async fn late_messages_4x(lab: ShardLab) -> Outcome {
    let mut late = 0;
    run_with_faults(&lab, 800, async |attempt| {
        lab.set_network(Network::unreliable().with_late_messages());
        for round in 0..40 {
            if round >= 5 && (attempt == 0 || late > 0) {
                break;
            }
            lab.sleep_ms(800).await;
            let servers = lab.group(pick(&lab, &GIDS));
            let victim = random_victim(&lab, &servers);
            // The victim stays isolated after its restart, so it gets only messages that were
            // sent before.
            lab.world(|world| world.isolate(victim));
            lab.crash(victim);
            lab.sleep_ms(100).await;
            lab.restart(victim);
            lab.sleep_ms(900).await;
            late += lab.cluster().world().traffic(victim).rpcs_in_this_life;
            lab.world(|world| world.rejoin(victim));
        }
    })
    .await?;
    let copies = lab.cluster().world().totals().copies;
    lab.note_reached(copies > 100);
    lab.note_reached(late > 0);
    Ok(())
}
