name: ci
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  workflow_call: # from release.yml
  # Only for the job `advisories`, whose result can change without a commit.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  everything:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        script: [run, tools]
    runs-on: ubuntu-latest
    # The scripts install Debian's packages as root, and `torture` mounts loop devices.
    container:
      # Each Rust has new lints.
      image: rust:1.100-bookworm
      options: --privileged --init --volume /dev:/dev
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          # The rolling upgrade starts with the last release.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update && apt-get install --yes python3-pip python3-venv
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: rustup component add rustfmt clippy
      # Only the downloads. The many builds would crowd out the other caches.
      - uses: actions/cache@v5
        with:
          path: |
            /usr/local/cargo/registry/cache
            /usr/local/cargo/registry/index
          key: ${{ matrix.script }}-${{ hashFiles('Cargo.lock') }}
      # Some checks run cargo offline.
      - run: cargo fetch --locked
      - run: bash .ci/${{ matrix.script }}

  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: bash .ci/tools advisories

  # A user's build: the newest stable Rust, whose warnings don't fail the job.
  tests:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install stable --profile minimal --no-self-update
      - run: rustup default stable
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --locked
      - run: cargo test --locked --test slow
      # Each seed gives the same run as on Linux.
      - run: cargo test --locked --test tools -- --ignored fingerprints
      - run: cargo run --profile suites --locked -p textbook
      - run: cargo run --release --locked
