// Package compat holds this source to the promises of docs/compatibility.md. It has only
// tests.
//
// Each directory of testdata is the record of one release, made by tools/record-release.sh
// with that release's own source and program:
//
//	exports.txt    what its packages export, one fact a line
//	program.txt    its commands, flags, JSON members, routes and metrics, likewise
//	examples/      its runnable examples
//	stored.tar.gz  databases, buckets and a mirror's directory that it wrote
//
// Every recorded fact must still be true, except those in testdata/collisions.txt.
package compat
