//go:build unix

package main_test

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// threadTime is how long this thread ran.
func threadTime(t *testing.T) time.Duration {
	t.Helper()
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		t.Fatal(err)
	}
	return time.Duration(ts.Nano())
}
