//! The program `lab` for the solutions in `raft`, `kvraft`, `shardmaster` and `shardkv`.

use harness::kv_cluster::KvImpl;
use harness::raft_cluster::RaftImpl;
use std::process::ExitCode;

fn main() -> ExitCode {
    let raft = RaftImpl::with_debug_text::<textbook::Raft>();
    let catalogue = scenarios::internal::textbook(raft, KvImpl::of::<textbook::Lab>());
    lab::main(&catalogue.with_program("cargo run -p textbook --"))
}
