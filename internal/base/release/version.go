// Package release has the version of the release that this source is, or will become.
package release

// Version is what the program, the C library and all packages give as their version. The manifests of
// npm and Cargo cannot read it, so change it with tools/version.sh, which also writes their copies.
const Version = "0.14.0"
