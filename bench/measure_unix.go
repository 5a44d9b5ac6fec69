//go:build unix

package main

import (
	"syscall"
	"time"
)

func processCPU() (total time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		if syscall.Getrusage(who, &usage) == nil {
			total += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
		}
	}
	return total
}

// syncDisks writes all dirty pages to their disks.
func syncDisks() { syscall.Sync() }
