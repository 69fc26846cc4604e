//! Figures about a server, for clients that send `INFO` and for monitoring.

use crate::dispatch::Dispatch;
use crate::figures::{Figures, mean};
use crate::health::live_leader;
use crate::last_backup::LastBackup;
use crate::members::{self, Description};
use crate::metrics::Kind::{Counter, Gauge, Text};
use crate::metrics::{Metric, Section, metric, redis};
use crate::protocol::{HostInfo, NodeInfo, Protocol, REDIS_VERSION, Server, ServerMessage};
use crate::view::{ClusterView, Member};
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{CatchUp, ChangeRequest, Hosted, OfflineState};
use labgob::Bytes;
use labrpc::{Context, Instant, NodeId, Persister, Rng};
use raft::Consensus;
use runtime::Status;
use std::borrow::Cow;
use std::cell::{Cell, OnceCell};
use std::fmt::Write;
use std::time::Duration;

/// Prometheus stores floats, and tools print them with 15 digits. Integers below this stay exact.
const MAX_EXACT: u64 = 1 << 48;

/// The data of a server from which `INFO` and the metrics are made.
pub(crate) struct NodeView<'a, S: Hosted> {
    server: &'a Server<S>,
    dispatch: &'a dyn Dispatch<S>,
    status: &'a Status,
    figures: &'a Figures,
    now: Instant,
    me: NodeId,
    disk: &'a dyn Persister,
    /// A cell, because clients ask through a shared reference: see [`NodeInfo::save`].
    effect: Cell<Option<Effect>>,
    /// A membership change that a client has requested, with its token.
    change: Cell<Option<(u64, ChangeRequest)>>,
    /// See [`Protocol::data_size`].
    data_size: fn(&S) -> Option<(usize, usize)>,
    /// See [`Protocol::keys`] and [`Protocol::expiring_keys`].
    keys: [fn(&S) -> usize; 2],
    /// See [`crate::Hooks::random_key`].
    random_key: fn(&S, u8, &mut Rng) -> Option<Bytes>,
    /// How much memory this process uses. The system needs longer for that than for all other
    /// figures.
    memory: OnceCell<Option<u64>>,
    peak_memory: OnceCell<Option<u64>>,
}

/// What the server must do for a client's command, besides answering it.
#[derive(Clone, Copy)]
pub(crate) enum Effect {
    /// Save the state, and erase what the snapshot replaces.
    Save,
    /// Keep the parts of the saved state for a while.
    KeepChunks,
    /// Take over the connection, which comes from another cluster.
    Link,
}

impl<'a, S: Hosted> NodeView<'a, S> {
    pub(crate) fn new<C: Protocol<S>>(
        server: &'a Server<S>,
        dispatch: &'a dyn Dispatch<S>,
        status: &'a Status,
        figures: &'a Figures,
        cx: &'a Context<'_, ServerMessage<S>>,
    ) -> Self {
        Self {
            server,
            dispatch,
            status,
            figures,
            now: cx.now,
            me: cx.me,
            disk: &*cx.disk,
            effect: Cell::new(None),
            change: Cell::new(None),
            data_size: C::data_size,
            keys: [C::keys, C::expiring_keys],
            random_key: C::HOOKS.random_key,
            memory: OnceCell::new(),
            peak_memory: OnceCell::new(),
        }
    }

    /// Returns what the server must do for the commands that have used this view.
    pub(crate) fn into_effects(self) -> (Option<Effect>, Option<(u64, ChangeRequest)>) {
        (self.effect.into_inner(), self.change.into_inner())
    }
}

/// A section of `INFO`, and what makes the lines that any service has.
type Lines<T> = (Section, fn(&T) -> Vec<Metric>);

fn seconds(time: Duration) -> String {
    format!("{}.{:06}", time.as_secs(), time.subsec_micros())
}

/// Returns a size as Redis writes it for people, such as `1.50M`.
fn for_people(bytes: u64) -> String {
    for (unit, bits) in [('T', 40), ('G', 30), ('M', 20), ('K', 10)] {
        if bytes >> bits > 0 {
            return format!("{:.2}{unit}", bytes as f64 / (1_u64 << bits) as f64);
        }
    }
    format!("{bytes}B")
}

