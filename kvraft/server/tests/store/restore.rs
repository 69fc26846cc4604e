//! A new cluster that begins with a saved state.

use crate::blob::Blob;
use kvraft_engine::{Hosted, Once, Restore};
use labrpc::{Disk, Persister};
use raft::Index;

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
