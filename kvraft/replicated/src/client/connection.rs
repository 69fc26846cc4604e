//! One connection of a client. It logs in and gets a report before it takes any call, because
//! another cluster may have taken over its address.

use super::call::{Call, silence_limit};
use super::error::{Error, ErrorKind};
use super::protocol::{Attempt, Service, Settings, TAKES_DEADLINES, Verdict};
use super::report::{MAX_INFO, ServerReport};
use super::route::Run;
use kvraft_host::Sockets;
use kvraft_host::resp::{Decoder, ErrorReply, Invalid, Value, Writer};
use labrpc::Instant;
use runtime::internal::TlsMismatch;
use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::time::Duration;

/// The first byte of a TLS alert.
const TLS_ALERT: u8 = 0x15;

/// The memory for the reply to a call, and for any other reply except that to `INFO`, in bytes.
const MAX_REPLY: usize = 2 << 30;
const MAX_REPORT: usize = 1 << 20;

pub(crate) struct Connection {
    /// Its number among the sockets.
    pub link: usize,
    pub address: String,
    /// The copies without a reply, in the order in which they were sent.
    pub sent: VecDeque<Sent>,
    /// When bytes have last passed, or when the wait for a reply has begun.
    pub active_at: Instant,
    /// Whether it gets no further calls. Those that it has are also sent elsewhere.
    pub is_retired: bool,
    last_id: u64,
    /// The [limit](silence_limit) while it has no calls.
    silence_limit: Duration,
    /// The version of the routes that it has fetched, or `None` if it fetches none.
    routes_version: Option<u64>,
    pub service: Service,
    takes_deadlines: bool,
    stage: Stage,
    decoder: Decoder,
    writer: Writer,
    /// How many bytes the socket hadn't taken at the last look.
    unsent: usize,
    /// Why the socket has ended.
    end: Option<String>,
}

/// A copy of a call.
#[derive(Clone, Copy)]
pub(crate) struct Sent {
    pub tag: u64,
    /// The [number](Call::number) of its attempt.
    pub number: Option<u64>,
    pub is_write: bool,
    /// Names it in the reply of a machine.
    id: u64,
    silence_limit: Duration,
}

/// Which reply comes next.
enum Stage {
    Login { replies: usize },
    Capabilities,
    Info,
    Session { info: Value },
    Routes(ServerReport),
    Ready,
}

pub(crate) enum Event {
    Report { report: ServerReport, routes: Vec<Run> },
    Reply { copy: Sent, value: Value },
}

impl Connection {
    pub(crate) fn open(
        address: &str,
        settings: &Settings,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) -> Self {
        let mut greeting = Writer::default();
        let replies = settings.write_login(&mut greeting);
        if settings.service != Service::Machine {
            greeting.bulks(&["CLIENT", "CAPA", "script-errors"]);
        }
        write_question(&mut greeting);
        Self {
            link: sockets.open(now, address, greeting.output),
            address: address.into(),
            sent: VecDeque::new(),
            active_at: now,
            is_retired: false,
            last_id: 0,
            silence_limit: silence_limit(settings.timeout),
            routes_version: None,
            service: settings.service,
            takes_deadlines: false,
            stage: Stage::Login { replies },
            decoder: Decoder::default(),
            writer: Writer::default(),
            unsent: 0,
            end: None,
        }
    }

    /// Lets each report bring the routes, if they have changed.
    pub(crate) fn with_routes(self) -> Self {
        Self { routes_version: Some(0), ..self }
    }

