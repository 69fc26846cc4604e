//! What servers send each other: a length, a kind, and the encoded content.

use labrpc::Instant;
use std::collections::VecDeque;
use std::mem;
use std::ops::Range;
use std::time::Duration;

/// Marks the start of a connection between servers, and the version of everything that follows. A
/// server refuses a connection of another version.
pub(crate) const PREAMBLE: &[u8; 8] = b"labrpc\x00\x04";

/// The largest message that is accepted, in bytes: the largest request or reply of the store, and
/// some room.
const MESSAGE_LIMIT: usize = if cfg!(test) { 65 << 20 } else { (1 << 30) + (64 << 20) };

/// A longer message keeps those behind it waiting for so long that their senders should know.
const HUGE: usize = 4 << 20;

/// The largest content of a frame, in bytes. A longer message is sent in parts.
const FRAME_LIMIT: usize = 64 << 10;

/// While this many bytes of short messages wait for a server, further ones are dropped. The same
/// amount of long messages can wait for any time.
const QUEUE_LIMIT: usize = 16 << 20;

/// How many bytes of long messages can wait in all, and for how long. Many clients may read a long
/// value at the same time. If their answers were dropped, each would be made several times.
const BURST_LIMIT: usize = 256 << 20;
const BURST_TIME: Duration = Duration::from_secs(10);

/// The buffer of a long message is used for the next one if it isn't larger than this. A new buffer
/// is copied whenever it grows.
const REUSED: usize = 4 << 20;

const HEADER: usize = 5;

/// The kind of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// An introduction: the first frame of a connection, and again when something in it changes.
    Hello = 0,
    /// A message of the process.
    Message = 1,
    /// The reason why a connection is refused, as text.
    Refusal = 2,
    /// A part of a long message, but not the last one.
    Part = 3,
    /// The last part of a long message.
    LastPart = 4,
    /// Random bytes, for which the caller must give a proof. Only a caller with keys gets them.
    Challenge = 5,
    /// The proof of a password. It follows a challenge.
    Proof = 6,
}

/// Appends a frame whose content `write` appends.
pub(crate) fn write_frame(kind: Kind, output: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = output.len();
    output.extend_from_slice(&[0; HEADER]);
    write(output);
    let length = u32::try_from(output.len() - start - HEADER).expect("a frame has less than 4 GiB");
    output[start..start + 4].copy_from_slice(&length.to_le_bytes());
    output[start + 4] = kind as u8;
}

/// Messages on their way to another server. Between two parts of a long one, all short ones are
/// sent. Otherwise no heartbeat would arrive while a slow link carries a large value, and the
/// leader would be deposed.
#[derive(Debug, Default)]
pub(crate) struct Messages {
    /// The frames of short messages.
    short: Vec<u8>,
    /// Long messages, each behind a header that isn't sent, and with the time since which it waits.
    long: VecDeque<(Vec<u8>, Option<Instant>)>,
    /// How many bytes of the first long message have been sent.
    sent: usize,
}

/// The messages that wait until writes are durable.
#[derive(Debug, Default)]
pub(crate) struct Held {
    /// These wait for the writes that are being synced.
    pub running: Messages,
    /// These wait for later writes too.
    pub open: Messages,
}

impl Messages {
    /// Adds a message that `write` encodes. Drops it if too many bytes of such messages wait here
    /// and in `others`, or if it is long and waits already.
    pub(crate) fn add(&mut self, others: &[&Self], write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.short.len();
        write_frame(Kind::Message, &mut self.short, write);
        if self.short.len() - start <= HEADER + FRAME_LIMIT {
            if start + others.iter().map(|it| it.short.len()).sum::<usize>() > QUEUE_LIMIT {
                self.short.truncate(start);
            }
            return;
        }
        let message =
            if start == 0 { mem::take(&mut self.short) } else { self.short.split_off(start) };
        self.short.shrink_to(FRAME_LIMIT);
        let all = || others.iter().copied().chain([&*self]);
        let is_copy = all().flat_map(|it| &it.long).any(|(it, _)| *it == message);
        if !is_copy && all().map(Self::long_bytes).sum::<usize>() <= BURST_LIMIT {
            self.long.push_back((message, None));
        }
    }

    /// Drops the rest of a burst that a slow link hasn't carried in time. Call this after messages
    /// were added.
    pub(crate) fn expire(&mut self, now: Instant) {
        let mut ahead = 0;
        self.long.retain_mut(|(message, since)| {
            let stays = now < *since.get_or_insert(now) + BURST_TIME || ahead <= QUEUE_LIMIT;
            ahead += message.len();
            stays
        });
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.short.is_empty() && self.long.is_empty()
    }

