//! Lets the search run any Raft, also one that can't change its members.

use labrpc::{Context, Instant, NodeId, Persister};
use raft::beyond::Extensions;
use raft::{Applied, Config, Consensus, Index, LogId, NotLeader, Status, View};

/// A Raft without any of the [`Extensions`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Plain<C>(C);

impl<C: Consensus> Extensions for Plain<C> {}

impl<C: Consensus> Consensus for Plain<C> {
    type Message = C::Message;

    fn boot(cx: &mut Context<'_, C::Message>, peers: &[NodeId], config: Config) -> Self {
        Self(C::boot(cx, peers, config))
    }

    fn on_message(&mut self, cx: &mut Context<'_, C::Message>, from: NodeId, message: C::Message) {
        self.0.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, C::Message>) {
        self.0.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }

    fn propose(
        &mut self,
        cx: &mut Context<'_, C::Message>,
        command: &[u8],
    ) -> Result<LogId, NotLeader> {
        self.0.propose(cx, command)
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        self.0.next_applied(disk)
    }

    fn snapshot(&mut self, cx: &mut Context<'_, C::Message>, up_to: Index, state: &[u8]) {
        self.0.snapshot(cx, up_to, state);
    }

    fn status(&self) -> Status {
        self.0.status()
    }

    fn view(&self) -> Option<&dyn View> {
        self.0.view()
    }
}