    /// Returns whether it awaits no report.
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.stage, Stage::Ready)
    }

    /// Returns whether it awaits nothing.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_ready() && self.sent.is_empty()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.sent.len() < self.service.calls_per_connection()
    }

    /// Returns whether the network may have dropped it.
    pub(crate) fn is_silent(&self, now: Instant) -> bool {
        now >= self.active_at + self.sent.front().map_or(self.silence_limit, |it| it.silence_limit)
    }

    /// Asks for another report. The connection must be idle.
    pub(crate) fn ask(&mut self, now: Instant) {
        write_question(&mut self.writer);
        self.stage = Stage::Info;
        self.active_at = now;
    }

    /// Sends a copy, which the server should answer within `time_left`.
    pub(crate) fn send(
        &mut self,
        tag: u64,
        call: &Call,
        attempt: Option<Attempt>,
        time_left: Duration,
        now: Instant,
    ) {
        if self.sent.is_empty() {
            self.active_at = now;
        }
        self.last_id += 1;
        self.sent.push_back(Sent {
            tag,
            number: call.number(),
            is_write: call.request.effect.changes_state(),
            id: self.last_id,
            silence_limit: call.silence_limit(),
        });
        let time_left = (self.takes_deadlines && attempt.is_some()).then_some(time_left);
        call.request.write(self.service, self.last_id, attempt, time_left, &mut self.writer);
    }

    /// Keeps the copies of these calls from beginning, if they still wait at the server.
    pub(crate) fn cancel(&mut self, tags: &BTreeSet<u64>) {
        for copy in self.sent.iter().filter(|it| self.takes_deadlines && tags.contains(&it.tag)) {
            self.writer.bulks(&["CANCEL", &copy.id.to_string()]);
        }
    }

    pub(crate) fn flush(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        if self.unsent == 0 && self.writer.output.is_empty() {
            return;
        }
        if sockets.unsent(self.link) < self.unsent {
            self.active_at = now;
        }
        if !self.writer.output.is_empty() {
            sockets.send(self.link, &mem::take(&mut self.writer.output));
        }
        self.unsent = sockets.unsent(self.link);
    }

    /// Takes what has arrived, or why the socket has ended.
    pub(crate) fn receive(&mut self, socket_event: Result<&[u8], String>, now: Instant) {
        self.active_at = now;
        match socket_event {
            Ok(bytes) => self.decoder.receive(bytes),
            Err(why) => self.end = Some(why),
        }
    }

    /// Returns the next thing that has arrived. After an error, the connection must be closed.
    pub(crate) fn next_event(&mut self) -> Result<Option<Event>, Error> {
        while let Some(value) = self.next_value()? {
            self.stage = match (mem::replace(&mut self.stage, Stage::Ready), value) {
                (Stage::Ready, value) => return self.match_reply(value).map(Some),
                // A full server still answers an admin's `INFO`.
                (_, Value::Error(text))
                    if ErrorReply::parse(&text) == Some(ErrorReply::TooManyClients) =>
                {
                    return Err(explain_login(&text, self.service));
                }
                (Stage::Login { .. } | Stage::Info | Stage::Routes(_), Value::Error(text)) => {
                    return Err(explain_login(&text, self.service));
                }
                (Stage::Login { replies: replies @ 2.. }, _) => {
                    Stage::Login { replies: replies - 1 }
                }
                (Stage::Login { .. }, _) if self.service != Service::Machine => Stage::Capabilities,
                (Stage::Login { .. }, reply) => {
                    self.takes_deadlines = reply.as_str() == Some(TAKES_DEADLINES);
                    Stage::Info
                }
                // An outdated server refuses `CLIENT CAPA`. Its report leads to a clearer error.
                (Stage::Capabilities, _) => Stage::Info,
                (Stage::Info, info) => Stage::Session { info },
                (Stage::Session { info }, session) => {
                    let report = ServerReport::parse(&info, &session).ok_or_else(foreign)?;
                    if self.service != Service::Machine && report.routes_version.is_none() {
                        return Err(outdated());
                    }
                    let version = report.routes_version.unwrap_or(0);
                    if self.routes_version.is_none_or(|it| it == version) {
                        return Ok(Some(Event::Report { report, routes: Vec::new() }));
                    }
                    self.routes_version = Some(version);
                    self.writer.bulks(&["ROUTES"]);
                    Stage::Routes(report)
                }
                (Stage::Routes(report), text) => {
                    let routes = text.as_str().and_then(|it| it.lines().map(Run::parse).collect());
                    return Ok(Some(Event::Report { report, routes: routes.ok_or_else(foreign)? }));
                }
            };
        }
        match &self.end {
            Some(why) => Err(explain_end(why)),
            None => Ok(None),
        }
    }

    fn next_value(&mut self) -> Result<Option<Value>, Error> {
        let has_calls = !self.sent.is_empty();
        let limit = match self.stage {
            _ if has_calls => MAX_REPLY,
            Stage::Info => MAX_INFO,
            _ => MAX_REPORT,
        };
        self.decoder.next_reply(limit).map_err(|why| match why {
            Invalid::Start(TLS_ALERT) => {
                Error::new(ErrorKind::Denied, "it uses TLS: give the client `certificates`")
            }
            Invalid::TooLarge if has_calls => {
                Error::new(ErrorKind::BadReply, "a reply exceeds 2 GiB, or 1,000 levels of arrays")
            }
            _ => foreign(),
        })
    }

    fn match_reply(&mut self, mut value: Value) -> Result<Event, Error> {
        let mut place = None;
        if self.service != Service::Machine {
            place = Some(0);
        } else if let Value::Array(pair) = &mut value
            && let [Value::Integer(id), _] = pair[..]
        {
            place = self.sent.iter().position(|it| it.id == id.cast_unsigned());
            value = pair.remove(1);
        }
        match (place.and_then(|place| self.sent.remove(place)), value) {
            (Some(copy), value) => Ok(Event::Reply { copy, value }),
            // A server can say why it closes the connection.
            (None, Value::Error(text)) => Err(Error::new(ErrorKind::Unavailable, quote(&text))),
            (None, _) => Err(foreign()),
        }
    }
}

