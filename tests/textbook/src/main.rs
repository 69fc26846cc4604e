//! The program `lab` for the solutions in `raft`, `kvraft`, `shardmaster` and `shardkv`.

use harness::kv_cluster::KvImpl;
use harness::raft_cluster::RaftImpl;
use std::env;
use std::process::ExitCode;

fn main() -> ExitCode {
    let raft = RaftImpl::with_debug_text::<textbook::Raft>();
    let catalogue = scenarios::internal::textbook(raft, KvImpl::of::<textbook::Lab>());
    lab::main(&catalogue.with_program(command()))
}

/// Returns the command that starts this program again, without a build in another profile.
fn command() -> &'static str {
    let program = env::current_exe().unwrap_or_default();
    match program.parent() {
        Some(folder) if folder.ends_with("suites") => "cargo run --profile suites -p textbook --",
        Some(folder) if folder.ends_with("release") => "cargo run --release -p textbook --",
        _ => "cargo run -p textbook --",
    }
}
