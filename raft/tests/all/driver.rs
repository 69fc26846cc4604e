//! A cluster that a test drives by hand. A server takes a step only when the test says so. The
//! output shows everything that a step does: trace notes, writes, applied entries and messages.

mod recorder;

use labrpc::{Context, Disk, Instant, NodeId, Notes, Persister, Rng, Wire};
use raft::{Applied, Config, Consensus, Index, LogId, Message, Raft, Status, Term, View};
use recorder::{Recorder, text_of_record};
use std::fmt::{self, Write};

/// A message in flight.
#[derive(Clone, Debug)]
pub struct Envelope {
    pub from: NodeId,
    pub to: NodeId,
    pub message: Message,
}

pub struct Server {
    pub id: NodeId,
    /// `None` while the server is down.
    pub raft: Option<Raft>,
    pub disk: Disk,
    clock: Instant,
    rng: Rng,
    /// If set, the server crashes in its next step that writes, after this many writes.
    crash_after: Option<u32>,
    /// Whether the messages that may precede the sync leave before that crash.
    sends_ahead: bool,
}

/// A cluster of the servers `n1`, `n2`, …
pub struct Cluster {
    pub servers: Vec<Server>,
    pub in_flight: Vec<Envelope>,
    pub config: Config,
    out: String,
}

type Cx<'a> = Context<'a, Message>;

/// Returns the name of the message's variant.
pub fn kind_of(message: &Message) -> String {
    let text = format!("{message:?}");
    text.split(' ').next().expect("split never returns nothing").to_string()
}

impl Cluster {
    pub fn new(servers: u16, config: Config) -> Self {
        let server = |number| Server {
            id: NodeId::new(number),
            raft: None,
            disk: Disk::default(),
            clock: Instant::ZERO,
            rng: Rng::stream(1, [0, u64::from(number), 0]),
            crash_after: None,
            sends_ahead: false,
        };
        let servers = (1..=servers).map(server).collect();
        let mut cluster = Self { servers, in_flight: Vec::new(), config, out: String::new() };
        for number in 0..cluster.servers.len() {
            cluster.boot(cluster.servers[number].id);
        }
        cluster
    }

    /// Returns the output since the last call.
    pub fn take_output(&mut self) -> String {
        std::mem::take(&mut self.out)
    }

    pub fn server(&mut self, id: NodeId) -> &mut Server {
        &mut self.servers[id.index() - 1]
    }

    // ---- steps -------------------------------------------------------------------------------

