//! A sharded store with known contents, which the scenarios of lab 5 change and check.

use super::load::{Puts, Workers, competitors};
use harness::kvsrv_cluster::{Client, ControllerHandle, KvsrvLab};
use harness::property::{NoProgress, Rule, Unsafe};
use harness::script::Task;
use harness::{Outcome, ensure, fail};
use kvsrv::Reply;
use kvsrv::shards::{Config, Gid, GroupReply, Shard, all_shards, shard_of};

/// How long a change of the configuration may take, in seconds. It is up to forty calls in a row. With the longest timeout that the
/// chapter allows, each costs about a second on the unreliable network.
pub(crate) const CHANGE: u64 = 90;

/// The length of values that are larger than all else that a group keeps.
pub(crate) const LARGE: usize = 1_400;

/// By how many bytes a move may enlarge the groups. That is less than a compressed [`LARGE`] value.
const MAX_GROWTH: usize = 1_000;

/// A store with one key in each shard that only the script writes.
pub(crate) struct Sharded {
    pub lab: KvsrvLab,
    /// The current configuration.
    pub config: Config,
    pub client: Client,
    /// The keys, in the order of their shards.
    pub keys: Vec<String>,
    /// The version of each key.
    version: u64,
    value_bytes: usize,
    /// Random text that ends the [`LARGE`] value of each key, in the order of the shards.
    noise: Vec<String>,
}

impl Sharded {
    /// Stores the first configuration, and writes the keys.
    pub(crate) async fn start(lab: &KvsrvLab, value_bytes: usize) -> Outcome<Self> {
        let config = Config::first(lab.servers());
        lab.controller().init(config.clone()).await;
        let keys = all_shards().map(|shard| KvsrvLab::key_in(shard, 0)).collect();
        let noise_bytes = if value_bytes == LARGE { LARGE } else { 0 };
        let noise = all_shards().map(|_| lab.noise(noise_bytes)).collect();
        let (lab, client) = (lab.clone(), lab.client());
        let mut store = Self { lab, config, client, keys, version: 0, value_bytes, noise };
        store.write_keys().await?;
        Ok(store)
    }

    /// Starts clients that compete for another key of each shard.
    pub(crate) fn competitors(&self, clients: usize) -> Workers<Puts> {
        let keys: Vec<String> = all_shards().map(|shard| KvsrvLab::key_in(shard, 1)).collect();
        competitors(&self.lab, (clients, clients as u64 * 40), &keys)
    }

    fn value(&self, key: &str, version: u64) -> String {
        let noise = &self.noise[self.keys.iter().position(|it| it == key).expect("a known key")];
        format!("{:.<1$}", format!("{key} {version}{noise}"), self.value_bytes)
    }

    /// Gives each key a new value.
    pub(crate) async fn write_keys(&mut self) -> Outcome {
        for key in &self.keys {
            self.client.write(key, &self.value(key, self.version + 1), self.version).await?;
        }
        self.version += 1;
        Ok(())
    }

    /// Starts to read the keys of some shards, one after the other.
    pub(crate) fn read(&self, client: &Client, is_read: impl Fn(Shard) -> bool) -> Task<Outcome> {
        let keys = self.keys.iter().filter(|key| is_read(shard_of(key)));
        let pairs: Vec<_> = keys.map(|key| (key.clone(), self.value(key, self.version))).collect();
        let (client, version) = (client.clone(), self.version);
        self.lab.spawn(async move {
            for (key, value) in pairs {
                client.check(&key, &value, version).await?;
            }
            Ok(())
        })
    }

    /// Reads all keys through the clerk, and one of each group directly. A clerk could keep them elsewhere.
    pub(crate) async fn check_keys(&self) -> Outcome {
        self.lab.within(CHANGE, "a get of each key", self.read(&self.client, |_| true)).await??;
        for &gid in self.config.groups.keys() {
            let is_owned = |key: &&String| self.config.owner(shard_of(key)) == gid;
            let Some(key) = self.keys.iter().rfind(is_owned) else { continue };
            let reply = self.lab.read_at(gid, std::slice::from_ref(key)).await.remove(0);
            let (value, version) = (self.value(key, self.version), self.version);
            ensure!(
                reply != GroupReply::WrongGroup,
                NoProgress::OwnerServes,
                "{gid} owns key {key}, but answers WrongGroup"
            );
            ensure!(
                reply == GroupReply::Client(Reply::Value { value, version }),
                Unsafe::OneOwner,
                "{gid} owns key {key}, which has version {version}, but answers {reply:?}"
            );
        }
        Ok(())
    }

    /// Waits for the followers, and returns the size of the states of all groups.
    pub(crate) async fn size(&self) -> usize {
        let lab = &self.lab;
        lab.sleep_ms(500).await;
        let largest = |gid| lab.group(gid).into_iter().map(|it| lab.state(it).len()).max();
        lab.gids().into_iter().filter_map(largest).sum()
    }

    /// Fails if the [size](Self::size) has grown by a [`LARGE`] value, so that two groups keep the same shard.
    pub(crate) async fn check_size(&self, before: usize) -> Outcome {
        let after = self.size().await;
        ensure!(
            after < before + MAX_GROWTH,
            Rule::ShardDeleted,
            "the states of all groups had {before} bytes, and after a move they have {after}"
        );
        Ok(())
    }

