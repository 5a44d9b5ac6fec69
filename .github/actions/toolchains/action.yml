name: Toolchains
description: What the Makefile needs in a container of Debian 12. It installs the rest itself.
runs:
  using: composite
  steps:
    - run: git config --global safe.directory "$PWD"
      shell: bash
    - uses: ./.github/actions/go
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
    - uses: dtolnay/rust-toolchain@stable
      with:
        components: clippy, rustfmt
