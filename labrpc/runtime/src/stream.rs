//! A non-blocking connection with a buffer for output, encrypted or not.

use crate::lookup::OTHER_MACHINE;
use crate::tls::{Connection, check_server, explain};
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::mem;
#[cfg(unix)]
use std::time::Duration;

/// Whether new input is reported after a read that has emptied the socket, as epoll and kqueue do.
/// Elsewhere, above all on Windows, mio reports nothing until a read has returned `WouldBlock`.
/// With the setting in the last line, it does the same on Linux, for tests.
#[allow(unexpected_cfgs, reason = "the setting belongs to mio")]
const REPORTS_AFTER_SHORT_READ: bool = cfg!(all(
    any(
        target_os = "linux",
        target_os = "android",
        target_vendor = "apple",
        target_os = "freebsd",
        target_os = "netbsd",
        target_os = "openbsd",
        target_os = "dragonfly"
    ),
    not(mio_unsupported_force_poll_poll)
));

/// How much memory an idle connection keeps for output, in bytes. Short output is collected in
/// pieces of at most this size.
const KEPT: usize = 64 << 10;

/// The longest output that [`Stream::queue_from`] copies.
const MAX_COPIED: usize = 1 << 20;

/// How many bytes [`Stream::look_ahead`] shows.
const MAX_AHEAD: usize = 4096;

/// The first byte of a TLS connection. No command of a Redis client begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

/// Why a connection fails until one side gets other certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMismatch {
    /// The other side is on another machine, and this side has no certificates.
    NeedsCertificates,
    /// The other side doesn't use TLS.
    NoTls,
    /// This side doesn't know the authority that has signed the other side's certificate.
    UnknownAuthority,
}

impl TlsMismatch {
    /// Returns the mismatch for which [`Links::read`](crate::Links::read) has ended a link. That
    /// function reports a text, which is the mismatch's own, however it is worded.
    pub fn of_link(why: &str) -> Option<Self> {
        let all = [Self::NeedsCertificates, Self::NoTls, Self::UnknownAuthority];
        all.into_iter().find(|it| it.text() == why)
    }

    /// Explains the mismatch to the people who run the servers.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::NeedsCertificates => OTHER_MACHINE,
            Self::NoTls => "the other side doesn't use TLS: all servers need certificates, or none",
            Self::UnknownAuthority => {
                "the certificate is signed by another authority: the servers of a cluster need \
                 certificates that were made together, or an authority.crt with all their \
                 authorities, and each group needs the authorities of all groups in its \
                 authority.crt"
            }
        }
    }
}

/// A connection that never blocks. Output that the socket doesn't take yet is kept.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Stream {
    socket: TcpStream,
    /// The state of the encryption, if there is one. It holds up to 16 KiB of input and 64 KiB of
    /// output.
    tls: Option<Box<Connection>>,
    /// Whether the first byte still has to show if the other side uses `tls`.
    pub is_tls_optional: bool,
    output: Queue,
    /// What [`look_ahead`](Self::look_ahead) has taken from the socket.
    ahead: Option<io::Result<Vec<u8>>>,
    /// Whether a read may return something. The operating system reports only changes. With TLS,
    /// this stays true until both the socket and `tls` are empty.
    pub readable: bool,
    /// Whether the socket may take something.
    pub writable: bool,
    /// Whether the other side has closed its direction. What it sent before can still be read.
    half_closed: bool,
}

impl Stream {
    pub(crate) fn new(socket: TcpStream, tls: Option<Connection>) -> Self {
        Self {
            socket,
            tls: tls.map(Box::new),
            is_tls_optional: false,
            output: Queue::default(),
            ahead: None,
            readable: false,
            writable: false,
            half_closed: false,
        }
    }

    /// Creates a connection whose events the system reports with `token`.
    pub(crate) fn register(
        mut socket: TcpStream,
        tls: Option<Connection>,
        registry: &Registry,
        token: Token,
    ) -> io::Result<Self> {
        registry.register(&mut socket, token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Self::new(socket, tls))
    }

    pub(crate) fn socket(&mut self) -> &mut TcpStream {
        &mut self.socket
    }

    /// Notes what the operating system has reported.
    pub(crate) fn on_event(&mut self, event: &mio::event::Event) {
        self.readable |= event.is_readable() || event.is_read_closed() || event.is_error();
        self.writable |= event.is_writable() || event.is_error();
        self.half_closed |= event.is_read_closed() || event.is_error();
    }

    /// Asks the system whether input waits in the socket.
    #[cold]
    pub(crate) fn has_bytes(&self) -> bool {
        self.socket.peek(&mut [0]).is_ok_and(|length| length > 0)
    }

