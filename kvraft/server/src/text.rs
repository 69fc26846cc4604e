//! A text protocol for services of your own: one request per line, one answer per line.

use kvraft_engine::{Hosted, NoAnswer};
use kvraft_host::resp::{Parser, is_web_request};
use kvraft_host::{CallError, NodeInfo, Protocol};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A request, with its line break, has at most this many bytes.
const MAX_LINE: usize = 64 << 10;

/// How many bytes of answers a client gets before others have their turn. Its next requests wait
/// until then.
const MAX_OUTPUT: usize = 64 << 10;

const PANICKED: &str = "the server's program has a bug, which its log shows";

/// A client that sends one request per line and gets one answer per line, in the same order.
///
/// Two functions define the requests and the answers. An answer that begins with `error: ` means
/// that the request was invalid, or that the servers returned no result. If a function panics, this
/// client gets an error, and the server goes on.
///
/// `kvraft status` and `kvraft backup` work with such a server too. So a client can't begin with
/// the request `*1`, or with another digit, followed by CR LF: the server would wait for the rest
/// of a Redis command.
///
/// ```
/// use kvraft_store::{Command, Response, Store};
/// use kvraft_server::{NodeInfo, Protocol, TextProtocol};
///
/// # struct Node;
/// # impl NodeInfo for Node {
/// #     fn info(&self, _: Option<&str>) -> String {
/// #         String::new()
/// #     }
/// #     fn writes(&self) -> Option<u64> {
/// #         Some(0)
/// #     }
/// # }
/// let parse = |line: &str| match line.split_once(' ') {
///     Some(("count", key)) => Ok(Command::Add { key: key.into(), amount: 1 }),
///     _ => Err("try: count NAME".to_string()),
/// };
/// let format = |response: &Response| format!("{response:?}");
/// let mut client = TextProtocol::<Store>::new(parse, format);
/// client.receive(b"add x\ncount x\n");
/// assert_eq!(client.next_command(&Node), Some(Command::Add { key: "x".into(), amount: 1 }));
/// client.finish(Ok(Response::Integer(1)));
/// assert_eq!(client.output(), b"error: try: count NAME\nInteger(1)\n");
/// ```
pub struct TextProtocol<S: Hosted> {
    parse: fn(&str) -> Result<S::Op, String>,
    format: fn(&S::Reply) -> String,
    input: Vec<u8>,
    /// How many bytes of the input are handled.
    handled: usize,
    output: Vec<u8>,
    /// The answer if no majority of the servers answers in time. `None` if no operation is under
    /// way.
    unanswered: Option<&'static str>,
    is_closing: bool,
    /// Whether the client has sent enough to show which protocol it speaks.
    is_known: bool,
    /// The input of a client that speaks the Redis protocol.
    redis: Option<Parser>,
}

impl<S: Hosted> TextProtocol<S> {
    /// Creates the state for a client that has just connected.
    ///
    /// `parse` turns a line into an operation, or returns what is wrong with the line. `format`
    /// turns a reply of the service into an answer, in which line breaks become spaces.
    pub fn new(parse: fn(&str) -> Result<S::Op, String>, format: fn(&S::Reply) -> String) -> Self {
        Self {
            parse,
            format,
            input: Vec::new(),
            handled: 0,
            output: Vec::new(),
            unanswered: None,
            is_closing: false,
            is_known: false,
            redis: None,
        }
    }

    fn answer(&mut self, text: &str) {
        self.output.extend(text.bytes().map(|byte| if byte == b'\n' { b' ' } else { byte }));
        self.output.push(b'\n');
    }

    /// Returns the operation of the next line, or an error for the client. Returns `None` if the
    /// line is incomplete.
    fn next_line(&mut self) -> Option<Result<S::Op, String>> {
        let rest = &self.input[self.handled..];
        let Some(length) = rest.iter().take(MAX_LINE).position(|&byte| byte == b'\n') else {
            self.is_closing = rest.len() >= MAX_LINE;
            return self
                .is_closing
                .then(|| Err(format!("a line has more than {} bytes", MAX_LINE - 1)));
        };
        self.handled += length + 1;
        let Ok(line) = std::str::from_utf8(&rest[..length]) else {
            return Some(Err("the request is not valid UTF-8".into()));
        };
        let line = line.trim_end_matches('\r');
        let name = line.split(' ').next().unwrap_or_default();
        self.is_closing = is_web_request(name.as_bytes());
        if self.is_closing {
            return Some(Err("this is not HTTP".into()));
        }
        Some(survive(|| (self.parse)(line)).unwrap_or_else(|| Err(PANICKED.into())))
    }
}

