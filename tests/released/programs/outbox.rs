//! A `Machine` whose feeds have skipped rows, for `replicated` 0.9.0. `write` has made
//! `data/feeds-0.9.0.tar.xz`.

use replicated::{At, Error, Machine, Replica, RequestId, ServerErrorKind, Table};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;
use std::time::Duration;

#[derive(Default, Serialize, Deserialize)]
struct Outbox {
    rows: Table<u64, ()>,
    calls: u64,
}

impl Machine for Outbox {
    /// The rows that replace all others.
    type Op = Vec<u64>;
    type Reply = u64;

    fn apply(&mut self, keys: &Vec<u64>, _: At) -> u64 {
        self.rows.clear();
        self.rows.extend(keys.iter().map(|key| (*key, ())));
        self.calls += 1;
        self.calls
    }
}

/// Each feed, with the rows that were written after its only batch.
const FEEDS: [(&str, [u64; 2]); 2] = [("saved", [10, 30]), ("logged", [5, 40])];

fn start(folder: &Path, address: &str) -> Result<Replica<Outbox>, replicated::ServerError> {
    let builder = Replica::builder(1, [address]).timeout(Duration::from_secs(60));
    builder.log_limit(65_536).data(folder).start(Outbox::default())
}

pub fn write(root: &Path, address: &str) {
    let server = start(&root.join("data"), address).unwrap();
    server.call(vec![20]).wait().unwrap();
    for (name, rows) in FEEDS {
        server.feed(name, |it| &it.rows).next().wait().unwrap().done().wait().unwrap();
        let id = server.request_id().wait().unwrap();
        server.call_once(id, rows.into()).wait().unwrap();
        fs::write(root.join(name), id.to_string()).unwrap();
        // An idle server saves a snapshot.
        if name == "saved" {
            std::thread::sleep(Duration::from_secs(5));
        }
    }
    server.backup(&root.join("backup")).wait().unwrap();
    server.stop().unwrap();
}

/// `root` has the unpacked archive.
pub fn the_folder_and_the_backup_open(root: &Path, address: &str) {
    replicated::restore(root.join("backup"), root.join("restored"), Outbox::default()).unwrap();
    for folder in ["data", "restored"] {
        let server = start(&root.join(folder), address).unwrap();
        for ((name, [low, high]), (reply, skipped)) in FEEDS.into_iter().zip([(2, 3), (3, 1)]) {
            let feed = server.feed(name, |it| &it.rows);
            assert_eq!(feed.next().wait().err(), Some(Error::SkippedRows(skipped)), "{name}");
            let batch = feed.next_despite_skips().wait().unwrap();
            assert!(batch.iter().map(|(key, _)| *key).eq([40]));
            if folder == "data" {
                let id: RequestId = fs::read_to_string(root.join(name)).unwrap().parse().unwrap();
                assert_eq!(server.call_once(id, vec![high, low]).wait(), Err(Error::ReusedId));
                assert_eq!(server.call_once(id, vec![low, high]).wait(), Ok(reply));
            }
        }
        let view = server.view().wait().unwrap();
        assert!(view.rows.keys().eq(&[5, 40]) && view.calls == 3);
        server.stop().unwrap();
    }
    // Version 0.9.0 leaves this file in the directory of a server that has been in the minority.
    fs::write(root.join("data/differs"), "this server differs from servers 2 and 3\n").unwrap();
    let error = start(&root.join("data"), address).err().unwrap();
    assert_eq!(error.kind(), ServerErrorKind::Differs);
}
