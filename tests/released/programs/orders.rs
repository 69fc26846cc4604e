//! A `Machine` with a table and a feed, for `replicated` 0.5.0. `write` has made
//! `data/tables-0.5.0.tar.xz`.

use replicated::{At, Machine, Replica, Table};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

const ROWS: u64 = 1_500;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Shop {
    orders: Table<u64, String>,
    last: u64,
}

impl Machine for Shop {
    /// How many orders to add.
    type Op = u64;
    type Reply = u64;

    fn apply(&mut self, count: &u64, _: At) -> u64 {
        for _ in 0..*count {
            self.last += 1;
            self.orders.insert(self.last, format!("order {}", self.last));
        }
        self.last
    }
}

fn start(folder: &Path, address: &str) -> Replica<Shop> {
    let builder = Replica::builder(1, [address]).timeout(Duration::from_secs(60));
    builder.data(folder).start(Shop::default()).unwrap()
}

/// Stores the orders, delivers the first 1,000, and makes a backup.
pub fn write(root: &Path, address: &str) {
    let server = start(&root.join("data"), address);
    server.call(ROWS).wait().unwrap();
    let batch = server.feed("warehouse", |shop| &shop.orders).next().wait().unwrap();
    std::fs::write(root.join("token"), batch.fencing_token().to_string()).unwrap();
    batch.done().wait().unwrap();
    server.backup(&root.join("backup")).wait().unwrap();
    server.stop().unwrap();
}

/// `root` has the unpacked archive.
pub fn the_folder_and_the_backup_open(root: &Path, address: &str) {
    replicated::restore(root.join("backup"), root.join("restored"), Shop::default()).unwrap();
    let token: u128 = std::fs::read_to_string(root.join("token")).unwrap().parse().unwrap();
    for folder in ["data", "restored"] {
        let server = start(&root.join(folder), address);
        let view = server.view().wait().unwrap();
        assert!(view.orders.values().cloned().eq((1..=ROWS).map(|it| format!("order {it}"))));
        let batch = server.feed("warehouse", |shop| &shop.orders).next().wait().unwrap();
        assert!(batch.iter().map(|(number, _)| *number).eq(1_001..=ROWS));
        assert!(batch.fencing_token().to_string().parse::<u128>().unwrap() > token);
        assert_eq!(server.call(1).wait(), Ok(ROWS + 1));
        server.stop().unwrap();
    }
}
