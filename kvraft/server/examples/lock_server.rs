//! Serves a lock from three real processes. `kvraft/examples/lock.rs` explains it, and tests it in the simulator.
//!
//! ```console
//! $ cargo build -p kvraft-server --example lock_server
//! $ for id in 1 2 3; do
//! >     target/debug/examples/lock_server --id $id --data lock-$id \
//! >         --peers 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003 &
//! > done
//! $ nc 127.0.0.1 7001
//! acquire 7
//! client 7 token 1
//! release 1
//! client 7 token 1
//! ```

use clap::Parser;
use kvraft::rsm::{ClusterClock, Outcome, Service, Sessions, Stamp};
use kvraft_server::serve::{Serve, run_service};
use kvraft_server::{TextProtocol, with_config_file};
use std::time::Duration;

/// How long a lease lasts, in cluster time.
const LEASE: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Lock {
    clock: ClusterClock,
    expires: Duration,
    lease: Lease,
    sessions: Sessions<Lease>,
}

/// The present or latest lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Lease {
    pub(crate) client: u64,
    pub(crate) token: u64,
}

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) enum Op {
    /// Gets the lock if it is free, or renews the client's lease.
    Acquire { client: u64, at: Stamp },
    /// Ends the lease with this token.
    Release { token: u64 },
}

impl Service for Lock {
    type Op = Op;
    type Reply = Lease;

    fn apply(&mut self, op: &Op) -> Outcome<Lease> {
        match *op {
            Op::Acquire { client, at } => {
                let now = self.clock.advance(at);
                if now >= self.expires {
                    self.lease = Lease { client, token: self.lease.token + 1 };
                }
                if self.lease.client == client {
                    self.expires = now + LEASE;
                }
            }
            Op::Release { token } if token == self.lease.token => self.expires = Duration::ZERO,
            Op::Release { .. } => {}
        }
        Outcome::Done(self.lease) // not `Refused`: "another client has the lock" is a final answer
    }

    fn stamp(op: &mut Op, stamp: Stamp) {
        if let Op::Acquire { at, .. } = op {
            *at = stamp;
        }
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<Lease>> {
        Some(&mut self.sessions) // a request that arrives twice is done once
    }

    fn is_read(_: &Op) -> bool {
        false
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        labgob::decode(state).map(|loaded| *self = loaded)
    }
}

/// Turns a line from a client into an operation.
fn parse(line: &str) -> Result<Op, String> {
    let number = |text: &str| text.parse().map_err(|_| format!("'{text}' is not a number"));
    match line.split_once(' ') {
        Some(("acquire", client)) => {
            Ok(Op::Acquire { client: number(client)?, at: Stamp::default() })
        }
        Some(("release", token)) => Ok(Op::Release { token: number(token)? }),
        _ => Err("expected 'acquire CLIENT' or 'release TOKEN'".into()),
    }
}

/// Returns the line that answers an operation.
fn format(lease: &Lease) -> String {
    format!("client {} token {}", lease.client, lease.token)
}

/// Runs one server.
pub(crate) fn serve(arguments: &Serve) -> Result<(), String> {
    run_service(arguments, Lock::default(), || TextProtocol::new(parse, format))
}

fn main() -> Result<(), String> {
    serve(&Serve::parse_from(with_config_file(std::env::args_os())?))
}
