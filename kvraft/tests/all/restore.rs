//! A new cluster that begins with a saved state.

use kvraft::rsm::{Once, Outcome, Restore, Service, Sessions};
use labrpc::{Disk, Persister};
use raft::Index;

/// Its state is any bytes, which no operation changes.
#[derive(Clone, Debug, Default)]
struct Blob(Vec<u8>);

impl Service for Blob {
    type Op = ();
    type Reply = ();

    fn apply(&mut self, (): &()) -> Outcome<()> {
        Outcome::Done(())
    }

    fn sessions(&mut self, (): &()) -> Option<&mut Sessions<()>> {
        None
    }

    fn is_read((): &()) -> bool {
        false
    }

    fn save(&self) -> Vec<u8> {
        self.0.clone()
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        self.0 = state.to_vec();
        Ok(())
    }
}

/// The mark of the first piece can also be in the data.
#[test]
fn pieces_can_have_any_content() {
    const MARK: &[u8] = b"\xffpieces\n";
    let data = MARK.repeat(3);
    let whole = Once::new(Blob(data.clone())).first_part();
    let (begin, end) = whole.split_at(whole.len() - data.len());
    let first = [MARK, &(whole.len() as u64).to_le_bytes(), begin].concat();
    let parts = [&first[..], &end[..8], &end[8..10], &end[10..]];

    let mut disk = Disk::default();
    let mut restore = Restore::new(Blob::default());
    for part in parts {
        restore.add(&mut disk, part).unwrap();
    }
    restore.finish(&mut disk, Index::new(1)).unwrap();
    let mut restored = Once::new(Blob::default());
    restored.load_part(&disk.part(1, 0).unwrap(), true).unwrap();
    assert_eq!(restored.service().0, data);

    let mut restore = Restore::new(Blob::default());
    restore.add(&mut disk, parts[0]).unwrap();
    assert!(restore.finish(&mut disk, Index::new(1)).is_err(), "pieces are missing");
}
