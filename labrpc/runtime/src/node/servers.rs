//! How a node accepts other servers, and handles what they send.

use super::{Running, is_empty, token};
use crate::clients::{Frontend, Phase};
use crate::cluster::{Hello, Roster};
use crate::error::Error;
use crate::frame::Kind;
use crate::incoming::{self, Incoming};
use crate::stream::Stream;
use crate::tls::Certificates;
use labrpc::recording::{Input, Slice};
use labrpc::{Context, NodeId, Process, Wire};
use log::warn;
use std::io::ErrorKind;

/// The log target, by which users filter.
pub(super) const LOG: &str = "runtime::node";

impl<P, F, B> Running<P, F, B>
where
    P: Process<Message: Wire>,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    pub(super) fn accept_servers(&mut self) {
        while let Some(socket) = self.listeners.accept(self.state.clock.now()) {
            incoming::make_room(&mut self.incoming);
            let token = token(1, self.incoming.vacant_key());
            let tls =
                self.options.certificates.as_ref().map(Certificates::accept_server).transpose();
            let stream =
                tls.and_then(|tls| Stream::register(socket, tls, self.poll.registry(), token));
            let incoming = stream.map(|stream| Incoming::new(stream, self.state.clock.now()));
            if let Err(error) = incoming.map(|incoming| self.incoming.insert(incoming)) {
                warn!(target: LOG, "can't serve a connection from a server: {error}");
            }
        }
    }

    /// Reads from a connection that another server has opened, and handles what has arrived.
    pub(super) fn read_server(&mut self, number: usize) -> Result<(), Error> {
        let Some(incoming) = self.incoming.get_mut(number) else { return Ok(()) };
        let is_open = incoming.read(&mut self.buffer).unwrap_or_else(|error| {
            // Other errors only mean that the connection broke.
            if error.kind() == ErrorKind::InvalidData {
                self.log_refusal(error.to_string());
            }
            false
        });
        if let Some(refusal) = self.handle_frames(number)? {
            self.incoming.remove(number).refuse(&refusal);
            self.log_refusal(refusal);
        } else if !is_open {
            self.incoming.remove(number);
        } else if self.incoming[number].stream.readable {
            self.unread_servers.push(number);
        }
        Ok(())
    }

    /// Handles the frames that have arrived. Returns the reason if the connection must be refused.
    fn handle_frames(&mut self, number: usize) -> Result<Option<String>, Error> {
        loop {
            let incoming = &mut self.incoming[number];
            let from = incoming.hello.as_ref().map(|hello| NodeId::new(hello.from));
            match (incoming.frames.next_frame(), from) {
                (Ok(None), _) => return Ok(None),
                (Ok(Some((Kind::Message, content))), Some(from)) => {
                    let message = match (self.state.codec.decode)(content) {
                        Ok(message) => message,
                        Err(error) => {
                            return Ok(Some(format!("a message can't be decoded: {error}")));
                        }
                    };
                    // If the process doesn't run yet, the message is lost.
                    let Some(process) = &mut self.process else { continue };
                    let input = Some(Input::Message(from, Slice(content)));
                    self.state
                        .step(&mut self.peers, input, |cx| process.on_message(cx, from, message));
                }
                (Ok(Some((Kind::Hello, content))), _) => {
                    let hello = match Hello::decode(content) {
                        Ok(hello) => hello,
                        Err(why) => return Ok(Some(why)),
                    };
                    if let Err(why) = self.check_hello(number, &hello) {
                        if is_empty(&self.state.journal) {
                            self.cluster.check_not_founded_again(&hello)?;
                        }
                        return Ok(Some(why));
                    }
                    self.on_hello(number, &hello)?;
                }
                (Ok(Some((kind, _))), _) => {
                    return Ok(Some(format!("an unexpected frame: {kind:?}")));
                }
                (Err(why), _) => return Ok(Some(why)),
            }
        }
    }

    /// Returns why the introduction on a connection is refused.
    fn check_hello(&mut self, number: usize, hello: &Hello) -> Result<(), String> {
        self.incoming[number].on_hello(hello, self.options.me, &self.options.names)?;
        // Data of a broken connection can arrive late. The process counts on their order.
        if incoming::has_newer(&self.incoming, hello.from, self.incoming[number].since) {
            return Err(format!("server {} has a newer connection", hello.from + 1));
        }
        self.cluster.check(hello)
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
            warn!(target: LOG, "this server has been removed from its cluster, and serves no clients. Stop it for good, and then delete its folder");
            self.frontend.on_phase(Phase::Removed);
        }
    }

    /// Returns the list of servers if it has changed. Call this before the sync.
    pub(super) fn new_roster(&mut self) -> Option<Roster> {
        let roster = self.process.as_ref().and_then(|it| self.frontend.extension()?.new_roster(it));
        // A full disk must not stop its own replacement. An earlier program then fails at the list
        // itself.
        if roster.is_some()
            && let Err(why) = self.cluster.mark_listed()
        {
            warn!(target: LOG, "{why}");
        }
        roster
    }

    /// Call this after the sync, because a single voter commits a removal before it.
    pub(super) fn follow_roster(&mut self, new: Option<Roster>) {
        if let Some(roster) = new {
            self.peers.set_members(roster.members.clone());
            self.cluster.roster = roster;
            self.peers.say_hello_to_all(&self.cluster);
            self.lost.extend(self.peers.flush(self.state.clock.now()));
        }
        let hellos = || self.incoming.iter().filter_map(|it| it.1.hello.as_ref());
        self.peers.drop_strangers(|number| hellos().any(|it| usize::from(it.from) == number));
    }

    /// Refuses a server whose folder was set back to an older copy. It ends when it learns of that.
    pub(super) fn refuse_old_copy(&mut self) {
        let found = self.process.as_ref().and_then(|process| self.frontend.forgetful(process));
        if found == self.forgetful {
            return;
        }
        if let Some(server) = found {
            if let Err(why) = self.cluster.disown(server) {
                warn!(target: LOG, "{why}");
            }
            let number = server + 1;
            warn!(target: LOG,
                "server {number} has forgotten writes that it had acknowledged: its folder is an old copy, \
                 and is refused from now on"
            );
            let cluster = &self.cluster;
            self.incoming.retain(|_, it| {
                it.hello.as_ref().is_none_or(|hello| !cluster.has_later_folder(hello))
            });
            self.peers.say_hello_to_all(cluster);
        }
        self.forgetful = found;
    }

    /// Logs a refusal, unless the last one had the same reason: the other server tries again and
    /// again.
    fn log_refusal(&mut self, refusal: String) {
        if refusal != self.last_refusal {
            warn!(target: LOG, "refused a connection from a server: {refusal}");
            self.last_refusal = refusal;
        }
    }
}
