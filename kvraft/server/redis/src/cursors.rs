//! The cursors of SCAN.

use kvraft_store::OVERHEAD;
use labgob::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// The maximum total size of the keys, with [`OVERHEAD`] bytes more for each. Only clients that
/// have stopped in the middle of a scan fill it.
const MAX_SIZE: usize = 64 << 20;

/// The same for cursors whose clients have gone further. A client that has lost an answer repeats
/// its call, and this is enough for the calls of some seconds.
const MAX_PASSED: usize = 16 << 20;

/// How many first cursors are given again.
const MAX_FIRST: usize = 16;

/// The cursors of SCAN that this server has given to clients.
///
/// For clients, a cursor is a number, but the store needs the key after which it continues. So this
/// table maps numbers to keys. All connections share it, because a client may continue a scan on
/// another connection. A cursor works only in its own database: in another one, it would skip keys,
/// and show a user where the key of another user stands among its own.
///
/// The table is bounded, but a scan that goes on never loses its place because of other scans. If a
/// client continues with a cursor, it doesn't need the one before, so a scan takes two entries,
/// however long it is. Abandoned scans remain, until there are hundreds of thousands. Then the
/// oldest are forgotten.
#[derive(Debug)]
pub struct Cursors {
    /// The number of the next cursor.
    next: u64,
    known: BTreeMap<u64, Cursor>,
    size: usize,
    /// The size of all cursors that were ever added.
    added: usize,
    /// The latest cursors from [`add`](Self::add), each with the value of `added` at that time.
    first: VecDeque<(u64, usize)>,
    /// The cursors whose clients have gone further, with their sizes. The oldest come first.
    passed: VecDeque<(u64, usize)>,
    passed_size: usize,
}

#[derive(Debug)]
struct Cursor {
    database: u8,
    key: Bytes,
    /// The cursor with which the client got this one.
    before: Option<u64>,
    /// Whether several clients may have this cursor.
    is_shared: bool,
}

fn size_of(key: &Bytes) -> usize {
    key.len() + OVERHEAD
}

impl Cursors {
    /// Creates a table whose first number is random. Otherwise, a cursor from another server, or
    /// from before a restart, could also be valid here but stand for another key. The client would
    /// then miss keys without noticing.
    pub fn new(random: u64) -> Self {
        Self {
            // JavaScript clients can't represent numbers above 2^53. The number 0 is taken: it
            // means the start and the end of a scan.
            next: 1 + (random >> 12),
            known: BTreeMap::new(),
            size: 0,
            added: 0,
            first: VecDeque::new(),
            passed: VecDeque::new(),
            passed_size: 0,
        }
    }

    /// Returns a cursor that stands for the keys after this one. Calls with the same key usually
    /// return the same cursor, so tools that only ever read the first page need no space.
    pub fn add(&mut self, database: u8, key: &Bytes) -> u64 {
        // After half of `MAX_SIZE`, a new cursor is better, because the oldest are forgotten first.
        let is_new = |added| self.added - added < MAX_SIZE / 2;
        let is_same = |number| self.get(database, number) == Some(key);
        let known = self.first.iter().find(|&&(number, added)| is_new(added) && is_same(number));
        if let Some(&(number, _)) = known {
            return number;
        }
        let number =
            self.insert(Cursor { database, key: key.clone(), before: None, is_shared: true });
        self.first.push_back((number, self.added));
        if self.first.len() > MAX_FIRST {
            self.first.pop_front();
        }
        number
    }

    /// Returns the next cursor of a client that has continued with the cursor `from`. `last` is the
    /// last key of its page, or `None` if no keys follow: then the next cursor is 0, the end of the
    /// scan.
    pub fn advance(&mut self, database: u8, from: u64, last: Option<&Bytes>) -> u64 {
        // The client has `from`, so it doesn't need the cursor before. It needs `from` again if it
        // loses this answer.
        let before = self.known.get_mut(&from).and_then(|cursor| cursor.before.take());
        self.pass(before);
        match last {
            Some(key) if from == 0 => self.add(database, key),
            Some(key) => self.insert(Cursor {
                database,
                key: key.clone(),
                before: Some(from),
                is_shared: false,
            }),
            None => {
                self.pass(Some(from));
                0
            }
        }
    }

