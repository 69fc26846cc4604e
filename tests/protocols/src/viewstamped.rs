//! Viewstamped Replication with three servers, n0 to n2. `4.2` is the entry of view 4 at index 2.
//! Server `v % 3` is the primary of view `v`. The log is only in memory. A server saves the number
//! of its boots, and the highest view that it has entered. It ignores messages of lower views.
//!
//! 1. The primary sends `Prepare` every 40 ms, in one round of two with a new entry. A backup
//!    appends the entries, and answers `PrepareOk` with its length, which commits the primary's log
//!    up to there.
//! 2. After 100 to 200 ms without a `Prepare`, a backup enters the next view, and sends
//!    `StartViewChange`. A server that gets it enters this view too, and sends its log to the new
//!    primary in `DoViewChange`.
//! 3. The new primary adopts the better of the two logs: by the last view in which the server has
//!    worked, then by length. It sends this log in `StartView` to each backup until that answers.
//! 4. After a restart, a server only sends `Recovery`, with the number of its boot as a nonce. It
//!    needs an answer with this nonce from both others, and adopts the log of the primary of their
//!    highest view. So the protocol stops if two servers have lost their memory at once.
//!
//! An index must have at most one committed entry. After the faults, more must be committed.

use crate::common::{Entry, NODES, commits_agree, commits_grow, last, load, ms, peers};
use labrpc::{Context, Instant, NodeId, Process, Simulation, Wire};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A mistake that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// A recovering server accepts the answers to an earlier recovery. Source: the reason for the
    /// nonce in Liskov and Cowling, "Viewstamped Replication Revisited" (from memory).
    IgnoresNonce,
    /// A server doesn't save its view, so it can return to the old view after it has sent
    /// `DoViewChange`. Source: Michael, Ports, Sharma and Szekeres, "Recovering Shared Objects
    /// Without Stable Storage" (from memory).
    ForgetsViewChange,
}

pub(crate) const MISTAKES: &[Mistake] = &[Mistake::IgnoresNonce, Mistake::ForgetsViewChange];

const HEARTBEAT: Duration = ms(40);

type Cx<'a> = Context<'a, Message>;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Message {
    Prepare { view: u32, after: usize, entries: Vec<Entry> },
    PrepareOk { view: u32, len: usize },
    StartViewChange { view: u32 },
    DoViewChange { view: u32, worked_in: u32, log: Vec<Entry> },
    StartView { view: u32, log: Vec<Entry> },
    Recovery { view: u32, nonce: u64 },
    RecoveryResponse { view: u32, nonce: u64, log: Vec<Entry> },
}

impl Wire for Message {}

impl Message {
    fn view(&self) -> u32 {
        let (Self::Prepare { view, .. }
        | Self::PrepareOk { view, .. }
        | Self::StartViewChange { view }
        | Self::DoViewChange { view, .. }
        | Self::StartView { view, .. }
        | Self::Recovery { view, .. }
        | Self::RecoveryResponse { view, .. }) = self;
        *view
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Normal,
    ViewChange,
    Recovering,
}

struct Server {
    boots: u64,
    view: u32,
    /// The last view in which its status was normal.
    worked_in: u32,
    status: Status,
    log: Vec<Entry>,
    commit: usize,
    /// Each backup's latest `PrepareOk` in this view.
    acked: [Option<usize>; NODES.len()],
    /// The view and the log of each peer's `RecoveryResponse`.
    responses: [Option<(u32, Vec<Entry>)>; NODES.len()],
    timer: Instant,
    mistake: Option<Mistake>,
}

fn primary(view: u32) -> NodeId {
    NODES[view as usize % NODES.len()]
}

fn view_timeout(cx: &mut Cx<'_>) -> Instant {
    cx.now + cx.rng.duration(&(ms(100)..ms(200)))
}

impl Server {
    fn boot(cx: &mut Cx<'_>, mistake: Option<Mistake>) -> Self {
        let (boots, view): (u64, u32) = load(cx.disk);
        let status = if boots == 0 { Status::Normal } else { Status::Recovering };
        let is_backup = status == Status::Normal && cx.me != primary(0);
        let server = Self {
            boots: boots + 1,
            view,
            worked_in: 0,
            status,
            log: Vec::new(),
            commit: 0,
            acked: [None; NODES.len()],
            responses: Default::default(),
            timer: if is_backup { view_timeout(cx) } else { cx.now },
            mistake,
        };
        server.save(cx);
        server
    }

    fn committed(&self) -> &[Entry] {
        &self.log[..self.commit]
    }

    fn save(&self, cx: &mut Cx<'_>) {
        let view = if self.mistake == Some(Mistake::ForgetsViewChange) { 0 } else { self.view };
        cx.disk.save_state(&labgob::encode(&(self.boots, view)));
    }

    fn enter_view(&mut self, cx: &mut Cx<'_>, view: u32) {
        self.view = view;
        self.status = Status::ViewChange;
        self.timer = view_timeout(cx);
        self.save(cx);
        cx.note("enters", format_args!("view {view}"));
    }

