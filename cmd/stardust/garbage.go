package main

import "runtime"

// collectLessOften makes the garbage collector wait for 48 MiB more, until undo is called. A
// transfer of small files keeps a few MiB and discards much, so it would collect all the time;
// unlike a higher GOGC, this costs a large heap no more than a small one. Call it once the
// database is open, or it adds to the memory that deriving a key takes.
func collectLessOften() (undo func()) {
	untouched := make([]byte, 48<<20) // counts as live
	return func() { runtime.KeepAlive(untouched) }
}