    #[inline]
    pub(crate) fn is_sending_huge(&self) -> bool {
        self.long.front().is_some_and(|(message, _)| message.len() > HUGE)
    }

    fn long_bytes(&self) -> usize {
        self.long.iter().map(|(message, _)| message.len() - HEADER).sum::<usize>() - self.sent
    }

    /// Moves all messages to the end of `to`. None of them may have been sent in part.
    pub(crate) fn move_to(&mut self, to: &mut Self) {
        if !self.is_empty() {
            to.short.append(&mut self.short);
            to.long.append(&mut self.long);
        }
    }

    /// Moves to `output` what to send next: all short messages, and one part of a long one. Returns
    /// whether there was anything.
    pub(crate) fn take(&mut self, output: &mut Vec<u8>) -> bool {
        let before = output.len();
        output.append(&mut self.short);
        if let Some((message, _)) = self.long.front() {
            let rest = &message[HEADER + self.sent..];
            let part = &rest[..rest.len().min(FRAME_LIMIT)];
            let kind = if part.len() < rest.len() { Kind::Part } else { Kind::LastPart };
            write_frame(kind, output, |bytes| bytes.extend_from_slice(part));
            self.sent += part.len();
            if kind == Kind::LastPart {
                if let Some((mut buffer, _)) =
                    self.long.pop_front().filter(|it| it.0.capacity() <= REUSED)
                {
                    buffer.clear();
                    self.short = buffer;
                }
                self.sent = 0;
            }
        }
        output.len() > before
    }
}

/// Splits what one server sends into frames.
#[derive(Debug, Default)]
pub(crate) struct FrameReader {
    input: Vec<u8>,
    used: usize,
    /// Whether the [`PREAMBLE`] has arrived.
    has_begun: bool,
    /// Whether the other side has introduced itself, so that long messages are accepted.
    pub is_trusted: bool,
    /// The parts of a long message that have arrived.
    long: Vec<u8>,
    /// Whether `long` is complete, and was returned.
    is_long_read: bool,
}

impl FrameReader {
    /// Adds bytes that have arrived.
    pub(crate) fn receive(&mut self, bytes: &[u8]) {
        if self.used > 0 {
            self.input.drain(..self.used);
            self.used = 0;
        }
        self.input.extend_from_slice(bytes);
    }

    /// Returns the next frame, or `None` if it hasn't arrived completely. Returns a long message as
    /// if it had come in one frame.
    ///
    /// # Errors
    /// If the other side doesn't speak this protocol in this version.
    pub(crate) fn next_frame(&mut self) -> Result<Option<(Kind, &[u8])>, String> {
        if self.is_long_read {
            self.is_long_read = false;
            self.long.clear();
            self.long.shrink_to(REUSED);
        }
        while let Some((kind, content)) = self.next_range()? {
            if !self.is_trusted || !matches!(kind, Kind::Part | Kind::LastPart) {
                return Ok(Some((kind, &self.input[content])));
            }
            if self.long.len() + content.len() > MESSAGE_LIMIT {
                return Err(format!("a message has more than {MESSAGE_LIMIT} bytes"));
            }
            self.long.extend_from_slice(&self.input[content]);
            if kind == Kind::LastPart {
                self.is_long_read = true;
                return Ok(Some((Kind::Message, &self.long)));
            }
        }
        Ok(None)
    }

