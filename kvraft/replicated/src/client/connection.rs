//! One connection of a client. It logs in and gets a report before it takes any call, because
//! another cluster may have taken over its address.

use super::error::{Error, ErrorKind};
use super::protocol::{Request, Service, Settings, Verdict, WriteId};
use super::report::ServerReport;
use kvraft_host::Sockets;
use kvraft_resp::{Decoder, ErrorReply, Invalid, Value, Writer, WriterExt};
use labrpc::Instant;
use std::collections::VecDeque;
use std::mem;

/// The first byte of a TLS alert.
const TLS_ALERT: u8 = 0x15;

/// The memory for the reply to a call, and for any other reply, in bytes.
const MAX_REPLY: usize = 2 << 30;
const MAX_REPORT: usize = 1 << 20;

pub struct Connection {
    /// Its number among the sockets.
    pub link: usize,
    pub address: String,
    /// The tags of the calls without a reply, in the order in which they were sent.
    pub calls: VecDeque<u64>,
    /// When bytes have last passed, or when the wait for a reply has begun.
    pub active_at: Instant,
    /// Whether its calls are also sent elsewhere. It gets no new ones.
    pub is_stuck: bool,
    service: Service,
    stage: Stage,
    asked_at: Instant,
    decoder: Decoder,
    writer: Writer,
    /// How many bytes the socket hadn't taken at the last look.
    unsent: usize,
    /// Why the socket has ended.
    end: Option<String>,
}

/// Which reply comes next.
enum Stage {
    Login { replies: usize },
    Info,
    Session { info: Value },
    Ready,
}

pub enum Event {
    ServerReport(ServerReport),
    Reply { tag: u64, value: Value },
}

impl Connection {
    pub fn open(
        address: &str,
        settings: &Settings,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) -> Self {
        let mut greeting = Writer::default();
        let replies = settings.write_login(&mut greeting);
        write_question(&mut greeting);
        Self {
            link: sockets.open(now, address, greeting.output),
            address: address.into(),
            calls: VecDeque::new(),
            active_at: now,
            is_stuck: false,
            service: settings.service,
            stage: Stage::Login { replies },
            asked_at: now,
            decoder: Decoder::default(),
            writer: Writer::default(),
            unsent: 0,
            end: None,
        }
    }

    /// Returns whether it awaits no report.
    pub fn is_ready(&self) -> bool {
        matches!(self.stage, Stage::Ready)
    }

    /// Returns whether it awaits nothing.
    pub fn is_idle(&self) -> bool {
        self.is_ready() && self.calls.is_empty()
    }

    /// Asks for another report. The connection must be idle.
    pub fn ask(&mut self, now: Instant) {
        write_question(&mut self.writer);
        self.stage = Stage::Info;
        self.asked_at = now;
        self.active_at = now;
    }

    pub fn send(&mut self, tag: u64, request: &Request, id: Option<WriteId>, now: Instant) {
        if self.calls.is_empty() {
            self.active_at = now;
        }
        self.calls.push_back(tag);
        request.write(self.service, tag, id, &mut self.writer);
    }

    pub fn flush(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        if sockets.unsent(self.link) < self.unsent {
            self.active_at = now;
        }
        if !self.writer.output.is_empty() {
            sockets.send(self.link, &mem::take(&mut self.writer.output));
        }
        self.unsent = sockets.unsent(self.link);
    }

    /// Takes what has arrived, or why the socket has ended.
    pub fn receive(&mut self, socket_event: Result<&[u8], String>, now: Instant) {
        self.active_at = now;
        match socket_event {
            Ok(bytes) => self.decoder.receive(bytes),
            Err(why) => self.end = Some(why),
        }
    }

    /// Returns the next thing that has arrived. After an error, the connection must be closed.
    pub fn next_event(&mut self) -> Result<Option<Event>, Error> {
        while let Some(value) = self.next_value()? {
            match (&mut self.stage, value) {
                (Stage::Login { .. } | Stage::Info, Value::Error(text)) => {
                    return Err(explain_login(&text, self.service));
                }
                // A full server still answers an admin's `INFO`.
                (Stage::Session { .. }, Value::Error(text))
                    if ErrorReply::parse(&text) == Some(ErrorReply::TooManyClients) =>
                {
                    return Err(explain_login(&text, self.service));
                }
                (Stage::Login { replies: 1 }, _) => self.stage = Stage::Info,
                (Stage::Login { replies }, _) => *replies -= 1,
                (Stage::Info, info) => self.stage = Stage::Session { info },
                (Stage::Session { info }, session) => {
                    let report =
                        ServerReport::parse(info, &session, self.asked_at).ok_or_else(foreign)?;
                    self.stage = Stage::Ready;
                    return Ok(Some(Event::ServerReport(report)));
                }
                (Stage::Ready, value) => return self.match_reply(value).map(Some),
            }
        }
        match &self.end {
            Some(why) => Err(explain_end(why)),
            None => Ok(None),
        }
    }

    fn next_value(&mut self) -> Result<Option<Value>, Error> {
        let has_calls = !self.calls.is_empty();
        let limit = if has_calls { MAX_REPLY } else { MAX_REPORT };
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
            && let [Value::Integer(tag), _] = pair[..]
        {
            place = self.calls.iter().position(|it| *it == tag.cast_unsigned());
            value = pair.remove(1);
        }
        match (place.and_then(|place| self.calls.remove(place)), value) {
            (Some(tag), value) => Ok(Event::Reply { tag, value }),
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
    let message = "it doesn't answer as kvraft 0.5.0 or a `Replica` does: check the port";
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

/// The sockets give their errors as texts, whose advice is for servers.
fn explain_end(why: &str) -> Error {
    let advice = if why.starts_with("it is on another machine") {
        "it is on another machine: give the client `certificates`"
    } else if why.starts_with("the other side doesn't use TLS") {
        "it doesn't use TLS: connect without `certificates`"
    } else if why.starts_with("the certificate is signed by another") {
        "its certificate is signed by another CA: use the authority.crt of its cluster"
    } else {
        return Error::new(ErrorKind::Unavailable, why);
    };
    Error::new(ErrorKind::Denied, advice)
}
