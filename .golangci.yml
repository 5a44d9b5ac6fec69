# What "make lint" runs; docs/design/testing.md says why these. The arrows
# between packages are internal/testing/lint's.
version: "2"

run:
  timeout: 30m

linters:
  default: none
  enable:
    - bodyclose
    - containedctx
    - errcheck
    - errorlint
    - forbidigo
    - gochecknoinits
    - govet
    - ineffassign
    - modernize
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unused
    - usetesting
  settings:
    errorlint:
      # A reader ends with the bare io.EOF; a wrapped one is a failure.
      comparison: false
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait for what you wait for, or use testing/synctest
        - pattern: ^time\.Now$
          msg: take the clock from the options
        - pattern: ^(testing\.Short|need\.Here)$
          msg: use need.Short or need.Has, so that CI runs the test again in full
    nolintlint:
      require-specific: true
      require-explanation: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: error-naming
        - name: error-return
        - name: exported
        - name: indent-error-flow
        - name: package-comments
        - name: receiver-naming
        - name: unexported-return
        - name: var-declaration
    staticcheck:
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF1001, -QF1002, -QF1008]
  exclusions:
    generated: strict
    # Close of what was only read, prints to a buffered writer.
    presets: [std-error-handling]
    rules:
      # Users have such keys, so tests and benchmarks make them too.
      - path: (_test\.go$|^bench/)
        linters: [staticcheck]
        text: age.GenerateX25519Identity is deprecated
      # Programs are where the clock comes in, and measuring needs one.
      - path: ^(bench|cmd|tools|examples|internal/testing/slatetest)/|_test\.go$
        linters: [forbidigo]
        text: time.Now
      - path: ^(tools/needs|internal/testing/need)/
        linters: [forbidigo]
        text: Here
      # It returns an error only on macOS.
      - path: ^bench/measure_unix\.go$
        linters: [errcheck]
        text: syscall.Sync
      # Time within a synctest bubble.
      - path: ^mirror/[a-z_]+_spec_test\.go$
        linters: [forbidigo]
        text: time.Sleep
      - path: _test\.go$
        linters: [modernize]
        text: stringsbuilder
      # It does not see what a helper of a test closes.
      - path: _test\.go$
        linters: [bodyclose]

formatters:
  enable: [gci, gofumpt]
  settings:
    gci:
      sections: [standard, default, "prefix(github.com/stardustdb/stardust)"]
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
