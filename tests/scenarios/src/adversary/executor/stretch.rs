//! Makes one dimension of a run large.

use super::Executor;
use crate::adversary::load::{Dimension, Kind, Request};
use harness::run::Testbed;
use std::time::Duration;

/// How many clerks of a crowd work at once.
const WAVE: u64 = 20;

/// How long a call, and a change of the configuration, may take without faults.
const CALL_MS: u64 = 300;
const CHANGE_MS: u64 = 3_000;

impl<C: Testbed> Executor<C> {
    /// At a `scale` of 100, the sizes exceed round limits such as two minutes, 128 and 256.
    pub(super) async fn stretch(&mut self, dimension: Dimension, scale: u64) {
        let kept = self.tap.messages.borrow().len();
        match dimension {
            Dimension::Outage => {
                let outage = Duration::from_millis(1_300 * scale);
                self.tell(format!("nothing changes for {outage:?}"));
                self.lab.cluster_mut().simulation_mut().add_time(outage);
                self.lab.sleep(outage).await;
            }
            Dimension::Configurations => self.many_changes(scale * 13 / 10).await,
            Dimension::Clerks => self.many_clerks(3 * scale).await,
            Dimension::Keys => {
                self.tell(format!("a new client writes {} keys", 3 * scale));
                let keys: Vec<usize> = (0..3 * scale).map(|_| self.new_key()).collect();
                self.many_calls(Kind::Put, keys).await;
            }
            Dimension::Calls(kind) => {
                let what = if kind == Kind::Get { "reads" } else { "writes" };
                self.tell(format!("a new client makes {} {what}", 3 * scale));
                let keys = vec![self.new_key(); 3 * scale as usize];
                self.many_calls(kind, keys).await;
            }
        }
        // The network repeats only what was sent before.
        self.tap.messages.borrow_mut().truncate(kept);
    }

    /// Lets a new client read the keys that only the stretches have written.
    pub(super) async fn read_new_keys(&mut self) {
        if self.service.has_keys() && !self.new_keys.is_empty() {
            self.tell("a new client reads what the other new clients have written".to_string());
            self.many_calls(Kind::Get, self.new_keys.clone()).await;
        }
    }

    fn new_key(&mut self) -> usize {
        let key = 100 + self.new_keys.len();
        self.new_keys.push(key);
        key
    }

    async fn many_clerks(&mut self, clerks: u64) {
        self.tell(format!("each of up to {clerks} new clients writes once"));
        for clerk in 1..=clerks {
            let (caller, key) = (self.service.client(), self.new_key());
            let request = Request { kind: Kind::Append, key, number: 1_000 * key as u64 };
            let task = self
                .start_task(Box::pin(async move { (caller.call)(request).end.await.map(drop) }));
            // If the service is down, more clerks would only flood it when it is back.
            if (clerk % WAVE == 0 || clerk == clerks) && !self.await_task(task, 1_500).await {
                return;
            }
        }
    }

    async fn many_calls(&mut self, kind: Kind, keys: Vec<usize>) {
        let (caller, calls) = (self.service.client(), keys.len() as u64);
        self.add_recovery(calls * CALL_MS);
        let task = self.start_task(Box::pin(async move {
            for (call, key) in (0..).zip(keys) {
                let number = 1_000 * caller.id.index() as u64 + call;
                (caller.call)(Request { kind, key, number }).end.await?;
            }
            Ok(())
        }));
        self.await_task(task, 1_500 + 35 * calls).await;
    }

    async fn many_changes(&mut self, changes: u64) {
        let Some(caller) = self.service.operator() else { return };
        self.tell(format!("{} changes the owners of shards {changes} times", caller.name()));
        self.add_recovery(changes * CHANGE_MS);
        let task = self.start_task(Box::pin(async move {
            for change in 0..changes {
                let number = 1_000 * caller.id.index() as u64 + change;
                (caller.call)(Request { kind: Kind::Change, key: 0, number }).end.await?;
            }
            Ok(())
        }));
        self.await_task(task, changes * 500).await;
    }

    fn add_recovery(&mut self, ms: u64) {
        self.recovery_ms += ms;
        self.lab.cluster_mut().simulation_mut().add_time(Duration::from_millis(2 * ms));
    }
}
