name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  all:
    name: All tests and lints
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # .ci/run installs Debian's packages, such as Chromium. And a program that is built on Debian 12 starts with glibc 2.34,
    # which a test checks.
    container:
      image: rust:1.100-bookworm
      # Without --privileged, Docker refuses io_uring, user namespaces and mounts. --init reaps the orphans of killed processes.
      options: --privileged --init --shm-size 2g --ulimit nofile=65536:65536 --ulimit memlock=-1:-1
      volumes:
        - /usr/local/lib/android:/unused/android
    steps:
      - name: Free disk space for the builds
        run: find /unused/android -mindepth 1 -delete
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades take the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      # git refuses the folders of another user, and root cannot write to them from a user namespace.
      - name: Give the folders to root
        run: chown root:root . "$HOME"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest
      - run: .ci/run
      - run: make test-slow
        env:
          RINGSLOT_TEST_ENGINE: uring

  advisories:
    name: Security advisories of dependencies
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: make advisories

  arm64:
    name: make test on arm64
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 90
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - run: make test
