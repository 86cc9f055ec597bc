# The gate, a step or two per job. `.ci/run` says what each step does.
name: gate

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

# The event is part of the group, so that a push does not cancel a scheduled or manual run.
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

env:
  CARGO_TERM_COLOR: always

jobs:
  linux:
    name: ${{ matrix.steps }}
    strategy:
      fail-fast: false
      matrix:
        steps:
          - names circles scripts formatting_and_lints documentation
          - bare_metal firmware
          - tests page walkthroughs
          - guarantees
          - msrv
          - minimal_versions
          - other_lints
          - portable_cipher
          - deny
          - mixed_versions
          - mutants
          - other_machines
          - other_systems
          - package
          - vendoring
          - fuzzing
          - figures
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          # `mixed_versions` needs the released commit, hence the full history. `mutants` needs the parent commit.
          fetch-depth: ${{ matrix.steps == 'mixed_versions' && '0' || '2' }}
      # The runner's compiler may be older than the minimum.
      - run: rustup update stable --no-self-update
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.steps }}
      # The tests create network namespaces with firewall rules, and the firmware runs in an emulator.
      # `.ci/run` installs packages only as root, and skips the checks that lack one.
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
        if: matrix.steps == 'tests page walkthroughs'
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends iproute2 nftables
        if: matrix.steps == 'tests page walkthroughs'
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends qemu-system-arm
        if: matrix.steps == 'bare_metal firmware'
      - uses: actions/setup-node@v7
        if: matrix.steps == 'bare_metal firmware'
        with:
          node-version: 26
      - run: .ci/run ${{ matrix.steps }}

  figures-long:
    # It takes up to three hours.
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
      - run: rustup update stable --no-self-update
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run figures-long

  adapters:
    name: adapters on ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
      - run: rustup update stable --no-self-update
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run adapters

  beta:
    name: tests with the beta compiler
    runs-on: ubuntu-latest
    timeout-minutes: 45
    env:
      RUSTUP_TOOLCHAIN: beta
    steps:
      - uses: actions/checkout@v7
      # The cache key includes the compiler version, so the toolchain comes first.
      - run: rustup toolchain install beta --profile minimal --component clippy --component rustfmt
      - uses: Swatinem/rust-cache@v2
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends iproute2 nftables
      - run: .ci/run formatting_and_lints tests