    pub(crate) fn is_handshaking(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.is_handshaking())
    }

    /// Goes on with opening the connection. Returns whether it is open: the other side has answered
    /// and, with TLS, has shown the right certificate.
    pub(crate) fn connect(&mut self) -> io::Result<bool> {
        if let Some(error) = self.socket.take_error()? {
            return Err(error);
        }
        if self.socket.peer_addr().is_err() {
            return Ok(false);
        }
        // While nothing listens on a port of this machine, the system may choose the same port for
        // this side, and connect the socket to itself. The server for that port couldn't start
        // then.
        #[cfg(unix)]
        if self.socket.local_addr()? == self.socket.peer_addr()? {
            // Otherwise the port stays in use for a minute.
            rustix::net::sockopt::set_socket_linger(&self.socket, Some(Duration::ZERO))?;
            return Err(rustix::io::Errno::CONNREFUSED.into());
        }
        self.flush()?;
        while self.is_handshaking() {
            if !self.decrypt()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Checks that the other side is a server. Without TLS, nothing can be checked.
    pub(crate) fn check_server(&self) -> Result<(), String> {
        self.tls.as_deref().map_or(Ok(()), check_server)
    }

    /// Returns the start of the input, if any has arrived, without waiting for an event. The next
    /// read returns what the caller leaves of it, and only then that the connection has ended.
    pub(crate) fn look_ahead(&mut self) -> Option<&mut Vec<u8>> {
        let ahead = self.ahead.take().unwrap_or(Ok(Vec::new())).and_then(|mut input| {
            let mut buffer = [0; MAX_AHEAD];
            self.readable = true;
            while input.len() < MAX_AHEAD {
                match self.read(&mut buffer[..MAX_AHEAD - input.len()]) {
                    Ok(Some(length @ 1..)) => input.extend_from_slice(&buffer[..length]),
                    Err(error) if input.is_empty() => return Err(error),
                    _ => break,
                }
            }
            Ok(input)
        });
        self.readable = true;
        self.ahead.insert(ahead).as_mut().ok().filter(|input| !input.is_empty())
    }

    #[cold]
    fn read_ahead(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let mut input = self.ahead.take().transpose()?.unwrap_or_default();
        if input.is_empty() {
            return self.read(buffer);
        }
        let length = input.as_slice().read(buffer)?;
        self.ahead = Some(Ok(input.split_off(length)));
        Ok(Some(length))
    }

    /// Reads what has arrived. Returns `None` if nothing has, and 0 at the end of the input.
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        if self.ahead.is_some() {
            return self.read_ahead(buffer);
        }
        while self.readable {
            if self.is_tls_optional {
                self.detect_tls()?;
                continue;
            }
            let source: &mut dyn Read = match &mut self.tls {
                Some(tls) => &mut tls.reader(),
                None => &mut self.socket,
            };
            match source.read(buffer) {
                Ok(length) => {
                    // A short read has emptied the socket. The end of the input is not reported
                    // again.
                    self.readable = self.tls.is_some()
                        || !REPORTS_AFTER_SHORT_READ
                        || length == buffer.len()
                        || (self.half_closed && length > 0);
                    return Ok(Some(length));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    if self.tls.is_none() || !self.decrypt()? {
                        self.readable = false;
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Looks at the first byte, if it has arrived, and drops `tls` unless that begins a handshake.
    fn detect_tls(&mut self) -> io::Result<()> {
        let mut first = [0];
        match self.socket.peek(&mut first) {
            Ok(_) => {
                self.is_tls_optional = false;
                if first != [TLS_HANDSHAKE] {
                    self.tls = None;
                }
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.readable = false,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Passes bytes from the socket to TLS, and sends what TLS answers to them. Returns whether
    /// there may be more. Call this only when TLS has no input left, because its buffer is small.
    fn decrypt(&mut self) -> io::Result<bool> {
        let Some(tls) = &mut self.tls else { return Ok(false) };
        if !self.readable {
            return Ok(false);
        }
        match tls.read_tls(&mut self.socket) {
            Ok(0) if tls.is_handshaking() => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.readable = false;
                return Ok(false);
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        let result = tls.process_new_packets();
        let result =
            result.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, explain(&error)));
        // After an error, this tells the other side what is wrong.
        let flushed = self.flush_some(0);
        result?;
        // Otherwise there may be input from before the connection broke. The next write fails too.
        if self.is_handshaking() {
            flushed?;
        }
        Ok(true)
    }

    /// Adds bytes to the output. [`flush`](Stream::flush) sends them.
    pub(crate) fn queue(&mut self, bytes: &[u8]) {
        self.output.add(bytes);
    }

    /// Does what [`queue`](Stream::queue) does, but takes the buffer of long output.
    pub(crate) fn queue_from(&mut self, bytes: &mut Vec<u8>) {
        if bytes.len() > MAX_COPIED {
            self.output.add_piece(mem::take(bytes));
        } else {
            self.output.add(bytes);
        }
    }

    /// Returns the buffer, so that output can be written in place. All earlier output must be
    /// [flushed](Stream::is_flushed).
    pub(crate) fn output(&mut self) -> &mut Vec<u8> {
        &mut self.output.first
    }

    /// Drops the output after a write has failed. The input that has arrived can still be read.
    pub(crate) fn on_broken(&mut self) {
        self.output = Queue::default();
        self.readable = true;
        self.half_closed = true;
    }

    /// Returns the number of bytes that wait in the output.
    pub(crate) fn unsent(&self) -> usize {
        self.output.len()
    }

    /// Returns whether the socket has taken all output.
    pub(crate) fn is_flushed(&self) -> bool {
        self.unsent() == 0 && !self.tls.as_ref().is_some_and(|tls| tls.wants_write())
    }

    /// Sends as much of the output as the socket takes.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.flush_some(usize::MAX).map(|_| ())
    }

    /// Sends as much of the output as the socket takes, but not more than `limit` bytes. Returns
    /// whether it has stopped at the limit.
    pub(crate) fn flush_some(&mut self, mut limit: usize) -> io::Result<bool> {
        loop {
            let rest = self.output.next(limit);
            let result = match &mut self.tls {
                Some(tls) => {
                    // TLS takes only what fits into its buffer. During the handshake, TLS keeps
                    // these bytes, so there may be nothing to write.
                    let taken = tls.writer().write(rest)?;
                    limit -= taken;
                    self.output.remove(taken);
                    if !self.writable || !tls.wants_write() {
                        break;
                    }
                    tls.write_tls(&mut self.socket)
                }
                None if !self.writable || rest.is_empty() => break,
                None => self.socket.write(rest).inspect(|&taken| {
                    limit -= taken;
                    self.output.remove(taken);
                }),
            };
            match result {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.writable = false,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(limit == 0 && self.unsent() > 0)
    }
}

impl Drop for Stream {
    /// Ends the TLS session, so that the other side knows that nothing is missing.
    fn drop(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
            // If this fails, the other side notices that the end is missing.
            let _ = tls.write_tls(&mut self.socket);
        }
    }
}

/// Bytes that wait for the socket. They are in several pieces, so that nothing moves when some of
/// them are sent, and each piece is freed at once.
#[derive(Default)]
struct Queue {
    /// The piece that is sent now. It is empty only if there are no others.
    first: Vec<u8>,
    /// How many bytes of `first` are sent.
    sent: usize,
    later: VecDeque<Vec<u8>>,
    /// The size of `later`.
    later_bytes: usize,
}

impl Queue {
    fn len(&self) -> usize {
        self.first.len() - self.sent + self.later_bytes
    }

    fn add(&mut self, bytes: &[u8]) {
        let has_room = |piece: &Vec<u8>| piece.is_empty() || piece.len() + bytes.len() <= KEPT;
        if self.later.is_empty() && has_room(&self.first) {
            return self.first.extend_from_slice(bytes);
        }
        self.later_bytes += bytes.len();
        match self.later.back_mut().filter(|last| has_room(last)) {
            Some(last) => last.extend_from_slice(bytes),
            None => self.later.push_back(bytes.to_vec()),
        }
    }

    fn add_piece(&mut self, piece: Vec<u8>) {
        if self.first.is_empty() {
            self.first = piece;
        } else {
            self.later_bytes += piece.len();
            self.later.push_back(piece);
        }
    }

    /// Returns the next bytes, at most `limit`.
    fn next(&self, limit: usize) -> &[u8] {
        let rest = &self.first[self.sent..];
        &rest[..rest.len().min(limit)]
    }

    /// Removes bytes that [`next`](Self::next) has returned.
    fn remove(&mut self, count: usize) {
        self.sent += count;
        if self.sent < self.first.len() {
            return;
        }
        self.sent = 0;
        if let Some(next) = self.later.pop_front() {
            self.later_bytes -= next.len();
            self.first = next;
        } else {
            self.later = VecDeque::new();
            self.first.clear();
            self.first.shrink_to(KEPT);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{KEPT, Queue, TlsMismatch};

    #[test]
    fn an_address_of_another_machine_is_a_mismatch() {
        let error = crate::lookup::reachable(vec![([192, 0, 2, 1], 1).into()], false).unwrap_err();
        assert_eq!(TlsMismatch::of_link(&error.to_string()), Some(TlsMismatch::NeedsCertificates));
    }

    #[test]
    fn a_queue_keeps_the_order_and_frees_its_memory() {
        let (mut queue, mut added, mut removed) = (Queue::default(), Vec::new(), Vec::new());
        let mut remove = |queue: &mut Queue, limit| {
            let next = queue.next(limit);
            removed.extend_from_slice(next);
            queue.remove(next.len());
        };
        for (number, length) in
            [1, KEPT, 7, 3 * KEPT, KEPT - 7, 8, 0, 5].repeat(10).iter().enumerate()
        {
            let bytes = vec![number as u8; *length];
            added.extend_from_slice(&bytes);
            queue.add(&bytes);
            remove(&mut queue, length / 2);
        }
        while queue.len() > 0 {
            remove(&mut queue, KEPT);
        }
        assert!(removed == added);
        assert!(queue.first.capacity() <= KEPT && queue.later.capacity() == 0);
    }
}
