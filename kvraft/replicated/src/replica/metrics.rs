//! The metrics that only the server of a machine has.

use super::Shared;
use super::machine::Machine;
use super::service::MachineService;
use kvraft_host::dispatch::Dispatch;
use kvraft_host::metrics::Kind::{Counter, Gauge, Text};
use kvraft_host::metrics::{Metric, Metrics, Section, metric};
use kvraft_host::thread::lock;
use kvraft_host::{QueueFigures, Server};
use std::sync::Arc;

/// Gives all operations to the server's own gateway, wakes clients, and adds the metrics.
pub(crate) struct WithMetrics<M: Machine>(pub(super) Arc<Shared<M>>);

impl<M: Machine> Dispatch<MachineService<M>> for WithMetrics<M> {
    fn take_woken(&mut self, clients: &mut Vec<usize>) {
        self.0.woken.take(clients);
    }

    fn is_idle(&self) -> bool {
        self.0.woken.next_wakeup().is_none()
    }

    fn next_wakeup(&self) -> Option<labrpc::Instant> {
        self.0.woken.next_wakeup()
    }
}

impl<M: Machine> Metrics<MachineService<M>> for WithMetrics<M> {
    #[rustfmt::skip]
    fn metrics(&self, _: &Server<MachineService<M>>, section: Section) -> Vec<Metric> {
        if section != Section::Raft {
            return Vec::new();
        }
        let status = self.0.status.get();
        let differing = status.difference.as_ref().map_or(0, |it| it.servers.len());
        let QueueFigures { waiting, delay, latency, refused, apply_time } = *lock(&self.0.queue);
        let mut figures = vec![
            metric("waiting_calls", Gauge, waiting, "Calls that wait at this server, and haven't begun."),
            metric("call_wait_seconds", Gauge, delay.as_secs_f64(), "For how long the oldest of them has waited."),
            metric("call_latency_seconds", Gauge, latency.as_secs_f64(), "How long the latest call has taken after it began."),
            metric("busy_calls", Counter, refused, "Calls that were refused because they couldn't get their replies in time."),
            metric("full_queue_refusals", Counter, self.0.inbox.refused(), "Requests that were refused because 100,000 of them, or 256 MiB, waited."),
            metric("apply_seconds", Counter, apply_time.as_secs_f64(), "Time that this server has spent on applying entries."),
            metric("state_level", Gauge, status.level, "Level of the machine's state."),
            metric("compared_index", Gauge, status.compared_up_to, "Last entry after which this state was compared with another server's."),
            metric("differing_servers", Gauge, differing, "Servers whose states or replies differ from this server's."),
        ];
        if let Some(difference) = status.difference {
            figures.extend([
                metric("difference_index", Gauge, difference.index, "First entry at which a difference was seen."),
                metric("in_minority", Gauge, u8::from(difference.is_in_minority), "1 if a majority agrees, and this server differs."),
                metric("difference", Text, difference, ""),
            ]);
        }
        figures
    }

    fn labelled_metrics(&self, server: &Server<MachineService<M>>) -> String {
        let replica = server.server();
        if !replica.has_state() || replica.is_loading() || replica.has_stopped() {
            return String::new();
        }
        self.0.backlogs.metrics(replica.service().service())
    }
}
