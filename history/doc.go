// Package history works with the past of a database, in the same way for Go programs, the
// command line and the HTTP API. It uses only the API of package stardust.
package history
