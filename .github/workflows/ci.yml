name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # vulnerabilities become known without a commit

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - run: git config --global core.autocrlf false # tests compare files byte by byte
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: stable
      - if: runner.os == 'Windows'
        run: choco install make
      - run: make test

  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: golang:1.26-bookworm # make deps installs Debian 12's packages, as root
      options: --privileged # for FUSE, mounts and user namespaces
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # earlier releases are tested from the history
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: |
          git config --global safe.directory "$PWD"
          apt-get update
          apt-get install -y bzip2
      - uses: mamba-org/setup-micromamba@v2
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: clippy, rustfmt
      - run: make ci

  vulnerabilities:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: stable
      - run: make vulnerabilities
