# Publishes the manual, the playground and the API documentation on GitHub Pages. It runs only when
# it is started by hand: see "Publish the manual" in .ci/RELEASE.md.
name: pages
on:
  workflow_dispatch:

permissions: {}

concurrency:
  group: pages

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install mdBook
        run: micromamba create --yes --prefix "$RUNNER_TEMP/conda" --channel conda-forge mdbook=0.5
      - run: rustup toolchain install stable --profile minimal --no-self-update
      - name: Build the API documentation, and list it in the manual's last section on crates
        run: |
          crates=(replicated lab raft kvraft shardmaster shardkv labgob labrpc harness
            linearizability runtime kvraft-server)
          cargo +stable doc --locked --no-deps --lib "${crates[@]/#/--package=}"
          for crate in "${crates[@]}"; do
            echo "- [$crate](../api/${crate//-/_}/index.html)" >>docs/embed/CRATES.md
          done
      # The playground is a committed file in `docs`, which mdBook copies into the book.
      - name: Build the book
        env:
          # docs/book.py points the links to source files at the published commit.
          SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.sha }}
        run: |
          "$RUNNER_TEMP/conda/bin/mdbook" build docs 2>&1 | tee "$RUNNER_TEMP/book.log"
          # mdBook ends with status 0 even if a page has a broken include or broken HTML.
          if grep -qE '\b(WARN|ERROR)\b' "$RUNNER_TEMP/book.log"; then exit 1; fi
          cmp docs/playground.html target/book/playground.html
          cp -r target/doc target/book/api
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/book

  # Only this job may publish, and it runs no code from the repository.
  deploy:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.publish.outputs.page_url }}
    steps:
      - id: publish
        uses: actions/deploy-pages@v5
