# Publishes a release for a tag of the form vX.Y.Z. .ci/RELEASE.md names its settings.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  checks:
    uses: ./.github/workflows/ci.yml

  build:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v5
      - name: Check that the tag is the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" kvraft/server/Cargo.toml
      # Programs that are built on Debian 12 run on all later systems.
      - name: Build the programs and the Debian package
        run: |
          docker run --rm --volume "$PWD:/source" --workdir /source rust:1-bookworm bash -ec '
            git config --global --add safe.directory /source
            cargo build --profile dist --locked --package kvraft-server --package lab --package golab
            target/dist/lab run 2a
            target/dist/golab --version
            kvraft/server/deploy/notices golab >target/dist/NOTICES
            kvraft/server/debian/build target/dist
            kvraft/server/deploy/image/pack target/dist/kvraft program'
      - name: Build the image
        run: |
          docker build --file kvraft/server/deploy/image/Dockerfile --build-context program=program \
            --tag "kvraft:${GITHUB_REF_NAME#v}" .
          docker run --rm "kvraft:${GITHUB_REF_NAME#v}" --version
      - name: Collect the files
        run: |
          version=${GITHUB_REF_NAME#v}
          mkdir files unpacked
          cp target/dist/*.deb files
          dpkg-deb --extract files/*.deb unpacked
          tar --create --gzip --file "files/kvraft-$version-linux-$ARCHITECTURE.tar.gz" LICENSE-APACHE \
            --directory unpacked/usr/bin kvraft lab --directory ../share/doc/kvraft copyright
          tar --create --gzip --file "files/golab-$version-linux-$ARCHITECTURE.tar.gz" LICENSE-APACHE \
            --directory target/dist golab NOTICES
          docker save "kvraft:$version" | gzip >"files/kvraft-$version-image-$ARCHITECTURE.tar.gz"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.architecture }}
          path: files

  publish:
    needs: [checks, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          path: files
          merge-multiple: true
      - name: Push the image for both processors
        if: vars.REGISTRY != ''
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          version=${GITHUB_REF_NAME#v}
          image=$REGISTRY/kvraft:$version
          docker login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}" <<<"$REGISTRY_PASSWORD"
          for architecture in amd64 arm64; do
            docker load --input "files/kvraft-$version-image-$architecture.tar.gz"
            docker tag "kvraft:$version" "$image-$architecture"
            docker push "$image-$architecture"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          rm files/*-image-*
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          helm package kvraft/server/deploy/chart --destination files
          cp kvraft/server/deploy/{kubernetes,backups-volume}.yaml files
          (cd files && sha256sum -- *) >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." files/* SHA256SUMS
