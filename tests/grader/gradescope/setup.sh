#!/usr/bin/env bash
# Gradescope runs this once, with a network. It compiles the grader, and the code that all
# submissions share.
set -euo pipefail
apt-get install -y curl build-essential
# The grader reads Cargo's target folder, whose layout can change with a version.
curl -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain 1.100
export CARGO_HOME=${CARGO_HOME:-$HOME/.cargo}
export PATH="$CARGO_HOME/bin:$PATH"
cd "${AUTOGRADER:-/autograder}/source/labs"
RUSTC=$(rustc --print sysroot)/bin/rustc
export RUSTC CARGO_TARGET_DIR=$PWD/target
cargo fetch --locked
cargo build --release --locked -p grader

# With another compiler or other folders, each submission would compile the shared code again.
declare -p CARGO_HOME CARGO_TARGET_DIR RUSTC > target/environment
bash ../run_autograder --setup
