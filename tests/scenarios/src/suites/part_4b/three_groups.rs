//! The groups of lab 4B, and the values that clients expect from them.

use crate::suites::background::Background;
use harness::Outcome;
use harness::kv_cluster::Client;
use harness::shard_cluster::{Admin, ShardLab};
use shardkv::shard_of;
use shardmaster::Gid;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// The ids of the groups, as in the Go suite.
pub(super) const GIDS: [u64; 3] = [100, 101, 102];

/// Three groups, a client of the shard master, a client of the store, and the value that each key should have. Only one
/// client at a time writes a key.
#[derive(Clone)]
pub(super) struct ThreeGroups {
    pub(super) lab: ShardLab,
    admin: Admin,
    client: Client,
    values: Rc<RefCell<Vec<String>>>,
    written: Rc<Cell<u64>>,
    /// The minimum length of each written value, in bytes.
    length: usize,
}

impl ThreeGroups {
    /// Adds the groups. The keys are `0` to `keys - 1`. The ten keys with one digit are in ten different shards.
    pub(super) fn new(lab: &ShardLab, keys: usize, length: usize) -> Self {
        lab.add_groups(GIDS);
        let (admin, client) = (lab.admin(), lab.client());
        let values = Rc::new(RefCell::new(vec![String::new(); keys]));
        Self { lab: lab.clone(), admin, client, values, written: Rc::default(), length }
    }

    /// Returns a handle that reads and writes through another client.
    pub(super) fn through(&self, client: Client) -> Self {
        Self { client, ..self.clone() }
    }

    pub(super) fn keys(&self) -> std::ops::Range<usize> {
        0..self.values.borrow().len()
    }

    /// Returns a value that hasn't been written before.
    pub(super) fn fresh(&self) -> String {
        self.written.set(self.written.get() + 1);
        let length = self.length.saturating_sub(1);
        let mut value = self.written.get().to_string();
        // A scenario with such large values checks sizes.
        if self.length >= 1_000 {
            value = format!("{value}.{}", self.lab.noise(length - value.len() - 1));
        }
        format!("{value:.<length$}|")
    }

    pub(super) async fn put(&self, key: usize) {
        let value = self.fresh();
        self.values.borrow_mut()[key].clone_from(&value);
        self.lab.put(self.client, key.to_string(), value).await;
    }

    async fn append(&self, key: usize) {
        let value = self.fresh();
        self.values.borrow_mut()[key].push_str(&value);
        self.lab.append(self.client, key.to_string(), value).await;
    }

    pub(super) async fn check(&self, key: usize) -> Outcome {
        let expected = self.values.borrow()[key].clone();
        self.lab.check(self.client, &key.to_string(), &expected).await
    }

    pub(super) async fn put_all(&self) {
        for key in self.keys() {
            self.put(key).await;
        }
    }

    pub(super) async fn check_all(&self) -> Outcome {
        for key in self.keys() {
            self.check(key).await?;
        }
        Ok(())
    }

    pub(super) async fn check_and_append_all(&self) -> Outcome {
        for key in self.keys() {
            self.check(key).await?;
            self.append(key).await;
        }
        Ok(())
    }

    pub(super) async fn join(&self, groups: &[usize]) -> Outcome {
        let gids: Vec<u64> = groups.iter().map(|&group| GIDS[group]).collect();
        self.lab.join(self.admin, &gids).await.map(drop)
    }

    pub(super) async fn leave(&self, groups: &[usize]) -> Outcome {
        let gids: Vec<u64> = groups.iter().map(|&group| GIDS[group]).collect();
        self.lab.leave(self.admin, &gids).await.map(drop)
    }

    /// Makes groups join one after the other.
    pub(super) async fn join_each(&self, groups: &[usize]) -> Outcome {
        for &group in groups {
            self.join(&[group]).await?;
        }
        Ok(())
    }

    pub(super) async fn leave_each(&self, groups: &[usize]) -> Outcome {
        for &group in groups {
            self.leave(&[group]).await?;
        }
        Ok(())
    }

    pub(super) fn crash(&self, groups: &[usize]) {
        for &group in groups {
            self.lab.crash_group(GIDS[group]);
        }
    }

    pub(super) fn restart(&self, groups: &[usize]) {
        for &group in groups {
            self.lab.restart_group(GIDS[group]);
        }
    }

    /// Returns the keys whose shards belong to a group in the latest configuration.
    pub(super) async fn keys_of(&self, group: usize) -> Outcome<Vec<usize>> {
        let config = self.lab.query(self.admin, None).await?;
        let owner = |key: &usize| config.owner(shard_of(key.to_string(), config.shards.len()));
        Ok(self.keys().filter(|key| owner(key) == Some(Gid::new(GIDS[group]))).collect())
    }

    /// For each key, starts a client that appends to the key until told to stop.
    pub(super) fn start_writers(&self, pause_ms: u64) -> Background<()> {
        Background::start(&self.lab, self.keys(), |key, stop| {
            let writer = self.through(self.lab.client());
            async move {
                while !stop.get() {
                    writer.append(key).await;
                    writer.lab.sleep_ms(pause_ms).await;
                }
            }
        })
    }

    /// Reads all keys at the same time. Waits until no read has completed for two seconds, and
    /// returns the number of completed reads. `master` is the number of the shard master that the
    /// clients ask for the configuration.
    pub(super) async fn count_served(&self, master: usize) -> Outcome<usize> {
        let results = Rc::new(RefCell::new(Vec::new()));
        for key in self.keys() {
            let (reader, results) = (self.through(self.lab.client_of(master)), Rc::clone(&results));
            self.lab.spawn(async move {
                let result = reader.check(key).await;
                results.borrow_mut().push(result);
            });
        }
        let mut served = usize::MAX;
        while served != results.borrow().len() {
            served = results.borrow().len();
            self.lab.sleep_ms(2_000).await;
        }
        results.take().into_iter().rfind(Result::is_err).unwrap_or(Ok(())).map(|()| served)
    }
}
