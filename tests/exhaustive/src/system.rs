//! The whole system: its states, the events that can happen in each, and their results.

use super::interner::{Interner, Memo};
use super::members::Edit;
use super::network::{Envelope, Flight, Network};
use super::properties::{Budget, History, Observation};
use super::server::{Event, Server, Step};
use super::{Bounds, Explored, MOST_SERVERS};
use harness::Outcome;
use labrpc::{Disk, NodeId, Notes, Wire};
use raft::Consensus;

/// A state of the whole system. Each number stands for an item in one of the [`Interner`]s of
/// [`System`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    pub servers: [u32; MOST_SERVERS],
    network: u32,
    history: u32,
}

/// An event at one of the servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Action {
    /// The index of the server.
    slot: u8,
    event: Event,
    /// An index in [`Transition::interrupted`] if the server crashes during the step, otherwise `None`.
    interrupted: Option<u8>,
}

/// A server after a step and the messages that it sent, as numbers in `System::servers` and
/// `System::sent`.
#[derive(Clone, Copy)]
struct StepResult {
    server: u32,
    sent: u32,
}

/// The results of an event at a server.
struct Transition {
    complete: Outcome<StepResult>,
    /// One result for each way in which crashes can interrupt the step.
    interrupted: Box<[Interrupted]>,
}

/// The result of a step that a crash interrupted, after the server has restarted.
struct Interrupted {
    /// For each crash, the number of writes that were made before it. The first crash interrupts the
    /// step, and each later one interrupts the restart after the previous crash.
    after_writes: Vec<u8>,
    result: Outcome<StepResult>,
}

impl Interrupted {
    /// Returns the number of crashes.
    fn crashes(&self) -> u8 {
        self.after_writes.len() as u8
    }
}

/// The system to explore, with everything that is known about it so far.
pub(crate) struct System<C: Consensus> {
    bounds: Bounds,
    /// The first servers.
    peers: Vec<NodeId>,
    /// The changes that leaders may make.
    edits: Vec<Edit>,
    servers: Interner<Server<C>>,
    /// For each server, the number of its observation.
    observation_of: Vec<u32>,
    observations: Interner<Observation>,
    envelopes: Interner<Envelope<C::Message>>,
    /// Each item has the messages sent in one step.
    sent: Interner<Box<[Flight]>>,
    networks: Interner<Network>,
    /// For each network, the numbers of its messages as a bit set.
    masks: Vec<Box<[u64]>>,
    histories: Interner<History>,
    /// The results of each event at each server.
    transitions: Memo<(u32, Event), Transition>,
    /// The network after a step, by the network before the step and the messages sent.
    after_sending: Memo<(u32, u32), u32>,
    /// Maps the servers and the network to the network after all silent steps, which only send
    /// messages.
    saturated: Memo<([u32; MOST_SERVERS], u32), u32>,
    first: State,
}

impl<C: Explored> System<C> {
    /// Creates a system of new servers.
    pub(crate) fn new(bounds: Bounds) -> Outcome<Self> {
        let peers: Vec<_> = (0..bounds.servers.into()).map(NodeId::new).collect();
        let boot = |me: &NodeId| Server::boot(*me, &peers, Disk::default(), &mut Notes::off());
        let steps = peers.iter().map(boot).collect::<Outcome<_>>()?;
        Self::after(steps, peers, bounds, (0, Vec::new()))
    }

    /// Creates a system whose servers have made these steps, and have committed all commands so far. Leaders may make a
    /// number of `changes`, each one of the `edits`.
    pub(crate) fn after(
        steps: Vec<Step<C>>,
        peers: Vec<NodeId>,
        bounds: Bounds,
        (changes, edits): (u8, Vec<Edit>),
    ) -> Outcome<Self> {
        let mut system = Self {
            bounds,
            peers,
            edits,
            servers: Interner::default(),
            observation_of: Vec::new(),
            observations: Interner::default(),
            envelopes: Interner::default(),
            sent: Interner::default(),
            networks: Interner::default(),
            masks: vec![Box::default()],
            histories: Interner::default(),
            transitions: Memo::default(),
            after_sending: Memo::default(),
            saturated: Memo::default(),
            first: State { servers: [0; MOST_SERVERS], network: 0, history: 0 },
        };
        let Bounds { elections, heartbeats, crashes, snapshots, lost_disk, commands, .. } = bounds;
        let lost_disks = lost_disk.into();
        let budget =
            Budget { elections, heartbeats, crashes, snapshots, lost_disks, commands, changes };
        let mut history = History::new(bounds.terms, budget);
        history.proposed = steps[0].server.applied.len() as u8;
        let mut first = system.first;
        first.network = system.networks.add(Network::default()).0;
        for (slot, step) in steps.into_iter().enumerate() {
            let result = system.intern_step(step);
            first.servers[slot] = result.server;
            first.network = system.send(first.network, result.sent);
            let observation = system.observation(result.server);
            history.check(observation, observation, std::iter::empty())?;
        }
        first.history = system.histories.add(history).0;
        system.first = first;
        Ok(system)
    }

