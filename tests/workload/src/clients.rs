//! Makes the calls at each node, and records their history.

use crate::{Op, Ret, Service, Workload, WorldOf};
use labrpc::{Context, Instant, NodeId, Persister, Process};
use linearizability::{History, Model, OperationId, Undecided};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The notes of a call. Their details begin with its id, such as `#7`.
pub(crate) const READS: &str = "begins read";
pub(crate) const WRITES: &str = "begins write";
pub(crate) const RETURNS: &str = "answers call";

/// Each write without an answer makes a history harder to check. Reads have their own client, so
/// that a node whose writes are stuck still gets reads.
const WRITERS: usize = 2;
const READERS: usize = 1;

/// The clients of one run.
pub struct Clients<S: Service>(Rc<Shared<S>>);

/// Outlasts crashes. The history has its own clock, because those of nodes can't be compared.
pub(crate) struct Shared<S: Service> {
    pub workload: Arc<Workload<S::Model>>,
    pub calls: RefCell<Calls<S>>,
}

pub(crate) struct Calls<S: Service> {
    pub history: History<Op<S>, Ret<S>>,
    pub reads: Progress,
    pub writes: Progress,
    /// What the last check has said, if it has found no verdict.
    pub undecided: Option<Undecided>,
}

#[derive(Default)]
pub(crate) struct Progress {
    /// Whether there was such a call, even if it was refused.
    pub is_tried: bool,
    /// The highest id with an answer.
    pub answered: u64,
}

impl<S: Service> Calls<S> {
    pub(crate) fn next_id(&self) -> u64 {
        self.history.operations().len() as u64 + 1
    }

    fn progress(&mut self, is_read: bool) -> &mut Progress {
        if is_read { &mut self.reads } else { &mut self.writes }
    }
}

impl<S: Service> Clients<S> {
    pub(crate) fn new(workload: Arc<Workload<S::Model>>) -> Self {
        let history = History::default();
        let calls = Calls {
            history,
            reads: Progress::default(),
            writes: Progress::default(),
            undecided: None,
        };
        Self(Rc::new(Shared { workload, calls: RefCell::new(calls) }))
    }

    /// [Adds](labrpc::World::add) a node that runs the service and gets calls.
    pub fn add(
        &self,
        world: &mut WorldOf<S>,
        boot: impl Fn(&mut Context<'_, S::Message>) -> S + 'static,
    ) -> NodeId {
        let shared = Rc::clone(&self.0);
        world.add_any(move |cx| WithClients {
            service: boot(cx),
            shared: Rc::clone(&shared),
            open: BTreeMap::new(),
            answers: Vec::new(),
            call_at: cx.now,
        })
    }
}

/// The process of a node that gets calls. It derefs to the service, so your own properties can use
/// `world.processes_of::<WithClients<S>>()`.
pub struct WithClients<S: Service> {
    service: S,
    pub(crate) shared: Rc<Shared<S>>,
    open: BTreeMap<u64, OpenCall>,
    /// They reach their clients in a later step, because a crash can still undo their own.
    answers: Vec<Answer<S>>,
    call_at: Instant,
}

struct Answer<S: Service> {
    id: u64,
    ret: Ret<S>,
    /// For how many more syncs it waits.
    syncs: u8,
}

struct OpenCall {
    operation: OperationId,
    is_read: bool,
    deadline: Instant,
}

impl<S: Service> Deref for WithClients<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.service
    }
}

impl<S: Service> DerefMut for WithClients<S> {
    fn deref_mut(&mut self) -> &mut S {
        &mut self.service
    }
}

impl<S: Service> WithClients<S> {
    fn maybe_call(&mut self, cx: &mut Context<'_, S::Message>) {
        let Workload { model, generate, interval, timeout, .. } = &*self.shared.workload;
        self.call_at = cx.now + cx.rng.duration(&(Duration::ZERO..interval.saturating_mul(2)));
        let mut calls = self.shared.calls.borrow_mut();
        let id = calls.next_id();
        let op = generate(cx.rng, id);
        let is_read = model.is_read(&op, None);
        calls.progress(is_read).is_tried = true;
        let waiting = self.open.values().rev().take_while(|it| cx.now < it.deadline);
        let clients = if is_read { READERS } else { WRITERS };
        let is_busy = waiting.filter(|it| it.is_read == is_read).count() >= clients;
        if !is_busy && self.service.on_call(cx, id, &op) {
            cx.note(if is_read { READS } else { WRITES }, format_args!("#{id} {op:?}"));
            let operation = calls.history.call(cx.me.index() as u64, op);
            self.open.insert(id, OpenCall { operation, is_read, deadline: cx.now + *timeout });
        }
    }

    fn answer(&mut self, cx: &mut Context<'_, S::Message>) {
        let mut calls = self.shared.calls.borrow_mut();
        for Answer { id, ret, .. } in self.answers.extract_if(.., |it| it.syncs == 0) {
            let Some(call) = self.open.remove(&id) else { continue };
            cx.note(RETURNS, format_args!("#{id} {ret:?}"));
            calls.history.finish(call.operation, ret);
            let progress = calls.progress(call.is_read);
            progress.answered = progress.answered.max(id);
        }
    }

    fn can_answer(&self) -> bool {
        self.answers.first().is_some_and(|it| it.syncs == 0)
    }

    /// Without steps during syncs, the next step comes after the sync anyway. With them, a sync may
    /// be running already, and only the one after it covers this step.
    fn take_answers(&mut self, disk: &mut dyn Persister) {
        let syncs = if disk.durable_end().is_some() { 2 } else { 0 };
        while let Some((id, ret)) = self.service.next_answer() {
            if self.open.contains_key(&id) {
                self.answers.push(Answer { id, ret, syncs });
            }
        }
        if self.answers.last().is_some_and(|it| it.syncs > 0) {
            // This write changes nothing, but makes sure that another sync comes.
            disk.truncate(disk.log().end);
        }
    }
}

impl<S: Service> Process for WithClients<S> {
    type Message = S::Message;

    fn on_message(&mut self, cx: &mut Context<'_, S::Message>, from: NodeId, message: S::Message) {
        self.service.on_message(cx, from, message);
        self.take_answers(cx.disk);
    }

    /// A call comes before an overdue timer, as it can on a real node.
    fn on_wakeup(&mut self, cx: &mut Context<'_, S::Message>) {
        if self.can_answer() {
            self.answer(cx);
        } else if self.call_at <= cx.now {
            self.maybe_call(cx);
        } else {
            self.service.on_wakeup(cx);
        }
        self.take_answers(cx.disk);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, S::Message>, peer: NodeId) {
        self.service.on_lost(cx, peer);
        self.take_answers(cx.disk);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let own = if self.can_answer() { Instant::ZERO } else { self.call_at };
        Some(self.service.next_wakeup().map_or(own, |it| it.min(own)))
    }

    fn steps_during_sync(&self) -> bool {
        self.service.steps_during_sync()
    }

    fn may_leave(&self, message: &S::Message, disk: &dyn Persister) -> bool {
        self.service.may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Context<'_, S::Message>) {
        for answer in &mut self.answers {
            answer.syncs = answer.syncs.saturating_sub(1);
        }
        self.service.on_synced(cx);
        self.take_answers(cx.disk);
    }
}
