version: 2
updates:
  - package-ecosystem: gomod
    # In one change, since internal/testing/lint holds the test servers to our versions.
    directories: [/, /bench/embedded, /tools/*]
    schedule: {interval: weekly}
    groups:
      go: {patterns: ["*"]}
    ignore:
      - dependency-name: github.com/Azure/azure-sdk-for-go/sdk/storage/azblob
        versions: [">1.8.0"] # they pull in Apache Arrow
      - dependency-name: github.com/tus/tusd/v2
        versions: [">=2.10.2"] # they require a later azblob

  - package-ecosystem: npm
    directories: [/bindings/node, /client/typescript]
    schedule: {interval: weekly}
    groups:
      npm: {patterns: ["*"]}

  - package-ecosystem: cargo
    directories: [/bindings/rust, /bench/rust]
    schedule: {interval: weekly}
    groups:
      cargo: {patterns: ["*"]}

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/*]
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
