//! The mail for the clients of Sentinel. It comes from this server, not from the log, so it also
//! works while the server is cut off.

use super::Hub;
use super::subscribers::{CHANNELS, Subscribers};
use crate::mailbox::SharedMailbox;
use crate::sentinel::{Question, Sentinel};
use kvraft_host::ClusterView;
use kvraft_host::resp::Arguments;
use kvraft_store::calls::Message;

#[derive(Default)]
pub(crate) struct SentinelClients {
    /// The subscribers at the Sentinel port. No message of an application reaches them.
    pub at_port: Subscribers,
    /// The clients that wait until a master is chosen.
    waiting: Vec<(SharedMailbox, Question)>,
}

impl Hub {
    pub(crate) fn await_master(&mut self, client: SharedMailbox, question: Question) {
        self.sentinel.waiting.push((client, question));
    }

    /// Answers the clients that [wait](Self::await_master).
    pub(crate) fn on_master(&mut self, sentinel: &Sentinel, cluster: &ClusterView) {
        for (client, question) in self.sentinel.waiting.drain(..) {
            self.notifier.answer(&client, |writer| sentinel.answer(&question, cluster, writer));
        }
    }

    /// Changes subscriptions at the Sentinel port, and confirms that at once.
    pub(crate) fn change_at_sentinel_port(
        &mut self,
        client: &SharedMailbox,
        command: Arguments<'_>,
    ) {
        client.borrow_mut().is_at_sentinel_port = true;
        self.sentinel.at_port.change(client, command, &mut self.notifier);
    }

    /// Subscribes to Sentinel's events at the port for clients, and confirms that at once.
    pub(crate) fn subscribe_to_events(&mut self, client: &SharedMailbox, command: Arguments<'_>) {
        self.is_used = true;
        self.audience.own.subscribers.change(client, command, &mut self.notifier);
    }

    /// Delivers an event to this server's subscribers, whatever their databases are.
    pub(crate) fn announce(&mut self, channel: &str, text: &str) {
        let message = Message { space: CHANNELS, channel: channel.into(), payload: text.into() };
        self.sentinel.at_port.announce(&message, &mut self.notifier);
        for channels in self.audience.all_mut() {
            channels.subscribers.announce(&message, &mut self.notifier);
        }
    }
}
