// Package compat holds this source to the promises of docs/install.md. It has only
// tests.
//
// testdata/releases.txt names the releases in order. Each has a directory with its record, made by
// tools/record-release.sh with that release's own source and program. A fact stands only under the first release that had it:
//
//	exports.txt    what its packages export, one fact a line
//	program.txt    its commands, flags, JSON members, routes and metrics, likewise
//	examples/      its runnable examples, unless another record has them all
//	test_*.py      programs that work with it, written when a later release had broken them
//
// testdata/stored has an archive for each release, with databases, buckets and a mirror's directory that the release wrote.
// That directory has its own go.mod, which keeps the archives out of the module that users download.
//
// Every recorded fact must still be true, except those in testdata/collisions.txt. The releases' tests of
// Python and Node come from git, and must still pass, except those in testdata/exceptions.txt.
package compat
