//! The log of a simulated disk.

use std::collections::VecDeque;

/// The maximum length of a chunk of the log. Only a chunk with a single, longer record can exceed
/// it.
const CHUNK_BYTES: usize = 1 << 20;

/// How many unused chunks a trim frees at most: those of a server's usual log. Each append frees one more.
const FREE_AT_ONCE: usize = 64;

/// A trim leaves room for the offsets of this many records, or of a log that is this many times longer.
const KEPT_OFFSETS: usize = 1 << 16;
const KEPT_GROWTH: usize = 32;

/// The records of a log, one after the other in a few large chunks. So an append rarely allocates
/// memory, a clone doesn't allocate for each record, and no change of a long log moves more than a
/// chunk.
#[derive(Clone)]
pub(crate) struct Records {
    pub first: u64,
    /// The offset at which each record starts. Offsets go on from one chunk to the next.
    starts: VecDeque<u64>,
    /// The chunks before `last`. The first few may be unused: see [`Records::free_chunks`].
    full: VecDeque<Chunk>,
    last: Chunk,
}

#[derive(Clone, Default)]
struct Chunk {
    /// The offset of the first byte. It grows when bytes are removed from the front.
    base: u64,
    bytes: Vec<u8>,
}

impl Chunk {
    fn end(&self) -> u64 {
        self.base + self.bytes.len() as u64
    }
}

impl Records {
    /// Returns an empty log that starts at `first`.
    pub(crate) fn starting_at(first: u64) -> Self {
        Self { first, starts: VecDeque::new(), full: VecDeque::new(), last: Chunk::default() }
    }

    /// Returns the index of the next record.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.starts.len() as u64
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.starts.is_empty()
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.starts.front().map_or(0, |&start| (self.last.end() - start) as usize)
    }

    #[inline]
    pub(crate) fn get(&self, index: u64) -> &[u8] {
        let at = usize::try_from(index.wrapping_sub(self.first)).unwrap_or(usize::MAX);
        let Some(&start) = self.starts.get(at) else { self.missing(index) };
        let end = self.starts.get(at + 1).copied().unwrap_or_else(|| self.last.end());
        // An empty record can lie between two chunks. Then either chunk will do.
        let chunk = if start >= self.last.base { &self.last } else { self.full_chunk(start) };
        &chunk.bytes[(start - chunk.base) as usize..(end - chunk.base) as usize]
    }

    #[cold]
    fn missing(&self, index: u64) -> ! {
        panic!("record {index} is not in the log {:?}", self.first..self.end())
    }

    #[cold]
    fn full_chunk(&self, offset: u64) -> &Chunk {
        &self.full[self.full.partition_point(|chunk| chunk.base <= offset) - 1]
    }

    #[inline]
    pub(crate) fn append(&mut self, index: u64, record: &[u8]) {
        if index != self.end() {
            self.move_end(index);
        }
        if !self.full.is_empty() {
            self.free_chunks(1);
        }
        self.starts.push_back(self.last.end());
        let length = self.last.bytes.len();
        if length + record.len() > CHUNK_BYTES && length > 0 {
            self.begin_chunk(CHUNK_BYTES.max(record.len()));
        }
        self.last.bytes.extend_from_slice(record);
    }

    #[cold]
    fn move_end(&mut self, index: u64) {
        self.truncate(index);
        if self.starts.is_empty() {
            self.first = index;
        }
        let end = self.end();
        assert!(index == end, "record {index} would leave a gap: the next is {end}");
    }

    #[cold]
    fn begin_chunk(&mut self, capacity: usize) {
        let next = Chunk { base: self.last.end(), bytes: Vec::with_capacity(capacity) };
        self.full.push_back(std::mem::replace(&mut self.last, next));
    }

    /// Frees up to `most` chunks that have no records any more. Freeing hundreds of them at once
    /// could take too long for a step.
    fn free_chunks(&mut self, most: usize) {
        for _ in 0..most.min(self.full.len()) {
            if self.starts.front().is_some_and(|start| self.full[0].end() > *start) {
                return;
            }
            self.full.pop_front();
        }
    }

    pub(crate) fn append_all(&mut self, records: &Self) {
        for index in records.first..records.end() {
            self.append(index, records.get(index));
        }
    }

    pub(crate) fn truncate(&mut self, from: u64) {
        let keep = from.saturating_sub(self.first) as usize;
        if let Some(&start) = self.starts.get(keep) {
            self.starts.truncate(keep);
            while self.last.base >= start
                && let Some(chunk) = self.full.pop_back()
            {
                self.last = chunk;
            }
            self.last.bytes.truncate((start - self.last.base) as usize);
        }
    }

    pub(crate) fn trim(&mut self, below: u64) {
        if below >= self.end() || self.starts.is_empty() {
            self.first = below.max(self.first);
            self.starts.clear();
            self.starts.shrink_to(KEPT_OFFSETS);
            if self.full.is_empty() {
                self.last.bytes.clear();
            } else {
                self.begin_chunk(0);
                self.free_chunks(FREE_AT_ONCE);
            }
            return;
        }
        let gone = below.saturating_sub(self.first);
        self.starts.drain(..gone as usize);
        self.starts.shrink_to(KEPT_OFFSETS.max(KEPT_GROWTH * self.starts.len()));
        self.first += gone;
        let start = self.starts[0];
        self.free_chunks(FREE_AT_ONCE);
        // Moves the remaining bytes to the front only if more than half of the chunk is unused, so that
        // the average cost per record stays constant.
        let chunk = self.full.front_mut().unwrap_or(&mut self.last);
        let unused = (start - chunk.base) as usize;
        if chunk.end() > start && unused > chunk.bytes.len() - unused {
            chunk.bytes.drain(..unused);
            chunk.base = start;
        }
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
        assert_eq!(records.starts.len() as u64, KEPT + 1);
        assert!(buffer(&records).bytes.capacity() < 2048 && records.starts.capacity() < 128);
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
