//! The commands in progress: their clerks, their timeouts and their replies.

use super::clerk_ids::ClerkIds;
use super::host::{Cx, Host};
use super::layout::{GROUPS, Layout};
use super::solution::{Op, Reply, Service};
use super::{admin, resp};
use kvraft::kv;
use labrpc::{Instant, NodeId, Wire};
use shardkv::shard_of;
use shardmaster::{Config, SHARDS, Shard};
use std::time::Duration;

/// How long a client waits for a clerk. That is enough for several elections.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How long an operation of a sharded store runs before its [`Diagnosis`] starts.
const DIAGNOSIS_DELAY: Duration = Duration::from_millis(500);

const DIAGNOSIS_QUERY: Op = Op::Master(shardmaster::Op::Query { num: None });

/// How long `SERVERS` waits for the reports of the servers.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(1);

/// With this many abandoned operations for one [`Target`], further commands for it wait.
const MAX_ABANDONED: usize = 8;

/// What an operation needs. An outage of one target must not hold up the commands for the others.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    /// The store of lab 3, or the master.
    FirstServers,
    Shard(Shard),
}

impl Target {
    fn of(layout: Layout, op: &Op) -> Self {
        match (layout, op) {
            (Layout::Sharded, Op::Store(op)) => Self::Shard(shard_of(op.key(), SHARDS.into())),
            _ => Self::FirstServers,
        }
    }
}

/// The clerks without a command. They are used again, because each new clerk takes one of a few
/// thousand [IDs](ClerkIds), and adds a session to the store for ever.
pub(crate) struct Pool {
    /// A clerk can't cancel its operation. So those without a reply go on until they have one.
    released: Vec<Released>,
    ids: ClerkIds,
    /// Whether the latest [`Diagnosis`] has found no groups. Then commands for the store wait for
    /// their own diagnosis, because refusing a started write costs its clerk.
    has_no_groups: bool,
}

struct Released {
    clerk: NodeId,
    service: Service,
    target: Target,
}

impl Pool {
    pub(crate) fn new(ids: ClerkIds) -> Self {
        Self { released: Vec::new(), ids, has_no_groups: false }
    }

    /// Starts an operation with an idle clerk, or with a new one. Returns the clerk, or `None` if
    /// the operation has to wait.
    fn start<M: Wire>(
        &mut self,
        host: &mut Host<M>,
        cx: &mut Cx<'_, M>,
        op: &Op,
    ) -> Result<Option<NodeId>, String> {
        let (service, target) = (op.service(), Target::of(host.layout(), op));
        let is_idle = |it: &Released| host.reply(it.clerk).is_some();
        let abandoned = self.released.iter().filter(|it| it.target == target && !is_idle(it));
        let lacks_group = self.has_no_groups && service == Service::Store;
        if lacks_group || abandoned.count() >= MAX_ABANDONED {
            return Ok(None);
        }
        let place = self.released.iter().rposition(|it| it.service == service && is_idle(it));
        let clerk = if let Some(place) = place {
            self.released.remove(place).clerk
        } else {
            let clerk = self.ids.take()?;
            host.add_clerk(cx, clerk, service);
            clerk
        };
        host.start(cx, clerk, op.clone());
        Ok(Some(clerk))
    }

    fn release(&mut self, layout: Layout, op: &Op, clerk: NodeId) {
        self.released.push(Released {
            clerk,
            service: op.service(),
            target: Target::of(layout, op),
        });
    }
}

/// A command that waits for other servers.
pub(crate) enum Call {
    Operation(Operation),
    Survey { number: u64, deadline: Instant },
}

pub(crate) struct Operation {
    op: Op,
    /// `None` until the pool has a clerk for the operation.
    clerk: Option<NodeId>,
    deadline: Instant,
    diagnosis: Diagnosis,
}

/// A query for the latest configuration, which explains why an operation has no reply. The clerk of
/// the store only retries. Asking before each operation would make all of them need the master.
#[derive(Clone, Copy)]
enum Diagnosis {
    Off,
    Due(Instant),
    Started { clerk: NodeId },
}

impl Call {
    pub(crate) fn operation<M: Wire>(
        pool: &mut Pool,
        host: &mut Host<M>,
        cx: &mut Cx<'_, M>,
        op: Op,
    ) -> Result<Self, String> {
        let diagnosis = match (host.layout(), op.service()) {
            (Layout::Sharded, Service::Store) => Diagnosis::Due(cx.now + DIAGNOSIS_DELAY),
            _ => Diagnosis::Off,
        };
        let clerk = pool.start(host, cx, &op)?;
        Ok(Self::Operation(Operation { op, clerk, deadline: cx.now + TIMEOUT, diagnosis }))
    }

    pub(crate) fn survey<M: Wire>(host: &mut Host<M>, cx: &mut Cx<'_, M>) -> Self {
        Self::Survey { number: host.start_survey(cx), deadline: cx.now + SURVEY_TIMEOUT }
    }

    /// Returns the encoded reply if the command is done, or its time is over.
    pub(crate) fn poll<M: Wire>(
        &mut self,
        pool: &mut Pool,
        host: &mut Host<M>,
        cx: &mut Cx<'_, M>,
    ) -> Option<Vec<u8>> {
        match self {
            Self::Operation(operation) => operation.poll(pool, host, cx),
            Self::Survey { number, deadline } => {
                let mut lines = Vec::new();
                for server in (0..host.layout().servers()).map(NodeId::new) {
                    let report = match host.report(server, *number) {
                        Some(report) => report,
                        None if cx.now < *deadline => return None,
                        None => "no reply",
                    };
                    lines.push(format!("{}: {report}", host.layout().name(server)));
                }
                Some(resp::lines(&lines))
            }
        }
    }

