// Package compat tests that this source opens what every release has stored. It has only tests.
//
// testdata/releases.txt names the releases in order. For each, testdata/stored has an archive with databases, buckets and a
// mirror's directory, which tools/record-release.sh has made with that release's own program. A later archive has more kinds of
// data than an earlier one.
//
// That directory has its own go.mod, which keeps the archives out of the module that users download.
package compat
