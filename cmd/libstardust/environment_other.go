//go:build cgo && !unix

package main

// copyEnvironment does nothing, since Go on Windows asks the system for each variable.
func copyEnvironment() {}
