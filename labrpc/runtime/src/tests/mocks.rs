//! The process and the frontend that the nodes of the tests run.

use super::SECOND;
use crate::clients::READ_AT_ONCE;
use crate::{Frontend, Output, Status};
use labgob::Bytes;
use labrpc::{Context, Instant, NodeId, Process, Wire};
use serde::{Deserialize, Serialize};
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

/// The size of a message that doesn't fit into the buffers on the way.
pub(crate) const LARGE: usize = 6 << 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Message(pub Bytes);

impl Wire for Message {
    fn kind(&self) -> labrpc::Kind {
        labrpc::Kind::Request
    }
}

/// Sends a large message to every other server, until each has sent one.
pub(crate) struct Talker {
    servers: u16,
    next: Instant,
    pub pause: Duration,
    heard: Vec<NodeId>,
    done: Sender<NodeId>,
}

impl Talker {
    pub(crate) fn new(servers: u16, next: Instant, done: Sender<NodeId>) -> Self {
        Self { servers, next, pause: SECOND / 8, heard: Vec::new(), done }
    }

    /// Returns a process that sends nothing by itself.
    pub(crate) fn silent(servers: u16) -> Self {
        Self::new(servers, Instant::ZERO + 1000 * SECOND, channel().0)
    }

    fn send_to_others(&self, cx: &mut Context<'_, Message>, bytes: &[u8]) {
        let me = cx.me;
        for to in (0..self.servers).map(NodeId::new).filter(|&to| to != me) {
            cx.send(to, Message(bytes.to_vec().into()));
        }
    }
}

impl Process for Talker {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        assert!(message.0.len() == LARGE && message.0.iter().all(|&it| it == from.index() as u8));
        if !self.heard.contains(&from) {
            self.heard.push(from);
        }
        if self.heard.len() == usize::from(self.servers) - 1 {
            // The test may have ended.
            let _ = self.done.send(cx.me);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        // The first messages are lost, because not all servers run yet.
        (self.next, self.pause) = (cx.now + self.pause, 2 * self.pause);
        self.send_to_others(cx, &vec![cx.me.index() as u8; LARGE]);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Some(self.next)
    }
}

/// Sends back what clients send. Also writes to the disk, and tells the other servers.
#[derive(Default)]
pub(crate) struct Echo {
    pub answers: Vec<(usize, Vec<u8>)>,
    /// How many bytes have arrived since the last step.
    pub received: usize,
    /// The clients that have sent `wait`.
    waiting: Vec<usize>,
    /// Whether a client has said that the second server is forgetful.
    has_forgetful: bool,
}

impl Frontend<Talker> for Echo {
    fn forgetful(&self, _: &Talker) -> Option<u16> {
        self.has_forgetful.then_some(1)
    }

    fn open(&mut self, _: usize) {}

    fn receive(&mut self, client: usize, bytes: &[u8]) {
        self.answers.push((client, bytes.to_vec()));
        self.received += bytes.len();
        if bytes.starts_with(b"wait") {
            self.waiting.push(client);
        }
        self.has_forgetful |= bytes == b"forgetful";
    }

    fn wants_input(&self, _: usize) -> bool {
        true
    }

    fn is_stranger(&self, _: usize) -> bool {
        false
    }

    fn is_answered(&self, _: usize) -> bool {
        true
    }

    fn close(&mut self, _: usize) {}

    fn advance(&mut self, talker: &mut Talker, cx: &mut Context<'_, Message>, _: &Status) {
        let received = std::mem::take(&mut self.received);
        assert!(received < READ_AT_ONCE + (64 << 10), "a step for {received} bytes takes long");
        if received > 0 {
            cx.disk.save_state(b"received");
            talker.send_to_others(cx, b"received");
        }
    }

    fn next_output(&mut self) -> Option<Output<'_>> {
        self.answers.retain(|(_, bytes)| !bytes.is_empty());
        let (client, bytes) = self.answers.first_mut()?;
        Some(Output { client: *client, bytes, close: false, has_more: false })
    }

    fn too_many_clients(&self) -> &'static [u8] {
        b"full"
    }

    fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    fn give_up(&mut self) {
        self.answers.extend(self.waiting.drain(..).map(|client| (client, b"no answer".to_vec())));
    }
}
