//! What a case with large commands, long steps or bad disks demands beyond the answers.

use super::Cluster;
use super::server::SLOW_SCRIPT;
use crate::history::Failure;
use crate::model::lua;
use labrpc::Persister;
use std::collections::BTreeSet;
use std::time::Duration;

/// A log has shrunk if it has at most this many times its usual size.
const SHORT_LOG: usize = 2;

impl Cluster<'_> {
    /// Demands reads and deletions while one disk still hangs, and small disks are still small.
    /// Then repairs these disks.
    pub(super) fn endure_disks(&mut self) -> Result<(), Failure> {
        if self.hanging.is_none() && self.case.limits.disk_bytes.is_none() {
            return Ok(());
        }
        let servers = self.operator.servers();
        let working = servers.iter().position(|it| Some(*it) != self.hanging).unwrap_or(0);
        let databases: BTreeSet<u8> = self.case.databases.iter().copied().chain([0]).collect();
        // A move may wait for room, and no group serves its slots meanwhile.
        if self.case.changes.is_empty() {
            for database in databases {
                let probe = ["DEL {a}-", "EXISTS {a}-"].map(String::from);
                self.insist_in(database, working..working + 1, probe.into())?;
            }
        }
        for capacity in &self.capacities {
            capacity.remove_limit();
        }
        if let Some(id) = self.hanging.take() {
            self.world.restart(id).expect("lost disks are replaced");
        }
        self.exchange()
    }

    pub(super) fn wait_for_short_logs(&mut self) -> Result<(), Failure> {
        let Some(limit) = self.case.limits.log_limit else { return Ok(()) };
        self.wait_for("logs of the usual size", |it| {
            it.world.ids().all(|id| {
                let snapshot = it.world.node(id).map_or(0, super::Node::snapshot_bytes);
                let usual = (snapshot / 4).max(limit as usize);
                it.world.disk(id).raft_state_bytes() <= SHORT_LOG * usual
            })
        })
    }

    /// Without a fault, no script runs twice. The answers don't show that for one that only reads.
    pub(super) fn check_runs(&self) -> Result<(), Failure> {
        let runs = self.world.notes().find(|(note, _)| *note == SLOW_SCRIPT).map_or(0, |it| it.1);
        let sent = self.slow_scripts();
        if runs > sent.into() && !self.case.has_faults() {
            let facts = format!("clients have sent {sent} slow scripts, but {runs} have run");
            return Err(Failure { property: "one run", facts });
        }
        Ok(())
    }

    /// Returns how long all slow scripts take together.
    pub(super) fn time_of_scripts(&self) -> Duration {
        Duration::from_millis(self.case.limits.script_ms.unwrap_or(0)) * self.slow_scripts()
    }

    fn slow_scripts(&self) -> u32 {
        let commands = self.case.clients.iter().flatten().flat_map(|it| &it.commands);
        commands.filter(|command| lua::is_slow(command)).count() as u32
    }
}