impl<S: Hosted> NodeInfo for NodeView<'_, S> {
    fn writes(&self) -> Option<u64> {
        let is_known = self.server.server().has_state() && self.dispatch.is_ready(self.server);
        is_known.then(|| self.dispatch.writes(self.server))
    }

    fn level(&self) -> u16 {
        self.server.server().disk_level()
    }

    fn save(&self) -> bool {
        let server = self.server.server();
        // A snapshot that has all applied entries is as good as a new one.
        let is_possible = server.can_save(self.now, self.disk)
            || server.saved_state().is_some_and(|(_, up_to)| up_to >= server.applied());
        if is_possible {
            self.effect.set(Some(Effect::Save));
        }
        is_possible
    }

    fn note_backup(&self) {
        if let Some(last_backup) = &self.figures.last_backup {
            last_backup.set_to_now();
        }
    }

    fn link(&self) -> bool {
        let is_possible = self.dispatch.links().is_some();
        if is_possible {
            self.effect.set(Some(Effect::Link));
        }
        is_possible
    }

    fn part(&self, set: u64, number: u32) -> Option<Vec<u8>> {
        self.effect.set(self.effect.get().or(Some(Effect::KeepChunks)));
        let part = self.disk.part(set, number)?;
        if number == 0
            && let Some(part) = OfflineState::<S>::first_part_for_backup(&part)
        {
            return Some(part);
        }
        Some(Cow::into_owned(part))
    }

    fn info(&self, section: Option<&str>) -> String {
        let mut text = String::new();
        for lines @ (heading, _) in Self::SECTIONS {
            let is_named = |name: &str| name.eq_ignore_ascii_case(&format!("{heading:?}"));
            if section.map_or(heading != Section::Commandstats, is_named) {
                let _ = write!(text, "# {heading:?}\r\n");
                for Metric { name, value, .. } in self.metrics_of(lines) {
                    let _ = write!(text, "{name}:{value}\r\n");
                }
                text.push_str("\r\n");
            }
        }
        text
    }

    fn host(&self) -> &dyn HostInfo {
        self
    }
}

impl<S: Hosted> HostInfo for NodeView<'_, S> {
    fn members(&self, arguments: &[&str]) -> String {
        if arguments.is_empty() {
            return Description::of(self.server, self.figures).to_string();
        }
        match members::parse_request(arguments, &self.figures.servers) {
            Ok((token, request)) => {
                // The outcome is that of an earlier poll: the request leaves after this answer.
                self.change.set(Some((token, request)));
                members::describe_outcome(self.server.change_outcome(token), self.server)
            }
            Err(why) => format!("refused {why}"),
        }
    }

    fn cluster(&self) -> ClusterView {
        let view = ClusterView::new(self.server, self.me, &self.figures.servers);
        ClusterView { id: self.figures.cluster, ..view }
    }

    fn id_in_pins(&self) -> Option<u64> {
        self.dispatch.links().is_some().then_some(self.figures.cluster % MAX_EXACT)
    }

    fn has_groups(&self) -> bool {
        self.dispatch.has_groups(self.server)
    }

    fn routes(&self) -> String {
        self.dispatch.routes()
    }

    fn latest_number(&self, session: ClientId) -> Option<Seq> {
        self.server.server().service().latest_number(session)
    }

    fn random_key(&self, database: u8, rng: &mut Rng) -> Option<Bytes> {
        (self.random_key)(self.service(), database, rng)
    }
}

