//! The command `SENTINEL`, and the commands of the Sentinel port.

use super::Connection;
use crate::errors::shown;
use crate::mailbox::Blocker;
use crate::sentinel::Question;
use crate::users::Right;
use kvraft_host::resp::{Arguments, ErrorReply, is_web_request};
use kvraft_host::{NodeInfo, REDIS_VERSION};

/// How many subscriptions a client of the Sentinel port can have, and how long each name can be.
const MAX_SUBSCRIPTIONS: usize = 32;
const MAX_CHANNEL: usize = 64;

const NO_SUCH_MASTER: &str = "ERR No such master with that name";

/// The subcommands of `CLIENT` that are about the connection itself.
const ABOUT_ITSELF: [&[u8]; 4] = [b"id", b"getname", b"setname", b"setinfo"];

impl Connection {
    /// Answers a client that looks for its master, or lets it wait until one is chosen. Many
    /// libraries would take "no master" as final.
    pub(crate) fn find_master(
        &mut self,
        question: Question,
        arguments: Arguments<'_>,
        node: &dyn NodeInfo,
    ) {
        let shared = self.shared.clone();
        let mut sentinel = shared.sentinel.borrow_mut();
        if arguments.get(2).is_some_and(|name| !sentinel.check_name(name)) {
            return match question {
                Question::Address => self.writer.null_array(),
                _ => self.writer.error(NO_SUCH_MASTER),
            };
        }
        sentinel.is_used = true;
        let gets_mail = self.engine.as_ref().is_some_and(|it| it.long_run.get().is_none());
        let can_wait = gets_mail && !self.multi.is_executing();
        if sentinel.master.is_none() && can_wait {
            let mailbox = self.await_mail(arguments);
            mailbox.borrow_mut().blocked_by = Some(Blocker::Query);
            self.engine().hub.borrow_mut().await_master(mailbox, question);
        } else {
            sentinel.answer(&question, &node.host().cluster(), &mut self.writer);
        }
    }

    /// Returns whether a subcommand names the master. If not, writes an error.
    fn check_master_name(&mut self, arguments: Arguments<'_>) -> bool {
        let is_known = self.shared.sentinel.borrow_mut().check_name(&arguments[2]);
        if !is_known {
            self.writer.error(NO_SUCH_MASTER);
        }
        is_known
    }

    /// `SENTINEL SENTINELS name`
    pub(crate) fn sentinels(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        if self.check_master_name(arguments) {
            let sentinel = self.shared.sentinel.borrow();
            let cluster = node.host().cluster();
            sentinel.list_others(self.is_at_sentinel_port, &cluster, &mut self.writer);
        }
    }

    /// `SENTINEL REPLICAS name`. Libraries refuse a replica whose `ROLE` is master, and Predis then
    /// fails its reads. So the list is empty.
    pub(crate) fn replicas(&mut self, arguments: Arguments<'_>, _: &dyn NodeInfo) {
        if self.check_master_name(arguments) {
            self.writer.array(0);
        }
    }

    /// `SENTINEL CKQUORUM name`
    pub(crate) fn check_quorum(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        if self.check_master_name(arguments) {
            self.shared.sentinel.borrow().check_quorum(&node.host().cluster(), &mut self.writer);
        }
    }

    /// `SENTINEL MYID`
    pub(crate) fn sentinel_id(&mut self, _: Arguments<'_>, node: &dyn NodeInfo) {
        let sentinel = self.shared.sentinel.borrow();
        let id = sentinel.own_id(self.is_at_sentinel_port, &node.host().cluster());
        self.writer.bulk(id.as_bytes());
    }

    /// Answers or refuses a command at the Sentinel port. Returns `false` for the few commands
    /// that run as at the port for clients.
    #[cold]
    pub(crate) fn answer_at_sentinel_port(
        &mut self,
        arguments: Arguments<'_>,
        node: &dyn NodeInfo,
    ) -> bool {
        let name = shown(&arguments[0]).to_ascii_lowercase();
        let second = arguments.get(1).unwrap_or_default();
        let is_about_itself = ABOUT_ITSELF.iter().any(|it| it.eq_ignore_ascii_case(second));
        self.is_closing |= is_web_request(&arguments[0]);
        match name.as_str() {
            "auth" | "hello" | "ping" | "quit" | "sentinel" => return false,
            "client" if is_about_itself => return false,
            _ if self.right == Right::None => self.writer.error(ErrorReply::NoLogin.text()),
            _ if self.answer_subscriber(&name, arguments) => {}
            "subscribe" | "psubscribe" | "unsubscribe" | "punsubscribe"
                if self.engine.is_some() =>
            {
                self.change_events(!name.contains("unsub"), arguments);
            }
            "role" => {
                self.writer.array(2);
                self.writer.bulk(b"sentinel");
                self.writer.bulks(&Vec::from_iter(&self.shared.sentinel.borrow().names));
            }
            "info" => self.writer.text(&format!(
                "# Server\r\nredis_version:{REDIS_VERSION}\r\nredis_mode:sentinel\r\n\r\n{}",
                self.shared.sentinel.borrow().info(&node.host().cluster())
            )),
            _ => self.writer.error(&ErrorReply::NotAtSentinelPort.with(&[&name])),
        }
        true
    }

    /// Changes the subscriptions of a client of the Sentinel port.
    fn change_events(&mut self, subscribes: bool, arguments: Arguments<'_>) {
        let present = {
            let counts = &self.client().subscriptions;
            counts.channels + counts.patterns
        };
        let fits = (1..=MAX_SUBSCRIPTIONS - present).contains(&(arguments.len() - 1))
            && arguments.from(1).all(|name| name.len() <= MAX_CHANNEL);
        if subscribes && !fits {
            return self.writer.error(&format!(
                "ERR a client of the Sentinel port can subscribe to between 1 and \
                 {MAX_SUBSCRIPTIONS} names of up to {MAX_CHANNEL} bytes"
            ));
        }
        let mailbox = self.await_mail(arguments);
        self.engine().hub.borrow_mut().change_at_sentinel_port(&mailbox, arguments);
        self.take_mail();
    }
}
