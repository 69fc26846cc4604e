//! A client that sends its pipelines one after the other, and notes the answers.

use super::wires::{Content, Host, Packet, Stream, Wires};
use crate::case::{Ending, Pipeline};
use crate::history::{Answer, Conversation, Failure, Request};
use crate::model::lua;
use crate::reply::Reply;
use crate::words::{encode, is, words};
use labgob::Bytes;
use labrpc::{NodeId, SimTime};
use std::collections::VecDeque;
use std::time::Duration;

/// The pause after a server has refused the connection, or the commands of a client that insists.
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct Client {
    number: usize,
    pub database: u8,
    start: SimTime,
    /// The first one is under way, or next.
    pipelines: VecDeque<Pipeline>,
    /// Whether it repeats a pipeline until no error says that a later attempt may work.
    pub insists: bool,
    pub wake_at: Option<SimTime>,
    /// Since when its server has an element for the command in which it waits.
    pub beside_element_since: Option<SimTime>,
    server: usize,
    connections: u64,
    line: Option<Line>,
    session: Bytes,
    /// The last one is that of `line`, once the server has accepted it.
    pub history: Vec<Conversation>,
}

pub(crate) struct LateWrite {
    pub stream: Stream,
    pub sent: SimTime,
    pub timeout: Duration,
}

struct Line {
    stream: Stream,
    is_accepted: bool,
    /// Whether a pipeline is under way.
    is_busy: bool,
    /// The first of the commands that were [retracted](Client::retract).
    retracted: Option<Request>,
    input: Vec<u8>,
    answered: usize,
    cursor: Bytes,
}

impl Client {
    pub(crate) fn new(
        number: usize,
        database: u8,
        start: SimTime,
        pipelines: Vec<Pipeline>,
    ) -> Self {
        let pipelines = pipelines.into_iter().filter(|it| !it.commands.is_empty()).collect();
        let (insists, wake_at, connections, line, history) = Default::default();
        let (server, session) = (number, "none".into());
        let mut client = Self {
            number,
            database,
            start,
            pipelines,
            insists,
            wake_at,
            beside_element_since: None,
            server,
            connections,
            line,
            session,
            history,
        };
        client.plan(start);
        client
    }

    /// Returns whether it has all answers, or waits without a timeout.
    pub(crate) fn is_done(&self) -> bool {
        self.pipelines.is_empty()
            || self.unanswered().and_then(|it| it.1.timeout()).is_some_and(|it| is(it, "0"))
    }

    /// Returns its server, and its first unanswered command.
    pub(crate) fn unanswered(&self) -> Option<(NodeId, &Request)> {
        let line = self.line.as_ref().filter(|it| it.is_busy)?;
        Some((line.stream.server, self.history.last()?.requests.get(line.answered)?))
    }

    pub(crate) fn leave(&mut self, now: SimTime, wires: &mut Wires) {
        self.disconnect(now, wires);
        (self.pipelines, self.wake_at) = Default::default();
    }

    /// Takes the open commands that a connection has sent after a time out of the history. An
    /// answer to them, or an effect, is then a failure. Returns whether there were any.
    pub(crate) fn retract(&mut self, stream: Stream, after: SimTime) -> bool {
        let (Some(line), Some(conversation)) = (&mut self.line, self.history.last_mut()) else {
            return false;
        };
        if line.stream != stream {
            return false;
        }
        let is_late = |it: &Request| it.sent > after;
        let first = conversation.requests[line.answered..].iter().position(is_late);
        let Some(first) = first else { return false };
        line.retracted = conversation.requests.drain(line.answered + first..).next();
        true
    }

    /// Returns the write that it has sent to give it up, if it still waits for that.
    pub(crate) fn late_write(&self) -> Option<LateWrite> {
        let (_, request) = self.unanswered()?;
        let timeout_ms = match self.pipelines.front()?.ending? {
            Ending::HalfClose => 0,
            Ending::HalfCloseAfterMs(ms) | Ending::LeaveAfterMs(ms) => ms,
        };
        let (stream, timeout) = (self.line.as_ref()?.stream, Duration::from_millis(timeout_ms));
        is(request.words.last()?, "late").then_some(LateWrite {
            stream,
            sent: request.sent,
            timeout,
        })
    }

    fn half_close(&mut self, now: SimTime, wires: &mut Wires) {
        if let (Some(line), Some(conversation)) = (&self.line, self.history.last_mut()) {
            conversation.is_half_closed = true;
            wires.send(now, line.stream.request(Content::End));
        }
    }

    fn plan(&mut self, earliest: SimTime) {
        let at = self.pipelines.front().map(|it| self.start + Duration::from_millis(it.at_ms));
        self.wake_at = at.map(|at| at.max(earliest));
    }

    pub(crate) fn on_wakeup(&mut self, now: SimTime, servers: &[NodeId], wires: &mut Wires) {
        self.wake_at = None;
        if self.line.as_ref().is_some_and(|line| line.is_busy) {
            if let Some(Ending::HalfCloseAfterMs(_)) = self.pipelines[0].ending {
                return self.half_close(now, wires);
            }
            self.disconnect(now, wires);
            return self.finish(now);
        }
        if let Some(server) = self.pipelines[0].server.take() {
            self.disconnect(now, wires);
            self.server = server;
        }
        if self.line.is_some() {
            return self.send(now, wires);
        }
        self.connections += 1;
        let (opener, server) = (Host::Client(self.number), servers[self.server % servers.len()]);
        let stream = Stream { opener, server, number: self.connections };
        let (is_accepted, is_busy, input, answered) = Default::default();
        self.line = Some(Line {
            stream,
            is_accepted,
            is_busy,
            retracted: None,
            input,
            answered,
            cursor: "0".into(),
        });
        wires.send(now, stream.request(Content::Open));
    }

