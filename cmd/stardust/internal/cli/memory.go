package cli

import (
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// FitContainer makes the garbage collector keep the process within 60 % of its container's memory, if it can. Go
// would otherwise let garbage grow as large as the live data, whatever the limit. The rest is left to SQLite, to the
// kernel's buffers, and to a service that runs beside the command.
func FitContainer() {
	bytes, err := memlimit.FromCgroup()
	if err == nil && bytes > 0 {
		LowerMemoryLimit(int64(bytes / 5 * 3))
	}
}

// LowerMemoryLimit makes the garbage collector work harder before the process takes more than so many bytes, unless
// its limit is lower already, or was set by GOMEMLIMIT. It returns a function that undoes that.
func LowerMemoryLimit(bytes int64) (undo func()) {
	old := debug.SetMemoryLimit(-1)
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(min(old, bytes))
	}
	return func() { debug.SetMemoryLimit(old) }
}
