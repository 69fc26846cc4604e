#!/usr/bin/env bash
# Gradescope runs this once, with a network. It compiles the grader, and the code that all submissions share.
set -euo pipefail
apt-get install -y curl build-essential
curl -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal
export PATH="$HOME/.cargo/bin:$PATH"
cd /autograder/source/labs
cargo fetch --locked
cargo build --release --locked -p grader
target/release/grader docs/labs/lab2 --out /tmp/grades
