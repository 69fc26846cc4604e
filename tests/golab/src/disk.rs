//! Saves a state and a snapshot in one atomic step, as the course's `Persister` does.
//!
//! The simulator can crash a node between two writes. So both first go into one record of the log,
//! which a Go solution has no other use for.

use labgob::Bytes;
use labrpc::Persister;

/// Saves the state, and the snapshot if there is a new one.
pub(crate) fn save(disk: &mut dyn Persister, state: &[u8], snapshot: Option<&[u8]>) {
    let Some(snapshot) = snapshot.filter(|it| *it != disk.snapshot()) else {
        return disk.save_state(state);
    };
    disk.append(disk.log().start, &labgob::encode(&(Bytes::from(state), Bytes::from(snapshot))));
    recover(disk);
}

/// Completes a save that has begun.
pub(crate) fn recover(disk: &mut dyn Persister) {
    let log = disk.log();
    if log.is_empty() {
        return;
    }
    let (state, snapshot): (Bytes, Bytes) =
        labgob::decode(disk.record(log.start)).expect("`save` has written the record");
    disk.save_snapshot(&snapshot);
    disk.save_state(&state);
    disk.truncate(log.start);
}
