// Package peertest runs third-party servers as real processes for tests: see
// gcstest and azuretest. It also builds our own program for them.
package peertest
