// Package rust runs the checks of the crate in bindings/rust: its tests against a real sidecar,
// clippy, rustfmt, and the program of its guide.
package rust
