//! The thread that syncs a batch while the node takes more steps.

use crate::journal::RunningBatch;
use crate::recording::DeferredWrite;
use crate::step::Clock;
use crate::stopper::Stopper;
use labrpc::Instant;
use std::io;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread::{Builder, JoinHandle};

/// A batch, and the steps that have made it. These come first, so that the recording has every step
/// whose writes are durable.
pub(crate) struct Job {
    pub steps: Option<DeferredWrite>,
    pub batch: RunningBatch,
}

/// What the thread has done with its job.
pub(crate) enum Report {
    /// The disk has finished a part of it.
    Progress,
    Done {
        /// The result of writing the steps.
        recorded: io::Result<()>,
        batch: RunningBatch,
        /// When the disk was done. A busy node takes the report much later.
        at: Instant,
    },
}

/// Does one job at a time. When this is dropped, it waits for the job.
pub(crate) struct SyncThread {
    /// `None` ends the thread.
    jobs: Sender<Option<Job>>,
    reports: Receiver<Report>,
    thread: Option<JoinHandle<()>>,
}

impl SyncThread {
    /// Starts the thread, which wakes the node for each report.
    pub(crate) fn start(node: Stopper, clock: Clock) -> io::Result<Self> {
        let (jobs, inbox) = channel();
        let (outbox, reports) = channel();
        let report = move |report| {
            // The receiver outlives the thread.
            let _ = outbox.send(report);
            node.wake();
        };
        let thread = Builder::new().name("sync".into()).spawn(move || {
            while let Ok(Some(Job { steps, mut batch })) = inbox.recv() {
                let recorded = steps.map_or(Ok(()), DeferredWrite::write);
                batch.write(&|| report(Report::Progress));
                report(Report::Done { recorded, batch, at: clock.now() });
            }
        })?;
        Ok(Self { jobs, reports, thread: Some(thread) })
    }

    pub(crate) fn begin(&self, job: Job) {
        self.jobs.send(Some(job)).expect("the thread doesn't panic");
    }

    /// Returns the next report, if there is one.
    pub(crate) fn poll(&self) -> Option<Report> {
        match self.reports.try_recv() {
            Err(TryRecvError::Empty) => None,
            result => Some(result.expect("the thread doesn't panic")),
        }
    }

    pub(crate) fn wait(&self) -> Report {
        self.reports.recv().expect("the thread doesn't panic")
    }
}

impl Drop for SyncThread {
    fn drop(&mut self) {
        let _ = self.jobs.send(None);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
