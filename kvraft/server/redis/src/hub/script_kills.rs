//! Takes `SCRIPT KILL` to the server that runs the script.
//!
//! That server reads neither messages nor links, but it answers new clients. So this server
//! connects as the user who has sent the command, and the busy server checks that user's rights.
//!
//! Any program may listen at a server's address, so the user's password isn't sent. This server
//! asks for a challenge, and then sends its [`proof`]. That is good for one kill, and nothing else.

use super::Hub;
use super::operations::Router;
use crate::errors::NOT_BUSY;
use crate::mailbox::{Blocker, SharedMailbox};
use crate::users::User;
use hmac_sha256::HMAC;
use kvraft_host::dispatch::Cx;
use kvraft_host::resp::{ErrorReply, Writer};
use kvraft_host::{ClusterView, Server};
use kvraft_store::Store;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The form of `SCRIPT KILL` that isn't passed on. Only a server in a long script knows it. Any
/// other server, of any version, answers with [`ErrorReply::WrongArity`].
pub(crate) const KILL_HERE: [&str; 3] = ["script", "kill", "here"];

/// Asks a server in a long script for a challenge, without a login. Any other server refuses it.
pub(crate) const ASK_CHALLENGE: [&str; 3] = ["script", "kill", "challenge"];

/// The answer to [`ASK_CHALLENGE`] is a status that begins with this.
pub(crate) const CHALLENGE: &str = "challenge ";

/// Returns what follows the user's name after [`KILL_HERE`], in place of a login.
pub(crate) fn proof(password: &str, challenge: &str) -> [u8; 32] {
    HMAC::mac(format!("SCRIPT KILL {challenge}"), password)
}

/// The clients of one user share a kill, which bounds the number of connections.
struct Kill {
    id: u64,
    user: Arc<User>,
    clients: Vec<SharedMailbox>,
    /// How many replies are missing. `None` until the servers are asked.
    missing: Option<usize>,
    /// The servers that have got a proof.
    challengers: BTreeSet<String>,
    result: Result<(), String>,
}

impl Kill {
    /// Returns the next request for the same server, if there is one.
    fn on_reply(&mut self, address: &str, reply: Result<String, String>) -> Option<Vec<u8>> {
        if let Ok(line) = &reply
            && let Some(challenge) =
                line.strip_prefix('+').and_then(|it| it.strip_prefix(CHALLENGE))
            && let Some(password) = self.user.passwords.first()
            && self.challengers.insert(address.into())
        {
            let proof = proof(password, challenge);
            let login = [self.user.name.as_bytes(), &proof];
            return Some(request(&[&KILL_HERE.map(str::as_bytes)[..], &login].concat()));
        }
        self.missing = self.missing.map(|count| count.saturating_sub(1));
        match reply {
            _ if self.result.is_ok() => {}
            Ok(line) if line == "+OK" => self.result = Ok(()),
            Ok(line) if line.strip_prefix('-') == Some(NOT_BUSY) => {}
            Ok(line) if is_not_busy(ErrorReply::parse_line(&line)) => {}
            Ok(line) if ErrorReply::parse_line(&line).is_some_and(ErrorReply::is_denied) => {
                self.result = Err(line[1..].into());
            }
            Ok(why) | Err(why) => {
                self.result = Err(format!(
                    "ERR can't tell whether {address} runs a script ({why}): see 'kvraft \
                     status', and send SCRIPT KILL to the busy server"
                ));
            }
        }
        None
    }

    fn first_request(&self) -> Vec<u8> {
        let words = if self.user.passwords.is_empty() { KILL_HERE } else { ASK_CHALLENGE };
        request(&words.map(str::as_bytes))
    }
}

fn is_not_busy(error: Option<ErrorReply>) -> bool {
    error.is_some_and(|it| it == ErrorReply::WrongArity || it.needs_login())
}

fn request(words: &[&[u8]]) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.array(words.len());
    for word in words {
        writer.bulk(word);
    }
    writer.output
}

#[derive(Default)]
pub(crate) struct ScriptKills {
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
    pub(crate) fn kill_script(&mut self, client: SharedMailbox, user: Arc<User>) {
        self.is_used = true;
        client.borrow_mut().blocked_by = Some(Blocker::Query);
        let ScriptKills { all, last_id } = &mut self.script_kills;
        if let Some(kill) = all.iter_mut().find(|it| it.user.name == user.name) {
            return kill.clients.push(client);
        }
        *last_id += 1;
        let result = Err(NOT_BUSY.into());
        let (clients, challengers) = (vec![client], BTreeSet::new());
        all.push(Kill { id: *last_id, user, clients, missing: None, challengers, result });
    }

    /// Asks the other servers, and answers the clients whose kills are over.
    pub(crate) fn advance_script_kills(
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
            if let Some(kill) = kills.iter_mut().find(|it| it.id == id)
                && let Some(request) = kill.on_reply(&address, reply)
            {
                router.ask_as_user(cx.now, id, address, request);
            }
        }
        for kill in kills.iter_mut().filter(|it| it.missing.is_none()) {
            let cluster = ClusterView::new(server, cx.me, founders);
            let addresses = possible_leaders(server.server().service().service(), cluster);
            kill.missing = Some(addresses.len());
            for address in addresses {
                router.ask_as_user(cx.now, kill.id, address, kill.first_request());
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
