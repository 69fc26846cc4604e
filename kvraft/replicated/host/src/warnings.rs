//! Logs the troubles of a server, each once.

use crate::dispatch::Cx;
use crate::error::Warning;
use crate::log_target::LOG;
use crate::protocol::{Protocol, Server};
use kvraft_engine::{CatchUp, Hosted};
use labrpc::{Instant, NodeId};
use std::time::Duration;

/// A warning that writes are refused is logged again only after this much time without refusals.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// How often the log shows the progress of a server that catches up.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// What the log says already.
#[derive(Default)]
pub(crate) struct Warnings {
    /// Adds the advice of the program to a warning.
    pub explain: Option<fn(&Warning) -> String>,
    /// Whether the log says that the server [has stopped](kvraft_engine::Server::has_stopped).
    has_logged_stop: bool,
    /// Whether the server could not vote at the last step, because it had [lost its
    /// disk](raft::prepare_to_rejoin).
    was_rejoining: bool,
    /// Whether the server [had lost its state](kvraft_engine::Server::has_lost_state) at the last
    /// step.
    had_lost_state: bool,
    /// The server that [needed an update](kvraft_engine::Server::outdated) at the last step.
    outdated: Option<NodeId>,
    /// The progress that the log has shown last.
    catch_up: Option<CatchUp>,
    /// The last catch-up that this server has [given up](kvraft_engine::Server::given_up).
    given_up: Option<(NodeId, u64)>,
    /// Until then, refused writes are not logged again: see [`WARNING_PAUSE`].
    next_warning: Option<Instant>,
}

impl Warnings {
    /// Logs when a server can't take its full part in the cluster.
    pub(crate) fn log_changes<S: Hosted>(&mut self, server: &Server<S>) {
        if let Some(reason) = server.server().stop_reason()
            && !std::mem::replace(&mut self.has_logged_stop, true)
        {
            log::error!(target: LOG,
                "this server takes no part in the cluster any more, because it can't read its data \
                 ({reason}). If the servers run different versions of the program, run the latest on \
                 all of them, and start this one again. If the state is of your own type, the program \
                 may not know what an older version has saved: correct it, and nothing is lost"
            );
        }
        let has_lost_state = server.server().has_lost_state();
        if std::mem::replace(&mut self.had_lost_state, has_lost_state) != has_lost_state {
            if has_lost_state {
                log::error!(target: LOG,
                    "the snapshot in the data directory is damaged, so this server fetches the \
                     state from another one. Check the disk"
                );
            } else {
                log::info!(target: LOG, "this server has a complete state again");
            }
        }
        let rejoins = !server.server().may_vote();
        if std::mem::replace(&mut self.was_rejoining, rejoins) != rejoins {
            if rejoins {
                log::warn!(target: LOG,
                    "this server has lost an earlier directory. First it needs an answer from \
                     every other server. Then it fetches all data, and can't vote until it has the \
                     log"
                );
            } else {
                log::info!(target: LOG, "this server has the log again, and is a full member of the cluster");
            }
        }
        let outdated = server.server().outdated();
        if std::mem::replace(&mut self.outdated, outdated) != outdated
            && let Some(other) = outdated
        {
            log::warn!(target: LOG,
                "server {} gets no new data, because clients have used commands that its program doesn't know. \
                 Update it. If it has this version already, see its log",
                other.index() + 1
            );
        }
        self.log_catch_up(server);
        let given_up = server.server().given_up();
        if std::mem::replace(&mut self.given_up, given_up) != given_up
            && let Some((other, _)) = given_up
        {
            log::warn!(target: LOG,
                "server {} doesn't catch up: the entries that it lacks exceed the limit of the log \
                 or of the disk, so it needs another snapshot. Give it a faster link or disk, or \
                 write less. For a burst of writes, raise the log limit",
                other.index() + 1
            );
        }
    }

    /// Logs the progress of this server while it catches up with its leader.
    fn log_catch_up<S: Hosted>(&mut self, server: &Server<S>) {
        let Some(progress) = server.server().catch_up() else {
            if self.catch_up.take().is_some() {
                let applied = server.server().applied();
                log::info!(target: LOG, "the catch-up has ended, at log index {applied}");
            }
            return;
        };
        let is_new_snapshot = progress.snapshots > self.catch_up.map_or(0, |it| it.snapshots);
        if is_new_snapshot && progress.snapshots > 1 {
            log::warn!(target: LOG,
                "this server begins again, with snapshot number {}. Either the leader has changed, \
                 or clients write faster than this server gets the data. The leader's log says more",
                progress.snapshots
            );
        }
        // A follower that lags for a moment isn't worth a line.
        let due = self.catch_up.map_or(Duration::ZERO, |it| it.elapsed) + PROGRESS_INTERVAL;
        if is_new_snapshot || progress.elapsed >= due {
            log::info!(target: LOG, "this server catches up, and {progress}");
            self.catch_up = Some(progress);
        }
    }

    /// Logs a warning when this server leads and begins to refuse writes. The runtime warns of a
    /// full disk.
    pub(crate) fn log_refusals<S: Hosted, C: Protocol<S>>(
        &mut self,
        server: &Server<S>,
        cx: &Cx<'_, S>,
    ) {
        let server = server.server();
        if server.leading_term().is_none() {
            return;
        }
        let size = C::data_size(server.service().service());
        let reason = if let Some((size, limit)) = size.filter(|(size, limit)| size >= limit) {
            self.explain.unwrap_or(Warning::to_string)(&Warning::DataFull { size, limit })
        } else if server.is_behind(&*cx.disk) {
            let bytes = cx.disk.raft_state_bytes();
            format!(
                "writes are refused: the log has {bytes} bytes. Clients write faster than the \
                 disk can save"
            )
        } else {
            return;
        };
        if Some(cx.now) >= self.next_warning {
            log::warn!(target: LOG, "{reason}");
        }
        self.next_warning = Some(cx.now + WARNING_PAUSE);
    }
}
