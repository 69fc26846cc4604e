//! Each part of a snapshot is loaded before the log is trimmed.

use kvraft::rsm::{Outcome, Sessions};
use kvraft_engine::{Config, Hosted, Server};
use labrpc::{ManualDriver, NodeId, Process};
use raft::Raft;
use std::cell::RefCell;
use std::rc::Rc;

/// Its bytes are in the second part, and it can't load a zero.
#[derive(Debug, Default)]
struct List {
    bytes: Rc<RefCell<Vec<u8>>>,
    is_shared: bool,
    is_saving: bool,
}

impl Clone for List {
    fn clone(&self) -> Self {
        let bytes =
            if self.is_shared { Rc::clone(&self.bytes) } else { Rc::new(self.save().into()) };
        Self { bytes, ..*self }
    }
}

impl Hosted for List {
    type Op = u8;
    type Reply = ();
    fn apply(&mut self, byte: &u8) -> Outcome<()> {
        self.bytes.borrow_mut().push(*byte);
        Outcome::Done(())
    }
    fn sessions(&mut self, _: &u8) -> Option<&mut Sessions<()>> {
        None
    }
    fn is_read(_: &u8) -> bool {
        false
    }
    fn save(&self) -> Vec<u8> {
        self.bytes.borrow().clone()
    }
    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        self.bytes.replace(state.into());
        if state.contains(&0) { Err(labgob::Error::TooLong) } else { Ok(()) }
    }
    fn first_part(&mut self) -> Vec<u8> {
        self.is_saving = true;
        Vec::new()
    }
    fn next_part(&mut self, _: usize) -> Option<Vec<u8>> {
        std::mem::take(&mut self.is_saving).then(|| self.save())
    }
    fn load_part(&mut self, part: &[u8], _: bool) -> Result<(), labgob::Error> {
        self.load(part)
    }
}

#[test]
fn a_trial_sees_all_parts_and_spares_the_state() {
    for (byte, is_shared, is_saved) in [(1, false, true), (0, false, false), (1, true, true)] {
        let (me, list) = (NodeId::new(0), List { is_shared, ..List::default() });
        let mut driver = ManualDriver::new(me);
        let config = Config { part_bytes: Some(100), max_raft_state: Some(1), ..Config::default() };
        let mut server = Server::<_, Raft>::boot(&mut driver.cx(), &[me], list, config);
        for op in [None, Some(byte)] {
            op.map(|op| server.propose_internal(&mut driver.cx(), op).unwrap());
            while let Some(at) = server.next_wakeup() {
                driver.now = at;
                server.on_wakeup(&mut driver.cx());
            }
        }
        assert_eq!(server.service().save(), [byte]);
        assert_eq!(server.saved_state().is_some_and(|it| it.1 == server.applied()), is_saved);
        assert_eq!(server.snapshot_error().is_none(), is_saved);
    }
}
