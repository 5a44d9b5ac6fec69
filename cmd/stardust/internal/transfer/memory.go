package transfer

import (
	"os"
	"runtime"
	"runtime/debug"
)

// collectGarbageSooner lets garbage grow to only a quarter of the live data, until undo is called, unless GOGC is set. An export
// from a bucket holds about 100 MiB of downloads, which the default would double. They have no pointers, so a collection is cheap.
func collectGarbageSooner() (undo func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	old := debug.SetGCPercent(25)
	return func() { debug.SetGCPercent(old) }
}

// delayGarbageCollection makes the garbage collector wait for 48 MiB more, until undo is called. A
// transfer of small files keeps a few MiB and discards much, so it would collect all the time;
// unlike a higher GOGC, this costs a large heap no more than a small one. Call it once the
// database is open, or it adds to the memory that deriving a key takes.
func delayGarbageCollection() (undo func()) {
	const delay = 48 << 20
	if debug.SetMemoryLimit(-1) < 10*delay {
		return func() {} // the ballast would count against that limit
	}
	untouched := make([]byte, delay) // ballast: the collector counts it as live, but its pages are never touched
	return func() { runtime.KeepAlive(untouched) }
}
