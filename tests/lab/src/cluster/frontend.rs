//! Passes the commands of Redis clients to clerks, and their results back.

use super::calls::{Call, Pool};
use super::clerk_ids::ClerkIds;
use super::host::{Cx, Host};
use super::resp::{self, MAX_REQUEST_BYTES, ParseError, Request};
use super::say;
use labrpc::{Instant, NodeId, Wire};
use runtime::{Frontend, Output, Status};
use std::collections::BTreeMap;

/// The clients of one server.
pub(crate) struct Redis {
    connections: BTreeMap<usize, Connection>,
    pool: Pool,
    /// The unfinished commands of connections that have ended.
    abandoned: Vec<Call>,
    was_leader: bool,
}

#[derive(Default)]
struct Connection {
    input: Vec<u8>,
    output: Vec<u8>,
    /// The command in progress. Later requests wait in `input`, so replies keep their order.
    call: Option<Call>,
    is_closing: bool,
}

impl Redis {
    pub(crate) fn new(ids: ClerkIds) -> Self {
        Self {
            connections: BTreeMap::new(),
            pool: Pool::new(ids),
            abandoned: Vec::new(),
            was_leader: false,
        }
    }

    fn announce_leader<M: Wire>(&mut self, host: &Host<M>, me: NodeId) {
        let is_leader = host.server.is_leader();
        if is_leader && !self.was_leader {
            let me = host.layout().name(me);
            match host.server.replica() {
                Some(raft) => say(&format!("{me} leads in term {}", raft.status().term.get())),
                None => say(&format!("{me} leads")),
            }
        }
        self.was_leader = is_leader;
    }
}

impl Connection {
    /// Answers requests until one must wait for its clerk, or the input is used up.
    fn serve<M: Wire>(&mut self, pool: &mut Pool, host: &mut Host<M>, cx: &mut Cx<'_, M>) {
        let mut parsed = 0;
        while !self.is_closing {
            if let Some(mut call) = self.call.take() {
                let Some(reply) = call.poll(pool, host, cx) else {
                    self.call = Some(call);
                    break;
                };
                self.output.extend(reply);
                call.end(pool, host);
            }
            let (request, length) = match resp::parse(host.layout(), &self.input[parsed..]) {
                Ok(found) => found,
                Err(ParseError::Incomplete) => break,
                Err(ParseError::Invalid(why)) => {
                    self.refuse(&format!("ERR Protocol error: {why}. This port is for redis-cli"));
                    break;
                }
                Err(ParseError::TooLong(length)) => {
                    self.refuse(&format!(
                        "ERR a word of {length} bytes makes the command longer than \
                         {MAX_REQUEST_BYTES} bytes: use shorter keys and values"
                    ));
                    break;
                }
            };
            parsed += length;
            match request {
                Request::Answered(reply) => self.output.extend(reply),
                Request::Survey => self.call = Some(Call::survey(host, cx)),
                Request::Op(op) => match Call::operation(pool, host, cx, op) {
                    Ok(call) => self.call = Some(call),
                    Err(why) => self.output.extend(resp::error(&format!("ERR {why}"))),
                },
            }
        }
        self.input.drain(..parsed);
    }

    /// Sends an error, and then closes the connection.
    fn refuse(&mut self, line: &str) {
        self.output.extend(resp::error(line));
        self.is_closing = true;
    }
}

impl<M: Wire> Frontend<Host<M>> for Redis {
    fn open(&mut self, client: usize) {
        self.connections.insert(client, Connection::default());
    }

    fn receive(&mut self, client: usize, bytes: &[u8]) {
        if let Some(connection) = self.connections.get_mut(&client) {
            connection.input.extend(bytes);
        }
    }

    fn wants_input(&self, client: usize) -> bool {
        // This much input contains a request or an error, so a reply will restart the reading.
        self.connections.get(&client).is_some_and(|it| it.input.len() < 2 * MAX_REQUEST_BYTES)
    }

    fn is_stranger(&self, _client: usize) -> bool {
        false
    }

    fn is_answered(&self, client: usize) -> bool {
        self.connections.get(&client).is_none_or(|it| it.call.is_none())
    }

    fn close(&mut self, client: usize) {
        if let Some(connection) = self.connections.remove(&client)
            && let Some(call) = connection.call
        {
            self.abandoned.push(call);
        }
    }

    fn advance(&mut self, host: &mut Host<M>, cx: &mut Cx<'_, M>, _status: &Status) {
        for call in self.abandoned.drain(..) {
            call.end(&mut self.pool, host);
        }
        for connection in self.connections.values_mut() {
            connection.serve(&mut self.pool, host, cx);
        }
        self.announce_leader(host, cx.me);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.connections.values().filter_map(|it| it.call.as_ref()).map(Call::next_wakeup).min()
    }

    fn next_output(&mut self) -> Option<Output<'_>> {
        let (client, connection) =
            self.connections.iter_mut().find(|it| !it.1.output.is_empty())?;
        Some(Output {
            client: *client,
            bytes: &mut connection.output,
            close: connection.is_closing,
            has_more: false,
        })
    }

    fn too_many_clients(&self) -> &'static [u8] {
        b"-ERR this server has too many clients: close some connections\r\n"
    }

    fn is_idle(&self) -> bool {
        self.connections.values().all(|it| it.call.is_none())
    }
}