    /// Returns the first state.
    pub(crate) fn first(&self) -> State {
        self.first
    }

    /// Returns the number of distinct server states and of distinct steps.
    pub(crate) fn sizes(&self) -> (usize, usize) {
        (self.servers.len(), self.transitions.len())
    }

    // ---- Possible actions --------------------------------------------------------------------

    /// Returns all actions that are possible in a state. With [`Bounds::symmetry`], only the first of
    /// the unused servers acts.
    pub(crate) fn actions(&mut self, state: &State) -> Vec<Action> {
        let (mut actions, mut unused) = (Vec::new(), 0);
        for slot in 0..self.bounds.servers {
            if self.bounds.symmetry && self.is_unused(state, slot) {
                unused += 1;
                if unused > 1 {
                    continue;
                }
            }
            self.actions_of(state, slot, &mut actions);
        }
        actions
    }

    /// Returns whether a server is in its initial state, has sent no messages and has never been leader.
    fn is_unused(&self, state: &State, slot: u8) -> bool {
        let at = usize::from(slot);
        let flights = self.networks.get(state.network).flights();
        state.servers[at] == self.first.servers[at]
            && flights.iter().all(|it| it.from != slot)
            && !self.histories.get(state.history).has_led(self.peers[at])
    }

    fn actions_of(&mut self, state: &State, slot: u8, actions: &mut Vec<Action>) {
        let server = state.servers[usize::from(slot)];
        let History { proposed, left, .. } = *self.histories.get(state.history);
        let it = self.observation(server);
        let may_time_out = if it.is_leader {
            left.heartbeats != Some(0)
        } else {
            left.elections != Some(0) && it.term < self.bounds.terms.into()
        };
        let may_propose = it.is_leader && left.commands > 0;
        let may_snapshot = left.snapshots > 0 && it.applied.len() as u64 > it.covered;
        let mut events = Vec::new();
        events.extend(may_time_out.then_some(Event::Timeout));
        events.extend(self.arriving(state.network, slot));
        events.extend(may_propose.then(|| Event::Propose(b'a' + proposed)));
        if let Some((_, list)) = it.listed.as_ref().filter(|_| it.is_leader && left.changes > 0) {
            let edits = self.edits.iter().filter(|it| it.fits(list, self.bounds.servers));
            events.extend(edits.map(|edit| Event::Change(b'a' + proposed, *edit)));
        }
        events.extend(may_snapshot.then_some(Event::Snapshot));
        events.extend((left.crashes > 0).then_some(Event::Crash));
        events.extend((left.lost_disks > 0).then_some(Event::LoseDisk));
        for event in events {
            actions.push(Action { slot, event, interrupted: None });
            let crashes = left.crashes - u8::from(event == Event::Crash);
            if crashes > 0 {
                for (at, it) in (0..).zip(&self.transition(server, event).interrupted) {
                    if it.crashes() <= crashes {
                        actions.push(Action { slot, event, interrupted: Some(at) });
                    }
                }
            }
        }
    }

    fn arriving(&self, network: u32, slot: u8) -> impl Iterator<Item = Event> {
        let flights = self.networks.get(network).flights().iter();
        flights.filter(move |it| it.to == slot).map(|it| Event::Message(it.envelope))
    }

    /// Returns whether an action is possible in a state. Ignores symmetry.
    pub(crate) fn is_possible(&mut self, state: &State, action: Action) -> bool {
        let mut actions = Vec::new();
        self.actions_of(state, action.slot, &mut actions);
        actions.contains(&action)
    }

    // ---- Results of actions ------------------------------------------------------------------