    /// Releases the clerks of the command. An unanswered operation may still take effect.
    pub(crate) fn end<M: Wire>(self, pool: &mut Pool, host: &mut Host<M>) {
        let Self::Operation(operation) = self else { return };
        if let Some(clerk) = operation.clerk {
            if operation.is_refused_write(host, clerk) {
                // The client takes the write for not done, but the clerk would do it after a JOIN.
                host.remove_clerk(clerk);
            } else {
                pool.release(host.layout(), &operation.op, clerk);
            }
        }
        if let Diagnosis::Started { clerk } = operation.diagnosis {
            pool.release(host.layout(), &DIAGNOSIS_QUERY, clerk);
        }
    }

    pub(crate) fn next_wakeup(&self) -> Instant {
        match self {
            Self::Operation(Operation { diagnosis: Diagnosis::Due(at), .. }) => *at,
            Self::Operation(Operation { deadline, .. }) | Self::Survey { deadline, .. } => {
                *deadline
            }
        }
    }
}

impl Operation {
    fn poll<M: Wire>(
        &mut self,
        pool: &mut Pool,
        host: &mut Host<M>,
        cx: &mut Cx<'_, M>,
    ) -> Option<Vec<u8>> {
        if let Some(config) = self.config(host) {
            pool.has_no_groups = config.groups.is_empty();
        }
        if self.clerk.is_none() && cx.now < self.deadline {
            match pool.start(host, cx, &self.op) {
                Ok(clerk) => self.clerk = clerk,
                Err(why) => return Some(resp::error(&format!("ERR {why}"))),
            }
        }
        let reply = self.reply(host).or_else(|| self.failure(host, cx.now));
        if reply.is_none() {
            self.maybe_diagnose(pool, host, cx);
        }
        reply
    }

    /// Returns whether this is a write that fails for lack of groups, and that no group has seen.
    fn is_refused_write<M: Wire>(&self, host: &Host<M>, clerk: NodeId) -> bool {
        let has_no_groups = self.config(host).is_some_and(|it| it.groups.is_empty());
        has_no_groups && !self.op.is_read() && !host.has_asked_group(clerk)
    }

    fn reply<M: Wire>(&self, host: &Host<M>) -> Option<Vec<u8>> {
        Some(match (&self.op, host.reply(self.clerk?)?) {
            (Op::Master(op), Reply::Master(reply)) => admin::encode_reply(op, reply),
            (_, Reply::Failure(why)) => resp::error(&format!("ERR {why}")),
            (op, Reply::Store(value)) if op.is_read() => resp::bulk(value.as_bytes()),
            // Redis answers APPEND with the new length, which a clerk of the labs doesn't learn.
            _ => b"+OK\r\n".into(),
        })
    }

    fn maybe_diagnose<M: Wire>(&mut self, pool: &mut Pool, host: &mut Host<M>, cx: &mut Cx<'_, M>) {
        if matches!(self.diagnosis, Diagnosis::Due(at) if at <= cx.now) {
            self.diagnosis = match pool.start(host, cx, &DIAGNOSIS_QUERY) {
                Ok(Some(clerk)) => Diagnosis::Started { clerk },
                Ok(None) => Diagnosis::Due(self.deadline.min(cx.now + DIAGNOSIS_DELAY)),
                // The operation can still succeed. The next one that needs a clerk shows the error.
                Err(_) => Diagnosis::Off,
            };
        }
    }

    /// Returns the configuration that the diagnosis has found.
    fn config<'a, M: Wire>(&self, host: &'a Host<M>) -> Option<&'a Config> {
        let Diagnosis::Started { clerk } = self.diagnosis else { return None };
        match host.reply(clerk)? {
            Reply::Master(shardmaster::Reply::Config(config)) => Some(config),
            _ => None,
        }
    }

    /// Returns an encoded error if the store has no groups, or the time is over.
    fn failure<M: Wire>(&self, host: &Host<M>, now: Instant) -> Option<Vec<u8>> {
        let doubt = if self.clerk.is_none() {
            " The command wasn't sent, because earlier ones have failed."
        } else if self.op.is_read() {
            ""
        } else {
            " The write may have happened, or may still happen."
        };
        let config = self.config(host);
        if let Some(config) = config
            && config.groups.is_empty()
        {
            // The last group may have applied the write before it learned that it has left.
            let has_asked = self.clerk.is_some_and(|it| host.has_asked_group(it));
            let doubt = if has_asked { doubt } else { "" };
            let (num, gid) = (config.num.get(), GROUPS[0].get());
            return Some(resp::error(&format!(
                "CLUSTERDOWN configuration {num} has no groups.{doubt} Add one with JOIN {gid}"
            )));
        }
        if now < self.deadline {
            return None;
        }
        let hint = match (host.layout(), &self.op, config) {
            (Layout::Single, ..) => "Are two servers running?".into(),
            (Layout::Sharded, Op::Store(op), Some(config)) => owner_hint(op, config),
            (Layout::Sharded, ..) => "Are two servers of the master running? See SERVERS".into(),
        };
        Some(resp::error(&format!("TIMEOUT no reply in {} s.{doubt} {hint}", TIMEOUT.as_secs())))
    }
}

/// Says which group should have answered an operation.
fn owner_hint(op: &kv::Op, config: &Config) -> String {
    let (shard, num) = (shard_of(op.key(), SHARDS.into()).index(), config.num.get());
    match config.shards.get(shard) {
        Some(Some(gid)) => format!(
            "Configuration {num} gives shard {shard} to group {}. Are two of its servers running, \
             and has the shard arrived? See SERVERS",
            gid.get()
        ),
        _ => format!("Configuration {num} gives shard {shard} to no group. Test your lab 4A"),
    }
}

#[cfg(test)]
mod tests;
