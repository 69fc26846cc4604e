//! The log of a simulated disk.

use std::collections::VecDeque;
use std::mem;
use std::ops::Range;

/// The maximum length of a chunk of the log. Only a chunk with a single, longer record can exceed
/// it.
const CHUNK_BYTES: usize = 1 << 20;

/// How many unused chunks a trim frees at most: those of a server's usual log. Each append frees
/// one more. Freeing hundreds at once could take too long for a step.
const FREE_AT_ONCE: usize = 64;

/// The records of a log, one after the other in a few large chunks. So an append rarely allocates
/// memory, a clone doesn't allocate for each record, and no change of a long log moves more than a
/// chunk.
#[derive(Clone)]
pub(crate) struct Records {
    /// The index of the first record. The first chunk may still have earlier ones.
    pub first: u64,
    /// The chunks before `last`.
    full: VecDeque<Chunk>,
    last: Chunk,
    /// The chunks that were trimmed, and aren't freed yet.
    unused: Vec<Chunk>,
}

#[derive(Clone, Default)]
struct Chunk {
    /// The index of its first record.
    first: u64,
    /// The offset of its first byte. Offsets go on from one chunk to the next.
    base: u64,
    /// Where each record is in `bytes`.
    spans: Vec<Range<u32>>,
    bytes: Vec<u8>,
}

impl Chunk {
    #[inline]
    fn end(&self) -> u64 {
        self.first + self.spans.len() as u64
    }

    /// Returns how many of its bytes come before a record.
    fn bytes_before(&self, index: u64) -> usize {
        let span = self.spans.get((index - self.first) as usize);
        span.map_or(self.bytes.len(), |it| it.start as usize)
    }

    fn drop_before(&mut self, index: u64) {
        let bytes = self.bytes_before(index);
        self.bytes.drain(..bytes);
        self.spans.drain(..(index - self.first) as usize);
        for span in &mut self.spans {
            span.start -= bytes as u32;
            span.end -= bytes as u32;
        }
        self.first = index;
        self.base += bytes as u64;
    }
}

impl Records {
    /// Returns an empty log that starts at `first`.
    pub(crate) fn starting_at(first: u64) -> Self {
        let last = Chunk { first, ..Chunk::default() };
        Self { first, full: VecDeque::new(), last, unused: Vec::new() }
    }

    /// Returns the index of the next record.
    #[inline]
    pub(crate) fn end(&self) -> u64 {
        self.last.end()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.first == self.end()
    }

    pub(crate) fn used_bytes(&self) -> usize {
        let front = self.full.front().unwrap_or(&self.last);
        let all = (self.last.base - front.base) as usize + self.last.bytes.len();
        all - front.bytes_before(self.first)
    }

    #[inline]
    pub(crate) fn get(&self, index: u64) -> &[u8] {
        if index < self.first {
            self.missing(index);
        }
        let chunk = if index >= self.last.first { &self.last } else { self.full_chunk(index) };
        let at = usize::try_from(index - chunk.first).unwrap_or(usize::MAX);
        let Some(span) = chunk.spans.get(at) else { self.missing(index) };
        &chunk.bytes[span.start as usize..span.end as usize]
    }

    #[cold]
    fn missing(&self, index: u64) -> ! {
        panic!("record {index} is not in the log {:?}", self.first..self.end())
    }

    #[cold]
    fn full_chunk(&self, index: u64) -> &Chunk {
        &self.full[self.full.partition_point(|chunk| chunk.first <= index) - 1]
    }

    #[inline]
    pub(crate) fn append(&mut self, index: u64, record: &[u8]) {
        let fits = self.last.bytes.len() + record.len() <= CHUNK_BYTES;
        if index != self.end() || !fits || !self.unused.is_empty() {
            self.prepare(index, record.len());
        }
        let start = self.last.bytes.len();
        self.last.spans.push(start as u32..(start + record.len()) as u32);
        self.last.bytes.extend_from_slice(record);
    }

    /// Lets the log end before `index`, in a chunk that has room for a record of this length.
    #[cold]
    fn prepare(&mut self, index: u64, length: usize) {
        assert!(u32::try_from(length).is_ok(), "record {index} is too long: {length} bytes");
        self.unused.pop();
        self.truncate(index);
        if self.is_empty() {
            self.clear(index);
        }
        let end = self.end();
        assert!(index == end, "record {index} would leave a gap: the next is {end}");
        if !self.last.bytes.is_empty() && self.last.bytes.len() + length > CHUNK_BYTES {
            let next = Chunk {
                first: end,
                base: self.last.base + self.last.bytes.len() as u64,
                spans: Vec::new(),
                bytes: Vec::with_capacity(CHUNK_BYTES.max(length)),
            };
            self.full.push_back(mem::replace(&mut self.last, next));
        }
    }

