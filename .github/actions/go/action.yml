name: Go
description: The release of Go that go.mod names, with its latest patches.
runs:
  using: composite
  steps:
    # "go-version-file" would take go.mod's 1.N.0 literally, without the fixes of security since.
    - id: module
      run: sed -n 's/^go \([0-9]*\.[0-9]*\).*/version=\1/p' go.mod >>"$GITHUB_OUTPUT"
      shell: bash
    - uses: actions/setup-go@v5
      with:
        go-version: ${{ steps.module.outputs.version }}
        check-latest: true
