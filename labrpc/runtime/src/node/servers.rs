//! How a node accepts other servers, and handles what they send.

mod claims;
mod passwords;
mod recent;

pub(super) use recent::RecentWarnings;

use super::{Running, is_empty, tokens};
use crate::clients::{Frontend, Phase};
use crate::cluster::{Hello, Roster};
use crate::error::Error;
use crate::frame::Kind;
use crate::incoming::{self, Incoming};
use crate::logging::warn;
use crate::stream::Stream;
use crate::tls::Certificates;
use labrpc::recording::{Input, Slice};
use labrpc::{Context, NodeId, Process, Wire};
use std::io::ErrorKind;

impl<P, F, B> Running<P, F, B>
where
    P: Process<Message: Wire>,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    pub(super) fn accept_servers(&mut self) {
        self.listeners.open_delayed(self.poll.registry(), self.state.clock.now());
        while let Some((socket, _)) = self.listeners.accept(self.state.clock.now()) {
            incoming::evict_if_full(&mut self.incoming);
            let token = tokens::from_server(self.incoming.vacant_key());
            let tls =
                self.options.certificates.as_ref().map(Certificates::accept_server).transpose();
            let stream =
                tls.and_then(|tls| Stream::register(socket, tls, self.poll.registry(), token));
            let incoming = stream.map(|stream| Incoming::new(stream, self.state.clock.now()));
            if let Err(error) = incoming.map(|incoming| self.incoming.insert(incoming)) {
                warn!("can't serve a connection from a server: {error}");
            }
        }
    }

    /// Reads from a connection that another server has opened, and handles what has arrived.
    pub(super) fn read_server(&mut self, number: usize) -> Result<(), Error> {
        let Some(incoming) = self.incoming.get_mut(number) else { return Ok(()) };
        let is_open = incoming.read(&mut self.buffer).unwrap_or_else(|error| {
            // Other errors only mean that the connection broke.
            if error.kind() == ErrorKind::InvalidData {
                self.log_refusal(&error.to_string());
            }
            false
        });
        if let Some(refusal) = self.handle_frames(number)? {
            self.refuse(number, &refusal);
        } else if !is_open {
            self.incoming.remove(number);
        } else if self.incoming[number].stream.readable && self.incoming[number].wants_input() {
            self.unread_servers.push(number);
        }
        Ok(())
    }

    /// Handles the frames that have arrived. Returns the reason if the connection must be refused.
    fn handle_frames(&mut self, number: usize) -> Result<Option<String>, Error> {
        loop {
            let incoming = &mut self.incoming[number];
            if incoming.claim.is_some() {
                return Ok(None);
            }
            let from = incoming.hello.as_ref().map(|hello| NodeId::new(hello.from));
            match (incoming.frames.next_frame(), from) {
                (Ok(None), _) => return Ok(None),
                (Ok(Some((Kind::Message, content))), Some(from)) => {
                    let message = match (self.state.codec.decode)(content) {
                        Ok(message) => message,
                        Err(error) => {
                            return Ok(Some(undecodable(from, &error)));
                        }
                    };
                    // If the process doesn't run yet, the message is lost.
                    let Some(process) = &mut self.process else { continue };
                    let input = Some(Input::Message(from, Slice(content)));
                    let handle =
                        |it: &mut P, cx: &mut Context<'_, _>| it.on_message(cx, from, message);
                    self.state.step(&mut self.peers, process, input, handle);
                }
                (Ok(Some((Kind::Hello, content))), _) => {
                    let hello = match Hello::decode(content) {
                        Ok(hello) => hello,
                        Err(why) => return Ok(Some(why)),
                    };
                    if let Some(why) = self.on_introduction(number, hello)? {
                        return Ok(Some(why));
                    }
                }
                (Ok(Some((Kind::Proof, content))), _) => {
                    let refusal = match labgob::decode(content) {
                        Ok(proof) => self.on_proof(number, &proof)?,
                        Err(error) => Some(format!("an invalid proof: {error}")),
                    };
                    if refusal.is_some() {
                        return Ok(refusal);
                    }
                }
                (Ok(Some((kind, _))), _) => {
                    return Ok(Some(format!("an unexpected frame: {kind:?}")));
                }
                (Err(why), _) => return Ok(Some(why)),
            }
        }
    }

    /// Handles a hello that has just arrived. Returns the reason if the connection must be refused.
    fn on_introduction(&mut self, number: usize, hello: Hello) -> Result<Option<String>, Error> {
        let incoming = &mut self.incoming[number];
        let can_prove = hello.details.offer.is_some_and(|it| it.has_keys);
        if can_prove && !self.cluster.guard.record.keys.is_empty() && incoming.sender().is_none() {
            return Ok(incoming.await_proof(hello, &self.options.names).err());
        }
        self.handle_hello(number, hello)
    }

    /// Handles a hello whose sender has proved all that it can.
    fn handle_hello(&mut self, number: usize, hello: Hello) -> Result<Option<String>, Error> {
        let verdict = self.incoming[number].verdict;
        let has_data = !is_empty(&self.state.journal);
        self.cluster.check_not_founded_again(&hello, verdict, has_data)?;
        // Before the confirmation, or the sender would take the commands of this server's clients.
        self.cluster.check_not_weaker(&hello)?;
        if let Err(why) = self.check_hello(number, &hello) {
            self.greet_if_removed(number, &hello);
            return Ok(Some(why));
        }
        let is_repeated =
            self.incoming[number].hello.as_ref().is_some_and(|it| it.from == hello.from);
        if is_repeated || self.peers.has_confirmed(&hello) {
            return self.accept_hello(number, &hello);
        }
        self.hold_claim(number, hello);
        Ok(None)
    }

    /// Answers an introduction, and returns why it is refused, whichever process has sent it.
    fn check_hello(&mut self, number: usize, hello: &Hello) -> Result<(), String> {
        self.incoming[number].check_hello(hello, self.options.me, &self.options.names)?;
        let verdict = self.incoming[number].verdict;
        // Also before a refusal: an old copy must believe this server's hello, which ends it.
        if self.cluster.trusts(hello, verdict) {
            self.answer_hello(number, hello);
        }
        self.check_newest(number, hello)?;
        self.cluster.check_sender(hello)?;
        self.cluster.check_password(hello, verdict)
    }

    /// Connects to a removed server that has greeted this server's predecessor. It may reach no
    /// other member, and would never learn of its removal:
    ///
    /// 1. Server 3 is down, and is removed.
    /// 2. Servers 1 and 2 are replaced at their addresses, by servers 4 and 5.
    /// 3. Server 3 starts, and greets servers 1 and 2. Both hellos are refused.
    fn greet_if_removed(&mut self, number: usize, hello: &Hello) {
        let is_for_predecessor = hello.to != self.options.me;
        if is_for_predecessor
            && self.cluster.has_removed_sender(hello)
            && self.incoming[number].stream.check_server().is_ok()
        {
            self.peers.on_alive(hello);
            // At once, because a stranger without a connection is forgotten after this turn.
            self.peers.connect(self.state.clock.now(), self.poll.registry(), tokens::to_server);
        }
    }

    /// Data of a broken connection can arrive late. The process counts on their order.
    fn check_newest(&self, number: usize, hello: &Hello) -> Result<(), String> {
        if incoming::has_newer(&self.incoming, hello.from, self.incoming[number].since) {
            return Err(format!("server {} has a newer connection", hello.from + 1));
        }
        Ok(())
    }

    /// Believes an introduction that comes from the server at its sender's address. Returns the
    /// reason if the connection must be refused.
    fn accept_hello(&mut self, number: usize, hello: &Hello) -> Result<Option<String>, Error> {
        if let Err(why) = self.cluster.check(hello) {
            return Ok(Some(why));
        }
        if self.incoming[number].hello.is_none() {
            self.on_reconnected(hello.from.into());
        }
        self.incoming[number].accept(hello.clone());
        if let Some(difference) =
            self.cluster.password_difference(hello, self.incoming[number].verdict)
        {
            self.warn_once(&format!(
                "{difference}. Unless you are changing the password, give all servers the same one"
            ));
        }
        let old_copies = self.cluster.new_old_copies(hello);
        for &server in &old_copies {
            self.disown(server);
        }
        if !old_copies.is_empty() {
            self.peers.say_hello_to_all(&self.cluster);
        }
        self.on_hello(number, hello)?;
        Ok(None)
    }

    fn on_hello(&mut self, number: usize, hello: &Hello) -> Result<(), Error> {
        // Keep only a server's newest connection. After a failure of its machine or of the network,
        // the old one would stay open for ever. Also close those of servers that have got another
        // folder since.
        let is_latest = |old: &Hello| old.from != hello.from && !self.cluster.has_later_folder(old);
        self.incoming
            .retain(|it, other| it == number || other.hello.as_ref().is_none_or(is_latest));
        self.cluster.check_own_folder(hello)?;
        let was_removed = self.cluster.standing.is_removed;
        self.cluster.on_news(hello)?;
        if !was_removed {
            self.tell_of_removal();
        }
        self.peers.on_alive(hello);
        let rng = &mut self.state.rng;
        if self.cluster.on_hello(hello.from, hello.membership, || rng.next_u64())? {
            self.peers.say_hello_to_all(&self.cluster);
            self.maybe_boot()?;
        }
        Ok(())
    }

    pub(super) fn tell_of_removal(&mut self) {
        if self.cluster.standing.is_removed {
            warn!(
                "this server has been removed from its cluster, and serves no clients. Stop it for \
                 good, and then delete its directory"
            );
            self.frontend.on_phase(Phase::Removed);
        }
    }

    /// Returns the list of servers if it has changed. Call this before the next batch begins.
    pub(super) fn new_roster(&mut self) -> Option<Roster> {
        let roster = self.process.as_ref().and_then(|it| self.frontend.extension()?.new_roster(it));
        // A full disk must not stop its own replacement. An earlier program then fails at the list
        // itself.
        if roster.is_some()
            && let Err(why) = self.cluster.mark_listed()
        {
            warn!("{why}");
        }
        roster
    }

    /// Call this after the sync, because a single voter that takes no steps during syncs commits a
    /// removal before it.
    pub(super) fn follow_roster(&mut self, new: Option<Roster>) {
        if let Some(roster) = new {
            self.peers.set_members(roster.members.clone());
            self.cluster.roster = roster;
            if let Some(process) = &self.process
                && let Some(extension) = self.frontend.extension()
            {
                self.cluster.voters = extension.voters(process);
            }
            self.peers.say_hello_to_all(&self.cluster);
            self.lost.extend(self.peers.flush(self.state.clock.now()));
        }
        let hellos = || self.incoming.iter().filter_map(|(_, it)| it.sender());
        self.peers.drop_strangers(|number| hellos().any(|it| usize::from(it.from) == number));
    }

    /// Tells the process that the connection to another server broke.
    pub(super) fn on_lost(&mut self, number: usize) {
        if let Some(process) = &mut self.process {
            let peer = NodeId::new(number as u16);
            let input = Some(Input::Lost(peer));
            self.state.step(&mut self.peers, process, input, |it, cx| it.on_lost(cx, peer));
        }
    }

    /// Tells the frontend that a connection to or from another server is back.
    pub(super) fn on_reconnected(&mut self, number: usize) {
        let Self { process: Some(process), frontend, state, peers, .. } = self else { return };
        let Some(extension) = frontend.extension() else { return };
        let peer = NodeId::new(number as u16);
        state.step(peers, process, None, |it, cx| extension.on_reconnected(it, cx.now, peer));
        state.record_calls(frontend);
    }

    /// Refuses a server whose folder was set back to an older copy. It ends when it learns of that.
    pub(super) fn refuse_old_copy(&mut self) {
        let found = self.process.as_ref().and_then(|process| self.frontend.forgetful(process));
        if found == self.forgetful {
            return;
        }
        if let Some(server) = found {
            self.disown(server);
            let cluster = &self.cluster;
            self.incoming.retain(|_, it| {
                it.hello.as_ref().is_none_or(|hello| !cluster.has_later_folder(hello))
            });
            self.peers.say_hello_to_all(cluster);
        }
        self.forgetful = found;
    }

    /// Stores and logs that the folder of another server is refused.
    fn disown(&mut self, server: u16) {
        if let Err(why) = self.cluster.disown(server) {
            warn!("{why}");
        }
        let number = server + 1;
        warn!(
            "server {number} has forgotten writes that it had acknowledged: its directory is an \
             old copy, and is refused from now on"
        );
    }

    /// Closes a connection, and tells the other side and the log why.
    fn refuse(&mut self, number: usize, why: &str) {
        self.incoming.remove(number).refuse(why);
        self.log_refusal(why);
    }

    fn log_refusal(&mut self, why: &str) {
        self.warn_once(&format!("refused a connection from a server: {why}"));
    }

    /// Logs a warning, unless it was logged lately.
    fn warn_once(&mut self, text: &str) {
        if self.warnings.insert(text, self.state.clock.now()) {
            warn!("{text}");
        }
    }
}

fn undecodable(from: NodeId, error: &labgob::Error) -> String {
    format!(
        "a message can't be decoded: {error}. Server {} has sent it, and its next messages are \
         lost too. Either its version differs, or the message's type has an encoding that labgob \
         can't read, as with `skip_serializing_if`",
        from.index() + 1
    )
}
