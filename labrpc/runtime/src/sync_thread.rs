//! The thread that syncs a batch while the node takes more steps.

use crate::journal::RunningBatch;
use crate::recording::DeferredWrite;
use crate::stopper::Stopper;
use std::io;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::{Builder, JoinHandle};

/// A batch, and the steps that have made it. These come first, so that the recording has every step
/// whose writes are durable.
pub struct Job {
    pub steps: Option<DeferredWrite>,
    pub batch: RunningBatch,
}

/// A job that is done.
pub struct Done {
    /// The result of writing the steps.
    pub recorded: io::Result<()>,
    pub batch: RunningBatch,
}

/// Does one job at a time. When this is dropped, it waits for the job.
pub struct SyncThread {
    /// `None` ends the thread.
    jobs: SyncSender<Option<Job>>,
    results: Receiver<Done>,
    thread: Option<JoinHandle<()>>,
}

impl SyncThread {
    /// Starts the thread, which wakes the node after each job.
    pub fn start(node: Stopper) -> io::Result<Self> {
        let (jobs, inbox) = sync_channel(1);
        let (outbox, results) = sync_channel(1);
        let thread = Builder::new().name("sync".into()).spawn(move || {
            while let Ok(Some(Job { steps, mut batch })) = inbox.recv() {
                let recorded = steps.map_or(Ok(()), DeferredWrite::write);
                batch.write();
                // The receiver outlives this thread.
                let _ = outbox.send(Done { recorded, batch });
                node.wake();
            }
        })?;
        Ok(Self { jobs, results, thread: Some(thread) })
    }

    pub fn begin(&self, job: Job) {
        self.jobs.send(Some(job)).expect("the thread doesn't panic");
    }

    /// Returns the job if it is done.
    pub fn poll(&self) -> Option<Done> {
        match self.results.try_recv() {
            Err(TryRecvError::Empty) => None,
            result => Some(result.expect("the thread doesn't panic")),
        }
    }

    pub fn wait(&self) -> Done {
        self.results.recv().expect("the thread doesn't panic")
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