    /// Returns the key of a cursor, or `None` if the database has no such cursor.
    pub fn get(&self, database: u8, cursor: u64) -> Option<&Bytes> {
        self.known.get(&cursor).filter(|it| it.database == database).map(|it| &it.key)
    }

    fn insert(&mut self, cursor: Cursor) -> u64 {
        let (number, size) = (self.next, size_of(&cursor.key));
        self.next += 1;
        self.size += size;
        self.added += size;
        self.known.insert(number, cursor);
        while self.size > MAX_SIZE
            && let Some((&oldest, _)) = self.known.first_key_value()
        {
            self.remove(oldest);
        }
        number
    }

    /// Notes that the client of a cursor has gone further.
    fn pass(&mut self, number: Option<u64>) {
        let cursor = number.and_then(|number| Some((number, self.known.get(&number)?)));
        let Some((number, cursor)) = cursor.filter(|(_, cursor)| !cursor.is_shared) else { return };
        let size = size_of(&cursor.key);
        self.passed.push_back((number, size));
        self.passed_size += size;
        while self.passed_size > MAX_PASSED
            && let Some((oldest, size)) = self.passed.pop_front()
        {
            self.passed_size -= size;
            self.remove(oldest);
        }
    }

    fn remove(&mut self, number: u64) {
        self.size -= self.known.remove(&number).map_or(0, |cursor| size_of(&cursor.key));
    }
}

#[cfg(test)]
mod tests {
    use super::{Cursors, MAX_PASSED, MAX_SIZE};
    use labgob::Bytes;

    /// Returns one of many keys of about 500 bytes.
    fn key(number: usize) -> Bytes {
        [&number.to_be_bytes()[..], &[b'x'; 500]].concat().into()
    }

    /// Does a scan of many pages, and returns its last cursor.
    fn scan(cursors: &mut Cursors, pages: usize) -> u64 {
        let last = (0..pages).fold(0, |cursor, page| cursors.advance(0, cursor, Some(&key(page))));
        assert_eq!(cursors.advance(0, last, None), 0);
        last
    }

    #[test]
    #[ignore = "long"]
    fn a_scan_goes_on_whatever_others_do() {
        let mut cursors = Cursors::new(u64::MAX);
        let first = cursors.advance(0, 0, Some(&key(0)));
        let second = cursors.advance(0, first, Some(&key(1)));
        let third = cursors.advance(0, second, Some(&key(2)));
        for _ in 0..3 {
            assert!(scan(&mut cursors, 100_000) < 1 << 53);
        }
        for page in 0..200_000 {
            cursors.advance(0, 0, Some(&key(page % 10))); // tools that read only the first page
        }
        assert_eq!(cursors.get(0, third), Some(&key(2)));
        assert_eq!(cursors.get(0, second), Some(&key(1)), "the client may repeat its call");
        assert!(cursors.size < 2 * MAX_PASSED, "{}", cursors.size);
    }

    #[test]
    fn a_lost_answer_can_be_repeated() {
        let mut cursors = Cursors::new(0);
        let last = scan(&mut cursors, 10);
        for _ in 0..20 {
            scan(&mut cursors, 1_000);
        }
        assert_eq!(cursors.get(0, last), Some(&key(9)));
        let repeated = cursors.advance(0, last, Some(&key(10)));
        assert_eq!(cursors.get(0, repeated), Some(&key(10)));
    }

    #[test]
    #[ignore = "long"]
    fn the_oldest_abandoned_scans_are_forgotten() {
        let mut cursors = Cursors::new(0);
        let numbers: Vec<u64> = (0..200_000).map(|number| cursors.add(0, &key(number))).collect();
        assert!(cursors.size <= MAX_SIZE);
        assert_eq!(cursors.get(0, numbers[0]), None);
        assert_eq!(cursors.get(0, numbers[100_000]), Some(&key(100_000)));
        assert_eq!(cursors.get(0, numbers[199_999] + 1), None);
        for number in 0..200_000 {
            let first = cursors.add(0, &key(0));
            cursors.advance(0, first, Some(&key(number)));
            assert!(cursors.get(0, first).is_some(), "a cursor that is given again is still known");
        }
    }
}
