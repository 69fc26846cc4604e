//! A cluster in which nothing happens unless the script says so.
//!
//! All clocks stand still, and all links hold their messages back. The script lets one server's
//! clock run until its next timer fires, and delivers any message that was ever sent, as often as
//! it likes. Raft's safety depends neither on clocks nor on the network. The script
//! doesn't know what is in a message, but it knows the state of its sender.

mod actions;
mod crashes;
mod elections;
mod receipt;
mod state;
mod steps;

pub use actions::{Action, Listener};

use super::{RaftLab, Retry};
use crate::node::{Cx, Node};
use crate::property::NoProgress;
use crate::run::Testbed;
use crate::script::ServerId;
use crate::{Outcome, ensure, fail};
use labrpc::{CrashPoint, HeldMessage, Kind, Network, Process};
use raft::{Config, LogId, Status, Term};
use receipt::Receiver;
use std::rc::Rc;
use std::time::Duration;

/// The simulated time between two actions of the script.
const ACTION_TIME: Duration = Duration::from_micros(200);

/// The drift of a clock that stands still, in parts per million.
const STOPPED: i32 = -999_999;

/// A running clock is this many times as fast as the simulated time, which is limited.
const SPEED: u16 = 20;

/// How long a server may wait by its own clock before it campaigns, or sends its next heartbeat.
const LONGEST_WAIT: Duration = Duration::from_secs(10);

/// How long a server may take by its own clock to answer an append, or to apply an entry.
const REACTION_TIME: Duration = Duration::from_millis(50);

/// A message, and what is known about it.
#[derive(Debug)]
pub struct Sent {
    /// How many messages the servers have sent before this one.
    pub number: usize,
    /// The message.
    pub message: HeldMessage,
    /// The status of the sender after the step in which it sent the message.
    pub sender: Status,
    /// The term of the message that the sender handled in that step, if it handled one.
    answers: Option<Term>,
}

impl Sent {
    /// Returns the server that sent the message.
    pub fn from(&self) -> usize {
        self.message.sender().index()
    }

    /// Returns the server that the message is for.
    pub fn to(&self) -> usize {
        self.message.receiver().index()
    }
}

/// A cluster whose script chooses each timeout and each delivery.
///
/// Besides the usual monitors, it checks how each message is handled, and what a crash after each
/// write would leave on the disk.
pub struct ManualCluster {
    lab: RaftLab,
    /// All messages that were ever sent, by receiver.
    history: Vec<Vec<Rc<Sent>>>,
    /// The messages that [`deliver_new`](Self::deliver_new) will deliver, by sender and receiver.
    new: Vec<Vec<Vec<Rc<Sent>>>>,
    commands: u64,
    messages: usize,
    /// Each action that is in progress holds a clone.
    open_actions: Rc<()>,
}

impl ManualCluster {
    /// Takes control of a cluster that has just started.
    pub fn new(lab: &RaftLab) -> Self {
        let servers = lab.servers();
        lab.check_durability_every_step();
        if !lab.is_opaque() {
            let observer = Box::new(lab.world(|world| steps::StepChecker::new(world)));
            lab.cluster_mut().simulation_mut().add_observer(observer);
        }
        lab.world(|world| {
            let delay = ACTION_TIME / 10..ACTION_TIME / 10;
            world.set_network(Network { delay, across_lives: true, ..Network::reliable() });
            world.remember_writes();
            for from in world.ids() {
                world.set_drift(from, STOPPED);
                for to in world.ids().filter(|to| *to != from) {
                    world.clog(from, to);
                }
            }
        });
        Self {
            lab: lab.clone(),
            history: vec![Vec::new(); servers],
            new: vec![vec![Vec::new(); servers]; servers],
            commands: 0,
            messages: 0,
            open_actions: Rc::new(()),
        }
    }

    /// Lets clocks and links work by themselves. All servers must then agree on a command.
    pub async fn release_and_agree(&self) -> Outcome {
        self.begin(Action::Release);
        self.lab.end_faults(Network::reliable());
        self.lab.one("the end", self.lab.servers(), Retry::Yes).await?;
        Ok(())
    }

    /// Returns the handle of the script.
    pub fn lab(&self) -> &RaftLab {
        &self.lab
    }

