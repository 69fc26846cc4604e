//! The program `kvraft`: a replicated key/value store that speaks the Redis protocol.

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    kvraft_server::cli::main()
}