    /// Returns the state after an action, or the property that it violates.
    pub(crate) fn next(&mut self, state: &State, action: Action) -> Outcome<State> {
        let Action { slot, event, interrupted } = action;
        let slot = usize::from(slot);
        let before = state.servers[slot];
        let transition = self.transition(before, event);
        let (result, crashes) = match interrupted {
            None => (transition.complete.clone()?, 0),
            Some(at) => {
                let interrupted = &transition.interrupted[usize::from(at)];
                (interrupted.result.clone()?, interrupted.crashes())
            }
        };
        let mut next = *state;
        next.servers[slot] = result.server;
        next.network = self.send(state.network, result.sent);
        let known = self.histories.get(state.history);
        let History { mut proposed, mut left, .. } = *known;
        match event {
            Event::Timeout if self.observation(before).is_leader => {
                left.heartbeats = left.heartbeats.map(|it| it - 1);
            }
            Event::Timeout => left.elections = left.elections.map(|it| it - 1),
            Event::Message(_) => {}
            Event::Propose(_) => (proposed, left.commands) = (proposed + 1, left.commands - 1),
            // The leader has refused it.
            Event::Change(..) if result.server == before => return Ok(*state),
            Event::Change(..) => (proposed, left.changes) = (proposed + 1, left.changes - 1),
            Event::Snapshot => left.snapshots -= 1,
            Event::Crash => left.crashes -= 1,
            Event::LoseDisk => left.lost_disks -= 1,
        }
        left.crashes -= crashes;
        let is_unchanged =
            self.observation_of[before as usize] == self.observation_of[result.server as usize];
        if is_unchanged && (proposed, left) == (known.proposed, known.left) {
            return Ok(next);
        }
        let mut history = known.clone();
        (history.proposed, history.left) = (proposed, left);
        let servers = next.servers[..self.bounds.servers.into()].iter().enumerate();
        let others = servers.filter(|&(other, _)| other != slot);
        let others = others.map(|(_, &it)| self.observation(it));
        history.check(self.observation(before), self.observation(result.server), others)?;
        next.history = self.histories.add(history).0;
        Ok(next)
    }

    fn observation(&self, server: u32) -> &Observation {
        self.observations.get(self.observation_of[server as usize])
    }

    /// Returns the results of an event at a server. The results are computed only the first time.
    fn transition(&mut self, server: u32, event: Event) -> &Transition {
        let key = (server, event);
        if !self.transitions.contains_key(&key) {
            let it = self.servers.get(server);
            let step = it.step(&self.peers, &self.envelopes, event, &mut Notes::off());
            let mut interrupted = Vec::new();
            let complete = step.map(|step| self.interrupt(step, &[], &mut interrupted));
            let transition = Transition { complete, interrupted: interrupted.into() };
            self.transitions.insert(key, transition);
        }
        &self.transitions[&key]
    }

    /// Interns the result of a step. Also simulates a crash before any write of the step is durable,
    /// and further crashes during the restarts if the bounds allow them, and adds the results to
    /// `interrupted`. `after_writes` describes the crashes before this step, as in [`Interrupted`].
    ///
    /// The messages that may precede the sync are sent even if a crash interrupts the step. Without
    /// such messages, a crash before the first write has the same effect as one before the step.
    fn interrupt(
        &mut self,
        mut step: Step<C>,
        after_writes: &[u8],
        interrupted: &mut Vec<Interrupted>,
    ) -> StepResult {
        let disks = std::mem::take(&mut step.partial_disks);
        if after_writes.len() < self.bounds.crashes.into() {
            let ahead = step.sent.iter().filter(|(_, message)| message.may_precede_sync());
            let ahead: Vec<_> = ahead.cloned().collect();
            for (write, disk) in (0..).zip(disks).skip(usize::from(ahead.is_empty())) {
                let after_writes = [after_writes, &[write]].concat();
                let boot = Server::boot(step.server.me, &self.peers, disk, &mut Notes::off());
                let result = boot.map(|mut boot| {
                    boot.sent.extend(ahead.iter().cloned());
                    self.interrupt(boot, &after_writes, interrupted)
                });
                interrupted.push(Interrupted { after_writes, result });
            }
        }
        self.intern_step(step)
    }

    fn intern_step(&mut self, step: Step<C>) -> StepResult {
        let Step { server, observation, sent, .. } = step;
        let from = server.me;
        let (number, is_new) = self.servers.add(server);
        if is_new {
            self.observation_of.push(self.observations.add(observation).0);
        }
        let flight = |(to, message): (NodeId, C::Message)| Flight {
            from: from.index() as u8,
            to: to.index() as u8,
            envelope: self.envelopes.add(Envelope { from, to, message }).0,
        };
        let sent = sent.into_iter().map(flight).collect();
        StepResult { server: number, sent: self.sent.add(sent).0 }
    }

