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
      - uses: ./.github/actions/go
      - if: runner.os == 'Linux'
        run: make test
      - if: runner.os == 'macOS'
        run: make test PACKAGES=./...
      - if: runner.os == 'Windows' # as under Wine
        run: STARDUST_WITHOUT=programs go test -short -timeout 40m ./...

  ci:
    strategy:
      fail-fast: false
      matrix:
        parts: [serial, race, lint size]
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: buildpack-deps:bookworm # make deps installs Debian 12's packages, as root
      options: --privileged --shm-size=8g # for FUSE, mounts and user namespaces; for the tests' files
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/toolchains
      - run: make ci PARTS='${{ matrix.parts }}'

  vulnerabilities:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/go
      - run: make vulnerabilities
