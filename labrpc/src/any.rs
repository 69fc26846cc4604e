//! Processes of several types in one world.

use crate::{Context, Instant, NodeId, Persister, Process, World};
use std::any::Any;
use std::fmt;

/// Any process whose messages have the type `M`, such as a server or its client.
///
/// ```
/// use labrpc::{AnyProcess, Context, Instant, Network, NodeId, Process, World};
///
/// struct Counter(u32);
/// impl Process for Counter {
///     type Message = ();
///     fn on_message(&mut self, _: &mut Context<'_, ()>, _: NodeId, (): ()) { self.0 += 1 }
///     fn on_wakeup(&mut self, _: &mut Context<'_, ()>) {}
///     fn next_wakeup(&self) -> Option<Instant> { None }
/// }
///
/// let mut world: World<AnyProcess<()>> = World::new(1, Network::reliable());
/// let counter = world.add_any(|_| Counter(0));
/// world.add_any(move |cx| cx.send(counter, ())); // the process `()`
/// world.step();
/// assert_eq!(world.node_as::<Counter>(counter).unwrap().0, 1);
/// assert_eq!(world.processes_of::<Counter>().count(), 1);
/// world.poke(counter, |it, _| it.downcast_mut::<Counter>().unwrap().0 = 0);
/// ```
pub struct AnyProcess<M>(Box<dyn Erased<Message = M>>);

trait Erased: Process + Any {}

impl<P: Process + Any> Erased for P {}

impl<M: Clone + fmt::Debug + 'static> AnyProcess<M> {
    /// Wraps a process.
    pub fn new(process: impl Process<Message = M> + 'static) -> Self {
        Self(Box::new(process))
    }

    /// Returns the process, if it has this type.
    pub fn downcast_ref<P: Process<Message = M> + 'static>(&self) -> Option<&P> {
        (&*self.0 as &dyn Any).downcast_ref()
    }

    /// Returns the process, if it has this type.
    pub fn downcast_mut<P: Process<Message = M> + 'static>(&mut self) -> Option<&mut P> {
        (&mut *self.0 as &mut dyn Any).downcast_mut()
    }
}

impl<M: Clone + fmt::Debug + 'static> World<AnyProcess<M>> {
    /// [Adds](World::add) a node with [any type of process](AnyProcess).
    pub fn add_any<P: Process<Message = M> + 'static>(
        &mut self,
        boot: impl Fn(&mut Context<'_, M>) -> P + 'static,
    ) -> NodeId {
        self.add(move |cx| AnyProcess::new(boot(cx)))
    }

    /// Returns a node's process, or `None` if the node is down.
    ///
    /// # Panics
    /// If the process has another type.
    #[track_caller]
    pub fn node_as<P: Process<Message = M> + 'static>(&self, id: NodeId) -> Option<&P> {
        let process = self.node(id)?.downcast_ref();
        assert!(process.is_some(), "{id} isn't a {}", std::any::type_name::<P>());
        process
    }

    /// Iterates over the processes of this type whose nodes are up.
    pub fn processes_of<P: Process<Message = M> + 'static>(&self) -> impl Iterator<Item = &P> {
        self.processes().filter_map(AnyProcess::downcast_ref)
    }
}

impl<M: Clone + fmt::Debug + 'static> Process for AnyProcess<M> {
    type Message = M;

    fn on_message(&mut self, cx: &mut Context<'_, M>, from: NodeId, message: M) {
        self.0.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, M>) {
        self.0.on_wakeup(cx);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, M>, peer: NodeId) {
        self.0.on_lost(cx, peer);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }

    fn steps_during_sync(&self) -> bool {
        self.0.steps_during_sync()
    }

    fn may_leave(&self, message: &M, disk: &dyn Persister) -> bool {
        self.0.may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Context<'_, M>) {
        self.0.on_synced(cx);
    }
}

impl<M> fmt::Debug for AnyProcess<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AnyProcess").finish_non_exhaustive()
    }
}