    fn disconnect(&mut self, now: SimTime, wires: &mut Wires) {
        if let Some(line) = self.line.take() {
            wires.send(now, line.stream.request(Content::Reset));
        }
    }

    fn send(&mut self, now: SimTime, wires: &mut Wires) {
        let (Some(line), Some(conversation)) = (&mut self.line, self.history.last_mut()) else {
            unreachable!("the client is connected");
        };
        let (pipeline, mut bytes) = (&self.pipelines[0], Vec::new());
        let is_first = conversation.requests.is_empty();
        let select = (is_first && self.database > 0).then(|| format!("SELECT {}", self.database));
        for command in select.iter().chain(&pipeline.commands) {
            let mut words = words(command);
            for word in &mut words {
                match &word[..] {
                    b"$session" => word.clone_from(&self.session),
                    b"$cursor" => word.clone_from(&line.cursor),
                    name => *word = lua::expand(name).unwrap_or_else(|| word.clone()),
                }
            }
            encode(&words, pipeline.is_inline, &mut bytes);
            conversation.requests.push(Request { words, sent: now, answer: None });
        }
        line.is_busy = true;
        wires.send(now, line.stream.request(Content::Data(bytes)));
        match pipeline.ending {
            Some(Ending::HalfClose) => self.half_close(now, wires),
            Some(Ending::LeaveAfterMs(ms) | Ending::HalfCloseAfterMs(ms)) => {
                self.wake_at = Some(now + Duration::from_millis(ms));
            }
            None => {}
        }
    }

    /// Ends the pipeline under way.
    fn finish(&mut self, now: SimTime) {
        let is_refused = |reply: &Reply| {
            ["UNKNOWN", "NOMAJORITY", "LOADING", "OOM"].iter().any(|code| reply.is_error(code))
        };
        let requests = self.history.last().map_or(&[][..], |it| &it.requests).iter().rev();
        let mut requests = requests.take(self.pipelines[0].commands.len());
        if self.insists && requests.any(|it| it.reply().is_none_or(is_refused)) {
            return self.plan(now + PAUSE);
        }
        self.pipelines.pop_front();
        self.plan(now);
    }

    pub(crate) fn on_packet(
        &mut self,
        now: SimTime,
        packet: Packet,
        wires: &mut Wires,
    ) -> Result<(), Failure> {
        let Some(line) = self.line.as_mut().filter(|it| it.stream == packet.stream) else {
            return Ok(());
        };
        match packet.content {
            Content::Open => {
                line.is_accepted = true;
                let (server, requests) = (line.stream.server, Vec::new());
                self.history.push(Conversation {
                    server,
                    database: self.database,
                    requests,
                    is_closed: false,
                    is_half_closed: false,
                });
                self.send(now, wires);
            }
            Content::Data(bytes) => {
                line.input.extend_from_slice(&bytes);
                self.read(now).map_err(|facts| Failure { property: "one answer", facts })?;
            }
            _ if !line.is_accepted => {
                self.line = None;
                self.server += usize::from(!self.insists);
                self.plan(now + PAUSE);
            }
            content => {
                let (was_busy, last) = (line.is_busy, self.history.len() - 1);
                self.history[last].is_closed = matches!(content, Content::End);
                self.disconnect(now, wires);
                if was_busy {
                    self.finish(now);
                }
            }
        }
        Ok(())
    }

    fn read(&mut self, now: SimTime) -> Result<(), String> {
        let (Some(line), Some(conversation)) = (&mut self.line, self.history.last_mut()) else {
            unreachable!("the client is connected");
        };
        let mut used = 0;
        loop {
            let (mut rest, mut types) = (&line.input[used..], Vec::new());
            let Some(reply) = Reply::parse(&mut rest, &mut types)? else { break };
            used = line.input.len() - rest.len();
            if let Some(message) = reply.message()
                && let [.., Request { answer: Some(last), .. }] =
                    &mut conversation.requests[..line.answered]
            {
                last.messages.push((now, message));
                continue;
            }
            // A full leader refuses a write when it arrives. The oracle judges that as usual.
            if line.answered == conversation.requests.len() && reply.is_error("OOM") {
                conversation.requests.extend(line.retracted.take());
            }
            let request = conversation.requests.get_mut(line.answered);
            let request = request.ok_or_else(|| format!("{reply} answers no command"))?;
            match &reply {
                Reply::Bulk(name) if is(&request.words[0], "SESSION") => {
                    self.session.clone_from(name);
                }
                Reply::Array(page) if is(&request.words[0], "SCAN") => {
                    if let Some(Reply::Bulk(cursor)) = page.first() {
                        line.cursor.clone_from(cursor);
                    }
                }
                _ => {}
            }
            request.answer = Some(Answer { reply, types, at: now, messages: Vec::new() });
            line.answered += 1;
        }
        line.input.drain(..used);
        // After a half close, the server must also close its direction.
        if line.is_busy
            && line.answered == conversation.requests.len()
            && !conversation.is_half_closed
        {
            line.is_busy = false;
            self.finish(now);
        }
        Ok(())
    }
}
