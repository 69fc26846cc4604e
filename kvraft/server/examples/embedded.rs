//! Runs three servers of a replicated service in one program, and calls the service from there.
//!
//! ```console
//! $ cargo run -p kvraft-server --example embedded
//! ticket 1
//! ticket 2, without server 1
//! ticket 3, with server 1 again
//! ```

use kvraft::rsm::{Outcome, Service, Sessions};
use kvraft_server::{Running, serve::Serve};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::path::Path;

/// Hands out numbers, each once.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tickets {
    next: u64,
    sessions: Sessions<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Op {
    Take,
    Look,
}

impl Service for Tickets {
    type Op = Op;
    type Reply = u64;

    fn apply(&mut self, op: &Op) -> Outcome<u64> {
        self.next += u64::from(matches!(op, Op::Take));
        Outcome::Done(self.next)
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<u64>> {
        Some(&mut self.sessions)
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Op::Look)
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        labgob::decode(state).map(|loaded| *self = loaded)
    }
}

/// Starts three servers with their data in `folder`, and stops one of them for a while.
pub(crate) fn run(folder: &Path, first_port: u16) -> Result<(), Box<dyn Error>> {
    let peers = [0, 1, 2].map(|number| format!("127.0.0.1:{}", first_port + number));
    let peers = peers.each_ref().map(String::as_str);
    let start = |number: usize| {
        let data = folder.join(number.to_string());
        Running::start(&Serve::new(number, &peers, data), Tickets::default())
    };
    let [first, second, third] = [start(1)?, start(2)?, start(3)?];
    println!("ticket {}", first.call(Op::Take)?);

    first.stop()?;
    println!("ticket {}, without server 1", second.call(Op::Take)?);

    let first = start(1)?;
    println!("ticket {}, with server 1 again", third.call(Op::Take)?);
    assert_eq!(first.call(Op::Look)?, third.call(Op::Look)?);
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    run(Path::new("tickets"), 7001)
}
