//! Connections on which a server sends another server one command of a user.

use kvraft_host::Sockets;
use labrpc::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the other server may take. It reads nothing in the first second of a script.
const TIMEOUT: Duration = Duration::from_secs(4);

/// How many bytes of the reply are kept.
const MAX_INPUT: usize = 1 << 10;

struct Request {
    id: u64,
    address: String,
    deadline: Instant,
    input: Vec<u8>,
    failure: Option<String>,
}

impl Request {
    /// Returns the reply to the command. `None` while it may come.
    fn result(&self, now: Instant) -> Option<Result<String, String>> {
        let text = String::from_utf8_lossy(&self.input);
        match text.split_once("\r\n") {
            Some((line, _)) => Some(Ok(line.into())),
            None if now >= self.deadline => Some(Err("it doesn't answer".into())),
            None => self.failure.clone().map(Err),
        }
    }
}

#[derive(Default)]
pub(crate) struct UserRequests {
    by_socket: BTreeMap<usize, Request>,
    /// Each result follows the id and the address of its request.
    pub results: Vec<(u64, String, Result<String, String>)>,
}

impl UserRequests {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_socket.is_empty()
    }

    pub(crate) fn add(&mut self, now: Instant, socket: usize, id: u64, address: String) {
        let deadline = now + TIMEOUT;
        let request = Request { id, address, deadline, input: Vec::new(), failure: None };
        self.by_socket.insert(socket, request);
    }

    /// Takes what has arrived at a socket, or why it has ended.
    pub(crate) fn receive(&mut self, socket: usize, bytes: Result<&[u8], String>) {
        let request = self.by_socket.get_mut(&socket).expect("a socket has a link or a request");
        match bytes {
            Ok(bytes) => request.input.extend(bytes.iter().take(MAX_INPUT - request.input.len())),
            Err(why) => request.failure = Some(why),
        }
    }

    /// Ends the requests that have a result.
    pub(crate) fn finish(&mut self, now: Instant, sockets: &mut dyn Sockets) {
        self.by_socket.retain(|socket, request| {
            let Some(result) = request.result(now) else { return true };
            sockets.close(*socket);
            self.results.push((request.id, request.address.clone(), result));
            false
        });
    }

    #[inline]
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.by_socket.values().map(|it| it.deadline).min()
    }
}