/// Calls one of the functions. If it panics, only this request fails, and not the server.
fn survive<T>(call: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(call)).ok()
}

/// Returns whether a client speaks the Redis protocol, as `kvraft status` does. `None` if it hasn't
/// sent enough.
fn speaks_redis(input: &[u8]) -> Option<bool> {
    let is_next = |(byte, expected): (&u8, u8)| match expected {
        b'1' => byte.is_ascii_digit(),
        _ => *byte == expected,
    };
    let is_start = input.iter().zip(*b"*1\r\n$").all(is_next);
    (!is_start || input.len() >= 5).then_some(is_start)
}

impl<S: Hosted> Protocol<S> for TextProtocol<S> {
    fn receive(&mut self, bytes: &[u8]) {
        if let Some(redis) = &mut self.redis {
            return redis.receive(bytes);
        }
        self.input.drain(..self.handled);
        self.handled = 0;
        self.input.extend_from_slice(bytes);
        if !self.is_known
            && let Some(speaks_redis) = speaks_redis(&self.input)
        {
            self.is_known = true;
            if speaks_redis {
                self.redis.insert(Parser::default()).receive(&std::mem::take(&mut self.input));
            }
        }
    }

    fn wants_input(&self) -> bool {
        let unhandled = self.input.len() - self.handled;
        !self.is_closing && unhandled < MAX_LINE && self.output.len() < MAX_OUTPUT
    }

    fn next_command(&mut self, node: &dyn NodeInfo) -> Option<S::Op> {
        if let Some(redis) = &mut self.redis {
            self.is_closing |= kvraft_redis::answer_inspector(redis, &mut self.output, node);
            return None;
        }
        while self.is_known
            && self.unanswered.is_none()
            && !self.is_closing
            && self.output.len() < MAX_OUTPUT
        {
            match self.next_line()? {
                Ok(op) => {
                    self.unanswered = Some(if S::is_read(&op) {
                        "error: no majority of the servers answered in time"
                    } else {
                        "error: unknown outcome: no majority of the servers answered in time, and \
                         the request may still take effect"
                    });
                    return Some(op);
                }
                Err(why) => self.answer(&format!("error: {why}")),
            }
        }
        None
    }

    fn finish(&mut self, result: Result<S::Reply, NoAnswer>) -> usize {
        let unanswered = self.unanswered.take().expect("an operation is under way");
        match result {
            Ok(reply) => match survive(|| (self.format)(&reply)) {
                Some(answer) => self.answer(&answer),
                None => self.answer(&format!("error: the request was done, but {PANICKED}")),
            },
            Err(NoAnswer::NoMajority) => self.answer(unanswered),
            Err(NoAnswer::UNDECODABLE) => self.answer(&format!("error: {}", CallError::BadReply)),
            Err(NoAnswer::Forgotten) => {
                self.answer("error: unknown outcome: the servers remember only recent requests");
            }
        }
        1
    }

    fn refuse(&mut self) {
        self.unanswered = None;
        self.answer(
            "error: this server has no data yet, and has done nothing: try again, or another server",
        );
    }

    fn refuse_undecodable(&mut self) {
        self.unanswered = None;
        self.answer(&format!("error: {}", CallError::BadOperation));
    }

    fn tell(&mut self, why: &str) {
        let is_redis = self.redis.is_some();
        self.answer(&if is_redis { format!("-ERR {why}\r") } else { format!("error: {why}") });
    }

    fn output(&mut self) -> &mut Vec<u8> {
        &mut self.output
    }

    fn is_closing(&self) -> bool {
        self.is_closing
    }
}
