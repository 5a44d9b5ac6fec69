package main

import (
	"os"
	"runtime"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// fitContainer makes the garbage collector keep the process within 60 % of its container's memory, if it can. Go
// would otherwise let garbage grow as large as the live data, whatever the limit. The rest is left to SQLite, to the
// kernel's buffers, and to a service that runs beside the command.
func fitContainer() {
	bytes, err := memlimit.FromCgroup()
	if err == nil && bytes > 0 {
		lowerMemoryLimit(int64(bytes / 5 * 3))
	}
}

// lowerMemoryLimit makes the garbage collector work harder before the process takes more than so many bytes, unless
// its limit is lower already, or was set by GOMEMLIMIT. It returns a function that undoes that.
func lowerMemoryLimit(bytes int64) (undo func()) {
	old := debug.SetMemoryLimit(-1)
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(min(old, bytes))
	}
	return func() { debug.SetMemoryLimit(old) }
}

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
