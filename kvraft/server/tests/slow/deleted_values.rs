//! What docs/operate/BACKUPS.md says about erasing deleted values from the disks.

use crate::machine::{KillOnDrop, Machine, start, succeeds};
use replicated::{At, Replica};
use serde::{Deserialize, Serialize};
use std::fs;
use support::deadline;

const DELETED: &str = "deleted-secret";
const RETURNED: &str = "returned-secret";
const KEPT: &str = "kept-value";

/// Returns which of the three texts are in the files of a data directory.
fn found_in(folder: &str) -> Vec<&'static str> {
    // A running server may delete a file meanwhile.
    let read = |entry: std::io::Result<fs::DirEntry>| fs::read(entry.unwrap().path()).ok();
    let bytes = fs::read_dir(folder).unwrap().filter_map(read).collect::<Vec<_>>().concat();
    let text = String::from_utf8_lossy(&bytes);
    [DELETED, RETURNED, KEPT].into_iter().filter(|it| text.contains(it)).collect()
}

/// Writes the three texts, and deletes two of them. One comes back in a reply.
fn write_and_delete(machine: &Machine) {
    deadline::until(|| machine.client(1).ask(&format!("SET {{a}}kept {KEPT}")) == "OK");
    machine.client(1).expect(&[
        (&format!("SET {{a}}{DELETED} {DELETED}"), "OK"),
        (&format!("SET {{a}}returned {RETURNED}"), "OK"),
        (&format!("DEL {{a}}{DELETED}"), "1"),
        ("GETDEL {a}returned", RETURNED),
    ]);
}

#[test]
fn a_store_and_its_restored_copy_lack_deleted_values() {
    let (old, new) = (Machine::new(), Machine::new());
    let _servers = old.start_three(&[]);
    write_and_delete(&old);
    succeeds(&format!("backup {} {}", old.path("backup"), old.peers()), "");
    for number in 1..=3 {
        deadline::until(|| found_in(&old.path(number)) == [KEPT]);
    }

    succeeds(&format!("restore {} {}", old.path("backup"), new.path(1)), "");
    let _server = KillOnDrop(new.start_alone(1, &[]));
    deadline::until(|| new.client(1).ask("GET {a}kept") == KEPT);
    assert_eq!(found_in(&new.path(1)), [KEPT]);
}

#[test]
fn neither_a_move_nor_a_restore_of_all_groups_leaves_values_behind() {
    let (old, new) = (Machine::new(), Machine::new());
    let _servers = [1, 2].map(|number| KillOnDrop(old.start_alone(number, &[])));
    write_and_delete(&old);
    deadline::until(|| old.client(2).ask("DEL nothing") == "0");
    let store = format!("--wait --store {}", old.address(1));
    succeeds(&format!("join {} --split {store}", old.address(2)), "");
    succeeds(&format!("move 0-16383 --to 2 {store}"), "");
    succeeds(&format!("backup {} {}", old.path("backup"), old.address(1)), "");
    deadline::until(|| found_in(&old.path(1)).is_empty());
    deadline::until(|| found_in(&old.path(2)) == [KEPT]);

    for (group, expected) in [(1, vec![]), (2, vec![KEPT])] {
        let folder = new.path(group);
        succeeds(&format!("restore {} {folder} --group {group}", old.path("backup")), "");
        let _server = KillOnDrop(start(folder.as_ref(), ":", 1, &new.address(group), &[]));
        deadline::until(|| new.log(group).contains("server 1 leads"));
        assert_eq!(found_in(&folder), expected);
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Stack(Vec<String>);

impl replicated::Machine for Stack {
    /// A text to push, or else whether a pop returns its text.
    type Op = Result<String, bool>;
    type Reply = Option<String>;

    fn apply(&mut self, op: &Self::Op, _: At) -> Option<String> {
        match op {
            Ok(text) => self.0.push(text.clone()),
            Err(false) => _ = self.0.pop(),
            Err(true) => return self.0.pop(),
        }
        None
    }
}

#[test]
fn a_restored_machine_lacks_deleted_values() {
    let host = Machine::new();
    let start = |number| {
        let builder = Replica::builder(1, [host.address(number)]).log_limit(1 << 20);
        builder.data(host.path(number)).start(Stack::default()).unwrap()
    };
    let old = start(1);
    for text in [KEPT, RETURNED, DELETED] {
        old.call(Ok(text.into())).wait().unwrap();
    }
    old.call(Err(false)).wait().unwrap();
    let id = old.request_id().wait().unwrap();
    assert_eq!(old.call_once(id, Err(true)).wait(), Ok(Some(RETURNED.into())));
    old.backup(host.path("backup")).wait().unwrap();
    old.stop().unwrap();

    replicated::restore(host.path("backup"), host.path(2), Stack::default()).unwrap();
    assert_eq!(start(2).read(|it| it.0.clone()).wait().unwrap(), [KEPT]);
    assert_eq!(found_in(&host.path(2)), [KEPT]);
}
