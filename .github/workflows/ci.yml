name: CI
on:
  push:
  pull_request:

permissions:
  contents: read

jobs:
  test:
    name: tests and smoke test, on ${{ matrix.image }}
    strategy:
      fail-fast: false
      matrix:
        image:
          - rabbitmq:3.13-management
          - rabbitmq:4.0-management
          - rabbitmq:4-management
    runs-on: ubuntu-latest
    # On two cores the tests take half an hour, after the installation of packages and a build from scratch.
    timeout-minutes: 90
    services:
      rabbitmq:
        image: ${{ matrix.image }}
        ports:
          - 5672:5672
    env:
      AMQP_URL: amqp://guest:guest@localhost:5672
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: scripts/broker start
      # Only steps know the service's container.
      - run: .ci/run default-tier other-tiers smoke
        env:
          BROKER_CONTAINER: ${{ job.services.rabbitmq.id }}

  parts:
    strategy:
      fail-fast: false
      matrix:
        part: [installation, newest-broker, cluster-soak, soak, containers]
    uses: ./.github/workflows/part.yml # zizmor: ignore[self-repository] actionlint knows only this form
    with:
      part: ${{ matrix.part }}

  lint:
    name: formatting, lints, documentation
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # With another toolchain findings would not count.
      - run: |
          toolchain=$(cat .ci/lint-toolchain)
          rustup toolchain install "$toolchain" --profile minimal --component clippy,rustfmt
          echo "RUSTUP_TOOLCHAIN=$toolchain" >> "$GITHUB_ENV"
      - run: .ci/run lint

  supply-chain:
    name: licences, sources, bans, advisories
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: EmbarkStudios/cargo-deny-action@91bf2b620e09e18d6eb78b92e7861937469acedb # v2.0.17

  # This job has never run. scripts/check/macos shows on Linux that the code compiles.
  macos:
    name: build and smoke test on macOS
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: cargo build --locked --all-targets
      - run: cargo test --locked --workspace --lib --bins
      # macOS has bash 3.2, which must be able to parse every script.
      - run: grep -rlx '#!/usr/bin/env bash' scripts .ci | xargs -n 1 /bin/bash -n
      - run: scripts/setup broker
      - run: scripts/broker start
      - run: AMQP_URL=$(scripts/broker url) BIN_DIR=target/debug scripts/smoke