impl<S: Hosted> NodeView<'_, S> {
    /// The sections of `INFO`. Only those that a client wants are made, because it can ask for
    /// thousands at a time.
    const SECTIONS: [Lines<Self>; 12] = [
        (Section::Server, Self::about_server),
        (Section::Clients, Self::about_clients),
        (Section::Raft, Self::about_raft),
        (Section::Disk, Self::about_disk),
        (Section::Stats, Self::about_requests),
        (Section::Memory, Self::about_memory),
        (Section::Persistence, |view| vec![redis("loading", u8::from(view.writes().is_none()))]),
        (Section::Replication, Self::about_replication),
        (Section::Cluster, |_| vec![redis("cluster_enabled", 0)]),
        (Section::Groups, |_| Vec::new()),
        (Section::Keyspace, Self::about_keys),
        (Section::Commandstats, |_| Vec::new()),
    ];

    fn metrics_of(&self, (section, common): Lines<Self>) -> Vec<Metric> {
        let mut figures = common(self);
        figures.append(&mut self.dispatch.metrics(self.server, section));
        figures
    }

    /// Returns the figures in the text format of Prometheus.
    pub(crate) fn metrics(&self) -> String {
        let mut text = String::new();
        let figures = Self::SECTIONS.into_iter().flat_map(|lines| self.metrics_of(lines));
        for Metric { name, kind, value, help } in figures {
            let (suffix, kind) = match kind {
                Counter => ("_total", "counter"),
                Gauge => ("", "gauge"),
                Text => continue,
            };
            let _ = write!(
                text,
                "# HELP kvraft_{name}{suffix} {help}\n# TYPE kvraft_{name}{suffix} {kind}\n\
                 kvraft_{name}{suffix} {value}\n"
            );
        }
        text += &self.dispatch.labelled_metrics(self.server);
        let latencies = &self.figures.answered;
        let name = "kvraft_latency_seconds";
        let _ = write!(
            text,
            "# HELP {name} Time from a request to its answer.\n# TYPE {name} histogram\n"
        );
        for (limit, count) in latencies.cumulative() {
            let _ = writeln!(text, "{name}_bucket{{le=\"{}\"}} {count}", seconds(limit));
        }
        let (count, sum) = (latencies.count(), seconds(latencies.total));
        let _ = write!(
            text,
            "{name}_bucket{{le=\"+Inf\"}} {count}\n{name}_sum {sum}\n{name}_count {count}\n"
        );
        text
    }

    fn service(&self) -> &S {
        self.server.server().service().service()
    }

    fn memory(&self) -> Option<u64> {
        *self.memory.get_or_init(|| process_memory("VmRSS:"))
    }

    #[rustfmt::skip]
    fn about_server(&self) -> Vec<Metric> {
        let uptime = self.now.since(Instant::ZERO).as_secs();
        let mut figures = vec![
            // Client libraries choose their features by this version.
            metric("redis_version", Text, REDIS_VERSION, ""),
            metric("kvraft_version", Text, env!("CARGO_PKG_VERSION"), ""),
            metric("program_level", Gauge, self.service().level(), "Highest level that this program knows."),
            metric("folder_level", Gauge, self.level(), "Level that a program needs for the data directory."),
            metric("process_id", Text, std::process::id(), ""),
            metric("tcp_port", Text, self.figures.port, ""),
            metric("uptime_in_seconds", Gauge, uptime, "Time since the server has started."),
            redis("uptime_in_days", uptime / 86_400),
        ];
        figures.extend(self.memory().map(|it| metric("memory_bytes", Gauge, it, "Memory in use.")));
        let help = "Memory of the machine, or the limit of the container.";
        let limit = super::memory_limit::get();
        figures.extend(limit.map(|it| metric("memory_limit_bytes", Gauge, it, help)));
        figures.push(redis("redis_mode", "standalone"));
        figures
    }

    /// Redis refuses writes when `used_memory` reaches `maxmemory`. Here, the size of the data
    /// matters.
    fn about_memory(&self) -> Vec<Metric> {
        let mut sizes = Vec::new();
        if let Some((bytes, limit)) = (self.data_size)(self.service()) {
            sizes.extend([("used_memory", bytes as u64), ("maxmemory", limit as u64)]);
        }
        sizes.extend(self.memory().map(|bytes| ("used_memory_rss", bytes)));
        let peak = self.peak_memory.get_or_init(|| process_memory("VmHWM:"));
        sizes.extend(peak.map(|bytes| ("used_memory_peak", bytes)));
        let mut figures = Vec::new();
        for (name, bytes) in sizes {
            figures.push(redis(name, bytes));
            figures.push(redis(format!("{name}_human"), for_people(bytes)));
        }
        figures.push(redis("maxmemory_policy", "noeviction"));
        figures
    }

    /// Clients can send writes to any server, so each one describes itself as a primary without
    /// replicas.
    fn about_replication(&self) -> Vec<Metric> {
        vec![
            redis("role", "master"),
            redis("connected_slaves", 0),
            redis("master_repl_offset", self.writes().unwrap_or(0)),
        ]
    }

    fn about_keys(&self) -> Vec<Metric> {
        // Like Redis, an empty server has no line: tools divide by the number of keys.
        let [keys, expires] = self.keys.map(|count| count(self.service()));
        let text = format!("keys={keys},expires={expires},avg_ttl=0");
        let line = (keys > 0).then(|| redis("db0", text));
        line.into_iter().collect()
    }

    #[rustfmt::skip]
    fn about_clients(&self) -> Vec<Metric> {
        let occupancy = self.figures.occupancy;
        vec![
            metric("connected_clients", Gauge, self.status.clients, "Connections from clients."),
            metric("maxclients", Gauge, occupancy.limit, "How many clients the server takes."),
            metric("clients_full", Gauge, u8::from(occupancy.is_full), "1 if it has that many, and refuses new clients."),
            metric("rejected_connections", Counter, self.figures.refused_clients, "Clients that it has refused for this reason."),
        ]
    }

    #[rustfmt::skip]
    fn about_raft(&self) -> Vec<Metric> {
        let server = self.server.server();
        let raft = Consensus::status(server.raft());
        let leader = live_leader(self.server).map_or(0, |leader| leader.index() + 1);
        let members = members::list_members(server.members(), &self.figures.servers);
        let address = members.iter().find(|it| it.id == leader).map(|it| &it.address);
        let (connected, changes) = (self.status.connected_servers, self.figures.leader_changes);
        [
            metric("cluster_id", Gauge, self.figures.cluster % MAX_EXACT, "A random number that all servers of this cluster or group share."),
            metric("server_id", Gauge, self.me.index() + 1, "Number of this server."),
            metric("servers", Gauge, members.iter().filter(|it| it.is_voter).count(), "Voters in the cluster. Learners don't count."),
            metric("leader_id", Gauge, leader, "Number of the leader; 0 if this server hears none."),
            metric("leader_address", Text, address.map_or("", String::as_str), ""),
            metric("leader_changes", Counter, changes, "How often this server has learned of a new leader."),
            metric("election_timeout_ms", Text, self.figures.election_timeout.as_millis(), ""),
            metric("term", Gauge, raft.term.get(), "Raft term."),
            metric("last_index", Gauge, raft.last.index.get(), "Last entry in the log."),
            metric("commit_index", Gauge, raft.commit.get(), "Last entry known to be committed."),
            metric("applied_index", Gauge, server.applied().get(), "Last entry applied to the state."),
            metric("rejoining", Gauge, u64::from(!server.may_vote()), "1 if this server has lost its directory, and can't vote yet."),
            metric("stopped", Gauge, u64::from(server.has_stopped()), "1 if this server can't read a snapshot, and takes no part any more."),
            metric("removed", Gauge, u64::from(self.figures.is_removed), "1 if the cluster has removed this server."),
            metric("connected_servers", Gauge, connected, "Connections to other servers, also to learners."),
            metric("refused_messages", Counter, server.refused(), "Invalid messages from servers."),
        ].into_iter().chain(self.about_members(&members)).chain(self.about_catch_up()).collect()
    }

    /// Returns the progress of this server, but only while it catches up with its leader.
    #[rustfmt::skip]
    fn about_catch_up(&self) -> Vec<Metric> {
        let Some(progress) = self.server.server().catch_up() else { return Vec::new() };
        let CatchUp { done_bytes, left_bytes, missing_entries, snapshots, .. } = progress;
        vec![
            metric("catch_up", Text, progress, ""),
            metric("catch_up_done_bytes", Gauge, done_bytes, "Bytes done of the snapshot or log."),
            metric("catch_up_left_bytes", Gauge, left_bytes, "Bytes left of the snapshot or log."),
            metric("catch_up_entries", Gauge, missing_entries, "Entries that are still missing."),
            metric("catch_up_snapshots", Gauge, snapshots, "Snapshots that this catch-up began."),
        ]
    }

    /// Returns the membership, and what it lacks. Only a leader hears from all members.
    fn about_members(&self, members: &[Member]) -> Vec<Metric> {
        let (server, me) = (self.server.server(), self.me.index() + 1);
        // A new server is in no membership that it knows, until it has the log.
        let is_voter = members.iter().any(|it| it.id == me && it.is_voter);
        let is_learner = !members.is_empty() && !is_voter && !self.figures.is_removed;
        let mut all = Vec::new();
        let mut learners = Vec::new();
        let mut waits = Vec::new();
        for Member { id, address, is_voter } in members {
            all.push(format!("{id}={address}"));
            if !is_voter {
                learners.push(address.clone());
            }
            if let Some(reason) = server.wait_reason(NodeId::new((id - 1) as u16)) {
                waits.push(format!("{id}={}", reason.encode()));
            }
        }
        let silent = server.silent_voters(self.now);
        let missing: Vec<_> = silent.iter().map(|id| (id.index() + 1).to_string()).collect();

        let missing_help = "Voters that don't answer the leader; 0 if this server doesn't lead.";
        let pending_help = "New servers that haven't taken their places; 0 unless this one leads.";
        let mut figures = vec![
            metric("missing_voters", Gauge, missing.len(), missing_help),
            metric("pending_changes", Gauge, waits.len(), pending_help),
        ];
        // By this line, `kvraft status` knows that the membership has changed.
        if is_learner || server.members().is_some() {
            let help = "1 if this server was added, and doesn't vote yet.";
            figures.push(metric("learner", Gauge, u8::from(is_learner), help));
        }
        for (name, items, separator) in [
            ("members", all, ","),
            ("learners", learners, ","),
            ("missing_voter_ids", missing, ","),
            ("changes_wait", waits, ";"),
        ] {
            if !items.is_empty() {
                figures.push(metric(name, Text, items.join(separator), ""));
            }
        }
        figures
    }

    #[rustfmt::skip]
    fn about_disk(&self) -> Vec<Metric> {
        let Status { syncs, sync_time, longest_sync, disk_bytes, has_room, .. } = self.status;
        let saved = self.server.server().saved_state();
        let (set, parts, up_to) = saved.map_or((0, 0, 0), |(it, up_to)| (it.set, it.parts, up_to.get()));
        let data = (self.data_size)(self.service());
        let data = data.into_iter().flat_map(|(bytes, limit)| [
            metric("data_bytes", Gauge, bytes, "Size of all keys and values."),
            metric("max_data_bytes", Gauge, limit, "From this size on, writes are refused."),
        ]);
        let backup_age = self.figures.last_backup.as_ref().and_then(LastBackup::age_seconds);
        let backup_age = backup_age.map(|age| metric("backup_age_seconds", Gauge, age, "Time since the last good backup that this server knows of."));
        data.chain([
            metric("log_bytes", Gauge, self.disk.raft_state_bytes(), "Size of the log since the latest snapshot."),
            metric("disk_bytes", Gauge, disk_bytes, "Size of the data directory."),
            metric("disk_free_bytes", Gauge, self.disk.free_bytes(), "Free space on the disk of the data directory."),
            metric("disk_has_room", Gauge, u64::from(*has_room), "0 while the disk is nearly full."),
            metric("disk_hangs", Gauge, u64::from(self.figures.has_hanging_disk), "1 while a sync takes more than two election timeouts."),
            metric("snapshot_index", Gauge, up_to, "Last entry that the saved state covers."),
            metric("snapshot_parts", Gauge, parts, "Number of its parts."),
            metric("snapshot_fails", Gauge, u64::from(self.server.server().snapshot_error().is_some()), "1 if the service can't load what it saves, so that the log grows."),
            metric("snapshot_id", Text, set, ""),
            metric("syncs", Counter, syncs, "How often the disk was synced."),
            metric("sync_seconds", Counter, seconds(*sync_time), "Time that all syncs took."),
            metric("sync_mean_seconds", Gauge, seconds(mean(*sync_time, *syncs)), "Mean time of a sync."),
            metric("sync_longest_seconds", Gauge, seconds(*longest_sync), "Time of the longest sync."),
        ]).chain(backup_age).collect()
    }

    #[rustfmt::skip]
    fn about_requests(&self) -> Vec<Metric> {
        let (answered, unanswered) = (self.figures.answered.count(), self.figures.unanswered);
        let (recent, time) = self.figures.recent(self.now);
        let per_second = recent.count() as f64 / time.as_secs_f64().max(1.0);
        let (mean, p99) = (seconds(recent.mean()), seconds(recent.p99()));
        vec![
            metric("answered_requests", Counter, answered, "Requests that the service has answered."),
            metric("unanswered_requests", Counter, unanswered, "Requests without an answer in time."),
            metric("requests_per_second", Gauge, format!("{per_second:.1}"), "Recently answered requests."),
            metric("latency_mean_seconds", Gauge, mean, "Mean time of recent requests."),
            metric("latency_p99_seconds", Gauge, p99, "Time within which 99 % of them were answered."),
            metric("step_longest_seconds", Gauge, seconds(self.status.longest_step), "Time of the longest step. The server does nothing else meanwhile."),
            metric("input_bytes", Counter, self.figures.input_bytes, "Bytes that clients have sent."),
            metric("output_bytes", Counter, self.figures.output_bytes, "Bytes for clients."),
            redis("total_net_input_bytes", self.figures.input_bytes),
            redis("total_net_output_bytes", self.figures.output_bytes),
            redis("total_commands_processed", answered + unanswered),
            redis("instantaneous_ops_per_sec", format!("{per_second:.0}")),
        ]
    }
}

/// Returns a size from the status of this process, in bytes. Returns `None` if the system isn't
/// Linux.
fn process_memory(field: &str) -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kilobytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kilobytes * 1024)
}
