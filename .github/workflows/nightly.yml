name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - release-check
          - release-check PARTS=explore EXPLORE=20m
          - release-check PARTS=long
          - fuzz
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: buildpack-deps:bookworm
      options: --privileged --shm-size=8g
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/toolchains
      - run: make ${{ matrix.arguments }}