    /// Returns the next configuration, in which a group joins if it isn't a member, and otherwise leaves.
    pub(crate) fn toggled(&self, gid: Gid) -> Config {
        toggled(&self.lab, &self.config, gid)
    }

    /// Lets a controller begin a change.
    pub(crate) fn begin(&self, mut controller: ControllerHandle, config: &Config) -> Task<()> {
        let config = config.clone();
        self.lab.spawn(async move { controller.change_to(config).await })
    }

    /// Fails unless a query returns this configuration.
    pub(crate) async fn reached(&mut self, config: Config) -> Outcome {
        let found = self.lab.controller().query().await?;
        ensure!(
            found == config,
            Rule::CompleteChange,
            "the configuration is \"{found}\" instead of \"{config}\""
        );
        self.config = config;
        Ok(())
    }

    /// Lets a group join if it isn't a member, and otherwise leave.
    pub(crate) async fn toggle(&mut self, gid: Gid) -> Outcome {
        let next = self.toggled(gid);
        let change = self.begin(self.lab.controller(), &next);
        self.lab.within(CHANGE, "a change of the configuration", change).await?;
        self.reached(next).await
    }

    /// Lets this many new groups join, one after the other.
    pub(crate) async fn join(&mut self, groups: usize) -> Outcome<Vec<Gid>> {
        let mut gids = Vec::new();
        for _ in 0..groups {
            let gid = self.lab.add_group();
            self.toggle(gid).await?;
            gids.push(gid);
        }
        Ok(gids)
    }

    /// Lets a group leave, and switches it off.
    pub(crate) async fn leave(&mut self, gid: Gid) -> Outcome {
        self.toggle(gid).await?;
        self.lab.shut_down(&self.lab.group(gid));
        Ok(())
    }

    /// Shuts a group down. Checks that the keys of the others can be read, and its own only when it is back
    /// (`checkShutdownSharding` in the Go suite).
    pub(crate) async fn check_shutdown(&self, gid: Gid) -> Outcome {
        let (lab, is_down) = (&self.lab, |shard| self.config.owner(shard) == gid);
        lab.shut_down(&lab.group(gid));
        let own = self.read(&lab.client(), is_down);
        let others = self.read(&lab.client(), |shard| !is_down(shard));
        lab.within(CHANGE, "a get of each key of the groups that are up", others).await??;
        lab.sleep_ms(300).await;
        if own.is_finished() {
            own.await?;
            fail!(Unsafe::OneOwner, "the keys of {gid} were read while it was down");
        }
        lab.switch_on(&lab.group(gid));
        lab.within(CHANGE, "a get of each key of a group that is back", own).await?
    }

    /// Lets a controller begin a change, and stops it at a random moment after its first request to a group. Its messages are
    /// held back from then on. Returns it, and its task.
    pub(crate) async fn interrupt(&self, config: &Config) -> Outcome<Stalled> {
        let (lab, controller) = (&self.lab, self.lab.controller());
        let (id, change) = (controller.id, self.begin(controller, config));
        let servers: Vec<_> = lab.gids().into_iter().flat_map(|gid| lab.group(gid)).collect();
        let has_begun =
            || servers.iter().any(|&server| lab.simulation().world().links().sent(id, server) > 0);
        let has_begun = lab.poll(1, CHANGE * 1_000, has_begun).await;
        ensure!(
            has_begun,
            NoProgress::Progress,
            "the controller {id} has asked no group to move a shard"
        );
        lab.sleep_between(0..400).await;
        let receivers = [servers, vec![lab.single()]].concat();
        lab.world(|world| receivers.iter().for_each(|&to| world.clog(id, to)));
        Ok(Stalled { id, receivers, change })
    }

    /// Lets a new controller complete the change to this configuration.
    pub(crate) async fn recover(&mut self, config: Config) -> Outcome {
        let mut controller = self.lab.controller();
        let recovery = self.lab.spawn(async move { controller.recover().await });
        self.lab.within(CHANGE, "the recovery of a new controller", recovery).await?;
        self.reached(config).await
    }
}

/// A controller whose messages are held back.
pub(crate) struct Stalled {
    pub id: labrpc::NodeId,
    receivers: Vec<labrpc::NodeId>,
    change: Task<()>,
}

impl Stalled {
    /// Delivers the messages, and waits until the controller's change has ended.
    pub(crate) async fn resume(self, lab: &KvsrvLab) -> Outcome {
        lab.world(|world| self.receivers.iter().for_each(|&to| world.unclog(self.id, to)));
        lab.within(CHANGE, "the change of a controller that was overtaken", self.change).await
    }
}

/// Returns the configuration after `config`, in which a group joins if it isn't a member, and otherwise leaves.
pub(crate) fn toggled(lab: &KvsrvLab, config: &Config, gid: Gid) -> Config {
    if config.groups.contains_key(&gid) {
        config.without(gid)
    } else {
        config.with(gid, lab.group(gid))
    }
}

/// Lets a controller recover, and try to make a group join or leave.
pub(crate) async fn try_change(
    lab: &KvsrvLab,
    mut controller: ControllerHandle,
    gid: Gid,
) -> Outcome {
    controller.recover().await;
    let config = controller.query().await?;
    if config.groups.keys().any(|other| *other != gid) {
        controller.change_to(toggled(lab, &config, gid)).await;
    }
    Ok(())
}
