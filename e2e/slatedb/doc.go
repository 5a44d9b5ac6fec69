// Package slatedb holds the end-to-end tests of the sidecar: a real SlateDB, unchanged, whose
// endpoint is a real sidecar process in front of a real S3 server. They run the Python package
// 0.17.0, and one of them 0.12.1 for Node.js. "make deps" installs both. Before a release, they
// also compile the crates 0.18 and 0.19, for worker/.
package slatedb
