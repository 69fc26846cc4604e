//! A primary copies a client's writes to a backup, over ordered links. Either disk must have each
//! acknowledged write once, so that the backup could take over.

use labrpc::{AnyProcess, Context, Instant, NodeId, Persister, Process, Simulation, Wire, World};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const PRIMARY: NodeId = NodeId::new(0);
const BACKUP: NodeId = NodeId::new(1);
const CLIENT: NodeId = NodeId::new(2);
const WRITES: u8 = 3;

type Cx<'a> = Context<'a, Message>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// The primary saves a write, and in a second write that it has done it.
    SavesSessionApart,
    /// After a restart, the primary assumes that the backup has its whole log.
    TrustsBackupAfterRestart,
    /// The primary doesn't copy a write again after its connection broke.
    IgnoresBrokenConnection,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    Write(u8),
    Written(u8),
    Copy { index: u64, write: u8 },
    Copied { end: u64 },
}

impl Wire for Message {}

fn writes(disk: &dyn Persister) -> impl Iterator<Item = u8> {
    disk.log().map(|index| disk.record(index)[0])
}

struct Primary {
    /// The backup has the entries before this one.
    copied: u64,
    mistake: Option<Mistake>,
}

impl Primary {
    fn boot(cx: &mut Cx<'_>, mistake: Option<Mistake>) -> Self {
        let trusts = mistake == Some(Mistake::TrustsBackupAfterRestart);
        let primary = Self { copied: if trusts { cx.disk.log().end } else { 1 }, mistake };
        primary.copy(cx);
        primary
    }

    fn copy(&self, cx: &mut Cx<'_>) {
        for index in self.copied..cx.disk.log().end {
            cx.send(BACKUP, Message::Copy { index, write: cx.disk.record(index)[0] });
        }
    }

    fn latest(&self, disk: &dyn Persister) -> u8 {
        let is_apart = self.mistake == Some(Mistake::SavesSessionApart);
        let latest = if is_apart { disk.state().first().copied() } else { writes(disk).last() };
        latest.unwrap_or(0)
    }
}

impl Process for Primary {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, _: NodeId, message: Message) {
        match message {
            Message::Write(write) if write > self.latest(cx.disk) => {
                cx.disk.append(cx.disk.log().end, &[write]);
                if self.mistake == Some(Mistake::SavesSessionApart) {
                    cx.disk.save_state(&[write]);
                }
                self.copy(cx);
            }
            Message::Copied { end } => self.copied = end,
            _ => {}
        }
        if self.copied == cx.disk.log().end {
            cx.send(CLIENT, Message::Written(self.latest(cx.disk)));
        }
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if peer == BACKUP && self.mistake != Some(Mistake::IgnoresBrokenConnection) {
            self.copy(cx);
        }
    }

    fn on_wakeup(&mut self, _: &mut Cx<'_>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

struct Backup;

impl Process for Backup {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, _: NodeId, message: Message) {
        if let Message::Copy { index, write } = message
            && index == cx.disk.log().end
        {
            cx.disk.append(index, &[write]);
        }
        cx.send(PRIMARY, Message::Copied { end: cx.disk.log().end });
    }

    fn on_wakeup(&mut self, _: &mut Cx<'_>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

struct Client {
    acknowledged: u8,
    timer: Instant,
}

impl Process for Client {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, _: NodeId, message: Message) {
        if matches!(message, Message::Written(write) if write > self.acknowledged) {
            (self.acknowledged, self.timer) = (self.acknowledged + 1, cx.now);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        cx.send(PRIMARY, Message::Write(self.acknowledged + 1));
        self.timer = cx.now + Duration::from_millis(200);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        (self.acknowledged < WRITES).then_some(self.timer)
    }
}

fn acknowledged(world: &World<AnyProcess<Message>>) -> u8 {
    world.node_as::<Client>(CLIENT).expect("the client never crashes").acknowledged
}

fn each_write_once(world: &World<AnyProcess<Message>>) -> Result<(), String> {
    let done = acknowledged(world);
    for node in [PRIMARY, BACKUP] {
        let log = || writes(world.disk(node));
        if !log().eq(1..=done) && !log().eq(1..=done + 1) {
            return Err(format!(
                "{done} are acknowledged, but {node} has {:?}",
                log().collect::<Vec<_>>()
            ));
        }
    }
    Ok(())
}

pub fn simulation(mistake: Option<Mistake>) -> Simulation<'static, AnyProcess<Message>> {
    Simulation::new(move |world| {
        world.keep_order();
        world.add_any(move |cx| Primary::boot(cx, mistake));
        world.add_any(|_| Backup);
        world.add_any(|cx| Client { acknowledged: 0, timer: cx.now });
    })
    .faulty_nodes([PRIMARY, BACKUP])
    .within(Duration::from_secs(1))
    .always("both disks have each write once", each_write_once)
    .eventually("all writes are done", |world| acknowledged(world) == WRITES)
}
