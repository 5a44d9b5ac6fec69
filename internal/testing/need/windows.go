package need

import (
	"os"
	"testing"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Every short test also runs on Windows, unless it opts out by one of these. A helper may call
// them for all of its tests.

// SlowVariable names the environment variable that runs the tests which are [SlowUnderWine].
const SlowVariable = "STARDUST_SLOW"

// Common reasons for [NotOnWindows].
const (
	NoGuests      = "Windows has one writing process, and no guests"
	NoSignals     = "Windows cannot send a signal to another process"
	OpenFilesStay = "Windows cannot move or remove an open database or directory"
	NoModes       = "Windows has no permission bits"
)

// NotOnWindows skips a test on Windows. The reason says what the test needs that Windows lacks.
func NotOnWindows(t testing.TB, reason string) {
	t.Helper()
	if system.Windows {
		t.Skip("not on Windows: " + reason)
	}
}

// NotUnderWine skips a test that Windows should pass, but Wine cannot. The reason says how Wine differs.
func NotUnderWine(t testing.TB, reason string) {
	t.Helper()
	if UnderWine() {
		t.Skip("not under Wine: " + reason)
	}
}

// SlowUnderWine skips a test that takes more than a few seconds under Wine, where each system call
// is a message to a server. [SlowVariable] runs it all the same.
func SlowUnderWine(t testing.TB) {
	t.Helper()
	if os.Getenv(SlowVariable) == "" {
		NotUnderWine(t, "it makes too many system calls; "+SlowVariable+"=1 runs it")
	}
}
