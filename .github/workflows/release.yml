# A tag such as v2.0.0 makes a release: packages, archives, the image, checksums, a bill of
# materials, and an attestation of where all of them come from. Run by hand it does the same
# and publishes nothing.
#
# The image goes where the repository's variable IMAGE says (HOST/OWNER/NAME), by its secret
# IMAGE_TOKEN; without them it is only built.
#
# What is done is in scripts/, which run anywhere. Actions are pinned by commit; each can do what
# the token of its job may.
name: Release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions: {}

concurrency:
  group: release-${{ github.ref }}
  cancel-in-progress: false

env:
  CARGO_TERM_COLOR: never

jobs:
  supply-chain:
    name: licences, sources, bans, advisories
    runs-on: ubuntu-24.04
    # Most of the time goes into compiling cargo-deny and cargo-cyclonedx.
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: scripts/release/supply-chain
      - run: scripts/release/sbom
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: sbom
          path: target/sbom/work-queue.cdx.json
          if-no-files-found: error

  # Debian 12 has the oldest libc that the package is to run with.
  package:
    name: Debian package, ${{ matrix.architecture }}
    strategy:
      matrix:
        include:
          - architecture: amd64
            runner: ubuntu-24.04
          - architecture: arm64
            runner: ubuntu-24.04-arm
    runs-on: ${{ matrix.runner }}
    container: debian:12
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates curl gcc git libc6-dev python3
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: scripts/release/rustup
      - run: scripts/package
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: package-${{ matrix.architecture }}
          path: target/package/*.deb
          if-no-files-found: error

  package-check:
    name: the package in Debian 12, 13 and testing
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: package-amd64
          path: target/package
      - run: scripts/setup broker
      - run: sudo scripts/check/package --deb target/package/*.deb

  archive:
    name: archive, ${{ matrix.target }}
    strategy:
      matrix:
        include:
          - target: x86_64-unknown-linux-musl
            runner: ubuntu-24.04
          - target: aarch64-unknown-linux-musl
            runner: ubuntu-24.04-arm
          - target: x86_64-apple-darwin
            runner: macos-15
          - target: aarch64-apple-darwin
            runner: macos-15
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    permissions:
      contents: read
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install -y --no-install-recommends musl-tools
      - run: scripts/release/rustup "$TARGET"
      - run: scripts/release/archive "$TARGET"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: archive-${{ matrix.target }}
          path: target/archive/*.tar.gz
          if-no-files-found: error

  release:
    name: checksums, provenance, release
    needs: [supply-chain, package, package-check, archive]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          path: dist
          merge-multiple: true
      # Unlike `tee`, a redirection creates the file only after `*` is expanded.
      - run: cd dist && sha256sum -- * >SHA256SUMS && sha256sum --check SHA256SUMS
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-path: dist/*
      - if: github.ref_type == 'tag'
        env:
          GH_TOKEN: ${{ github.token }}
          TAG: ${{ github.ref_name }}
        run: gh release create "$TAG" --verify-tag --draft --generate-notes dist/*

  image:
    name: image, ${{ matrix.architecture }}
    needs: [supply-chain]
    strategy:
      matrix:
        include:
          - architecture: amd64
            runner: ubuntu-24.04
          - architecture: arm64
            runner: ubuntu-24.04-arm
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
      id-token: write
      attestations: write
    env:
      IMAGE: ${{ vars.IMAGE || 'work-queue' }}:${{ github.ref_name }}-${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: BUILD=yes BASE_IMAGE=debian:13-slim scripts/lib/image "$IMAGE"
      - run: docker run --rm --read-only "$IMAGE" worker --version
      - if: github.ref_type == 'tag' && vars.IMAGE
        id: push
        env:
          TOKEN: ${{ secrets.IMAGE_TOKEN }}
        run: |
          docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker push "$IMAGE"
          digest=$(docker image inspect --format '{{index .RepoDigests 0}}' "$IMAGE")
          echo "name=${digest%@*}" >>"$GITHUB_OUTPUT"
          echo "digest=${digest#*@}" >>"$GITHUB_OUTPUT"
      - if: github.ref_type == 'tag' && vars.IMAGE
        uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-name: ${{ steps.push.outputs.name }}
          subject-digest: ${{ steps.push.outputs.digest }}

  manifest:
    name: one image for both architectures
    needs: [image, release]
    if: github.ref_type == 'tag' && vars.IMAGE
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions: {}
    env:
      IMAGE: ${{ vars.IMAGE }}:${{ github.ref_name }}
      TOKEN: ${{ secrets.IMAGE_TOKEN }}
    steps:
      - run: |
          docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker buildx imagetools create --tag "$IMAGE" "$IMAGE-amd64" "$IMAGE-arm64"