    /// Takes one step as a driver does: runs it, makes its writes durable, sends its messages.
    fn step<T>(
        &mut self,
        id: NodeId,
        title: fmt::Arguments<'_>,
        f: impl FnOnce(&mut Option<Raft>, &mut Cx<'_>) -> T,
    ) -> T {
        let server = &mut self.servers[id.index() - 1];
        let (mut outbox, mut notes) = (Vec::new(), Notes::on());
        let mut disk = Recorder::new(&mut server.disk, server.crash_after);
        let mut cx =
            Context::new(id, server.clock, &mut server.rng, &mut disk, &mut outbox, &mut notes);
        let result = f(&mut server.raft, &mut cx);
        let (writes, after_crash) = disk.finish();
        let out = &mut self.out;
        let _ = writeln!(out, "{id} {title}");
        for note in notes.drain() {
            let _ = writeln!(out, "    note  {}: {}", note.what, note.detail);
        }
        for write in &writes {
            let _ = writeln!(out, "    write {write}");
        }
        if let Some(disk) = after_crash.filter(|_| !writes.is_empty()) {
            (server.disk, server.raft, server.crash_after) = (disk, None, None);
            outbox.retain(|(_, message)| server.sends_ahead && message.may_precede_sync());
            self.send(id, outbox);
            let _ = writeln!(self.out, "    crash");
            return result;
        }
        if let Some(raft) = &mut server.raft {
            while let Some(applied) = raft.next_applied(&server.disk) {
                let _ = writeln!(out, "    apply {}", text_of_applied(&applied));
            }
            while let Some((read, outcome)) = raft.next_read() {
                let _ = match outcome {
                    Ok(index) => writeln!(out, "    read  {read}: up to {index}"),
                    Err(not_leader) => writeln!(out, "    read  {read}: {not_leader}"),
                };
            }
        }
        self.send(id, outbox);
        result
    }

    fn send(&mut self, from: NodeId, outbox: Vec<(NodeId, Message)>) {
        for (to, message) in outbox {
            let _ = writeln!(self.out, "    send  {to} {message:?}");
            self.in_flight.push(Envelope { from, to, message });
        }
    }

    /// Takes a step if the server is up.
    fn step_if_up<T>(
        &mut self,
        id: NodeId,
        title: fmt::Arguments<'_>,
        f: impl FnOnce(&mut Raft, &mut Cx<'_>) -> T,
    ) -> Option<T> {
        if self.server(id).raft.is_none() {
            let _ = writeln!(self.out, "{id} is down: {title}");
            return None;
        }
        Some(self.step(id, title, |raft, cx| f(raft.as_mut().expect("it is up"), cx)))
    }

    /// Starts or restarts a server.
    pub fn boot(&mut self, id: NodeId) {
        let peers: Vec<NodeId> = self.servers.iter().map(|server| server.id).collect();
        let config = self.config.clone();
        self.step(id, format_args!("boots"), |raft, cx| {
            *raft = Some(Raft::boot(cx, &peers, config));
        });
    }

    /// Replaces a server's disk and restarts it.
    pub fn replace_disk(&mut self, id: NodeId, disk: Disk) {
        self.server(id).disk = disk;
        self.boot(id);
    }

    /// Crashes a server now. With `after`, crashes it in its next step that writes, after that many
    /// writes. With `sends_ahead`, the messages that may precede the sync have left before that.
    pub fn crash(&mut self, id: NodeId, after: Option<u32>, sends_ahead: bool) {
        if after.is_none() {
            let _ = writeln!(self.out, "{id} crashes");
            self.server(id).raft = None;
        }
        (self.server(id).crash_after, self.server(id).sends_ahead) = (after, sends_ahead);
    }

    /// Tells a server that the connection to `peer` broke.
    pub fn lose(&mut self, id: NodeId, peer: NodeId) {
        let title = format_args!("loses the connection to {peer}");
        self.step_if_up(id, title, |raft, cx| raft.on_lost(cx, peer));
    }

    /// Advances a server's clock by `millis` milliseconds and wakes it once.
    pub fn wake_after(&mut self, id: NodeId, millis: u64) {
        let server = self.server(id);
        server.clock = server.clock + std::time::Duration::from_millis(millis);
        let now = server.clock;
        self.step_if_up(
            id,
            format_args!("wakes at {}ms", now.as_nanos() / 1_000_000),
            Raft::on_wakeup,
        );
    }

    /// Proposes a command at a server.
    pub fn propose(&mut self, id: NodeId, command: &str) {
        let result = self.step_if_up(id, format_args!("proposes {command:?}"), |raft, cx| {
            raft.propose(cx, command.as_bytes())
        });
        if let Some(Err(not_leader)) = result {
            let _ = writeln!(self.out, "    {not_leader}");
        }
    }

    /// Starts a read at a server.
    pub fn read(&mut self, id: NodeId) {
        let result = self.step_if_up(id, format_args!("starts a read"), Raft::read);
        let _ = match result.map(|answer| answer.expect("reads are supported")) {
            Some(Ok(read)) => writeln!(self.out, "    returns {read}"),
            Some(Err(not_leader)) => writeln!(self.out, "    {not_leader}"),
            None => Ok(()),
        };
    }

    /// Takes a snapshot at a server. It covers the entries up to `up_to`.
    pub fn snapshot(&mut self, id: NodeId, up_to: Index, state: &str) {
        self.step_if_up(id, format_args!("takes a snapshot"), |raft, cx| {
            raft.snapshot(cx, up_to, state.as_bytes());
        });
    }

    // ---- messages ----------------------------------------------------------------------------

    /// Delivers one message.
    pub fn deliver(&mut self, envelope: Envelope) {
        let Envelope { from, to, message } = envelope;
        let text = format!("{message:?}");
        self.step_if_up(to, format_args!("<- {from} {text}"), |raft, cx| {
            raft.on_message(cx, from, message);
        });
    }

    /// Delivers one message twice, and checks that the second delivery changes nothing.
    pub fn deliver_twice(&mut self, envelope: &Envelope) {
        self.deliver(envelope.clone());
        let server = self.server(envelope.to);
        let before = (server.raft.clone(), server.disk.clone());
        let length = self.out.len();
        self.deliver(envelope.clone());
        let server = self.server(envelope.to);
        let is_same = before == (server.raft.clone(), server.disk.clone());
        assert!(is_same, "the second delivery changed something:\n{}", self.out);
        self.out.truncate(length);
        let _ = writeln!(self.out, "    again: nothing changes");
    }

    // ---- output ------------------------------------------------------------------------------

    /// Shows all servers, one per line.
    pub fn show_status(&mut self) {
        for Server { id, raft, .. } in &self.servers {
            let Some(raft) = raft else {
                let _ = writeln!(self.out, "{id} down");
                continue;
            };
            let Status { term, is_leader, last, commit, refused } = raft.status();
            let vote = raft.view().and_then(View::voted_for);
            let vote = vote.map_or_else(|| "-".to_string(), |id| id.to_string());
            let role = if is_leader { " leader" } else { "" };
            let refused = if refused > 0 { format!(" refused {refused}") } else { String::new() };
            let _ = writeln!(
                self.out,
                "{id} {term} vote {vote} last {last} commit {commit}{role}{refused}"
            );
        }
    }

    /// Shows which server has forgotten something, according to another one.
    pub fn show_forgetful(&mut self, id: NodeId) {
        let raft = self.servers[id.index() - 1].raft.as_ref();
        let forgetful = raft.and_then(|raft| raft.view()?.forgetful());
        let forgetful = forgetful.map_or("no server".to_string(), |id| id.to_string());
        let _ = writeln!(self.out, "{id}: {forgetful} has forgotten entries");
    }

    /// Shows a server's disk.
    pub fn show_disk(&mut self, id: NodeId) {
        let disk = &self.servers[id.index() - 1].disk;
        let out = &mut self.out;
        let _ = write!(out, "{id} {}", recorder::text_of_state(disk.state()));
        if !disk.snapshot().is_empty() {
            let _ = write!(out, " | {}", recorder::text_of_snapshot(disk.snapshot()));
        }
        let _ = write!(out, " | log from {}:", disk.log().start);
        for index in disk.log() {
            let _ = write!(out, " {}", text_of_record(disk.record(index)));
        }
        let _ = writeln!(out);
    }

    /// Shows the messages in flight.
    pub fn show_in_flight(&mut self) {
        for Envelope { from, to, message } in &self.in_flight {
            let _ = writeln!(self.out, "{from} -> {to} {message:?}");
        }
    }

    /// Shows when a server wants to be woken.
    pub fn show_next_wakeup(&mut self, id: NodeId) {
        let wakeup = self.server(id).raft.as_ref().and_then(Consensus::next_wakeup);
        let _ = match wakeup {
            Some(at) => writeln!(self.out, "{id} next wakeup at {}ms", at.as_nanos() / 1_000_000),
            None => writeln!(self.out, "{id} no wakeup"),
        };
    }
}

fn text_of_applied(applied: &Applied<'_>) -> String {
    match applied {
        Applied::Command { id, command } => format!("{id} \"{}\"", command.escape_ascii()),
        Applied::Snapshot { last, state } => {
            format!("snapshot up to {last} \"{}\"", state.escape_ascii())
        }
    }
}

/// Creates a disk with a term, a vote and a log of entries without commands. The first `snapshot`
/// entries are in a snapshot.
pub fn disk_with_log(terms: &[u64], term: Term, vote: Option<NodeId>, snapshot: u64) -> Disk {
    let mut disk = Disk::default();
    disk.save_state(&labgob::encode(&(term, vote)));
    for (index, term) in (1..).zip(terms) {
        disk.append(index, &labgob::encode(&Term::new(*term)));
    }
    if snapshot > 0 {
        let last = LogId::new(terms[snapshot as usize - 1], snapshot);
        let mut bytes = labgob::encode(&last);
        bytes.extend_from_slice(format!("state at {snapshot}").as_bytes());
        disk.save_snapshot(&bytes);
        disk.trim(snapshot + 1);
    }
    disk
}