    /// Returns the status of a server. A server that crashes is restarted at once.
    pub fn status(&self, server: usize) -> Status {
        self.lab.status(server).expect("all servers are up between two actions")
    }

    /// Returns all messages that were ever sent to a server, the oldest first.
    pub fn sent_to(&self, server: usize) -> &[Rc<Sent>] {
        &self.history[server]
    }

    // ---- single actions ----------------------------------------------------------------------

    /// Delivers a copy of a message.
    pub fn deliver(&mut self, sent: &Sent) -> Outcome {
        self.begin(Action::Deliver(sent.number));
        let before = Receiver::of(&self.lab, sent.to());
        self.lab.world(|world| world.deliver_held(&sent.message));
        self.lab.simulation().outcome()?;
        if let (Some(before), Some(after)) = (before, Receiver::of(&self.lab, sent.to()))
            && !self.lab.is_opaque()
        {
            self.check_receipt(sent, &before, &after)?;
        }
        self.end_action(sent.to(), Some(sent.sender.term))
    }

    /// Delivers a copy of a message, and then the answers to it.
    pub fn deliver_with_answers(&mut self, sent: &Sent) -> Outcome {
        let _open = self.begin(Action::DeliverWithAnswers(sent.number));
        self.new[sent.to()][sent.from()].clear();
        self.deliver(sent)?;
        self.deliver_new(sent.to(), sent.from())
    }

    /// Proposes new commands to a server. Does nothing if the server doesn't lead.
    pub fn propose(&mut self, server: usize, count: u64) -> Outcome {
        for _ in 0..count {
            if !self.status(server).is_leader {
                break;
            }
            self.begin(Action::Propose(server));
            self.commands += 1;
            let is_accepted =
                self.lab.start(server, self.commands.to_string().as_bytes()).is_some();
            let is_refused = !is_accepted && self.lab.is_up(server);
            let property = self.lab.or_unreached(NoProgress::AcceptsCommands);
            ensure!(!is_refused, property, "leader n{server} refused a command");
            self.end_action(server, None)?;
        }
        Ok(())
    }

