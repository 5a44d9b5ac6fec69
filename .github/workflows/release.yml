# Turns a tag such as v1.2.3 into a draft release. It publishes nothing.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  macos:
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - name: The tag is the version of the source
        run: test "$GITHUB_REF_NAME" = "v$(tools/version.sh)"
      - uses: ./.github/actions/go
      - run: tools/release.sh libraries
      - uses: actions/upload-artifact@v4
        with: {name: macos, path: dist, if-no-files-found: error}

  linux:
    needs: macos
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: buildpack-deps:bookworm
      options: --privileged --shm-size=8g
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/toolchains
      - uses: actions/download-artifact@v4
        with: {name: macos, path: dist}
      - run: make release DIST=dist
      - run: make deps packages DIST=dist
      - uses: actions/upload-artifact@v4
        with: {name: release, path: dist, if-no-files-found: error}

  # The packages for other machines store a file on their own systems.
  install:
    needs: linux
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04-arm, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: {python-version: 3.x}
      - uses: actions/download-artifact@v4
        with: {name: release, path: dist}
      - run: |
          python -m pip install --no-index --find-links dist stardustdb
          python e2e/packages/testdata/store.py go.sum from-python
          cmp go.sum from-python
      - run: |
          echo '{}' >package.json
          npm install --save-optional ./dist/stardustdb-*-*.tgz
          npm install ./dist/stardustdb-[0-9]*.tgz
          node e2e/packages/testdata/store.mjs go.sum from-node
          cmp go.sum from-node

  draft:
    needs: install
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: {name: release}
      - run: |
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Stardust ${GITHUB_REF_NAME#v}" \
            --notes "[Changes]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)" stardust* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