    fn adopt(&mut self, cx: &mut Cx<'_>, log: Vec<Entry>) {
        self.status = Status::Normal;
        self.worked_in = self.view;
        self.log = log;
        self.commit = 0;
        self.acked.fill(None);
        self.timer = view_timeout(cx);
    }

    fn broadcast(&mut self, cx: &mut Cx<'_>) {
        let view = self.view;
        if cx.rng.chance(1, 2) {
            self.log.push(Entry { epoch: view, index: self.log.len() + 1 });
            cx.note("creates", format_args!("{:?}", last(&self.log)));
        }
        for peer in peers(cx.me) {
            let message = match self.acked[peer.index()] {
                Some(after) => {
                    Message::Prepare { view, after, entries: self.log[after..].to_vec() }
                }
                None => Message::StartView { view, log: self.log.clone() },
            };
            cx.send(peer, message);
        }
        self.timer = cx.now + HEARTBEAT;
    }

    fn acknowledge(&mut self, cx: &mut Cx<'_>) {
        self.timer = view_timeout(cx);
        cx.send(primary(self.view), Message::PrepareOk { view: self.view, len: self.log.len() });
    }

    fn on_recovery_response(&mut self, cx: &mut Cx<'_>, from: NodeId, view: u32, log: Vec<Entry>) {
        self.responses[from.index()] = Some((view, log));
        let views: Vec<_> = self.responses.iter().flatten().map(|it| it.0).collect();
        let [first, second] = views[..] else { return };
        let latest = first.max(second);
        if let Some((view, log)) = self.responses[primary(latest).index()].clone()
            && view == latest
        {
            self.view = view;
            self.save(cx);
            self.adopt(cx, log);
            cx.note("recovers", format_args!("in view {view} with {:?}", last(&self.log)));
        }
    }

    /// Handles a message of the server's own view.
    fn on_current(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let (view, is_normal) = (self.view, self.status == Status::Normal);
        match message {
            Message::Prepare { after, entries, .. } if is_normal => {
                if let Some(known) = self.log.len().checked_sub(after) {
                    self.log.extend(entries.iter().skip(known));
                }
                self.acknowledge(cx);
            }
            Message::PrepareOk { len, .. } if is_normal && len <= self.log.len() => {
                self.acked[from.index()] = Some(len);
                if len > self.commit {
                    self.commit = len;
                    cx.note("commits", format_args!("up to {:?}", last(self.committed())));
                }
            }
            Message::StartViewChange { .. } if !is_normal && cx.me == primary(view) => {
                cx.send(from, Message::StartViewChange { view });
            }
            Message::StartViewChange { .. } if !is_normal => {
                let (worked_in, log) = (self.worked_in, self.log.clone());
                cx.send(primary(view), Message::DoViewChange { view, worked_in, log });
            }
            Message::DoViewChange { worked_in, log, .. } if !is_normal => {
                let is_better = (worked_in, log.len()) > (self.worked_in, self.log.len());
                self.adopt(cx, if is_better { log } else { self.log.clone() });
                cx.note("leads", format_args!("view {view} from {:?}", last(&self.log)));
                self.broadcast(cx);
            }
            Message::StartView { log, .. } => {
                if !is_normal {
                    self.adopt(cx, log);
                    cx.note("follows", format_args!("view {view} from {:?}", last(&self.log)));
                }
                self.acknowledge(cx);
            }
            _ => {}
        }
    }
}

impl Process for Server {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if self.status == Status::Recovering {
            if let Message::RecoveryResponse { view, nonce, log } = message
                && view >= self.view
                && (nonce == self.boots || self.mistake == Some(Mistake::IgnoresNonce))
            {
                self.on_recovery_response(cx, from, view, log);
            }
            return;
        }
        if message.view() > self.view {
            self.enter_view(cx, message.view());
        }
        if let Message::Recovery { nonce, .. } = message {
            if self.status == Status::Normal {
                let view = self.view;
                let log = if cx.me == primary(view) { self.log.clone() } else { Vec::new() };
                cx.send(from, Message::RecoveryResponse { view, nonce, log });
            }
        } else if message.view() == self.view {
            self.on_current(cx, from, message);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        let message = match self.status {
            Status::Normal if cx.me == primary(self.view) => return self.broadcast(cx),
            Status::Normal | Status::ViewChange => {
                self.enter_view(cx, self.view + 1);
                Message::StartViewChange { view: self.view }
            }
            Status::Recovering => {
                self.timer = cx.now + HEARTBEAT;
                Message::Recovery { view: self.view, nonce: self.boots }
            }
        };
        for peer in peers(cx.me) {
            cx.send(peer, message.clone());
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Some(self.timer)
    }
}

/// Returns the test of the protocol, with at most one mistake.
pub fn simulation(mistake: Option<Mistake>) -> Simulation<'static, impl Process> {
    Simulation::new(move |world| {
        for _ in NODES {
            world.add(move |cx| Server::boot(cx, mistake));
        }
    })
    .max_faulty(1)
    .recovering(|server| server.status == Status::Recovering)
    .always("commits agree", commits_agree(Server::committed))
    .eventually("more is committed", commits_grow(Server::committed))
}