    /// Makes a server's service take a snapshot, if it has applied a command since its last one.
    pub fn take_snapshot(&mut self, server: usize) -> Outcome {
        self.begin(Action::Snapshot(server));
        let take = |node: &mut Node, cx: &mut Cx<'_>| match node {
            Node::Raft(raft) => raft.take_snapshot(cx),
            _ => unreachable!("all nodes are servers"),
        };
        self.lab.world(|world| world.poke(server.node(), take));
        self.end_action(server, None)
    }

    /// Crashes a server, and restarts it.
    pub fn restart(&mut self, server: usize) -> Outcome {
        self.begin(Action::Restart(server));
        self.lab.crash_at(server, CrashPoint::Now);
        self.end_action(server, None)
    }

    /// Makes a server crash in its next step that writes, after this many writes.
    pub fn plan_crash(&self, server: usize, writes: u32) {
        self.begin(Action::PlanCrash(server, writes));
        self.lab.crash_at(server, CrashPoint::AfterWrites(writes));
    }

    /// Cancels a planned crash that hasn't happened.
    pub fn cancel_crash(&self, server: usize) {
        self.begin(Action::CancelCrash(server));
        self.lab.world(|world| world.cancel_crash(server.node()));
    }

    /// Gives a server the time to do what it has put off.
    pub fn let_react(&mut self, server: usize) -> Outcome {
        self.let_time_pass(server, REACTION_TIME)
    }

    /// Lets a server's clock run. Collects its messages after each timer.
    pub fn let_time_pass(&mut self, server: usize, mut time: Duration) -> Outcome {
        self.begin(Action::Wait(server, time));
        while let Some(wait) = self.time_to_timer(server).filter(|wait| *wait < time) {
            self.advance_clock(server, wait)?;
            time = time.saturating_sub(wait.max(ACTION_TIME));
        }
        self.advance_clock(server, time)
    }

    /// Returns the time until a server's next timer fires, if it is up and has one.
    pub fn time_to_timer(&self, server: usize) -> Option<Duration> {
        let id = server.node();
        self.lab.world(|world| Some(world.node(id)?.next_wakeup()?.since(world.clock(id))))
    }

    fn advance_clock(&mut self, server: usize, time: Duration) -> Outcome {
        let id = server.node();
        self.lab.world(|world| world.set_drift(id, (i32::from(SPEED) - 1) * 1_000_000));
        self.run_for(time / SPEED.into() + Duration::from_nanos(1))?;
        self.lab.world(|world| world.set_drift(id, STOPPED));
        self.end_action(server, None)
    }

    /// Lets a server's clock run until `has_occurred` returns true. Fails if that takes too long,
    /// and says what the server `should` have done.
    fn run_clock(
        &mut self,
        server: usize,
        should: &str,
        has_occurred: &dyn Fn(&Self) -> bool,
    ) -> Outcome {
        let mut waited = Duration::ZERO;
        while !has_occurred(self) {
            let wait = self.time_to_timer(server).filter(|wait| waited + *wait <= LONGEST_WAIT);
            let Some(wait) = wait else {
                fail!(
                    self.lab.or_unreached(NoProgress::Progress),
                    "n{server} heard nothing for 10 s, but did not {should}"
                );
            };
            self.advance_clock(server, wait)?;
            waited += wait.max(ACTION_TIME);
        }
        Ok(())
    }

    fn run_for(&self, time: Duration) -> Outcome {
        let until = self.lab.now() + time;
        self.lab.cluster_mut().simulation_mut().run_until(until);
        self.lab.simulation().outcome()
    }

    /// Restarts the server if it has crashed, and collects the messages that it has sent.
    fn end_action(&mut self, server: usize, answers: Option<Term>) -> Outcome {
        if !self.lab.is_up(server) {
            self.lab.world(|world| world.restart(server.node()).expect("its disk is not lost"));
        }
        self.run_for(ACTION_TIME)?;
        let sender = self.status(server);
        for to in 0..self.history.len() {
            for message in self.lab.world(|world| world.take_held(server.node(), to.node())) {
                let sent = Rc::new(Sent { number: self.messages, message, sender, answers });
                self.messages += 1;
                if let Some(listener) = &self.lab.cluster().listener {
                    listener.on_sent(&sent);
                }
                self.history[to].push(Rc::clone(&sent));
                self.new[server][to].push(sent);
            }
        }
        Ok(())
    }

    // ---- exchanges between two servers -------------------------------------------------------

    /// Delivers the messages that one server has sent to another since the last call, in order.
    fn deliver_new(&mut self, from: usize, to: usize) -> Outcome {
        for sent in std::mem::take(&mut self.new[from][to]) {
            self.deliver(&sent)?;
        }
        Ok(())
    }

    /// Delays all messages between two servers, except for the latest one from `a` to `b`.
    fn skip_backlog(&mut self, a: usize, b: usize) {
        let backlog = &mut self.new[a][b];
        backlog.drain(..backlog.len().saturating_sub(1));
        self.new[b][a].clear();
    }

    /// Lets a leader's clock run until it sends another message to a follower. Delivers nothing.
    pub fn await_message(&mut self, leader: usize, follower: usize) -> Outcome {
        self.begin(Action::AwaitMessage(leader, follower));
        let before = self.new[leader][follower].len();
        let has_sent = |cluster: &Self| {
            cluster.new[leader][follower].len() > before || !cluster.status(leader).is_leader
        };
        self.run_clock(leader, "send a heartbeat to each follower", &has_sent)
    }

    /// Delivers a leader's next messages to a follower, and then the follower's answers.
    fn round_trip(&mut self, leader: usize, follower: usize) -> Outcome {
        if self.new[leader][follower].is_empty() {
            self.await_message(leader, follower)?;
        }
        self.deliver_new(leader, follower)?;
        if self.new[follower][leader].is_empty() {
            self.let_react(follower)?;
        }
        self.deliver_new(follower, leader)
    }

    /// Delivers a leader's latest message at each heartbeat for two seconds, and no answer. The
    /// receiver must follow the leader meanwhile, whatever it thinks of the message.
    pub fn repeat_latest(&mut self, leader: usize, follower: usize) -> Outcome {
        let _open = self.begin(Action::RepeatLatest(leader, follower));
        self.await_message(leader, follower)?;
        let Some(sent) = self.new[leader][follower].last().cloned() else { return Ok(()) };
        self.deliver(&sent)?;
        let (old, term) = (self.history[leader].len(), self.status(leader).term);
        let is_outdated = self.status(follower).term > term;
        for _ in 0..20 {
            self.let_time_pass(follower, Config::default().heartbeat)?;
            self.deliver(&sent)?;
        }
        if self.lab.is_opaque() {
            // Its network may drop the copies of a request.
            return Ok(());
        }
        ensure!(
            !is_outdated,
            self.lab.or_unreached(NoProgress::StableLeader),
            "n{follower} has campaigned in a later term than that of leader n{leader}"
        );
        let asks = |it: &Rc<Sent>| it.from() == follower && it.message.kind() == Kind::Request;
        // Outside the lab, a follower's request can also ask for entries.
        let has_campaigned = self.lab.is_of_lab() || self.status(follower).term > term;
        ensure!(
            !has_campaigned || !self.history[leader][old..].iter().any(asks),
            NoProgress::StableLeader,
            "n{follower} asked for votes, although it got a message of leader n{leader} at each \
             heartbeat. Each append and snapshot of the current term makes its receiver a \
             follower and resets its election timer, also if the append is refused"
        );
        Ok(())
    }

    /// Lets a leader and a follower exchange this many requests and replies.
    pub fn exchange(&mut self, leader: usize, follower: usize, round_trips: u64) -> Outcome {
        let _open = self.begin(Action::Exchange(leader, follower, round_trips));
        self.skip_backlog(leader, follower);
        for _ in 0..round_trips {
            self.round_trip(leader, follower)?;
        }
        Ok(())
    }

    /// Returns enough round trips to go back one entry at a time, and then to send one entry at a
    /// time. A Raft in Go may first wait for a call that was held back, until that call fails.
    fn most_round_trips(&self, last: LogId) -> u64 {
        4 * last.index.get() + if self.lab.is_opaque() { 80 } else { 20 }
    }

    /// Returns whether a follower has a leader's last entry.
    fn has_entry(&mut self, follower: usize, last: LogId) -> Outcome<bool> {
        if self.lab.is_opaque() && self.status(follower).last != last {
            // Its status may show the entry only when it has applied it.
            self.let_react(follower)?;
            return Ok(self.status(follower).commit >= last.index);
        }
        Ok(self.status(follower).last == last)
    }

    /// Lets a leader copy its log to a follower. Proposes a command first, unless the log ends with
    /// an entry of the leader's term. Returns false if the leader is deposed.
    fn try_replicate(&mut self, leader: usize, follower: usize) -> Outcome<bool> {
        let status = self.status(leader);
        if status.last.term != status.term {
            self.propose(leader, 1)?;
        }
        let last = self.status(leader).last;
        let most = self.most_round_trips(last);
        self.skip_backlog(leader, follower);
        for _ in 0..most {
            self.round_trip(leader, follower)?;
            if !self.status(leader).is_leader {
                return Ok(false);
            }
            if self.has_entry(follower, last)? {
                return Ok(true);
            }
        }
        fail!(
            self.lab.or_unreached(NoProgress::Replication),
            "n{follower} lacks entries of n{leader} after {most} requests"
        )
    }

    /// Lets a leader copy its log to followers that are a majority with it, and commit it. Returns
    /// false if the leader is deposed.
    pub fn try_commit(&mut self, leader: usize, followers: &[usize]) -> Outcome<bool> {
        let _open = self.begin(Action::Commit(leader, followers.to_vec()));
        for &follower in followers {
            if !self.try_replicate(leader, follower)? {
                return Ok(false);
            }
        }
        let last = self.status(leader).last;
        // The followers have the entries, but the leader may have missed the replies.
        for _ in 0..self.most_round_trips(last) {
            let status = self.status(leader);
            if status.commit == last.index || !status.is_leader {
                return Ok(status.is_leader);
            }
            for &follower in followers {
                self.round_trip(leader, follower)?;
            }
        }
        fail!(
            self.lab.or_unreached(NoProgress::Agreement),
            "a majority has entry {last}, but n{leader} doesn't commit it"
        )
    }
}
