// Package programs tests what programs that embed the database rely on: batches, the calls by path,
// load, and several processes. It has only tests.
package programs
