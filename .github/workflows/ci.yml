name: ci
on:
  push:
  pull_request:

jobs:
  everything:
    strategy:
      fail-fast: false
      matrix:
        script: [run, tools]
    runs-on: ubuntu-latest
    # The scripts install Debian's packages as root, and `torture` mounts loop devices.
    container:
      image: rust:1-bookworm
      options: --privileged --init --volume /dev:/dev
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # `.ci/semver` needs the released commit.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update && apt-get install --yes python3-pip python3-venv
      - uses: actions/setup-node@v6
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: rustup component add rustfmt clippy
      - run: bash .ci/${{ matrix.script }}

  tests:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install stable --profile minimal
      - run: cargo test --locked
      # Each seed gives the same run as on Linux.
      - run: cargo test --locked --test tools -- --ignored fingerprints
      - run: cargo run --release --locked