    /// Adds the messages `sent` to `network`, and returns the number of the resulting network.
    fn send(&mut self, network: u32, sent: u32) -> u32 {
        if self.sent.get(sent).is_empty() {
            return network;
        }
        if let Some(&after) = self.after_sending.get(&(network, sent)) {
            return after;
        }
        let after = self.networks.get(network).with(self.sent.get(sent), self.bounds.in_flight);
        let (after, is_new) = self.networks.add(after);
        if is_new {
            self.masks.push(self.networks.get(after).mask());
        }
        self.after_sending.insert((network, sent), after);
        after
    }

    // ---- Covering and saturation -------------------------------------------------------------

    /// Returns whether `a` covers `b`: every failure that can follow `b` can follow `a` too. That is so
    /// if the servers are in the same states, and `a` has at least the messages in flight, the remaining
    /// events and the recorded facts of `b`.
    pub(crate) fn covers(&self, a: &State, b: &State) -> bool {
        let (more, fewer) = (&self.masks[a.network as usize], &self.masks[b.network as usize]);
        a.servers == b.servers
            && fewer.len() <= more.len()
            && fewer.iter().zip(more).all(|(fewer, more)| fewer & !more == 0)
            && (a.history == b.history
                || self.histories.get(a.history).covers(self.histories.get(b.history)))
    }

    /// Returns the state after all silent steps: those that only send messages.
    pub(crate) fn saturate(&mut self, state: &State) -> State {
        let key = (state.servers, state.network);
        if let Some(&network) = self.saturated.get(&key) {
            return State { network, ..*state };
        }
        let mut full = *state;
        loop {
            let silent = self.silent(&full);
            if silent.is_empty() {
                break;
            }
            for (_, sent) in silent {
                full.network = self.send(full.network, sent);
            }
        }
        self.saturated.insert(key, full.network);
        full
    }

    /// Returns the actions that send new messages and change nothing else, each with these messages.
    pub(crate) fn silent(&mut self, state: &State) -> Vec<(Action, u32)> {
        let mut silent = Vec::new();
        for slot in 0..self.bounds.servers {
            let server = state.servers[usize::from(slot)];
            let mut events: Vec<_> = self.arriving(state.network, slot).collect();
            let is_free = self.observation(server).is_leader && self.bounds.heartbeats.is_none();
            events.extend(is_free.then_some(Event::Timeout));
            for event in events {
                let Ok(StepResult { server: after, sent }) =
                    self.transition(server, event).complete
                else {
                    continue;
                };
                if after == server && self.send(state.network, sent) != state.network {
                    silent.push((Action { slot, event, interrupted: None }, sent));
                }
            }
        }
        silent
    }

    // ---- Descriptions ------------------------------------------------------------------------

    /// Describes an action. The first line is the event. The other lines are the server's trace notes,
    /// then the failure and the crashes, if there are any.
    pub(crate) fn describe(&mut self, state: &State, action: Action) -> Vec<String> {
        let Action { slot, event, interrupted } = action;
        let number = state.servers[usize::from(slot)];
        let after_writes = interrupted.map_or_else(Vec::new, |at| {
            self.transition(number, event).interrupted[usize::from(at)].after_writes.clone()
        });
        let server = self.servers.get(number);
        let me = server.me;
        let what = match event {
            Event::Message(number) => {
                let Envelope { from, message, .. } = self.envelopes.get(number);
                format!("<- {from:<4} {message:?}")
            }
            Event::Timeout if server.raft.status().is_leader => "heartbeat timeout".to_string(),
            Event::Timeout => "election timeout".to_string(),
            Event::Propose(command) => format!("gets command {}", char::from(command)),
            Event::Change(command, edit) => format!("{edit}, as command {}", char::from(command)),
            Event::Snapshot => "takes a snapshot".to_string(),
            Event::Crash => "crashes and restarts".to_string(),
            Event::LoseDisk => "loses its disk, and restarts with a new one".to_string(),
        };
        let mut notes = Notes::on();
        let failure = server.step(&self.peers, &self.envelopes, event, &mut notes).err();
        let mut lines = vec![what];
        lines.extend(notes.drain().map(|note| format!("** {}: {}", note.what, note.detail)));
        lines.extend(failure.map(|failure| format!("{}: {}", failure.property, failure.facts)));
        for (crash, write) in after_writes.into_iter().enumerate() {
            let step = if crash == 0 { "this step" } else { "the restart" };
            lines.push(format!("crashes after write {write} of {step}, and restarts"));
        }
        lines.into_iter().map(|line| format!("{me:<4} {line}")).collect()
    }
}
