//! The frontend of a node whose only clients are threads of its program.

use crate::{Frontend, Output, Status};
use labrpc::{Context, Instant, Process};
use std::sync::Weak;
use std::sync::mpsc::{Receiver, Sender};

/// Hands a result to its caller.
type Answer = Box<dyn FnOnce()>;

type Attempt<P> =
    dyn FnMut(&mut P, &mut Context<'_, <P as Process>::Message>) -> Option<Answer> + Send;

/// A closure that runs until it has a result, or its caller has left.
pub(crate) struct Call<P: Process> {
    attempt: Box<Attempt<P>>,
    caller: Weak<()>,
}

impl<P: Process + 'static> Call<P> {
    pub(crate) fn new<T: Send + 'static>(
        mut attempt: impl FnMut(&mut P, &mut Context<'_, P::Message>) -> Option<T> + Send + 'static,
        results: Sender<T>,
        caller: Weak<()>,
    ) -> Self {
        let attempt: Box<Attempt<P>> = Box::new(move |process, cx| {
            let (result, results) = (attempt(process, cx)?, results.clone());
            Some(Box::new(move || drop(results.send(result))))
        });
        Self { attempt, caller }
    }
}

pub(crate) struct Calls<P: Process> {
    new: Receiver<Call<P>>,
    open: Vec<Call<P>>,
    /// These wait for the next sync.
    answers: Vec<Answer>,
}

impl<P: Process> Calls<P> {
    pub(crate) fn new(new: Receiver<Call<P>>) -> Self {
        Self { new, open: Vec::new(), answers: Vec::new() }
    }

    fn update(&mut self) {
        self.open.extend(self.new.try_iter());
        self.open.retain(|call| call.caller.strong_count() > 0);
    }
}

impl<P: Process> Frontend<P> for Calls<P> {
    fn advance(&mut self, process: &mut P, cx: &mut Context<'_, P::Message>, _: &Status) {
        self.update();
        // A call can bring about what an earlier one waits for.
        loop {
            let answers = self.answers.len();
            self.open.retain_mut(|call| {
                let Some(answer) = (call.attempt)(process, cx) else { return true };
                self.answers.push(answer);
                false
            });
            if self.answers.len() == answers {
                return;
            }
        }
    }

    fn before_boot(&mut self, _: Instant) -> Option<Instant> {
        self.update();
        None
    }

    /// The runtime calls this when all writes are durable.
    fn next_output(&mut self) -> Option<Output<'_>> {
        for answer in self.answers.drain(..) {
            answer();
        }
        None
    }

    fn is_idle(&self) -> bool {
        true
    }

    // There are no connections of clients.
    fn open(&mut self, _: usize) {}
    fn receive(&mut self, _: usize, _: &[u8]) {}
    fn close(&mut self, _: usize) {}
    fn wants_input(&self, _: usize) -> bool {
        false
    }
    fn is_stranger(&self, _: usize) -> bool {
        true
    }
    fn is_answered(&self, _: usize) -> bool {
        true
    }
    fn too_many_clients(&self) -> &'static [u8] {
        &[]
    }
}