fn write_question(writer: &mut Writer) {
    writer.bulks(&["INFO", "raft", "groups"]);
    writer.bulks(&["SESSION"]);
}

/// Makes a server's error fit for a log.
fn quote(error: &str) -> String {
    format!("it answers: {:.300}", error.replace(char::is_control, " "))
}

fn foreign() -> Error {
    let message = "it doesn't answer as kvraft 0.8.0 or a `Replica` does: check the port";
    Error::new(ErrorKind::WrongServer, message)
}

/// Such a server takes no pins, and doesn't mark the errors of scripts.
fn outdated() -> Error {
    let message = "it has version 0.6.0 or earlier: upgrade it to 0.8.0 first";
    Error::new(ErrorKind::WrongServer, message)
}

fn explain_login(error: &str, service: Service) -> Error {
    let known = ErrorReply::parse(error);
    if known == Some(ErrorReply::NoKeys) {
        let message = "it isn't a store, and takes calls only from a `Client`, if its program \
                       uses `Builder::serve_calls`";
        Error::new(ErrorKind::WrongServer, message)
    } else if known.is_some_and(ErrorReply::is_unknown_command) {
        Error::new(ErrorKind::WrongServer, "it has no `Machine`: for the store, use a `Clerk`")
    } else if known.is_some_and(ErrorReply::needs_login) {
        Error::new(ErrorKind::Denied, "it needs a login: give the client a `password`")
    } else if known == Some(ErrorReply::WrongPassword) {
        let needed = match service {
            Service::Machine => "a `Client` needs the `client_password` of a `Replica`",
            Service::Store { .. } => "a `Clerk` needs the password of a store, or of its `user`",
        };
        Error::new(ErrorKind::Denied, format!("it answers WRONGPASS: {needed}"))
    } else if Verdict::of(error) == Verdict::Refused {
        Error::new(ErrorKind::Denied, quote(error))
    } else {
        Error::new(ErrorKind::Unavailable, quote(error))
    }
}

/// Explains why a socket has ended. The runtime's own advice is for servers.
fn explain_end(why: &str) -> Error {
    let advice = match TlsMismatch::of_link(why) {
        Some(TlsMismatch::NeedsCertificates) => {
            "it is on another machine: give the client `certificates`"
        }
        Some(TlsMismatch::NoTls) => "it doesn't use TLS: connect without `certificates`",
        Some(TlsMismatch::UnknownAuthority) => {
            "its certificate is signed by another CA: use the authority.crt of its cluster"
        }
        None => return Error::new(ErrorKind::Unavailable, why),
    };
    Error::new(ErrorKind::Denied, advice)
}