    /// Returns the kind of the next frame, and where its content is in the input.
    fn next_range(&mut self) -> Result<Option<(Kind, Range<usize>)>, String> {
        if !self.has_begun {
            let Some(preamble) = self.input.first_chunk::<8>() else { return Ok(None) };
            if preamble[..6] != PREAMBLE[..6] {
                return Err("the other side is not a server of this kind, or only one side has certificates".into());
            }
            if preamble != PREAMBLE {
                let version = |preamble: &[u8; 8]| u16::from_be_bytes([preamble[6], preamble[7]]);
                return Err(format!(
                    "the other side speaks version {} of the protocol between servers, and this \
                     server version {}: run the same program on all servers",
                    version(preamble),
                    version(PREAMBLE)
                ));
            }
            (self.has_begun, self.used) = (true, PREAMBLE.len());
        }
        let rest = &self.input[self.used..];
        let Some((header, rest)) = rest.split_first_chunk::<HEADER>() else { return Ok(None) };
        let length = u32::from_le_bytes([header[0], header[1], header[2], header[3]]) as usize;
        if length > FRAME_LIMIT {
            return Err(format!("a frame has {length} bytes, and {FRAME_LIMIT} are allowed"));
        }
        let kind = match header[4] {
            0 => Kind::Hello,
            1 => Kind::Message,
            2 => Kind::Refusal,
            3 => Kind::Part,
            4 => Kind::LastPart,
            5 => Kind::Challenge,
            6 => Kind::Proof,
            kind => return Err(format!("a frame has the unknown kind {kind}")),
        };
        if rest.len() < length {
            return Ok(None);
        }
        self.used += HEADER + length;
        Ok(Some((kind, self.used - length..self.used)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames(bytes: &[u8], piece: usize) -> Result<Vec<(Kind, Vec<u8>)>, String> {
        let (mut reader, mut found) = (FrameReader::default(), Vec::new());
        for piece in bytes.chunks(piece) {
            reader.receive(piece);
            while let Some((kind, content)) = reader.next_frame()? {
                found.push((kind, content.to_vec()));
            }
        }
        Ok(found)
    }

    #[test]
    fn frames_arrive_in_pieces_of_any_size() {
        let mut bytes = PREAMBLE.to_vec();
        write_frame(Kind::Hello, &mut bytes, |bytes| bytes.extend_from_slice(b"it's me"));
        write_frame(Kind::Message, &mut bytes, |_| {});
        let expected = vec![(Kind::Hello, b"it's me".to_vec()), (Kind::Message, Vec::new())];
        for piece in 1..=bytes.len() {
            assert_eq!(frames(&bytes, piece).as_ref(), Ok(&expected));
        }
    }

    #[test]
    fn short_messages_overtake_long_ones() {
        let (mut messages, mut bytes) = (Messages::default(), PREAMBLE.to_vec());
        let long = [vec![7; 2 * FRAME_LIMIT], vec![8; FRAME_LIMIT + 1]];
        for long in &long {
            messages.add(&[], |bytes| bytes.extend_from_slice(long));
        }
        assert!(messages.take(&mut bytes));
        messages.add(&[], |bytes| bytes.push(9));
        while messages.take(&mut bytes) {}
        let mut reader = FrameReader { is_trusted: true, ..FrameReader::default() };
        reader.receive(&bytes);
        for expected in [[9].as_slice(), &long[0], &long[1]] {
            assert_eq!(reader.next_frame(), Ok(Some((Kind::Message, expected))));
        }
        assert_eq!(reader.next_frame(), Ok(None));
    }

    fn long(byte: u8) -> impl FnOnce(&mut Vec<u8>) {
        move |bytes| bytes.extend_from_slice(&vec![byte; QUEUE_LIMIT])
    }

    #[test]
    fn a_burst_has_no_copies_and_waits_only_for_a_while() {
        let mut ready = Messages::default();
        for byte in [1, 2, 1, 3, 2] {
            ready.add(&[], long(byte));
        }
        for (seconds, expected) in [(5, 3), (14, 3), (15, 1)] {
            ready.expire(Instant::ZERO + Duration::from_secs(seconds));
            assert_eq!(ready.long.len(), expected, "after {seconds} s");
        }
    }

    /// Heartbeats must reach a server while a snapshot for it waits.
    #[test]
    fn a_queue_full_of_long_messages_takes_short_ones() {
        let (mut ready, mut held) = (Messages::default(), Messages::default());
        for number in 0..10 {
            ready.add(&[&held], long(2 * number));
            held.add(&[&ready], long(2 * number + 1));
        }
        assert_eq!((ready.long.len(), held.long.len()), (9, 8));
        held.add(&[&ready], |bytes| bytes.push(9));
        assert_eq!(held.short.len(), HEADER + 1);
    }

    #[test]
    fn refuses_endless_messages() {
        let mut reader = FrameReader { is_trusted: true, ..FrameReader::default() };
        reader.receive(PREAMBLE);
        let mut part = Vec::new();
        write_frame(Kind::Part, &mut part, |bytes| bytes.resize(HEADER + FRAME_LIMIT, 0));
        for _ in 0..MESSAGE_LIMIT / FRAME_LIMIT {
            reader.receive(&part);
            assert_eq!(reader.next_frame(), Ok(None));
        }
        reader.receive(&part);
        assert!(reader.next_frame().unwrap_err().contains("a message has more than"));
    }

    #[test]
    fn refuses_strangers_other_versions_and_large_frames() {
        assert!(frames(b"GET / HTTP/1.1\r\n", 4).unwrap_err().contains("not a server"));
        assert!(frames(b"labrpc\x00\x09", 4).unwrap_err().contains("version 9"));
        let mut bytes = PREAMBLE.to_vec();
        bytes.extend_from_slice(&[0xff, 0xff, 0xff, 0x7f, 1]);
        assert!(frames(&bytes, 4).unwrap_err().contains("2147483647 bytes"));
    }
}
