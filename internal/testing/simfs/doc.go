// Package simfs is a file system in memory for the tests of the mirror. An [FS] can fill up, lose its programs, and
// crash as a machine does when it loses power.
package simfs
