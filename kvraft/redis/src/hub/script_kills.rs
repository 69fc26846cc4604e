//! Takes `SCRIPT KILL` to the server that runs the script.
//!
//! That server reads neither messages nor links, but it answers new clients. So this server
//! connects as the user who has sent the command, and the busy server checks that user's rights.

use super::Hub;
use super::operations::Router;
use crate::errors::NOT_BUSY;
use crate::mailbox::{Blocker, SharedMailbox};
use crate::users::User;
use kvraft_host::dispatch::Cx;
use kvraft_host::{ClusterView, Server};
use kvraft_resp::{ErrorReply, Writer, WriterExt};
use kvraft_store::Store;
use std::sync::Arc;

/// The form of `SCRIPT KILL` that isn't passed on. Only a server in a long script knows it. Any
/// other server, of any version, answers with [`ErrorReply::WrongArity`].
pub const KILL_HERE: [&str; 3] = ["script", "kill", "here"];

/// The clients of one user share a kill, which bounds the number of connections.
struct Kill {
    id: u64,
    user: Arc<User>,
    clients: Vec<SharedMailbox>,
    /// How many replies are missing. `None` until the servers are asked.
    missing: Option<usize>,
    result: Result<(), String>,
}

impl Kill {
    fn on_reply(&mut self, address: &str, reply: Result<String, String>) {
        self.missing = self.missing.map(|count| count.saturating_sub(1));
        match reply {
            _ if self.result.is_ok() => {}
            Ok(line) if line == "+OK" => self.result = Ok(()),
            Ok(line) if line.strip_prefix('-') == Some(NOT_BUSY) => {}
            Ok(line) if ErrorReply::parse_line(&line) == Some(ErrorReply::WrongArity) => {}
            Ok(line) if ErrorReply::parse_line(&line).is_some_and(ErrorReply::is_denied) => {
                self.result = Err(line[1..].into());
            }
            Ok(why) | Err(why) => {
                self.result = Err(format!(
                    "ERR can't tell whether {address} runs a script ({why}): see 'kvraft status'"
                ));
            }
        }
    }

    fn request(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        let password = self.user.passwords.first().map_or("", String::as_str);
        writer.bulks(&["auth", &self.user.name, password]);
        writer.bulks(&KILL_HERE);
        writer.output
    }
}

#[derive(Default)]
pub struct ScriptKills {
    all: Vec<Kill>,
    last_id: u64,
}

/// Returns the addresses of the other servers that may lead this group, or any other group.
fn possible_leaders(store: &Store, cluster: ClusterView) -> Vec<String> {
    let own = cluster.leader.map_or(cluster.members, |leader| vec![leader]);
    let others = own.into_iter().filter(|it| it.id != cluster.me);
    let mut addresses: Vec<_> = others.map(|it| it.address).collect();
    if let Some(membership) = store.membership() {
        for group in membership.plan().living().filter(|it| it.id != membership.me()) {
            addresses.extend_from_slice(&group.servers);
        }
    }
    addresses
}

impl Hub {
    /// Blocks a client until another server has killed a script, or none can.
    pub fn kill_script(&mut self, client: SharedMailbox, user: Arc<User>) {
        self.is_used = true;
        client.borrow_mut().blocked_by = Some(Blocker::Query);
        let ScriptKills { all, last_id } = &mut self.script_kills;
        if let Some(kill) = all.iter_mut().find(|it| it.user.name == user.name) {
            return kill.clients.push(client);
        }
        *last_id += 1;
        let result = Err(NOT_BUSY.into());
        all.push(Kill { id: *last_id, user, clients: vec![client], missing: None, result });
    }

    /// Asks the other servers, and answers the clients whose kills are over.
    pub fn advance_script_kills(
        &mut self,
        server: &Server<Store>,
        cx: &Cx<'_, Store>,
        router: &mut dyn Router,
        founders: &[String],
    ) {
        let kills = &mut self.script_kills.all;
        if kills.is_empty() {
            return;
        }
        while let Some((id, address, reply)) = router.next_user_reply() {
            if let Some(kill) = kills.iter_mut().find(|it| it.id == id) {
                kill.on_reply(&address, reply);
            }
        }
        for kill in kills.iter_mut().filter(|it| it.missing.is_none()) {
            let cluster = ClusterView::new(server, cx.me, founders);
            let addresses = possible_leaders(server.server().service().service(), cluster);
            kill.missing = Some(addresses.len());
            for address in addresses {
                router.ask_as_user(cx.now, kill.id, address, kill.request());
            }
        }
        for kill in kills.extract_if(.., |it| it.result.is_ok() || it.missing == Some(0)) {
            for client in &kill.clients {
                self.notifier.answer(client, |writer| match &kill.result {
                    Ok(()) => writer.status("OK"),
                    Err(error) => writer.error(error),
                });
            }
        }
    }
}
