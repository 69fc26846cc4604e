//! A `Machine` for `replicated` 0.4.0. It has written `data/machine-0.4.0.tar.xz`.

use replicated::{At, Error, Machine, Replica, RequestId};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::Path;
use std::time::Duration;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Shelf {
    items: BTreeMap<u32, Value>,
    loans: HashMap<u32, Duration>,
    note: Option<Option<String>>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Op {
    Put { number: u32, item: Value },
    Lend(u32, Duration),
}

impl Machine for Shelf {
    type Op = Op;
    type Reply = usize;

    fn apply(&mut self, op: &Op, at: At) -> usize {
        match op {
            Op::Put { number, item } => drop(self.items.insert(*number, item.clone())),
            Op::Lend(number, time) => drop(self.loans.insert(*number, at.now + *time)),
        }
        self.note = Some(None);
        self.items.len()
    }

    fn deadline(&self) -> Option<Duration> {
        self.loans.values().min().copied()
    }

    fn expire(&mut self, at: At) {
        self.loans.retain(|_, until| *until > at.now);
    }
}

fn put(number: u32) -> Op {
    Op::Put { number, item: json!({ "n": number, "parts": [null, -1.5, "é"] }) }
}

fn start(folder: &Path, address: &str) -> Replica<Shelf> {
    let builder = Replica::builder(1, [address]).timeout(Duration::from_secs(60));
    builder.data(folder).start(Shelf::default()).unwrap()
}

/// `root` has the unpacked archive: 501 items, of which the last was put with the id in `id`, and a
/// loan for a million seconds.
pub fn the_folder_and_the_backup_open(root: &Path, address: &str) {
    replicated::restore(root.join("backup"), root.join("restored"), Shelf::default()).unwrap();
    let id: RequestId = fs::read_to_string(root.join("id")).unwrap().parse().unwrap();
    for (folder, repeated) in [("data", Ok(501)), ("restored", Err(Error::Forgotten))] {
        let server = start(&root.join(folder), address);
        let shelf = server.read(Shelf::clone).wait().unwrap();
        assert_eq!((shelf.items.len(), shelf.loans.len(), &shelf.note), (501, 1, &Some(None)));
        assert_eq!(shelf.items[&9], json!({ "n": 9, "parts": [null, -1.5, "é"] }));
        assert_eq!(server.call(put(501)).wait(), Ok(502));
        assert_eq!(server.call_once(id, put(500)).wait(), repeated);
        assert!(server.status().leading_term.is_some());
        server.stop().unwrap();
    }
}

/// Goes on where `the_folder_and_the_backup_open` has ended.
pub fn a_loan_ends_and_a_new_backup_opens(root: &Path, address: &str) {
    let server = start(&root.join("data"), address);
    server.call(Op::Lend(8, Duration::from_millis(50))).wait().unwrap();
    let has_ended = |shelf: &Shelf| (!shelf.loans.contains_key(&8)).then_some(shelf.loans.len());
    assert_eq!(server.wait_until(has_ended).wait(), Ok(1));
    let id = server.request_id().wait().unwrap();
    assert_eq!(server.call_once(id, put(502)).wait(), Ok(503));
    server.stop().unwrap();

    let (backup, restored) = (root.join("new-backup"), root.join("new-restored"));
    replicated::backup_folders(&backup, &[root.join("data")], Shelf::default()).unwrap();
    replicated::restore(&backup, &restored, Shelf::default()).unwrap();
    let server = start(&restored, address);
    assert_eq!(server.read(|shelf| shelf.items.len()).wait(), Ok(503));
    server.stop().unwrap();
}
