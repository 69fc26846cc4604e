//! Runs the solutions of labs 2 to 4 with the tools that a student's solution gets. The library has
//! the solution of lab 3, which is in `kvraft/src`.
//!
//! ```text
//! cargo run --profile suites -p textbook          parts 2A to 4B and their extra parts
//! cargo test -p textbook                          parts 3A, 3B and 3X
//! cargo run -p textbook -- fuzz kv --for 60s      random workloads and faults
//! cargo run -p textbook --example cluster         three real servers of lab 3, for redis-cli
//! ```

/// The Raft that the servers use.
pub type Raft = lab::raft::Raft;

/// The solution of lab 3.
pub type Lab = lab::kvraft::server::Server<Raft>;
