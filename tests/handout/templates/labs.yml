name: labs
on: [push]

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        lab: [@LABS@]
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install stable --profile minimal
      - run: cargo test
        working-directory: docs/labs/${{ matrix.lab }}