    pub(crate) fn append_all(&mut self, records: &Self) {
        for index in records.first..records.end() {
            self.append(index, records.get(index));
        }
    }

    pub(crate) fn truncate(&mut self, from: u64) {
        let from = from.clamp(self.first, self.end());
        while self.last.first >= from
            && let Some(chunk) = self.full.pop_back()
        {
            self.last = chunk;
        }
        self.last.bytes.truncate(self.last.bytes_before(from));
        self.last.spans.truncate((from - self.last.first) as usize);
    }

    pub(crate) fn trim(&mut self, below: u64) {
        self.first = self.first.max(below);
        if self.first >= self.end() {
            self.clear(self.first);
        }
        while let Some(chunk) = self.full.pop_front_if(|it| it.end() <= self.first) {
            self.unused.push(chunk);
        }
        self.unused.truncate(self.unused.len().saturating_sub(FREE_AT_ONCE));
        // Moves the remaining bytes to the front only if half of the chunk is unused, so that the
        // average cost per record stays constant.
        let front = self.full.front_mut().unwrap_or(&mut self.last);
        if 2 * front.bytes_before(self.first) >= front.bytes.len() {
            front.drop_before(self.first);
        }
    }

    /// Drops all records. The next one has the index `first`.
    fn clear(&mut self, first: u64) {
        if !self.full.is_empty() {
            self.unused.extend(self.full.drain(..));
            self.unused.push(mem::take(&mut self.last));
        }
        self.last.spans.clear();
        self.last.bytes.clear();
        (self.first, self.last.first) = (first, first);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn buffer(records: &Records) -> &Chunk {
        assert!(records.full.is_empty());
        &records.last
    }

    /// Checks that all trims together move no more bytes than they free, and that at most half of
    /// the buffer is unused.
    #[test]
    fn trimming_after_each_append_is_cheap_and_keeps_the_buffer_small() {
        const KEPT: u64 = 32;
        let mut records = Records::starting_at(1);
        let (mut moved, mut freed) = (0, 0);
        for index in 1..=1_000_000_u64 {
            records.append(index, &index.to_le_bytes()[..(index % 9) as usize]);
            let base = buffer(&records).base;
            records.trim(index.saturating_sub(KEPT));
            let chunk = buffer(&records);
            if chunk.base != base {
                moved += chunk.bytes.len() as u64;
                freed += chunk.base - base;
            }
            let (size, used) = (chunk.bytes.len(), records.used_bytes());
            assert!(size <= 2 * used, "{size} bytes for {used}");
        }
        assert!(moved <= freed, "{moved} bytes moved to free {freed}");
        assert_eq!(records.end() - records.first, KEPT + 1);
        assert!(records.last.bytes.capacity() < 2048 && records.last.spans.capacity() <= 128);
    }

    #[test]
    fn trimming_rarely_moves_each_byte_at_most_once() {
        let mut records = Records::starting_at(1);
        let mut moved = 0;
        for index in 1..=100_000_u64 {
            records.append(index, b"8 bytes.");
            if index % 1000 == 0 {
                records.trim(index - 100);
                moved += buffer(&records).bytes.len();
            }
        }
        assert!(moved <= 100 * 101 * 8, "{moved} bytes moved");
        records.truncate(0);
        records.trim(0);
        assert_eq!((buffer(&records).bytes.len(), records.used_bytes()), (0, 0));
    }

    /// Records of up to half a chunk, compared with a list of records.
    #[test]
    fn a_log_in_many_chunks_has_the_same_records() {
        let mut rng = crate::rng::Rng::new(1);
        let (mut records, mut expected) = (Records::starting_at(1), VecDeque::new());
        for step in 0..2_000_u64 {
            let length = [0, 1, CHUNK_BYTES / 2, CHUNK_BYTES / 5][rng.below(4) as usize];
            let record = vec![step as u8; length];
            let back = rng.below(10).saturating_sub(7).min(expected.len() as u64);
            expected.truncate(expected.len() - back as usize);
            records.append(records.end() - back, &record);
            expected.push_back(record);
            if rng.chance(1, 8) {
                let gone = rng.below(expected.len() as u64 + 1);
                records.trim(records.first + gone);
                expected.drain(..gone as usize);
            }
            let first = records.first;
            assert_eq!(records.end() - first, expected.len() as u64);
            assert_eq!(records.used_bytes(), expected.iter().map(Vec::len).sum::<usize>());
            let is_equal = |(index, record): (u64, &Vec<u8>)| records.get(index) == record;
            assert!((first..).zip(&expected).all(is_equal), "step {step}");
            assert!(records.full.len() < 10 + expected.len());
        }
    }
}
